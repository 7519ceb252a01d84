// SPDX-License-Identifier: Apache-2.0

package shoal

// This file has a mock of a cluster with one node, whose tests decide when each call is answered.

import (
	"io"
	"net"
	"testing"
	"time"
)

// anyResult fits a get, a put and the calls of a register.
const anyResult = "\x85\xa6values\x90\xa5sizes\x90\xa8siblings\x01\xa7context\xa1c\xa7version\x01"

// heard is a call that the mock has received.
type heard struct {
	method string
	params value
	id     int64
	from   net.Conn
}

func (h heard) key() string              { return h.params.at(1).text() }
func (h heard) option(name string) value { return h.params.at(h.params.len() - 1).get(name) }

func (h heard) answer(result string) { h.reply("\xc0" + result) }

func (h heard) refuse(code string) {
	h.reply(string(appendName([]byte{0x93}, code)) + "\xa0\x81\xa9may_apply\xc2\xc0")
}

func (h heard) reply(rest string) { h.from.Write(append(appendInt([]byte{0x94, 1}, h.id), rest...)) }

// startMock returns a client of the mock, which answers greetings and pings, and passes all other
// calls to serve. If link is not nil, the mock reads each connection through it.
func startMock(t *testing.T, link func(net.Conn) io.Reader, serve func(heard)) *Client {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	address := listener.Addr().String()
	upkeep := appendBytes([]byte("\x8a\xaacluster_id\xa1c\xa6region\xa1r\xa7version\x01\xa6digest\x01"+
		"\xa7methods\x91\xafregister_commit"+
		"\xa4seed\xb00123456789abcdef\xaapartitions\x01\xabowner_count\x01\xa6owners\xa2\x00\x00"+
		"\xa7members\x91\x81\xa7address"), address)
	go func() {
		for {
			socket, err := listener.Accept()
			if err != nil {
				return
			}
			var from io.Reader = socket
			if link != nil {
				from = link(socket)
			}
			go readCalls(socket, from, func(call heard) {
				if call.method == "hello" || call.method == "layout" || call.method == "ping" {
					call.answer(string(upkeep))
				} else {
					serve(call)
				}
			})
		}
	}()
	c, _ := New(Config{Nodes: []string{address}, Timeout: time.Minute})
	t.Cleanup(func() { c.Close() })
	return c
}

func readCalls(socket net.Conn, from io.Reader, take func(heard)) {
	defer socket.Close()
	var frames framer
	for data, piece := []byte(nil), make([]byte, 1<<14); ; {
		size, err := from.Read(piece)
		if err != nil {
			return
		}
		for data = append(data, piece[:size]...); ; data = data[size:] {
			if size, _ = frames.next(data); size == 0 {
				break
			}
			message := value(data[:size])
			take(heard{message.at(2).text(), message.at(3), message.at(1).int(), socket})
		}
	}
}

type readFunc func([]byte) (int, error)

func (read readFunc) Read(into []byte) (int, error) { return read(into) }

// stopsAfter returns a link that carries so many bytes, and then calls stopped and stands still.
func stopsAfter(t *testing.T, bytes int, stopped func()) func(net.Conn) io.Reader {
	ended := make(chan struct{})
	t.Cleanup(func() { close(ended) })
	return func(socket net.Conn) io.Reader {
		return io.MultiReader(io.LimitReader(socket, int64(bytes)), readFunc(func([]byte) (int, error) {
			stopped()
			<-ended
			return 0, io.EOF
		}))
	}
}

func eventually(t *testing.T, condition func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !condition(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the condition was not met within a minute")
		}
	}
}
