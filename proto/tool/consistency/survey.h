/* SPDX-License-Identifier: Apache-2.0
 *
 * `shoal consistency` measures what each pair of a write level and a read level costs, and how
 * stale its reads are. One run is a *survey*, which consists of many probes. A *probe* writes a key
 * through one owner. As soon as that is acknowledged, it reads the key through another owner, and
 * repeats the read until it sees the write.
 *
 * consistency.c has the command, routes.c finds the nodes, pairs.c chooses the pairs of levels,
 * measuring.c runs the probes, and report.c prints the result. */
#pragma once

#include "proto/tool/cli/histogram.h"
#include "proto/tool/cli/tool.h"

enum {
    SURVEY_KEYS = 256, /* Each key has at most one probe at a time. */
    /* Each node takes two file descriptors, and a process is often limited to 1,024. */
    SURVEY_NODES_MAX = 256,
    SURVEY_ROUTES_MAX = 16, /* The most nodes that are used for one key in one region. */
    SURVEY_PAIRS_MAX = 20,
    SURVEY_TTL_S = 60,        /* The keys of a killed run expire after this time. */
    SURVEY_PATIENCE_S = 5,    /* A probe gives up if it has not seen its write by then. */
    SURVEY_FAILURES_MAX = 20, /* A pair is given up after so many failures without a success. */
};

/* The delay of a probe that has never seen its write. */
constexpr uint64_t SURVEY_UNSEEN_US = UINT64_C(1) << 39;

/* One client port. A node with several event loops has several. */
struct survey_node {
    char name[SHOAL_NODE_SIZE], address[SHOAL_NODE_SIZE];
    struct shoal *shoal;
    bool down;
};

struct survey_pair {
    enum shoal_consistency write, read;
    unsigned region;    /* The region in which the probes read. All writes go to region 0. */
    bool promised;      /* These levels promise that the read sees the write. */
    unsigned tolerated; /* So many of a key's owners may fail, whichever they are. */
    uint64_t begun, missed, failed;
    char failure[SHOAL_ERROR_SIZE];     /* The message of the last failed request. */
    struct histogram write_us, read_us; /* `read_us` has the first read of each probe. */
    struct histogram fresh_us; /* From the acknowledgement to the start of the first fresh read. */
    uint64_t second_read_us; /* How long after the acknowledgement a probe makes its second read. */
};

struct survey_key {
    char name[48];
    struct survey_routes {
        unsigned count;
        struct survey_node *at[SURVEY_ROUTES_MAX];
    } routes[SHOAL_REGIONS_MAX];
    bool written; /* The key may exist, so it must be deleted at the end. */
    /* The context of the last read, with which the next write replaces the values that were
     * read. */
    struct buffer context;

    enum { PROBE_NONE, PROBE_WRITES, PROBE_READS, PROBE_PAUSES } stage;
    struct survey_pair *pair;
    struct survey_node *reader;
    uint64_t value;
    unsigned reads;
    uint64_t acked_us;
    uint64_t planned_us;    /* When the second read was due, counted from `acked_us`. */
    uint64_t read_after_us; /* When the present or next read begins, counted from `acked_us`. */
};

struct survey {
    struct tool *tool;
    struct shoal_bytes bucket;
    unsigned region_count;
    struct survey_region {
        char name[SHOAL_REGION_SIZE];
        unsigned owners;
    } regions[SHOAL_REGIONS_MAX]; /* The first one is the tool's own. */
    unsigned node_count, pair_count;
    struct survey_node nodes[SURVEY_NODES_MAX + SURVEY_ROUTES_MAX];
    struct survey_pair pairs[SURVEY_PAIRS_MAX];
    struct survey_key keys[SURVEY_KEYS];
    /* A handle has been stepped since the replies were last taken, so more may be waiting. */
    bool has_news;
    /* The survey uses the nodes that the user has named, and not the keys' owners. */
    bool named_nodes;
    bool same_node; /* Some probe had to read through the node that had taken its write. */
    uint64_t requests, seconds;
};

/* Whether the pair reads in another region than the tool's own, which takes the writes. Such a read
 * crosses the same link as the write. So it arrives later and takes longer than the read of a
 * program in that region, and neither its latency nor its share of misses says anything about such
 * a program. */
static inline bool survey_reads_afar(const struct survey_pair *pair)
{
    return pair->region != 0;
}

/* consistency.c. Both functions print the cause of a failure. */
enum exit_code survey_failed(const struct survey *survey, const struct shoal_reply *reply);
MUST_CHECK bool survey_await(struct shoal *shoal, struct shoal_reply *ret_reply);

/* routes.c */
/* Finds the regions, and connects to the owners of the keys. */
enum exit_code survey_find_routes(struct survey *survey);
/* Sends the request at once. Returns an outcome of libshoal. */
MUST_CHECK int survey_send(struct survey *survey, struct survey_node *node,
                           const struct shoal_request *request);
/* Takes a waiting reply from any node, and returns that node, or NULL if no reply is waiting. */
struct survey_node *survey_next(struct survey *survey, struct shoal_reply *ret_reply);
/* Waits at most so long for a reply. Returns an outcome of libshoal. */
MUST_CHECK int survey_wait(struct survey *survey, uint64_t us);

/* pairs.c */
void survey_choose_pairs(struct survey *survey);

/* measuring.c */
/* Runs the probes. When it returns, no write is under way any more. */
enum exit_code survey_measure(struct survey *survey, uint64_t seconds, uint64_t rate);

/* report.c */
void survey_print(const struct survey *survey);
json_t *survey_json(const struct survey *survey);
