/* SPDX-License-Identifier: Apache-2.0
 *
 * With --queries, the other clients' values are JSON documents (documents.h), and some clients
 * query them. A *walk* is one query with all its pages. Each page goes to any node, and continues
 * at the cursor of the page before it, or at that of one of its entries. An operator declares and
 * drops indexes meanwhile. What must never happen (promise 28 of checker.h):
 *
 *  - a value *stays* during a walk, and its key does not come in that value's place. A value stays
 *    if its write overlaps the quorum of every page, and no write has been begun that may replace
 *    it. So a failed write counts as still under way
 *  - entries are out of order, or a key comes twice under one term
 *  - a key without siblings comes twice on a page
 *  - a key that has matched all the time is not in a result that one round has filled
 *  - an entry has no value that matches, or a value that was never written, has expired, or was
 *    replaced by a write that overlaps the page's quorum
 *  - a register is shown in a state that it has not had during the page
 *  - a query gets `no_index` although its index is declared, or fails without a fault
 *  - an index that is ready differs from the terms of its loop's records
 *  - in a quiet cluster, an index cannot be declared or queried, or its owners disagree */
#pragma once

#include "proto/msgpack/tree.h"
#include "tests/sim/checkers/register_checker.h"
#include "tests/sim/checkers/scans.h"
#include "tests/sim/following/followers.h"
#include "tests/sim/queries/documents.h"

enum {
    QUERIES_PROMISE = 28,
    QUERIES_ENDPOINT = FOLLOWERS_ENDPOINT + 1,
    QUERIERS = 3,
    QUERY_BUCKETS = 4,
    QUERY_INDEXES = QUERY_BUCKETS * DOCUMENT_INDEXES,
    WALK_PAGES_MAX = 24,
    WALK_ENTRIES_MAX = 256,
};

/* The first key of each bucket. */
extern const unsigned query_buckets[QUERY_BUCKETS];

/* A connection with one request at a time. */
struct query_line {
    network_stream stream; /* 0: none */
    struct buffer input;
    uint32_t serial; /* of the request, and of the planned event; older ones are ignored */
    bool waits;
};

struct walk_page {
    unsigned op;                         /* the get that stands for it in the ledger */
    unsigned history_ops[REGISTER_KEYS]; /* the same in the history of each queried register */
    bool several_rounds, disputed;
};

struct walk_entry {
    unsigned key, page;
    unsigned value_count; /* 0: the query has not asked for values */
    uint32_t places;      /* of its values that match, by bit; without values, all */
};

struct walk {
    unsigned bucket; /* in query_buckets */
    struct inquiry inquiry;
    struct rpc_options options; /* without the query's text and the cursor */
    int node;                   /* that gets all pages; -1: any */
    bool breaks;                /* it sometimes continues at the cursor of an entry */

    /* The page at `page_count` is the one that is under way. */
    unsigned page_count, entry_count, failures;
    struct walk_page pages[WALK_PAGES_MAX];
    struct walk_entry entries[WALK_ENTRIES_MAX];
    bool complete;
    bool unsortable; /* a page was refused for its long strings */
    bool warned;     /* a page was `incomplete` */
};

struct querier {
    struct query_line line;
    struct buffer cursor;
    bool walks;
    bool is_aimed; /* its next walk is of the bucket, and at the node, that `walk` has */
    struct walk walk;
};

struct sim_index {
    bool declared; /* as far as the operator has been told */
    bool in_doubt; /* a drop was sent, which may take effect at any time */
    uint64_t declared_us;
};

struct query_counts {
    unsigned long long pages, failures, entries;
    unsigned long long disputed;     /* pages for which owners have disagreed */
    unsigned long long stayed, busy; /* values and keys that a walk had to show */
    unsigned long long declared, dropped, compared;
};

struct queries {
    struct prng prng;
    struct level_draws levels;
    bool drawing;
    uint32_t serial;
    struct querier at[QUERIERS];
    unsigned scripted_key;           /* that a scenario writes */
    unsigned wide_gets[LEDGER_KEYS]; /* that nodes have made for queries across regions */

    struct query_line operator_line;
    unsigned changing, tries; /* the index that the operator declares or drops, while it tries */
    bool drops;
    struct sim_index indexes[QUERY_INDEXES];
    struct index_comparison {
        uint64_t at_us; /* when the loop's indexes were last compared with its records */
        unsigned ready; /* how many were ready after its last step */
    } compared[DRIVER_NODES][LOOPS_MAX];

    struct query_counts counts;
};

/* clients.c */
void queries_init(struct sim_cluster *cluster);
void queries_fini(struct queries *queries);
void queries_start(struct sim_cluster *cluster);
void queries_stop(struct sim_cluster *cluster);
bool queries_end(struct sim_cluster *cluster); /* in a quiet cluster */
void queries_event(struct sim_cluster *cluster, const struct heap_event *event);
void queries_network(struct sim_cluster *cluster, const struct network_event *event);
/* Whether this write, which a node sends to an owner, should come late. If so, a client soon
 * queries its bucket at that owner. */
bool queries_want_lag(struct sim_cluster *cluster, unsigned owner, struct bytes frame);
/* A walk with values and the default quorum, in pages that have room for all keys. */
struct walk walk_of(const struct sim_cluster *cluster, unsigned bucket, struct inquiry inquiry);
void querier_begin(struct sim_cluster *cluster, struct querier *querier, const struct walk *walk);
bool querier_await(struct sim_cluster *cluster, const struct querier *querier);

/* lines.c. An event comes after `after_us`, or when the answer to the request is overdue. */
void query_line_plan(struct sim_cluster *cluster, struct query_line *line, uint64_t after_us);
void query_line_send(struct sim_cluster *cluster, struct query_line *line, unsigned node,
                     struct rpc_request request);
void query_line_close(struct sim_cluster *cluster, struct query_line *line);
/* Returns true if the request has ended. A broken connection is a failure without a code. */
MUST_CHECK bool query_line_take(struct query_line *line, const struct network_event *event,
                                struct rpc_response *ret_response);

/* declarations.c */
bool queries_declare_early(struct sim_cluster *cluster);
/* These begin a declaration or a drop, and wait for its end. */
void queries_begin_change(struct sim_cluster *cluster, unsigned index, bool drops);
bool queries_await_change(struct sim_cluster *cluster);
void queries_operator_event(struct sim_cluster *cluster);
void queries_operator_answered(struct sim_cluster *cluster, const struct rpc_response *response);

/* pages.c judges what a page shows, and walks.c what a whole walk must show. */
void walk_broken(struct sim_cluster *cluster, const struct walk *walk, int key, const char *format,
                 ...) __attribute__((format(printf, 4, 5)));
bool walk_has_register(const struct sim_cluster *cluster, const struct walk *walk, unsigned number);
void walk_page_begin(struct sim_cluster *cluster, struct walk *walk, unsigned node);
/* Takes the first `count` of the entries, which is NULL if the page has failed. */
void walk_page_end(struct sim_cluster *cluster, struct walk *walk, const msgpack_object *entries,
                   unsigned count);
bool walk_page_knows(const struct checker *checker, const struct walk_page *page,
                     const struct op *write);
void walk_judge(struct sim_cluster *cluster, const struct walk *walk);

/* owners.c */
void queries_stepped(struct sim_cluster *cluster, const struct driver_part *part);
void queries_compare_indexes(struct sim_cluster *cluster, const struct driver_part *part);

/* counts.c */
void query_counts_add(struct query_counts *sum, const struct query_counts *counts);
void query_counts_print(const struct query_counts *counts);
/* Whether a series of runs has put its queries to the test. If not, it prints why. */
bool query_counts_suffice(const struct query_counts *sum, unsigned long long runs);
