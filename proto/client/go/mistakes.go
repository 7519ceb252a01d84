// SPDX-License-Identifier: Apache-2.0

package shoal

// This file recognises arguments that are valid, but would not do what the caller means.

import (
	"bytes"
	"encoding/binary"
	"log"
	"time"
)

const day, year = 24 * time.Hour, 365 * 24 * time.Hour

// ttlOption is the option for a ttl that a caller has given.
func ttlOption(id option, d time.Duration) Option {
	made := duration(id, d)
	if looksLikeUnixTime(d) {
		made.fault = "takes a duration, but this looks like a Unix time; use time.Until " +
			"(0 means no expiry, but a lock must expire)"
	} else if lacksUnit(d) {
		made.fault = "is " + d.String() + ", because a bare number means nanoseconds; give a unit, as in " +
			"3600*time.Second, or round a computed time to milliseconds"
	}
	return made
}

// looksLikeUnixTime has a narrow range, so that round figures for "nearly for ever", such as 50 years, lie
// outside it. Its first condition is for a machine whose clock was never set.
func looksLikeUnixTime(d time.Duration) bool {
	unixTime := time.Since(time.Unix(0, 0))
	return d > year && d >= unixTime-day && d <= unixTime+year
}

// lacksUnit reports whether d looks like a bare number: whole minutes in milliseconds, or whole days or hours in
// seconds. A computed time, such as that of time.Until, is rarely so round. Hours count only up to a year,
// because too many computed times would pass for them.
func lacksUnit(d time.Duration) bool {
	isRound := d%60_000 == 0 || d%86_400 == 0 || (d%3600 == 0 && d <= 366*86_400)
	return isRound && d > time.Millisecond && d < time.Second && d%time.Millisecond != 0
}

// checkDropPrefix refuses a variable that should have held the Prefix of a drop.
func (r *request) checkDropPrefix(given []Option) *Error {
	if r.options.has(optPrefix) && r.options.prefix == "" {
		return badRequest("the prefix of a drop is empty; leave the option out to drop all keys")
	}
	for i := range given {
		if given[i].id == optNone && !r.options.has(optPrefix) {
			return badRequest("a drop has a zero Option and no Prefix; give a Prefix, or no such option to drop all keys")
		}
	}
	return nil
}

// warnOfContexts takes the items of a delete. It only warns, because they may be those of a put, whose values
// can be any bytes. Without a Logf it uses the standard logger, or nobody would learn of the mistake.
func (c *Client) warnOfContexts(items []Item) {
	const message = "warning: the Value of an Item looks like a causal context, but DeleteMany ignores it and " +
		"removes all values; give a context as Option: Seen(context)"
	for i := range items {
		if items[i].Option.id != optNone || !isContext(items[i].Value) || c.hasWarned.Swap(true) {
			continue
		}
		if c.messages != nil {
			c.logf(message)
		} else {
			log.Print("shoal: ", message)
		}
	}
}

// isContext reports whether the counts in data add up to its size as those of a causal context do. For
// random bytes, the chance of that is below one in a billion. The layout is that of
// proto/model/context_token.h.
func isContext(data []byte) bool {
	const tokenBytesMin, macBytes = 25, 16
	const macZerosMax = 5 // A MAC is random, and one in 30 billion has more. Packed numbers usually do.
	token := usable(data, true)
	if len(token) < tokenBytesMin || token[0] < 1 || token[0] > 3 {
		return false
	}
	size, end := int64(len(token)), int64(5) // the version, and the id of the cluster key
	if token[0] > 1 {
		end += 4 + int64(binary.LittleEndian.Uint32(token[end:])) // the counters of a data type
	}
	if end+4+macBytes < size && binary.LittleEndian.Uint16(token[end:]) == 0 {
		return false // Without a clock, it has no request ids and no timestamp either.
	}
	for _, itemBytes := range []int64{20, 16} { // the clock, and the request ids
		if end+2 > size {
			return false
		}
		end += 2 + itemBytes*int64(binary.LittleEndian.Uint16(token[end:]))
	}
	timestampBytes := size - end - macBytes
	return (timestampBytes == 0 || timestampBytes == 8) && bytes.Count(token[size-macBytes:], []byte{0}) <= macZerosMax
}
