// SPDX-License-Identifier: Apache-2.0
//
// Pings a node through Go's crypto/tls, half-closes, and prints the version and the answer.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Args[2])))
	for _, version := range []uint16{tls.VersionTLS13, tls.VersionTLS12} {
		node := must(tls.Dial("tcp", os.Args[1], &tls.Config{RootCAs: roots, MaxVersion: version}))
		must(node.Write([]byte("\x94\x00\x07\xa4ping\x90")))
		must(0, node.CloseWrite())
		fmt.Printf("%x %x\n", node.ConnectionState().Version, must(io.ReadAll(node))[:4])
	}
}
