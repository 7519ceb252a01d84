// SPDX-License-Identifier: Apache-2.0

// This program makes the requests of overload.py through the Go client, or over HTTP or the Redis
// protocol. `Caller` there describes its arguments and commands.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"shoal.invalid/shoal"
)

const (
	callers          = 128
	warmUp, measured = time.Second, 3 * time.Second
	deadline         = time.Second
	patient          = 20 * time.Second
	tick             = 5 * time.Millisecond
	hotElements      = 4000
)

// A client writes the key with this number, and says whether that has succeeded.
type client func(ctx context.Context, number int64) bool

var (
	clients []client
	serial  atomic.Int64
	value   = strings.Repeat("0123456789", 100)
	prefix  = fmt.Sprintf("go%d.", os.Getpid())
)

func key(number int64) string { return prefix + strconv.FormatInt(number, 10) }

func libraryClient(kind string, addresses []string) client {
	db, err := shoal.Open("shoal://" + strings.Join(addresses, ","))
	if err != nil {
		log.Fatal(err)
	}
	bucket, registers, bytes := db.Bucket("b"), db.Registers("b"), []byte(value)
	return func(ctx context.Context, number int64) bool {
		var err error
		switch kind {
		case "plain":
			_, err = bucket.Put(ctx, key(number), bytes, shoal.LWW(true))
		case "counters":
			_, err = bucket.Add(ctx, key(number), 1)
		case "registers":
			_, err = registers.Put(ctx, key(number), bytes)
		case "hot":
			_, err = bucket.ChangeSet(ctx, "hot", shoal.SetChange{Add: []string{key(number % hotElements)}})
		}
		return err == nil
	}
}

func write(timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	number := serial.Add(1)
	return clients[number%int64(len(clients))](ctx, number) && ctx.Err() == nil
}

// together runs the work in each of the callers, and waits for them.
func together(work func()) {
	var all sync.WaitGroup
	all.Add(callers)
	for i := 0; i < callers; i++ {
		go func() { defer all.Done(); work() }()
	}
	all.Wait()
}

func capacity() float64 {
	together(func() { write(patient) }) // connects
	var done atomic.Int64
	end := time.Now().Add(warmUp + measured)
	together(func() {
		for time.Until(end) > 0 {
			if write(patient) && time.Until(end) > 0 && time.Until(end) <= measured {
				done.Add(1)
			}
		}
	})
	return float64(done.Load()) / measured.Seconds()
}

func offer(rates []string) [][3]int64 {
	var all sync.WaitGroup
	seconds, begun := make([][3]int64, len(rates)), time.Now()
	for now := 0.0; int(now) < len(rates); now = time.Since(begun).Seconds() {
		counts := &seconds[int(now)]
		rate, _ := strconv.ParseFloat(rates[int(now)], 64)
		// If this process falls behind, it leaves requests out, so that it still reads the answers.
		due := math.Min(0.5+math.Mod(now, 1)*rate, float64(counts[0])+1+4*tick.Seconds()*rate)
		for ; counts[0] < int64(due); counts[0]++ {
			all.Add(1)
			go func() {
				defer all.Done()
				if write(deadline) {
					atomic.AddInt64(&counts[1], 1)
					if second := int(time.Since(begun).Seconds()); second < len(rates) {
						atomic.AddInt64(&seconds[second][2], 1)
					}
				}
			}()
		}
		time.Sleep(tick)
	}
	all.Wait()
	return seconds
}

func main() {
	debug.SetGCPercent(1000) // Each collection scans the stacks of thousands of waiting callers.
	way, kind, addresses := os.Args[1], os.Args[2], os.Args[4:]
	if way == "go" {
		for count, _ := strconv.Atoi(os.Args[3]); count > 0; count-- {
			clients = append(clients, libraryClient(kind, addresses))
		}
	} else {
		for _, address := range addresses {
			clients = append(clients, (&pool{address: address, exchange: exchangeFor(way, kind)}).write)
		}
	}
	if kind == "hot" { // The set has its full size from the start, so that the capacity stays the same.
		fillHotSet(addresses)
	}
	for lines, answers := bufio.NewScanner(os.Stdin), json.NewEncoder(os.Stdout); lines.Scan(); {
		if lines.Text() == "capacity" {
			_ = answers.Encode(capacity())
		} else {
			_ = answers.Encode(offer(strings.Fields(lines.Text())))
		}
	}
}

func fillHotSet(addresses []string) {
	var change shoal.SetChange
	for i := int64(0); i < hotElements; i++ {
		change.Add = append(change.Add, key(i))
	}
	db, err := shoal.Open("shoal://" + strings.Join(addresses, ","))
	if err == nil {
		defer db.Close()
		_, err = db.Bucket("b").ChangeSet(context.Background(), "hot", change, shoal.Timeout(patient))
	}
	if err != nil {
		log.Fatal(err)
	}
}
