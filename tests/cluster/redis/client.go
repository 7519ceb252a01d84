// SPDX-License-Identifier: Apache-2.0
// Go's redigo. test_redis_clients.py has the rules.
package main

import (
	"fmt"
	"os"

	"github.com/gomodule/redigo/redis"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	db, name := must(redis.DialURL(os.Getenv("REDIS_URL"))), os.Getenv("NAME")
	for rounds := 1; !must(redis.Bool(db.Do("EXISTS", "stop"))); rounds++ {
		db.Send("SETEX", name+":n", 100, rounds)
		db.Send("MULTI")
		db.Send("INCR", name+":n")
		db.Send("TTL", name+":n")
		got := must(redis.Ints(db.Do("EXEC")))
		if got[0] != rounds+1 || got[1] < 1 || must(redis.Int(db.Do("INCR", name))) != rounds {
			panic(fmt.Sprint(rounds, got))
		}
	}
}
