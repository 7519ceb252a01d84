// SPDX-License-Identifier: Apache-2.0

// Makes the orders of hot_keys.py through the Go client. `Orders` there describes the arguments.
package main

import (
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

func number(index int) int {
	n, err := strconv.Atoi(os.Args[index])
	if err != nil {
		log.Fatal(err)
	}
	return n
}

func main() {
	db, err := shoal.Open("shoal://" + os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	orders, stock, outbox := db.Registers("orders"), db.Registers(os.Args[4]), db.Registers("outbox")
	seconds, product, events := float64(number(3)), os.Args[5], number(6)
	var serial, done, failed atomic.Int64
	var buyers sync.WaitGroup
	begun := time.Now()
	for i := number(2); i > 0; i-- {
		buyers.Add(1)
		go func() {
			defer buyers.Done()
			for time.Since(begun).Seconds() < seconds {
				key := fmt.Sprint(product, " ", serial.Add(1))
				ops := []shoal.Op{shoal.OpPut(orders, key, []byte("x"), shoal.IfAbsent()),
					shoal.OpAdd(stock, product, -1, shoal.Min(0)), shoal.OpPut(outbox, key, []byte("x"))}
				if err := db.Commit(context.Background(), ops[:2+events]); err == nil {
					done.Add(1)
				} else if errors.Is(err, shoal.ErrConflict) {
					return
				} else {
					failed.Add(1)
				}
			}
		}()
	}
	buyers.Wait()
	fmt.Printf("[%d, %d, %f]\n", done.Load(), failed.Load(), time.Since(begun).Seconds())
}
