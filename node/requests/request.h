/* SPDX-License-Identifier: Apache-2.0
 *
 * One request, from its arrival until nothing is outstanding for it. Only this folder sees it. */
#pragma once

#include "node/requests/batches/key_batch.h"
#include "node/requests/reading.h"
#include "node/requests/regions/regions.h"
#include "node/requests/registers/proposer.h"
#include "node/requests/types/types.h"
#include "node/requests/writing.h"

/* `retry_after_ms` after an overload, and after a node was lost. */
enum { RETRY_SOON_MS = 100, RETRY_LATER_MS = 1000 };

enum request_stage {
    REQUEST_FORWARDED, /* an owner coordinates: its answer is handed back */
    REQUEST_READING,   /* a get; or the read before an overwrite, a delete or a retry */
    REQUEST_WRITING,   /* the own copy is written, then the others */
    REQUEST_PROPOSING, /* it waits for a register's proposer on this node */
    REQUEST_FOLLOWING, /* an increment that another request writes */
};

struct request_admission {
    uint64_t charged;  /* bytes that count against its client until it is answered */
    uint64_t expected; /* bytes that it will probably need; they count there too */
    TAILQ_ENTRY(request) in_queue;
    bool first; /* a client's first request skips the queue */
    bool blind; /* a write that reads nothing first and returns no values */
    bool queued, begun;
    bool counted; /* a get that was queued again: its first attempt was counted */
    bool linking; /* it waits for the first links to the owners, or for a register's new owners */
};

struct request_forwarding {
    struct call *call;
    struct peer *hop; /* the local loop that has the key: it does the whole request */
    uint32_t tried;   /* the targets that were asked to coordinate, by bit */
    uint32_t refusal; /* enum message_outcome: why the last one refused */
    bool lost;        /* one of them did not answer, so it may have applied the write */
};

/* Where the answer goes: to a client of this loop, or over the link that forwarded the request. */
struct request_answer {
    uint64_t client;
    struct key_batch *batch; /* the client's batch that collects the answer; NULL: none */
    uint64_t link, link_call;
    uint32_t id;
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
    struct place place;
    struct timer timer;
    uint64_t begun_us, deadline_ms, half_ms;
    uint64_t sent_ms; /* the client sent its first attempt at this time or before */
    uint64_t held;    /* bytes counted in env->request_bytes, objects too, until it is freed */
    uint16_t busy;    /* the own store is reading for it: it may not be freed */
    bool answered;
    bool done;             /* it is freed when it is no longer busy */
    bool half_told;        /* its stage was told that half of the timeout has passed */
    bool has_context;      /* `context` is valid */
    bool forwarded_here;   /* another node has forwarded it */
    bool relayed;          /* that node is in another region */
    uint64_t relay_stamp;  /* relayed: the epoch in which that node began it, as in its message */
    struct epoch *late_in; /* a relayed write of the epoch before arrived in this one */
    struct relays *relays; /* NULL: it waits for no other region */
    TAILQ_ENTRY(request) in_all; /* a free request uses only the link to the next one */

    /* An operation that never enters a stage leaves that part all zeroes. */
    struct request_admission admission;
    struct request_forwarding forwarding;
    struct request_answer answer;
    struct request_reading reading;
    struct request_writing writing;

    /* request_new does not zero the fields below, so that their memory is reused. Buffers start
     * empty. The quorums and arrays are undefined until their stage sets them. */
    struct context context;
    struct buffer block;  /* the client's message */
    struct buffer object; /* writing: the encoded object that the other owners are sent */
    struct buffer body;   /* writing: the answer's packed entries that describe the object */
    struct read_quorum read_quorum;
    struct write_quorum write_quorum;
    struct call *read_calls[PREFLIST_MAX], *write_calls[PREFLIST_MAX]; /* by target */
    uint64_t forwarded_us[PREFLIST_MAX]; /* for forwarding.tried; 0: nothing was sent */
    struct request_proposing proposing;
    struct request_increments increments;
};

/* requests.c */
void request_begin(struct requests *requests, struct request *request);
void request_advance(struct requests *requests, struct request *request, enum request_next next);

/* admission.c: requests_begin and requests_refuse, also for a key of a batch. */
void request_admit(struct requests *requests, struct client *client,
                   const struct rpc_request *decoded, const struct event *event,
                   struct key_batch *batch);
void request_refuse_client(struct requests *requests, struct request_answer to,
                           const struct rpc_request *request, enum rpc_error error,
                           const char *why);
/* For a get that has turned out to have `size` bytes. Whether that is more than was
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
/* Hundreds of requests do not fit the processor's cache, so this fetches the next one (or NULL). */
void request_prefetch(const struct request *request, enum rpc_method method);
void request_memory_free(struct request *request);
void request_charge(struct requests *requests, struct request *request, uint64_t bytes);
void request_arm(struct requests *requests, struct request *request);
void request_unqueue(struct requests *requests, struct request *request);
void request_wait_for_disk(struct requests *requests, struct request *request, bool synced);
void request_stop_asking(struct requests *requests, struct request *request); /* all its calls */
void request_stop_waiting(struct requests *requests, struct request *request);
uint32_t request_remaining_ms(const struct requests *requests, const struct request *request);
/* NULL: the target is this node, or is not known. */
struct peer *requests_peer(const struct requests *requests, const struct place *place,
                           unsigned target);
/* The same for an index among the members of the place's epoch. */
struct peer *requests_member_peer(const struct requests *requests, const struct place *place,
                                  int member);
bool request_target_down(const struct requests *requests, const struct request *request,
                         unsigned target);
void request_draw_id(struct requests *requests, struct request *request);

static inline bool request_writes(const struct request *request)
{
    return rpc_method_is(request->method, RPC_WRITES_KEY);
}

static inline struct peer *request_peer(const struct requests *requests,
                                        const struct request *request, unsigned target)
{
    return requests_peer(requests, &request->place, target);
}

static inline bool request_on_register(const struct request *request)
{
    return rpc_method_is(request->method, RPC_ON_REGISTER);
}

static inline bool request_awaits_proposer(const struct request *request)
{
    return request->forwarding.call && !request->forwarding.hop && request_on_register(request);
}

/* Where the key or register of a request belongs. */
static inline void request_place(const struct requests *requests, struct epoch *epoch,
                                 enum rpc_method method, struct bytes bucket, struct bytes key,
                                 struct place *ret_place)
{
    if (rpc_method_is(method, RPC_ON_REGISTER))
        cluster_place_register(requests->cluster, epoch, bucket, key, ret_place);
    else
        cluster_place(requests->cluster, epoch, bucket, key, ret_place);
}

static inline bool request_repeatable(const struct request *request)
{
    return request->operation->repeatable && request->operation->repeatable(request);
}

/* options.c. False: the request was answered with an error. */
void options_apply_defaults(const struct requests *requests, struct request *request);
MUST_CHECK bool options_resolve(struct requests *requests, struct request *request);
void options_for_other_owners(const struct request *request, struct write_options *options);
MUST_CHECK bool options_open_context(struct requests *requests, struct request *request);

/* forwarding.c */
/* The start of a write: REQUEST_WRITES if this node is to coordinate it, else REQUEST_FORWARDS. */
enum request_next forwarding_route(struct requests *requests, struct request *request);
enum request_next forwarding_start(struct requests *requests, struct request *request);
enum request_next forwarding_decline(struct requests *requests, struct request *request);
enum request_next forwarding_hop(struct requests *requests, struct request *request);
enum request_next forwarding_reply(struct requests *requests, struct request *request,
                                   const struct message *message);
/* The timer of a request that waits for a proposer: gives that up if it has fallen silent. */
enum request_next forwarding_watch(struct requests *requests, struct request *request);
enum request_next forwarding_lost(struct requests *requests, struct request *request);
bool forwarding_finds_owner(const struct requests *requests, const struct request *request);

/* answer.c */
struct buffer *answer_buffer(struct requests *requests); /* empty, for the next answer */
/* The same, with the head of a successful answer. The caller packs the result. */
struct buffer *answer_begin(struct requests *requests, const struct request *request);
/* Packs "values", or with `head` "siblings" and "sizes". */
void answer_pack_values(struct requests *requests, const struct request *request,
                        const struct object *object, struct buffer *buffer);
/* For a get with `typed`: packs "values" and the entries that describe the data types. */
void answer_pack_typed(struct requests *requests, const struct request *request,
                       const struct object *object, struct buffer *buffer);
/* The context that covers the object, for answer_pack_context. NULL: the object is too large. */
struct context *answer_context(struct requests *requests, const struct object *object);
/* Packs "context"; nil for NULL. */
void answer_pack_context(const struct requests *requests, const struct request *request,
                         struct context *context, struct buffer *buffer);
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
/* The member `old` lacks the feature that offers `what`. `may_refuse`: as by request_refuse. */
enum request_next request_lack_feature(struct requests *requests, struct request *request,
                                       const char *what, const char *old, bool may_refuse);

/* explain.c: name:role:verdict:us of each node that was asked, for the log */
void explain_text(const struct requests *requests, const struct request *request,
                  struct buffer *text);

/* slow_log.c: counts an answered request, and logs it if it was slow */
void slow_log_request_end(struct requests *requests, const struct request *request,
                          enum rpc_error code);
