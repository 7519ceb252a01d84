/* SPDX-License-Identifier: Apache-2.0
 *
 * What the machines of one node tell each other: the control (node/control/control.h) and a data
 * machine for each loop (node/node.h). EFFECT_TELL carries a note, EVENT_TOLD brings it; those from
 * one machine to another keep their order, and none is lost while the process lives.
 *
 * Notes never leave the process: a struct, and bytes behind it. */
#pragma once

#include "node/base/effect.h"

enum {
    LOOPS_MAX = 16,
    MACHINE_CONTROL = 0,
    MACHINE_LOOP = 1, /* + the loop's number */
    MACHINES_MAX = MACHINE_LOOP + LOOPS_MAX,
    INCARNATION_STEP = 1 << 20, /* per start; refutations count up in between, unpersisted */
};

enum note_kind {
    /* a loop to the control */
    NOTE_HELLO = 1, /* what its store says: HAS_STATE, incarnation, store_id */
    NOTE_FACTS,     /* BEGUN, OPEN, CATCHING_UP, DRAINED, ENDED, CLEAN; tokens_digest */
    NOTE_LEARNED,   /* bytes = a layout that a peer sent */
    NOTE_REFUSED,   /* address, bytes = why a link or datagram from there does not fit; from the
                       control to all loops, too */
    /* the control to all loops */
    NOTE_BEGIN,  /* incarnation, kept_incarnation, store_id for a store without state; 0: its own */
    NOTE_MEMBER, /* CHANGED: just now; id, address, state, incarnation, bytes = payload */
    NOTE_FORGET, /* id: a node outside the layout that has been gone for a while */
    NOTE_LAYOUT, /* bytes = the layout that is in force */
    NOTE_STATE,  /* SERVING, TWIN; bytes = what formation waits for or objects to */
    NOTE_DRAIN,  /* begin nothing new, and say DRAINED when nothing is under way */
    NOTE_END,    /* all are drained, or time is up: close the store and stop */
    /* loops to each other */
    NOTE_FRAME, /* bytes = a message, as on a link */
    NOTE_SHARE, /* to the control too; bytes = struct node_share: the loop's part of the status */
};

enum note_flag {
    NOTE_HAS_STATE = 1 << 0, /* the store is not new */
    NOTE_BEGUN = 1 << 1,     /* the incarnation is in its store/state */
    NOTE_OPEN = 1 << 2,
    NOTE_CATCHING_UP = 1 << 3,
    NOTE_DRAINED = 1 << 4,
    NOTE_ENDED = 1 << 5,
    NOTE_CLEAN = 1 << 6,
    NOTE_CHANGED = 1 << 7,
    NOTE_SERVING = 1 << 8,
    NOTE_TWIN = 1 << 9,
};

struct note {
    enum note_kind kind;
    uint32_t flags;
    uint64_t id, store_id, tokens_digest;
    uint64_t incarnation, kept_incarnation; /* kept: of the cluster file */
    unsigned state;                         /* enum gossip_state */
    struct address address;
};

void note_tell(struct effects *effects, unsigned machine, const struct note *note,
               struct bytes bytes, struct after after);
/* *ret_bytes is a view. Notes are trusted: a malformed one is a defect. */
void note_read(struct bytes told, struct note *ret_note, struct bytes *ret_bytes);
