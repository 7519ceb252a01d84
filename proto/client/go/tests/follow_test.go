// SPDX-License-Identifier: Apache-2.0

package tests

// Resets and saved cursors are the subject of tests/cluster/clients/test_follow_*.py, which all libraries share.

import (
	"context"
	"errors"
	"fmt"
	"sort"
	"strings"
	"testing"
	"time"

	"shoal.invalid/shoal"
)

func noKeys() ([]string, error) { return nil, nil }

// catchUp returns the changes up to the next batch that has caught up, and its cursor.
func catchUp[T any](batches *shoal.Iterator[shoal.ChangeBatch[T]]) (changes []T, cursor []byte) {
	for batches.Next() {
		if changes = append(changes, batches.Value().Changes...); batches.Value().CaughtUp {
			return changes, batches.Value().Cursor
		}
	}
	panic(batches.Err())
}

func endOf[T any](it *shoal.Iterator[T]) error {
	for it.Next() {
	}
	return it.Err()
}

func TestAChangeHasAllPartsOfItsKeyWithTheirExpiry(t *testing.T) {
	b, hour := bucket(t, shoal.W(3)), shoal.TTL(time.Hour)
	must(b.Put(ctx, "plain", []byte("1")))
	must(b.Put(ctx, "plain", []byte("2"), hour))
	must(b.Add(ctx, "counter", 5))
	must(b.Add(ctx, "counter", 2, hour))
	must(b.ChangeSet(ctx, "set", shoal.SetChange{Add: []string{"a"}}))
	must(b.ChangeSet(ctx, "set", shoal.SetChange{Add: []string{"b"}}, hour))
	must(b.ChangeMap(ctx, "map", shoal.MapChange{Set: map[string][]byte{"city": {'3'}}, Add: map[string]int64{"n": 4}}))
	must(b.ChangeMap(ctx, "map", shoal.MapChange{Set: map[string][]byte{"code": {'0'}}}, hour))
	must(b.ChangeSet(ctx, "cart", shoal.SetChange{Add: []string{"tea"}}, shoal.KeyTTL(time.Hour)))

	found := map[string]string{}
	changes, _ := catchUp(b.Follow(ctx))
	for _, change := range changes {
		read := must(b.GetTyped(ctx, change.Key))
		if same(t, change.Type, read.Type); change.Type != shoal.TypePlain {
			same(t, change.Content, read.Content)
		}
		same(t, []any{change.Others, change.KeyExpires}, []any{read.Others, read.KeyExpires})
		same(t, change.Expires.IsZero(), change.Key != "cart")
		var parts []string
		for _, p := range change.Parts {
			parts = append(parts, fmt.Sprintf("%s/%s/%s/%d/%t", p.Kind, p.Name, p.Value, p.Count, !p.Expires.IsZero()))
		}
		sort.Strings(parts)
		found[change.Key] = strings.Join(parts, " ")
	}
	same(t, found, map[string]string{
		"plain":   "value//1/0/false value//2/0/true",
		"counter": "counter///2/true counter///5/false",
		"set":     "element/a//0/false element/b//0/true",
		"map":     "counter/n//4/false field/city/3/0/false field/code/0/0/true",
		"cart":    "element/tea//0/true"})

	changes, _ = catchUp(b.Follow(ctx, shoal.Prefix("s"), shoal.KeysOnly()))
	same(t, changes[0], shoal.KeyChange{Entry: shoal.Entry{Key: "set", Content: shoal.Content{Type: shoal.TypeSet}}})
}

func TestAFollowedRegisterEqualsItsGet(t *testing.T) {
	db := cluster.Client(t)
	g := db.Registers(t.Name(), patient, shoal.TTL(time.Hour))
	must(g.Put(ctx, "k", []byte{}))
	want := must(g.Get(ctx, "k"))
	batches := g.Follow(ctx)
	changes, _ := catchUp(batches)
	same(t, changes[0], shoal.RegisterChange{Register: want})
	want.Value = nil
	changes, _ = catchUp(g.Follow(ctx, shoal.KeysOnly()))
	same(t, changes[0], shoal.RegisterChange{Register: want})

	must(g.Delete(ctx, "k"))
	for changes = nil; len(changes) == 0 || !changes[0].Deleted; {
		changes, _ = catchUp(batches)
	}
	same(t, changes[0], shoal.RegisterChange{Register: shoal.Register{Key: "k"}, Deleted: true})
}

func TestAWaitingFollowerEndsWithItsContextOrItsClient(t *testing.T) {
	db := cluster.Client(t)
	life, cancel := context.WithCancel(ctx)
	for _, each := range []struct {
		end  func()
		want error
	}{{cancel, context.Canceled}, {func() { db.Close() }, shoal.ErrClosed}} {
		batches := db.Bucket(t.Name(), patient).Follow(life, shoal.OnOutage(func(err error) { t.Error(err) }))
		catchUp(batches)
		time.AfterFunc(20*time.Millisecond, each.end)
		is(t, endOf(batches), each.want)
		life = ctx
	}
}

func TestAFollowerRefusesWrongArguments(t *testing.T) {
	b, g := bucket(t), registers(t)
	_, cursor := catchUp(b.Follow(ctx))
	for _, opts := range [][]shoal.Option{
		{shoal.Resume(cursor, nil)}, {shoal.Resume(nil, nil)}, {shoal.FromNow(), shoal.Resume(nil, noKeys)},
		{shoal.PageSize(0)}, {shoal.PageSize(1001)}, {shoal.Limit(1)}, {shoal.Cursor("")},
		{shoal.Consistency(shoal.All)}, {shoal.Resume(nil, func() ([]string, error) { return []string{""}, nil })},
	} {
		is(t, endOf(b.Follow(ctx, opts...)), shoal.ErrBadRequest)
	}
	is(t, endOf(g.Follow(ctx, shoal.Consistency(shoal.One))), shoal.ErrBadRequest)
	is(t, endOf(b.Scan(ctx, shoal.FromNow())), shoal.ErrBadRequest)

	failures := []error{endOf(g.Follow(ctx, shoal.Resume(cursor, noKeys))),
		endOf(b.Follow(ctx, shoal.Resume(cursor, nil), shoal.FromNow()))}
	for _, wrong := range [][]byte{cursor[:len(cursor)-1], {0x80}, {0x80, 0, 0}, {0x80, 0xff, 0xff, 1}, make([]byte, 5<<20)} {
		failures = append(failures, endOf(b.Follow(ctx, shoal.Resume(wrong, noKeys))))
	}
	for _, err := range failures {
		if failed := new(shoal.Error); !errors.As(err, &failed) || failed.Details["reason"] != "bad_cursor" {
			t.Errorf("got the error %v, want the reason bad_cursor", err)
		}
	}
}

func TestAFollowerKeepsNoCursorOfTheProgram(t *testing.T) {
	b := bucket(t)
	_, cursor := catchUp(b.Follow(ctx))
	batches := b.Follow(ctx, shoal.Resume(cursor, noKeys))
	for round := 0; round < 2; round++ {
		copy(cursor, "reused by the program")
		must(b.Put(ctx, "k", nil))
		_, cursor = catchUp(batches)
	}
}
