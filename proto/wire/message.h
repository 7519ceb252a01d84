/* SPDX-License-Identifier: Apache-2.0
 *
 * What nodes say to each other on their links: one message is one frame, a MessagePack map with
 * integer keys; unknown keys are skipped. One struct holds any message; each kind has the fields
 * it must carry and those it may carry, checked on both sides. PROTOCOL.md, "Nodes". */
#pragma once

#include "proto/model/object.h"
#include "proto/msgpack/write.h"

enum {
    FRAME_SIZE_MAX = 32 << 20,
    LINK_VERSION = 1,
    MESSAGE_NAME_SIZE_MAX = 63, /* NODE_NAME_SIZE_MAX (layout.h) */
    MESSAGE_EXPECT_SIZE_MAX = 256 * (MESSAGE_NAME_SIZE_MAX + 1),
    MESSAGE_TEXT_SIZE_MAX = 512,
};

/* Numbers are on the wire: only append. In brackets what a message may carry besides. */
enum message_kind {
    MESSAGE_HELLO = 1,       /* first on each link, both ways: who, which cluster, which store */
    MESSAGE_REFUSED = 2,     /* text: why this link ends */
    MESSAGE_PING = 3,        /* id [flags] */
    MESSAGE_PONG = 4,        /* id [clock_ms, wall_ms, payload = node/metrics/repair_report.h] */
    MESSAGE_APPLY = 5,       /* id, layout, bucket, key, object [flags, timeout_ms, request_id];
                                target when for a fallback to keep */
    MESSAGE_APPLIED = 6,     /* id, outcome, store_id [flags, layout, digest, credit, pause_ms] */
    MESSAGE_READ = 7,        /* id, layout, bucket, key [flags, timeout_ms, request_id] */
    MESSAGE_READ_REPLY = 8,  /* id, outcome [flags, layout, store_id]; object or digest when DONE */
    MESSAGE_FORWARD = 9,     /* id, layout, timeout_ms, payload = the client's request [flags] */
    MESSAGE_FORWARDED = 10,  /* id, outcome [layout, flags]; payload = the answer when DONE */
    MESSAGE_LAYOUT_GET = 11, /* id */
    MESSAGE_LAYOUT = 12,     /* id [layout]; payload = encoded layout, none if there is none */
    MESSAGE_EXCHANGE = 13,   /* id, layout, payload = a question of repair/exchange.h */
    MESSAGE_EXCHANGED = 14,  /* id [outcome, flags, timeout_ms = pause, payload = the answer] */
    MESSAGE_PURGE = 15,      /* id, layout, payload = a question of repair/purge.h */
    MESSAGE_PURGED = 16,     /* id [payload = the answer] */
    MESSAGE_LIST = 17,       /* id, layout, payload = a query of node/listing/slice.h [flags] */
    MESSAGE_LISTED = 18,     /* id, outcome [payload = the slice] */
    MESSAGE_KIND_END
};

static inline bool message_is_reply(enum message_kind kind)
{
    return kind == MESSAGE_PONG || kind == MESSAGE_APPLIED || kind == MESSAGE_READ_REPLY ||
           kind == MESSAGE_FORWARDED || kind == MESSAGE_LAYOUT || kind == MESSAGE_EXCHANGED ||
           kind == MESSAGE_PURGED || kind == MESSAGE_LISTED;
}

enum message_feature {
    MESSAGE_FEATURE_EXCHANGE = 1 << 0,
    MESSAGE_FEATURE_AES = 1 << 1,
    MESSAGE_FEATURE_LIST = 1 << 4,
};

enum message_flag {
    MESSAGE_SYNC = 1 << 0,       /* APPLY: answer when synced; APPLIED: it is synced */
    MESSAGE_DIGEST = 1 << 1,     /* READ: a digest will do; READ_REPLY: it is one */
    MESSAGE_CAUGHT_UP = 1 << 2,  /* READ_REPLY: counts towards r and pr */
    MESSAGE_OWNER = 1 << 3,      /* READ_REPLY, APPLIED: from an owner (else from kept copies) */
    MESSAGE_HANDOFF = 1 << 4,    /* APPLY: a hint comes home */
    MESSAGE_REPAIR = 1 << 5,     /* APPLY: read repair, may be shed; PING: compare everything */
    MESSAGE_REQUEST_ID = 1 << 6, /* READ: request_id is asked for too; READ_REPLY: it was applied */
    MESSAGE_HOP = 1 << 7, /* FORWARD, within a node: as if the client had asked the receiver */
    MESSAGE_FORGOTTEN = 1 << 8, /* READ_REPLY: request_id is too old to say whether it was */
    MESSAGE_BEHIND = 1 << 9, /* EXCHANGED: the sender may lack writes; reads should ask it last */
    MESSAGE_OLDER = 1 << 10, /* HELLO: the receiver runs on an older copy of its data directory */
    MESSAGE_ITEM_HASH = 1 << 11, /* READ: as digest the item hash will do; READ_REPLY: it is that;
                                    APPLY: reply with the item hash after the merge */
    MESSAGE_PARTIAL = 1 << 12,   /* READ_REPLY: the sender has a second record of the key */
    MESSAGE_HORIZON = 1 << 13,   /* READ: the reply should have the sender's horizon in `epoch` */
    MESSAGE_UNPURGED = 1 << 16,  /* READ_REPLY: the key was not purged since request_id was drawn */
    MESSAGE_DAMAGED = 1 << 20,   /* READ_REPLY, unreadable: for good, not by a read error */
    MESSAGE_MARKED = 1 << 21,    /* READ_REPLY, unreadable: the sender has only a damage marker */
    MESSAGE_GIVE_UP = 1 << 22,   /* PING, with REPAIR: remove damaged records and markers first */
    MESSAGE_RECOVERING = 1 << 23, /* EXCHANGED: the sender catches up, or has just done so */
};

/* Bits of a READ_REPLY's flags. Age n, for a request of epoch e: the object existed by the end of
 * epoch e + 1 - n. 0: unknown. */
enum { MESSAGE_AGE_SHIFT = 13, MESSAGE_AGE_MAX = 7 };

/* APPLIED, READ_REPLY, FORWARDED: why not. */
enum message_outcome {
    MESSAGE_DONE = 0,
    MESSAGE_ABSENT, /* READ: this replica has nothing for the key; LIST: it does not vote */
    MESSAGE_STALE,  /* of another cluster or an old epoch, or from a node that is no member */
    MESSAGE_OVERLOADED,
    MESSAGE_DISK_FULL,
    MESSAGE_DISK_FAILED,
    MESSAGE_UNREADABLE, /* a fault, never "absent": does not vote */
    MESSAGE_NOT_READY,
    MESSAGE_MEMORY_FULL, /* APPLY, FORWARD: no room for a new key */
    MESSAGE_OUTCOME_END
};

struct message {
    enum message_kind kind;
    uint64_t id;         /* pairs answers with requests on one link */
    uint32_t flags;      /* enum message_flag; unknown ones are kept */
    uint32_t outcome;    /* enum message_outcome */
    uint64_t cluster_id; /* digest of the cluster's first layout; 0: none */
    uint64_t epoch;      /* requests: in which they began, as a stamp (PROTOCOL.md) */
    uint64_t target;     /* APPLY: node id of the owner the copy is kept for; 0: for you */
    uint32_t timeout_ms; /* remaining (R-deadline); 0: the receiver's default */
    uint64_t clock_ms;   /* HELLO, PONG, a hop: the sender's monotonic clock; 0: not told */
    uint64_t wall_ms;    /* HELLO, PONG: the sender's Unix time; 0: not told */
    uint64_t store_id;
    uint32_t credit, pause_ms; /* APPLIED of a hint: struct handoff_credit */
    struct bytes bucket, key;
    struct bytes object;  /* encoded */
    uint64_t predecessor; /* APPLY: item hash of the object that this one was made from; 0: none */
    struct bytes payload;
    struct hash128 digest;
    struct request_id request_id;
    struct bytes text; /* REFUSED: one sentence */
    /* HELLO */
    uint32_t version_min, version_max;
    uint64_t features;
    uint64_t node_id, incarnation, purge_round;
    struct bytes name, cluster;
    uint32_t partitions, n_max;
    struct bytes expect;  /* sorted names, each ended by '\n'; empty: none */
    uint32_t loop, loops; /* which of the sender's loops speaks; loops 0: it has one */
};

/* Appends the encoded message, without the frame's length. Asserts what message_decode would
 * refuse; a field that is set and that the kind does not have is a defect too. */
void message_encode(const struct message *message, struct buffer *buffer);
/* False: garbage; close the link. Fields that the kind does not have are left zero. The views look
 * into `bytes`. */
MUST_CHECK bool message_decode(struct bytes bytes, struct message *ret_message);
