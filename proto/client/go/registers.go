// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"errors"
	"strings"
	"time"
)

const (
	forRegisterWrite = forAll | 1<<optIfMatch | 1<<optIfExists
	forRegisterPut   = forRegisterWrite | 1<<optIfAbsent | 1<<optTTL | 1<<optKeepTTL
)

// Registers gives access to the registers of one bucket. A register is a key with one value and a
// version, apart from the plain key of the same name. Its reads and writes are linearizable, so they
// need a majority of its owners, and take no levels or quorums. Registers is safe for any number of
// goroutines.
//
// A write may have one of the conditions [IfVersion], [IfExists] and, for a put or an add,
// [IfAbsent]. It fails with [ErrConflict] if that does not hold. A write takes effect at most once,
// however often the client repeats it. Every call takes [Timeout], and single writes take
// [RequestID] and [Retry].
//
// To change several registers together, use [Client.Commit] or [Client.Transact].
type Registers struct{ handle }

// Registers returns the registers of a bucket. It makes no request. The options are the defaults
// for all calls to which they apply, and may be [Timeout] and [TTL].
func (c *Client) Registers(bucket string, opts ...Option) *Registers {
	return &Registers{c.newHandle("Client.Registers", bucket, opts, forAll, forAll|1<<optTTL)}
}

// A Register is the state of one register.
type Register struct {
	Key   string
	Value []byte
	// Version grows with each write. It is 0 if the register does not exist.
	Version uint64
	// Expires is the zero time if the value never expires.
	Expires time.Time
	// Unsettled is always false, because a listing fails rather than guess. It stays for programs that
	// read it.
	Unsettled bool
}

// DeleteRegister is what the function of [Registers.Modify] returns as its error to delete the
// register. No call fails with it.
var DeleteRegister = errors.New("shoal: delete this register")

// Get reads a register. One that does not exist is no error: its Version is 0.
func (g *Registers) Get(ctx context.Context, key string, opts ...Option) (Register, error) {
	r, err := g.keyRequest(ctx, "Registers.Get", key, opts, forAll)
	if err != nil {
		return Register{}, r.finish(err)
	}
	register, err := r.getRegister()
	return register, r.finish(err)
}

// Put stores a value, and returns its version. Without [TTL] or [KeepTTL], the new value never
// expires, even if the old one did.
func (g *Registers) Put(ctx context.Context, key string, value []byte, opts ...Option) (version uint64, _ error) {
	r, err := g.keyRequest(ctx, "Registers.Put", key, opts, forRegisterPut|ofRepeat)
	if r.value = value; err == nil {
		version, err = r.writeRegister(methodRegPut)
	}
	return version, r.finish(err)
}

// Delete removes the value, and returns the version of that write. Without a condition, it also
// succeeds if there is no value.
func (g *Registers) Delete(ctx context.Context, key string, opts ...Option) (version uint64, _ error) {
	r, err := g.keyRequest(ctx, "Registers.Delete", key, opts, forRegisterWrite|ofRepeat)
	if err == nil {
		version, err = r.writeRegister(methodRegDelete)
	}
	return version, r.finish(err)
}

// Touch makes the value expire ttl from now, or never if ttl is 0, and returns its new version. It
// fails with [ErrConflict] if the register does not exist.
func (g *Registers) Touch(ctx context.Context, key string, ttl time.Duration, opts ...Option) (version uint64, _ error) {
	r, err := g.keyRequest(ctx, "Registers.Touch", key, opts, forRegisterWrite|ofRepeat)
	if err == nil {
		_, err = r.options.apply("Registers.Touch", []Option{TTL(ttl)}, 1<<optTTL)
	}
	if err == nil {
		version, err = r.writeRegister(methodRegTouch)
	}
	return version, r.finish(err)
}

// Add adds amount to a value that consists of decimal digits. A register that does not exist counts
// as 0, and [TTL] applies only in that case. Add fails with [ErrConflict] if the sum would be below
// [Min] or above [Max].
func (g *Registers) Add(ctx context.Context, key string, amount int64, opts ...Option) (sum int64, version uint64, _ error) {
	r, err := g.keyRequest(ctx, "Registers.Add", key, opts, forRegisterPut&^(1<<optKeepTTL)|ofRepeat|1<<optMin|1<<optMax)
	if err != nil {
		return 0, 0, r.finish(err)
	}
	r.more, r.moreCount = appendInt(nil, amount), 1
	answer, err := r.doRegisterWrite(methodRegAdd)
	both, err := parse(r, answer, err, func(p *parser, _ *request, v value) [2]int64 {
		return [2]int64{p.int(v.get("value")), p.int(v.get("version"))}
	})
	return both[0], uint64(both[1]), r.finish(err)
}

// Modify replaces the value of a register with what change makes of its present state. It returns
// the new value and its version. If somebody else writes in between, it reads again and calls change
// again, so exactly one of the results is stored. The timeout covers all rounds.
//
// If change returns [DeleteRegister], the register is deleted. Any other error ends the call, and is
// returned as it is; no round has written anything then. If it returns nil, nil, Modify fails with
// [ErrBadRequest]; an empty value is []byte{}. So does a write that change itself makes to this register,
// in its own goroutine.
//
// Modify takes [TTL] and [KeepTTL]. It needs one of them, or the TTL of these Registers, to replace a value
// that expires. As in Put, KeepTTL displaces the TTL of these Registers, also for an absent register.
func (g *Registers) Modify(ctx context.Context, key string, change func(Register) ([]byte, error),
	opts ...Option) (Register, error) {
	whole, err := g.keyRequest(ctx, "Registers.Modify", key, opts, forAll|1<<optTTL|1<<optKeepTTL)
	if err == nil && change == nil {
		err = badRequest("the change function of Modify is nil")
	}
	if err != nil {
		return Register{}, whole.finish(err)
	}
	stored, failure := whole.modify(change)
	return stored, whole.report(failure)
}

func (whole *request) modify(change func(Register) ([]byte, error)) (Register, error) {
	c, ctx, key := whole.client, whole.ctx, whole.key
	span, lastRound := whole.span(), whole.lastRound()
	turn := c.join(lineName{toModify, whole.bucket, key}, whole.term)
	var err *Error
	defer func() { turn.leave(err == nil) }()
	err = turn.await(ctx, lastRound, least(turnStall, span/4))
	for round := 0; err == nil; round++ {
		if now() >= lastRound {
			err = &Error{Code: "timeout", own: true,
				Message: "others changed the register until the time was over, or a goroutine of the function did"}
			break
		}
		read, write := *whole, *whole
		read.options.set &= forAll
		var seen Register
		if seen, err = read.getRegister(); err != nil {
			break
		}
		m, stored := methodRegPut, Register{Key: key}
		var refusal error
		c.functions.run([]keyName{{whole.bucket, key}}, func() { stored.Value, refusal = change(seen) })
		if errors.Is(refusal, DeleteRegister) {
			if m, stored.Value = methodRegDelete, nil; seen.Version == 0 {
				return stored, nil
			}
			write.options.set &= forAll
		} else if refusal != nil {
			return Register{}, refusal
		} else if mistake := write.checkChange(seen, stored.Value); mistake != nil {
			return Register{}, mistake
		}
		write.value = stored.Value
		write.options.put(optIfMatch, int64(seen.Version))
		if stored.Version, err = write.writeRegister(m); err == nil {
			if m == methodRegDelete {
				stored.Version = 0
			}
			return stored, nil
		}
		if err.Code != "conflict" {
			return Register{}, err
		}
		err = c.sleep(ctx, least(c.backoff(round), lastRound-now()))
	}
	return Register{}, whole.outcomeOfRounds(err)
}

// checkChange checks the new value of Modify, and gives the write its expiry.
func (r *request) checkChange(seen Register, result []byte) *Error {
	if err := checkResult("Modify", result); err != nil {
		return err
	}
	return r.options.chooseExpiry("Modify", seen.Version != 0, !seen.Expires.IsZero())
}

// lastRound is the moment from which a call that reads and then writes begins no further round. It leaves
// a tenth of the time, because a write that times out leaves its outcome open.
func (whole *request) lastRound() moment { return whole.deadline - whole.span()/10 }

// outcomeOfRounds returns the error of such a call if none of its rounds has written.
func (whole *request) outcomeOfRounds(err *Error) *Error {
	if err = whole.outcome(err); err.Code == "timeout" && whole.byContext && err.cause == nil {
		err.cause = context.DeadlineExceeded
	}
	return err
}

// List returns the registers in no particular order. It is not linearizable. It takes [Prefix],
// [Limit], [ReturnValues], [Consistency] and [R].
func (g *Registers) List(ctx context.Context, opts ...Option) *Iterator[Register] {
	r, err := g.request(ctx, "Registers.List", opts, forPage|ofListing)
	r.options.put(optRegisters, 1)
	return pages(r, err, methodList, (*parser).listedRegister)
}

// Scan is [Bucket.Scan] for registers, and takes the same options, also those of a query. It is not a
// snapshot. The version of each register serves for [IfVersion].
func (g *Registers) Scan(ctx context.Context, opts ...Option) *Iterator[Register] {
	r, err := g.request(ctx, "Registers.Scan", opts, forScan)
	if err == nil {
		err = r.putQuery(opts)
	}
	r.options.put(optRegisters, 1)
	return pages(r, err, methodScan, (*parser).listedRegister)
}

func (p *parser) listedRegister(r *request, entry value) Register {
	state := entry.get("values").at(0)
	register := p.register(r, state)
	register.Key = p.text(entry.get("key"))
	return register
}

// Drop is [Bucket.Drop] for registers. It takes [Prefix]. If too few owners vote, it deletes all that
// it finds, and returns that number with [ErrUnavailable].
func (g *Registers) Drop(ctx context.Context, opts ...Option) (int, error) {
	r, err := g.request(ctx, "Registers.Drop", opts, forAll|1<<optPrefix)
	if err == nil {
		err = g.client.functions.refuseOwnWrite(func(own keyName) bool {
			return own.bucket == g.bucket && strings.HasPrefix(own.key, r.options.prefix)
		})
	}
	if err != nil {
		return 0, r.finish(err)
	}
	r.options.put(optRegisters, 1)
	return r.drop(opts)
}

func (r *request) getRegister() (Register, *Error) {
	answer, err := r.do(methodRegGet)
	return parse(r, answer, err, (*parser).register)
}

func (r *request) writeRegister(m *method) (uint64, *Error) {
	if err := checkValue(r.value); err != nil {
		return 0, err
	}
	answer, err := r.doRegisterWrite(m)
	return parse(r, answer, err, (*parser).version)
}

func (r *request) doRegisterWrite(m *method) (value, *Error) {
	if m != methodRegCommit { // A commit has checked its ops.
		if err := r.client.functions.refuseOwnWrite(func(own keyName) bool { return own == keyName{r.bucket, r.key} }); err != nil {
			return nil, err
		}
	}
	if !r.urgent {
		turn := r.client.join(lineName{toWriteRegister, r.bucket, r.key}, r.term)
		defer turn.leave(true)
		if err := r.awaitTurn(&turn); err != nil {
			return nil, err
		}
	}
	defer r.releaseCaller()
	return r.do(m)
}

func (p *parser) version(_ *request, answer value) uint64 {
	return uint64(p.int(answer.get("version")))
}

func (p *parser) register(r *request, answer value) Register {
	return Register{Key: r.key, Value: answer.get("value").bytes(), Version: p.version(r, answer),
		Expires: answer.get("expires_ms").time()}
}
