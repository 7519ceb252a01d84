// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

func TestTheWindowAndTheOrderAreThoseOfLibshoal(t *testing.T) {
	text, err := os.ReadFile("../../vectors/pacing.txt")
	if os.IsNotExist(err) {
		t.Skip("the vectors are only in Shoal's repository")
	}
	endings := map[string]ending{"answered": endAnswered, "refused": endRefused, "timed_out": endTimedOut}
	w, l, numberOf := &window{}, &line{}, map[*place]moment{}
	for _, event := range strings.Split(strings.TrimSpace(string(text)), "\n") {
		words := strings.Fields(event)
		var n []moment
		for _, word := range words[1:] {
			number, _ := strconv.Atoi(word)
			n = append(n, moment(number))
		}
		switch words[0] {
		case "#":
		case "window":
			w = &window{line: line{width: windowMax}}
		case "idle":
			w.width = windowMax
		case "queue":
			l = &line{}
		case "join":
			numberOf[l.join(1, term{n[1], n[2]})] = n[0]
		case "next":
			equal(t, []any{event, numberOf[l.take(n[0])]}, []any{event, n[1]})
		default:
			w.used = int(n[4])
			w.noteEnd(passage{term{n[0], n[2]}, n[1], int(n[3])}, endings[words[0]], n[5])
			equal(t, []any{event, w.width}, []any{event, int(n[6])})
		}
	}
}
