/* SPDX-License-Identifier: Apache-2.0
 *
 * The inside of a node, shared by the files of this folder and by nobody else: its parts, and what
 * they ask of each other. During a step `effects` and the three clocks are those of the event. */
#pragma once

#include "node/background/survey.h"
#include "node/base/latency.h"
#include "node/base/loop_message.h"
#include "node/base/map.h"
#include "node/base/timers.h"
#include "node/cluster/member_record.h"
#include "node/metrics/metrics.h"
#include "node/node.h"
#include "node/replica/recent.h"
#include "node/requests/overload.h"
#include "proto/auth.h"
#include "proto/message.h"
#include "proto/prng.h"
#include "proto/remote_clock.h"
#include "repair/handoff.h"
#include "repair/repair.h"

struct request;
struct apply;

enum node_phase { NODE_OPENING, NODE_JOINING, NODE_SERVING, NODE_STOPPING, NODE_STOPPED };

/* A peer's wall clock, compared with this node's. */
struct peer_wall {
    int64_t offset_ms; /* positive: the peer's is ahead */
    bool known;
    bool differs; /* so much that an operator should act */
};

/* One of the two links that this loop dials to a peer, and the calls that are under way on it. */
struct lane {
    struct peer *peer;
    uint64_t link;          /* 0: none */
    bool dialling, greeted; /* greeted: the peer's hello fits ours */
    bool down;              /* believed down by this node, until the next byte (R-slow) */
    bool pinging;
    unsigned dial_failures;
    uint64_t dial_ms, ping_ms;           /* not before */
    uint64_t incarnation;                /* of the process that said hello */
    uint64_t heard_awake_ms;             /* of the last byte */
    struct call *first_call, *last_call; /* oldest first */
    unsigned outstanding;
    uint64_t outstanding_bytes;
    char refusal[256]; /* why either side refused the link; "": neither did */
};

/* One loop of another node, or a sibling: another loop of this node. */
struct peer {
    uint64_t id;
    unsigned loop, loops; /* which of the node's loops this is, and how many it has */
    bool needed;          /* it has partitions that this loop has, too */
    bool sibling;         /* needs no connection, and is never down */
    bool gone;            /* gossip says dead, left or removed */
    bool behind;          /* it may have missed writes, and has not compared since */
    struct address address;
    uint64_t features; /* of its hello */
    struct latency latency;
    struct lane interactive;    /* for calls that a client waits for */
    struct lane bulk;           /* for hints, read repair and anti-entropy */
    uint64_t orphaned_awake_ms; /* when the interactive link was last missing */
    struct remote_clock clock;
    struct peer_wall wall;
    struct survey_peer survey;
    struct handoff *handoff;
};

enum call_kind {
    CALL_FREE = 0,
    CALL_PING,
    CALL_GET,
    CALL_PUT,
    CALL_REPAIR,
    CALL_FORWARD,
    CALL_HANDOFF,
    CALL_LAYOUT,
    CALL_EXCHANGE,
    CALL_ABANDONED, /* whose owner waits no more: its bytes may still be queued */
};

/* What a call is for, and who is told of its answer. */
struct call_for {
    enum call_kind kind;
    void *owner;     /* struct request, struct handoff_item; NULL: nobody */
    unsigned target; /* index in the owner's preference list */
};

/* A request to a peer that has no answer yet. `id` names it on the wire: slot and generation. */
struct call {
    uint64_t id;
    enum call_kind kind;
    struct lane *lane;
    void *owner;     /* struct request, struct handoff_item */
    unsigned target; /* index in the owner's preference list */
    uint64_t bytes;  /* about, of the frame */
    uint64_t sent_awake_ms, sent_us;
    uint64_t late_awake_ms;       /* for a peer's second link: no answer by then is too late */
    struct call *next, *previous; /* of the same peer */
};

/* A read, or a read-modify-write, of one record through the store. `run` is called exactly once,
 * when the turn ends or later. The key's views must live until then. */
struct replica_op {
    struct store_key key;
    bool exclusive;
    void (*run)(struct node *node, struct replica_op *op, int outcome,
                const struct store_record *record);
    uint64_t token;
    uint64_t link;             /* a peer's read: where the record goes */
    uint64_t deadline_ms;      /* the same: nobody waits for it any more; 0: none */
    uint64_t large;            /* counted in the link's `unsent` */
    struct replica_op *next;   /* waiting for the same key */
    struct replica_op *last;   /* of those that wait, for the one that has the key; or itself */
    struct replica_op *behind; /* in the list of those to start */
};

struct replica_list {
    struct replica_op *first, *last;
    unsigned count;
};

/* A link, by the driver's number. */
struct link {
    uint64_t id;
    struct lane *lane; /* NULL: the other side has dialled */
    bool greeted;
    uint64_t proven; /* the id that the other side's key proves; 0: nothing does */
    uint64_t opened_ms;
    struct address address;
    uint64_t unsent;             /* of large records that are read for it, until they have left */
    struct replica_list waiting; /* reads of large records that it has no room for */
    uint64_t handoff_period;     /* for handoff_grant */
};

struct client {
    uint64_t id;
    struct address address;
    unsigned requests; /* unanswered */
    uint64_t bytes;    /* of those requests, and what they are expected to take besides */
    /* What the next one may take besides: objects, its answer. [1]: if it is blind (request.h). */
    uint64_t expected[2];
    bool known;         /* one was answered: `expected` is more than a guess */
    bool string_errors; /* as its hello asked */
    bool paused;
    bool finished; /* it sends no more: closed when all is answered */
    int token;     /* index in node->auth; -1: it has shown none */
    unsigned wrong_tokens;
    uint64_t tokenless_ms; /* since when it was seen without a token; 0: it was not */
    uint8_t token_digest[AUTH_DIGEST_SIZE];
    bool showed_token;                       /* token_digest is set */
    char token_name[AUTH_NAME_SIZE_MAX + 1]; /* stays when it is revoked; "": it was never valid */
};

/* Beside enum store_outcome. */
enum replica_outcome { REPLICA_E_OVERLOADED = 100, REPLICA_E_MEMORY };

/* Who belongs to the cluster, as the control said last. */
struct known {
    uint64_t id;
    struct address address;
    unsigned state; /* enum gossip_state */
    uint64_t incarnation;
    uint64_t met; /* the incarnation that it last said hello with */
    uint64_t met_store_id;
    bool older; /* that process runs on an older copy of its data directory */
    bool has_meta;
    struct member_meta meta;
};

/* One loop's part of what the node says about itself: all numbers add up, and for the rest one
 * that is set is enough. */
struct node_share {
    uint64_t gets, puts, deletes, forwarded, errors, hedges, repairs, handed_off;
    uint64_t keys, kept, live_bytes, log_bytes, segments, unreadable, corrupt_bytes;
    uint64_t requests, inflight_bytes, memory_bytes;
    uint64_t routed_around[LAYOUT_MEMBERS_MAX / 64]; /* members by index: some loop of it, by bit */
    struct survey_share survey;                      /* survey.c sums these */
    char catching_up[96];                            /* why; "" it is not */
    bool disk_failed, disk_full, machine_crashed;
    bool unused[5]; /* no padding: shares are compared as bytes */
};
static_assert(sizeof(struct node_share) == offsetof(struct node_share, unused) + 5,
              "a share has no padding");

struct node {
    struct node_config config; /* strings and bytes it points to are owned copies */
    struct cluster_keys keys;
    uint32_t key_ids[CLUSTER_KEYS_MAX]; /* the primary first; none if insecure */
    unsigned key_count;
    struct auth auth; /* empty: clients need no token */
    uint64_t tokens_checked_ms;
    char tokens_error[NODE_ERROR_SIZE]; /* why client_auth_file could not be reloaded; "": it was */
    enum node_phase phase;
    struct effects *effects;
    uint64_t now_ms, now_us, wall_ms, wall_us, busy_us, started_ms;
    struct prng prng;
    struct timers timers;
    struct counters counters;

    /* store */
    struct store *store;
    uint64_t store_id, incarnation, run;
    uint32_t next_e;   /* R-actor: the next actor of this run */
    uint64_t appended; /* number of the newest write */
    uint64_t written, synced;
    bool catching_up;    /* some partition does not vote (R-vote) */
    bool recovered;      /* kept in store/state: it has caught up once */
    bool told_older;     /* by a peer, in this run */
    bool recovery_syncs; /* all vote again: waits until `recovery_write` is synced */
    uint64_t recovery_write;
    bool lost_history;    /* kept in store/state: records are gone that peers may know */
    bool machine_crashed; /* the boot id changed without a clean stop */
    bool crash_unnoted;   /* and the log does not say yet what that took (store_options) */
    bool has_state;       /* the store is not new */
    bool has_served;      /* from this store: store/state has the layout */
    bool log_noted;       /* store/state names a segment of this run */
    uint64_t free_bytes, total_bytes; /* of the disk; 0: not known */
    enum store_floor logged_floor;
    char catching_up_why[96];
    struct store_log_end log_end; /* as store/state had it at the start */
    bool disk_failed;
    bool disk_stalled;  /* store_stalled: no answer may wait for the disk */
    bool sync_in_doubt; /* a sync failed, and none came to pass since */
    uint64_t note_ms;   /* when store/state was last told that history is lost */
    struct recent *recent;
    struct map reads;             /* token: struct replica_op */
    struct latency disk_latency;  /* of those that it took */
    struct map locks;             /* position and space: first struct replica_op */
    struct replica_list starting; /* begun, and not looked for yet */
    uint64_t unsent;              /* of all links */
    struct replica_list large;    /* for the next turn: others come first */
    struct replica_op *spare_op;  /* of peers, for reuse, chained by `next` */
    unsigned spare_op_count;
    uint64_t next_token;
    struct request *first_written, *last_written; /* waiting for EVENT_WRITTEN */
    struct request *first_synced, *last_synced;   /* waiting for EVENT_SYNCED */
    /* what one step works on: memory that the next one takes over */
    struct buffer scratch;
    struct buffer news;             /* struct recent_put: what another's object brought */
    struct buffer answer;           /* of a request */
    struct object local, incoming;  /* a record, and what a peer sent for it */
    struct object changed;          /* what a request makes of a record */
    struct context shown, replaced; /* by an answer; by a write as last write */

    /* membership and ring, as the control says */
    struct known *known;
    unsigned known_count;
    struct layout *layout; /* NULL: none yet */
    int self_member;       /* index in the layout, or -1 */
    struct member_peers {
        unsigned loops;
        struct peer *at[LOOPS_MAX];       /* NULL: not needed here, or this node */
        uint64_t repair_links[LOOPS_MAX]; /* of those that repair knows to be up */
        struct survey_demand demand;
    } * member_peers;     /* by member index */
    struct buffer expect; /* sorted names of `expect`, each ended by a newline */
    char forming[256];    /* what formation waits for or objects to */
    bool has_twin;        /* another process has this identity and was there first: be still */
    bool reached;         /* some other node, since this one started */
    struct {
        uint64_t at_ms; /* 0: never */
        struct address address;
        char why[256];
    } refused;               /* the last link or datagram that did not fit */
    bool alone;              /* for a while no peer was usable, of two or more */
    bool others_refuse;      /* connections: one did since a peer was usable */
    uint64_t heard_awake_ms; /* when one was, in awake_ms */
    uint64_t layout_asked_ms;
    unsigned layout_turn; /* who is asked next */
    struct peer siblings[LOOPS_MAX];
    struct node_share
        shares[LOOPS_MAX]; /* as the siblings said last; its own: what they were told */

    /* links and clients */
    struct map peers; /* peer_key: struct peer */
    struct map links, clients;
    struct call **calls; /* by slot */
    unsigned call_count, call_capacity;
    struct call *free_call;
    unsigned calls_open;
    uint64_t ticked_ms;
    uint64_t awake_ms; /* time that this node was not held up: peers' silence is measured in it */

    /* anti-entropy */
    struct repair *repair; /* NULL until the node serves */
    struct call *repair_call;
    struct repair_batch *repair_batches;
    struct survey survey;

    struct {
        struct handoff_receiver receiver;
        uint64_t wake_ms;                      /* when a batch may be due; 0: none is */
        uint64_t refused_log_ms;               /* not before */
        uint64_t since_ms[LAYOUT_MEMBERS_MAX]; /* hints wait for this member since; 0: none do */
    } hints;

    /* requests */
    struct request *first_request;
    unsigned request_count;
    struct request *spare_request; /* for reuse, chained by `next` */
    unsigned spare_count;
    struct overload overload;
    struct budget budget;
    uint64_t scrub_ms;       /* the scrub pauses until then */
    uint64_t peer_requests;  /* reads and writes of peers since the start, without repair traffic */
    uint64_t inflight_bytes; /* of requests, until they are freed */
    uint64_t expected_bytes; /* what those that have begun may take besides, until their answers */
    struct request *first_queued, *last_queued; /* not begun: others must be answered first */
    unsigned queued_count;
    uint64_t peer_bytes;     /* of peers' operations that wait for the disk or a key */
    uint64_t hedge_credit;   /* in thousandths of a request */
    uint64_t self_repair_ms; /* the next one not before */
    bool stop_when_open;     /* the stop came while the store was still being read */
    uint64_t stopping_until_ms;
    bool drained, ending, stopped_clean;
    uint64_t refused_log_ms[RPC_UNAUTHORIZED + 1]; /* by error: not before */
    uint64_t link_refused_log_ms;
    uint64_t slow_window_ms; /* in which `slow_lines` lines told of slow requests */
    unsigned slow_lines;
    uint64_t slow_unlogged; /* since the last such line */
    uint64_t reload_ms;     /* the next one not before */
};

/* replica.c */
void replica_begin(struct node *node, struct replica_op *op);
/* Looks for what was begun; if not `all`, only when it is enough to save time. */
void replica_start(struct node *node, bool all);
/* What was left of the last turn is looked for first. */
void replica_turn_begin(struct node *node);
void replica_read_done(struct node *node, const struct store_result *result);
/* Whether the run may mint under the record's actor; evidence of lost history voids every right. */
bool replica_may_mint(const struct node *node, const struct store_record *record);
void replica_check_evidence(struct node *node, const struct store_record *record,
                            const struct object *local, const struct clock *incoming);
void replica_new_run(struct node *node); /* R-actor: ends every right to mint */
/* R-retry: whether the record under this key took the request lately. Counts only with the record.
 */
bool replica_took(const struct node *node, const struct store_key *key,
                  const struct request_id *id);
/* Fills node->news with the request ids of the versions that `incoming` has and `local`, what the
 * record holds, has not had. R-retry: where the record took such a request before, under another
 * dot, and has it no more, it was replaced. */
void replica_find_news(struct node *node, const struct store_key *key, struct object *local,
                       const struct object *incoming);
/* Once they are joined and written; not before: a retry must not find done what was refused. */
void replica_remember_news(struct node *node, const struct store_key *key, uint64_t since_unix_ms);
void replica_on_message(struct node *node, struct link *link, const struct message *message);
uint64_t replica_memory(const struct node *node);     /* index, ids, buffers, about */
bool replica_makes_room(const struct object *object); /* nothing of it is live: it was deleted */
/* Whether there is no room for `object` of a key that is not here; a damaged one is. Tombstones are
 * let in. */
bool replica_no_room(const struct node *node, const struct store_key *key,
                     const struct object *object);
uint32_t replica_outcome(const struct node *node, int outcome); /* of store or replica, as sent */
bool object_fits(const struct object *object); /* in a frame: it may be stored and sent */
void replica_fini(struct node *node);
struct bytes bytes_place(uint8_t **at, struct bytes bytes); /* copies into a block, moves on */
void replica_list_add(struct replica_list *list, struct replica_op *op);
struct replica_op *replica_list_take(struct replica_list *list);            /* the first */
void replica_list_move(struct replica_list *to, struct replica_list *from); /* all, behind `to` */

/* replica_write.c */
/* Appends the record, and so updates the hash tree. A hint without targets is removed. */
MUST_CHECK int replica_write(struct node *node, const struct store_record *record);
struct replica_merge {
    const struct store_key *key;
    struct bytes object; /* encoded */
    uint64_t target;     /* a hint for this owner; 0: none */
    bool changed;        /* set if the record was written */
};
/* Joins the object with what was `found` (NULL: nothing readable). Fills node->news. */
MUST_CHECK int replica_merge(struct node *node, struct replica_merge *merge,
                             const struct store_record *found);

/* votes.c */
bool replica_votes(const struct node *node, const struct store_key *key);
void votes_check(struct node *node); /* sets `catching_up`, and why */
/* Data is gone that the store had. */
void votes_lose(struct node *node, unsigned partition);
void votes_lose_all(struct node *node);
void votes_told_older(struct node *node, struct bytes peer_name);
void votes_tick(struct node *node);

/* repair_driver.c */
void repair_driver_tick(struct node *node, uint64_t gap_ms); /* since the last tick */
uint64_t repair_driver_wake_ms(const struct node *node);
void repair_driver_wake(struct node *node);
void repair_driver_note(struct node *node, struct repair_event event); /* one without effects */
void repair_driver_question(struct node *node, const struct link *link,
                            const struct message *message);
void repair_driver_answer(struct node *node, const struct message *message); /* NULL: it is lost */
void repair_driver_fini(struct node *node);

/* replica_link.c */
/* Whether the operation waits from now on until its link has room for a large record. */
bool replica_waits_for_link(struct node *node, struct replica_op *op);
void replica_count_unsent(struct node *node, struct replica_op *op, uint64_t size);
void replica_link_sent(struct node *node, const struct event *event);
void replica_link_free(struct node *node, struct link *link); /* NULL: nothing */

/* peer_table.c */
struct peer *peer_find(const struct node *node, uint64_t id, unsigned loop);
/* Any loop of that node that this one talks to; NULL: none. */
struct peer *peer_of(const struct node *node, uint64_t id);
void peers_member(struct node *node, const struct known *known);
void peers_forget(struct node *node, uint64_t id); /* of a node outside the layout */
void peer_free(struct peer *peer);

/* peer_clock.c */
/* `answer`: a hello or pong, to a message that was sent at `asked_ms`. */
void peer_clock_sample(struct node *node, struct peer *peer, const struct message *answer,
                       uint64_t asked_ms);
struct peer_wall peer_wall(const struct peer *peer); /* all zeroes without a link, or for NULL */

bool peer_usable(const struct peer *peer);
void peers_close(struct node *node);     /* all links that this node dialled */
void peers_close_all(struct node *node); /* accepted ones too */
void peers_link_up(struct node *node, const struct event *event);
void peers_link_down(struct node *node, const struct event *event);
void peers_link_bytes(struct node *node, const struct event *event);
void peers_message(struct node *node, struct link *link, const struct message *message);
void peers_tick(struct node *node);
uint64_t peers_wake_ms(const struct node *node);
/* Returns the effect, until the next one. */
struct effect *link_send(struct node *node, uint64_t link, const struct message *message,
                         struct after after);
void peers_fini(struct node *node);

/* call.c */
/* Sends `message` with a fresh id; NULL when there is no usable link, or too much waits for the
 * peer already. */
struct call *peer_call(struct node *node, struct peer *peer, struct call_for what,
                       struct message *message, struct after after);
/* What its answers to reads took lately or, if it owes an answer for longer than that, so long; 0:
 * not known. For ranking, times how many it owes. */
uint64_t peer_latency_us(const struct node *node, const struct peer *peer);
uint64_t peer_cost(const struct node *node, const struct peer *peer);
void call_end(struct node *node, struct call *call);
/* Nobody waits for the answer any more; until it comes, the call weighs on the peer. */
void call_abandon(struct call *call);
struct call *call_find(const struct node *node, uint64_t id); /* NULL: ended */
void call_fail(struct node *node, struct call *call, unsigned outcome);
/* Tells every request that waits for the peer that it is believed down. */
void calls_tell_down(struct node *node, struct peer *peer);

/* requests.c */
/* What an answer must wait for that shows, or acks, what was appended up to now. */
struct after node_after(const struct node *node, bool synced);
/* Begins what was queued, as far as there is room; at the end of each step. */
void requests_begin_queued(struct node *node);
void requests_client_bytes(struct node *node, const struct event *event);
void requests_client_open(struct node *node, const struct event *event);
void requests_client_finished(struct node *node, const struct event *event);
void requests_client_closed(struct node *node, const struct event *event);
void requests_forward(struct node *node, struct link *link, const struct message *message);
void requests_durable(struct node *node); /* `written` or `synced` moved */
/* This node's record of the key is unreadable, which keeps others' writes out: fetches it. A copy
 * is `kept_for` an owner, or 0. */
void requests_repair(struct node *node, const struct store_key *key, uint64_t kept_for);
/* The disk failed: answers that waited for it are dropped, so that nobody would hear of them. */
void requests_close_clients(struct node *node);
void requests_fini(struct node *node);

/* requests.c */
void client_send(struct node *node, uint64_t client, const struct buffer *buffer,
                 struct after after);
void client_answered(struct node *node, struct client *client); /* one of its `requests` */
void client_note_error(struct node *node, enum rpc_error error, const char *message,
                       uint64_t client); /* counts it; logs each class now and then. Not if the
                                            client is another node's: that one does it */

/* authorize.c */
/* Takes the content of client_auth_file; false: it cannot be used, and nothing changed. */
MUST_CHECK bool authorize_load(struct node *node, struct bytes text);
void authorize_reload(struct node *node, struct bytes text);
void authorize_tick(struct node *node); /* strangers must not hold places for ever */
void authorize_tell(struct node *node, const struct client *client); /* whether it is none */
/* What the client has shown; NULL: nothing. */
const struct auth_token *authorize_token(const struct node *node, const struct client *client);
/* False: `answer` is the refusal; empty, if the client was told and its connection is closed.
 * `method` 0: the request cannot be read. */
MUST_CHECK bool authorize_request(struct node *node, struct client *client,
                                  const struct rpc_request *request, struct buffer *answer);

/* reload.c */
void reload_request(struct node *node, struct client *client, const struct rpc_request *request);
void reload_event(struct node *node, const struct event *event); /* KEYS, TOKENS, RELOADED */

/* membership.c */
MUST_CHECK int membership_load(struct node *node, char *ret_error);
void membership_hello(struct node *node);
void membership_begin(struct node *node, const struct note *note);
void membership_tell(struct node *node); /* how this loop's store is */
void membership_member(struct node *node, const struct note *note, struct bytes payload);
bool membership_is_stray(const struct node *node, uint64_t id); /* the layout leaves it out */
void membership_forget(struct node *node, uint64_t id);
void membership_adopt(struct node *node, struct bytes encoded);
void membership_state(struct node *node, const struct note *note, struct bytes forming);
void membership_refused(struct node *node, const struct note *note, struct bytes why);
void membership_learned(struct node *node, struct bytes encoded); /* a layout that a peer sent */
void membership_met(struct node *node, const struct message *hello);
void membership_tick(struct node *node);
void membership_check_alone(struct node *node, bool heard); /* heard: some peer is usable */
void membership_persist_state(struct node *node, bool clean);
const struct known *membership_find(const struct node *node, uint64_t id); /* NULL: unknown */
void membership_map_peers(struct node *node);
void membership_fini(struct node *node);

/* sibling.c: the other loops of this node */
void siblings_init(struct node *node);
/* The sibling that has this partition; NULL: this loop has. */
struct peer *sibling_for(struct node *node, unsigned partition);
bool sibling_link(uint64_t link, unsigned *ret_loop); /* whether the link is one to a sibling */
void siblings_frame(struct node *node, unsigned loop, struct bytes frame);
void siblings_tick(struct node *node);
void siblings_share(struct node *node, unsigned loop, struct bytes share);
void siblings_sum(const struct node *node, struct node_share *ret_share); /* of all loops */

/* observe.c */
/* The last refusal was a moment ago: whoever does not fit tries again and again. */
bool observe_refused(const struct node *node);
/* What or whom the node waits for, though it may serve; "": nothing. */
void observe_waiting(const struct node *node, char ret_for[static NODE_ERROR_SIZE]);

/* handoff.c */
void handoff_tick(struct node *node);
void handoff_reply(struct node *node, struct call *call, const struct message *message);
void handoff_failed(struct node *node, struct call *call);
void handoff_fini(struct peer *peer);
uint64_t handoff_wake_ms(const struct node *node); /* UINT64_MAX: no batch is due */
void handoff_wake(struct node *node);
/* A hint arrived on this link: adds the sender's credit to the reply. */
void handoff_give_credit(struct node *node, uint64_t link_id, struct bytes object,
                         struct message *reply);
/* This node was asked to keep a hint: counts the outcome, and logs a refusal now and then. */
void handoff_count_hint(struct node *node, enum message_outcome outcome);

/* status.c: each appends one packed value */
/* Of a map: "keys" and the ids, the primary first. */
void status_pack_keys(const uint32_t *ids, unsigned count, struct buffer *buffer);
/* Names only the buckets that the token is for; NULL: all. */
void status_pack(struct node *node, const struct auth_token *token, struct buffer *buffer);
void status_pack_layout(struct node *node, struct buffer *buffer);
void status_pack_locate(struct node *node, struct bytes bucket, struct bytes key,
                        struct buffer *buffer);
void status_pack_hello(struct node *node, const struct client *client, struct buffer *buffer);

enum { CLUSTER_ID_SIZE = 17 };
/* Names the cluster to clients: the digest of its first layout, in hexadecimal digits. "": there is
 * no layout yet. */
void status_cluster_id(const struct node *node, char ret_id[static CLUSTER_ID_SIZE]);
void lane_close(struct node *node, struct lane *lane);
struct call *lane_call(struct node *node, struct lane *lane, struct call_for what,
                       struct message *message, struct after after);
bool call_answered(struct node *node, const struct lane *lane, const struct message *message);
bool answer_local(struct node *node, const struct client *client, const struct rpc_request *request,
                  struct buffer *answer);
void receive_client_garbage(struct node *node, const struct event *event);
void receive_control(struct node *node, const struct event *event);
void node_open_store(struct node *node, const struct note *note);
void node_drain(struct node *node);
void node_close_store(struct node *node);
bool lane_is_bulk(const struct lane *lane);
const char *peer_name(const struct node *node, const struct peer *peer);
void lane_dial(struct node *node, struct lane *lane);
void link_refuse(struct node *node, struct link *link, const char *why);
void lane_ping(struct node *node, struct lane *lane);
void links_check_hellos(struct node *node);
void background_scrub(struct node *node);
struct actor replica_actor_for(struct node *node, const struct store_record *record);
void replica_opened(struct node *node);
void replica_disk_space(struct node *node, const struct event *event);
void history_note_lost(struct node *node);
void serve_free_ops(struct replica_op *op);
struct known *cluster_member_add(struct node *node, uint64_t id);
void client_check_limits(struct node *node, struct client *client);
void requests_reply(struct node *node, const struct call_for *call, const struct message *message);
void requests_failed(struct node *node, const struct call_for *call, unsigned outcome);
void requests_down(struct node *node, const struct call_for *call);
void requests_wake(struct node *node);
