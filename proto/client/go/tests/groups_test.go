// SPDX-License-Identifier: Apache-2.0

package tests

import (
	"errors"
	"strings"
	"testing"

	"shoal.invalid/shoal"
)

func TestWorkersDeclareGroupsTogether(t *testing.T) {
	db, name := cluster.Client(t), t.Name()
	must(db.Bucket("used", patient, shoal.W(3)).Put(ctx, "k", nil))
	refused := func(err error, words string) {
		t.Helper()
		if is(t, err, shoal.ErrUnavailable); errors.Is(err, shoal.ErrMayApply) || !strings.Contains(err.Error(), words) {
			t.Errorf("got the error %v, want a final one with %q", err, words)
		}
	}
	together(4, func(int) {
		own := cluster.Client(t)
		same(t, own.DeclareGroups(ctx, name, "/"), nil)
		refused(own.DeclareGroups(ctx, "used", "/"), "only an empty bucket")
	})
	refused(db.DeclareGroups(ctx, name, ":"), "cannot be changed")
	for _, wrong := range [][2]string{{"b", ""}, {"b", "::"}, {"b", "é"}, {"", "/"}} {
		is(t, db.DeclareGroups(ctx, wrong[0], wrong[1]), shoal.ErrBadRequest)
	}

	b := db.Bucket(name, patient)
	must(b.PutMany(ctx, []shoal.Item{{Key: "ann/1"}, {Key: "bob/1"}}))
	changes, ofGroup := catchUp(b.Follow(ctx, shoal.Prefix("ann/")))
	_, ofAll := catchUp(b.Follow(ctx))
	same(t, changes[0].Key, "ann/1")
	same(t, len(ofGroup) < len(ofAll), true) // It names only one partition.
}
