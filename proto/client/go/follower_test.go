// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
)

// emptyPage has caught up, and its cursor never moves.
const emptyPage = "\x85\xa5reset\x90\xa9reset_all\xc2\xa7entries\x90\xa6cursor\xa1c\xa9caught_up\xc3"

func TestABatchTellsThatAFollowerHasCaughtUpAfterAnOutage(t *testing.T) {
	var calls atomic.Int32
	waits := make(chan bool, 10)
	db := startMock(t, nil, func(call heard) {
		if waits <- call.option("wait_ms").int() > 0; calls.Add(1) == 2 {
			call.refuse("overloaded")
		} else if calls.Load() <= 3 {
			call.answer(emptyPage)
		} else {
			call.refuse("bad_request")
		}
	})
	var reports []error
	batches := db.Bucket("b").Follow(context.Background(), OnOutage(func(err error) { reports = append(reports, err) }))
	if !batches.Next() || !batches.Next() || !batches.Value().CaughtUp {
		t.Fatal(batches.Err())
	}
	if len(reports) != 2 || !errors.Is(reports[0], ErrOverloaded) || reports[1] != nil {
		t.Error("it has reported", reports)
	}
	if got := [3]bool{<-waits, <-waits, <-waits}; got != [3]bool{false, true, false} {
		t.Error("only the second request should wait, but got", got)
	}
}

// lateContext passes its deadline when the test cancels it.
type lateContext struct{ context.Context }

func (c lateContext) Err() error {
	if c.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

func TestADeadlineDuringAnOutageNamesTheOutage(t *testing.T) {
	db := startMock(t, nil, func(call heard) { call.refuse("unavailable") })
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	batches := db.Bucket("b").Follow(lateContext{ctx}, OnOutage(func(error) { cancel() }))
	batches.Next()
	err := batches.Err()
	if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, ErrUnavailable) ||
		!strings.Contains(err.Error(), "the last attempt failed") {
		t.Error(err)
	}
}

func TestAFollowerTakesNoMalformedPage(t *testing.T) {
	for _, name := range []string{"reset\x90", "reset_all", "entries", "cursor", "caught_up"} {
		page := strings.Replace(emptyPage, name, "x"+name[1:], 1)
		batches := startMock(t, nil, func(call heard) { call.answer(page) }).Bucket("b").Follow(context.Background())
		if batches.Next() || batches.err.Code != "malformed" {
			t.Errorf("without %q, it gives %v", name, batches.Err())
		}
	}
}

func TestAChangeNamesTheFurtherTypesOfItsKey(t *testing.T) {
	change := new(parser).keyChange(nil, value("\x84\xa3key\xa1k\xa4type\xa3set\xa6values\x91\x81\xa5value\xa1v"+
		"\xa5items\x92\x81\xa7element\xa1e\x82\xa5field\xa1f\xa5count\x01"))
	if len(change.Others) != 2 || change.Others[0] != TypeMap || change.Others[1] != TypePlain {
		t.Error(change.Others)
	}
}
