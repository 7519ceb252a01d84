// SPDX-License-Identifier: Apache-2.0

// Package shoaltest starts a temporary cluster of three nodes for the tests of an application.
//
// It runs the program shoald from the PATH, or the one that the variable SHOALD names. If the
// variable SHOALD_IMAGE names an image, Docker runs shoald from that.
//
// A cluster takes about a second to start. Tests can share one that TestMain has started with
// [Start], if each uses buckets of its own.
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

	"shoal.invalid/shoal"
)

const startMax = 2 * time.Minute

// A Cluster runs until Close, or at the latest until this process ends.
type Cluster struct {
	// Address is the "host:port" of one of the nodes.
	Address string

	command  *exec.Cmd
	input    io.WriteCloser
	lines    chan string // of its output; closed at its end
	ordering sync.Mutex
	log      bytes.Buffer
	closing  sync.Once
	err      error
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
	c := &Cluster{command: exec.Command(words[0], words[1:]...), lines: make(chan string, 16)}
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
			"Docker image of Shoal", err)
	}
	go func() {
		defer close(c.lines)
		for lines := bufio.NewScanner(output); lines.Scan(); {
			select {
			case c.lines <- lines.Text():
			default: // It answers an order that was given up.
			}
		}
	}()
	select {
	case c.Address = <-c.lines:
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

// StopNode kills node 1, 2 or 3, as a crash would. The node keeps its data. With one node stopped, all
// calls at a majority still work, and with two, those fail with [shoal.ErrUnavailable].
//
// Node 1 is the one at Address, so a client cannot make its first call without it. With SHOALD_IMAGE,
// clients reach the cluster only through that node.
func (c *Cluster) StopNode(t testing.TB, node int) {
	t.Helper()
	if err := c.order("stop", node); err != nil {
		t.Fatal(err)
	}
}

// StartNode starts a stopped node again, with its data. If no other node is stopped, it waits until all
// have caught up.
func (c *Cluster) StartNode(t testing.TB, node int) {
	t.Helper()
	if err := c.order("start", node); err != nil {
		t.Fatal(err)
	}
}

// order sends a line to shoald, which repeats it when it has carried it out.
func (c *Cluster) order(verb string, node int) error {
	if node < 1 || node > 3 {
		return fmt.Errorf("shoaltest: the nodes are 1, 2 and 3, not %d", node)
	}
	c.ordering.Lock()
	defer c.ordering.Unlock()
	order := verb + " " + strconv.Itoa(node)
	if _, err := io.WriteString(c.input, order+"\n"); err != nil {
		return fmt.Errorf("shoaltest: the cluster has ended: %w", err)
	}
	limit := time.NewTimer(startMax)
	defer limit.Stop()
	for {
		select {
		case line, open := <-c.lines:
			if !open {
				return fmt.Errorf("shoaltest: the cluster has ended: %v", c.Close())
			} else if line == order {
				return nil
			}
		case <-limit.C:
			return fmt.Errorf("shoaltest: node %d did not %s", node, verb)
		}
	}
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
