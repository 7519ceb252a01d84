// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"shoal.invalid/shoal"
)

// flood carries out the line of that name, which ../test_client_choices.py describes.
func flood(db *shoal.Client, kind string, numbers []string) string {
	count, size := must(strconv.Atoi(numbers[0])), must(strconv.Atoi(numbers[1]))
	timeout := shoal.Timeout(must(time.ParseDuration(numbers[2] + "ms")))
	bucket, items, errs := db.Bucket("b"), make([]shoal.Item, count), make([]error, count)
	for i := range items {
		items[i] = shoal.Item{Key: strconv.Itoa(i), Value: make([]byte, size)}
		copy(items[i].Value, items[i].Key)
	}
	if kind == "put_many" {
		var failed *shoal.BatchError
		if _, err := bucket.PutMany(ctx, items, timeout); errors.As(err, &failed) {
			errs = failed.Errors
		}
		return wordsFor(errs)
	}
	var calls sync.WaitGroup
	for i := range items {
		calls.Add(1)
		go func(i int) {
			defer calls.Done()
			if kind == "overwrite" {
				_, errs[i] = bucket.Put(ctx, "k", items[i].Value, timeout, shoal.Overwrite())
			} else {
				_, errs[i] = bucket.Put(ctx, items[i].Key, items[i].Value, timeout)
			}
		}(i)
		runtime.Gosched()
		if kind == "overwrite" { // so that the calls enter the library in their order
			time.Sleep(20 * time.Millisecond)
		}
	}
	calls.Wait()
	return wordsFor(errs)
}

func wordsFor(errs []error) string {
	words := make([]string, len(errs))
	for i, err := range errs {
		if words[i] = codeOf(err); errors.Is(err, shoal.ErrMayApply) {
			words[i] += "?"
		}
	}
	return strings.Join(words, " ")
}
