// SPDX-License-Identifier: Apache-2.0

package shoal

// This file has as much of MessagePack as the protocol needs. An answer is checked once, by a
// framer, and is then read in place.

import (
	"encoding/binary"
	"errors"
	"math"
	"time"
)

const (
	answerBytesMax  = 32 << 20
	answerValuesMax = 1 << 19
)

var (
	errNotRPC    = errors.New("answered something that is not MessagePack-RPC")
	errOversized = errors.New("sent an answer that exceeds the limits of the protocol")
)

type kind uint8

const (
	kindNone kind = iota // there is no value, or its head is incomplete
	kindInvalid
	kindNil
	kindBool
	kindInt
	kindBytes // bin or str
	kindOther // a float or an extension, which a later release might send
	kindArray
	kindMap
)

// formats describes the type bytes from 0xc0 to 0xdf. A number of width bytes follows each.
var formats = [32]struct {
	kind         kind
	width, extra uint8
}{
	{kindNil, 0, 0}, {kindInvalid, 0, 0}, {kindBool, 0, 0}, {kindBool, 0, 1},
	{kindBytes, 1, 0}, {kindBytes, 2, 0}, {kindBytes, 4, 0},
	{kindOther, 1, 1}, {kindOther, 2, 1}, {kindOther, 4, 1}, {kindOther, 0, 4}, {kindOther, 0, 8},
	{kindInt, 1, 0}, {kindInt, 2, 0}, {kindInt, 4, 0}, {kindInt, 8, 0},
	{kindInt, 1, 0}, {kindInt, 2, 0}, {kindInt, 4, 0}, {kindInt, 8, 0},
	{kindOther, 0, 2}, {kindOther, 0, 3}, {kindOther, 0, 5}, {kindOther, 0, 9}, {kindOther, 0, 17},
	{kindBytes, 1, 0}, {kindBytes, 2, 0}, {kindBytes, 4, 0},
	{kindArray, 2, 0}, {kindArray, 4, 0}, {kindMap, 2, 0}, {kindMap, 4, 0},
}

// head decodes the beginning of a value, which has size bytes. n is the value itself, or the number
// of its bytes, elements or pairs.
func head(b []byte) (k kind, n uint64, size int) {
	if len(b) == 0 {
		return kindNone, 0, 0
	}
	t := b[0]
	switch {
	case t < 0x80 || t >= 0xe0:
		return kindInt, uint64(int8(t)), 1
	case t < 0x90:
		return kindMap, uint64(t & 15), 1
	case t < 0xa0:
		return kindArray, uint64(t & 15), 1
	case t < 0xc0:
		return kindBytes, uint64(t & 31), 1
	}
	format := formats[t-0xc0]
	size = 1 + int(format.width)
	if len(b) < size {
		return kindNone, 0, 0
	}
	for _, each := range b[1:size] {
		n = n<<8 | uint64(each)
	}
	if t >= 0xd0 && t <= 0xd3 {
		unused := 64 - 8*format.width
		n = uint64(int64(n<<unused) >> unused)
	}
	return format.kind, n + uint64(format.extra), size
}

// A framer finds the end of a message that arrives in pieces. It looks at each byte only once.
type framer struct {
	at           int    // where the next value begins
	seen, nested uint64 // the values that were passed, and those that arrays and maps have announced
}

// next returns the size of the message at the beginning of b, or 0 if it is still incomplete.
func (f *framer) next(b []byte) (int, error) {
	for f.seen <= f.nested && f.at < len(b) {
		k, n, size := head(b[f.at:])
		end := uint64(f.at + size)
		switch k {
		case kindNone:
			return 0, nil
		case kindInvalid:
			return 0, errNotRPC
		case kindBytes, kindOther:
			end += n
		case kindArray:
			f.nested += n
		case kindMap:
			f.nested += 2 * n
		}
		if f.seen == 0 && (k != kindArray || n != 4) {
			return 0, errNotRPC
		}
		if end > answerBytesMax || f.nested > answerValuesMax {
			return 0, errOversized
		}
		f.at = int(end)
		f.seen++
	}
	if f.seen <= f.nested || f.at > len(b) {
		return 0, nil
	}
	size := f.at
	*f = framer{}
	return size, nil
}

// A value is the rest of a message that a framer has accepted, from the beginning of one of its
// values. Nil stands for a value that is missing. The methods treat another type as missing too.
type value []byte

func (v value) kind() kind {
	k, _, _ := head(v)
	return k
}

// skip returns what follows v.
func (v value) skip() value {
	for left := uint64(1); left > 0 && len(v) > 0; left-- {
		if t := v[0]; t < 0x80 { // Small numbers and names are most of an answer, so they save a call.
			v = v[1:]
			continue
		} else if t>>5 == 5 {
			v = v[1+t&31:]
			continue
		}
		k, n, size := head(v)
		v = v[size:]
		switch k {
		case kindBytes, kindOther:
			v = v[n:]
		case kindArray:
			left += n
		case kindMap:
			left += 2 * n
		}
	}
	return v
}

// detached returns a copy of the first value alone. Results point into their message, so without a
// copy, a program that keeps one result would keep its whole batch or page in memory.
func (v value) detached() value { return append(value(nil), v[:len(v)-len(v.skip())]...) }

func (v value) number(want kind) uint64 {
	if k, n, _ := head(v); k == want {
		return n
	}
	return 0
}

func (v value) int() int64   { return int64(v.number(kindInt)) }
func (v value) bool() bool   { return v.number(kindBool) == 1 }
func (v value) len() int     { return int(v.number(kindArray)) }
func (v value) text() string { return string(v.bytes()) }

// bytes returns a part of the message. Appending to it cannot overwrite the rest.
func (v value) bytes() []byte {
	if len(v) > 0 && v[0]>>5 == 5 {
		end := 1 + int(v[0]&31)
		return v[1:end:end]
	}
	if k, n, size := head(v); k == kindBytes {
		end := size + int(n)
		return v[size:end:end]
	}
	return nil
}

// time reads Unix milliseconds.
func (v value) time() time.Time {
	if v.int() == 0 {
		return time.Time{}
	}
	return time.UnixMilli(v.int())
}

// at returns an element of an array.
func (v value) at(index int) value {
	k, n, size := head(v)
	if k != kindArray || uint64(index) >= n {
		return nil
	}
	for v = v[size:]; index > 0; index-- {
		v = v.skip()
	}
	return v
}

// get returns the value that a map has for name.
func (v value) get(name string) value {
	k, n, size := head(v)
	for v = v[size:]; k == kindMap && n > 0; n-- {
		found := string(v.bytes()) == name
		if v = v.skip(); found {
			return v
		}
		if n > 1 {
			v = v.skip()
		}
	}
	return nil
}

// each visits the elements of an array. Each of them ends where the next one begins.
func (v value) each(visit func(value)) {
	k, n, size := head(v)
	for v = v[size:]; k == kindArray && n > 0; n-- {
		rest := v.skip()
		visit(v[:len(v)-len(rest)])
		v = rest
	}
}

// pairs visits the keys and values of a map.
func (v value) pairs(visit func(name []byte, v value)) {
	k, n, size := head(v)
	for v = v[size:]; k == kindMap && n > 0; n-- {
		content := v.skip()
		if visit(v.bytes(), content); n > 1 { // The last value may be all results of a batch.
			v = content.skip()
		}
	}
}

func (v value) texts() (all []string) {
	v.each(func(each value) { all = append(all, each.text()) })
	return all
}

// A parser reads the values that an answer must have, and remembers whether one was missing.
type parser struct{ failed bool }

func (p *parser) need(v value, k kind) value {
	if v.kind() != k {
		p.failed = true
	}
	return v
}

func (p *parser) int(v value) int64    { return p.need(v, kindInt).int() }
func (p *parser) bytes(v value) []byte { return p.need(v, kindBytes).bytes() }
func (p *parser) text(v value) string  { return string(p.bytes(v)) }

// each stops at the first failure, so that tiny elements cannot turn into many large results.
func (p *parser) each(v value, visit func(value)) {
	p.need(v, kindArray).each(func(each value) {
		if !p.failed {
			visit(each)
		}
	})
}

func (p *parser) values(v value) (all [][]byte) {
	p.each(v, func(each value) { all = append(all, p.bytes(each)) })
	return all
}

func appendInt(b []byte, n int64) []byte {
	switch {
	case n >= -32 && n < 0x80:
		return append(b, byte(n))
	case n < 0:
		return binary.BigEndian.AppendUint64(append(b, 0xd3), uint64(n))
	case n <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(b, 0xcd), uint16(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(b, 0xce), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(b, 0xcf), uint64(n))
}

// appendName appends a str of less than 32 bytes.
func appendName(b []byte, name string) []byte {
	return append(append(b, 0xa0|byte(len(name))), name...)
}

func appendBytes[T ~string | ~[]byte](b []byte, content T) []byte {
	if len(content) <= math.MaxUint8 {
		b = append(b, 0xc4, byte(len(content)))
	} else {
		b = binary.BigEndian.AppendUint32(append(b, 0xc6), uint32(len(content)))
	}
	return append(b, content...)
}

func appendArray(b []byte, count int) []byte {
	if count < 16 {
		return append(b, 0x90|byte(count))
	}
	return binary.BigEndian.AppendUint32(append(b, 0xdd), uint32(count))
}

func appendMap(b []byte, count int) []byte {
	if count < 16 {
		return append(b, 0x80|byte(count))
	}
	return binary.BigEndian.AppendUint32(append(b, 0xdf), uint32(count))
}
