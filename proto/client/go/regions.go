// SPDX-License-Identifier: Apache-2.0

package shoal

// This file decides which region the client uses (use/regions.md). c.mu is held.

import (
	"fmt"
	"strings"
	"time"
)

const (
	leaveAfter  = 2 * time.Second  // how long no node of a region must be usable before the client fails over
	returnAfter = 30 * time.Second // how long the home region must answer before the client returns to it
	probeEvery  = 2 * time.Second  // the interval at which the client probes the home region
	// How long the client waits for the first listed node, once a later one has answered.
	chooseAfter = time.Second
	// After a gap without requests, a region gets a moment to show that it is back.
	requestGap, secondLook = time.Second, 300 * time.Millisecond
)

type regions struct {
	home, active string // empty until they are known
	failover     []string
	problem      string              // names the known regions, if an allowed one is not among them
	addresses    map[string][]string // of the allowed regions that serve

	leaveAt, probeAt, chooseAt, homeSince, missedAt moment
	probes                                          int
	homeAnswered                                    bool
}

func indexOf[T comparable](list []T, wanted T) int {
	for index, each := range list {
		if each == wanted {
			return index
		}
	}
	return -1
}

func contains[T comparable](list []T, wanted T) bool { return indexOf(list, wanted) >= 0 }

func (g *regions) allowed() []string {
	names := []string{g.home}
	for _, name := range g.failover {
		if name != "" && !contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// next returns the region to fail over to, or "".
func (g *regions) next() string {
	names := g.allowed()
	at := most(indexOf(names, g.active), 0)
	for step := 1; step < len(names); step++ {
		if name := names[(at+step)%len(names)]; len(g.addresses[name]) > 0 {
			return name
		}
	}
	return ""
}

// givesHope reports whether a request may still find a node, although all known ones have failed.
func (g *regions) givesHope() bool {
	if g.home == "" {
		return g.chooseAt < never
	}
	return g.next() != ""
}

// homeAddresses are kept beside those of the layout, while another region is active.
func (g *regions) homeAddresses() []string {
	if g.active == g.home {
		return nil
	}
	return g.addresses[g.home]
}

// admits processes a node's hello. It reports whether the node is in the active region and that region
// is serving.
func (c *Client) admits(n *node, hello value, now moment) bool {
	g, serving := &c.regions, hello.get("regions").texts()
	if n.region = hello.get("region").text(); len(serving) == 0 {
		serving = []string{n.region}
	}
	if g.chooseAt = least(g.chooseAt, now+chooseAfter); len(serving) == 1 && serving[0] == n.region {
		g.chooseAt = now
	}
	c.chooseHome(now)
	problem := ""
	for _, name := range g.allowed() {
		if problem == "" && name != "" && !contains(serving, name) {
			problem = fmt.Sprintf("region '%s' is unknown or does not serve; known: %s", name,
				strings.Join(serving, ", "))
		}
	}
	if problem != "" && problem != g.problem {
		c.logf("%s", problem)
	}
	if g.problem = problem; !contains(serving, n.region) {
		return false
	}
	if n.region == g.home && g.home != g.active {
		g.homeAnswered, g.homeSince = true, least(g.homeSince, now)
		if now >= g.homeSince+returnAfter {
			c.enter(g.home, now)
		}
	}
	if n.region == g.active {
		g.leaveAt = never
	}
	return n.region == g.active
}

func (c *Client) notAdmitted(n *node) *Error {
	reason := "but this client uses region " + c.regions.active
	if n.region == c.regions.active {
		reason = "which takes no requests now"
	} else if c.regions.active == "" {
		reason = "and the first listed node has not told its own"
	}
	return newError("unreachable", "%s is in region %s, %s", n.label, n.region, reason)
}

// chooseHome takes the region of the first listed node that answers, unless the client has a home.
func (c *Client) chooseHome(now moment) {
	for _, h := range c.seeds {
		for _, n := range h.nodes {
			if c.regions.home == "" && n.region != "" {
				c.regions.home = n.region
				c.enter(n.region, now)
			}
		}
		if now < c.regions.chooseAt && (h.lookedUpAt == 0 || !h.allFail()) {
			return
		}
	}
}

// learnRegions takes an answer to layout that was asked with the option regions.
func (c *Client) learnRegions(answer value) {
	g, region := &c.regions, answer.get("region").text()
	known := map[string][]string{}
	for _, name := range g.allowed() {
		told := answer.get("regions").get(name)
		addresses := told.texts()
		if name == region {
			answer.get("members").each(func(member value) {
				if address := member.get("address").text(); address != "" {
					addresses = append(addresses, address)
				}
			})
		}
		if len(addresses) > 0 {
			known[name] = addresses[:least(len(addresses), addressesMax)]
		} else if told != nil || name == region { // An empty list leaves the former addresses in use.
			known[name] = g.addresses[name]
		}
	}
	if g.addresses = known; region != g.active {
		c.setHosts(known[g.active], func(*host) bool { return true })
	}
}

// missed notes that no node of the active region could take a request.
func (c *Client) missed(now moment) {
	c.chooseHome(now)
	g := &c.regions
	if g.leaveAt == never {
		g.leaveAt = now + leaveAfter
	} else if now > g.missedAt+requestGap {
		g.leaveAt = most(g.leaveAt, now+secondLook)
	}
	if g.missedAt = now; now >= g.leaveAt && g.next() != "" {
		c.enter(g.next(), now)
	}
}

func (c *Client) enter(region string, now moment) {
	g, former := &c.regions, c.regions.active
	g.active, g.leaveAt, g.homeSince, g.probeAt = region, never, never, never
	if region != g.home {
		g.probeAt = now + probeEvery
	}
	if former != "" {
		c.logf("now using region %s instead of %s", region, former)
		c.setHosts(g.addresses[region], func(*host) bool { return false })
		c.refreshAt, c.roundTrip = 0, roundTripMax
	}
	for _, h := range c.hostList {
		for _, n := range h.nodes {
			if n.region == region || contains(g.addresses[region], h.address) {
				n.failures, n.retryAt = 0, 0
			}
		}
	}
}

// probeHome greets a node of the home region, while another region is active.
func (c *Client) probeHome(now moment) {
	g := &c.regions
	if !g.homeAnswered {
		g.homeSince = never
		g.probes++
	}
	g.homeAnswered, g.probeAt = false, now+probeEvery
	addresses := g.homeAddresses()
	if len(addresses) == 0 {
		return
	}
	if h := c.hosts[addresses[g.probes%len(addresses)]]; h != nil {
		c.renew(h, now)
		for _, n := range h.nodes {
			n.retryAt = 0
			c.ready(n, true, now)
		}
	}
}
