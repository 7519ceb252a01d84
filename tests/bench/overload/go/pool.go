// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
)

// A pool works like the usual clients of HTTP and Redis. Each request under way has a connection
// to itself, and a caller whose time is up closes that connection.
type pool struct {
	address  string
	exchange exchange
	mutex    sync.Mutex
	idle     []*connection
}

type connection struct {
	net.Conn
	answers *bufio.Reader
}

// An exchange sends one write and reads its answer. After an error, the connection is of no use.
type exchange func(c *connection, key string) (succeeded bool, _ error)

func (p *pool) take(ctx context.Context) (*connection, error) {
	p.mutex.Lock()
	if last := len(p.idle) - 1; last >= 0 {
		defer p.mutex.Unlock()
		c := p.idle[last]
		p.idle = p.idle[:last]
		return c, nil
	}
	p.mutex.Unlock()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", p.address)
	return &connection{c, bufio.NewReaderSize(c, 512)}, err
}

func (p *pool) write(ctx context.Context, number int64) bool {
	c, err := p.take(ctx)
	if err != nil {
		return false
	}
	end, _ := ctx.Deadline()
	_ = c.SetDeadline(end)
	succeeded, err := p.exchange(c, key(number))
	if err != nil {
		c.Close()
		return false
	}
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.idle = append(p.idle, c)
	return succeeded
}

func (c *connection) request(method, path, body string) (bool, error) {
	fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
		method, path, c.RemoteAddr(), len(body), body)
	answer, err := http.ReadResponse(c.answers, nil)
	if err != nil {
		return false, err
	}
	if _, err = io.Copy(io.Discard, answer.Body); err == nil && answer.Close {
		err = io.EOF
	}
	return answer.StatusCode < 300, err
}

// command sends a Redis command that is answered with one line.
func (c *connection) command(words ...string) (bool, error) {
	var text strings.Builder
	fmt.Fprintf(&text, "*%d\r\n", len(words))
	for _, word := range words {
		fmt.Fprintf(&text, "$%d\r\n%s\r\n", len(word), word)
	}
	if _, err := io.WriteString(c, text.String()); err != nil {
		return false, err
	}
	line, err := c.answers.ReadString('\n')
	return !strings.HasPrefix(line, "-"), err
}

func exchangeFor(way, kind string) exchange {
	return func(c *connection, key string) (bool, error) {
		switch way + " " + kind {
		case "http plain":
			return c.request("PUT", "/v1/keys/b/"+key+"?lww=true", value)
		case "http counters":
			return c.request("POST", "/v1/counters/b/"+key, `{"add": 1}`)
		case "http registers":
			return c.request("PUT", "/v1/registers/b/"+key, value)
		case "redis counters":
			return c.command("INCR", key)
		case "redis registers":
			return c.command("SET", key, value)
		}
		panic("there is no " + way + " " + kind)
	}
}
