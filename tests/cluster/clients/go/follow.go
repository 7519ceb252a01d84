// SPDX-License-Identifier: Apache-2.0

package main

// This file follows a bucket, one batch at a time, for harness/followers.py. Cursors are written in hex.

import (
	"bufio"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"shoal.invalid/shoal"
)

type object = map[string]any

var errKnown = errors.New("known has failed")

// A run is one follower. Go has no wait_ms, so the run does with its context what a program would.
type run struct {
	Bucket, Prefix string
	Cursor         *string
	HasKnown       bool `json:"has_known"`
	FromNow        bool `json:"from_now"`
	WaitMS         *int `json:"wait_ms"`
	Limit          int
	Registers      bool
	Values         *bool

	keys     []string // nil makes known fail
	take     func() (object, error)
	cancel   func()
	outage   error // it has ended a run that does not wait
	hasEnded bool
}

func follow(lines *bufio.Scanner) {
	lines.Buffer(nil, 64<<20) // A line has all keys of the program.
	var logged []string
	config := must(shoal.LoadConfig("shoal://" + os.Args[2] + "?timeout_ms=30000"))
	config.Logf = func(format string, arguments ...any) { logged = append(logged, fmt.Sprintf(format, arguments...)) }
	db, current := must(shoal.New(config)), new(run)
	for lines.Scan() {
		var name string
		var argument json.RawMessage
		var result any
		switch must(0, json.Unmarshal(lines.Bytes(), &[]any{&name, &argument})); name {
		case "open":
			current = new(run)
			must(0, json.Unmarshal(argument, current))
			current.open(db)
		case "next":
			if current.keys = nil; argument != nil {
				must(0, json.Unmarshal(argument, &current.keys))
			}
			result = current.next()
		case "log": // Only Close waits until Logf has had all lines.
			db.Close()
			result, logged = strings.Join(logged, "\n"), nil
			db = must(shoal.New(config))
		}
		fmt.Printf("%s\n", must(json.Marshal(result)))
	}
}

func (r *run) waits() bool { return r.WaitMS == nil || *r.WaitMS > 0 }

func (r *run) known() ([]string, error) {
	if r.keys == nil {
		return nil, errKnown
	}
	return r.keys, nil
}

func (r *run) options() []shoal.Option {
	opts := []shoal.Option{shoal.Prefix(r.Prefix)}
	var cursor []byte
	if r.Cursor != nil {
		cursor = must(hex.DecodeString(*r.Cursor))
	}
	if r.HasKnown {
		opts = append(opts, shoal.Resume(cursor, r.known))
	} else if r.Cursor != nil {
		opts = append(opts, shoal.Resume(cursor, nil))
	}
	if r.FromNow {
		opts = append(opts, shoal.FromNow())
	}
	if r.Limit > 0 {
		opts = append(opts, shoal.PageSize(r.Limit))
	}
	if r.Values != nil && !*r.Values {
		opts = append(opts, shoal.KeysOnly())
	}
	if !r.waits() {
		opts = append(opts, shoal.OnOutage(func(err error) { r.outage = err; r.cancel() }))
	}
	return opts
}

func (r *run) open(db *shoal.Client) {
	var life context.Context
	if life, r.cancel = context.WithCancel(ctx); r.Registers {
		r.take = taker(db.Registers(r.Bucket).Follow(life, r.options()...), describeRegister)
	} else {
		r.take = taker(db.Bucket(r.Bucket).Follow(life, r.options()...), describeKey)
	}
}

func (r *run) next() object {
	if r.hasEnded {
		return nil
	}
	if r.WaitMS != nil && r.waits() {
		defer time.AfterFunc(time.Duration(*r.WaitMS)*time.Millisecond, r.cancel).Stop()
	}
	switch batch, err := r.take(); {
	case errors.Is(err, errKnown):
		return object{"failed": errKnown.Error()}
	case r.outage != nil:
		return object{"failed": codeOf(r.outage)}
	case err != nil:
		return object{"failed": codeOf(err)}
	default:
		r.hasEnded = !r.waits() && batch["caught_up"] == true
		return batch
	}
}

func taker[T any](batches *shoal.Iterator[shoal.ChangeBatch[T]], describe func(T) object) func() (object, error) {
	return func() (object, error) {
		if !batches.Next() {
			return nil, batches.Err()
		}
		batch, changes := batches.Value(), []object{}
		for _, each := range batch.Changes {
			changes = append(changes, describe(each))
		}
		return object{"changes": changes, "cursor": hex.EncodeToString(batch.Cursor), "caught_up": batch.CaughtUp,
			"reset": batch.Reset}, nil
	}
}

func describeKey(change shoal.KeyChange) object {
	values, ends := []json.RawMessage{}, []int64{}
	for _, value := range change.Values {
		if values = append(values, value); !json.Valid(value) {
			return object{"key": change.Key, "error": "a value of " + change.Key + " is not JSON"}
		}
	}
	for _, part := range change.Parts {
		ends = append(ends, unixMS(part.Expires))
	}
	if change.Deleted {
		values = nil
	}
	return object{"key": change.Key, "values": values, "ends": ends}
}

func describeRegister(change shoal.RegisterChange) object {
	if change.Deleted {
		return object{"key": change.Key, "values": nil}
	}
	values := []json.RawMessage{}
	if change.Value != nil {
		values = append(values, change.Value)
	}
	return object{"key": change.Key, "values": values, "version": change.Version, "ends": []int64{unixMS(change.Expires)}}
}

// unixMS returns 0 for never.
func unixMS(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

// firstBatch does not wait for the end of an outage.
func firstBatch(b *shoal.Bucket, opts []shoal.Option) (outage error) {
	life, cancel := context.WithCancel(ctx)
	defer cancel()
	err := take(b.Follow(life, append(opts, shoal.OnOutage(func(err error) { outage = err; cancel() }))...), 1)
	if outage != nil {
		return outage
	}
	return err
}
