// SPDX-License-Identifier: Apache-2.0

package tests

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"shoal.invalid/shoal"
)

type ops = []shoal.Op

// A shop has a client, and the registers of two buckets.
type shop struct {
	db            *shoal.Client
	orders, stock *shoal.Registers
}

func newShop(t *testing.T) shop {
	db := cluster.Client(t)
	return shop{db, db.Registers(t.Name()+".orders", patient), db.Registers(t.Name()+".stock", patient)}
}

func (s shop) commit(all ...shoal.Op) error { return s.db.Commit(ctx, all, patient) }

// values returns "-" for a register that does not exist.
func (s shop) values(names ...shoal.Name) string {
	var texts []string
	for _, each := range must(s.db.Snapshot(ctx, names, patient)) {
		if each.Version == 0 {
			each.Value = []byte("-")
		}
		texts = append(texts, string(each.Value))
	}
	return strings.Join(texts, " ")
}

func amount(seen shoal.Register) int { return must(strconv.Atoi(string(seen.Value))) }

func digits(n int) []byte { return []byte(strconv.Itoa(n)) }

// failsAt checks that nothing was applied, and that the error names this op.
func failsAt(t *testing.T, err, want error, index int) {
	t.Helper()
	failed := new(shoal.Error)
	if is(t, err, want); !errors.As(err, &failed) || failed.MayApply || failed.Details["index"] != int64(index) ||
		!strings.HasPrefix(failed.Message, "op "+strconv.Itoa(index)+": ") {
		t.Errorf("got the error %v, want a final one for op %d", err, index)
	}
	if want != shoal.ErrConflict {
		index = -1
	}
	same(t, shoal.ConflictIndex(err), index)
}

func TestACommitAppliesAllOpsOrNone(t *testing.T) {
	s := newShop(t)
	names := []shoal.Name{s.stock.Named("jam"), s.orders.Named("new"), s.orders.Named("old"), s.stock.Named("open")}
	check(s.commit(shoal.OpPut(s.stock, "jam", digits(2)), shoal.OpPut(s.orders, "old", []byte("tea")),
		shoal.OpPut(s.stock, "open", nil)))
	old := must(s.orders.Get(ctx, "old"))
	holding := ops{shoal.OpAdd(s.stock, "jam", -2, shoal.Min(0)), shoal.OpCheck(s.stock, "open", shoal.IfExists()),
		shoal.OpPut(s.orders, "new", []byte("jam"), shoal.IfAbsent()),
		shoal.OpDelete(s.orders, "old", shoal.IfVersion(old.Version))}
	failing := ops{shoal.OpAdd(s.stock, "jam", 1, shoal.Max(2)), shoal.OpCheck(s.stock, "open", shoal.IfAbsent()),
		shoal.OpPut(s.orders, "new", nil, shoal.IfExists()), shoal.OpDelete(s.orders, "old", shoal.IfVersion(0))}
	for first := range failing {
		failsAt(t, s.commit(append(holding[:first:first], failing[first:]...)...), shoal.ErrConflict, first)
	}
	same(t, s.commit(failing[3]).(*shoal.Error).Details["version"], any(int64(old.Version)))
	failsAt(t, s.commit(holding[0], shoal.OpAdd(s.orders, "old", 1)), shoal.ErrBadRequest, 1)
	same(t, s.values(names...), "2 - tea ")

	same(t, s.commit(holding...), nil)
	same(t, s.values(names...), "0 jam - ")
	same(t, shoal.ConflictIndex(nil), -1)
	same(t, shoal.ConflictIndex(failure(s.stock.Put(ctx, "jam", nil, shoal.IfAbsent()))), -1)
}

func TestOpsExpireAsSingleWritesDo(t *testing.T) {
	s := newShop(t)
	brief, value := s.db.Registers(t.Name(), shoal.TTL(time.Hour), patient), []byte("v")
	must(brief.Put(ctx, "kept", nil, shoal.TTL(3*time.Hour)))
	all := ops{shoal.OpPut(brief, "put", value), shoal.OpAdd(brief, "added", 1), shoal.OpDelete(brief, "deleted"),
		shoal.OpPut(brief, "own", nil, shoal.TTL(2*time.Hour)), shoal.OpPut(brief, "kept", nil, shoal.KeepTTL()),
		shoal.OpPut(brief, "never", nil, shoal.TTL(0)), shoal.OpCheck(brief, "checked", shoal.IfAbsent())}
	value[0] = 'x' // The op has a copy.
	check(s.commit(all...))
	for key, hours := range map[string]time.Duration{"put": 1, "added": 1, "own": 2, "kept": 3} {
		seen := must(s.db.Snapshot(ctx, []shoal.Name{brief.Named(key)}, patient))[0]
		same(t, seen, must(brief.Get(ctx, key)))
		same(t, time.Until(seen.Expires).Round(time.Hour), hours*time.Hour)
	}
	same(t, must(brief.Get(ctx, "never")).Expires.IsZero(), true)
	same(t, s.values(brief.Named("put")), "v")
}

func TestACommitThatTheProgramRepeatsCountsOnce(t *testing.T) {
	s := newShop(t)
	id := [16]byte{15: 1}
	binary.BigEndian.PutUint64(id[:], uint64(time.Now().UnixMilli())<<16)
	both := ops{shoal.OpAdd(s.orders, "jam", 1, shoal.Max(1)), shoal.OpAdd(s.stock, "jam", -1, shoal.Min(-1))}
	check(s.db.Commit(ctx, both, shoal.RequestID(id), patient))
	check(s.db.Commit(ctx, both, shoal.RequestID(id), patient))
	check(s.db.Commit(ctx, both, shoal.RequestID(id), shoal.Retry(), patient))
	same(t, s.values(s.stock.Named("jam"), s.orders.Named("jam")), "-1 1")
	id[15]++
	refused := s.db.Commit(ctx, both, shoal.RequestID(id), patient)
	is(t, refused, shoal.ErrConflict)
	same(t, errors.Is(refused, shoal.ErrMayApply), false)
}

func TestMistakenTransactionsChangeNothing(t *testing.T) {
	s := newShop(t)
	good, name := shoal.OpPut(s.stock, "k", nil), s.stock.Named("k")
	foreign, missing := cluster.Client(t).Registers("b"), (*shoal.Registers)(nil)
	for _, wrong := range (ops{{}, good, shoal.OpPut(foreign, "l", nil), shoal.OpPut(missing, "l", nil),
		shoal.OpPut(s.db.Registers(""), "l", nil), shoal.OpPut(s.stock, "", nil),
		shoal.OpCheck(s.stock, "l", shoal.Option{}), shoal.OpCheck(s.stock, "l", shoal.Min(0)),
		shoal.OpPut(s.stock, "l", nil, shoal.Min(0)), shoal.OpPut(s.stock, "l", nil, patient),
		shoal.OpPut(s.stock, "l", nil, shoal.TTL(60)), shoal.OpDelete(s.stock, "l", shoal.IfAbsent()),
		shoal.OpAdd(s.stock, "l", 1, shoal.IfAbsent(), shoal.IfExists())}) {
		failsAt(t, s.commit(good, wrong), shoal.ErrBadRequest, 1)
		failsAt(t, s.db.Transact(ctx, []shoal.Name{name}, planning(good, wrong), patient), shoal.ErrBadRequest, 1)
	}
	for _, wrong := range []shoal.Name{{}, name, foreign.Named("l"), s.stock.Named("")} {
		is(t, failure(s.db.Snapshot(ctx, []shoal.Name{name, wrong})), shoal.ErrBadRequest)
		is(t, s.db.Transact(ctx, []shoal.Name{name, wrong}, planning(good)), shoal.ErrBadRequest)
	}
	doubly := planning(shoal.OpPut(s.stock, "l", nil), shoal.OpPut(s.stock, "k", nil, shoal.IfAbsent()))
	failsAt(t, s.db.Transact(ctx, []shoal.Name{name}, doubly, patient), shoal.ErrBadRequest, 1)
	is(t, s.db.Transact(ctx, nil, nil), shoal.ErrBadRequest)
	is(t, s.db.Transact(ctx, nil, planning(good), shoal.RequestID([16]byte{})), shoal.ErrBadRequest)
	is(t, s.db.Commit(ctx, ops{good}, shoal.IfAbsent()), shoal.ErrBadRequest)
	same(t, s.values(name, s.stock.Named("l")), "- -")
}

func planning(all ...shoal.Op) func([]shoal.Register) ([]shoal.Op, error) {
	return func([]shoal.Register) ([]shoal.Op, error) { return all, nil }
}

func TestTransactionsBeyondTheLimitsAreRefusedForCertain(t *testing.T) {
	s := newShop(t)
	puts := func(count, size int) (all ops) {
		for i := 0; i < count; i++ {
			all = append(all, shoal.OpPut(s.stock, strconv.Itoa(i), make([]byte, size)))
		}
		return all
	}
	for _, beyond := range []ops{puts(101, 0), puts(30000, 0), puts(5, 1<<20), puts(20, 1<<20), puts(1, 2<<20)} {
		err := s.commit(beyond...)
		is(t, err, shoal.ErrTooLarge)
		same(t, errors.Is(err, shoal.ErrMayApply), false)
	}
	same(t, s.commit(puts(100, 10)...), nil)
}

func TestEmptyTransactionsNeedNoNode(t *testing.T) {
	db := cluster.Client(t)
	db.Close()
	same(t, db.Commit(ctx, nil), nil)
	same(t, len(must(db.Snapshot(ctx, nil))), 0)
	same(t, db.Transact(ctx, nil, planning()), nil)
}

func TestTransactBeginsAgainIfAnyRegisterHasChanged(t *testing.T) {
	s := newShop(t)
	keys := []string{"written", "only read", "absent"}
	check(s.commit(shoal.OpPut(s.stock, keys[0], digits(1)), shoal.OpPut(s.stock, keys[1], digits(1))))
	names := []shoal.Name{s.stock.Named(keys[0]), s.stock.Named(keys[1]), s.stock.Named(keys[2])}
	reused, rounds := ops{shoal.OpAdd(s.orders, "count", 1), shoal.OpAdd(s.stock, keys[0], 10)}, 0
	check(s.db.Transact(ctx, names, func(seen []shoal.Register) ([]shoal.Op, error) {
		if rounds++; rounds <= len(keys) {
			check(elsewhere(func() error { return failure(s.stock.Put(ctx, keys[rounds-1], digits(5))) }))
		} else if rounds > len(keys)+1 {
			return nil, errors.New("no register has changed, but the plan runs again")
		}
		seen[0] = shoal.Register{} // Transact must not depend on the plan's slice.
		return reused, nil
	}, patient))
	same(t, rounds, len(keys)+1)
	same(t, s.values(append(names, s.orders.Named("count"))...), "15 5 5 1")
}

func TestTransactReportsTheFailuresOfThePlan(t *testing.T) {
	s := newShop(t)
	check(s.commit(shoal.OpPut(s.orders, "taken", []byte("tea")), shoal.OpPut(s.stock, "jam", digits(0))))
	names := []shoal.Name{s.stock.Named("only read"), s.stock.Named("absent"), s.stock.Named("jam")}
	transact := func(all ...shoal.Op) error { return s.db.Transact(ctx, names, planning(all...), patient) }
	fine := shoal.OpPut(s.orders, "new", nil)
	failsAt(t, transact(fine, shoal.OpPut(s.orders, "taken", nil, shoal.IfAbsent())), shoal.ErrConflict, 1)
	failsAt(t, transact(shoal.OpAdd(s.stock, "jam", -1, shoal.Min(0)), fine), shoal.ErrConflict, 0)
	failsAt(t, transact(shoal.OpAdd(s.stock, "absent", -1, shoal.Min(0)), fine), shoal.ErrConflict, 0)
	failsAt(t, transact(shoal.OpAdd(s.orders, "taken", 1), fine), shoal.ErrBadRequest, 0)
	same(t, transact(), nil)
	refusal := errors.New("too little money")
	same(t, s.db.Transact(ctx, names, func([]shoal.Register) ([]shoal.Op, error) { return ops{fine}, refusal }, patient),
		refusal)
	same(t, s.values(s.orders.Named("new")), "-")
}

func TestTransactEndsWithItsContext(t *testing.T) {
	s := newShop(t)
	outrun := func(ending context.Context, then func()) error {
		return s.db.Transact(ending, []shoal.Name{s.stock.Named("k")}, func([]shoal.Register) ([]shoal.Op, error) {
			check(elsewhere(func() error { return failure(s.stock.Put(ctx, "k", []byte("other"))) }))
			then()
			return ops{shoal.OpPut(s.stock, "k", []byte("own"))}, nil
		}, patient)
	}
	brief, stop := context.WithTimeout(ctx, 300*time.Millisecond)
	defer stop()
	err := outrun(brief, func() {})
	is(t, err, shoal.ErrTimeout)
	is(t, err, context.DeadlineExceeded)
	canceled, cancel := context.WithCancel(ctx)
	is(t, outrun(canceled, cancel), context.Canceled)
	same(t, s.values(s.stock.Named("k")), "other")
}

func TestTransfersKeepTheTotalInEverySnapshot(t *testing.T) {
	const workers, transfers = 4, 10
	s := newShop(t)
	keys := []string{"ann", "bob", "eve"}
	var names []shoal.Name
	for _, key := range keys {
		must(s.stock.Put(ctx, key, digits(100)))
		names = append(names, s.stock.Named(key))
	}
	together(workers, func(worker int) {
		for i := worker; i < worker+transfers; i++ {
			from, to := i%3, (i+1)%3
			pay := func(seen []shoal.Register) ([]shoal.Op, error) {
				return ops{shoal.OpPut(s.stock, keys[from], digits(amount(seen[0])-i)),
					shoal.OpPut(s.stock, keys[to], digits(amount(seen[1])+i)), shoal.OpAdd(s.orders, "count", 1)}, nil
			}
			same(t, s.db.Transact(ctx, []shoal.Name{names[from], names[to]}, pay, patient), nil)
			seen := must(s.db.Snapshot(ctx, names, patient))
			same(t, amount(seen[0])+amount(seen[1])+amount(seen[2]), 300)
		}
	})
	same(t, amount(must(s.orders.Get(ctx, "count"))), workers*transfers)
}

func TestTheHolderFencesACommit(t *testing.T) {
	s := newShop(t)
	lock := must(s.orders.Lock(ctx, "lock", time.Hour))
	defer lock.Unlock(ctx)
	lock.Holder()[0]++ // It is a copy.
	write := func(value string, meanwhile func() error) error {
		return s.db.Transact(ctx, []shoal.Name{s.orders.Named("lock")}, func(seen []shoal.Register) ([]shoal.Op, error) {
			if !bytes.Equal(seen[0].Value, lock.Holder()) {
				return nil, shoal.ErrLockLost
			}
			check(elsewhere(meanwhile))
			meanwhile = func() error { return nil }
			return ops{shoal.OpPut(s.stock, "k", []byte(value))}, nil
		}, patient)
	}
	same(t, write("renewed", func() error { return failure(s.orders.Touch(ctx, "lock", time.Hour)) }), nil)
	is(t, write("lost", func() error { return failure(s.orders.Put(ctx, "lock", []byte("another"))) }), shoal.ErrLockLost)
	same(t, s.values(s.stock.Named("k")), "renewed")
}
