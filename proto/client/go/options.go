// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"math/bits"
	"time"
)

// An Option changes how a call works. Each call lists the options that it takes, and fails with
// [ErrBadRequest] for any other. The zero Option does nothing.
//
// The read options are [Consistency], [N], [R], [PR], [Sloppy] and [Timeout]. The write options are
// those and [W], [PW] and [DW]; a write uses R and PR only if it reads the key first.
//
// Durations are rounded up to milliseconds. One between 0 and a millisecond is refused, because
// TTL(60), for example, would mean 60 nanoseconds. So is a ttl such as TTL(3600000), and one that looks
// like a Unix time.
type Option struct {
	id       option
	number   int64
	text     string
	bytes    []byte
	function any    // of OnOutage or Resume
	fault    string // why the value is refused
}

// Consistency chooses the quorums with one word, so it excludes [N], [R], [W], [PR] and [PW] in the
// same list of options. It replaces the quorums and the level of the bucket and the client.
func Consistency(level Level) Option { return Option{id: optConsistency, text: string(level)} }

// N sets the number of replicas from which quorums are computed. A write still goes to all owners.
func N(n int) Option { return Option{id: optN, number: int64(n)} }

// R sets how many replies a read waits for. Like [W], [PR] and [PW], it changes only its own
// part of the level that would otherwise apply. The default is [Majority].
func R(n Replicas) Option { return Option{id: optR, number: int64(n)} }

// W sets how many acknowledgements a write waits for. The default is [Majority].
func W(n Replicas) Option { return Option{id: optW, number: int64(n)} }

// PR sets how many replies to a read must come from owners, not fallbacks. The default is
// [Majority], or R if that is less.
func PR(n Replicas) Option { return Option{id: optPR, number: int64(n)} }

// PW sets how many acknowledgements must come from owners, not fallbacks. The default is
// [Majority], or W if that is less.
func PW(n Replicas) Option { return Option{id: optPW, number: int64(n)} }

// DW sets how many nodes must at least have synced a write to disk. With the default of 1, as with
// any higher number, every copy that the write waits for is synced. DW(0) waits for no sync, so a
// power cut can lose the write.
func DW(n Replicas) Option { return Option{id: optDW, number: int64(n)} }

// Sloppy says whether fallbacks may stand in for owners that are down. By default they may, but they
// count only as far as the level allows. For a sloppy quorum, choose the level [SloppyQuorum].
func Sloppy(on bool) Option { return flag(optSloppy, on) }

// LWW says whether the last write wins. Conflicts are then resolved by timestamps, so there are no
// siblings, and one of two concurrent writes is lost.
func LWW(on bool) Option { return flag(optLWW, on) }

// NotFoundOK says whether a read accepts "not found" from fallbacks. By default it needs owners.
func NotFoundOK(on bool) Option { return flag(optNotFoundOK, on) }

// Timeout limits the time for all attempts of a request, to at most a minute. An earlier deadline
// of the context wins. A call that makes many requests, such as a scan, has this time for each.
func Timeout(d time.Duration) Option { return duration(optTimeout, d) }

// Seen passes the causal context of an earlier read or write of the same key. A write then replaces
// or removes exactly the values that the context covers, and a read returns nothing older. An empty
// context covers nothing. For a write, neither does a read-only one (see [Overwrite]).
func Seen(c CausalContext) Option { return Option{id: optContext, bytes: c} }

// readOnlyMark is the byte before a context that only reads may use. No context of a node begins with it.
const readOnlyMark = 0x80

// usable returns what a read or a write may send of a context.
func usable(context []byte, reads bool) []byte {
	if len(context) < 2 || context[0] != readOnlyMark {
		return context
	} else if reads {
		return context[1:]
	}
	return nil
}

// Overwrite makes a put read the key first, and replace the values that it finds. It excludes
// [Seen]. A value that another client writes at the same time still survives as a sibling. Without
// [LWW], the overwrites and deletes of one key through one client take effect in the order of the calls,
// alone or in a batch. If the read fails, so does the put.
//
// One that waits for its turn may be left out for a later one of its kind, and succeeds with that one. Its
// causal context is then read-only: a get with it returns nothing older than the later write, but a put or
// delete with it replaces nothing. The later write is sent even if its own call is canceled meanwhile. That
// call returns at once, with an error that matches [ErrMayApply].
func Overwrite() Option { return flag(optOverwrite, true) }

// Head makes a get return the sizes of the values instead of the values.
func Head() Option { return flag(optHead, true) }

// ReturnValues makes a write return the values that the key has afterwards, and makes a scan or a
// listing return values with its keys.
func ReturnValues() Option { return flag(optReturnBody, true) }

// TTL makes the written value, or the new items of a data type, expire after d. 0 means never.
func TTL(d time.Duration) Option { return ttlOption(optTTL, d) }

// KeyTTL makes a whole counter, set or map expire d after its last change. 0 ends that.
func KeyTTL(d time.Duration) Option { return ttlOption(optKeyTTL, d) }

// ExpiresAt makes the new items of a data type expire at t. It excludes [TTL]. The zero time means
// never.
func ExpiresAt(t time.Time) Option {
	if t.IsZero() {
		return Option{id: optExpires}
	}
	return Option{id: optExpires, number: most(t.UnixMilli(), 1)}
}

// KeepTTL makes a register's new value expire when the old one would have. In [Bucket.Update], it expires with
// the last of the siblings. There, in [Registers.Modify] and in [Client.Transact], a [TTL] beside it counts only
// for a key that has no value.
func KeepTTL() Option { return flag(optKeepTTL, true) }

// RequestID names a write, so that you can repeat it with [Retry] after the call has returned. The
// id should be a new UUIDv7. The client's own repeats do not need this option.
func RequestID(id [16]byte) Option { return Option{id: optRequestID, bytes: id[:]} }

// Retry says that the same write was sent before, with the same [RequestID].
func Retry() Option { return flag(optRetry, true) }

// IfAbsent lets a register's write succeed only if the register has no value.
func IfAbsent() Option { return flag(optIfAbsent, true) }

// IfExists lets a register's write succeed only if the register has a value.
func IfExists() Option { return flag(optIfExists, true) }

// IfVersion lets a register's write succeed only if the register has this version. 0 matches an
// absent register, so you can always pass the version of a get.
func IfVersion(version uint64) Option { return Option{id: optIfMatch, number: int64(version)} }

// Min lets [Registers.Add] or [OpAdd] succeed only if the sum is at least n.
func Min(n int64) Option { return Option{id: optMin, number: n} }

// Max lets [Registers.Add] or [OpAdd] succeed only if the sum is at most n.
func Max(n int64) Option { return Option{id: optMax, number: n} }

// Prefix limits a scan, a listing, a follower or a drop to the keys that begin with prefix.
func Prefix(prefix string) Option { return Option{id: optPrefix, text: prefix} }

// After limits a scan to the keys above key, whatever its direction.
func After(key string) Option { return Option{id: optAfter, text: key} }

// Before limits a scan to the keys below key, whatever its direction.
func Before(key string) Option { return Option{id: optBefore, text: key} }

// Reverse makes a scan begin with the highest key, and a query with its last result.
func Reverse() Option { return flag(optReverse, true) }

// Limit ends a scan or a listing after n keys. n must be at least 1.
func Limit(n int) Option { return Option{id: optLimit, number: int64(n)} }

// OnOutage gives a watch or a follower a function that gets the error with which an outage begins, and
// nil at its end. It runs inside [Iterator.Next], which keeps trying in between.
func OnOutage(report func(error)) Option { return Option{id: optOnOutage, function: report} }

func flag(id option, on bool) Option {
	if on {
		return Option{id: id, number: 1}
	}
	return Option{id: id}
}

// duration marks a time below a millisecond as wrong, because its unit was probably forgotten.
func duration(id option, d time.Duration) Option {
	if d != 0 && d < time.Millisecond {
		return Option{id: id, number: -1, text: d.String()}
	}
	return Option{id: id, number: ceilMS(d)}
}

type option uint8

const (
	optNone option = iota
	optN           // The quorums come first.
	optR
	optW
	optPR
	optPW
	optDW
	optSloppy // The flags follow.
	optLWW
	optNotFoundOK
	optReturnBody
	optHead
	optOverwrite
	optRetry
	optKeepTTL
	optIfAbsent
	optIfExists
	optReverse
	optRegisters
	optTyped
	optClock
	optRegions
	optFromNow
	optKeysOnly
	optTimeout // Then come the numbers that cannot be negative.
	optTTL
	optKeyTTL
	optExpires
	optIfMatch
	optLimit
	optDeadline
	optSent
	optAfterUS
	optWait
	optVersion
	optExpiredCalls
	optMin
	optMax
	optPageSize
	optConsistency
	optContext // The rest has no number.
	optRequestID
	optCursor
	optPrefix
	optAfter
	optBefore
	optToken
	optQuery
	optOnOutage
	optResume
	optWhere // These become members of optQuery.
	optOrderBy
	optAtLeast
	optAbove
	optAtMost
	optBelow
	optStartsWith
	optionCount
)

// optionNames has each option's name in the protocol, and the function that makes it.
var optionNames = [optionCount]struct{ wire, function string }{
	optN: {"n", "N"}, optR: {"r", "R"}, optW: {"w", "W"}, optPR: {"pr", "PR"}, optPW: {"pw", "PW"},
	optDW: {"dw", "DW"}, optSloppy: {"sloppy", "Sloppy"}, optLWW: {"lww", "LWW"},
	optNotFoundOK: {"notfound_ok", "NotFoundOK"}, optReturnBody: {"return_body", "ReturnValues"},
	optHead: {"head", "Head"}, optOverwrite: {"overwrite", "Overwrite"}, optRetry: {"retry", "Retry"},
	optKeepTTL: {"keep_ttl", "KeepTTL"}, optIfAbsent: {"if_absent", "IfAbsent"},
	optIfExists: {"if_exists", "IfExists"}, optReverse: {"reverse", "Reverse"},
	optTimeout: {"timeout_ms", "Timeout"}, optTTL: {"ttl_ms", "TTL"}, optKeyTTL: {"key_ttl_ms", "KeyTTL"},
	optExpires: {"expires_ms", "ExpiresAt"}, optIfMatch: {"if_match", "IfVersion"},
	optLimit: {"limit", "Limit"}, optMin: {"min", "Min"}, optMax: {"max", "Max"},
	optConsistency: {"consistency", "Consistency"}, optContext: {"context", "Seen"},
	optRequestID: {"request_id", "RequestID"}, optPrefix: {"prefix", "Prefix"},
	optAfter: {"after", "After"}, optBefore: {"before", "Before"}, optOnOutage: {"", "OnOutage"},
	optRegisters: {wire: "registers"}, optTyped: {wire: "typed"}, optClock: {wire: "clock"},
	optRegions: {wire: "regions"}, optDeadline: {wire: "deadline_ms"}, optSent: {wire: "sent_ms"},
	optAfterUS: {wire: "after_us"}, optWait: {wire: "wait_ms"}, optVersion: {wire: "version"},
	optCursor: {"cursor", "Cursor"}, optToken: {wire: "token"}, optExpiredCalls: {wire: "expired_calls"},
	optQuery: {wire: "query"}, optWhere: {"where", "Where"}, optOrderBy: {"order_by", "OrderBy"},
	optAtLeast: {"at_least", "AtLeast"}, optAbove: {"above", "Above"}, optAtMost: {"at_most", "AtMost"},
	optBelow: {"below", "Below"}, optStartsWith: {"starts_with", "StartsWith"},
	optResume: {"", "Resume"}, optFromNow: {"", "FromNow"}, optKeysOnly: {"", "KeysOnly"},
	optPageSize: {"", "PageSize"},
}

// An optionSet has one bit for each option.
type optionSet uint64

const (
	// The quorums that a level replaces.
	ofLevel    optionSet = 1<<optN | 1<<optR | 1<<optW | 1<<optPR | 1<<optPW
	forAll     optionSet = 1 << optTimeout
	forRead              = forAll | 1<<optConsistency | 1<<optN | 1<<optR | 1<<optPR | 1<<optSloppy
	ofWrite    optionSet = 1<<optW | 1<<optPW | 1<<optDW
	ofRepeat   optionSet = 1<<optRequestID | 1<<optRetry
	forGet               = forRead | 1<<optLWW | 1<<optNotFoundOK
	forDelete            = forRead | ofWrite | 1<<optLWW | 1<<optReturnBody
	forPut               = forDelete | 1<<optTTL | 1<<optOverwrite
	forChange            = forRead | ofWrite | 1<<optTTL | 1<<optKeyTTL | 1<<optExpires
	forPage              = forAll | 1<<optConsistency | 1<<optR | 1<<optPrefix
	ofListing  optionSet = 1<<optLimit | 1<<optReturnBody
	forScan              = forPage | ofListing | 1<<optAfter | 1<<optBefore | 1<<optReverse | 1<<optCursor | ofQuery
	forHandles           = (forGet | forPut | 1<<optKeyTTL) &^ (1 << optReturnBody)
)

// options holds the options of one request.
type options struct {
	set                          optionSet
	numbers                      [optContext]int64
	id                           [16]byte
	context, cursor              []byte
	prefix, after, before, token string
	query                        string
	onOutage                     func(error)
}

func (o *options) has(id option) bool        { return o.set&(1<<id) != 0 }
func (o *options) on(id option) bool         { return o.has(id) && o.numbers[id] != 0 }
func (o *options) quorum(id option) Replicas { return Replicas(o.numbers[id]) }
func (o *options) remove(id option)          { o.set &^= 1 << id }

func (o *options) put(id option, number int64) {
	o.set |= 1 << id
	o.numbers[id] = number
}

func (o *options) putDefault(id option, number int64) {
	if !o.has(id) {
		o.put(id, number)
	}
}

func (o *options) putContext(context []byte) {
	o.set |= 1 << optContext
	o.context = context
}

func (o *options) putID(id [16]byte) {
	o.set |= 1 << optRequestID
	o.id = id
}

// coversNothing reports whether the options have an empty context. Such a context is not sent,
// because a node would take its absence as "remove whatever you find".
func (o *options) coversNothing() bool { return o.has(optContext) && len(o.context) == 0 }

// apply lays the options of a call over those of its bucket, or those of a bucket over those of
// the client. It returns the ones that were given.
func (o *options) apply(call string, given []Option, allowed optionSet) (own optionSet, err *Error) {
	for i := range given {
		each := &given[i]
		if each.id == optNone {
			continue
		}
		if allowed&(1<<each.id) == 0 {
			return 0, badRequest("%s does not take the option %s", call, optionNames[each.id].function)
		}
		if err := o.store(each); err != nil {
			return 0, err
		}
		own |= 1 << each.id
	}
	if own&(1<<optConsistency) != 0 {
		if own&ofLevel != 0 {
			return 0, badRequest("Consistency and the options N, R, W, PR and PW exclude each other")
		}
		o.set &^= ofLevel
	}
	if own&(1<<optContext) != 0 {
		if own&(1<<optOverwrite) != 0 {
			return 0, badRequest("Overwrite and Seen exclude each other")
		}
		o.remove(optOverwrite)
		o.context = usable(o.context, allowed&ofWrite == 0)
	}
	if own&(1<<optBefore) != 0 && o.before == "" && own&(1<<optReverse) == 0 { // In reverse, it asks for the first page.
		return 0, badRequest("Before is empty; give a key, or leave it out for no upper bound")
	}
	if own&(1<<optExpires|1<<optKeepTTL) != 0 && own&(1<<optTTL) == 0 {
		o.remove(optTTL)
	}
	if o.set |= own; o.has(optRetry) && !o.has(optRequestID) {
		return 0, badRequest("Retry needs RequestID")
	}
	return own, nil
}

func (o *options) store(given *Option) (err *Error) {
	name, number := optionNames[given.id].function, given.number
	switch id := given.id; {
	case given.fault != "":
		return badRequest("%s %s", name, given.fault)
	case id == optN && (number < 1 || number > 255):
		return badRequest("N takes a number from 1 to the number of replicas, not %d", number)
	case id > optN && id <= optDW:
		o.numbers[id], err = number, checkQuorum(id, Replicas(number))
	case id >= optTimeout && id <= optKeyTTL && number < 0:
		return badRequest("%s must be at least a millisecond, not %s; give a unit, as in 60*time.Second",
			name, given.text)
	case id == optLimit && number < 1:
		return badRequest("Limit must be at least 1, not %d; leave the option out to get all keys", number)
	case id == optTimeout && (number < 1 || number > timeoutMax.Milliseconds()):
		return badRequest("a timeout must be above 0 and at most a minute")
	case id >= optTimeout && id < optMin && number < 0:
		return badRequest("the option %s is out of range", name)
	case id >= optPrefix && id <= optBefore && len(given.text) > keyBytesMax:
		return badRequest("%s has %d bytes; it may have %d", name, len(given.text), keyBytesMax)
	case id == optContext && len(given.bytes) > contextBytesMax:
		return badRequest("Seen has %d bytes, which is more than any causal context", len(given.bytes))
	case id == optConsistency:
		o.numbers[id], err = levelIndex(given.text)
	case id < optContext:
		o.numbers[id] = number
	case id == optContext:
		o.context = given.bytes
	case id == optRequestID:
		copy(o.id[:], given.bytes)
	case id == optCursor:
		o.cursor = []byte(given.text)
	case id == optPrefix:
		o.prefix = given.text
	case id == optAfter:
		o.after = given.text
	case id == optBefore:
		o.before = given.text
	case id == optOnOutage:
		o.onOutage = given.function.(func(error))
	}
	return err
}

// checkQuorum is not left to the nodes, whose message would suggest the protocol's words.
func checkQuorum(id option, q Replicas) *Error {
	lowest, last, constants := Replicas(0), AllReplicas, "Majority or AllReplicas"
	if id == optR || id == optW {
		lowest, last, constants = 1, EachMajority, "Majority, AllReplicas, GlobalMajority or EachMajority"
	}
	if q >= lowest && q <= 255 || q < 0 && q >= last {
		return nil
	}
	return badRequest("%s takes a number from %d to the number of replicas, or one of the constants %s",
		optionNames[id].function, lowest, constants)
}

func (o *options) appendTo(b []byte) []byte {
	set := uint64(o.set &^ (1 << optOnOutage))
	if o.coversNothing() {
		set &^= 1 << optContext
	}
	for b = appendMap(b, bits.OnesCount64(set)); set != 0; set &= set - 1 {
		id := option(bits.TrailingZeros64(set))
		b = appendName(b, optionNames[id].wire)
		switch {
		case id <= optDW && o.numbers[id] < 0:
			b = appendName(b, quorumWords[-1-o.numbers[id]])
		case id >= optSloppy && id < optTimeout:
			b = append(b, 0xc2|byte(o.numbers[id]))
		case id < optConsistency:
			b = appendInt(b, o.numbers[id])
		case id == optConsistency:
			b = appendName(b, string(levels[o.numbers[id]].name))
		case id == optContext:
			b = appendBytes(b, o.context)
		case id == optRequestID:
			b = appendBytes(b, o.id[:])
		case id == optCursor:
			b = appendBytes(b, o.cursor)
		default:
			b = appendBytes(b, [...]string{o.prefix, o.after, o.before, o.token, o.query}[id-optPrefix])
		}
	}
	return b
}
