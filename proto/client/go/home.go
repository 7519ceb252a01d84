// SPDX-License-Identifier: Apache-2.0

package shoal

// This file says which op of a transaction is its home. All libraries must choose alike, because any of them
// may repeat a commit (client-calls.md, "The hot op").

func (op *Op) comesAfter(other *Op) bool {
	if op.hot != other.hot {
		return op.hot
	}
	its, others := op.register(), other.register()
	return its.bucket > others.bucket || its.bucket == others.bucket && its.key > others.key
}

func homeOf(ops []Op) *Op {
	home := &ops[0]
	for i := range ops {
		if ops[i].comesAfter(home) {
			home = &ops[i]
		}
	}
	return home
}

// withMark returns a copy in which the op that is probably busy is hot. It returns nil if there is no such op,
// or if the caller has marked one.
func withMark(ops []Op) []Op {
	adds, add, creates := 0, 0, false
	for i := range ops {
		if ops[i].adds {
			adds, add = adds+1, i
		}
		creates = creates || ops[i].puts && ops[i].ifAbsent
	}
	pays := creates
	if len(ops) > 2 {
		pays = ops[add].subtracts
	}
	if adds != 1 || homeOf(ops).hot || !pays {
		return nil
	}
	marked := append([]Op(nil), ops...)
	marked[add].hot = true
	return marked
}

// settleMark takes the client's own mark back at a node of 0.15. It decides only once, because all attempts
// must have the same home.
func (r *request) settleMark(k *conn) {
	if r.unmarked != nil && !k.hotItems {
		r.more, r.hot = appendItems(r.unmarked), false
	}
	r.unmarked = nil
}
