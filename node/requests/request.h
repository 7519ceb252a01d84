/* SPDX-License-Identifier: Apache-2.0
 *
 * One request, from its arrival until nothing is outstanding for it. Only this folder sees it. */
#pragma once

#include "node/requests/operations/operation.h"
#include "node/requests/write_quorum.h"

/* `retry_after_ms` after an overload, and after a node was lost. */
enum { RETRY_SOON_MS = 100, RETRY_LATER_MS = 1000 };

/* Each has a row in requests.c. */
enum request_stage {
    REQUEST_QUEUED,       /* it has entered no other stage yet */
    REQUEST_FORWARDED,    /* an owner coordinates: its answer is handed back */
    REQUEST_READING,      /* a get; or the read before an overwrite, a delete or a retry */
    REQUEST_WRITING,      /* the own copy is written, then the others */
    REQUEST_WRITING_BACK, /* a get brings its result to a majority before it answers */
    REQUEST_PROPOSING,    /* it waits for a register's proposer on this node */
    REQUEST_RIDING,       /* an increment that another request writes */
};

struct request_admission {
    uint64_t charged;  /* bytes that count against its client until it is answered */
    uint64_t expected; /* bytes that it will probably need; they count there too */
    TAILQ_ENTRY(request) in_queue;
    bool first; /* a client's first request skips the queue */
    bool blind; /* a write that reads nothing first and returns no values */
    bool queued, begun;
    bool counted; /* a get that was queued again: its first attempt was counted */
};

struct request_forwarding {
    struct call *call;
    struct peer *hop;               /* the local loop that has the key: it does the whole request */
    uint32_t tried;                 /* the targets that were asked to coordinate, by bit */
    uint32_t refusal;               /* enum message_outcome: why the last one refused */
    uint8_t refusals[PREFLIST_MAX]; /* the same by target */
    const char *too_old;            /* a node that was passed over, because it knows no levels */
    bool spares_disk; /* this owner has a slow disk, and coordinates only if no better one does */
};

/* Where the answer goes: to a client of this loop, or over the link that forwarded the request. */
struct request_answer {
    uint64_t client;
    struct key_batch *batch; /* the client's batch that collects the answer; NULL: none */
    uint64_t link, link_call;
    uint32_t id;
    enum message_kind link_reply;
};

/* A read of this node's own store, for one target of the read quorum. */
struct local_read {
    struct replica_op op;
    uint64_t horizon; /* before the read began */
    unsigned target;
    bool partial;
};

struct request_reading {
    bool started;            /* request->read_quorum is valid */
    bool hedged;             /* the time to ask one more node has passed */
    bool impatient;          /* it has stopped waiting for the first `n` owners */
    bool expired;            /* its time is over, so no other region is asked any more */
    bool decided;            /* it has its outcome, and waits for no other region any more */
    bool seeks_copy;         /* it is relayed from a region whose copies are all damaged */
    bool measured;           /* a sampled get was answered, so staleness.c will count it */
    uint8_t answer_replies;  /* then so many of read_quorum.replies made the answer */
    uint32_t answer_owners;  /* and these owners had replied, by bit */
    uint32_t silent_leavers; /* drained members that could not be asked, by bit */
    uint64_t hint_for;       /* the read renews a damaged hint for this owner; 0: it does not */
    struct local_read own;
};

struct request_writing {
    struct replica_op op; /* locks and reads the own copy */
    uint64_t begun_us;    /* when `op` began; 0: it has not */
    uint64_t written;     /* the write number of the own copy */
    uint64_t predecessor; /* the item hash of the object that the write changed; 0: none */
    TAILQ_ENTRY(request) in_queue;
    struct request_id name; /* the id under which the write is stored, but for its variant */
    uint32_t siblings;      /* live versions after the write */
    uint16_t riders;        /* increments that it writes too (types/types.h) */
    uint8_t list_count;     /* of the preference list before a read added to it; 0: none did */
    bool started;           /* the own copy is changed, and request->write_quorum is valid */
    bool waits_written, waits_synced; /* it is in requests->unwritten, or ->unsynced */
    bool was_applied;                 /* by another attempt: spread what was read, change nothing */
    bool found_damage;                /* the own copy is damaged, or is a damage marker */
    bool replaces_damage;  /* no owner has a readable copy, so the write starts the key anew */
    bool replaces_content; /* a put with `whole` has found other values or items */
    bool reads_for_owner;  /* this node only reads; then it forwards the write */
};

/* The sets have a bit for each owner, by its index in the preference list. */
struct request_write_back {
    uint32_t holders;  /* they are known to have the get's result */
    uint32_t behind;   /* they have replied to the read with less */
    uint32_t asked;    /* they were sent the result, or could not be */
    uint32_t awaited;  /* their answer is expected */
    uint32_t roomless; /* they have refused it for lack of disk space or memory */
    bool overloaded;   /* one has refused it because of its load */
    unsigned last;     /* for the log: the owner that has answered last, or else was asked last */
    uint64_t begun_us;
};

struct request_proposing {
    struct proposer *proposer; /* in the stage REQUEST_PROPOSING; NULL: it has left */
    TAILQ_ENTRY(request) in_queue;
    bool in_cohort;
    struct register_outcome outcome; /* if the present round succeeds */
    struct request_id drawn;         /* the last id that this struct's requests have drawn */
    unsigned awaited;                /* the owner for which a round has waited longest */
    uint64_t awaited_us;             /* how long; 0: for none */
};

/* Increments of one counter that wait for the key's lock together become one write. The first one
 * leads: it goes through the stages, and the others, its riders, share its outcome. */
struct request_increments {
    struct request_queue riders; /* valid while writing.riders > 0 */
    struct request *leader;      /* in the stage REQUEST_RIDING; NULL: it has left */
    int64_t value;               /* a rider's answer; for a leader, the sum of its riders */
    uint64_t expires_ms;         /* of a leader's increments */
};

struct request_regions {
    struct relays *relays; /* NULL: it waits for no other region */
    struct epoch *late_in; /* a relayed write of the epoch before arrived in this one */
    uint64_t stamp;        /* relayed: the epoch in which its coordinator began it */
};

struct request {
    const struct operation *operation;
    struct rpc_options options;
    struct bytes bucket, key, value; /* in `block`, like the context of the options */
    int64_t amount;
    struct rpc_change change;
    enum rpc_method method;
    enum request_stage stage;
    unsigned n, r, w, pr, pw, dw;
    struct key_preflist preflist;
    struct timer timer;
    uint64_t begun_us, deadline_ms, half_ms;
    uint64_t sent_ms; /* the client sent its first attempt at this time or before */
    uint64_t held;    /* bytes counted in env->request_bytes, objects too, until it is freed */
    uint16_t busy;    /* the own store is reading for it: it may not be freed */
    bool writes, answered;
    bool done;           /* it is freed when it is no longer busy */
    bool half_told;      /* its stage was told that half of the timeout has passed */
    bool has_context;    /* `context` is valid */
    bool forwarded_here; /* another node has forwarded it */
    bool relayed;        /* that node is in another region */
    bool paused;         /* its timer routes it again */
    bool in_doubt; /* an earlier attempt may be applied: it was proposed, or its owner was lost */
    TAILQ_ENTRY(request) in_all; /* a free request uses only the link to the next one */

    /* An operation that never enters a stage leaves that part all zeroes. */
    struct request_admission admission;
    struct request_forwarding forwarding;
    struct request_answer answer;
    struct request_reading reading;
    struct request_writing writing;
    struct request_regions regions;

    /* request_new does not zero the fields below, so that their memory is reused. Buffers start
     * empty, and no calls are left. The rest is undefined until its stage sets it. */
    struct context context;
    struct buffer block;  /* the client's message */
    struct buffer object; /* writing: the encoded object that the other owners are sent */
    struct buffer body;   /* writing: a map of the answer's entries that describe the object */
    struct read_quorum read_quorum;
    struct write_quorum write_quorum;
    struct call *read_calls[PREFLIST_MAX], *write_calls[PREFLIST_MAX]; /* by target */
    uint64_t forwarded_us[PREFLIST_MAX]; /* for forwarding.tried; 0: nothing was sent */
    struct request_write_back write_back;
    struct request_proposing proposing;
    struct request_increments increments;
};
