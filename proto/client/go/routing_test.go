// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"strconv"
	"strings"
	"testing"
)

func TestReadsInARowStayInOneZoneUnlessTheClusterIsSmallOrTheRateIsReached(t *testing.T) {
	for _, each := range []struct {
		zones           map[string]string
		members, inARow int
		limited         bool
		turns           []string // for each turn, the order of the owners in either partition
	}{
		{map[string]string{"a": "x", "b": "y", "c": "z", "d": "x"}, 6, 64, false,
			[]string{"abc dcb", "bca bdc", "cab cbd"}},
		{nil, 6, 64, false, []string{"abc bdc", "bca cbd", "cab dcb"}},
		{nil, 6, 32, true, []string{"abc dcb", "bca cbd", "cab bdc"}},
		{nil, 5, 32, false, []string{"abc dcb", "bca cbd", "cab bdc"}},
	} {
		l := &layout{partitions: 2, replicas: 3,
			members: [][]string{{"a"}, {"b"}, {"c"}, {"d"}, {"e"}, {"f"}}[:each.members],
			table:   []byte{0, 0, 0, 1, 0, 2, 0, 3, 0, 2, 0, 1}, zones: each.zones}
		c := &Client{layout: l}
		if each.limited {
			var r request
			r.client = c
			r.repeatsAfter(nil, &Error{Details: map[string]any{"reason": "rate_limit"}}, 0)
		}
		for i := 1; i < 6*each.inARow; i++ {
			var r request
			r.client, r.method, r.bucket, r.key = c, methodGet, "b", strconv.Itoa(i)
			orders := strings.Fields(each.turns[i/each.inARow%3])
			equal(t, strings.Join(r.owners(nil), ""), orders[l.partition(r.bucket, r.key, false)])
		}
	}
}
