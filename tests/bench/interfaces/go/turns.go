// SPDX-License-Identifier: Apache-2.0

// Makes the calls of interfaces.py through the Go library, or with the tag redigo through that one.
// ways.py describes the arguments and the input.
package main

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
)

var (
	address, name, caFile = os.Args[1], os.Args[2], os.Getenv("SHOAL_CA_FILE")
	allKeys               = make([]string, argument(3))
	usualValue            = bytes.Repeat([]byte("v"), argument(4))
	callers               = argument(5)
)

func argument(index int) int { return must(strconv.Atoi(os.Args[index])) }

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func errorOf[T any](_ T, err error) error { return err }

type call struct {
	size, number int
	value        []byte // of that size
}

type operations map[string]func(call) error

// own is a key that no other caller uses.
func (c call) own() string { return name + ":" + strconv.Itoa(c.number%callers) }

func (c call) new() string { return name + ":new" + strconv.Itoa(c.number) }

func (c call) sized(prefix string) string { return prefix + strconv.Itoa(c.size) }

// item is one that its set or map has already.
func (c call) item() string { return allKeys[c.number%c.size] }

func (c call) keys() []string { return allKeys[c.number%(len(allKeys)/c.size)*c.size:][:c.size] }

func (c call) registers() (keys []string) {
	for own := c.own(); len(keys) < c.size; {
		keys = append(keys, own+":"+strconv.Itoa(len(keys)))
	}
	return keys
}

// expect allows a larger result, because a follower can get a key twice.
func (c call) expect(size int, err error) error {
	if err == nil && size < c.size {
		return fmt.Errorf("the result has the size %d", size)
	}
	return err
}

func run(operation func(call) error, size, first, count int) (outcome any) {
	ends, value := make(chan error), bytes.Repeat([]byte("v"), size)
	for caller := 0; caller < callers; caller++ {
		go func(number int) {
			var err error
			for ; err == nil && number < first+count; number += callers {
				err = operation(call{size, number, value})
			}
			ends <- err
		}(first + caller)
	}
	outcome = "ok"
	for caller := 0; caller < callers; caller++ {
		if err := <-ends; err != nil {
			outcome = err
		}
	}
	return outcome
}

func main() {
	for number := range allKeys {
		allKeys[number] = fmt.Sprintf("user:%08d", number)
	}
	for known := open(); ; {
		var operation string
		var size, first, count int
		if _, err := fmt.Scanln(&operation, &size, &first, &count); err != nil {
			return
		}
		fmt.Println(run(known[operation], size, first, count))
	}
}
