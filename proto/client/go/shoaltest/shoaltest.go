// SPDX-License-Identifier: Apache-2.0

// Package shoaltest is for programs that import the client as "shoal", its name in release 0.8. A
// package must spell out what it imports, so the same source cannot serve both names.
//
// New programs use [shoal.invalid/shoal/shoaltest/v2], which can also stop and start nodes.
package shoaltest

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"shoal"
)

const startMax = 2 * time.Minute

// A Cluster runs until Close, or at the latest until this process ends.
type Cluster struct {
	// Address is the "host:port" of one of the nodes.
	Address string

	command *exec.Cmd
	input   io.Closer
	log     bytes.Buffer
	closing sync.Once
	err     error
}

// New starts a cluster and returns a client for it. Both end with the test. The flags are those of
// [Start].
func New(t testing.TB, flags ...string) *shoal.Client {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	cluster, err := Start(ctx, flags...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cluster.Close(); err != nil {
			t.Error(err)
		}
	})
	return cluster.Client(t)
}

// Start runs "shoald --throwaway" at a free port, with these further flags, and waits until the
// cluster is ready. ctx limits only that wait.
func Start(ctx context.Context, flags ...string) (*Cluster, error) {
	words, err := commandLine()
	if err != nil {
		return nil, fmt.Errorf("shoaltest: %w", err)
	}
	words = append(append(words, "--throwaway", "--until-eof"), flags...)
	c := &Cluster{command: exec.Command(words[0], words[1:]...)}
	c.command.Stderr = &c.log
	output, err := c.command.StdoutPipe()
	if err == nil {
		c.input, err = c.command.StdinPipe()
	}
	if err == nil {
		err = c.command.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("shoaltest: %w; set SHOALD to the path of shoald, or SHOALD_IMAGE to a "+
			"Docker image such as shoal:local", err)
	}
	ready := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(output).ReadString('\n')
		ready <- strings.TrimSpace(line)
	}()
	select {
	case c.Address = <-ready:
	case <-ctx.Done():
		c.Close()
		return nil, fmt.Errorf("shoaltest: the cluster was not ready in time: %w", ctx.Err())
	}
	if c.Address == "" {
		c.Close()
		return nil, fmt.Errorf("shoaltest: %s has failed: %s", strings.Join(words, " "), c.log.String())
	}
	return c, nil
}

func commandLine() ([]string, error) {
	image := os.Getenv("SHOALD_IMAGE")
	if image == "" {
		if program := os.Getenv("SHOALD"); program != "" {
			return []string{program, "--port=0"}, nil
		}
		return []string{"shoald", "--port=0"}, nil
	}
	probe, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	defer probe.Close()
	port := strconv.Itoa(probe.Addr().(*net.TCPAddr).Port)
	return []string{"docker", "run", "--rm", "--interactive", "--publish=127.0.0.1:" + port + ":" + port,
		image, "shoald", "--client-open", "--port=" + port}, nil
}

// Client returns a new client, which is closed when the test ends. It ignores the environment,
// whose settings are meant for a real cluster.
func (c *Cluster) Client(t testing.TB) *shoal.Client {
	t.Helper()
	db, err := shoal.New(shoal.Config{Nodes: []string{c.Address}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

// Close ends the nodes, and deletes their data.
func (c *Cluster) Close() error {
	c.closing.Do(func() {
		c.input.Close()
		if err := c.command.Wait(); err != nil {
			c.err = fmt.Errorf("shoaltest: %w: %s", err, c.log.String())
		}
	})
	return c.err
}
