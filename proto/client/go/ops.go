// SPDX-License-Identifier: Apache-2.0

package shoal

// This file has the parts from which a program builds a transaction: the names of registers, and the ops.

import "math/bits"

const (
	ofConditions optionSet = 1<<optIfMatch | 1<<optIfAbsent | 1<<optIfExists
	ofExpiry     optionSet = 1<<optTTL | 1<<optKeepTTL
)

// An expiry is kept apart from an op's other options, because Transact may replace it.
type expiry struct {
	set   optionSet
	ttlMS int64
}

func (o *options) expiry() expiry { return expiry{o.set & ofExpiry, o.numbers[optTTL]} }

// A Name stands for one register in [Client.Snapshot] or [Client.Transact]. [Registers.Named] makes it.
type Name struct {
	registers *Registers
	key       string
}

// Named returns the name of one of these registers, for a transaction. It makes no request.
func (g *Registers) Named(key string) Name { return Name{g, key} }

// An Op is the part of a commit that concerns one register. [OpPut], [OpAdd], [OpDelete] and [OpCheck]
// make it. They only describe the work, so a mistake in their arguments is reported by [Client.Commit].
//
// An op may have one of the conditions [IfVersion], [IfExists] and, unless it is a delete, [IfAbsent].
// It uses the [TTL] of its Registers, but not their [Timeout]. It never changes, so you can use it again.
type Op struct {
	name       Name
	fields     []byte // its change and its options, encoded, except for the expiry
	fieldCount int
	expiry     expiry
	puts       bool
	adds       bool
	ifAbsent   bool // or it needs the version 0
	subtracts  bool
	hot        bool
	writes     bool
	given      optionSet
	err        *Error
}

// OpPut is like [Registers.Put]. It takes a condition, [TTL] and [KeepTTL], and copies the value.
func OpPut(registers *Registers, key string, value []byte, opts ...Option) Op {
	change := appendBytes(appendName(nil, "put"), value)
	op := newOp("OpPut", Name{registers, key}, change, opts, ofConditions|ofExpiry)
	op.puts = true
	return op
}

// OpAdd is like [Registers.Add]. It takes a condition, [Min], [Max] and [TTL]. A sum out of bounds is a
// conflict.
//
// It needs no read before it. So on a busy register, such as a stock, it is much faster than
// [Client.Transact], which begins again after each change.
func OpAdd(registers *Registers, key string, amount int64, opts ...Option) Op {
	change := appendInt(appendName(nil, "add"), amount)
	op := newOp("OpAdd", Name{registers, key}, change, opts, ofConditions|1<<optTTL|1<<optMin|1<<optMax)
	op.adds, op.subtracts = true, amount < 0
	return op
}

// OpDelete is like [Registers.Delete]. It takes [IfVersion] or [IfExists].
func OpDelete(registers *Registers, key string, opts ...Option) Op {
	change := append(appendName(nil, "delete"), 0xc3) // true
	return newOp("OpDelete", Name{registers, key}, change, opts, ofConditions&^(1<<optIfAbsent))
}

// OpCheck requires a condition of a register that the commit does not change.
//
// Do not check a lock's [Lock.Token] as its version, because each renewal raises the version. See
// [Lock.Holder] instead.
func OpCheck(registers *Registers, key string, condition Option) Op {
	op := newOp("OpCheck", Name{registers, key}, nil, []Option{condition}, ofConditions)
	if op.err == nil && op.given == 0 {
		op.err = badRequest("OpCheck needs one of the conditions IfVersion, IfAbsent and IfExists")
	}
	return op
}

// Hot returns a copy which says that many commits share this register. It then decides the commit, and is not
// locked. Without such an op, the client takes the only [OpAdd] of a usual order for that register. Hot needs
// nodes of Shoal 1.0.
func (op Op) Hot() Op {
	op.hot = true
	return op
}

// newOp takes the change as one encoded field, or nil.
func newOp(call string, name Name, change []byte, opts []Option, allowed optionSet) Op {
	op := Op{name: name, fields: change, fieldCount: oneIf(change != nil), writes: change != nil}
	if name.registers == nil {
		return op
	}
	o := name.registers.defaults
	o.set &= allowed
	if op.given, op.err = o.apply(call, opts, allowed); op.err != nil {
		return op
	}
	if bits.OnesCount64(uint64(op.given&ofConditions)) > 1 {
		op.err = badRequest("%s takes only one of the conditions IfVersion, IfAbsent and IfExists", call)
	}
	op.ifAbsent = o.on(optIfAbsent) || o.has(optIfMatch) && !o.on(optIfMatch)
	op.expiry, o.set = o.expiry(), o.set&^ofExpiry
	encoded := o.appendTo(nil)
	_, count, headBytes := head(encoded)
	op.fields, op.fieldCount = append(op.fields, encoded[headBytes:]...), op.fieldCount+int(count)
	return op
}

// ifVersion returns a copy with this condition. The op must have none.
func (op Op) ifVersion(version uint64) Op {
	fields := op.fields[:len(op.fields):len(op.fields)] // Appending must not touch the caller's op.
	op.fields = appendInt(appendName(fields, optionNames[optIfMatch].wire), int64(version))
	op.fieldCount, op.ifAbsent = op.fieldCount+1, version == 0
	return op
}

// withExpiry returns the op as Transact sends it, whose options o are. The expiry that a put names itself wins
// over that of the call, and that wins over the TTL of its Registers. The error advises the op's option, because
// that of the call also holds for its other named registers.
func (op Op) withExpiry(o options, seen Register) (Op, *Error) {
	if !op.puts || op.given&ofExpiry != 0 {
		return op, nil
	}
	if op.expiry.set != 0 {
		o.putDefault(optTTL, op.expiry.ttlMS)
	}
	err := o.chooseExpiry("OpPut", seen.Version != 0, !seen.Expires.IsZero())
	op.expiry = o.expiry()
	return op, err
}

// register is only for an op that has passed check.
func (op *Op) register() keyName { return keyName{op.name.registers.bucket, op.name.key} }

// check says why the op cannot be part of this client's transaction.
func (op *Op) check(c *Client) *Error {
	switch g := op.name.registers; {
	case g == nil:
		return badRequest("it has no Registers")
	case g.client != c:
		return badRequest("its Registers belong to another client")
	case g.err != nil:
		return g.err
	case op.err != nil:
		return op.err
	}
	return checkSize("the key", op.name.key, keyBytesMax)
}

func (op *Op) appendTo(b []byte) []byte {
	b = appendMap(b, 2+op.fieldCount+bits.OnesCount64(uint64(op.expiry.set))+oneIf(op.hot))
	if op.hot {
		b = append(appendName(b, "hot"), 0xc3) // true
	}
	if op.expiry.set&(1<<optTTL) != 0 {
		b = appendInt(appendName(b, optionNames[optTTL].wire), op.expiry.ttlMS)
	}
	if op.expiry.set&(1<<optKeepTTL) != 0 {
		b = append(appendName(b, optionNames[optKeepTTL].wire), 0xc3) // true
	}
	b = appendBytes(appendName(b, "bucket"), op.name.registers.bucket)
	b = appendBytes(appendName(b, "key"), op.name.key)
	return append(b, op.fields...)
}
