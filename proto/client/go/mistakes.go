// SPDX-License-Identifier: Apache-2.0

package shoal

// Some arguments are valid, but probably do not do what the caller means. Correct programs may rely on
// them too, so they cause a warning and not an error.

import (
	"bytes"
	"encoding/binary"
	"log"
	"time"
)

const day = 24 * time.Hour

// warnOnce uses the standard logger if the client has no Logf, because nobody would learn of the mistake
// otherwise. The message must hold no data, because each one is kept.
func (c *Client) warnOnce(message string) {
	if _, reported := c.warnings.LoadOrStore(message, true); reported {
		return
	}
	if c.messages != nil {
		c.logf("warning: %s", message)
	} else {
		log.Print("shoal: warning: ", message)
	}
}

// warnOfOptions takes the options that a caller has given, without the defaults.
func (c *Client) warnOfOptions(given []Option) {
	var named optionSet
	emptyBefore := false
	for i := range given {
		switch each := &given[i]; each.id {
		case optTTL, optKeyTTL:
			c.warnOfTTL(each)
		case optBefore:
			emptyBefore = each.text == ""
		}
		named |= 1 << given[i].id
	}
	if emptyBefore && named&(1<<optReverse) == 0 { // In reverse, it asks for the first page.
		c.warnOnce("Before is empty, so the scan goes on to the last key; if you mean that, leave it out")
	}
}

func (c *Client) warnOfTTL(ttl *Option) {
	// The range is narrow, so that round figures for "nearly for ever", such as 50 years, lie outside it.
	if ahead := ttl.number - time.Now().UnixMilli(); ahead >= -day.Milliseconds() && ahead <= 365*day.Milliseconds() {
		c.warnOnce("a ttl looks like a Unix time, but it takes a duration, so the expiry is decades away")
	}
	if ttl.lacksUnit {
		c.warnOnce("a ttl of less than a second seems to lack its unit: 3600000 means nanoseconds; " +
			"write time.Hour, or 3600000*time.Millisecond")
	}
}

// lacksUnit reports whether d looks like whole seconds that were written as a bare number of milliseconds.
// A computed time, such as that of time.Until, is rarely so round.
func lacksUnit(d time.Duration) bool {
	return d < time.Second && d%1000 == 0 && d%time.Millisecond != 0
}

// warnOfLostPrefix notices a variable that should have held the Prefix of a drop.
func (r *request) warnOfLostPrefix(given []Option) {
	for i := range given {
		if given[i].id == optNone && !r.options.has(optPrefix) {
			r.client.warnOnce("a drop has a zero Option and no Prefix, so it deletes all keys; " +
				"if you mean that, leave the option out")
		}
	}
}

// warnOfContexts takes the items of a delete. They may be those of a put, whose values can be any bytes.
func (c *Client) warnOfContexts(items []Item) {
	for i := range items {
		if items[i].Option.id == optNone && isContext(items[i].Value) {
			c.warnOnce("the Value of an Item looks like a causal context, but DeleteMany ignores it and " +
				"removes all values; give a context as Option: Seen(context)")
			return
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
