// SPDX-License-Identifier: Apache-2.0

package tests

// These tests cover what a service needs besides its calls: bursts, a clean stop, reports and outages.

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"shoal.invalid/shoal"
	"shoal.invalid/shoal/shoaltest/v2"
)

func TestTenThousandGoroutinesSucceedAtOnce(t *testing.T) {
	b := bucket(t, shoal.R(1))
	together(10_000, func(i int) { same(t, failure(b.Get(ctx, strconv.Itoa(i))), nil) })
}

func TestALockIsFreeWhenItsProgramHasStopped(t *testing.T) {
	for _, derived := range []bool{false, true} {
		db, key := cluster.Client(t), fmt.Sprint(derived)
		lock := must(db.Registers(t.Name(), patient).Lock(ctx, key, time.Hour))
		work, stop := context.WithCancel(lock.Context())
		defer stop()
		if derived {
			check(lock.Unlock(work))
		} else {
			stop()
			lock.Unlock(work)
		}
		closing := time.Now()
		db.Close()
		// Close waits for two seconds at most, and on a busy machine the nodes may need longer.
		if derived || time.Since(closing) < 2*time.Second {
			same(t, must(registers(t).Get(ctx, key)).Version, 0)
		}
	}
}

func TestEachCallIsReportedOnce(t *testing.T) {
	type traceID struct{}
	var reports []string
	var last shoal.Report
	hook := func(of context.Context, report shoal.Report) {
		same(t, []any{of.Value(traceID{}), report.Node != ""}, []any{7, report.Attempts > 0})
		reports, last = append(reports, report.Call), report
	}
	db := must(shoal.New(shoal.Config{Nodes: []string{cluster.Address}, Timeout: time.Minute, OnRequest: hook}))
	defer db.Close()
	b, g, ctx := db.Bucket(t.Name()), db.Registers(t.Name()), context.WithValue(ctx, traceID{}, 7)
	items, keys, refusal := []shoal.Item{{Key: "k"}}, []string{"k"}, errors.New("refused")
	var lock *shoal.Lock
	for _, each := range []struct {
		call string
		err  error
	}{
		{"Client.Ping", db.Ping(ctx)},
		{"Bucket.Get", failure(b.Get(ctx, "k"))}, {"Bucket.Put", failure(b.Put(ctx, "k", nil))},
		{"Bucket.Update", failure(b.Update(ctx, "k", adding("a")))}, {"Bucket.Delete", failure(b.Delete(ctx, "k"))},
		{"Bucket.Add", failure(b.Add(ctx, "n", 1))}, {"Bucket.GetTyped", failure(b.GetTyped(ctx, "n"))},
		{"Bucket.ChangeSet", failure(b.ChangeSet(ctx, "s", shoal.SetChange{Add: keys}))},
		{"Bucket.ChangeMap", failure(b.ChangeMap(ctx, "m", shoal.MapChange{Add: map[string]int64{"n": 1}}))},
		{"Bucket.PutMany", failure(b.PutMany(ctx, items))}, {"Bucket.GetMany", failure(b.GetMany(ctx, keys))},
		{"Bucket.Scan", first(b.Scan(ctx))}, {"Bucket.Watch", first(b.Watch(ctx, "k"))},
		{"Bucket.Drop", failure(b.Drop(ctx))},
		{"Registers.Put", failure(g.Put(ctx, "k", nil))}, {"Registers.Get", failure(g.Get(ctx, "k"))},
		{"Registers.Touch", failure(g.Touch(ctx, "k", 0))}, {"Registers.Delete", failure(g.Delete(ctx, "k"))},
		{"Registers.TryLock", func() (err error) { lock, err = g.TryLock(ctx, "k", time.Hour); return err }()},
		{"Lock.Unlock", lock.Unlock(ctx)},
	} {
		same(t, []any{reports[0], each.err}, []any{each.call, nil})
		reports = reports[1:]
	}
	must(b.Put(ctx, "k", nil, shoal.Overwrite()))
	same(t, []any{last.Bucket, last.Attempts >= 2, last.Duration > 0, last.Err}, []any{t.Name(), true, true, nil})
	err := failure(b.Get(ctx, ""))
	same(t, []any{last.Attempts, last.Err}, []any{0, err})
	g.Modify(ctx, "k", func(shoal.Register) ([]byte, error) { return nil, refusal })
	same(t, []any{last.Err, fmt.Sprint(reports)}, []any{refusal, "[Bucket.Put Bucket.Get Registers.Modify]"})
}

func first[T any](it *shoal.Iterator[T]) error {
	it.Next()
	return it.Err()
}

func TestAllEndsWithTheError(t *testing.T) {
	b, keys := bucket(t), ""
	must(b.PutMany(ctx, []shoal.Item{{Key: "a"}, {Key: "b"}}))
	note := func(entry shoal.Entry, err error) bool {
		keys += fmt.Sprint(entry.Key, ":", errors.Is(err, shoal.ErrBadRequest), " ")
		return true
	}
	b.Scan(ctx).All()(note)
	b.Scan(ctx, shoal.Limit(0)).All()(note)
	same(t, keys, "a:false b:false :true ")
}

func TestOneResultDoesNotKeepItsBatchInMemory(t *testing.T) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // What a sync.Pool holds outlasts one collection.
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	db, items, keys := cluster.Client(t), make([]shoal.Item, 50), make([]string, 50)
	for i := range items {
		keys[i] = strconv.Itoa(i)
		items[i] = shoal.Item{Key: keys[i], Value: make([]byte, 10_000)}
	}
	b := db.Bucket(t.Name(), patient, shoal.W(3))
	must(b.PutMany(ctx, items))
	var kept [][]byte
	for i := 0; i < 5; i++ {
		kept = append(kept, must(b.GetMany(ctx, keys))[0].Values[0], all(b.List(ctx, shoal.ReturnValues()))[0].Values[0])
	}
	db.Close()
	with := heap()
	runtime.KeepAlive(kept)
	if held := with - heap(); held > 300_000 {
		t.Errorf("ten values of 10 kB hold %d bytes", held)
	}
}

func TestNodesCanBeStoppedAndStarted(t *testing.T) {
	own := must(shoaltest.Start(ctx))
	defer func() { check(own.Close()) }()
	b := own.Client(t).Bucket("b", shoal.Consistency(shoal.Quorum))
	must(b.Put(ctx, "k", []byte("old"), patient))
	own.StopNode(t, 1)
	must(b.Put(ctx, "k", []byte("new"), shoal.Overwrite(), patient))
	own.StopNode(t, 2)
	is(t, failure(b.Get(ctx, "k", patient)), shoal.ErrUnavailable)
	own.StopNode(t, 3)
	is(t, failure(b.Get(ctx, "k", patient)), shoal.ErrUnavailable)
	for i := 0; i < 30; i++ { // The deadline may be noticed in several places.
		brief, cancel := context.WithTimeout(ctx, time.Duration(i)*time.Millisecond)
		is(t, failure(b.Get(brief, "k")), shoal.ErrUnavailable)
		cancel()
	}
	for _, node := range []int{2, 1, 3} {
		own.StartNode(t, node)
	}
	same(t, strings.Contains(values(own.Client(t).Bucket("b", patient), "k"), "new"), true)
}
