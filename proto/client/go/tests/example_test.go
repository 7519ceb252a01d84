// SPDX-License-Identifier: Apache-2.0

package tests

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sort"
	"strings"
	"time"

	"shoal.invalid/shoal"
)

// open connects to the nodes that SHOAL_NODES names.
func open() (context.Context, *shoal.Client) {
	db, err := shoal.Open("")
	check(err)
	return context.Background(), db
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// adding returns a merge function that joins all siblings of a cart, and adds an item to them.
func adding(item string) func([][]byte) ([]byte, error) {
	return func(siblings [][]byte) ([]byte, error) {
		items := map[string]bool{item: true}
		for _, sibling := range siblings {
			for _, each := range strings.Fields(string(sibling)) {
				items[each] = true
			}
		}
		var sorted []string
		for each := range items {
			sorted = append(sorted, each)
		}
		sort.Strings(sorted)
		return []byte(strings.Join(sorted, " ")), nil
	}
}

// Two writes that do not know of each other become siblings. Update merges them.
func Example() {
	ctx, db := open()
	defer db.Close()
	carts := db.Bucket("carts", shoal.Consistency(shoal.Quorum))

	for _, item := range []string{"tea", "milk"} {
		_, err := carts.Put(ctx, "ann", []byte(item))
		check(err)
	}
	cart, err := carts.Get(ctx, "ann")
	check(err)
	fmt.Println(len(cart.Values), "siblings")

	_, err = carts.Update(ctx, "ann", adding("bread"))
	check(err)
	cart, err = carts.Get(ctx, "ann")
	check(err)
	fmt.Printf("%q\n", cart.Values)
	// Output:
	// 2 siblings
	// ["bread milk tea"]
}

func ExampleSeen() {
	ctx, db := open()
	defer db.Close()
	themes := db.Bucket("themes")

	first, err := themes.Put(ctx, "ann", []byte("light"))
	check(err)
	second, err := themes.Put(ctx, "ann", []byte("dark"), shoal.Seen(first.Context), shoal.ReturnValues())
	check(err)
	fmt.Printf("%q\n", second.Values)
	// Output: ["dark"]
}

func ExampleError() {
	ctx, db := open()
	defer db.Close()

	_, err := db.Bucket("orders").Put(ctx, "17", []byte("tea"), shoal.W(200))
	var failure *shoal.Error
	switch {
	case errors.Is(err, shoal.ErrMayApply):
		fmt.Println("the order may have been stored")
	case errors.As(err, &failure):
		fmt.Println("the order was not stored:", failure.Code)
	}
	// Output: the order was not stored: bad_request
}

func ExampleBucket_ChangeMap() {
	ctx, db := open()
	defer db.Close()
	profiles := db.Bucket("profiles")

	_, err := profiles.ChangeMap(ctx, "ann", shoal.MapChange{
		Set: map[string][]byte{"city": []byte("Oslo")},
		Add: map[string]int64{"visits": 1},
	})
	check(err)
	ann, err := profiles.GetTyped(ctx, "ann")
	check(err)
	fmt.Printf("%s %s %d\n", ann.Type, ann.Fields["city"], ann.Counters["visits"])
	// Output: map Oslo 1
}

func ExampleBucket_Scan() {
	ctx, db := open()
	defer db.Close()
	events := db.Bucket("events")

	_, err := events.PutMany(ctx, []shoal.Item{
		{Key: "ann/1", Value: []byte("signed up")},
		{Key: "ann/2", Value: []byte("paid")},
		{Key: "bob/1", Value: []byte("signed up")},
	})
	check(err)
	latest := events.Scan(ctx, shoal.Prefix("ann/"), shoal.Reverse(), shoal.Limit(10), shoal.ReturnValues())
	for latest.Next() {
		fmt.Printf("%s %q\n", latest.Value().Key, latest.Value().Values)
	}
	check(latest.Err())
	// Output:
	// ann/2 ["paid"]
	// ann/1 ["signed up"]
}

func ExampleBucket_Watch() {
	ctx, db := open()
	defer db.Close()
	config := db.Bucket("config", shoal.Overwrite())

	states := config.Watch(ctx, "theme")
	for states.Next() {
		fmt.Printf("%q\n", states.Value().Values)
		if len(states.Value().Values) > 0 {
			break
		}
		_, err := config.Put(ctx, "theme", []byte("dark")) // Another program would do this.
		check(err)
	}
	check(states.Err())
	// Output:
	// []
	// ["dark"]
}

func ExampleRegisters_Put() {
	ctx, db := open()
	defer db.Close()
	names := db.Registers("names")

	for _, user := range []string{"17", "42"} {
		_, err := names.Put(ctx, "ann", []byte(user), shoal.IfAbsent())
		if errors.Is(err, shoal.ErrConflict) {
			fmt.Println("the name is taken, so user", user, "needs another")
			continue
		}
		check(err)
	}
	// Output: the name is taken, so user 42 needs another
}

func ExampleRegisters_Lock() {
	ctx, db := open()
	defer db.Close()

	lock, err := db.Registers("jobs").Lock(ctx, "report", 10*time.Second)
	check(err)
	// The lock's context is canceled if the lock is lost.
	_, err = db.Bucket("reports").Put(lock.Context(), "today", []byte("all is well"), shoal.Overwrite())
	check(err)
	fmt.Println(lock.Unlock(ctx))
	// Output: <nil>
}
