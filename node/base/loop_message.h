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
    NOTE_HELLO = 1, /* what its store says: HAS_STATE, READABLE, incarnation, store_id */
    NOTE_FACTS,     /* BEGUN, OPEN, CATCHING_UP, UNCOMPARED, DRAINED, ENDED, CLEAN; tokens_digest,
                       time_offset_ms, unfit, opened; DISK_FAILED, DISK_MENDED; bytes = struct
                       unreached */
    NOTE_LEARNED,   /* bytes = a layout that a peer sent */
    NOTE_REFUSED,   /* address, bytes = why a link or datagram from there does not fit; from the
                       control to all loops, too */
    /* Sent whenever one of its fields changes. epoch: the loop has ended what it began in earlier
     * epochs, its store is synced, and store/state holds this epoch. serial: of the last
     * NOTE_IGNORE. COPIED and HANDED_OVER speak of that epoch; PURGE_MANY, PURGE_NONE, RESCUING;
     * linked. id: a running member to which the loop has no link; UINT64_MAX: there are several. */
    NOTE_EPOCH_FACTS,
    NOTE_LATER_EPOCH, /* id, epoch: this peer sent a request of a later epoch than the loop's */
    NOTE_CAPACITY,    /* bytes = struct capacity (ring/capacity.h) of this loop */
    NOTE_COMMAND,     /* id = client, bytes = its request; live_bytes, copy_ms */
    NOTE_THREAT,      /* threat_ms, copy_ms; sent now and then while a member is away */
    /* the control to one loop */
    NOTE_ANSWER, /* id = client, method, bytes = the answer to its NOTE_COMMAND */
    /* the control to all loops */
    NOTE_BEGIN,  /* incarnation, kept_incarnation, store_id for a store without state; 0: its own */
    NOTE_MEMBER, /* id, address, state, incarnation, bytes = payload */
    NOTE_FORGET, /* id: a node outside the layout that has been gone for a while */
    NOTE_STATE,  /* SERVING, DUPLICATE, OUT; bytes = what formation waits for or objects to */
    NOTE_DRAIN,  /* begin nothing new, and say DRAINED when nothing is under way */
    NOTE_END,    /* all are drained, or time is up: close the store and stop */
    /* bytes = an epoch (ring/epoch.h) that has this node as a member and is synced in the file
     * `cluster`. The first of a run may have any number, and comes before NOTE_BEGIN if the data
     * directory has one. Each further one is the next. */
    NOTE_EPOCH,
    NOTE_ALL_ANNOUNCED, /* epoch: every member has announced it */
    /* serial, bytes = the ids (u64) of all members that this node wants removed. The loop takes no
     * more requests, answers or acks from them, and then confirms the serial. */
    NOTE_IGNORE,
    NOTE_PROGRESS, /* bytes = struct epoch_progress (ring/progress.h), as far as it is used */
    /* the admin port, on the control's thread */
    NOTE_FIGURES, /* to all loops: bytes = struct driver_findings, and this node's figures */
    NOTE_WATCHED, /* to the first loop: a dashboard is open, and wants the members' figures */
    /* loops to each other */
    NOTE_FRAME,       /* bytes = a message, as on a link */
    NOTE_LOOP_STATUS, /* bytes = struct loop_status */
    NOTE_TOKEN_USE,   /* bytes: see node/clients/rates.c */
};

enum note_flag {
    NOTE_HAS_STATE = 1 << 0, /* the store is not new */
    NOTE_BEGUN = 1 << 1,     /* the incarnation is in its store/state */
    NOTE_OPEN = 1 << 2,
    NOTE_CATCHING_UP = 1 << 3,
    NOTE_DRAINED = 1 << 4,
    NOTE_ENDED = 1 << 5,
    NOTE_CLEAN = 1 << 6,
    NOTE_UNCOMPARED = 1 << 7, /* some partitions do not vote on registers, or it has damage */
    NOTE_SERVING = 1 << 8,
    NOTE_DUPLICATE = 1 << 9,
    NOTE_OUT = 1 << 10,    /* removed, or its data is outdated: it serves no more in this run */
    NOTE_COPIED = 1 << 11, /* copying: all that the loop owns in the new layout votes */
    NOTE_HANDED_OVER = 1 << 12, /* it holds no hints, and no partitions that it does not own */
    NOTE_PURGE_MANY = 1 << 13,  /* many keys wait to be purged: stable epochs should be short */
    NOTE_PURGE_NONE = 1 << 14,  /* none waits: this loop needs no further stable epoch */
    NOTE_GAVE_WAY = 1 << 15,    /* with NOTE_OUT: its cluster was formed by mistake */
    NOTE_RESCUING = 1 << 16,    /* it still has its store from before it was given up */
    NOTE_STUCK = 1 << 17,       /* tombstones leave it no room for a copy that cannot wait */
    NOTE_READABLE = 1 << 18,    /* the loop can serve reads without saving store/state */
    NOTE_DISK_FAILED = 1 << 21,
    NOTE_DISK_MENDED = 1 << 22, /* with NOTE_DISK_FAILED: the failed store has saved all writes */
    /* The result of the search for the bucket whose groups are being declared. */
    NOTE_BUCKET_EMPTY = 1 << 28,
    NOTE_BUCKET_NOT_EMPTY = 1 << 29,
};

struct note {
    enum note_kind kind;
    uint32_t flags;
    uint64_t id, store_id, tokens_digest;
    uint64_t epoch, serial;
    uint64_t linked;     /* bit id % 64: the loop has its links to the strays with such ids */
    uint64_t live_bytes; /* of the whole node */
    uint64_t copy_ms;    /* that copying all of them would take at the present load */
    uint64_t threat_ms;  /* until waiting tombstones make the loop refuse writes; 0: they do not */
    int64_t time_offset_ms; /* the cluster's time minus the monotonic clock; 0: not known */
    unsigned method;        /* enum rpc_method */
    uint64_t incarnation, kept_incarnation; /* kept: of the cluster file */
    unsigned state;                         /* enum gossip_state */
    unsigned unfit;                         /* bits of enum unfit */
    unsigned opened;                        /* thousandths of the store that it has read */
    struct address address;
};

void note_tell(struct effects *effects, unsigned machine, const struct note *note,
               struct bytes bytes);
/* *ret_bytes is a view. Notes are trusted: a malformed one is a defect. */
void note_read(struct bytes told, struct note *ret_note, struct bytes *ret_bytes);
