// SPDX-License-Identifier: Apache-2.0

//go:build !redigo

package main

import (
	"context"
	"time"

	"shoal.invalid/shoal"
)

var ctx = context.Background()

func open() operations {
	scheme := "shoal://"
	if caFile != "" { // The library reads that variable itself.
		scheme = "shoals://"
	}
	db, known := must(shoal.Open(scheme+address+"?timeout_ms=30000")), operations{}
	for _, add := range []func(*shoal.Client, operations){addKeys, addTypes, addRegisters, addPages} {
		add(db, known)
	}
	return known
}

func addKeys(db *shoal.Client, known operations) {
	keys, written := db.Bucket("keys"), db.Bucket("written")
	known["get"] = func(c call) error {
		object, err := keys.Get(ctx, c.sized("value:"))
		if len(object.Values) == 0 {
			return c.expect(0, err)
		}
		return c.expect(len(object.Values[0]), err)
	}
	known["put"] = func(c call) error { return errorOf(written.Put(ctx, c.new(), c.value)) }
	known["overwrite"] = func(c call) error { return errorOf(written.Put(ctx, c.own(), c.value, shoal.Overwrite())) }
	known["delete"] = func(c call) error { return errorOf(written.Delete(ctx, c.new())) }
	known["get_many"] = func(c call) error {
		objects, err := keys.GetMany(ctx, c.keys())
		if err == nil && len(objects[c.size-1].Values) == 0 {
			objects = nil
		}
		return c.expect(len(objects), err)
	}
	known["put_many"] = func(c call) error {
		items := make([]shoal.Item, c.size)
		for i, key := range c.keys() {
			items[i] = shoal.Item{Key: key, Value: usualValue}
		}
		return errorOf(keys.PutMany(ctx, items, shoal.Overwrite()))
	}
}

func addTypes(db *shoal.Client, known operations) {
	counters, sets, maps := db.Bucket("counters"), db.Bucket("sets"), db.Bucket("maps")
	known["add"] = func(c call) error { return errorOf(counters.Add(ctx, c.own(), 1)) }
	known["change_set"] = func(c call) error {
		return errorOf(sets.ChangeSet(ctx, c.sized(""), shoal.SetChange{Add: []string{c.item()}}))
	}
	known["change_map"] = func(c call) error {
		change := shoal.MapChange{Set: map[string][]byte{c.item(): []byte("field")}}
		return errorOf(maps.ChangeMap(ctx, c.sized(""), change))
	}
	known["read_set"] = func(c call) error {
		typed, err := sets.GetTyped(ctx, c.sized(""))
		return c.expect(len(typed.Elements), err)
	}
	known["read_map"] = func(c call) error {
		typed, err := maps.GetTyped(ctx, c.sized(""))
		return c.expect(len(typed.Fields), err)
	}
}

func addRegisters(db *shoal.Client, known operations) {
	registers, locks := db.Registers("registers"), db.Registers("locks")
	puts := func(c call) (ops []shoal.Op) {
		for _, key := range c.registers() {
			ops = append(ops, shoal.OpPut(registers, key, usualValue))
		}
		return ops
	}
	known["register_put"] = func(c call) error { return errorOf(registers.Put(ctx, c.own(), c.value)) }
	known["register_get"] = func(c call) error {
		register, err := registers.Get(ctx, c.own())
		return c.expect(len(register.Value), err)
	}
	known["modify"] = func(c call) error {
		return errorOf(registers.Modify(ctx, c.own(), func(shoal.Register) ([]byte, error) { return []byte(c.new()), nil }))
	}
	known["lock"] = func(c call) error {
		lock, err := locks.Lock(ctx, c.own(), 10*time.Second)
		if err != nil {
			return err
		}
		return lock.Unlock(ctx)
	}
	known["commit"] = func(c call) error { return db.Commit(ctx, puts(c)) }
	known["transact"] = func(c call) error {
		var names []shoal.Name
		for _, key := range c.registers() {
			names = append(names, registers.Named(key))
		}
		return db.Transact(ctx, names, func([]shoal.Register) ([]shoal.Op, error) { return puts(c), nil })
	}
}

func addPages(db *shoal.Client, known operations) {
	documents := db.Bucket("documents")
	scan := func(c call, query ...shoal.Option) error {
		entries, count := documents.Scan(ctx, append(query, shoal.Limit(c.size), shoal.ReturnValues())...), 0
		for entries.Next() {
			count += len(entries.Value().Values)
		}
		return c.expect(count, entries.Err())
	}
	known["scan"] = func(c call) error { return scan(c) }
	known["query"] = func(c call) error { return scan(c, shoal.Where("half", 1)) }
	known["follow"] = func(c call) error {
		batches, count := documents.Follow(ctx), 0
		for caughtUp := false; !caughtUp && batches.Next(); caughtUp = batches.Value().CaughtUp {
			count += len(batches.Value().Changes)
		}
		return c.expect(count, batches.Err())
	}
}
