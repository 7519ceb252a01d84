// SPDX-License-Identifier: Apache-2.0

package main

// The soak keeps writing while its test makes nodes fail, and then checks what was stored. It answers
// the line "progress" when each kind of work has succeeded a few more times, and "check" at the end.

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"shoal.invalid/shoal"
)

// A tally counts the writes that were acknowledged, and those that may have been stored.
type tally struct{ sure, doubtful atomic.Int64 }

func (t *tally) note(err error) bool {
	switch {
	case err == nil:
		t.sure.Add(1)
	case errors.Is(err, shoal.ErrMayApply):
		t.doubtful.Add(1)
	case !errors.Is(err, shoal.ErrUnavailable) && !errors.Is(err, shoal.ErrTimeout):
		log.Fatal(err)
	}
	return err == nil
}

func (t *tally) check(name string, found int) {
	if sure := int(t.sure.Load()); found < sure || found > sure+int(t.doubtful.Load()) {
		log.Fatalf("%s: found %d after %d sure and %d doubtful writes", name, found, sure, t.doubtful.Load())
	}
}

func soak(lines *bufio.Scanner) {
	db := must(shoal.Open(os.Args[2]))
	defer db.Close()
	b, g := db.Bucket("soak", shoal.Consistency(shoal.Quorum)), db.Registers("soak")
	var tallies [7]tally
	var serial, token, watched atomic.Int64
	var stored sync.Map
	work := [len(tallies)]func() error{
		func() error { return failure(b.Add(ctx, "counter", 1)) },
		func() error { _, _, err := g.Add(ctx, "sum", 1); return err },
		func() error {
			key := "k" + strconv.FormatInt(serial.Add(1), 10)
			_, err := b.Put(ctx, key, []byte(key))
			if err == nil {
				stored.Store(key, true)
			}
			return err
		},
		func() error {
			return failure(g.Modify(ctx, "marks", func(seen shoal.Register) ([]byte, error) {
				return []byte(strconv.Itoa(number(seen.Value) + 1)), nil
			}))
		},
		func() error {
			lock, err := g.Lock(ctx, "lock", 3*time.Second)
			if err != nil {
				return err
			}
			if last := token.Swap(int64(lock.Token())); lock.Err() == nil && last >= int64(lock.Token()) {
				log.Fatalf("the token %d has come after %d", lock.Token(), last)
			}
			lock.Unlock(ctx)
			return nil
		},
		func() error {
			return db.Commit(ctx, []shoal.Op{shoal.OpAdd(g, "sent", 1), shoal.OpAdd(g, "received", 1)})
		},
		func() error { return db.Transact(ctx, []shoal.Name{g.Named("left"), g.Named("right")}, raisingBoth(g)) },
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	var workers sync.WaitGroup
	for i := 0; i < 2*len(work); i++ {
		workers.Add(1)
		go func(kind int) {
			defer workers.Done()
			for ; running.Err() == nil; time.Sleep(50 * time.Millisecond) {
				tallies[kind].note(work[kind]())
			}
		}(i % len(work))
	}
	go func() {
		states := b.WatchTyped(running, "counter")
		for states.Next() {
			watched.Add(1)
		}
		if running.Err() == nil {
			log.Fatal(states.Err())
		}
	}()
	for lines.Scan() && lines.Text() == "progress" {
		for _, count := range []*atomic.Int64{&tallies[0].sure, &tallies[1].sure, &tallies[2].sure, &tallies[3].sure,
			&tallies[4].sure, &tallies[5].sure, &tallies[6].sure, &watched} {
			for goal := count.Load() + 3; count.Load() < goal; {
				time.Sleep(10 * time.Millisecond)
			}
		}
		fmt.Println("ok")
	}
	stop()
	workers.Wait()
	checkSoak(b, g, &tallies, &stored)
	fmt.Println("ok")
}

func number(digits []byte) int { return must(strconv.Atoi("0" + string(digits))) }

// raisingBoth returns a plan that adds 1 to two registers, which must be equal in every snapshot.
func raisingBoth(g *shoal.Registers) func([]shoal.Register) ([]shoal.Op, error) {
	return func(seen []shoal.Register) ([]shoal.Op, error) {
		if !bytes.Equal(seen[0].Value, seen[1].Value) {
			log.Fatalf("a snapshot shows half of a transaction: %q and %q", seen[0].Value, seen[1].Value)
		}
		next := []byte(strconv.Itoa(number(seen[0].Value) + 1))
		return []shoal.Op{shoal.OpPut(g, seen[0].Key, next), shoal.OpPut(g, seen[1].Key, next)}, nil
	}
}

func checkSoak(b *shoal.Bucket, g *shoal.Registers, tallies *[7]tally, stored *sync.Map) {
	all := shoal.Consistency(shoal.All)
	tallies[0].check("the counter", int(must(b.GetTyped(ctx, "counter", all)).Count))
	tallies[1].check("the sum", number(must(g.Get(ctx, "sum")).Value))
	tallies[3].check("the marks", number(must(g.Get(ctx, "marks")).Value))
	for _, key := range []string{"sent", "received"} {
		tallies[5].check(key, number(must(g.Get(ctx, key)).Value))
	}
	for _, key := range []string{"left", "right"} {
		tallies[6].check(key, number(must(g.Get(ctx, key)).Value))
	}
	var keys []string
	stored.Range(func(key, _ any) bool { keys = append(keys, key.(string)); return true })
	for i, object := range must(b.GetMany(ctx, keys, all)) {
		if string(bytes.Join(object.Values, nil)) != keys[i] { // A repeat must not add a sibling either.
			log.Fatalf("%s has %q", keys[i], object.Values)
		}
	}
}
