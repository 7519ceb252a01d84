// SPDX-License-Identifier: Apache-2.0

package shoal

// Go's documentation shows only the examples in this folder. They are part of the package, because
// importing it by its name would break `go mod tidy` for programs that use the old name.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sort"
	"strings"
	"time"
)

// Two writes that do not know of each other become siblings. Update merges them.
//
// In all examples, SHOAL_NODES names the cluster, and check stands for your handling of an error.
func Example() {
	ctx := context.Background()
	db, err := Open("") // In your program, write shoal.Open, and so on.
	check(err)
	defer db.Close()
	carts := db.Bucket("carts", Consistency(Quorum))

	for _, item := range []string{"tea", "milk"} {
		_, err := carts.Put(ctx, "ann", []byte(item))
		check(err)
	}
	cart, err := carts.Get(ctx, "ann")
	check(err)
	fmt.Println(len(cart.Values), "siblings")

	_, err = carts.Update(ctx, "ann", func(siblings [][]byte) ([]byte, error) {
		items := map[string]bool{"bread": true}
		for _, sibling := range siblings {
			for _, item := range strings.Fields(string(sibling)) {
				items[item] = true
			}
		}
		var sorted []string
		for item := range items {
			sorted = append(sorted, item)
		}
		sort.Strings(sorted)
		return []byte(strings.Join(sorted, " ")), nil
	})
	check(err)
	cart, err = carts.Get(ctx, "ann")
	check(err)
	fmt.Printf("%q\n", cart.Values)
	// Output:
	// 2 siblings
	// ["bread milk tea"]
}

func ExampleSeen() {
	ctx := context.Background()
	db, err := Open("") // In your program, write shoal.Open, and so on.
	check(err)
	defer db.Close()
	themes := db.Bucket("themes")

	first, err := themes.Put(ctx, "ann", []byte("light"))
	check(err)
	second, err := themes.Put(ctx, "ann", []byte("dark"), Seen(first.Context), ReturnValues())
	check(err)
	fmt.Printf("%q\n", second.Values)
	// Output: ["dark"]
}

func ExampleError() {
	ctx := context.Background()
	db, err := Open("") // In your program, write shoal.Open, and so on.
	check(err)
	defer db.Close()

	_, err = db.Bucket("orders").Put(ctx, "17", []byte("tea"), W(200))
	var failure *Error
	switch {
	case errors.Is(err, ErrMayApply):
		fmt.Println("the order may have been stored")
	case errors.As(err, &failure):
		fmt.Println("the order was not stored:", failure.Code)
	}
	// Output: the order was not stored: bad_request
}

func ExampleBucket_ChangeMap() {
	ctx := context.Background()
	db, err := Open("") // In your program, write shoal.Open, and so on.
	check(err)
	defer db.Close()
	profiles := db.Bucket("profiles")

	_, err = profiles.ChangeMap(ctx, "ann", MapChange{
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
	ctx := context.Background()
	db, err := Open("") // In your program, write shoal.Open, and so on.
	check(err)
	defer db.Close()
	events := db.Bucket("events")

	_, err = events.PutMany(ctx, []Item{
		{Key: "ann/1", Value: []byte("signed up")},
		{Key: "ann/2", Value: []byte("paid")},
		{Key: "bob/1", Value: []byte("signed up")},
	})
	check(err)
	latest := events.Scan(ctx, Prefix("ann/"), Reverse(), Limit(10), ReturnValues())
	for latest.Next() {
		fmt.Printf("%s %q\n", latest.Value().Key, latest.Value().Values)
	}
	check(latest.Err())
	// Output:
	// ann/2 ["paid"]
	// ann/1 ["signed up"]
}

// Ann's tickets, newest first, two on a page.
func ExampleClient_DeclareIndex() {
	ctx := context.Background()
	db, err := Open("") // In your program, write shoal.Open, and so on.
	check(err)
	defer db.Close()
	check(db.DeclareIndex(ctx, "tickets", "owner", "created"))
	tickets := db.Bucket("tickets", Consistency(Quorum))

	_, err = tickets.PutMany(ctx, []Item{
		{Key: "printer", Value: []byte(`{"owner": "ann", "created": 1}`)},
		{Key: "login", Value: []byte(`{"owner": "bob", "created": 2}`)},
		{Key: "screen", Value: []byte(`{"owner": "ann", "created": 3}`)},
		{Key: "mouse", Value: []byte(`{"owner": "ann", "created": 4}`)},
	})
	check(err)
	cursor := "" // A web service would put it into the link to the next page.
	for number := 1; number <= 2; number++ {
		page := tickets.Scan(ctx, Where("owner", "ann"), OrderBy("created"), Reverse(), Limit(2), Cursor(cursor))
		for page.Next() {
			fmt.Println("page", number, page.Value().Key)
		}
		check(page.Err())
		cursor = page.Cursor()
	}
	// Output:
	// page 1 mouse
	// page 1 screen
	// page 2 printer
}

func ExampleBucket_Watch() {
	ctx := context.Background()
	db, err := Open("") // In your program, write shoal.Open, and so on.
	check(err)
	defer db.Close()
	config := db.Bucket("config", Overwrite())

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

// A program that saves its copy and its cursor together can go on after a restart.
func ExampleBucket_Follow() {
	ctx := context.Background()
	db, err := Open("") // In your program, write shoal.Open, and so on.
	check(err)
	defer db.Close()
	prices := db.Bucket("prices", Overwrite())

	saved, cursor := map[string][][]byte{}, []byte(nil)
	known := func() (keys []string, _ error) {
		for key := range saved {
			keys = append(keys, key)
		}
		return keys, nil
	}
	catchUp := func() error {
		batches := prices.Follow(ctx, Resume(cursor, known))
		for batches.Next() {
			batch := batches.Value()
			for _, change := range batch.Changes {
				if change.Deleted {
					delete(saved, change.Key)
				} else {
					saved[change.Key] = change.Values
				}
			}
			if cursor = batch.Cursor; batch.CaughtUp {
				break // Without this, the loop would wait for further changes.
			}
		}
		return batches.Err()
	}

	_, err = prices.PutMany(ctx, []Item{{Key: "tea", Value: []byte("3")}, {Key: "milk", Value: []byte("1")}})
	check(err)
	check(catchUp())
	fmt.Printf("%s\n", saved)
	_, err = prices.Delete(ctx, "milk")
	check(err)
	check(catchUp())
	fmt.Printf("%s\n", saved)
	// Output:
	// map[milk:[1] tea:[3]]
	// map[tea:[3]]
}

func ExampleRegisters_Put() {
	ctx := context.Background()
	db, err := Open("") // In your program, write shoal.Open, and so on.
	check(err)
	defer db.Close()
	names := db.Registers("names")

	for _, user := range []string{"17", "42"} {
		_, err := names.Put(ctx, "ann", []byte(user), IfAbsent())
		if errors.Is(err, ErrConflict) {
			fmt.Println("the name is taken, so user", user, "needs another")
			continue
		}
		check(err)
	}
	// Output: the name is taken, so user 42 needs another
}

func ExampleRegisters_Lock() {
	ctx := context.Background()
	db, err := Open("") // In your program, write shoal.Open, and so on.
	check(err)
	defer db.Close()

	lock, err := db.Registers("jobs").Lock(ctx, "report", 10*time.Second)
	check(err)
	// The lock's context is canceled if the lock is lost.
	_, err = db.Bucket("reports").Put(lock.Context(), "today", []byte("all is well"), Overwrite())
	check(err)
	fmt.Println(lock.Unlock(ctx))
	// Output: <nil>
}

func ExampleClient_Commit() {
	ctx := context.Background()
	db, err := Open("") // In your program, write shoal.Open, and so on.
	check(err)
	defer db.Close()
	orders, stock := db.Registers("orders"), db.Registers("stock")
	_, err = stock.Put(ctx, "jam", []byte("1"))
	check(err)

	for _, id := range []string{"o1", "o1", "o2"} {
		// The order comes first, so that a repeated one is not told that the jam is sold out.
		err := db.Commit(ctx, []Op{OpPut(orders, id, []byte("jam"), IfAbsent()), OpAdd(stock, "jam", -1, Min(0))})
		switch ConflictIndex(err) {
		case 0:
			fmt.Println(id, "was ordered before")
		case 1:
			fmt.Println(id, "is too late: sold out")
		default:
			check(err)
			fmt.Println(id, "is ordered")
		}
	}
	// Output:
	// o1 is ordered
	// o1 was ordered before
	// o2 is too late: sold out
}

func ExampleClient_Transact() {
	ctx := context.Background()
	db, err := Open("") // In your program, write shoal.Open, and so on.
	check(err)
	defer db.Close()
	seats := db.Registers("seats")
	check(db.Commit(ctx, []Op{OpPut(seats, "1A", []byte("ann")), OpPut(seats, "9C", []byte("bob"))}))

	both := []Name{seats.Named("1A"), seats.Named("9C")}
	check(db.Transact(ctx, both, func(seen []Register) ([]Op, error) {
		if seen[0].Version == 0 || seen[1].Version == 0 {
			return nil, errors.New("only taken seats can be swapped")
		}
		return []Op{OpPut(seats, "1A", seen[1].Value), OpPut(seats, "9C", seen[0].Value)}, nil
	}))

	seen, err := db.Snapshot(ctx, both)
	check(err)
	fmt.Printf("%s %s\n", seen[0].Value, seen[1].Value)
	// Output: bob ann
}

func ExampleLock_Holder() {
	ctx := context.Background()
	db, err := Open("") // In your program, write shoal.Open, and so on.
	check(err)
	defer db.Close()
	jobs, results := db.Registers("jobs"), db.Registers("results")
	lock, err := jobs.Lock(ctx, "audit", 10*time.Second)
	check(err)

	publish := func() error {
		return db.Transact(ctx, []Name{jobs.Named("audit")}, func(seen []Register) ([]Op, error) {
			if !bytes.Equal(seen[0].Value, lock.Holder()) {
				return nil, ErrLockLost
			}
			return []Op{OpPut(results, "audit", []byte("passed"))}, nil
		})
	}
	fmt.Println(publish())
	check(lock.Unlock(ctx))
	fmt.Println(publish())
	// Output:
	// <nil>
	// shoal: lock is lost
}
