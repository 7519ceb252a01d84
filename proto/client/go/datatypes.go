// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"time"
)

const changeItemsMax = 8192

// A Type says what a key holds. It is empty if the key does not exist.
type Type string

// The types of keys. Concurrent changes of a counter, a set or a map merge by themselves.
const (
	TypePlain   Type = "plain"
	TypeCounter Type = "counter"
	TypeSet     Type = "set"
	TypeMap     Type = "map"
)

// Content is what a key holds. Its Type says which of the other fields are in use.
type Content struct {
	Type     Type
	Values   [][]byte          // of a plain key
	Count    int64             // of a counter
	Elements []string          // of a set, sorted
	Fields   map[string][]byte // of a map: the fields that hold a value
	Counters map[string]int64  // of a map: the fields that hold a counter
}

// Typed is the state of a key of any type.
type Typed struct {
	Content
	// Context lets a change remove exactly the items that this read has seen.
	Context CausalContext
	// Others has the key's further types, if it was written concurrently as different types.
	Others []Type
	// Expires is when the last part of a counter expires, and KeyExpires is when a key with
	// [KeyTTL] does. The zero time means never.
	Expires, KeyExpires time.Time
	// ItemExpires has the elements or fields that expire.
	ItemExpires map[string]time.Time
	Replies     Replies
}

// A SetChange adds and removes elements in one step.
type SetChange struct {
	Add, Remove []string
}

// A MapChange changes fields in one step. A field that is both removed and added to begins at 0.
type MapChange struct {
	Set    map[string][]byte // gives these fields a value
	Add    map[string]int64  // adds to the counters in these fields
	Remove []string
}

// Changed is the result of a change of a set or a map.
type Changed struct {
	// Size is the number of elements or fields that the key has now.
	Size int
	// Counters has the new values of the fields to which a MapChange has added.
	Counters map[string]int64
	Replies  Replies
}

// GetTyped reads a counter, a set, a map, or the values of a plain key. An empty set or map counts
// as a key that does not exist.
//
// It takes the read options, [NotFoundOK] and [Seen].
func (b *Bucket) GetTyped(ctx context.Context, key string, opts ...Option) (Typed, error) {
	r, err := b.keyRequest(ctx, "Bucket.GetTyped", key, opts, forRead|1<<optNotFoundOK|1<<optContext)
	if err != nil {
		return Typed{}, r.finish(err)
	}
	r.options.put(optTyped, 1)
	answer, err := r.do(methodGet)
	typed, err := parse(r, answer, err, (*parser).typed)
	return typed, r.finish(err)
}

// Add adds amount to a counter, and returns its value, which may lack concurrent increments.
//
// The client never repeats an increment that may have been stored, because it could count twice.
// So after an error that matches [ErrMayApply], it has counted once or not at all. [Registers.Add]
// counts exactly, but needs a majority of the owners.
//
// It takes the write options, [TTL], [ExpiresAt] and [KeyTTL].
func (b *Bucket) Add(ctx context.Context, key string, amount int64, opts ...Option) (int64, error) {
	r, err := b.keyRequest(ctx, "Bucket.Add", key, opts, forChange)
	if err != nil {
		return 0, r.finish(err)
	}
	r.increments = true
	answer, err := r.change(TypeCounter, 1, appendInt(appendName(nil, "add"), amount), nil)
	count, err := parse(r, answer, err, func(p *parser, _ *request, v value) int64 { return p.int(v.get("value")) })
	return count, r.finish(err)
}

// ChangeSet changes a set. A remove takes an element only as far as it was seen: by the read that
// you pass with [Seen], or else by a read that ChangeSet makes. So a concurrent add wins.
//
// It also takes the write options, [TTL], [ExpiresAt], [KeyTTL], [RequestID] and [Retry].
func (b *Bucket) ChangeSet(ctx context.Context, key string, change SetChange, opts ...Option) (Changed, error) {
	r, err := b.keyRequest(ctx, "Bucket.ChangeSet", key, opts, forChange|ofRepeat|1<<optContext)
	if err == nil {
		err = checkItems(len(change.Add), len(change.Remove))
	}
	if err != nil {
		return Changed{}, r.finish(err)
	}
	answer, err := r.change(TypeSet, 1, appendNames(nil, "add", change.Add), change.Remove)
	changed, err := parse(r, answer, err, (*parser).changed)
	return changed, r.finish(err)
}

// ChangeMap changes a map. It removes like [Bucket.ChangeSet], and takes the same options. A change
// that adds to a counter is an increment: see [Bucket.Add]. It cannot have [Retry].
func (b *Bucket) ChangeMap(ctx context.Context, key string, change MapChange, opts ...Option) (Changed, error) {
	r, err := b.keyRequest(ctx, "Bucket.ChangeMap", key, opts, forChange|ofRepeat|1<<optContext)
	if r.increments = len(change.Add) > 0; err == nil && r.increments && r.options.has(optRetry) {
		err = badRequest("Retry excludes a change with Add: the increment would count twice")
	}
	if err == nil {
		err = checkItems(len(change.Set), len(change.Add), len(change.Remove))
	}
	if err != nil {
		return Changed{}, r.finish(err)
	}
	parts := appendMap(appendName(nil, "set"), len(change.Set))
	for name, content := range change.Set {
		parts = appendBytes(appendBytes(parts, name), content)
	}
	parts = appendMap(appendName(parts, "add"), len(change.Add))
	for name, amount := range change.Add {
		parts = appendInt(appendBytes(parts, name), amount)
	}
	answer, err := r.change(TypeMap, 2, parts, change.Remove)
	changed, err := parse(r, answer, err, (*parser).changed)
	return changed, r.finish(err)
}

func checkItems(counts ...int) *Error {
	for _, count := range counts {
		if count > changeItemsMax {
			return newError("too_large", "a set or map may have 4096 items, and a change may name %d", changeItemsMax)
		}
	}
	return nil
}

func appendNames(b []byte, part string, names []string) []byte {
	b = appendArray(appendName(b, part), len(names))
	for _, name := range names {
		b = appendBytes(b, name)
	}
	return b
}

// change sends a change whose map has count encoded parts, and the names to remove.
func (r *request) change(t Type, count int, parts []byte, remove []string) (value, *Error) {
	if len(remove) > 0 && !r.options.has(optContext) {
		seen, err := r.beforeWrite(0).get()
		if err != nil {
			return nil, err
		}
		r.options.putContext(seen.Context)
	}
	if r.hasRead(); len(remove) > 0 && !r.options.coversNothing() {
		count, parts = count+1, appendNames(parts, "remove", remove)
	}
	if len(parts)+len(r.options.context) > valueBytesMax {
		return nil, newError("too_large", "the change has %d bytes, but a set or map may have 256 KiB", len(parts))
	}
	// The map goes as bytes, because a request may have only 256 MessagePack values.
	r.more, r.moreCount = appendBytes(appendName(nil, string(t)), append(appendMap(nil, count), parts...)), 2
	answer, err := r.do(methodChange)
	if err != nil && r.increments && r.mayApply && err.Code == "unreachable" {
		err = &Error{Code: "unknown", Message: "the increment may have counted: " + err.Message, cause: err.cause}
	}
	return answer, err
}

// named reads an array of pairs of a name and its content. It returns nil if there are none.
func named[T any](p *parser, pairs value, read func(value) T) (all map[string]T) {
	if pairs.len() > 0 {
		all = map[string]T{}
		p.each(pairs, func(pair value) { all[p.text(pair.at(0))] = read(pair.at(1)) })
	}
	return all
}

func (p *parser) changed(r *request, answer value) Changed {
	return Changed{Size: int(p.int(answer.get("size"))), Counters: named(p, answer.get("counters"), p.int),
		Replies: r.replies(answer.get("acks"))}
}

func (p *parser) typed(r *request, answer value) Typed {
	typed := Typed{Context: answer.get("context").bytes(), Replies: r.replies(answer.get("answers")),
		Expires: answer.get("expires_ms").time(), KeyExpires: answer.get("key_expires_ms").time(),
		ItemExpires: named(p, answer.get("expiry"), value.time)}
	typed.Type, typed.Values = Type(answer.get("type").text()), p.values(answer.get("values"))
	switch typed.Type {
	case TypeCounter:
		typed.Count = p.int(answer.get("value"))
	case TypeSet:
		p.each(answer.get("elements"), func(each value) { typed.Elements = append(typed.Elements, p.text(each)) })
	case TypeMap:
		typed.Fields, typed.Counters = named(p, answer.get("fields"), p.bytes), named(p, answer.get("counters"), p.int)
	}
	answer.get("others").each(func(each value) { typed.Others = append(typed.Others, Type(each.text())) })
	return typed
}
