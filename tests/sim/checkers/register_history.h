/* SPDX-License-Identifier: Apache-2.0
 *
 * The requests to one register with their outcomes, and whether a single copy could have given
 * these outcomes. This part knows nothing of nodes. */
#pragma once

#include "proto/wire/rpc.h"
#include "tests/sim/queries/documents.h"

#define HISTORY_NEVER UINT64_MAX
#define HISTORY_CHECK RPC_REGISTER_COMMIT /* the method of an item that has only a condition */

enum {
    /* The caller of the gets that stand for a follower's entry, and for its copy after `caught_up`.
     * They rule out no failed write, and a copy may still have a value whose time has passed. */
    HISTORY_FOLLOWER = 96,
    HISTORY_COPY = 97,
    /* The caller of the gets that stand for a listing or a scan. Unlike real gets, they neither
     * rule out a failed write nor make an expiry final. */
    HISTORY_LISTER = 98,
    HISTORY_OBSERVER = 99, /* the caller of the gets that the checker adds itself */
};

enum history_condition { HISTORY_ALWAYS, HISTORY_IF_ABSENT, HISTORY_IF_EXISTS, HISTORY_IF_MATCH };

enum history_outcome {
    HISTORY_UNKNOWN, /* a write may happen later, or never; see `applied_us` */
    HISTORY_DONE,
    HISTORY_CONFLICT,
    HISTORY_NO_SUM,  /* an add found a value that is no number, or an overflow */
    HISTORY_REFUSED, /* nothing happened, and nothing was shown */
    HISTORY_HELD,    /* an item of a transaction has changed nothing, and has not failed */
};

/* Decimal digits, or a text that has them: after a letter, or in a JSON document. */
struct history_value {
    int64_t number;
    bool is_text;
};

struct history_op {
    unsigned caller;
    unsigned transaction; /* the number of the one whose item it is, or 0 */
    enum rpc_method method;
    enum history_condition condition;
    uint64_t match, ttl_ms, after_version;
    uint64_t rival_version; /* of an import: the exporting cluster has given out this one since */
    int64_t amount, min, max;
    struct history_value value; /* that it puts, is shown, or gets as its sum */
    struct request_id id;
    bool has_id;
    unsigned attempts;
    uint64_t begin_us, end_us; /* `end_us`: HISTORY_NEVER while the outcome is unknown */
    /* When a proposer last applied this write; 0: that is not known. If the write takes effect, it
     * comes before each request that begins later. So such a request settles a failed write. */
    uint64_t applied_us;
    enum history_outcome outcome;
    enum rpc_error error; /* of the latest attempt */
    /* The version that it wrote or was shown; 0: absent. With an unknown outcome, it comes from a
     * receipt that a majority has stored. */
    uint64_t version;
};

/* Whether a client has sent it as a request for this register. */
static inline bool history_is_request(const struct history_op *op)
{
    return op->caller < HISTORY_FOLLOWER;
}

/* A commit does not tell the sums of its adds. */
static inline bool history_shows_sum(const struct history_op *op)
{
    return op->method == RPC_REGISTER_ADD && op->transaction == 0;
}

struct history {
    struct history_op *ops; /* in the order of `begin_us` */
    unsigned count, capacity;
};

struct history_limits {
    uint64_t until_us;       /* what happens from then on is not judged */
    uint64_t clocks_us;      /* by which two wall clocks have differed at most */
    uint64_t epoch_versions; /* versions may jump to just above a multiple of this */
};

unsigned history_add(struct history *history, const struct history_op *op); /* returns its index */
void history_fini(struct history *history);
void history_print(const struct history *history, uint64_t around_us);

void history_use_documents(bool documents); /* Chooses the form of texts, before a run. */
void history_value_encode(struct history_value value, struct buffer *buffer);
MUST_CHECK bool history_value_decode(struct bytes bytes, struct history_value *ret_value);

static inline bool history_value_equal(struct history_value a, struct history_value b)
{
    return a.number == b.number && a.is_text == b.is_text;
}

/* The last digits of a text choose the fields of its document. */
static inline unsigned history_document(struct history_value value)
{
    return (unsigned)((uint64_t)value.number % DOCUMENTS_MAX);
}

static inline bool history_value_matches(struct history_value value, const struct inquiry *inquiry)
{
    return value.is_text && inquiry_matches(inquiry, history_document(value));
}

/* NULL: the history is linearizable. Otherwise the reason why `ret_op` does not fit. */
const char *history_check(const struct history *history, const struct history_limits *limits,
                          const struct history_op **ret_op);

/* Where a request may lie in the order of the register's states. */
struct history_span {
    bool known; /* it has such a place, and real time binds it like a client's request */
    unsigned first, last;
    uint64_t gaps; /* by bit, from `first` on: places between them that do not fit */
};

/* Returns one span for each op of a linearizable history. The caller frees them. */
struct history_span *history_spans(const struct history *history,
                                   const struct history_limits *limits);
