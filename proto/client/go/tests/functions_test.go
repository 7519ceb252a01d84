// SPDX-License-Identifier: Apache-2.0

package tests

import (
	"strings"
	"testing"
	"time"

	"shoal.invalid/shoal"
)

// elsewhere makes a write in another goroutine, as a competitor of a running function would.
func elsewhere(write func() error) error {
	done := make(chan error)
	go func() { done <- write() }()
	return <-done
}

func TestAChangedRegisterGetsTheExpiryThatIsNamed(t *testing.T) {
	db, value := cluster.Client(t), []byte("new")
	g := db.Registers(t.Name(), patient, shoal.TTL(2*time.Hour))
	hours := func(key string) int {
		if expires := must(g.Get(ctx, key)).Expires; !expires.IsZero() {
			return int(time.Until(expires).Round(time.Hour).Hours())
		}
		return 0
	}
	modify := func(key string, option shoal.Option) error {
		return failure(g.Modify(ctx, key, func(shoal.Register) ([]byte, error) { return value, nil }, option))
	}
	transact := func(key string, option shoal.Option) error {
		return db.Transact(ctx, []shoal.Name{g.Named(key)}, planning(shoal.OpPut(g, key, value)), option, patient)
	}
	for kept, change := range map[[2]int]func(string, shoal.Option) error{{1, 0}: modify, {1, 2}: transact} {
		for expected, option := range map[[2]int]shoal.Option{kept: shoal.KeepTTL(), {0, 0}: shoal.TTL(0), {2, 2}: {}} {
			must(g.Put(ctx, "present", value, shoal.TTL(time.Hour)))
			must(g.Delete(ctx, "absent"))
			check(change("present", option))
			check(change("absent", option))
			same(t, [2]int{hours("present"), hours("absent")}, expected)
		}
	}
	plain := db.Registers(t.Name(), patient)
	for code, option := range map[string]shoal.Option{"a": shoal.KeepTTL(), "b": shoal.TTL(0), "c": shoal.TTL(time.Hour)} {
		unread := planning(shoal.OpPut(g, code, value), shoal.OpPut(plain, "order", value))
		check(db.Transact(ctx, nil, unread, option, patient))
		same(t, [2]int{hours(code), hours("order")}, [2]int{2, 0})
	}
	err := db.Transact(ctx, []shoal.Name{g.Named("a")}, planning(shoal.OpPut(plain, "a", value)), patient)
	is(t, err, shoal.ErrBadRequest)
	same(t, strings.Contains(err.Error(), "op 0: the value expires, so tell OpPut"), true)
}

func TestUpdateKeepsAnExpiryOnlyIfAllSiblingsHaveOne(t *testing.T) {
	b := bucket(t, shoal.W(3))
	for key, second := range map[string]time.Duration{"expires": 2 * time.Hour, "lasts": 0} {
		must(b.Put(ctx, key, []byte("a"), shoal.TTL(time.Hour)))
		must(b.Put(ctx, key, []byte("b"), shoal.TTL(second)))
		is(t, failure(b.Update(ctx, key, adding("c"))), shoal.ErrBadRequest)
		must(b.Update(ctx, key, adding("c"), shoal.KeepTTL()))
	}
	is(t, failure(b.Update(ctx, "expires", adding("d"))), shoal.ErrBadRequest)
	must(b.Update(ctx, "lasts", adding("d")))
	must(b.Update(ctx, "expires", adding("d"), shoal.TTL(0)))
	must(b.Update(ctx, "expires", adding("e")))
}

func TestAQueryFindsAFloatBeyond64Bits(t *testing.T) {
	db, b := cluster.Client(t), bucket(t, shoal.W(3))
	check(db.DeclareIndex(ctx, t.Name(), "n"))
	must(b.Put(ctx, "k", []byte(`{"n":100000000000000000000}`)))
	found := b.Scan(ctx, shoal.Where("n", 1e20))
	same(t, found.Next(), true)
	same(t, found.Err(), nil)
}
