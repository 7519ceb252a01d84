// SPDX-License-Identifier: Apache-2.0

package shoal

import "strings"

// A Level says with one word how many owners of a key must answer a read or store a write. A call
// meets its level or fails.
type Level string

// The consistency levels. The default is LocalQuorum, unless the nodes' settings name another. In a
// cluster with one region, the last three equal One or Quorum.
const (
	Any         Level = "any"          // one node, which may be a fallback
	One         Level = "one"          // one owner
	Two         Level = "two"          // two owners in the client's region
	Three       Level = "three"        // three owners in the client's region
	Quorum      Level = "quorum"       // a majority of the owners in the client's region, and in most regions
	All         Level = "all"          // all owners in every region
	LocalOne    Level = "local_one"    // one owner in the client's region
	LocalQuorum Level = "local_quorum" // a majority of the owners in the client's region
	EachQuorum  Level = "each_quorum"  // a majority of the owners in each region
)

// SloppyQuorum is Dynamo's sloppy quorum: as many nodes as a majority, of which only one must be an
// owner. It keeps serving a key that has lost most of its owners, but a read may miss a write.
// Choose it for a whole bucket, because a read at another level may miss such a write too.
const SloppyQuorum Level = "sloppy_quorum"

// Replicas is the size of a quorum: a number, as in W(2), or one of the constants below.
type Replicas int

// The quorums that depend on the number of replicas. Only [R] and [W] take the last two.
const (
	Majority       Replicas = -1 - iota // more than half of the replicas in the client's region
	AllReplicas                         // all of them
	GlobalMajority                      // more than half of the replicas in most regions
	EachMajority                        // more than half of the replicas in each region
)

var quorumWords = [...]string{"quorum", "all", "global_quorum", "each_quorum"}

func (q Replicas) spansRegions() bool { return q <= GlobalMajority }

func (q Replicas) among(replicas int) int {
	switch {
	case q >= 0:
		return int(q)
	case q == AllReplicas:
		return replicas
	}
	return replicas/2 + 1
}

// levels gives the quorums of each level: its r or w, and its pr or pw.
var levels = [...]struct {
	name          Level
	nodes, owners Replicas
}{
	{Any, 1, 0}, {One, 1, 1}, {Two, 2, 2}, {Three, 3, 3}, {Quorum, GlobalMajority, Majority},
	{All, EachMajority, AllReplicas}, {LocalOne, 1, 1}, {LocalQuorum, Majority, Majority},
	{EachQuorum, EachMajority, Majority}, {SloppyQuorum, Majority, 1},
}

// levelIndex finds a level in levels.
func levelIndex(word string) (int64, *Error) {
	for index, each := range levels {
		if strings.EqualFold(string(each.name), word) {
			return int64(index), nil
		}
	}
	return 0, badRequest("the consistency level must be one of the words any, one, two, three, quorum, "+
		"all, local_one, local_quorum, each_quorum and sloppy_quorum; got %q", word)
}

// readsOneReplica reports whether the caller has named a level or a quorum at which one replica may answer
// a get.
func (o *options) readsOneReplica() bool {
	if o.has(optN) && o.quorum(optN) == 1 {
		return true
	} else if o.has(optR) {
		return o.quorum(optR) == 1
	}
	return o.has(optConsistency) && levels[o.numbers[optConsistency]].nodes == 1
}

// spellOutLevel replaces the level by quorums, if a call names a quorum while its bucket or client
// has a level. Nodes refuse the two together. It follows the rule by which a node applies the level
// in a bucket's settings (node/env/quorums.c). SloppyQuorum is always replaced, because nodes before
// 1.0 refuse the word.
func (o *options) spellOutLevel(m *method, replicas int) {
	level := levels[o.numbers[optConsistency]]
	if !o.has(optConsistency) || o.set&ofLevel == 0 && level.name != SloppyQuorum {
		return
	}
	o.remove(optConsistency)
	if m == methodFollow || o.on(optRegisters) { // They read a majority anyway.
		return
	}
	isWeak := level.owners == 0 || level.owners == 1
	if m.paged { // A page reads only owners, and its r counts only this region.
		if isWeak {
			o.putDefault(optR, int64(level.nodes))
		}
		o.putDefault(optR, int64(level.owners))
		if !m.writes {
			return
		}
	}
	// The node may read for these writes, and would otherwise do so at the default level.
	if isWeak && (m == methodChange || o.on(optOverwrite) || m == methodDelete && len(o.context) == 0) {
		o.putDefault(optR, int64(level.nodes))
		o.putDefault(optPR, int64(level.owners))
	}
	count, among := optR, optPR
	if m.writes {
		count, among = optW, optPW
	}
	if !o.has(count) {
		if level.owners == AllReplicas && o.has(among) {
			level.nodes = AllReplicas
		}
		o.put(count, int64(level.nodes))
		o.putDefault(among, int64(level.owners))
		return
	}
	if o.has(optN) {
		replicas = least(replicas, o.quorum(optN).among(replicas))
	}
	if named := o.quorum(count); named.among(replicas) < level.owners.among(replicas) {
		// If the call names a smaller quorum, all of its replicas must be owners.
		if level.owners = named; named.spansRegions() {
			level.owners = Majority
		}
	}
	o.putDefault(among, int64(level.owners))
}
