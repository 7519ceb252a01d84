/* SPDX-License-Identifier: Apache-2.0
 *
 * A loop's copy of the data. This module owns the store, the key locks, the recent request ids, the
 * actors for new dots, and the knowledge of which partitions vote. Requests, background work and
 * node/receive_peer.c call it. It reports back through `run` of an operation. */
#pragma once

#include "node/peers/peers.h"
#include "node/replica/recent_requests.h"
#include "node/replica/sorted.h"
#include "node/store/store.h"
#include "proto/model/typed.h"
#include "repair/handoff.h"
#include "repair/repair.h"

/* A read, or a read-modify-write, of one record through the store. `run` is called exactly once,
 * when the turn ends or later. The key's views must live until then. */
struct replica_op {
    struct store_key key;
    bool exclusive;
    /* Set for `run`: only a damage marker is there. The outcome is STORE_E_ABSENT if the operation
     * is exclusive, so that any write replaces the marker. Otherwise it is STORE_E_UNREADABLE. */
    bool marked;
    void (*run)(void *owner, struct replica_op *op, int outcome, const struct store_record *record);
    /* May be NULL. True: `item_hash` tells enough, so `run` follows at once with REPLICA_UNREAD. */
    bool (*skips_read)(void *owner, struct replica_op *op);
    uint64_t item_hash; /* set for skips_read */
    void *owner;        /* the module that began it */
    uint64_t tag;
    uint64_t link;             /* a peer's read: where the record goes */
    uint64_t deadline_ms;      /* the same: when the peer stops waiting; 0: none */
    uint64_t large;            /* counted in the link's `unsent` */
    struct replica_op *next;   /* waiting for the same key */
    struct replica_op *last;   /* of those that wait, for the one that has the key; or itself */
    struct replica_op *behind; /* in the list of those to start */
};

struct replica_list {
    struct replica_op *first, *last;
    unsigned count;
};

/* Beside enum store_outcome. */
enum replica_outcome { REPLICA_E_OVERLOADED = 100, REPLICA_E_MEMORY, REPLICA_UNREAD };

/* A record that cannot be read, and that a read of the other owners should replace. */
struct damaged_key {
    struct buffer names; /* bucket, then key */
    size_t bucket_size;  /* 0: there is none */
    uint64_t hint_for;   /* the record is a hint for this owner; 0: an own record */
};

enum { DAMAGED_NAMES_MAX = 32, REGISTER_WRITE_SLOTS = 1024 };

/* Some of the loop's own damaged records and markers, for `status`. */
struct damaged_names {
    struct damaged_name {
        struct tree_item item;
        struct buffer names; /* bucket, then key; empty: they are destroyed */
        size_t bucket_size;  /* 0 for a register */
    } at[DAMAGED_NAMES_MAX];
    unsigned count;
    uint64_t position, resume_ms; /* where and when the search goes on */
    struct replica_op read;
    bool reading;
};

struct horizon {
    uint64_t epoch; /* all records from before it have reached this loop; 0: not known */
    uint64_t next;  /* the same once the audit is done; 0: none is under way */
    /* Each member has had all records from before `common` for so long that no valid backup lacks
     * them, and all that members wrote without them has reached this loop. 0: not known. */
    uint64_t common, next_common;
    bool syncs; /* the audit is done, and waits until `write` is synced */
    uint64_t write;
    uint64_t date_min;   /* of records, in this run */
    uint64_t entered[4]; /* marks of the log, by the epoch's number */
};

/* Why partitions must be compared before they vote on registers. A later one is graver. */
enum doubt {
    DOUBT_NONE,
    DOUBT_EARLIER,
    DOUBT_CUT,
    DOUBT_CRASHED,
    DOUBT_COPIED,
    DOUBT_OLDER,
    DOUBT_LOST
};

struct trust {
    enum doubt doubt;        /* never DOUBT_LOST: `catching_up` says that */
    uint64_t starts;         /* as in store/state */
    bool objected;           /* a member knew a later start than this one */
    uint64_t first_sequence; /* records below it are from before this run */
};

/* The writes of this loop that one region may lack, by the times of the first and the last. */
struct drops {
    uint64_t first_ms, last_ms; /* 0: there are none */
    uint64_t ask_ms;            /* when the region's owners are next asked to compare */
    bool age_unknown;           /* some may be older than `first_ms` */
};

/* The last part of the keys' memory, which anti-entropy leaves to clients. */
struct headroom {
    uint64_t taken;   /* keys that anti-entropy has put there in this epoch */
    uint64_t held_ms; /* when it last held a record back; 0: there has been room since */
    uint64_t full_ms; /* when the disk last had no room for a key that this loop lacks; 0: never */
};

/* When this loop last agreed to purge a key. A Unix time is 0 until the cluster's time is known. */
struct purge_times {
    uint32_t *slots_s;        /* monotonic seconds, by the last bits of the position; 0: never */
    uint64_t since_wall_ms;   /* the slots do not tell about puts from before this Unix time */
    uint64_t entered_wall_ms; /* when the present epoch began here; kept in store/state */
};

/* The loops that want to hear of the next change of a record. */
struct subscriptions {
    struct map table;                  /* by position: a chain of struct subscription */
    TAILQ_HEAD(, subscription) by_age; /* oldest first */
    unsigned count;
    struct buffer changed; /* u64: the subscribed positions that were written in this turn */
};

struct replica {
    struct env *env;
    const struct cluster *cluster;
    struct peers *peers;

    /* durability.c */
    struct store *store;                /* NULL until the control has told the incarnation */
    bool open;                          /* the store has read its log */
    uint64_t appended, written, synced; /* write numbers */
    bool disk_failed;
    bool disk_stalled;                /* store_stalled: no answer may wait for the disk */
    bool sync_in_doubt;               /* a sync failed, and none has succeeded since */
    uint64_t free_bytes, total_bytes; /* of the disk; 0: not known */
    enum store_space_limit logged_space_limit;
    bool no_copies, no_repair; /* there was no room for them when the disk was last measured */

    /* records.c */
    struct map locks;             /* position and space: the operation that has the key */
    struct replica_list starting; /* begun, and not looked up yet */
    struct replica_list large;    /* for the next turn: others come first */
    struct replica_list crowded;  /* writes that wait until a sync has freed memory */
    struct map reads;             /* by tag: an operation that waits for the disk */
    uint64_t next_tag;
    struct latency disk_latency;
    struct damaged_key damaged;
    /* During a `run` with STORE_E_UNREADABLE: the record's name; the key is empty if it is
     * destroyed. */
    struct bytes unreadable_bucket, unreadable_key;

    /* markers.c, damaged_names.c */
    uint64_t unmarked_until_ms;  /* an operator has given damaged keys up */
    bool lost_unknown_keys;      /* by damage; until the store has caught up */
    struct map recovering_peers; /* by id: they had lost data while this loop caught up */
    struct damaged_names damaged_names;

    /* write.c, mint.c */
    struct recent *recent;
    struct buffer news;            /* struct recent_put: what the present write brings */
    struct object local, incoming; /* a record, and what a peer sent for it */
    uint64_t run;
    uint32_t next_e;                                /* the next actor of this run */
    uint64_t register_writes[REGISTER_WRITE_SLOTS]; /* by position: the last write of a register */

    /* serve.c, large_replies.c, hint_intake.c */
    struct replica_op *free_op; /* chained by `next` */
    unsigned free_op_count;
    unsigned late_ops;      /* under way by the owners of the epoch before */
    uint64_t peer_requests; /* since the start, without background work */
    struct map reply_links; /* link: struct reply_link */
    uint64_t unsent;        /* bytes of large replies on all links */
    struct handoff_receiver hint_receiver;
    uint64_t hint_log_ms; /* not before */

    /* votes.c */
    struct repair *repair; /* NULL until the node serves; anti_entropy.c carries out its effects */
    uint8_t
        *good_copies; /* of each partition, for `repair`; background/repair_status.c counts them */
    bool catching_up; /* some partition does not vote */
    char catching_up_why[96];
    uint64_t vote_losses; /* counts those and changes of owners; each ends this loop's ballots */
    bool told_older;      /* by a peer, in this run */
    bool recovery_syncs;  /* all vote again: waits until `recovery_write` is synced */
    uint64_t recovery_write;
    uint64_t recovered_ms; /* when it last caught up; 0: not in this run */

    struct drops drops[REGIONS_MAX]; /* lag.c */
    uint64_t owners_since_ms;        /* a comparison before then was about other partitions */
    bool hints_unrelayed;            /* the hints may have writes that other regions lack */
    bool started_behind;             /* and has not caught up in its region yet */
    struct headroom headroom;
    struct sorted_indexes sorted;
    struct trust trust;
    struct subscriptions subscriptions;
    struct horizon horizon;
    bool damage_met_loss; /* a damaged record was asked for while another member had lost data */
    uint64_t unfolded_in; /* the last epoch in which a counter had too many shares; it should end */
    uint64_t crowded_in; /* the last in which a key had many removed counters; it should end soon */
    struct purge_times purge_times; /* late_retries.c */

    /* history.c: what store/state says */
    uint32_t store_features;     /* that store/FORMAT names */
    bool has_state;              /* the store is not new */
    bool has_served;             /* store/state has the layout */
    bool recovered;              /* the store has caught up once */
    bool lost_history;           /* records are gone that peers may know */
    bool machine_crashed;        /* the boot id changed without a clean stop */
    bool crash_unnoted;          /* and the log has no record of that yet (store_options) */
    bool log_noted;              /* store/state names a segment of this run */
    uint64_t note_ms;            /* when store/state was last told that history is lost */
    uint64_t stored_incarnation; /* at the start, like the next */
    struct store_log_end log_end;
    uint64_t stored_epoch;                 /* in store/state at the start */
    uint64_t purged_below, outdated_below; /* as in struct store_options */
};

/* --- reading and writing --- */

/* An owner has a record of its own. Any other node can only have a hint. */
static inline struct store_key replica_key(const struct place *place, struct bytes bucket,
                                           struct bytes key)
{
    return (struct store_key){.space = place_is_own(place) ? STORE_OWN : STORE_HINT,
                              .partition = place->partition,
                              .position = place->position,
                              .bucket = bucket,
                              .key = key};
}

/* Chooses the record that a read gets: a former owner without a hint shows the one that it has not
 * handed over yet. True: this node also has a record of the other kind. */
bool replica_aim_read(const struct replica *replica, struct store_key *key);

void replica_begin(struct replica *replica, struct replica_op *op);
/* The only way in which a record changes. A hint without targets is removed. */
MUST_CHECK int replica_write(struct replica *replica, const struct store_record *record);

/* Removes the own records that still have the hashes of these items. */
MUST_CHECK int replica_erase(struct replica *replica, const struct tree_item *items,
                             unsigned count);

/* For purging: writes an own record again without old clock entries, ids and expired siblings. */
MUST_CHECK int replica_strip(struct replica *replica, const struct store_record *found,
                             uint64_t wall_ms);
/* Writes a record or a hint again without the values that had expired by `wall_ms`.
 * STORE_E_ABSENT: it has none. */
MUST_CHECK int replica_reclaim(struct replica *replica, const struct store_record *found,
                               uint64_t wall_ms);
/* Stores that the keys of records below this sequence may be purged from now on. */
void replica_note_purge_mark(struct replica *replica, uint64_t mark);
bool replica_locked(const struct replica *replica, const struct store_key *key);
/* The last exclusive operation of this position that has not run yet, or NULL. */
struct replica_op *replica_last_in_line(const struct replica *replica, const struct store_key *key);
/* Call it before a typed object is written: store/FORMAT must name the feature first. */
void replica_note_typed(struct replica *replica, const struct object *object);

static inline unsigned replica_idle_max(const struct replica *replica)
{
    const unsigned knob = replica->env->config.counter_idle_max;

    return knob ? knob : COUNTER_IDLE_MAX;
}

struct replica_merge {
    const struct store_key *key;
    struct bytes object; /* encoded */
    uint64_t target;     /* a hint for this owner; 0: none */
    bool replaces;       /* replica_may_replace has just agreed; nothing is `found` */
    bool changed;        /* set if the record was written */
};

/* Whether the disk has room for an object that anti-entropy, handover or a hint brings. `found`: as
 * for replica_merge. */
bool replica_may_fetch(const struct replica *replica, const struct replica_merge *merge,
                       const struct store_record *found);
/* Whether a successor of an own record may replace it unread. Decodes it into replica->incoming. */
bool replica_may_replace(struct replica *replica, struct bytes successor);
/* Joins the object with what was `found` (NULL: nothing readable). Fills replica->news. For a
 * register both are its records. The object must not lie in env->scratch. */
MUST_CHECK int replica_merge(struct replica *replica, struct replica_merge *merge,
                             const struct store_record *found);
/* A READ, APPLY or JOIN. Link 0: it is this node's own repair, and gets no reply. */
void replica_serve(struct replica *replica, uint64_t link, const struct message *message);
/* What a message must wait for if it shows or acknowledges what was appended up to now. */
struct after replica_after(const struct replica *replica, bool synced);
/* Turns an outcome of the store or the replica into an enum message_outcome. */
uint32_t replica_outcome(const struct replica *replica, int outcome);
void replica_report_damaged(struct replica *replica, const struct store_key *key,
                            uint64_t hint_for);
/* This node was asked to keep a hint: counts the outcome, and logs a refusal now and then. */
void hint_intake_count(struct replica *replica, enum message_outcome outcome);

/* --- registers (join.c) --- */

/* For a `run`. 0: the record, or its absence, may take part in a round. */
int replica_register_outcome(const struct replica *replica, const struct replica_op *op,
                             int outcome);
MUST_CHECK int replica_write_register(struct replica *replica, const struct store_key *key,
                                      struct bytes encoded);
/* The `run` of the ballots that this loop holds. It changes with each loss of votes, because the
 * own record may be an older one then, whose next step has been used. */
uint64_t replica_ballot_run(const struct replica *replica);
/* What a message must wait for until this register's record is synced. */
struct after replica_after_register(const struct replica *replica, const struct store_key *key);
bool replica_no_room_for_register(const struct replica *replica, const struct store_key *key);

/* --- subscriptions (proto/WAITING.md) --- */

/* Takes a WATCH. That of a local loop is also passed on to the other owners. */
void subscriptions_add(struct replica *replica, uint64_t link, const struct message *request);
void subscriptions_note_write(struct replica *replica, uint64_t position);
void subscriptions_notify(struct replica *replica); /* of the writes of this turn */
/* Another owner has written: tells the local loops. */
void subscriptions_relay(struct replica *replica, uint64_t position);
void subscriptions_tick(struct replica *replica);
void subscriptions_fini(struct replica *replica);

/* --- damage markers (node/store/README.md) --- */

/* Stands for the unknown versions of a damaged key, so that a delete has something to cover and
 * leaves a tombstone. It names no value: no run is 0. */
#define DAMAGE_DOT ((struct dot){.actor = {.run = 0, .e = 1}, .counter = 1})

/* Between nodes, the empty object stands for a damaged record. */
bool replica_is_marker(struct bytes object);
/* During a `run` with STORE_E_UNREADABLE. */
static inline bool replica_unreadable_is_register(const struct replica *replica)
{
    return replica->unreadable_bucket.size == 0 && replica->unreadable_key.size > 0;
}
/* During a `run` with STORE_E_UNREADABLE: what to send in place of the record. */
void replica_append_marker(const struct replica *replica, uint64_t position, struct buffer *answer);
/* During a `run` with STORE_E_UNREADABLE: whether the other owners may have purged the key. */
bool replica_damage_is_old(struct replica *replica, const struct replica_op *op);
/* For a marker of such a record: a tombstone to merge in its place if this owner knows that the key
 * is gone, and otherwise `object` itself. */
struct bytes replica_answer_old_marker(const struct replica *replica, const struct store_key *key,
                                       struct bytes object, struct buffer *tombstone);
/* Stores a fetched record if it is a marker without a name. False: it is something else. */
bool replica_take_nameless_marker(struct replica *replica, const struct exchange_record *record);
/* Whether this loop may lack the keys that the asker has lost: it is catching up, or has just done
 * so while the asker was catching up too. Its answers tell the asker. */
bool replica_may_share_loss(const struct replica *replica, uint64_t asker);
void replica_note_recovering_peer(struct replica *replica, uint64_t id);
/* Removes all own damaged records and markers, so that their keys count as absent. */
void replica_give_up_damaged(struct replica *replica);

/* --- limits --- */

/* What stays in memory for the keys: the store's index, the hints, and the sorted indexes. */
static inline uint64_t replica_key_memory(const struct replica *replica)
{
    return (replica->store ? store_key_memory(replica->store) : 0) + replica->sorted.bytes;
}

uint64_t replica_memory(const struct replica *replica); /* index, ids and buffers, about */
bool replica_makes_room(const struct object *object);   /* it has no live value */
/* Whether memory_max forbids this object. Tombstones and keys that exist are always let in. */
bool replica_no_room(const struct replica *replica, const struct store_key *key,
                     const struct object *object);
bool object_fits(const struct object *object); /* in a frame, so that it may be stored and sent */

/* --- new dots and request ids --- */

struct actor replica_actor_for(struct replica *replica, const struct store_record *record);
void replica_check_evidence(struct replica *replica, const struct store_record *record,
                            const struct object *local, const struct version_vector *incoming);
/* Whether the record took the request lately. That counts only together with the record. */
bool replica_took(const struct replica *replica, const struct store_key *key,
                  const struct request_id *id);
/* Fills replica->news with the ids of the versions that `local` has not seen. If the record took
 * such a request under another dot and has replaced it since, the id becomes a dead one. */
void replica_find_news(struct replica *replica, const struct store_key *key, struct object *local,
                       const struct object *incoming);
/* For a coordinator: adds the version that it has created to replica->news. */
void replica_add_news(struct replica *replica, const struct version *version);
/* Call it only after the write was accepted: a retry must not take a refused write for done. */
void replica_remember_news(struct replica *replica, const struct store_key *key,
                           uint64_t since_unix_ms);

/* Whether the first attempt is old enough to have been deleted and purged. */
bool replica_retry_is_late(const struct replica *replica, const struct request_id *id);
/* Whether this owner knows that the key was not purged since the first attempt of a late retry. */
bool replica_clears_retry(const struct replica *replica, const struct store_key *key,
                          const struct request_id *id);
void replica_note_purge(struct replica *replica, uint64_t position);

/* --- the horizon --- */

/* The record was stored in this epoch or earlier. NULL: any record that exists now. */
uint64_t replica_date(const struct replica *replica, const struct store_record *record);
/* No member has a hint from before this epoch: begins the audit that makes it the horizon. */
void horizon_advance(struct replica *replica, uint64_t epoch, uint64_t common);
/* A counter waits to be folded, and the horizon should move before this node restarts again. */
bool horizon_is_urgent(const struct replica *replica);

/* --- votes --- */

bool replica_votes(const struct replica *replica, const struct store_key *key);
bool replica_votes_on_registers(const struct replica *replica, const struct store_key *key);
struct tree_owner replica_tree_owner(const struct replica *replica);
void votes_check(struct replica *replica); /* sets `catching_up`, and why */
void votes_start(struct replica *replica); /* makes replica->repair, also when owners change */
void votes_note(struct replica *replica, struct repair_event event); /* an event without effects */
void votes_lose(struct replica *replica, unsigned partition);        /* the store has lost data */
void votes_lose_key(struct replica *replica, uint64_t position);
void votes_lose_all(struct replica *replica);
void votes_told_older(struct replica *replica, struct bytes peer_name);
/* Whether reads may switch to the new owners as far as this loop is concerned. */
bool votes_copied(const struct replica *replica);
void votes_tick(struct replica *replica);

/* --- memory that anti-entropy leaves to clients (headroom.c) --- */

/* Whether a fetched record must not be stored now. */
bool headroom_holds_back(struct replica *replica, const struct replica_merge *merge);
void headroom_note_full_disk(struct replica *replica);      /* it has kept a fetched key out */
bool headroom_has_held_back(const struct replica *replica); /* lately, for either reason */
void headroom_tick(struct replica *replica);

/* --- what other regions lack (lag.c) --- */

/* A write that was made at that time has not reached the region of this member. */
void lag_drop(struct replica *replica, uint64_t member_id, uint64_t written_ms);
/* This loop has got writes of unknown age that the other regions may lack. */
void lag_inherit(struct replica *replica);
void lag_tick(struct replica *replica);
void lag_serve_compare(struct replica *replica, uint64_t link, const struct message *message);
void lag_compared(struct peer *peer, uint64_t asked_ms, const struct message *reply);
/* The age of this loop's oldest write that the region may lack. */
uint64_t replica_region_lag_ms(const struct replica *replica, unsigned region);
bool lag_is_known(const struct replica *replica, unsigned region); /* else it may be more */

/* --- trust after a start --- */

void trust_log_was_cut(struct replica *replica); /* recovery has found an unfinished write */
void trust_greeted(struct replica *replica, const struct message *hello);
/* How many partitions do not vote on registers yet, and why. */
unsigned trust_waiting(const struct replica *replica, enum doubt *ret_why);
const char *trust_explain(enum doubt doubt); /* the cause and the remedy; "" for DOUBT_NONE */

/* --- for the files at the top of node/ --- */

void replica_init(struct replica *replica, struct env *env, const struct cluster *cluster,
                  struct peers *peers);
/* Reads store/FORMAT and store/state. NODE_E_CONFIG: they do not fit this node. */
MUST_CHECK int replica_load(struct replica *replica, char ret_error[static NODE_ERROR_SIZE]);
void replica_open(struct replica *replica, const struct note *note);
void replica_enter_epoch(struct replica *replica);
void replica_start_serving(struct replica *replica);
void replica_save_state(struct replica *replica, bool clean);
void replica_turn_begin(struct replica *replica);
/* Looks up what was begun: `all` of it, or only when enough have gathered. */
void replica_start(struct replica *replica, bool all);
struct damaged_key replica_take_damaged(struct replica *replica); /* borrowed */
void replica_disk_event(struct replica *replica, const struct event *event);
void replica_disk_space(struct replica *replica, const struct event *event);
void replica_link_sent(struct replica *replica, const struct event *event);
void replica_link_gone(struct replica *replica, uint64_t id);
void replica_tick(struct replica *replica);
bool replica_idle(const struct replica *replica);
void replica_fini(struct replica *replica);
