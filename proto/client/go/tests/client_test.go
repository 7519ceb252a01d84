// SPDX-License-Identifier: Apache-2.0

package tests

// These tests use a real cluster, so they need shoald; see package shoaltest. They import the client
// by its name, so beside its sources they would break `go mod tidy` for programs that use the old name.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"reflect"
	"runtime"
	"sort"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"shoal.invalid/shoal"
	"shoal.invalid/shoal/shoaltest/v2"
)

var (
	cluster *shoaltest.Cluster
	ctx     = context.Background()
)

func TestMain(m *testing.M) {
	var err error
	cluster, err = shoaltest.Start(ctx)
	check(err)
	status := m.Run()
	check(cluster.Close())
	// A goroutine may still be returning from the function that has let Close go on.
	for end := time.Now().Add(10 * time.Second); runtime.NumGoroutine() > 1; time.Sleep(time.Millisecond) {
		if stacks := make([]byte, 1<<20); time.Now().After(end) {
			fmt.Printf("goroutines have leaked:\n%s\n", stacks[:runtime.Stack(stacks, true)])
			os.Exit(1)
		}
	}
	os.Exit(status)
}

// patient keeps a busy machine from failing the tests.
var patient = shoal.Timeout(time.Minute)

func bucket(t *testing.T, opts ...shoal.Option) *shoal.Bucket {
	return cluster.Client(t).Bucket(t.Name(), append(opts, patient)...)
}

func registers(t *testing.T) *shoal.Registers { return cluster.Client(t).Registers(t.Name(), patient) }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// adding returns a merge function that joins all siblings of a cart, and adds an item to them.
func adding(item string) func([][]byte) ([]byte, error) {
	return func(siblings [][]byte) ([]byte, error) {
		items := map[string]bool{item: true}
		for _, sibling := range siblings {
			for _, each := range strings.Fields(string(sibling)) {
				items[each] = true
			}
		}
		var sorted []string
		for each := range items {
			sorted = append(sorted, each)
		}
		sort.Strings(sorted)
		return []byte(strings.Join(sorted, " ")), nil
	}
}

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func failure[T any](_ T, err error) error { return err }

func same[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got the error %v, want %v", err, want)
	}
}

func values(b *shoal.Bucket, key string) string {
	return string(bytes.Join(must(b.Get(ctx, key, shoal.Consistency(shoal.All))).Values, []byte("|")))
}

func all[T any](it *shoal.Iterator[T]) (found []T) {
	for it.Next() {
		found = append(found, it.Value())
	}
	return must(found, it.Err())
}

func together(count int, work func(int)) {
	var running sync.WaitGroup
	for i := 0; i < count; i++ {
		running.Add(1)
		go func(i int) {
			defer running.Done()
			work(i)
		}(i)
	}
	running.Wait()
}

func TestAWriteReplacesOnlyWhatItHasSeen(t *testing.T) {
	b := bucket(t, shoal.W(3))
	first := must(b.Put(ctx, "k", []byte("one")))
	second := must(b.Put(ctx, "k", []byte("two")))
	same(t, []int{second.Siblings, len(second.Context), second.Replies.Owners}, []int{2, 0, 3})
	same(t, must(b.Delete(ctx, "k", shoal.Seen(second.Context))).Siblings, 2)
	must(b.DeleteMany(ctx, []shoal.Item{{Key: "k", Option: shoal.Seen(nil)}}))
	must(b.Delete(ctx, "k", shoal.Seen(first.Context)))
	same(t, values(b, "k"), "two")
	same(t, must(b.Get(ctx, "k", shoal.Head())).Sizes, []int{3})
	same(t, must(b.Put(ctx, "k", nil, shoal.Overwrite(), shoal.ReturnValues())).Values, [][]byte{{}})
	must(b.Delete(ctx, "k"))
	must(b.Delete(ctx, "never"))
	same(t, len(must(b.Get(ctx, "k")).Values), 0)

	large := bytes.Repeat([]byte("large"), 200_000)
	must(b.Put(ctx, "\x00\xff", large))
	same(t, values(b, "\x00\xff") == string(large), true)
	for _, each := range []string{"old", "new"} {
		must(b.Put(ctx, "latest", []byte(each), shoal.LWW(true)))
	}
	same(t, values(b, "latest"), "new")
	id := shoal.RequestID([16]byte{15: 1})
	must(b.Put(ctx, "named", []byte("v"), id))
	same(t, must(b.Put(ctx, "named", []byte("v"), id, shoal.Retry())).Siblings, 1)
}

func TestMistakesAreRefusedBeforeAnythingIsStored(t *testing.T) {
	db, b := cluster.Client(t), bucket(t)
	for words, err := range map[string]error{
		"the key has 0": failure(b.Get(ctx, "")),
		"bucket has 0":  failure(db.Bucket("").Get(ctx, "k")),
		"Bucket.Get does not take the option TTL": failure(b.Get(ctx, "k", shoal.TTL(time.Hour))),
		"Client.Bucket does not take":             db.Bucket("b", shoal.Limit(1)).Scan(ctx).Err(),
		"local_quorum":                            failure(b.Get(ctx, "k", shoal.Consistency("most"))),
		"W, PR and PW":                            failure(b.Put(ctx, "k", nil, shoal.Consistency(shoal.One), shoal.W(1))),
		"Overwrite and Seen":                      failure(b.Put(ctx, "k", nil, shoal.Overwrite(), shoal.Seen(nil))),
		"not -1ns":                                failure(b.Put(ctx, "k", nil, shoal.TTL(-time.Nanosecond))),
		"W takes a number":                        failure(b.Put(ctx, "k", nil, shoal.W(-9))),
		"needs RequestID":                         failure(b.Put(ctx, "k", nil, shoal.Retry())),
		"prefix of a drop":                        failure(b.Drop(ctx, shoal.Prefix(""))),
		"occurs twice":                            failure(b.PutMany(ctx, []shoal.Item{{Key: "k"}, {Key: "k"}})),
		"or EachMajority":                         failure(b.Put(ctx, "k", nil, shoal.W(0))),
		"or AllReplicas":                          failure(b.Put(ctx, "k", nil, shoal.PW(shoal.EachMajority))),
		"not 60ns":                                failure(b.Put(ctx, "k", nil, shoal.TTL(60))),
		"not 7ns":                                 failure(b.Add(ctx, "k", 1, shoal.KeyTTL(7))),
		"not 5ns":                                 failure(b.Get(ctx, "k", shoal.Timeout(5))),
		"not 9ns":                                 failure(db.Registers("b").Touch(ctx, "k", 9)),
		"Limit must be":                           b.List(ctx, shoal.Limit(0)).Err(),
		"Update is nil":                           failure(b.Update(ctx, "k", nil)),
		"Modify is nil":                           failure(db.Registers("b").Modify(ctx, "k", nil)),
		"ttl of a lock":                           failure(db.Registers("b").Lock(ctx, "k", 10)),
	} {
		if !errors.Is(err, shoal.ErrBadRequest) || errors.Is(err, shoal.ErrMayApply) ||
			!strings.Contains(err.Error(), words) {
			t.Errorf("got %v, want a bad request with %q", err, words)
		}
	}
	is(t, failure(b.Put(ctx, "k", make([]byte, 9<<20))), shoal.ErrTooLarge)
	same(t, len(all(b.List(ctx))), 0)
	db.Close()
	is(t, db.Ping(ctx), shoal.ErrClosed)
}

func TestConcurrentWritersLoseNothing(t *testing.T) {
	buckets := []*shoal.Bucket{bucket(t), bucket(t)}
	sums := []*shoal.Registers{registers(t), registers(t)}
	together(100, func(i int) {
		b, g := buckets[i%2], sums[i%2]
		must(b.Update(ctx, "cart", adding(strconv.Itoa(i))))
		must(b.Put(ctx, "last", []byte("v"), shoal.Overwrite()))
		must(b.Add(ctx, "count", 1))
		_, _, err := g.Add(ctx, "sum", 1)
		check(err)
		must(g.Modify(ctx, "marks", func(seen shoal.Register) ([]byte, error) { return append(seen.Value, 'x'), nil }))
	})
	merged := must(adding("0")(must(buckets[0].Get(ctx, "cart")).Values))
	same(t, len(bytes.Fields(merged)), 100)
	same(t, strings.Count(values(buckets[0], "last"), "|") < 2, true)
	same(t, must(buckets[0].GetTyped(ctx, "count", shoal.R(3))).Count, 100)
	same(t, string(must(sums[0].Get(ctx, "sum")).Value), "100")
	same(t, len(must(sums[0].Get(ctx, "marks")).Value), 100)
}

func TestARefusalSaysWhatEarlierRoundsHaveStored(t *testing.T) {
	b, g, full := bucket(t, shoal.W(3)), registers(t), errors.New("cart is full")
	same(t, failure(b.Update(ctx, "k", func([][]byte) ([]byte, error) { return nil, full })), full)
	err := failure(b.Update(ctx, "k", func(seen [][]byte) ([]byte, error) {
		if len(seen) > 0 {
			return nil, full
		}
		return []byte("mine"), failure(b.Put(ctx, "k", []byte("theirs")))
	}))
	is(t, err, full)
	is(t, err, shoal.ErrMayApply)
	same(t, err.Error(), "shoal: merge_failed: cart is full (the write of an earlier round stays stored)")
	same(t, strings.Contains(values(b, "k"), "mine"), true)

	same(t, failure(g.Modify(ctx, "k", func(seen shoal.Register) ([]byte, error) {
		if seen.Version > 0 {
			return nil, full
		}
		return []byte("mine"), elsewhere(func() error { return failure(g.Put(ctx, "k", []byte("theirs"))) })
	})), full)
	same(t, string(must(g.Get(ctx, "k")).Value), "theirs")
}

func TestDataTypes(t *testing.T) {
	b := bucket(t, shoal.W(3))
	same(t, must(b.Add(ctx, "counter", -300, shoal.TTL(time.Hour))), -300)
	same(t, must(b.GetTyped(ctx, "counter")).Expires.After(time.Now()), true)
	must(b.ChangeSet(ctx, "set", shoal.SetChange{Add: []string{"b", "a"}}, shoal.KeyTTL(time.Hour)))
	seen := must(b.GetTyped(ctx, "set"))
	same(t, seen.KeyExpires.After(time.Now()), true)
	end := time.UnixMilli(time.Now().UnixMilli() + 600_000)
	must(b.ChangeSet(ctx, "set", shoal.SetChange{Add: []string{"c", "d"}}, shoal.ExpiresAt(end)))
	same(t, must(b.GetTyped(ctx, "set")).ItemExpires["c"], end)
	must(b.ChangeSet(ctx, "set", shoal.SetChange{Remove: []string{"a", "c"}}, shoal.Seen(seen.Context)))
	must(b.ChangeSet(ctx, "set", shoal.SetChange{Remove: []string{"b"}}, shoal.Seen(nil)))
	same(t, must(b.ChangeSet(ctx, "set", shoal.SetChange{Remove: []string{"d"}})).Size, 2)
	counters := map[string]int64{"n": 5}
	must(b.ChangeMap(ctx, "map", shoal.MapChange{Set: map[string][]byte{"f": []byte("v")}, Add: counters}))
	same(t, must(b.ChangeMap(ctx, "map", shoal.MapChange{Remove: []string{"n"}, Add: counters})).Counters, counters)
	must(b.Put(ctx, "plain", []byte("v")))
	is(t, failure(b.Add(ctx, "set", 1)), shoal.ErrWrongType)
	is(t, failure(b.Put(ctx, "counter", nil)), shoal.ErrBadRequest)
	same(t, values(b, "counter"), "-300")

	want := []shoal.Entry{{Key: "counter", Content: shoal.Content{Type: shoal.TypeCounter, Count: -300}},
		{Key: "map", Content: shoal.Content{Type: shoal.TypeMap, Fields: map[string][]byte{"f": []byte("v")}, Counters: counters}},
		{Key: "plain", Content: shoal.Content{Type: shoal.TypePlain, Values: [][]byte{[]byte("v")}}},
		{Key: "set", Content: shoal.Content{Type: shoal.TypeSet, Elements: []string{"b", "c"}}}}
	same(t, all(b.Scan(ctx, shoal.ReturnValues())), want)
	for _, entry := range want {
		same(t, must(b.GetTyped(ctx, entry.Key)).Content, entry.Content)
	}
	same(t, all(b.Scan(ctx, shoal.After("map"), shoal.Before("set"))),
		[]shoal.Entry{{Key: "plain", Content: shoal.Content{Type: shoal.TypePlain}}})
}

func TestBatchesAndPages(t *testing.T) {
	b, keys, items := bucket(t, shoal.Overwrite()), []string{}, []shoal.Item{}
	for i := 0; i < 1100; i++ {
		keys = append(keys, fmt.Sprintf("%04d", i))
		items = append(items, shoal.Item{Key: keys[i], Value: []byte(keys[i])})
	}
	items[5].Value = make([]byte, 100_000)
	must(b.PutMany(ctx, items))
	objects := must(b.GetMany(ctx, keys))
	for i, object := range objects {
		same(t, object.Values, [][]byte{items[i].Value})
	}
	same(t, []int{len(all(b.Scan(ctx))), len(all(b.List(ctx))), len(all(b.Scan(ctx, shoal.Limit(1001)))),
		len(all(b.List(ctx, shoal.Limit(1))))}, []int{1100, 1100, 1001, 1})

	items[1].Option, items[2].Option = shoal.Seen(objects[1].Context), shoal.Seen(objects[3].Context)
	written, err := b.PutMany(ctx, items[:3])
	var partly *shoal.BatchError
	if !errors.As(err, &partly) || errors.Is(err, shoal.ErrMayApply) {
		t.Fatal(err)
	}
	same(t, strings.HasPrefix(err.Error(), "shoal: 1 of 3 keys have failed, the first with bad_request: "), true)
	is(t, partly.Errors[2], shoal.ErrBadRequest)
	same(t, []any{written[0].Siblings, written[1].Siblings, partly.Errors[0]}, []any{1, 1, nil})
	must(b.DeleteMany(ctx, append(items[3:10:10], shoal.Item{Key: "never"})))
	same(t, must(b.Drop(ctx, shoal.Prefix("00"))), 93)
	same(t, len(must(b.GetMany(ctx, nil))), 0)
}

func TestRegisters(t *testing.T) {
	g := registers(t)
	version := must(g.Put(ctx, "k", []byte("one"), shoal.IfVersion(0), shoal.TTL(time.Hour)))
	var conflict *shoal.Error
	if err := failure(g.Delete(ctx, "k", shoal.IfVersion(version+1))); !errors.As(err, &conflict) {
		t.Fatal(err)
	}
	same(t, []any{conflict.Details["version"], conflict.MayApply}, []any{int64(version), false})
	must(g.Put(ctx, "k", []byte("5"), shoal.KeepTTL(), shoal.IfExists()))
	same(t, must(g.Get(ctx, "k")).Expires.IsZero(), false)
	version = must(g.Touch(ctx, "k", 0))
	same(t, all(g.List(ctx, shoal.ReturnValues())), []shoal.Register{{Key: "k", Value: []byte("5"), Version: version}})
	for _, bound := range []shoal.Option{shoal.Min(7), shoal.Max(5)} {
		_, _, err := g.Add(ctx, "k", 1, bound)
		is(t, err, shoal.ErrConflict)
	}
	must(g.Modify(ctx, "k", func(shoal.Register) ([]byte, error) { return nil, shoal.DeleteRegister }))
	same(t, must(g.Get(ctx, "k")), shoal.Register{Key: "k"})

	items := []shoal.Item{{Key: "a", Value: []byte("v")}, {Key: "b", Value: make([]byte, 100_000)}, {Key: "c"}}
	versions := must(g.PutMany(ctx, items, shoal.IfAbsent()))
	for i, each := range must(g.GetMany(ctx, []string{"a", "b", "c"})) {
		same(t, []any{each.Key, each.Version, len(each.Value)}, []any{items[i].Key, versions[i], len(items[i].Value)})
		items[i].Option = shoal.IfVersion(versions[i] + uint64(i))
	}
	same(t, all(g.Scan(ctx, shoal.Before("c"), shoal.Reverse(), shoal.Limit(1))),
		[]shoal.Register{{Key: "b", Version: versions[1]}})
	is(t, failure(g.DeleteMany(ctx, items)), shoal.ErrConflict)
	same(t, len(all(g.List(ctx))), 2)
	same(t, must(g.Drop(ctx)), 2)
}

func TestALockHasOneHolder(t *testing.T) {
	clients := []*shoal.Registers{registers(t), registers(t)}
	tokens := make(chan uint64, 1)
	tokens <- 0
	together(10, func(i int) {
		lock := must(clients[i%2].Lock(ctx, "k", time.Minute))
		select {
		case last := <-tokens:
			same(t, lock.Token() > last, true)
			tokens <- lock.Token()
		default:
			t.Error("two hold the lock")
		}
		check(lock.Unlock(ctx))
		check(lock.Unlock(ctx))
		is(t, lock.Context().Err(), context.Canceled)
	})
}

func TestALockEndsItsContextWhenItIsLost(t *testing.T) {
	g := registers(t)
	lock := must(g.Lock(ctx, "k", 3*time.Second))
	states := g.Watch(ctx, "k")
	for states.Next() && states.Value().Version == lock.Token() {
	}
	same(t, []any{states.Value().Version > lock.Token(), lock.Err()}, []any{true, nil})
	brief, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	err := failure(g.Lock(brief, "k", time.Minute))
	is(t, err, context.DeadlineExceeded)
	// On a very slow machine, the time is over before the put has had its answer.
	same(t, strings.Contains(err.Error(), "was held by somebody else") || errors.Is(err, shoal.ErrMayApply), true)
	must(g.Put(ctx, "k", []byte("somebody else")))
	<-lock.Context().Done()
	is(t, lock.Err(), shoal.ErrLockLost)
}

func TestManyWatchesShareAClientAndEndWithTheirContext(t *testing.T) {
	const count = 1200 // more than a node takes of other requests on one connection
	b := bucket(t)
	watching, cancel := context.WithCancel(ctx)
	var began, changed sync.WaitGroup
	began.Add(count)
	changed.Add(count)
	go func() {
		began.Wait()
		must(b.Add(ctx, "k", 7))
		changed.Wait()
		cancel()
	}()
	together(count, func(int) {
		states := b.WatchTyped(watching, "k")
		same(t, states.Next() && states.Value().Type == "", true)
		began.Done()
		same(t, states.Next() && states.Value().Count == 7, true)
		changed.Done()
		same(t, states.Next(), false)
		is(t, states.Err(), context.Canceled)
	})
}
