// SPDX-License-Identifier: Apache-2.0

// This program compares the processor time that the Go client and redigo need for a request.
// ../go_client.py runs it.
//
//	bench SHOAL_ADDRESS REDIS_ADDRESS REQUESTS ROUNDS
//
// The two take turns in each round, so that a change of the machine's load hits both alike. redigo
// takes each connection from its pool, which is how goroutines share it.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"runtime"
	"sort"
	"strconv"
	"sync"
	"syscall"

	"github.com/gomodule/redigo/redis"

	"shoal"
)

func processorNS() int64 {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return usage.Utime.Nano() + usage.Stime.Nano()
}

// measure returns the microseconds of processor time for one request.
func measure(goroutines, requests int, request func(key string) error) float64 {
	runtime.GC()
	var running sync.WaitGroup
	each, before := requests/goroutines, processorNS()
	for g := 0; g < goroutines; g++ {
		running.Add(1)
		go func(first int) {
			defer running.Done()
			for i := first; i < first+each; i++ {
				if err := request("key" + strconv.Itoa(i)); err != nil {
					log.Fatal(err)
				}
			}
		}(g * each)
	}
	running.Wait()
	return float64(processorNS()-before) / 1000 / float64(each*goroutines)
}

func median(figures []float64) float64 {
	sort.Float64s(figures)
	return figures[len(figures)/2]
}

func main() {
	requests, _ := strconv.Atoi(os.Args[3])
	rounds, _ := strconv.Atoi(os.Args[4])
	db, err := shoal.New(shoal.Config{Nodes: []string{os.Args[1]}})
	if err != nil {
		log.Fatal(err)
	}
	pool := redis.Pool{MaxIdle: 64, Dial: func() (redis.Conn, error) { return redis.Dial("tcp", os.Args[2]) }}
	ctx, value, bucket := context.Background(), make([]byte, 100), db.Bucket("bench", shoal.LWW(true))
	ours := map[string]func(string) error{
		"put": func(key string) error { _, err := bucket.Put(ctx, key, value); return err },
		"get": func(key string) error { _, err := bucket.Get(ctx, key); return err },
	}
	theirs := func(method string) func(string) error {
		return func(key string) (err error) {
			connection := pool.Get()
			defer connection.Close()
			if method == "put" {
				_, err = connection.Do("SET", key, value)
			} else {
				_, err = redis.Bytes(connection.Do("GET", key))
			}
			return err
		}
	}
	fmt.Println("| request | goroutines | Shoal, µs | redigo, µs | ratio |\n|---|---|---|---|---|")
	for _, goroutines := range []int{1, 64} {
		for _, method := range []string{"put", "get"} {
			var own, other, ratios []float64
			for round := 0; round <= rounds; round++ {
				a, b := measure(goroutines, requests, ours[method]), measure(goroutines, requests, theirs(method))
				if round > 0 { // The first one opens the connections.
					own, other, ratios = append(own, a), append(other, b), append(ratios, a/b)
				}
			}
			fmt.Printf("| %s | %d | %.1f | %.1f | %.2f |\n", method, goroutines, median(own), median(other),
				median(ratios))
		}
	}
}
