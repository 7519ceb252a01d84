/* SPDX-License-Identifier: Apache-2.0
 *
 * One request, from its arrival until nothing is outstanding for it. Only this folder sees it. */
#pragma once

#include "node/requests/read_quorum.h"
#include "node/requests/requests.h"
#include "node/requests/write_quorum.h"

/* `retry_after_ms` after an overload, and after a node was lost. */
enum { RETRY_SOON_MS = 100, RETRY_LATER_MS = 1000 };

enum { REQUEST_FEW_VERSIONS = 16 }; /* so many fit in an array on the stack */

enum request_stage {
    REQUEST_FORWARDED, /* an owner coordinates: its answer is handed back */
    REQUEST_READING,   /* a get; or the read before an overwrite, a delete or a retry */
    REQUEST_WRITING,   /* a put or delete: the local write, then the others */
};

/* Stands for the unknown versions of a damaged key, so that a delete has something to cover and
 * leaves a tombstone. It names no value: no run is 0. */
#define DAMAGE_DOT ((struct dot){.actor = {.run = 0, .e = 1}, .counter = 1})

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
    uint64_t horizon; /* before the read began */
    unsigned target;
    bool partial;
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
    bool queued, begun; /* queued: in requests->first_queued */
    bool counted;       /* a get that was queued again: its first attempt was counted */
    bool linking;       /* the node has just started: it waits for links to the owners */
    struct request *queue_next, *queue_previous;
    uint64_t held; /* counted in env->request_bytes, objects too, until it is freed */

    enum rpc_method method;
    struct rpc_options options;
    struct bytes bucket, key, value; /* in `block`, like the context of the options */
    bool forwarded_here;             /* it may not be handed on again */
    uint64_t hint_for;               /* it renews a damaged hint for this owner; 0: it does not */
    unsigned n, r, w, pr, pw, dw;
    struct place place;
    uint64_t begun_us, deadline_ms, half_ms;
    uint64_t sent_ms; /* the client sent its first attempt at this time or before */

    enum request_stage stage;
    struct timer timer;
    bool half_told, hedged;
    bool has_context;
    bool get_started, put_started;
    struct call *forward_call;
    struct peer *hop;        /* the sibling that has the key: it does the whole request */
    uint32_t silent_leavers; /* bits of drained members that a get could not ask */
    uint32_t forward_tried;  /* bits of those that were asked to coordinate */
    bool forward_lost;       /* one of them did not answer: it may be done */
    uint32_t refusal;        /* enum message_outcome: why the last one would not */

    /* the local read and write */
    struct local_read read; /* at most one: this node is asked once */
    struct replica_op write_op;
    unsigned busy;        /* operations on the own store under way: it may not be freed */
    bool done;            /* to be freed when no longer busy */
    uint64_t write_us;    /* since when the own record was wanted; 0: it was not */
    uint64_t written;     /* write number of the local copy */
    uint64_t predecessor; /* item hash of the object that the write changed; 0: none */
    bool waits_written, waits_synced;
    struct request *wait_next, *wait_previous;
    uint32_t siblings;      /* live versions after the write */
    bool was_applied;       /* by another attempt: spread what was read, change nothing */
    bool found_damage;      /* the own copy is damaged, or is a damage marker */
    bool replaces_damage;   /* no owner has a readable copy, so the write starts the key anew */
    bool reads_for_owner;   /* an overwrite at a node that forwards it */
    struct request_id name; /* the id under which the write is stored, but for its variant */
    struct request *next, *previous;

    /* request_new does not zero the fields below, so that their memory is reused. Buffers start
     * empty. The machines and arrays are undefined until their stage sets them. */
    struct context context;
    struct buffer block;
    struct buffer object; /* encoded: what the others are sent */
    struct buffer body;   /* packed: "context", and "values" and "timestamp_us" if they are due */
    struct read_quorum read_quorum;
    struct write_quorum write_quorum;
    struct call *get_calls[PREFLIST_MAX], *put_calls[PREFLIST_MAX]; /* as many as in the list */
    uint64_t forwarded_us[PREFLIST_MAX]; /* those in `forward_tried`; 0: it was not even sent */
};

/* requests.c */
void request_begin(struct requests *requests, struct request *request);

/* admission.c, for a get that has turned out to have `size` bytes. Whether that is more than was
 * expected, and its answer would have to wait behind too many others. */
bool request_outgrows_answers(const struct requests *requests, const struct request *request,
                              uint64_t size);
/* Queues it again, and withdraws this attempt. False: it has no client here. */
MUST_CHECK bool request_queue_again(struct requests *requests, struct request *first,
                                    uint64_t size);

/* request.c */
struct request *request_new(struct requests *requests, const struct rpc_request *decoded,
                            struct bytes message, uint64_t charge);
/* Ends an answered request. It is freed as soon as the store has no operation of it. */
void request_release(struct requests *requests, struct request *request);
/* Hundreds of requests do not fit the processor's cache: fetches the one (or NULL) that comes next.
 */
void request_prefetch(const struct request *request, enum rpc_method method);
void request_memory_free(struct request *request);
void request_charge(struct requests *requests, struct request *request, uint64_t bytes);
void request_arm(struct requests *requests, struct request *request);
void request_unqueue(struct requests *requests, struct request *request);
void request_wait_for_disk(struct requests *requests, struct request *request, bool synced);
void request_stop_waiting(struct requests *requests, struct request *request);
uint32_t request_remaining_ms(const struct requests *requests, const struct request *request);
/* NULL: the target is this node, or is not known. */
struct peer *request_peer(const struct requests *requests, const struct request *request,
                          unsigned target);
bool request_target_down(const struct requests *requests, const struct request *request,
                         unsigned target);
void request_draw_id(struct requests *requests, struct request *request);
/* Whether it adds a version, which its request id names: a put, or a delete with `lww`. A delete
 * with an empty context changes nothing. */
bool request_mints(const struct request *request);
/* Whether a second coordinator may be asked while the first may still do it (R-retry). */
bool request_repeatable(const struct request *request);

/* options.c. False: the request was answered with an error. */
void options_apply_defaults(const struct requests *requests, struct request *request);
MUST_CHECK bool options_resolve(struct requests *requests, struct request *request);
void options_for_other_owners(const struct request *request, struct write_options *options);
MUST_CHECK bool options_open_context(struct requests *requests, struct request *request);

/* forwarding.c */
enum request_next forwarding_start(struct requests *requests, struct request *request);
enum request_next forwarding_decline(struct requests *requests, struct request *request);
enum request_next forwarding_hop(struct requests *requests, struct request *request);
enum request_next forwarding_reply(struct requests *requests, struct request *request,
                                   const struct message *message);
enum request_next forwarding_lost(struct requests *requests, struct request *request);
bool forwarding_finds_owner(const struct requests *requests, const struct request *request);

/* reading.c, read_repair.c */
enum request_next reading_start(struct requests *requests, struct request *request);
enum request_next reading_step(struct requests *requests, struct request *request,
                               struct read_event *event);
enum request_next reading_reply(struct requests *requests, struct request *request, unsigned target,
                                const struct message *message);
enum request_next reading_own_copy(struct requests *requests, struct request *request, int outcome,
                                   const struct store_record *record);
void read_repair(struct requests *requests, struct request *request);

/* writing.c */
enum request_next writing_start(struct requests *requests, struct request *request);
enum request_next writing_after_read(struct requests *requests, struct request *request);
enum request_next writing_own_copy(struct requests *requests, struct request *request, int outcome,
                                   const struct store_record *record);
enum request_next writing_step(struct requests *requests, struct request *request,
                               struct write_event *event);

/* change.c */
void request_name(struct requests *requests, struct request *request); /* sets request->name */
/* Whether the object shows that another attempt of this write was applied. */
bool request_was_applied(const struct request *request, const struct object *object);
/* Applies the write to `object`, which `record` (NULL: none) holds, and fills replica->news. Sets
 * `ret_mint` if it adds a version. */
void request_change(struct requests *requests, struct request *request,
                    const struct store_record *record, struct object *object,
                    struct actor *ret_mint);

/* answer.c */
struct buffer *answer_buffer(struct requests *requests); /* empty, for the next answer */
void answer_get(struct requests *requests, struct request *request);
void answer_get_failed(struct requests *requests, struct request *request);
void answer_describe_put(struct requests *requests, struct request *request,
                         const struct object *object);
void answer_put(struct requests *requests, struct request *request);
void answer_put_failed(struct requests *requests, struct request *request);
void request_answer(struct requests *requests, struct request *request,
                    const struct buffer *buffer);
/* It counts as answered, but nothing is sent. */
void request_withdraw(struct requests *requests, struct request *request);
/* Answers with an error. Like the next function, it returns REQUEST_ENDS. */
__attribute__((format(printf, 5, 6))) enum request_next
request_fail(struct requests *requests, struct request *request, enum rpc_error error,
             const struct rpc_details *details, const char *format, ...);
/* Tells the peer that forwarded it that nothing was done here, so that it may ask another node. */
enum request_next request_refuse(struct requests *requests, struct request *request,
                                 enum message_outcome outcome);

/* explain.c: an entry for the answer's map */
void explain_read(const struct requests *requests, const struct request *request,
                  struct buffer *buffer);
void explain_write(const struct requests *requests, const struct request *request,
                   struct buffer *buffer);
/* The same for the log: name:role:verdict:us of each node that was asked. */
void explain_text(const struct requests *requests, const struct request *request,
                  struct buffer *text);

/* slow_log.c: counts an answered request, and logs it if it was slow */
void slow_log_request_end(struct requests *requests, const struct request *request,
                          enum rpc_error code);
