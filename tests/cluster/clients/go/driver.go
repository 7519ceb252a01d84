// SPDX-License-Identifier: Apache-2.0

// The driver lets the tests that all clients share call the Go client. Its first argument says whose
// lines it answers:
//
//	driver choices                   ../test_client_choices.py and ../test_client_tables.py
//	driver calls [NODE TIMEOUT_MS]   the class Go in harness/ways.py
//	driver follow NODE               the class InGo in harness/followers.py
//	driver follow-simply             ../test_follow_programs.py
//	driver rows NODES                harness/rows.py
//	driver soak URL                  ../test_go_client.py; see soak.go
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"shoal.invalid/shoal"
)

var ctx = context.Background()

func must[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

func failure[T any](_ T, err error) error { return err }

func codeOf(err error) string {
	var failed *shoal.Error
	if errors.As(err, &failed) {
		return failed.Code
	} else if err != nil {
		log.Fatal(err)
	}
	return "ok"
}

// take moves an iterator by at most count results.
func take[T any](it *shoal.Iterator[T], count int) error {
	for ; count > 0 && it.Next(); count-- {
	}
	return it.Err()
}

func main() {
	lines := bufio.NewScanner(os.Stdin)
	switch os.Args[1] {
	case "choices":
		choices(lines)
	case "calls":
		calls(lines)
	case "commits":
		commits(lines)
	case "follow":
		follow(lines)
	case "follow-simply":
		log.Fatal(take(must(shoal.Open("")).Bucket("b").Follow(ctx), 1))
	case "rows":
		rows(lines)
	case "soak":
		soak(lines)
	}
}

func configure(text string) (*shoal.Client, error) {
	var given struct {
		URL       string
		Variables map[string]string
	}
	must(0, json.Unmarshal([]byte(text), &given))
	for name, value := range given.Variables {
		os.Setenv(name, value)
		defer os.Unsetenv(name)
	}
	return shoal.Open(given.URL)
}

func choices(lines *bufio.Scanner) {
	var db *shoal.Client
	var lock *shoal.Lock
	for lines.Scan() {
		var err error
		switch words := strings.Fields(lines.Text()); words[0] {
		case "open":
			if db != nil {
				db.Close()
			}
			db = must(shoal.New(shoal.Config{Nodes: strings.Split(words[1], ","), Zone: strings.Trim(words[2], "-")}))
		case "configure":
			if db != nil {
				db.Close()
			}
			if db, err = configure(words[1]); err != nil {
				fmt.Println("refused", err)
				continue
			}
		case "flood":
			fmt.Println(flood(db, words[1], words[2:]))
			continue
		case "take":
			lock, err = db.Registers("b").TryLock(ctx, "k", must(time.ParseDuration(words[1]+"ms")))
		case "release":
			err = lock.Unlock(ctx)
		case "check":
			err = lock.Err()
		case "watch":
			err = take(db.Bucket("b").Watch(ctx, "k"), 2)
		case "register":
			_, err = perform(db, "register_put", "b", "k", nil, nil)
		case "put_many":
			_, err = db.Bucket("b").PutMany(ctx, []shoal.Item{{Key: "k"}, {Key: "l"}})
		default:
			_, err = perform(db, words[0], "b", "k", nil, nil)
		}
		fmt.Println(codeOf(err))
	}
}

// calls answers each line [call, bucket, key, options, defaults] with the outcome. A call "open"
// has a URL in place of the bucket. In a batch, spaces separate several keys. A question mark after a
// code means ErrMayApply.
func calls(lines *bufio.Scanner) {
	var db *shoal.Client
	if len(os.Args) > 2 {
		db = must(shoal.Open("shoal://" + os.Args[2] + "?timeout_ms=" + os.Args[3]))
	}
	for lines.Scan() {
		var call, bucket, key string
		var own, defaults map[string]any
		must(0, json.Unmarshal(lines.Bytes(), &[]any{&call, &bucket, &key, &own, &defaults}))
		replies, err := shoal.Replies{Owners: -1, Fallbacks: -1}, error(nil)
		if call != "open" {
			replies, err = perform(db, call, bucket, key, optionsOf(own), optionsOf(defaults))
		} else {
			if db != nil {
				db.Close()
			}
			db = must(shoal.Open(bucket))
		}
		code, message := codeOf(err), fmt.Sprint(err)
		if errors.Is(err, shoal.ErrMayApply) {
			code += "?"
		} else if err == nil {
			message = db.Region()
		}
		fmt.Println(code, replies.Owners, replies.Fallbacks, message)
	}
}

// optionsOf takes options by their names in the protocol. Bytes come as an array of numbers.
func optionsOf(named map[string]any) (opts []shoal.Option) {
	for name, given := range named {
		number, _ := given.(float64)
		text, _ := given.(string)
		var data []byte
		if list, ok := given.([]any); ok {
			for _, each := range list {
				data = append(data, byte(each.(float64)))
			}
		}
		var id [16]byte
		copy(id[:], data)
		quorum := shoal.Replicas(number) + map[string]shoal.Replicas{"one": 1, "quorum": shoal.Majority,
			"all": shoal.AllReplicas, "global_quorum": shoal.GlobalMajority, "each_quorum": shoal.EachMajority}[text]
		ms := time.Duration(number) * time.Millisecond
		option, known := map[string]shoal.Option{
			"consistency": shoal.Consistency(shoal.Level(text)), "n": shoal.N(int(number)), "r": shoal.R(quorum),
			"w": shoal.W(quorum), "pr": shoal.PR(quorum), "pw": shoal.PW(quorum), "dw": shoal.DW(quorum),
			"sloppy": shoal.Sloppy(given == true), "lww": shoal.LWW(given == true),
			"notfound_ok": shoal.NotFoundOK(given == true), "timeout_ms": shoal.Timeout(ms),
			"return_body": shoal.ReturnValues(), "head": shoal.Head(), "context": shoal.Seen(data),
			"overwrite": shoal.Overwrite(), "request_id": shoal.RequestID(id), "retry": shoal.Retry(),
			"ttl_ms": shoal.TTL(ms), "key_ttl_ms": shoal.KeyTTL(ms), "keep_ttl": shoal.KeepTTL(),
			"expires_ms": shoal.ExpiresAt(time.UnixMilli(int64(number))), "if_absent": shoal.IfAbsent(),
			"if_exists": shoal.IfExists(), "if_match": shoal.IfVersion(uint64(number)),
			"min": shoal.Min(int64(number)), "max": shoal.Max(int64(number)), "prefix": shoal.Prefix(text),
			"after": shoal.After(text), "before": shoal.Before(text), "reverse": shoal.Reverse(),
			"limit": shoal.Limit(int(number)), "order_by": shoal.OrderBy(text),
		}[name]
		if !known {
			log.Fatal("the driver lacks the option ", name)
		}
		opts = append(opts, option)
	}
	return opts
}

func perform(db *shoal.Client, call, bucket, key string, opts, defaults []shoal.Option) (shoal.Replies, error) {
	b, g, value, names := db.Bucket(bucket, defaults...), db.Registers(bucket), []byte("v"), []string{"v"}
	replies, counters := shoal.Replies{Owners: -1, Fallbacks: -1}, map[string]int64{"n": 1}
	written := func(w shoal.Written, err error) error { replies = w.Replies; return err }
	changed := func(c shoal.Changed, err error) error { replies = c.Replies; return err }
	keys, prefixed := strings.Split(key, " "), append([]shoal.Option{shoal.Prefix(key)}, opts...)
	var items []shoal.Item
	for _, each := range keys {
		items = append(items, shoal.Item{Key: each, Value: value})
	}
	add := func() error { _, _, err := g.Add(ctx, key, 1, opts...); return err }
	pair := []shoal.Name{g.Named(key), g.Named("a")} // The transactions move 1 from the second to the first.
	transfer := []shoal.Op{shoal.OpAdd(g, key, 1), shoal.OpAdd(g, "a", -1)}
	err := map[string]func() error{
		"get":       func() error { o, err := b.Get(ctx, key, opts...); replies = o.Replies; return err },
		"read":      func() error { o, err := b.GetTyped(ctx, key, opts...); replies = o.Replies; return err },
		"put":       func() error { return written(b.Put(ctx, key, value, opts...)) },
		"overwrite": func() error { return written(b.Put(ctx, key, value, append(opts, shoal.Overwrite())...)) },
		"delete":    func() error { return written(b.Delete(ctx, key, opts...)) },
		"update": func() error {
			return written(b.Update(ctx, key, func([][]byte) ([]byte, error) { return value, nil }, opts...))
		},
		"add":        func() error { return failure(b.Add(ctx, key, 1, opts...)) },
		"set_add":    func() error { return changed(b.ChangeSet(ctx, key, shoal.SetChange{Add: names}, opts...)) },
		"set_remove": func() error { return changed(b.ChangeSet(ctx, key, shoal.SetChange{Remove: names}, opts...)) },
		"map_set": func() error {
			return changed(b.ChangeMap(ctx, key, shoal.MapChange{Set: map[string][]byte{"v": value}}, opts...))
		},
		"map_add": func() error { return changed(b.ChangeMap(ctx, key, shoal.MapChange{Add: counters}, opts...)) },
		"map_reset": func() error {
			return changed(b.ChangeMap(ctx, key, shoal.MapChange{Add: counters, Remove: []string{"n"}}, opts...))
		},
		"get_many":       func() error { return failure(b.GetMany(ctx, keys, opts...)) },
		"put_many":       func() error { return failure(b.PutMany(ctx, items, append(opts, shoal.Overwrite())...)) },
		"delete_many":    func() error { return failure(b.DeleteMany(ctx, items, opts...)) },
		"watch":          func() error { return take(b.Watch(ctx, key, opts...), 1) },
		"follow":         func() error { return firstBatch(b, opts) },
		"list":           func() error { return take(b.List(ctx, prefixed...), 1000) },
		"scan":           func() error { return take(b.Scan(ctx, opts...), 1000) },
		"drop":           func() error { return failure(b.Drop(ctx, prefixed...)) },
		"register_get":   func() error { return failure(g.Get(ctx, key, opts...)) },
		"register_gets":  func() error { return failure(g.GetMany(ctx, keys, opts...)) },
		"register_put":   func() error { return failure(g.Put(ctx, key, value, opts...)) },
		"register_list":  func() error { return take(g.List(ctx, opts...), 1) },
		"short_lock":     func() error { return failure(g.Lock(ctx, key, 100*time.Millisecond)) },
		"short_try_lock": func() error { return failure(g.TryLock(ctx, key, 100*time.Millisecond)) },
		"register_add":   add,
		"register":       add,
		"commit":         func() error { return db.Commit(ctx, transfer, opts...) },
		"snapshot":       func() error { return failure(db.Snapshot(ctx, pair, opts...)) },
		"transact": func() error {
			return db.Transact(ctx, pair, func([]shoal.Register) ([]shoal.Op, error) { return transfer, nil }, opts...)
		},
		"large_commit": func() error {
			var puts []shoal.Op
			for i := 0; i < 100; i++ {
				puts = append(puts, shoal.OpPut(g, strconv.Itoa(i), make([]byte, 40000), shoal.IfAbsent()))
			}
			return db.Commit(ctx, puts, opts...)
		},
		"modify": func() error {
			return failure(g.Modify(ctx, key, func(old shoal.Register) ([]byte, error) {
				return []byte(strconv.FormatUint(old.Version%10, 10)), nil
			}))
		},
		"lock": func() error {
			lock, err := g.Lock(ctx, key, time.Minute)
			if err != nil {
				return err
			}
			return lock.Unlock(ctx)
		},
		"lww": func() error { return written(b.Put(ctx, key, value, append(opts, shoal.LWW(true))...)) },
		"cache": func() error {
			return written(b.Put(ctx, key, value, append(opts, shoal.Overwrite(), shoal.TTL(time.Hour))...))
		},
		"rate": func() error { return failure(b.Add(ctx, key, 1, append(opts, shoal.TTL(time.Hour))...)) },
		"map_remove": func() error {
			return changed(b.ChangeMap(ctx, key, shoal.MapChange{Remove: []string{"n"}}, opts...))
		},
	}[call]()
	return replies, err
}
