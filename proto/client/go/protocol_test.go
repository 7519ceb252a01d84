// SPDX-License-Identifier: Apache-2.0

package shoal

// These tests need no cluster. Some read the test vectors of the repository.

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

func vector(t testing.TB, name string) value {
	text, err := os.ReadFile("../../vectors/" + name + ".hex")
	if err == nil {
		text, err = hex.DecodeString(regexp.MustCompile(`#.*|\s`).ReplaceAllString(string(text), ""))
	}
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// plain turns a value into those of Go, so that the order of keys and the width of numbers do not count.
func plain(v value) any {
	switch v.kind() {
	case kindArray:
		all := []any{}
		v.each(func(each value) { all = append(all, plain(each)) })
		return all
	case kindMap:
		all := map[string]any{}
		v.pairs(func(name []byte, each value) { all[string(name)] = plain(each) })
		return all
	case kindBytes:
		return v.text()
	case kindBool:
		return v.bool()
	case kindInt:
		return float64(v.int())
	}
	return nil
}

func equal(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRequestsEqualTheVectors(t *testing.T) {
	for name, m := range map[string]*method{"get-level": methodGet, "get-wait": methodGet, "delete": methodDelete,
		"put-overwrite": methodPut, "register-put": methodRegPut, "register-delete": methodRegDelete,
		"register-touch": methodRegTouch, "scan": methodScan} {
		want := vector(t, "request-"+name)
		params := want.at(3)
		r := request{bucket: params.at(0).text(), key: params.at(1).text(), value: params.at(2).bytes()}
		r.method = m
		params.at(params.len() - 1).pairs(func(wire []byte, v value) {
			given := Option{number: v.int(), text: v.text(), bytes: v.bytes()}
			for optionNames[given.id].wire != string(wire) {
				given.id++
			}
			if word := indexOf(quorumWords[:], v.text()); v.bool() {
				given.number = 1
			} else if word >= 0 {
				given.number = int64(-1 - word)
			}
			if r.options.set |= 1 << given.id; given.id == optCursor {
				r.options.cursor = given.bytes
			} else if err := r.options.store(&given); err != nil {
				t.Fatal(err)
			}
		})
		got := value(r.appendTo(nil, uint32(want.at(1).int()), &r.options))
		equal(t, []any{name, plain(got)}, []any{name, plain(want)})
	}
}

func TestAnswersOfTheVectors(t *testing.T) {
	var p parser
	r := &request{client: &Client{}}
	result := func(name string) value { return vector(t, "answer-"+name).at(3) }
	equal(t, p.written(r, result("put")), Written{Siblings: 2, Replies: Replies{Owners: 2, Fallbacks: 1}})
	equal(t, len(p.object(r, result("get")).Values), 2)
	equal(t, p.entry(r, result("list").get("entries").at(0)),
		Entry{"k", Content{Type: TypePlain, Values: [][]byte{[]byte("one")}}})
	equal(t, p.register(r, result("register-get-absent")), Register{})
	equal(t, string(p.register(r, result("register-get")).Value), "one")
	equal(t, p.failed, false)
	for name, class := range map[string]error{"bad-request": ErrBadRequest, "conflict": ErrConflict,
		"overloaded": ErrOverloaded, "timeout": ErrTimeout, "unauthorized": ErrUnauthorized} {
		reply, _ := parseReply(vector(t, "error-"+name))
		equal(t, errors.Is(reply.err, class), true)
		equal(t, reply.err.RetryAfter() > 0, class == ErrOverloaded)
	}

	l := parseLayout(result("layout"), "")
	for name, key := range map[string][2]string{"locate": {"b", "k"}, "locate-group": {"feed", "ann/k"},
		"locate-register": {"feed", "ann/k"}} {
		register := name == "locate-register"
		equal(t, int64(l.partition(key[0], key[1], register)), result(name).get("partition").int())
		equal(t, len(l.appendOwners(nil, key[0], key[1], register)), result(name).get("owners").len())
	}
	// These are the examples of client-protocol.md.
	l = &layout{seed: [2]uint64{0x0706050403020100, 0x0f0e0d0c0b0a0908}, partitions: 1024,
		separators: map[string]string{"g": "/"}}
	equal(t, []int{l.partition("b", "k", false), l.partition("g", "ann/k", false), l.partition("g", "ann/k", true)},
		[]int{946, 710, 963})
}

// TestSpelledOutLevels takes its cases from tests/cluster/clients/test_handle_levels.py.
func TestSpelledOutLevels(t *testing.T) {
	if os.Getenv("LEVEL_CASES") == "" {
		t.Skip("LEVEL_CASES is not set")
	}
	var cases []struct {
		Method, Level  string
		Replicas       int
		Named, Spelled map[string]any
	}
	text, _ := os.ReadFile(os.Getenv("LEVEL_CASES"))
	if err := json.Unmarshal(text, &cases); err != nil || len(cases) == 0 {
		t.Fatal(err)
	}
	for _, each := range cases {
		var o options
		o.apply("Bucket.Get", []Option{Consistency(Level(each.Level))}, forRead)
		for id := optN; id <= optPW; id++ {
			switch named := each.Named[optionNames[id].wire].(type) {
			case float64:
				o.put(id, int64(named))
			case string:
				o.put(id, int64(-1-indexOf(quorumWords[:], named)))
			}
		}
		o.spellOutLevel(map[string]*method{"get": methodGet, "put": methodPut}[each.Method], each.Replicas)
		equal(t, []any{each, plain(o.appendTo(nil))}, []any{each, each.Spelled})
	}
}

func drain(from io.Reader) (replies []reply, err error) {
	for in := new(inbox); err == nil; {
		replies, _, err = in.fill(from, replies)
	}
	return replies, err
}

// FuzzAnswers gives any bytes to everything that reads answers.
func FuzzAnswers(f *testing.F) {
	files, _ := filepath.Glob("../../vectors/*.hex")
	for _, file := range files {
		if name := strings.TrimSuffix(filepath.Base(file), ".hex"); strings.HasPrefix(name, "answer-") ||
			strings.HasPrefix(name, "error-") {
			f.Add([]byte(vector(f, name)))
		}
	}
	for _, result := range []string{
		"\x84\xa4type\xa3map\xa6values\x90\xa6fields\x91\x92\xa1f\xa1v\xa8counters\x91\x92\xa1n\x01",
		"\x81\xa7entries\x91\x82\xa3key\xa1k\xa5items\x92\x81\xa5count\x01\x82\xa5field\xa1f\xa5value\xa0",
		"\x81\xa7results\x91\x81\xa5error\x93\xa1c\xa1m\x80",
	} {
		f.Add([]byte("\x94\x01\x07\xc0" + result))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		replies, err := drain(bytes.NewReader(data))
		if pieces, other := drain(iotest.OneByteReader(bytes.NewReader(data))); len(pieces) != len(replies) || other != err {
			t.Fatalf("%d replies and %v, but in pieces %d and %v", len(replies), err, len(pieces), other)
		}
		for _, reply := range replies {
			c, v := &Client{closed: true, zone: "a", regions: regions{failover: []string{"us"}}}, reply.result
			r := &request{client: c}
			new(parser).object(r, v)
			new(parser).written(r, v)
			new(parser).typed(r, v)
			new(parser).changed(r, v)
			new(parser).register(r, v)
			new(parser).cursor(r, v)
			v.get("entries").each(func(entry value) { new(parser).entry(r, entry) })
			v.get("results").each(func(result value) { parseError(result.get("error")) })
			c.regions.active = v.get("region").text()
			c.admits(&node{}, v, now())
			if c.adopt(v, now()); c.layout != nil {
				c.layout.appendOwners(nil, "feed", "ann/k", false)
			}
		}
	})
}

type endless byte

func (e endless) Read(into []byte) (int, error) {
	for i := range into {
		into[i] = byte(e)
	}
	return len(into), nil
}

func TestAnEndlessAnswerIsRefusedEarly(t *testing.T) {
	for begin, rest := range map[string]endless{"\xc6\xff\xff\xff\xff": 0, "\xdd\xff\xff\xff\xff": 0, "\x91": 0x91} {
		_, err := drain(io.LimitReader(io.MultiReader(strings.NewReader("\x94\x01\x01\xc0"+begin), rest), 1<<20))
		equal(t, err, errOversized)
	}
}

func TestACanceledWriteSaysWhetherItWasSent(t *testing.T) {
	for _, size := range []int{1, valueBytesMax} { // The large value does not fit into the socket.
		ctx, cancel := context.WithCancel(context.Background())
		b := startMock(t, stopsAfter(t, 1<<16, cancel), func(heard) { cancel() }).Bucket("b")
		for _, sent := range []bool{true, false} {
			_, err := b.Put(ctx, "k", make([]byte, size))
			equal(t, []bool{errors.Is(err, context.Canceled), errors.Is(err, ErrMayApply)}, []bool{true, sent})
		}
	}
}

func TestCloseEndsAWriteThatIsUnderWay(t *testing.T) {
	clients := make(chan *Client, 1)
	c := startMock(t, nil, func(heard) { go (<-clients).Close() })
	clients <- c
	_, err := c.Registers("b").Put(context.Background(), "k", nil)
	equal(t, []bool{errors.Is(err, ErrClosed), errors.Is(err, ErrMayApply)}, []bool{true, true})
}

func TestAnAnswerOfTheWrongFormIsAnError(t *testing.T) {
	for _, call := range []func(context.Context, *Bucket) error{
		func(ctx context.Context, b *Bucket) error { _, err := b.Get(ctx, "k"); return err },
		func(ctx context.Context, b *Bucket) error { _, err := b.Add(ctx, "k", 1); return err },
		func(ctx context.Context, b *Bucket) error { it := b.Scan(ctx); it.Next(); return it.Err() },
	} {
		c := startMock(t, nil, func(call heard) { call.answer("\x81\xa7entries\x90") })
		var err *Error
		if !errors.As(call(context.Background(), c.Bucket("b")), &err) || err.Code != "malformed" {
			t.Error(err)
		}
	}
}

func TestAListingFailsAtAPageThatANodeHasMarked(t *testing.T) {
	for cause, page := range map[string]string{
		"why": "\x83\xa7entries\x90\xa6cursor\xc0\xaaincomplete\xa3why",
		"cannot decide": "\x82\xa6cursor\xc0\xa7entries\x91\x82\xa3key\xc4\x01k" +
			"\xa6values\x91\x82\xa7version\x01\xa9unsettled\xc3",
	} {
		page := page
		c := startMock(t, nil, func(call heard) { call.answer(page) })
		it := c.Registers("b").List(context.Background())
		equal(t, it.Next(), false)
		equal(t, errors.Is(it.Err(), ErrUnavailable) && strings.Contains(it.Err().Error(), cause), true)
	}
}

func TestADropThatMayHaveMissedRegistersGoesOnAndThenFails(t *testing.T) {
	c := startMock(t, nil, func(call heard) {
		if call.option("cursor").text() == "c" {
			call.answer("\x82\xa7dropped\x02\xa6cursor\xc0")
		} else {
			call.answer("\x83\xa7dropped\x01\xa6cursor\xc4\x01c\xaaincomplete\xa3why")
		}
	})
	dropped, failure := c.Registers("b").Drop(context.Background())
	var err *Error
	if dropped != 3 || !errors.As(failure, &err) || err.Code != "unavailable" || !err.MayApply {
		t.Error(dropped, failure)
	}
}

func TestWaitingInVainForANodeIsATimeout(t *testing.T) {
	paused, err := net.Listen("tcp", "127.0.0.1:0") // It never answers.
	if err != nil {
		t.Fatal(err)
	}
	defer paused.Close()
	c, _ := New(Config{Nodes: []string{paused.Addr().String()}, Timeout: 20 * time.Millisecond})
	defer c.Close()
	_, single := c.Bucket("b").Put(context.Background(), "k", nil)
	_, batch := c.Bucket("b").GetMany(context.Background(), []string{"k"})
	for _, err := range []error{single, batch} {
		equal(t, []bool{errors.Is(err, ErrTimeout), errors.Is(err, ErrMayApply)}, []bool{true, false})
	}
}

func TestNoPrintShowsTheToken(t *testing.T) {
	config := Config{Nodes: []string{"db1:7401"}, Token: "app.secret"}
	text := fmt.Sprintf("%v %+[1]v %#[1]v %[1]s %v %#[2]v", config, &config)
	equal(t, strings.Count(text, "db1:7401"), 6)
	c, _ := New(config)
	c.Close()
	equal(t, fmt.Sprint(c), "shoal.Client(db1:7401)")
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%d", "%q"} {
		for _, each := range []any{config, &config, c, c.Bucket("b"), c.Registers("b"), struct{ db *Client }{c}} {
			text += fmt.Sprintf(verb, each)
		}
	}
	equal(t, strings.Count(text, "secret"), 0)
}

// The other cases are in client_settings.txt, which all clients run.
func TestLoadConfig(t *testing.T) {
	for name, text := range map[string]string{"NODES": "a, [::1]:9", "FAILOVER": "us, asia", "CLIENT_REGION": "eu",
		"CLIENT_ZONE": "z", "CLIENT_CONSISTENCY": "", "TOKEN_FILE": ""} {
		t.Setenv("SHOAL_"+name, text)
	}
	config, _ := LoadConfig("")
	equal(t, config, Config{Nodes: []string{"a:7401", "[::1]:9"}, Zone: "z", Region: "eu", Failover: []string{"us", "asia"}})
	config, _ = LoadConfig("SHOALS://[::1]?zone=y")
	equal(t, []any{config.Nodes, config.Zone, config.TLS != nil}, []any{[]string{"[::1]:7401"}, "y", true})

	for url, words := range map[string]string{"a:1": "lacks shoal://", "http://a": "another scheme",
		"shoal://a/carts": "has a path", "shoal://": "names no node", "shoal://x/y@a": "percent-encoded"} {
		if _, err := LoadConfig(url); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("%s: got %v, want %q", url, err, words)
		}
	}
}
