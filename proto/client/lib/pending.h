/* SPDX-License-Identifier: Apache-2.0
 *
 * The client machine's requests: a table of slots that are used again, and lists of those that
 * wait, that pause before they are repeated, and that are answered. Bookkeeping only. */
#pragma once

#include "proto/client/lib/callers.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_types.h"
#include "proto/wire/rpc.h"

enum {
    PENDING_NONE = UINT16_MAX, /* no slot */
    PENDING_ATTEMPTS_MAX = 8,
    /* A request tries another node after at most this many refusals. The next refusal is final. */
    PENDING_REFUSALS_MAX = 3,
};

static_assert(SHOAL_REQUESTS_MAX <= 1 << 15, "a slot is 15 bits of a msgid");

enum pending_state {
    PENDING_FREE,
    PENDING_WAITING, /* for a link with room */
    PENDING_PAUSED,  /* until `resume_us`, then it is repeated */
    PENDING_SENT,
    PENDING_DONE, /* the reply waits to be taken */
};

/* The read before an overwrite or a delete (read_first.h). */
enum pending_read {
    READ_NONE, /* it needs none, or has its context now */
    READ_UNDECIDED,
    READ_QUORUM,
    READ_ANY, /* the quorum failed: one answer will do */
};

struct pending {
    enum pending_state state;
    uint16_t generation; /* of this slot: tells late answers from those that are awaited */
    uint16_t next, previous;
    uint64_t id, tag;
    struct rpc_request request; /* its views look into `memory` */
    uint8_t *memory;
    uint64_t submitted_us;
    uint64_t deadline_us; /* the request's own; the answer may take a little longer */
    uint64_t resume_us, sent_us;
    unsigned load;           /* the requests on its link when it was sent, including itself */
    uint32_t answers_before; /* the client's count of answers at its submission */
    uint64_t link;           /* that it was last given to; 0: none yet */
    uint64_t size;           /* what it adds to its link's bytes under way */
    int avoid;               /* endpoint that failed it last; -1: none */
    bool maybe_applied;      /* a write that was sent and got no answer, or `unknown` */
    bool asked_again;        /* after an answer from a node that is cut off */
    uint64_t patient_us;     /* since then it has waited for a better node; 0: it has not */
    bool once;               /* never to be repeated */
    bool hidden;             /* a lock's: its reply goes to the list `hidden` instead of `done` */
    bool urgent;  /* it acquires, renews or releases a lock, and must not wait behind others */
    bool batched; /* its attempts may share a batch with others */
    bool reads_at_level;  /* an overwrite that fails if its read does (read_first.h) */
    bool doubt_ends_drop; /* a repeat could not prove the drop's quorum (drops.h) */
    unsigned attempts;
    unsigned clock_waits; /* for the clock of `link`, since the last attempt (timing.h) */
    bool waits;           /* for a change, until `wait_until_us` (watch/waits.h) */
    uint64_t wait_until_us;

    struct caller caller; /* of a register's write, from its first attempt to its end */
    uint16_t gate;        /* of a register's write: its index in `gates`; else 0 */
    bool admitted;        /* it is counted there */
    unsigned stale_ids;   /* attempts under earlier ids; they are not in `attempts` */

    enum pending_read read;
    /* Repeats of the read, and attempts that only waited for the cluster. They are not in
     * `attempts`. */
    unsigned read_repeats;
    struct buffer context;     /* that was read */
    struct {                   /* overwrites.h */
        uint64_t line;         /* a hash of its key */
        uint64_t read_options; /* the bits of `set` that its context has replaced */
        bool in_line;
        uint16_t before, behind; /* its neighbours there */
    } overwrite;

    int refused_by[PENDING_REFUSALS_MAX]; /* endpoints */
    unsigned refusal_count;
    uint64_t refusal_final_us; /* it waits for another node until then */

    struct shoal_reply reply;
};

/* A FIFO list, from which any element can be removed. */
struct pending_list {
    uint16_t first, last;
    unsigned count;
};

struct pending_table {
    unsigned capacity, used;
    uint64_t bytes;       /* of the requests, under way and done */
    uint64_t reply_bytes; /* of the results that wait to be taken */
    struct pending *at;
    uint16_t *generations; /* of all slots, once pending_trim has freed some; else NULL */
    struct pending_list free, waiting, paused, done, hidden;
    uint64_t serial;
    uint32_t timeout_ms; /* of a request that names none; 0: SHOAL_TIMEOUT_MS_DEFAULT */
    unsigned locks;      /* of the handle; slots are kept for their requests */
};

void pending_init(struct pending_table *table);
void pending_fini(struct pending_table *table);
void pending_trim(struct pending_table *table); /* frees the slots of a large, unused table */

/* Whether a request can be sent at all: 0, or an outcome of enum shoal_outcome. */
MUST_CHECK int pending_check(const struct shoal_request *request);
MUST_CHECK int pending_check_batched(const struct shoal_request *request);

/* The same for a register. `ret_plain` is the part of it that pending_add takes. */
MUST_CHECK int pending_check_register(const struct shoal_register_request *request,
                                      struct shoal_request *ret_plain);
/* Adds the options of a register's request that pending_add has not taken. */
void pending_set_register(struct pending *pending, const struct shoal_register_request *request);

/* Copies a request into a free slot, at the end of the list `waiting`. Returns SHOAL_E_FULL if the
 * table has too many requests or bytes, or -ENOMEM. The table may move, which invalidates pointers
 * to other slots. */
MUST_CHECK int pending_add(struct pending_table *table, const struct shoal_request *request,
                           uint64_t now_us, struct pending **ret_pending);
/* The same for a lock's request, which goes to the front of that list and takes a kept slot. */
MUST_CHECK int pending_add_urgent(struct pending_table *table, const struct shoal_request *request,
                                  uint64_t now_us, struct pending **ret_pending);

/* Moves a request to another state and, if that has one, to the end of its list; a request that
 * is to wait again goes to the front, because it is older than the others. Only
 * urgent ones stay before it. */
void pending_move(struct pending_table *table, struct pending *pending, enum pending_state state);

/* The request that an answer with this msgid belongs to; NULL: to none that awaits one. */
struct pending *pending_find(struct pending_table *table, uint32_t msgid);
uint32_t pending_msgid(const struct pending_table *table, const struct pending *pending);

/* Hands out the reply of a request that is done and frees its slot. */
void pending_take(struct pending_table *table, struct pending *pending,
                  struct shoal_reply *ret_reply);

bool pending_is_page(const struct pending *pending); /* a list, a drop or a scan */
bool pending_writes(const struct pending *pending);  /* one key or register */
bool pending_on_register(const struct pending *pending);
/* Empties the reply for the answer to the next attempt. */
void pending_clear_reply(struct pending *pending);

static inline bool pending_reads_first(const struct pending *pending)
{
    return pending->read == READ_QUORUM || pending->read == READ_ANY;
}

static inline bool pending_sends_write(const struct pending *pending)
{
    return pending_writes(pending) && !pending_reads_first(pending);
}

/* A request that looks for another node keeps the refusal, for the case that it finds none. */
static inline bool pending_holds_refusal(const struct pending *pending)
{
    return pending->reply.failed;
}

static inline struct pending *pending_at(struct pending_table *table, uint16_t slot)
{
    return slot == PENDING_NONE ? NULL : &table->at[slot];
}
