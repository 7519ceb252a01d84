// SPDX-License-Identifier: Apache-2.0

package shoal

// This file keeps what a client knows about its cluster: the layout, the addresses of the nodes,
// and which nodes fail. c.mu is held.

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"
)

const (
	refreshEvery, refreshSoon = 30 * time.Second, 250 * time.Millisecond // of the layout
	nameAgeMax, failingAgeMax = 30 * time.Second, 1500 * time.Millisecond
	lookupMax                 = 30 * time.Second
	roundTripMax              = 500 * time.Millisecond
	shunFor                   = 5 * time.Second
	redialAfter               = 100 * time.Millisecond // it doubles four times
)

// A node is one numeric address.
type node struct {
	address string
	name    string // the host name that resolved to this address; the node's certificate must have it
	label   string // for messages
	region  string // the region that the node last reported
	conn    *conn

	roundTrip *time.Duration // shared by the nodes of a zone; nil if the layout does not list the node

	failures          int    // since it last answered
	failure           string // the message of the last one
	otherCluster      string // the id of the node's cluster, if the last failure was due to a wrong cluster
	failedAt, retryAt moment
	// Until then, reads and writes prefer nodes that have had no error.
	readsShunned, writesShunned moment
	health
}

// A host is an address as the user or the layout gives it. A name stands for any number of nodes.
type host struct {
	address, name, port string
	nodes               []*node
	lookedUpAt          moment // 0 before the first lookup has ended, and never for a numeric address
	lookingUp           bool
}

func (h *host) allFail() bool {
	for _, n := range h.nodes {
		if n.failures == 0 {
			return false
		}
	}
	return true
}

// bucketSettings are those of the nodes' settings for a bucket that change what the client sends.
type bucketSettings struct {
	lww bool
}

func (c *Client) nodeAt(address string, h *host) *node {
	for _, n := range c.nodes {
		// An address may move to another host name, and then needs a certificate for that name.
		if n.address == address && (n.name == h.name || c.tls == nil || c.tls.base.ServerName != "") {
			return n
		}
	}
	n := &node{address: address, name: h.name, label: address}
	if address != h.address {
		n.label = h.address + " (" + address + ")"
	}
	c.nodes = append(c.nodes, n)
	return n
}

// setHosts replaces the list of hosts. The new list has the seeds, the former hosts for which keep
// returns true, and these addresses.
func (c *Client) setHosts(addresses []string, keep func(*host) bool) {
	former, formerList := c.hosts, c.hostList
	c.hosts, c.hostList = map[string]*host{}, nil
	add := func(h *host) {
		if c.hosts[h.address] == nil {
			c.hosts[h.address], c.hostList = h, append(c.hostList, h)
		}
	}
	for _, h := range formerList {
		if contains(c.seeds, h) || len(c.hostList) < addressesMax && keep(h) {
			add(h)
		}
	}
	for _, list := range [][]string{addresses, c.regions.homeAddresses()} {
		for _, address := range list {
			if h := former[address]; h != nil {
				add(h)
			} else if name, port, err := splitAddress(address); err == nil {
				h = &host{address: address, name: name, port: port}
				if _, err := netip.ParseAddr(name); err == nil {
					h.lookedUpAt, h.nodes = never, []*node{c.nodeAt(address, h)}
				}
				add(h)
			}
		}
	}
	c.listNodes()
}

// listNodes brings c.nodes up to date, and closes the idle connections that have no use any more.
func (c *Client) listNodes() {
	listed := map[*node]bool{}
	c.nodes = nil
	for _, h := range c.hostList {
		for _, n := range h.nodes {
			if !listed[n] {
				listed[n], c.nodes = true, append(c.nodes, n)
			}
		}
	}
	for _, k := range c.conns {
		if k.verified && len(k.calls) == 0 && !(listed[k.node] && c.isLocal(k.node)) {
			k.close(nil)
		}
	}
	c.announce()
}

func (c *Client) isLocal(n *node) bool { return n.region == c.regions.active }

func (c *Client) renew(h *host, now moment) {
	if now-h.lookedUpAt > nameAgeMax || h.lookedUpAt != never && h.allFail() {
		c.lookUp(h)
	}
}

// lookUp resolves a name in the background. If that fails, the former addresses stay in use.
func (c *Client) lookUp(h *host) {
	if h.lookingUp {
		return
	}
	h.lookingUp = true
	c.spawn(func() {
		ctx, cancel := context.WithTimeout(c.life, lookupMax)
		defer cancel()
		found, err := net.DefaultResolver.LookupHost(ctx, h.name)
		c.mu.Lock()
		defer c.mu.Unlock()
		if err != nil {
			c.failure = newError("unreachable", "%s cannot be looked up: %v", h.name, err)
			if h.lookedUpAt == 0 {
				c.logf("%s", c.failure.Message)
			}
		} else {
			h.nodes = nil
			for _, ip := range found {
				h.nodes = append(h.nodes, c.nodeAt(net.JoinHostPort(ip, h.port), h))
			}
		}
		h.lookedUpAt, h.lookingUp = now(), false
		c.listNodes()
	})
}

// verify checks that a node belongs to the client's cluster, which is that of the first to answer.
func (c *Client) verify(n *node, id string) *Error {
	c.hasMetNode = true
	if id == "" {
		return newError("unreachable", "%s has not joined a cluster yet", n.label)
	}
	if c.clusterID == "" {
		c.clusterID = id
	}
	if id == c.clusterID {
		return nil
	}
	err := newError("unreachable", "%s belongs to another cluster: %s, not %s", n.label, id, c.clusterID)
	err.Details = map[string]any{"other_cluster": id}
	return err
}

// failed notes that a connection has failed. A foreign node works, but is in another region.
func (c *Client) failed(n *node, err *Error, foreign bool, now moment) {
	n.failedAt, n.retryAt = now, now+redialAfter<<least(n.failures, 4)
	n.otherCluster, n.failure, c.failure = err.detail("other_cluster"), err.Message, err
	if n.failures++; n.failures == 1 {
		c.limitAvoided()
	}
	if foreign {
		return
	}
	c.doubtLayout() // The node may have a new address.
	if n.failures == 1 {
		c.logf("%s", err.Message)
	}
}

// failingSince returns a moment since which every name has been looked up and every node has failed,
// each for at least the second time. It returns 0 if there is no such moment.
func (c *Client) failingSince() moment {
	if c.regions.givesHope() {
		return 0
	}
	since := never
	for _, n := range c.nodes {
		if since = least(since, n.failedAt); n.failures < 2 {
			return 0
		}
	}
	for _, h := range c.hostList {
		if since = least(since, h.lookedUpAt); h.lookingUp {
			return 0
		}
	}
	return since
}

// lastFailure begins with an address that the user gave. Behind a forwarded port, the advertised ones have
// never worked, and would mislead.
func (c *Client) lastFailure() string {
	var given []string
	for _, h := range c.seeds {
		for _, n := range h.nodes {
			if n.failures > 0 {
				given = append(given, n.failure)
			}
		}
	}
	if len(given) == 0 || contains(given, c.failure.Message) {
		return c.failure.Message
	}
	return given[0] + "; also, " + c.failure.Message
}

// noNode returns the error of a request that has found no node. timeout is the time that the request
// had, if that has passed.
func (c *Client) noNode(timeout time.Duration) *Error {
	var strangers []*node
	elsewhere, anyFailed := false, false
	for _, n := range c.nodes {
		anyFailed = anyFailed || n.failures > 0
		if elsewhere = elsewhere || n.region != "" && !c.isLocal(n); n.otherCluster != "" {
			strangers = append(strangers, n)
		}
	}
	// A few such nodes may just have taken over the addresses of stopped ones.
	if 2*len(strangers) > len(c.nodes) {
		err := c.verify(strangers[0], strangers[0].otherCluster)
		err.Message = "no node can be used: " + err.Message + "; a client stays with its first cluster, " +
			"so restart the program if the cluster was formed anew"
		return err
	}
	err := &Error{Code: "unreachable", Message: c.lastFailure(), cause: c.failure.cause}
	if c.failure.Code == "unauthorized" {
		err.Code = c.failure.Code
	}
	// An overloaded node also gives the reason "tls", but its failure is temporary.
	if reason := c.failure.detail("reason"); reason != "" && c.failure.Code != "overloaded" {
		err.Details = map[string]any{"reason": reason}
	}
	for _, h := range c.hostList {
		if h.lookingUp && len(h.nodes) == 0 {
			err.Message, err.Details = "the lookup of "+h.name+" has not ended", nil
		}
	}
	if timeout > 0 {
		ms := timeout.Round(time.Millisecond).Milliseconds()
		err.Message += fmt.Sprintf("; the call's timeout of %d ms has passed", ms)
	}
	switch g := &c.regions; {
	case g.problem != "":
		err.Message = "no node can be used: " + err.Message + "; " + g.problem
	case !elsewhere && c.unnamed && err.Code == "unreachable":
		err.Message = "no node can be used: " + err.Message +
			"; does a node run at the default address? Name others with SHOAL_NODES"
	case !c.hasMetNode && anyFailed && c.failure.Code == "unreachable" && err.Details == nil:
		err.Message = "no node can be used: " + err.Message +
			"; check that a node runs there, and that this is its client port (listen_client)"
	case !elsewhere || g.active == "" || err.Code != "unreachable":
		err.Message = "no node can be used: " + err.Message
	case len(g.failover) == 0:
		err.Message = "no node of region " + g.active + " answers (the setting `failover` allows another " +
			"region): " + err.Message
	default:
		err.Message = "no node of region " + g.active + " answers: " + err.Message
	}
	return err
}

func (c *Client) doubtLayout() { c.refreshAt = c.refreshedAt + refreshSoon }

// refresh asks for the layout in the background.
func (c *Client) refresh(k *conn, now moment) {
	c.refreshedAt = now
	c.doubtLayout() // the layout stays in doubt until the answer has come
	k.post("layout", c.layoutOptions(), now, func(answer value, err *Error, now moment) {
		if err == nil && (answer.get("unfit") == nil || !c.hasConn(true)) {
			c.adopt(answer, now)
		}
	})
}

func (c *Client) layoutOptions() *options {
	var o options
	if len(c.regions.failover) > 0 {
		o.put(optRegions, 1)
	}
	return &o
}

// hasConn reports whether a node of the active region is connected.
func (c *Client) hasConn(mustBeFit bool) bool {
	for _, k := range c.conns {
		if k.verified && c.isLocal(k.node) && !(mustBeFit && k.node.unfit != "") {
			return true
		}
	}
	return false
}

// adopt takes an answer to layout, and reports whether it had the right form.
func (c *Client) adopt(answer value, now moment) bool {
	l := parseLayout(answer, c.zone)
	if l == nil {
		return false
	}
	if answer.get("regions") != nil {
		c.learnRegions(answer)
	}
	if l.region != c.regions.active || c.layout != nil && c.layout.region == l.region && l.version < c.layout.version {
		return true
	}
	// A node that has just started or is cut off knows few addresses. Keep the others until they fail.
	c.setHosts(l.addresses, func(h *host) bool { return (!l.complete || l.unfit) && !h.allFail() })
	if c.zone != "" && len(l.near) == 0 && c.layout == nil {
		c.logf("no node is in the zone %q, so the client prefers none", c.zone)
	}
	if c.layout, c.refreshedAt, c.refreshAt = l, now, now+refreshEvery; !l.complete {
		c.doubtLayout()
	}
	c.groupByZone()
	c.limitAvoided()
	return true
}
