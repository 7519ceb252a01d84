// SPDX-License-Identifier: Apache-2.0

// Makes calls through the Go client. ../calling.py describes the lines, and builds this file.
//
//	caller CLIENTS NODE...
package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"shoal.invalid/shoal"
)

const batchSize, importSize, scanLimit = 10, 1000, 5

type request struct {
	number, client, timeoutMs, dw, size, cancelMs int
	call, level, bucket, key                      string
}

var errStale = &shoal.Error{Code: "stale"}

func failure[T any](_ T, err error) error { return err }

func (r request) options() (opts []shoal.Option) {
	if r.level != "default" {
		opts = append(opts, shoal.Consistency(shoal.Level(r.level)))
	}
	if r.timeoutMs > 0 {
		opts = append(opts, shoal.Timeout(time.Duration(r.timeoutMs)*time.Millisecond))
	}
	if r.dw > 0 {
		opts = append(opts, shoal.DW(shoal.Replicas(r.dw)))
	}
	return opts
}

func (r request) perform(ctx context.Context, db *shoal.Client) error {
	opts, b, g := r.options(), db.Bucket(r.bucket), db.Registers(r.bucket)
	value := []byte("new" + strings.Repeat(".", r.size-3))
	count := batchSize
	if r.call == "import" {
		count = importSize
	}
	keys, items := make([]string, count), make([]shoal.Item, count)
	for i := range keys {
		keys[i] = r.key + strconv.Itoa(i)
		items[i] = shoal.Item{Key: keys[i], Value: value}
	}
	switch r.call {
	case "get":
		object, err := b.Get(ctx, r.key, opts...)
		if err == nil && !bytes.Contains(bytes.Join(object.Values, []byte(" ")), value) {
			return errStale
		}
		return err
	case "put":
		return failure(b.Put(ctx, r.key, value, opts...))
	case "overwrite":
		return failure(b.Put(ctx, r.key, value, append(opts, shoal.Overwrite())...))
	case "lww":
		return failure(b.Put(ctx, r.key, value, append(opts, shoal.LWW(true))...))
	case "delete":
		return failure(b.Delete(ctx, r.key, opts...))
	case "add":
		return failure(b.Add(ctx, r.key, 1, opts...))
	case "get_many":
		return failure(b.GetMany(ctx, keys, opts...))
	case "put_many", "import":
		return failure(b.PutMany(ctx, items, append(opts, shoal.LWW(true))...))
	case "register":
		return failure(g.Put(ctx, r.key, value, opts...))
	case "register_get":
		return failure(g.Get(ctx, r.key, opts...))
	case "register_add":
		_, _, err := g.Add(ctx, r.key, 1, opts...)
		return err
	}
	entries := b.Scan(ctx, append(opts, shoal.Limit(scanLimit))...)
	for entries.Next() {
	}
	return entries.Err()
}

func (r request) outcome(db *shoal.Client) string {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if r.cancelMs > 0 {
		time.AfterFunc(time.Duration(r.cancelMs)*time.Millisecond, cancel)
	}
	err := r.perform(ctx, db)
	if ctx.Err() != nil {
		return "cancelled"
	}
	var failed *shoal.Error
	if errors.As(err, &failed) {
		return failed.Code
	}
	check(err)
	return "ok"
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	count, err := strconv.Atoi(os.Args[1])
	check(err)
	clients := make([]*shoal.Client, count)
	for i := range clients {
		clients[i], err = shoal.New(shoal.Config{Nodes: os.Args[2:]})
		check(err)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var r request
		check(failure(fmt.Sscan(lines.Text(), &r.number, &r.client, &r.call, &r.level, &r.bucket, &r.key,
			&r.timeoutMs, &r.dw, &r.size, &r.cancelMs)))
		go func() { fmt.Println(r.number, r.outcome(clients[r.client])) }()
	}
}
