// SPDX-License-Identifier: Apache-2.0

package shoal

// This file knows which of a follower's keys may have been deleted unnoticed (node/FOLLOWING.md, "Doubts").
//
// After a reset, a key that does not come again is gone. But a program that starts from a saved cursor cannot
// know which keys came again before, so its remaining keys are read, in their byte order.

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"sort"
)

const (
	firstKey      = "\x00"
	inResetMark   = 0x80 // No cursor of a node begins with this byte.
	checkBytes    = 4
	rememberedMax = 1_000_000
	anyPartition  = -1 // A get does not tell the partition, so every reset makes such a key doubtful again.
)

// A doubt is a key that the program has, and that may be gone.
type doubt struct {
	key    string
	isGone bool // it is certainly gone unless it comes again
}

type doubts struct {
	hasKnown, inReset bool
	// If it is set, the program's keys from this one on have yet to be marked as doubtful.
	unlistedFrom string
	// The partition of each key that has come. If the program can name its keys, that only saves some reads,
	// so it is kept only during a reset, and only up to a limit.
	partitions map[string]int64
	keys       map[string]bool // the doubtful ones, each with its isGone
	queue      []string        // the same keys, the lowest first, once they are being settled
}

func newDoubts(hasKnown bool) doubts {
	return doubts{hasKnown: hasKnown, partitions: map[string]int64{}, keys: map[string]bool{}}
}

func (d *doubts) remain() bool { return len(d.keys) > 0 || d.unlistedFrom != "" }

// reset needs known only for a reset of all partitions.
func (d *doubts) reset(partitions map[int64]bool, all bool, known []string) {
	if all {
		for key := range d.keys {
			d.keys[key] = true
		}
	}
	for _, key := range known {
		d.keys[key] = true
	}
	for key, at := range d.partitions {
		if all || partitions[at] || at == anyPartition {
			d.keys[key] = true
			delete(d.partitions, key)
		}
	}
	if d.inReset, d.unlistedFrom, d.queue = true, "", nil; d.hasKnown && !all {
		d.unlistedFrom = firstKey
	}
}

// note takes a change that the program is about to get.
func (d *doubts) note(c change, partition int64) {
	key, deleted := c.subject()
	if delete(d.keys, key); deleted {
		delete(d.partitions, key)
	} else if !d.hasKnown || d.inReset && len(d.partitions) < rememberedMax {
		d.partitions[key] = partition
	}
}

func (d *doubts) addUnlisted(known []string) {
	for _, key := range known {
		if _, hasCome := d.partitions[key]; key >= d.unlistedFrom && !hasCome && !d.keys[key] {
			d.keys[key] = false
		}
	}
	d.unlistedFrom = ""
}

// takeLowest removes the next doubts that are to be settled, and returns them.
func (d *doubts) takeLowest(count int) (taken []doubt) {
	if d.queue == nil {
		for key := range d.keys {
			d.queue = append(d.queue, key)
		}
		sort.Strings(d.queue)
	}
	for ; len(d.queue) > 0; d.queue = d.queue[1:] {
		key := d.queue[0]
		if isGone, isDoubtful := d.keys[key]; isDoubtful && len(taken) == count {
			break
		} else if isDoubtful {
			taken = append(taken, doubt{key, isGone})
			delete(d.keys, key)
		}
	}
	return taken
}

func (d *doubts) endReset() {
	if !d.inReset {
		return
	}
	d.inReset, d.queue, d.keys = false, nil, map[string]bool{} // An emptied map would keep its memory.
	if d.hasKnown {
		d.partitions = map[string]int64{}
	}
}

// wrap returns the cursor for the program. During a reset it also has the lowest key that may be doubtful.
func (d *doubts) wrap(cursor []byte) []byte {
	if !d.inReset {
		return append([]byte(nil), cursor...)
	}
	key := d.unlistedFrom
	if len(d.queue) > 0 {
		key = d.queue[0]
	} else if len(d.keys) > 0 {
		key = firstKey
	}
	head := append(binary.BigEndian.AppendUint16([]byte{inResetMark}, uint16(len(key))), key...)
	return append(append(head, checkOf(head)...), cursor...)
}

// unwrap takes over the doubts of a saved cursor, and returns the part that is for the nodes.
func (d *doubts) unwrap(saved []byte) ([]byte, *Error) {
	if len(saved) == 0 || saved[0] != inResetMark {
		return saved, nil
	}
	end := 3
	if len(saved) >= end {
		end += int(binary.BigEndian.Uint16(saved[1:]))
	}
	if len(saved) < end || !bytes.HasPrefix(saved[end:], checkOf(saved[:end])) {
		return nil, badCursor("the cursor is damaged; follow with an empty one to get all keys again")
	}
	d.inReset, d.unlistedFrom = true, string(saved[3:end])
	return saved[end+checkBytes:], nil
}

func checkOf(head []byte) []byte {
	sum := sha256.Sum256(head)
	return sum[:checkBytes]
}
