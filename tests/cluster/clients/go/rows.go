// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"shoal.invalid/shoal"
)

// A telling context notes when its call is in line: only then does the client look whether it has ended.
// Goroutines would otherwise enter the library in any order.
type telling struct {
	context.Context
	tell func()
}

func (t telling) Done() <-chan struct{} { t.tell(); return nil }
func (t telling) Err() error            { t.tell(); return nil }

// rows makes the rows of harness/rows.py.
func rows(lines *bufio.Scanner) {
	db := must(shoal.New(shoal.Config{Nodes: strings.Split(os.Args[2], ",")}))
	defer db.Close()
	var row [][]string
	for lines.Scan() {
		if lines.Text() != "" {
			row = append(row, strings.Fields(lines.Text()))
			continue
		}
		var calls sync.WaitGroup
		began, outcomes := time.Now(), make([]string, len(row))
		for i, words := range row {
			time.Sleep(time.Until(began.Add(must(time.ParseDuration(words[0] + "ms")))))
			inLine, tell := context.WithCancel(ctx)
			calls.Add(1)
			go func(i int, words []string) {
				defer calls.Done()
				defer tell()
				outcomes[i] = outcomeOfCall(telling{ctx, tell}, db.Bucket("b", shoal.Overwrite()), words)
			}(i, words)
			<-inLine.Done()
		}
		fmt.Println("made")
		calls.Wait()
		fmt.Println(strings.Join(outcomes, " "))
		row = nil
	}
}

func optionsOfRow(timeoutMS, word string) []shoal.Option {
	level, option := shoal.Quorum, shoal.Option{}
	switch name, _, _ := strings.Cut(word, "="); name {
	case "none":
	case "context":
		option = shoal.Seen(must(hex.DecodeString(word[len("context="):])))
	case "all":
		level = shoal.All
	case "dw":
		option = shoal.DW(1)
	case "ttl":
		option = shoal.TTL(time.Hour)
	case "body":
		option = shoal.ReturnValues()
	default:
		option = shoal.RequestID(*(*[16]byte)(must(hex.DecodeString(word))))
	}
	return []shoal.Option{shoal.Consistency(level), option, shoal.Timeout(must(time.ParseDuration(timeoutMS + "ms")))}
}

func outcomeOfCall(ctx context.Context, bucket *shoal.Bucket, words []string) string {
	if words[1] == "get" {
		object, err := bucket.Get(ctx, words[3], optionsOfRow(words[5], words[6])...)
		if err != nil {
			return wordsFor([]error{err})
		}
		return "values:" + string(bytes.Join(object.Values, []byte(",")))
	}
	written, err := writeOfRow(ctx, bucket, words)
	if err != nil {
		return wordsFor([]error{err})
	}
	return "done:" + hex.EncodeToString(written.Context)
}

func writeOfRow(ctx context.Context, bucket *shoal.Bucket, words []string) (shoal.Written, error) {
	puts, count, key, value := words[1] == "put", must(strconv.Atoi(words[2])), words[3], []byte(words[4])
	options := optionsOfRow(words[5], words[6])
	if count == 0 && puts {
		return bucket.Put(ctx, key, value, options...)
	} else if count == 0 {
		return bucket.Delete(ctx, key, options...)
	}
	items, many := make([]shoal.Item, count), bucket.DeleteMany
	for i := range items {
		items[i] = shoal.Item{Key: fmt.Sprintf("%s.%d", key, i+1), Value: value}
	}
	if items[count-1].Key = key; puts {
		many = bucket.PutMany
	}
	if strings.HasPrefix(words[6], "context=") {
		items[count-1].Option, options[1] = options[1], shoal.Option{}
	}
	results, err := many(ctx, items, options...)
	var failed *shoal.BatchError
	if errors.As(err, &failed) {
		err = failed.Errors[count-1]
	}
	return results[count-1], err
}
