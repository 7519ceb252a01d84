// SPDX-License-Identifier: Apache-2.0

package shoal

// This file has what a program sees of following, and makes its changes from the entries of a page.

import (
	"context"
	"time"
)

const forFollow = forAll | 1<<optPrefix | 1<<optOnOutage | 1<<optResume | 1<<optFromNow | 1<<optKeysOnly |
	1<<optPageSize

// A ChangeBatch is one result of [Bucket.Follow] or [Registers.Follow]. Apply its changes, and then save
// its cursor if you want to go on after a restart.
type ChangeBatch[T any] struct {
	_ struct{} // A literal must name its fields, so that a later release can add some.

	// Changes has the latest state of each key that has changed. It may be empty.
	Changes []T
	// Cursor lets [Resume] go on after this batch. Its bytes are opaque, and are not text. It works at
	// any node, and also in the libraries for Python and Node.js.
	Cursor []byte
	// CaughtUp says that your copy is complete after this batch.
	CaughtUp bool
	// Reset says that the batch belongs to the first copy, or to a new one because the nodes could not tell
	// what had changed. Only a follower with [FromNow] has to act on it.
	Reset bool
}

// A KeyChange is the latest state of a plain key, a counter, a set or a map. It has no causal context,
// so get the key before you write it back.
type KeyChange struct {
	_ struct{}

	Entry
	// Deleted says that the key was deleted or has expired. The change then has only its Key besides.
	Deleted bool
	// Others has the key's further types, if it was written concurrently as different types.
	Others []Type
	// Expires is when all of the key has expired, and KeyExpires is when a key with [KeyTTL] does. The
	// zero time means never.
	Expires, KeyExpires time.Time
	// Parts has the key's content once more, with the time at which each part of it expires.
	Parts []Part
}

// A Part is one value, element, field or amount of a [KeyChange].
type Part struct {
	_ struct{}

	Kind    PartKind
	Name    string    // the element, or the name of a map's field
	Value   []byte    // of a PartValue or a PartField
	Count   int64     // of a PartCounter
	Expires time.Time // the zero time means never
}

// A PartKind says what a [Part] is.
type PartKind string

// The kinds of parts. A counter has one part for each time at which some of it expires.
const (
	PartValue   PartKind = "value"   // a value of a plain key
	PartElement PartKind = "element" // an element of a set
	PartField   PartKind = "field"   // a field of a map that holds a value
	PartCounter PartKind = "counter" // an amount of a counter, which has a Name if it lies in a map
)

// A RegisterChange is the latest state of a register.
type RegisterChange struct {
	_ struct{}

	Register
	// Deleted says that the register was deleted or has expired. The change then has only its Key besides.
	Deleted bool
}

// Follow returns all keys of the bucket, and from then on each one that is written, is deleted or
// expires. Use it to keep a copy, a search index or a cache up to date:
//
//	batches := bucket.Follow(ctx)
//	for batches.Next() {
//		for _, change := range batches.Value().Changes { ... }
//	}
//	return batches.Err()
//
// Every changed key comes at least once, in its latest state. States in between may be skipped, repeats
// are common, and different keys come in no particular order. So store the changes by their key.
//
// Sometimes the nodes cannot tell what has changed, and send keys again. After such a reset, each of your
// keys that no longer exists comes as deleted, so your loop needs no code for that. To find those keys,
// the follower keeps the names of all keys in memory, unless you give it [Resume] or [FromNow].
//
// It waits for a cluster that is down, even at its start; see [OnOutage]. Without that option and
// Config.Logf, it reports a wait of more than five seconds to the standard logger. It ends with an error
// that waiting cannot cure, such as a wrong token, or when ctx ends. [Iterator.Err] then matches the
// context's error. To run only until the copy is complete, leave the loop after a batch with CaughtUp, and
// give ctx a deadline.
//
// It also takes [Prefix], [KeysOnly], [PageSize], [Timeout] and [Consistency]. It always reads from a
// majority of the owners, and refuses a level that needs more.
func (b *Bucket) Follow(ctx context.Context, opts ...Option) *Iterator[ChangeBatch[KeyChange]] {
	r, err := b.request(ctx, "Bucket.Follow", opts, forFollow|1<<optConsistency)
	return follow(r, err, opts, (*parser).keyChange, findDeletes)
}

// Follow is [Bucket.Follow] for registers, and takes the same options except for Consistency. Each change
// is as reliable as a get, and a register's version never goes back. Every write comes as a change, also
// one that only renews the expiry, and a version can come twice.
func (g *Registers) Follow(ctx context.Context, opts ...Option) *Iterator[ChangeBatch[RegisterChange]] {
	r, err := g.request(ctx, "Registers.Follow", opts, forFollow)
	r.options.put(optRegisters, 1)
	return follow(r, err, opts, (*parser).registerChange, readRegisters)
}

// Resume lets a follower go on with a copy that you have kept. cursor is that of the last [ChangeBatch]
// that you have applied. With an empty one, the follower begins anew, so you can pass this option at your
// first start too.
//
// known returns the keys that your copy has now. After a reset, the follower needs them to tell you which
// are gone. It runs inside [Iterator.Next], so do not hold a lock that it needs while you call Next. Its
// error ends the follower, and [errors.Is] finds it in [Iterator.Err]. With [FromNow], known must be nil.
//
// A cursor belongs to one cluster, bucket, prefix and kind of key. With any other, or if it is damaged, the
// follower fails with [ErrBadRequest], and the "reason" in Error.Details is "bad_cursor". Begin anew then,
// with the same known.
func Resume(cursor []byte, known func() ([]string, error)) Option {
	return Option{id: optResume, bytes: cursor, function: known}
}

// FromNow makes a follower leave out the keys that exist already, as suits a cache or a notifier. Such a
// follower must handle ChangeBatch.Reset: no keys come again, so it only says that changes may have been
// missed, and a cache must drop everything. The first batch has Reset too, and every write that begins
// after it will come. To go on from a saved cursor, give both FromNow and [Resume].
func FromNow() Option { return flag(optFromNow, true) }

// KeysOnly makes a follower leave out the values. A register's change still has its version.
func KeysOnly() Option { return flag(optKeysOnly, true) }

// PageSize makes a follower ask for at most n changes at a time, from 1 to 1,000, which is the default.
// At the end of a reset, a batch may have as many again.
func PageSize(n int) Option { return Option{id: optPageSize, number: int64(n)} }

func (p *parser) keyChange(r *request, entry value) KeyChange {
	if entry.get("deleted").bool() {
		return KeyChange{Entry: Entry{Key: p.text(entry.get("key"))}, Deleted: true}
	}
	change := KeyChange{Entry: p.entry(r, entry), Expires: entry.get("expires_ms").time(),
		KeyExpires: entry.get("key_expires_ms").time()}
	var types []Type
	addPart := func(v value) {
		if v.get("type") != nil { // Such a value only shows the items once more.
			return
		}
		part, its := partOf(v)
		if part.Expires.IsZero() || !change.Expires.IsZero() && change.Expires.Before(part.Expires) {
			part.Expires = change.Expires
		}
		if change.Parts = append(change.Parts, part); its != change.Type && !contains(types, its) {
			types = append(types, its)
		}
	}
	entry.get("values").each(addPart)
	entry.get("items").each(addPart)
	for _, each := range []Type{TypeCounter, TypeSet, TypeMap, TypePlain} { // in the order of GetTyped
		if contains(types, each) {
			change.Others = append(change.Others, each)
		}
	}
	return change
}

// partOf also returns the type of key that has such parts.
func partOf(v value) (Part, Type) {
	field, count := v.get("field"), v.get("count")
	part := Part{Name: field.text(), Value: v.get("value").bytes(), Count: count.int(),
		Expires: v.get("expires_ms").time()}
	its := TypeMap
	switch element := v.get("element"); {
	case element != nil:
		part.Kind, part.Name, its = PartElement, element.text(), TypeSet
	case count != nil && field == nil:
		part.Kind, its = PartCounter, TypeCounter
	case count != nil:
		part.Kind = PartCounter
	case field != nil:
		part.Kind = PartField
	default:
		part.Kind, its = PartValue, TypePlain
	}
	return part, its
}

func (p *parser) registerChange(r *request, entry value) RegisterChange {
	if entry.get("deleted").bool() {
		return RegisterChange{Register: Register{Key: p.text(entry.get("key"))}, Deleted: true}
	}
	return RegisterChange{Register: p.listedRegister(r, entry)}
}

// findDeletes returns a change for each of the doubtful keys that is gone.
func findDeletes(first *request, doubtful []doubt) (changes []KeyChange, _ error) {
	var unsure []string
	for _, each := range doubtful {
		if !each.isGone {
			unsure = append(unsure, each.key)
		}
	}
	present := map[string]bool{}
	if len(unsure) > 0 {
		objects, err := (&Bucket{first.bareHandle()}).GetMany(first.ctx, unsure,
			Head(), R(Majority), PR(Majority), Sloppy(false), NotFoundOK(false))
		if err != nil {
			return nil, err
		}
		for i, object := range objects {
			present[unsure[i]] = len(object.Sizes) > 0
		}
	}
	for _, each := range doubtful {
		if !present[each.key] {
			changes = append(changes, KeyChange{Entry: Entry{Key: each.key}, Deleted: true})
		}
	}
	return changes, nil
}

// readRegisters returns a change for each of the doubtful registers. Even one that has not come again may
// exist, because one of three regions may lack it. The program gets the state that is found, because its own
// may be older. No version goes back, since these gets begin after the last page has come, and end before
// the next is asked for.
func readRegisters(first *request, doubtful []doubt) (changes []RegisterChange, _ error) {
	var keys []string
	for _, each := range doubtful {
		keys = append(keys, each.key)
	}
	found, err := (&Registers{first.bareHandle()}).GetMany(first.ctx, keys)
	if err != nil {
		return nil, err
	}
	for _, register := range found {
		if !first.options.on(optReturnBody) {
			register.Value = nil
		}
		changes = append(changes, RegisterChange{Register: register, Deleted: register.Version == 0})
	}
	return changes, nil
}

// bareHandle returns the request's bucket, with the timeout as its only option.
func (r *request) bareHandle() handle {
	h := handle{client: r.client, bucket: r.bucket}
	h.defaults.put(optTimeout, r.options.numbers[optTimeout])
	return h
}

// A change is what the follower needs to know about a KeyChange or a RegisterChange.
type change interface {
	subject() (key string, deleted bool)
}

func (c KeyChange) subject() (string, bool)      { return c.Key, c.Deleted }
func (c RegisterChange) subject() (string, bool) { return c.Key, c.Deleted }
