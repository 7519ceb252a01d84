// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A replayedWrite takes the steps of its caller's goroutine, one event at a time.
type replayedWrite struct {
	claim
	timeout              time.Duration
	held                 *writePlace
	sent, canceled, over bool
}

// A replayedRow is the life of one key.
type replayedRow struct {
	order  writeOrder
	at     moment
	writes [32]*replayedWrite
}

var replayedKey = keyName{"b", "k"}

func (r *replayedRow) call(method string, id int, numbers []int) {
	w, call := &replayedWrite{timeout: time.Duration(numbers[2]) * time.Millisecond}, &writeCall{}
	if call.deletes = strings.HasPrefix(method, "delete"); numbers[0] != 0 {
		call.terms = &terms{set: optionSet(numbers[0])}
	}
	call.pull = func(p *writePlace) { w.held = p }
	if r.writes[id], w.keyWrite = w, (keyWrite{writeCall: call, size: numbers[1]}); strings.HasSuffix(method, "_many") {
		r.order.addClaim(replayedKey, &w.claim, 0)
	} else {
		w.held = r.order.lineOf(replayedKey).add(w.keyWrite)
		w.held.awaken(term{r.at, r.at + w.timeout})
	}
}

func (r *replayedRow) take(event string, id int) {
	w := r.writes[id]
	dormant := w.held == nil
	if dormant {
		w.held = r.order.placeOf(replayedKey, &w.claim)
	}
	switch p := w.held; event {
	case "wake":
		if dormant {
			p.awaken(term{r.at, r.at + w.timeout})
		}
	case "ok":
		p.leave(Written{Context: CausalContext{byte(id)}}, nil)
	case "bare":
		p.leave(Written{}, nil)
	case "refused", "unknown":
		p.leave(Written{}, &Error{MayApply: event == "unknown"})
	case "expire":
		p.stopWaiting(false)
	case "cancel":
		if w.canceled = true; !w.sent {
			p.stopWaiting(true)
		} else if !p.standsIn {
			p.leave(Written{}, &Error{MayApply: true})
		}
	default:
		panic(event)
	}
}

// effects lets each write go on that has got its turn or has ended.
func (r *replayedRow) effects() (all []string) {
	var told [len(r.writes)]string
	for again := true; again; {
		again = false
		for id, w := range r.writes {
			if w == nil || w.held == nil || w.sent || w.over || !w.held.ended && !w.held.hasTurn() {
				continue
			}
			w.sent, _ = w.held.stopWaiting(false)
			switch w.over, again = !w.sent, true; {
			case w.sent:
				told[id] = "send"
			case w.canceled:
			case w.held.result == nil:
				told[id] = "timeout"
			case len(w.held.result.Context) == 0:
				told[id] = "bare"
			default:
				told[id] = strings.Replace(fmt.Sprint(w.held.result.Context), "[128 ", "by", 1)
			}
		}
	}
	for id, effect := range told {
		if effect != "" {
			all = append(all, fmt.Sprint(id, "=", strings.TrimSuffix(effect, "]")))
		}
	}
	return all
}

func TestTheOrderOfWritesIsThatOfTheVectors(t *testing.T) {
	text, err := os.ReadFile("../../vectors/order.txt")
	if os.IsNotExist(err) {
		t.Skip("the vectors are only in Shoal's repository")
	}
	for _, row := range strings.Split(strings.TrimSpace(string(text)), "\nrow ")[1:] {
		r, lines := &replayedRow{}, strings.Split(row, "\n")
		r.order.clock = func() moment { return r.at }
		r.order.valueBytes.Store(1024)
		for _, line := range lines[1:] {
			if line == "" || line[0] == '#' {
				continue
			}
			event, effects, _ := strings.Cut(line, " -> ")
			words := strings.Fields(event)
			n := make([]int, len(words))
			for i, word := range words {
				n[i], _ = strconv.Atoi(word)
			}
			if r.at = time.Duration(n[0]) * time.Millisecond; len(n) > 3 {
				r.call(words[1], n[2], n[3:])
			} else {
				r.take(words[1], n[2])
			}
			if got := strings.Join(r.effects(), " "); got != effects {
				t.Fatalf("row %s: after %q, got %q instead of %q", lines[0], event, got, effects)
			}
		}
		equal(t, []any{lines[0], len(r.order.lines), len(r.order.claims)}, []any{lines[0], 0, 0})
	}
}
