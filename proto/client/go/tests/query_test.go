// SPDX-License-Identifier: Apache-2.0

package tests

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"shoal.invalid/shoal"
)

// indexed returns a bucket with this index, and with the documents under the keys a, b, c and so on.
func indexed(t *testing.T, fields []string, documents ...string) *shoal.Bucket {
	check(cluster.Client(t).DeclareIndex(ctx, t.Name(), fields...))
	b := bucket(t, shoal.Consistency(shoal.Quorum))
	for i, document := range documents {
		must(b.Put(ctx, string(rune('a'+i)), []byte(document)))
	}
	return b
}

func keysOf(it *shoal.Iterator[shoal.Entry]) (keys string) {
	for _, entry := range all(it) {
		keys += entry.Key
	}
	return keys
}

func reasonOf(err error) any {
	var failed *shoal.Error
	if errors.As(err, &failed) {
		return failed.Details["reason"]
	}
	return err
}

func errorOf[T any](it *shoal.Iterator[T]) error {
	it.Next()
	return it.Err()
}

func TestIndexesAreDeclaredListedAndDropped(t *testing.T) {
	db, name := cluster.Client(t), t.Name()
	query := func() error { return errorOf(bucket(t).Scan(ctx, shoal.Where("items.sku", 1))) }
	same(t, reasonOf(query()), "no_index")
	for round := 0; round < 2; round++ {
		check(db.DeclareIndex(ctx, name, "items[].sku", "created"))
	}
	same(t, query(), nil)
	declared := shoal.Index{Bucket: name, Fields: []string{"items.sku[]", "created"}}
	same(t, must(db.Indexes(ctx, name)), []shoal.Index{declared})
	same(t, must(db.Indexes(ctx, name+" of another")), nil)
	everywhere := must(db.Indexes(ctx, ""))
	same(t, everywhere[len(everywhere)-1], declared)

	for _, fields := range [][]string{nil, {""}, {"a", "b", "c", "d"}, {strings.Repeat("a", 1<<25)}} {
		err := db.DeclareIndex(ctx, name, fields...)
		is(t, err, shoal.ErrBadRequest)
		same(t, errors.Is(err, shoal.ErrMayApply), false)
	}
	is(t, failure(db.DropIndex(ctx, "", "created")), shoal.ErrBadRequest)
	same(t, must(db.DropIndex(ctx, name, "created")), false)
	same(t, must(db.DropIndex(ctx, name, declared.Fields...)), true)
	same(t, must(db.Indexes(ctx, name)), nil)
	same(t, reasonOf(query()), "no_index")
}

type priority int

func (p priority) MarshalText() ([]byte, error) { return []byte([]string{"low", "high"}[p]), nil }

func TestWhereFindsWhatEncodingJSONHasWritten(t *testing.T) {
	text := "<ö\x00\"\u2028>"
	kinds := []any{"", 0, false, "5", 5, 0.1, float32(0.3), &text, priority(1), strings.Repeat("long", 500),
		uint64(math.MaxUint64), uint64(math.MaxUint64 - 1), int64(math.MinInt64), json.Number("9007199254740993")}
	var documents []string
	for _, value := range kinds {
		documents = append(documents, string(must(json.Marshal(map[string]any{"v": value}))))
	}
	b := indexed(t, []string{"v"}, append(documents, `{"v": null}`, `{}`)...)
	for i, value := range kinds {
		same(t, keysOf(b.Scan(ctx, shoal.Where("v", value))), string(rune('a'+i)))
	}
	same(t, keysOf(b.Scan(ctx, shoal.Where("v", shoal.Missing))), "op")
}

func TestAQueryRefusesWhatItCannotObey(t *testing.T) {
	b, order := indexed(t, []string{"v"}, `{"v": 0}`, `{"v": "\ufffd"}`, `{}`), shoal.OrderBy("v")
	refuses := func(word string, opts ...shoal.Option) {
		t.Helper()
		for _, err := range []error{errorOf(b.Scan(ctx, opts...)), errorOf(registers(t).Scan(ctx, opts...))} {
			if is(t, err, shoal.ErrBadRequest); !strings.Contains(fmt.Sprint(err), word) {
				t.Errorf("the error %v lacks %q", err, word)
			}
		}
	}
	for _, value := range []any{nil, (*string)(nil), map[string]any{}, []string{"a"}, []byte("a"), struct{}{},
		time.Now(), "\xff", math.NaN(), math.Inf(1), json.Number(""), json.Number("x"), complex(1, 1)} {
		refuses("Where", shoal.Where("v", value))
		refuses("AtMost", order, shoal.AtMost(value))
	}
	refuses("UTF-8", shoal.Where("\xff", shoal.Missing))
	refuses("UTF-8", order, shoal.StartsWith("\xff"))
	refuses("Above", order, shoal.Above(shoal.Missing))
	refuses("16384", shoal.Where("v", strings.Repeat("a", 1<<20)))
	refuses("field", shoal.OrderBy(""))
	refuses("field", shoal.Where("v", 0), shoal.Where("v", 1))
	refuses("more than one", order, shoal.Below(1), shoal.Below(2))
	refuses("order_by", shoal.Below(1))
	refuses("Where or OrderBy", shoal.Cursor(""))
	for _, ofKeys := range []shoal.Option{shoal.Prefix(""), shoal.After("a"), shoal.Before("z")} {
		refuses("StartsWith", order, ofKeys)
	}
	is(t, errorOf(b.List(ctx, shoal.Where("v", 0))), shoal.ErrBadRequest)
	is(t, failure(b.Drop(ctx, shoal.Where("v", 0))), shoal.ErrBadRequest)
}

func TestAQueryHasBoundsAndCursors(t *testing.T) {
	b := indexed(t, []string{"s", "n"}, `{"s": 1, "n": 3}`, `{"s": 1, "n": 1}`, `{"s": 2, "n": 2}`,
		`{"s": 1, "n": 2}`, `{"s": 1, "n": "xy"}`, `{"s": 1, "n": "z"}`)
	query := func(opts ...shoal.Option) *shoal.Iterator[shoal.Entry] {
		return b.Scan(ctx, append(opts, shoal.Where("s", 1), shoal.OrderBy("n"))...)
	}
	same(t, keysOf(query(shoal.Reverse())), "feadb")
	same(t, keysOf(query(shoal.AtLeast(1), shoal.Below(3))), "bd")
	same(t, keysOf(query(shoal.Above(1), shoal.AtMost(3))), "da")
	same(t, keysOf(query(shoal.StartsWith("x"))), "e")

	begun := query(shoal.Cursor(""))
	begun.Next()
	rest := query(shoal.Cursor(begun.Cursor())) // The first has fetched more than it has returned.
	same(t, keysOf(rest), "daef")
	behind := query(shoal.Cursor(rest.Cursor()))
	same(t, keysOf(behind), "")
	same(t, behind.Cursor(), rest.Cursor()) // An empty cursor would lead to the first page again.
	for _, cursor := range []string{begun.Cursor(), "nonsense", strings.Repeat("A", 1<<20)} {
		same(t, reasonOf(errorOf(b.Scan(ctx, shoal.Where("s", 2), shoal.Cursor(cursor)))), "bad_cursor")
	}
	plain := b.Scan(ctx)
	same(t, plain.Next() && plain.Cursor() == "", true)

	g := registers(t)
	for _, key := range []string{"x", "y"} {
		must(g.Put(ctx, key, []byte(`{"s": 1}`)))
	}
	first := g.Scan(ctx, shoal.Where("s", 1), shoal.Limit(1))
	same(t, all(first)[0].Key, "x")
	same(t, all(g.Scan(ctx, shoal.Where("s", 1), shoal.Cursor(first.Cursor()), shoal.ReturnValues())),
		[]shoal.Register{must(g.Get(ctx, "y"))})
}

func TestAQueryGoesOnWhenItsNodeDies(t *testing.T) {
	const count = 150 // The first page has 100.
	check(cluster.Client(t).DeclareIndex(ctx, t.Name(), "n"))
	var items []shoal.Item
	for n := 0; n < count; n++ { // The keys fall while n rises, so a key would be no help.
		items = append(items, shoal.Item{Key: fmt.Sprint(999 - n), Value: []byte(fmt.Sprintf(`{"n": %d}`, n))})
	}
	must(bucket(t).PutMany(ctx, items, shoal.Consistency(shoal.All)))
	var asked []string
	db := must(shoal.New(shoal.Config{Nodes: []string{cluster.Address}, Timeout: time.Minute,
		OnRequest: func(_ context.Context, report shoal.Report) { asked = append(asked, report.Node) }}))
	defer db.Close()
	var it *shoal.Iterator[shoal.Entry]
	for tries := 0; len(asked) == 0 || asked[0] != cluster.Address; tries++ { // The nodes take turns.
		asked, it = nil, db.Bucket(t.Name()).Scan(ctx, shoal.OrderBy("n"))
		if !it.Next() || tries == 1000 {
			t.Fatal("node 1 has served no first page:", it.Err())
		}
	}
	cluster.StopNode(t, 1)
	defer cluster.StartNode(t, 1)
	found := append([]shoal.Entry{it.Value()}, all(it)...)
	same(t, len(found), count)
	for n, entry := range found {
		same(t, entry.Key, items[n].Key)
	}
	same(t, len(asked) == 2 && asked[1] != asked[0], true)
}
