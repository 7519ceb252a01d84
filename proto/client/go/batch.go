// SPDX-License-Identifier: Apache-2.0

package shoal

// A call for many keys sends a batch to each owner. A key that fails there, or cannot go in a batch,
// goes on as a request of its own, under the usual rules.

import (
	"context"
	"sync"
)

const (
	batchKeysMax                   = 1000
	batchBytesMax, elementBytesMax = 256 << 10, 64 << 10
	fewKeys                        = 16 // a get of at most so many keys goes to one node (../LOAD.md)
)

// An Item is one key of a write of many keys. A delete ignores its Value, but warns of one that
// looks like a causal context, which belongs into Option.
type Item struct {
	Key   string
	Value []byte
	// Option may be [Seen] for a plain key, or [IfVersion] for a register.
	Option Option
}

// GetMany reads any number of keys, with a few requests. It returns one result for each key, in the
// same order. If some keys fail, the error is a [*BatchError], and the other results are valid. Each
// thousand keys have a timeout of their own.
//
// It takes the options of [Bucket.Get], except for Seen.
func (b *Bucket) GetMany(ctx context.Context, keys []string, opts ...Option) ([]Object, error) {
	r, err := b.request(ctx, "Bucket.GetMany", opts, forGet|1<<optHead)
	return many(r, err, methodGet, itemsOf(keys), 0, (*parser).object,
		func(r *request, _ *writePlace) (Object, *Error) { return r.get() })
}

// PutMany stores any number of values. It is not atomic, and fails like [Bucket.GetMany]. No key may
// occur twice.
//
// It takes the write options, [Overwrite], [LWW], [TTL] and [ReturnValues]. An item that has [Seen]
// replaces what it has seen, even with Overwrite.
func (b *Bucket) PutMany(ctx context.Context, items []Item, opts ...Option) ([]Written, error) {
	r, err := b.request(ctx, "Bucket.PutMany", opts, forPut)
	return many(r, err, methodPut, items, 1<<optContext, (*parser).written,
		func(r *request, p *writePlace) (Written, *Error) { return r.sendInTurn(p, (*request).put) })
}

// DeleteMany deletes any number of keys. It is not atomic, and fails like [Bucket.GetMany]. No key
// may occur twice.
//
// It takes the write options, [LWW] and [ReturnValues].
func (b *Bucket) DeleteMany(ctx context.Context, items []Item, opts ...Option) ([]Written, error) {
	r, err := b.request(ctx, "Bucket.DeleteMany", opts, forDelete)
	r.client.warnOfContexts(items)
	return many(r, err, methodDelete, items, 1<<optContext, (*parser).written,
		func(r *request, p *writePlace) (Written, *Error) { return r.sendInTurn(p, (*request).delete) })
}

// GetMany reads any number of registers, each at a moment of its own. It fails like [Bucket.GetMany].
func (g *Registers) GetMany(ctx context.Context, keys []string, opts ...Option) ([]Register, error) {
	r, err := g.request(ctx, "Registers.GetMany", opts, forAll)
	return many(r, err, methodRegGet, itemsOf(keys), 0, (*parser).register,
		func(r *request, _ *writePlace) (Register, *Error) { return r.getRegister() })
}

// PutMany stores any number of values, and returns their versions. It is not atomic, and fails like
// [Bucket.GetMany]. No key may occur twice. It takes [IfAbsent], [IfExists], [TTL] and [KeepTTL].
func (g *Registers) PutMany(ctx context.Context, items []Item, opts ...Option) ([]uint64, error) {
	r, err := g.request(ctx, "Registers.PutMany", opts, forRegisterPut&^(1<<optIfMatch))
	if err == nil {
		err = g.refuseOwnWrites(items)
	}
	return many(r, err, methodRegPut, items, 1<<optIfMatch, (*parser).version,
		func(r *request, _ *writePlace) (uint64, *Error) { return r.writeRegister(methodRegPut) })
}

// DeleteMany deletes any number of registers, like [Registers.PutMany]. It takes [IfExists].
func (g *Registers) DeleteMany(ctx context.Context, items []Item, opts ...Option) ([]uint64, error) {
	r, err := g.request(ctx, "Registers.DeleteMany", opts, forRegisterWrite&^(1<<optIfMatch))
	if err == nil {
		err = g.refuseOwnWrites(items)
	}
	return many(r, err, methodRegDelete, items, 1<<optIfMatch, (*parser).version,
		func(r *request, _ *writePlace) (uint64, *Error) { return r.writeRegister(methodRegDelete) })
}

func (g *Registers) refuseOwnWrites(items []Item) *Error {
	return g.client.functions.refuseOwnWrite(func(own keyName) bool {
		for i := 0; own.bucket == g.bucket && i < len(items); i++ {
			if items[i].Key == own.key {
				return true
			}
		}
		return false
	})
}

func itemsOf(keys []string) []Item {
	items := make([]Item, len(keys))
	for i, key := range keys {
		items[i].Key = key
	}
	return items
}

// A member is one key of a call for many.
type member struct {
	Key      string
	Value    []byte
	Option   *Option // in the caller's item
	id       [16]byte
	seen     []byte // the context that the call has read for it
	mayApply bool
	alone    bool
	index    int         // among the items of the call
	place    *writePlace // nil if it takes no turn, or has found it free
	claim    *claim      // set if it has found its turn free
	answer   value
	unfit    string
	err      *Error
}

func (m *member) context() []byte {
	if m.Option.id == optContext {
		return usable(m.Option.bytes, false)
	}
	return m.seen
}

func (m *member) size() int { return len(m.Key) + len(m.Value) + len(m.context()) }

func checkMembers(m *method, items []Item, allowed optionSet) *Error {
	var named map[string]struct{}
	if m.writes {
		named = make(map[string]struct{}, len(items))
	}
	for i := range items {
		item := &items[i]
		err := checkSize("a key", item.Key, keyBytesMax)
		if err == nil && m.hasValue {
			err = checkValue(item.Value)
		}
		if err == nil && item.Option.id != optNone {
			_, err = new(options).apply("an Item of this call", []Option{item.Option}, allowed)
		}
		if err == nil && m.writes {
			if named[item.Key] = struct{}{}; len(named) <= i {
				err = badRequest("the key %q occurs twice", item.Key)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func many[T any](first *request, err *Error, m *method, items []Item, allowed optionSet,
	read func(*parser, *request, value) T, single func(*request, *writePlace) (T, *Error)) ([]T, error) {
	if first.options.has(optIfAbsent) || first.options.has(optIfExists) {
		allowed = 0 // A write has only one condition.
	}
	if err == nil {
		err = checkMembers(m, items, allowed)
	}
	if err != nil {
		return nil, first.finish(err)
	}
	call := manyCall[T]{m, read, single}
	results, failures := make([]T, len(items)), &BatchError{make([]error, len(items))}
	note := func(each *member, got T, err *Error) {
		results[each.index], failures.Errors[each.index] = got, err.orNil()
	}
	var pulled sync.WaitGroup
	claims := first.claimAll(m, items, func(p *writePlace) {
		each := newMember(m, items, p.index)
		each.place = p
		call.sendAlone(&pulled, first.anew(), &each, note)
	})
	var outage *Error
	for begin := 0; begin < len(items); begin += batchKeysMax {
		whole := first.anew()
		s := whole.reach(m, items[:least(begin+batchKeysMax, len(items))], begin, claims, outage)
		var running sync.WaitGroup
		for _, each := range s.waiting { // They begin first, so that no turn lies idle while the batches run.
			call.sendAlone(&running, whole, each, note)
		}
		if len(s.standIns) > 0 {
			running.Add(1)
			go func(r request) {
				defer running.Done()
				call.sendBeside(&r, s.standIns, note)
			}(*whole)
		}
		outage = call.sendTogether(whole, s.ready, s.outage, note)
		running.Wait()
		// The caller was held until now, because a later id from it would have made the shared id too
		// old.
		whole.releaseCaller()
	}
	pulled.Wait()
	if failures.Unwrap() != nil {
		return results, first.report(failures)
	}
	return results, first.report(nil)
}

// A manyCall sends the members of a call, and passes the outcome of each to a function note.
type manyCall[T any] struct {
	method *method
	read   func(*parser, *request, value) T
	single func(*request, *writePlace) (T, *Error)
}

func (c manyCall[T]) sendAlone(running *sync.WaitGroup, whole *request, each *member, note func(*member, T, *Error)) {
	r := whole.forMember(each)
	running.Add(1)
	go func() {
		defer running.Done()
		got, err := c.single(&r, each.place)
		r.leaveFreeTurn(each, &got, err)
		note(each, got, err)
	}()
}

// leaveFreeTurn does nothing for other members. The result is a pointer.
func (r *request) leaveFreeTurn(m *member, result any, err *Error) {
	if m.claim != nil {
		r.client.order.leaveFreeTurn(keyName{r.bucket, m.Key}, m.claim, *result.(*Written), err)
	}
}

// sendTogether sends nothing during an outage. It returns that, or one that has just begun.
func (c manyCall[T]) sendTogether(whole *request, members []*member, outage *Error,
	note func(*member, T, *Error)) *Error {
	if outage == nil {
		outage = whole.sendBatches(c.method, members)
	}
	var running sync.WaitGroup
	// These escape to the heap, so all members use the same.
	r, got := *whole, *new(T)
	for _, each := range members {
		if each.alone {
			c.sendAlone(&running, whole, each, note)
			continue
		}
		var err *Error
		r.aimAt(each)
		got, err = parse(&r, each.answer, each.err, c.read)
		if written, ok := any(&got).(*Written); ok && each.place != nil {
			*written, err = each.place.endInBatch(*written, err)
		}
		r.leaveFreeTurn(each, &got, err)
		note(each, got, err)
	}
	running.Wait()
	return outage
}

// sendBeside sends members that other callers rely on. After a cancellation, their outcomes must not reach
// the results, which belong to the caller by then.
func (c manyCall[T]) sendBeside(whole *request, members []*member, note func(*member, T, *Error)) {
	position := map[*member]int{}
	for i, each := range members {
		position[each], each.Value, each.Option = i, append([]byte(nil), each.Value...), &Option{}
	}
	results, failures := make([]T, len(members)), make([]*Error, len(members))
	ended := whole.runBeside(func(beside *request) {
		c.sendTogether(beside, members, nil, func(each *member, got T, err *Error) {
			results[position[each]], failures[position[each]] = got, err
		})
	})
	for i, each := range members {
		if ended {
			note(each, results[i], whole.adopt(failures[i]))
		} else {
			note(each, *new(T), contextError(whole.ctx).applying(true))
		}
	}
}

func newMember(m *method, items []Item, index int) member {
	item := &items[index]
	each := member{Key: item.Key, Option: &item.Option, index: index}
	if m.hasValue {
		each.Value = item.Value
	}
	return each
}

// claimAll claims all keys at once, so that no later call can overtake those of the later slices. It returns
// the claim of each item, which is empty if the item takes no turn, or nil if none does.
func (r *request) claimAll(m *method, items []Item, pull func(*writePlace)) []claim {
	if !r.takesTurn(m) {
		return nil
	}
	claims, call := make([]claim, len(items)), &writeCall{m == methodDelete, r.options.terms(), pull}
	for i := range items {
		item := &items[i]
		if item.Option.id != optContext {
			if claims[i].keyWrite = (keyWrite{writeCall: call, index: i}); m.hasValue {
				claims[i].size = len(item.Value)
			}
			r.client.order.addClaim(keyName{r.bucket, item.Key}, &claims[i], least(len(items), batchKeysMax))
		}
	}
	return claims
}

// A slice has the members that share one timeout.
type slice struct {
	ready    []*member // they have their turns, or need none
	standIns []*member // they have their turns, and must go on if the call is canceled
	waiting  []*member // they did not get their turns at once, so each goes alone
	outage   *Error    // if set, nothing is sent: all members are in `ready`, and fail with this error
}

// reach returns the members for the items from begin on, except those that a later call has pulled
// forward.
func (r *request) reach(m *method, items []Item, begin int, claims []claim, outage *Error) slice {
	order, s := &r.client.order, slice{ready: make([]*member, 0, len(items)-begin), outage: outage}
	if claims != nil {
		order.mu.Lock()
		defer order.mu.Unlock()
		if r.ctx.Err() != nil { // They must not be sent in the place of other writes.
			s.outage = contextError(r.ctx)
		}
	}
	members := make([]member, len(items)-begin)
	for index := begin; index < len(items); index++ {
		each, group := &members[index-begin], &s.ready
		*each = newMember(m, items, index)
		name, takesTurn := keyName{r.bucket, each.Key}, claims != nil && claims[index].writeCall != nil
		if each.err = s.outage; takesTurn && order.takesFreeTurn(name, &claims[index], &r.term) {
			each.claim = &claims[index]
		} else if takesTurn {
			each.place = order.placeOf(name, &claims[index])
			switch p := each.place; {
			case p.awake:
				continue
			case s.outage != nil:
				p.line.leave(p, Written{}, s.outage)
			case !p.awaken(r.term):
				group = &s.waiting
			case p.standsIn && r.mayBeCanceled():
				group = &s.standIns
			}
		}
		*group = append(*group, each)
	}
	return s
}

// aimAt makes a copy of the whole request stand for one member.
func (r *request) aimAt(m *member) {
	r.key, r.value, r.mayApply, r.unfit, r.caller = m.Key, m.Value, m.mayApply, m.unfit, nil
}

// forMember returns the request for one key alone.
func (r *request) forMember(m *member) request {
	one := *r
	if one.aimAt(m); !m.alone {
		return one
	}
	if m.mayApply { // The repeat must be the same write.
		one.options.putID(m.id)
	}
	if m.Option.id == optIfMatch {
		one.options.put(optIfMatch, m.Option.number)
	} else if m.Option.id == optContext || m.seen != nil {
		one.options.putContext(m.context())
		one.hasRead()
	}
	return one
}

// sendBatches sends the keys in batches. Afterwards each member has an answer or an error, or is marked
// to be sent alone. It returns an error only if the client cannot reach its cluster at all.
func (r *request) sendBatches(m *method, members []*member) *Error {
	l, settings, err := r.settings()
	if err != nil {
		for _, each := range members {
			each.err = err
		}
		return err
	}
	if !m.writes {
		r.runBatches(l, m, members)
		return nil
	}
	r.giveIDs(m, members)
	reads := m == methodDelete || r.options.on(optOverwrite)
	blind, rest := make([]*member, 0, len(members)), make([]*member, 0, len(members))
	for _, each := range members {
		hasContext := each.Option.id == optContext
		if each.size() > elementBytesMax || hasContext && len(each.context()) == 0 {
			each.alone = true
		} else if reads && !hasContext {
			blind = append(blind, each)
		} else {
			rest = append(rest, each)
		}
	}
	if settings.lww {
		r.runBatches(l, m, blind)
	} else {
		rest = r.readContexts(l, m, blind, rest)
	}
	write := *r
	if write.skipRead(); reads {
		write.hasRead()
	}
	write.runBatches(l, m, rest)
	return nil
}

func (r *request) giveIDs(m *method, members []*member) {
	r.client.mu.Lock()
	defer r.client.mu.Unlock()
	var id [16]byte
	if m.register { // Different registers may share an id.
		id = r.newRegisterID(now())
	}
	for _, each := range members {
		if each.id = id; !m.register {
			each.id = r.client.newID(r.submitted)
		}
	}
}

// readContexts reads the contexts that the writes will replace, as a single write does. It appends the
// members that can still go in a batch to together.
func (r *request) readContexts(l *layout, m *method, members, together []*member) []*member {
	read := r.beforeWrite(0)
	if m == methodPut {
		read.options.put(optNotFoundOK, 1)
	}
	read.runBatches(l, methodGet, members)
	for _, each := range members {
		each.seen = each.answer.get("context").bytes()
		if each.alone = len(each.seen) == 0 || each.size() > elementBytesMax; each.alone {
			each.seen = nil
		} else {
			together = append(together, each)
		}
		each.answer, each.err = nil, nil
	}
	return together
}

type batch struct {
	owners  []string
	members []*member
	bytes   int
}

func (b *batch) add(m *member) { b.members, b.bytes = append(b.members, m), b.bytes+m.size() }

// group divides the members into batches. A write goes to its best owner. A read joins the batch of any
// equally good owner, so that there are few batches. In a get of a few keys, and while the cluster is busy,
// every key joins the last batch, whoever owns it (../LOAD.md).
func (r *request) group(l *layout, m *method, members []*member) (batches []*batch) {
	ranks, turn := r.client.ranks(l, m), r.client.random()
	filling := map[string]*batch{}
	var owners []string
	isFew := !m.writes && !r.halved && len(members) <= fewKeys && !r.options.readsOneReplica()
	ownAll := len(l.addresses) == l.replicas // Then a read would join the last batch anyway, so it needs no hash.
	together := isFew || ownAll && !m.goesToFirstOwner() || r.client.isStrained()
	for _, each := range members {
		if last := len(batches) - 1; together && last >= 0 && batches[last].bytes < batchBytesMax {
			batches[last].add(each)
			continue
		}
		owners = l.appendOwners(owners[:0], r.bucket, each.Key, m.register)
		for i := 1; len(ranks) > 0 && i < len(owners); i++ { // The package sort would allocate for each key.
			for j := i; j > 0 && ranks[owners[j]].before(ranks[owners[j-1]]); j-- {
				owners[j], owners[j-1] = owners[j-1], owners[j]
			}
		}
		best := owners[:1]
		for !m.goesToFirstOwner() && len(best) < len(owners) && ranks[owners[len(best)]] == ranks[best[0]] {
			best = owners[:len(best)+1]
		}
		owner := best[turn%uint64(len(best))]
		for _, other := range best {
			if filling[other] != nil {
				owner = other
			}
		}
		b := filling[owner]
		if b == nil || b.bytes >= batchBytesMax {
			if b = (&batch{owners: []string{owner}}); m.goesToFirstOwner() || len(l.members) == l.replicas {
				b.owners = append([]string(nil), owners...)
			}
			filling[owner], batches = b, append(batches, b)
		}
		b.add(each)
	}
	return batches
}

// ranks returns the ranks of the layout's addresses. It omits those that have the best possible rank.
func (c *Client) ranks(l *layout, m *method) map[string]rank {
	c.mu.Lock()
	defer c.mu.Unlock()
	ranks, now := map[string]rank{}, now()
	for _, address := range l.addresses {
		var best rank
		if h := c.hosts[address]; h != nil {
			for i, n := range h.nodes {
				if its := c.rank(n, m.goesToFirstOwner(), now); i == 0 || its.before(best) {
					best = its
				}
			}
		}
		if best.far = len(l.near) > 0 && !m.register && !l.near[address]; best != (rank{}) {
			ranks[address] = best
		}
	}
	return ranks
}

func (r *request) runBatches(l *layout, single *method, members []*member) {
	m := *single
	m.name, m.batch, m.hasValue = m.name+"_many", true, false
	var running sync.WaitGroup
	for _, b := range r.group(l, single, members) {
		part := *r
		part.preferred, part.caller = b.owners, nil
		buffer := batchBuffers.Get().(*[]byte)
		*buffer = b.appendTo((*buffer)[:0], single)
		part.more, part.moreCount = *buffer, 1
		running.Add(1)
		go func(members []*member) {
			defer running.Done()
			defer batchBuffers.Put(buffer)
			part.runBatch(&m, members)
		}(b.members)
	}
	running.Wait()
}

// batchBuffers holds encoded batches. Each attempt copies its batch, so nothing refers to one afterwards.
var batchBuffers = sync.Pool{New: func() any { return new([]byte) }}

func (whole *batch) appendTo(b []byte, single *method) []byte {
	var o options
	b = appendArray(b, len(whole.members))
	for _, each := range whole.members {
		if !single.writes {
			b = appendBytes(b, each.Key)
			continue
		}
		o.set = 0
		if o.putID(each.id); each.Option.id == optIfMatch {
			o.put(optIfMatch, each.Option.number)
		}
		o.putContext(each.context())
		if single.hasValue {
			b = appendBytes(appendBytes(appendArray(b, 3), each.Key), each.Value)
		} else {
			b = appendBytes(appendArray(b, 2), each.Key)
		}
		b = o.appendTo(b)
	}
	return b
}

func (r *request) runBatch(m *method, members []*member) {
	answer, err := r.do(m)
	results := answer.get("results")
	if err == nil && results.len() != len(members) {
		err = malformed()
	}
	if err != nil { // The batch has had all its attempts.
		for _, each := range members {
			each.err, each.mayApply, each.alone = err, r.mayApply, false
		}
		return
	}
	r.client.mu.Lock()
	r.client.checkDigest(results.at(0).get("layout"))
	r.client.mu.Unlock()
	results.each(func(result value) {
		each := members[0]
		members = members[1:]
		if each.unfit, each.mayApply = r.unfit, m.writes; result.number(kindMap) > 1 || result.get("error") == nil {
			if each.answer = result; !r.halved { // The caller gets nothing of the read before a write.
				each.answer = append(value(nil), result...) // as in value.detached
			}
		} else if each.err = parseError(result.get("error")); each.err == nil {
			each.err = malformed()
		} else {
			r.judge(each)
		}
	})
}

// judge decides what follows for a key that has failed in a batch.
func (r *request) judge(m *member) {
	code, register := m.err.Code, r.method.register
	if register && code == "conflict" || m.err.nothingApplied() && !r.appliedOnce {
		m.mayApply = false
	}
	// A register's bad_request may be about the time in the shared id, which a single write corrects.
	m.alone = troubles[code] != final || m.err.Details["batch_answer_bytes"] != nil ||
		register && code == "bad_request"
	if code == "too_many_siblings" && m.seen != nil && !m.mayApply {
		m.alone, m.seen = true, nil // the single request reads the context again
	}
}
