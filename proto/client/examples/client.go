// SPDX-License-Identifier: Apache-2.0
// Shoal from Go, through a generic MessagePack-RPC library. Goroutines may share the client.
// net/rpc closes the connection if an error is not a string, so the program asks for string_errors.
//
//	apt-get install golang-go golang-github-ugorji-go-codec-dev
//	GO111MODULE=off GOPATH=/usr/share/gocode go run client.go
package main

import (
	"fmt"
	"log"
	"net"
	"net/rpc"

	"github.com/ugorji/go/codec"
)

type args = codec.MsgpackSpecRpcMultiArgs
type options = map[string]any

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	conn, err := net.Dial("tcp", "127.0.0.1:7401")
	check(err)
	shoal := rpc.NewClientWithCodec(codec.MsgpackSpecRpc.ClientCodec(conn, &codec.MsgpackHandle{}))
	var seen struct {
		Values  []string `codec:"values"`
		Context []byte   `codec:"context"`
	}
	check(shoal.Call("hello", args{options{"string_errors": true}}, nil))
	fmt.Println(shoal.Call("get", args{"fruit", ""}, &seen)) // bad_request: the key must have ...
	check(shoal.Call("get", args{"fruit", "plum"}, &seen))
	check(shoal.Call("put", args{"fruit", "plum", "blue", options{"context": seen.Context}}, nil))
	check(shoal.Call("get", args{"fruit", "plum"}, &seen))
	fmt.Println(seen.Values) // [blue]
}
