// SPDX-License-Identifier: Apache-2.0

//go:build redigo

package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"

	"github.com/gomodule/redigo/redis"
)

const unlock = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end"

var connections []redis.Conn // one for each caller

func (c call) connection() redis.Conn { return connections[c.number%callers] }

func (c call) do(command string, arguments ...any) (any, error) {
	return c.connection().Do(command, arguments...)
}

func (c call) expectBytes(reply any, err error) error {
	value, err := redis.Bytes(reply, err)
	return c.expect(len(value), err)
}

func (c call) expectValues(reply any, err error) error {
	values, err := redis.ByteSlices(reply, err)
	return c.expect(len(values), err)
}

func putMany(c call) error {
	arguments := make([]any, 0, 2*c.size)
	for _, key := range c.keys() {
		arguments = append(arguments, key, usualValue)
	}
	return errorOf(c.do("MSET", arguments...))
}

func readMap(c call) error {
	fields, err := redis.StringMap(c.do("HGETALL", c.sized("map:")))
	return c.expect(len(fields), err)
}

func lock(c call) error {
	must(c.do("SET", "lock:"+c.own(), c.new(), "PX", 10000, "NX"))
	return errorOf(c.do("EVAL", unlock, 1, "lock:"+c.own(), c.new()))
}

// commit leaves it to Do to report an error of Send.
func commit(c call) error {
	c.connection().Send("MULTI")
	for _, key := range c.registers() {
		c.connection().Send("SET", key, usualValue)
	}
	return errorOf(c.do("EXEC"))
}

func transact(c call) error {
	keys := redis.Args{}.AddFlat(c.registers())
	must(c.do("WATCH", keys...))
	must(c.do("MGET", keys...))
	return commit(c)
}

func page(c call) error {
	keys := must(redis.Values(c.do("ZRANGEBYLEX", "documents", "-", "+", "LIMIT", 0, c.size)))
	return c.expectValues(c.do("MGET", keys...))
}

func follow(c call) error {
	entries, err := redis.Values(c.do("XRANGE", "changes", "-", "+"))
	return c.expect(len(entries), err)
}

func open() operations {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	if caFile != "" {
		config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(caFile)))
	}
	for len(connections) < callers {
		connections = append(connections,
			must(redis.Dial("tcp", address, redis.DialUseTLS(caFile != ""), redis.DialTLSConfig(config))))
	}
	setOwn := func(c call) error { return errorOf(c.do("SET", c.own(), c.value)) }
	return operations{
		"get":          func(c call) error { return c.expectBytes(c.do("GET", c.sized("value:"))) },
		"put":          func(c call) error { return errorOf(c.do("SET", c.new(), c.value)) },
		"delete":       func(c call) error { return errorOf(c.do("DEL", c.new())) },
		"get_many":     func(c call) error { return c.expectValues(c.do("MGET", redis.Args{}.AddFlat(c.keys())...)) },
		"add":          func(c call) error { return errorOf(c.do("INCR", "counter:"+c.own())) },
		"change_set":   func(c call) error { return errorOf(c.do("SADD", c.sized("set:"), c.item())) },
		"read_set":     func(c call) error { return c.expectValues(c.do("SMEMBERS", c.sized("set:"))) },
		"change_map":   func(c call) error { return errorOf(c.do("HSET", c.sized("map:"), c.item(), "field")) },
		"register_get": func(c call) error { return c.expectBytes(c.do("GET", c.own())) },
		"overwrite":    setOwn, "register_put": setOwn, "put_many": putMany, "read_map": readMap, "lock": lock,
		"commit": commit, "modify": transact, "transact": transact, "scan": page, "query": page, "follow": follow,
	}
}
