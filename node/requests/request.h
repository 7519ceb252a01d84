/* SPDX-License-Identifier: Apache-2.0
 *
 * One request that this node coordinates or hands on, from its arrival until nothing is
 * outstanding for it any more. Shared by requests.c and the files request_*.c. */
#pragma once

#include "node/machine.h"
#include "node/requests/get_coordinator.h"
#include "node/requests/put_coordinator.h"

/* When it is worth another try: after an overload; after a node was lost. */
enum { RETRY_SOON_MS = 100, RETRY_LATER_MS = 1000 };

enum { REQUEST_FEW_VERSIONS = 16 }; /* so many need no memory to be shown */

enum request_stage {
    REQUEST_FORWARDED, /* an owner coordinates: its answer is handed back */
    REQUEST_READING,   /* a get; or the read before an overwrite, a delete or a retry */
    REQUEST_WRITING,   /* a put or delete: the local write, then the others */
};

/* What a stage wants done next. Stages never call each other: requests.c has the one switch. */
enum request_next {
    REQUEST_WAITS,    /* for a peer, the disk or its timer */
    REQUEST_READS,    /* reading.c */
    REQUEST_HAS_READ, /* writing.c: the read before a write is done */
    REQUEST_WRITES,   /* writing.c: this node coordinates the write */
    REQUEST_FORWARDS, /* forwarding.c: to the next best coordinator */
    REQUEST_DECLINES, /* forwarding.c: this node cannot coordinate, and `refusal` says why */
    REQUEST_ENDS,     /* it is answered, and nothing is left to do */
};

/* A read on this node's own store for one target of the get machine. */
struct local_read {
    struct replica_op op;
    unsigned target;
};

struct request {
    /* origin: a client here, or a peer that handed it on */
    uint64_t client;
    uint64_t link, link_call;
    uint32_t id;
    bool answered;
    uint64_t charged;   /* bytes counted in the client's until it is answered */
    uint64_t expected;  /* counted there besides */
    bool first;         /* of its client: large requests of others do not keep it waiting */
    bool blind;         /* a write that reads nothing first and shows nothing */
    bool queued, begun; /* queued: in node->first_queued */
    struct request *queue_next, *queue_previous;
    uint64_t held; /* counted in node->inflight_bytes, objects too, until it is freed */

    enum rpc_method method;
    struct rpc_options options;
    struct bytes bucket, key, value; /* in `block`, like the context of the options */
    bool forwarded_here;             /* it may not be handed on again */
    uint64_t kept_for;               /* it renews a damaged copy for this owner; 0: it does not */
    unsigned n, r, w, pr, pw, dw;
    uint64_t position;
    unsigned partition;
    struct preflist list;
    int self; /* this node's place in the list, or -1 */
    uint64_t begun_us, deadline_ms, half_ms;
    uint64_t sent_ms; /* the client sent its first attempt at this time or before */

    enum request_stage stage;
    struct timer timer;
    bool half_told, hedged;
    bool has_context;
    bool get_started, put_started;
    struct call *forward_call;
    struct peer *hop;       /* the sibling that has the key: it does the whole request */
    uint32_t forward_tried; /* bits of those that were asked to coordinate */
    bool forward_lost;      /* one of them did not answer: it may be done */
    uint32_t refusal;       /* enum message_outcome: why the last one would not */

    /* the local read and write */
    struct local_read read; /* at most one: this node is asked once */
    struct replica_op write_op;
    unsigned busy;     /* operations on the own store under way: it may not be freed */
    bool done;         /* to be freed when no longer busy */
    uint64_t write_us; /* since when the own record was wanted; 0: it was not */
    uint64_t written;  /* write number of the local copy */
    bool waits_written, waits_synced;
    struct request *wait_next, *wait_previous;
    uint32_t siblings;      /* live versions after the write */
    bool was_applied;       /* by another attempt: spread what was read, change nothing */
    bool reads_for_owner;   /* an overwrite at a node that forwards it */
    struct request_id name; /* the id under which the write is stored, but for its variant */
    struct request *next, *previous;

    /* From here on memory that the next request takes over (request_new): empty, or undefined where
     * the machines and the list do not say what is in it. */
    struct context context;
    struct buffer block;
    struct buffer object; /* encoded: what the others are sent */
    struct buffer body;   /* packed: "context", and "values" and "timestamp_us" if they are due */
    struct get_coordinator get;
    struct put_coordinator put;
    struct call *get_calls[PREFLIST_MAX], *put_calls[PREFLIST_MAX]; /* as many as in the list */
    uint64_t forwarded_us[PREFLIST_MAX]; /* those in `forward_tried`; 0: it was not even sent */
};

void request_charge(struct node *node, struct request *request, uint64_t bytes);
struct buffer *answer_buffer(struct node *node); /* empty: the next answer is made in it */
/* The same, begun: pack one value, then request_answer. */
struct buffer *request_answer_begin(struct node *node, const struct request *request);
void request_release(struct node *node, struct request *request); /* frees it, now or when idle */
void request_arm(struct node *node, struct request *request);
uint32_t request_remaining_ms(const struct node *node, const struct request *request);
struct peer *request_peer(const struct node *node, const struct request *request,
                          unsigned target); /* NULL: this node, or one that is not known */
bool request_target_down(const struct node *node, const struct request *request, unsigned target);

/* request_route.c */
/* Opens the context token; false: the request was failed and released. */
MUST_CHECK bool request_open_context(struct node *node, struct request *request);
void request_draw_id(struct node *node, struct request *request);
void request_unqueue(struct node *node, struct request *request);
/* Whether it adds a version, which its request id names: a put, or a delete as last write. */
bool request_mints(const struct request *request);
/* Whether a second coordinator may be asked while the first may still do it (R-retry). */
bool request_repeatable(const struct request *request);

void request_pack_values(struct node *node, const struct request *request,
                         const struct object *object, struct buffer *buffer);
void request_pack_context(struct node *node, const struct request *request,
                          const struct object *object, struct buffer *buffer);

/* request_explain.c: a key and its value for the answer's map */
void request_explain_get(struct node *node, const struct request *request, struct buffer *buffer);
void request_explain_put(struct node *node, const struct request *request, struct buffer *buffer);
/* The same as text, for the log: name:role:verdict:us, with spaces between; nodes not asked are
 * left out. */
void request_explain_text(struct node *node, const struct request *request, struct buffer *text);

/* request_note.c: counts it, and logs it if it was slow; when its answer is there */
void request_note_end(struct node *node, const struct request *request, enum rpc_error code);

/* request_change.c */
void request_name(struct node *node, struct request *request); /* sets request->name */
/* Whether the object shows that another attempt of this write was applied. */
bool request_was_applied(const struct request *request, const struct object *object);
/* Applies the write to `object`, which `record` (NULL: none) holds, and fills node->news. Sets
 * `ret_mint` if it adds a version. */
void request_change(struct node *node, struct request *request, const struct store_record *record,
                    struct object *object, struct actor *ret_mint);

void request_put_wait_end(struct node *node, struct request *request);
struct request *request_new(struct node *node, const struct rpc_request *decoded,
                            struct bytes message, uint64_t charge);
void request_wait_for_disk(struct node *node, struct request *request, bool synced);
void request_memory_free(struct request *request);
void options_apply_defaults(const struct node *node, struct request *request);
bool options_resolve(struct node *node, struct request *request);
void answer_describe_put(struct node *node, struct request *request, const struct object *object);
void read_repair(struct node *node, struct request *request);
enum request_next request_fail(struct node *node, struct request *request, enum rpc_error error,
                               const struct rpc_details *details, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
enum request_next request_forward(struct node *node, struct request *request);
enum request_next request_forward_on(struct node *node, struct request *request);
bool forwarding_finds_owner(const struct node *node, const struct request *request);
enum request_next request_hop(struct node *node, struct request *request);
enum request_next request_forward_reply(struct node *node, struct request *request,
                                        const struct message *message);
enum request_next request_forward_lost(struct node *node, struct request *request);
void request_begin(struct node *node, struct request *request);
enum request_next request_get_event(struct node *node, struct request *request,
                                    struct get_event *event);
enum request_next reading_own_copy(struct node *node, struct request *request, int outcome,
                                   const struct store_record *record);
enum request_next request_get_reply(struct node *node, struct request *request, unsigned target,
                                    const struct message *message);
enum request_next request_get_start(struct node *node, struct request *request);
void request_answer(struct node *node, struct request *request, const struct buffer *buffer);
enum request_next request_refuse(struct node *node, struct request *request,
                                 enum message_outcome outcome);
void answer_get(struct node *node, struct request *request);
void answer_get_failed(struct node *node, struct request *request);
void answer_put(struct node *node, struct request *request);
void answer_put_failed(struct node *node, struct request *request);
enum request_next writing_own_copy(struct node *node, struct request *request, int outcome,
                                   const struct store_record *record);
enum request_next request_put_start(struct node *node, struct request *request);
enum request_next request_put_read(struct node *node, struct request *request);
enum request_next request_put_event(struct node *node, struct request *request,
                                    struct put_event *event);
