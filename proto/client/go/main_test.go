// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	flags "flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"testing"
)

// TestMain gives the examples a temporary cluster. It cannot use shoaltest, which imports this package.
func TestMain(m *testing.M) {
	program := os.Getenv("SHOALD")
	if program == "" {
		program, _ = exec.LookPath("shoald")
	}
	if program == "" {
		fmt.Println("the examples are left out, because they need shoald on the PATH or in SHOALD")
		check(flags.Set("test.run", "^(Test|Fuzz)"))
		os.Setenv("SHOAL_NODES", "127.0.0.1:no-shoald") // If -run asks for one, it must not write to a real cluster.
		m.Run()
		return
	}
	cluster := exec.Command(program, "--throwaway", "--until-eof", "--port=0")
	input, err := cluster.StdinPipe()
	check(err)
	output, err := cluster.StdoutPipe()
	check(err)
	check(cluster.Start())
	var address string
	if _, err = fmt.Fscanln(output, &address); err != nil {
		log.Fatalf("%s has not started: %v", cluster, err)
	}
	os.Setenv("SHOAL_NODES", address)
	m.Run()
	input.Close()
	check(cluster.Wait())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
