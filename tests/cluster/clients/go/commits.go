// SPDX-License-Identifier: Apache-2.0

package main

// This file makes the commits of test_hot_items.py, which describes the lines.

import (
	"bufio"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"shoal.invalid/shoal"
)

type commitItem struct {
	Bucket, Key string
	Put         *string
	Add, Max    *int64
	IfAbsent    bool    `json:"if_absent"`
	IfMatch     *uint64 `json:"if_match"`
	Hot         bool
}

func (item commitItem) op(db *shoal.Client) (op shoal.Op) {
	g, condition := db.Registers(item.Bucket), shoal.Option{}
	if item.IfAbsent {
		condition = shoal.IfAbsent()
	} else if item.IfMatch != nil {
		condition = shoal.IfVersion(*item.IfMatch)
	} else if item.Max != nil {
		condition = shoal.Max(*item.Max)
	}
	switch {
	case item.Put != nil:
		op = shoal.OpPut(g, item.Key, []byte(*item.Put), condition)
	case item.Add != nil:
		op = shoal.OpAdd(g, item.Key, *item.Add, condition)
	default:
		op = shoal.OpCheck(g, item.Key, condition)
	}
	if item.Hot {
		return op.Hot()
	}
	return op
}

func commitLine(db *shoal.Client, line []byte) error {
	var given struct {
		Items    []commitItem
		ID, Read string
	}
	must(0, json.Unmarshal(line, &given))
	var ops []shoal.Op
	for _, item := range given.Items {
		ops = append(ops, item.op(db))
	}
	opts := []shoal.Option{shoal.Timeout(30 * time.Second)}
	if given.Read != "" {
		return db.Transact(ctx, []shoal.Name{db.Registers("orders").Named(given.Read)},
			func([]shoal.Register) ([]shoal.Op, error) { return ops, nil }, opts...)
	}
	if given.ID != "" {
		opts = append(opts, shoal.RequestID(*(*[16]byte)(must(hex.DecodeString(given.ID)))))
	}
	return db.Commit(ctx, ops, opts...)
}

func commits(lines *bufio.Scanner) {
	db := must(shoal.Open("shoal://" + os.Args[2]))
	defer db.Close()
	for lines.Scan() {
		failure := &shoal.Error{Code: "ok"}
		err := commitLine(db, lines.Bytes())
		errors.As(err, &failure)
		fmt.Println(string(must(json.Marshal([]any{failure.Code, failure.Message, errors.Is(err, shoal.ErrMayApply)}))))
	}
}
