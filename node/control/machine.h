/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of the control. Only this folder sees it. */
#pragma once

#include "gossip/gate.h"
#include "node/base/loop_message.h"
#include "node/cluster/member_record.h"
#include "node/control/announcements.h"
#include "node/control/control.h"
#include "proto/base/map.h"
#include "proto/base/prng.h"
#include "ring/formation.h"
#include "ring/plan/plan.h"
#include "ring/progress.h"

/* A member waits this long before it adds a joining node, so that nodes that start together join in
 * one change. */
enum { JOINERS_MS = 1000 };

enum control_phase { OPENING, JOINING, SERVING, STOPPING, ENDING, STOPPED };

/* How the node stands with its cluster in this run. Only a restart leads back to STANDING_GOOD.
 * control_set_standing asserts the transitions. */
enum control_standing {
    STANDING_GOOD, /* It is a member, or may become one. */
    /* It formed a cluster by mistake, and then met the one that it had lost (founding.c). */
    STANDING_GAVE_WAY,
    STANDING_LEFT_BEHIND, /* It was removed, or its data directory is an old copy (outdated.c). */
    /* It was given up. Its next start discards the epoch and the store, and joins again
     * (returning.c). */
    STANDING_RETURNING,
};

/* What the driver does when the phase STOPPED is reached. */
enum control_sequel { SEQUEL_EXIT, SEQUEL_RESTART };

/* What one loop has reported to the control (node/base/loop_message.h). */
struct loop_facts {
    bool said_hello;
    uint32_t flags;  /* enum note_flag */
    unsigned unfit;  /* bits of enum unfit */
    unsigned opened; /* how much of its store it has read, in thousandths */
    struct unreached unreached;
    uint64_t incarnation, store_id, tokens_digest;
    uint64_t epoch, ignore_serial, linked; /* from NOTE_EPOCH_FACTS */
    uint32_t epoch_flags;
    /* A running member to which the loop has no link, or UINT64_MAX if there are several. */
    uint64_t unlinked;
    uint64_t threat_ms, copy_ms; /* from NOTE_THREAT */
    struct capacity capacity;
};

struct member_address {
    uint64_t id;
    struct address address;
};

/* How a member has behaved lately, as this node has seen it. */
struct member_watch {
    uint64_t id;
    /* The number of its present start, which is its incarnation divided by INCARNATION_STEP. */
    uint64_t run;
    unsigned starts;               /* how often it has started since `troubled_ms` */
    uint64_t troubled_ms;          /* since when it has not worked steadily; 0: it works steadily */
    uint64_t unwell_ms;            /* since when it has not worked at all; 0: it works now */
    uint64_t well_ms;              /* when it last started, or began to work */
    const char *ailment;           /* what is wrong with it; NULL: it works */
    struct member_opening opening; /* its last reported progress with opening its store */
    uint64_t payload_version;      /* the version of the member record that reported `opening` */
    /* When `opening` last grew. It is 0 if that never happened, or if the member has worked
     * since. */
    uint64_t advanced_ms;
    bool opens; /* it does not work yet, but `opening` has grown lately */
    bool is_member;
};

struct give_up {
    /* One entry for each member of the layout, in its order, followed by one for each entry of the
     * epoch's `given_up`. */
    struct member_watch *watches;
    unsigned watch_count;
    uint64_t watched_change; /* `changed` of the epoch to which `watches` belong */
    uint64_t watched_epoch;  /* the number of the epoch at the last look */
    uint64_t looked_ms;
    /* The last time at which two members were away at once, or at which this node was paused. */
    uint64_t crowded_ms;
    /* Giving up counts as urgent until this time. The forecast of full disks or memory fluctuates,
     * so one warning lasts a while. */
    uint64_t urgent_until_ms;

    struct absence absence; /* the absence that this node announces to the others */
    struct give_up_outlook outlook;
    bool outlook_is_news;

    /* The result of the last plan to remove the absent member, and when to plan again. */
    uint64_t replan_ms;
    bool fewer_copies;
    char refusal[PLAN_TEXT_SIZE];

    /* rehearsal.c */
    struct shortfall shortfall;
    unsigned rehearsed;   /* the index of the member whose loss is planned next */
    uint64_t rehearse_ms; /* the earliest time for that plan */
};

struct control {
    struct node_config config;
    struct cluster_keys keys;
    uint32_t key_ids[CLUSTER_KEYS_MAX]; /* the primary first; none if insecure */
    unsigned key_count;
    enum control_phase phase;
    enum control_standing standing;
    enum control_sequel sequel;
    struct effects *effects;
    uint64_t now_ms, wall_ms, started_ms, stopping_until_ms, tick_ms;
    /* The cluster's time minus the monotonic clock, as a loop has last reported it. `wall_ms` is
     * computed from it. */
    int64_t time_offset_ms;
    struct prng prng;
    struct loop_facts loops[LOOPS_MAX];
    uint64_t incarnation, kept_incarnation;
    struct gossip *gossip; /* NULL until all loops have saved the new incarnation */
    struct gate *gate;     /* filters the datagrams before gossip gets them */
    struct map metas;      /* node id: struct member_meta */
    bool formed;           /* all members have once confirmed the layout */
    uint64_t form_ms;      /* control_form_now_and_then does nothing before this time. */
    /* Gossip has brought news, so the formation is checked after the step. */
    bool form_due;
    bool publish_due;              /* this node's record has changed: publish it after the step */
    bool has_aside;                /* the data directory has a store that was set aside */
    bool loop_hangs;               /* some loop has been stuck in a system call for DISK_HUNG_MS */
    struct member_opening opening; /* opening.c */
    unsigned logged_rank;
    struct member_pace pace;
    struct buffer expect;             /* sorted names of `expect`, each ended by a newline */
    char forming[FORMATION_WHY_SIZE]; /* why this node does not serve yet, for the operator */
    uint64_t forming_log_ms;
    /* When to log the members that gossip has not shown yet, or 0 if that is done. */
    uint64_t unseen_log_ms;
    uint64_t refused_ms; /* the loops are told of no further refusal before this time */
    unsigned seed_count;
    struct address seeds[GOSSIP_SEEDS_MAX];
    bool seeds_resolved; /* each name under `seed` has an address */

    /* founding.c. `on_probation` is saved in the file `cluster`. */
    /* This node has formed a cluster, and has served in it for less than a minute. */
    bool on_probation;
    /* The name of a node whose own cluster has a member with this node's name, or "". */
    char claimant[NODE_NAME_SIZE_MAX + 1];
    uint64_t ask_seeds_ms, serving_since_ms;

    /* addresses.c. `address_count` and `addresses` are saved in the file `cluster`. */
    unsigned address_count;
    /* the other members' last known addresses */
    struct member_address addresses[LAYOUT_MEMBERS_MAX];
    bool calls;         /* some members are absent, so gossip calls their addresses */
    unsigned call_next; /* the index in `addresses` at which the next calls begin */
    uint64_t call_ms;
    /* The address of the last refused link. Its member counts as absent until
     * `refused_until_ms`. */
    struct address refused_at;
    uint64_t refused_until_ms;

    /* The epoch and the wanted changes, as they are saved in the file `cluster`. */
    struct epoch *epoch;         /* NULL: none yet */
    const struct layout *layout; /* the same as epoch->from */
    struct changes wanted;
    uint64_t first_store_id; /* the id of the store with which this node became a member */
    /* The epoch in which this node decided to keep an outdated store, or 0. The store then counts
     * as being from that epoch (outdated.c). */
    uint64_t store_accepted_in;

    /* The features that the cluster has turned on (features.c). They are saved in the file
     * `cluster`. */
    uint32_t features;

    /* epochs.c */
    struct agreement agreement;
    struct announcements announcements;
    uint64_t epochs_ms; /* when control_run_epochs is due */
    uint64_t entered_ms, ignore_serial;
    /* Until this time the next epoch waits for links to new nodes. It is 0 if no link is
     * missing. */
    uint64_t linking_until_ms;
    uint64_t first_epoch; /* the epoch in which this run began; its age is unknown */
    bool told_all_announced;
    struct epoch_progress progress; /* as last sent to the loops */
    uint64_t progress_ms;           /* `progress` is not checked again before this time */
    /* After a cancel, the times of the next and of the last check for new nodes that have died. */
    uint64_t cancel_ms, cancel_until_ms;
    uint64_t join_log_ms;        /* no further refused join is logged until then */
    uint64_t first_room_bytes;   /* the free disk space when gossip began, for the member record */
    uint64_t first_memory_bytes; /* the limit of the index at that time */
    uint64_t joiners_ms;         /* when to add the nodes that ask to join; 0: none does */

    struct give_up give_up;  /* absences.c, give_up.c */
    uint64_t stuck_check_ms; /* stuck_move.c: the time of the next check */
    uint64_t admit_ms;       /* returning.c: the earliest time of the next admission */

    /* grouping.c */
    struct changes refused_declarations; /* refusals that no client has been told of yet */
    uint64_t declaring_until_ms;         /* until then, a client may ask for the result */

    /* identity.c. `served_at` and `banned` are saved in the file `cluster`. */
    struct address served_at;     /* this node's last saved address; port 0: unknown */
    struct gate_addresses banned; /* seeds that belong to another copy of this cluster */
    /* Another process had this identity first, so this one sends nothing. */
    bool has_duplicate;
    uint64_t duplicates;                /* how often such a process was seen */
    char objection[FORMATION_WHY_SIZE]; /* why a seed was last refused */
    uint64_t objection_until_ms, gossip_started_ms, duplicate_log_ms, gate_log_ms;
};

/* control.c */
void control_tell_all(struct control *control, const struct note *note, struct bytes bytes);
/* Whether at least one loop reports this flag of enum note_flag. */
bool control_some_loop_reports(const struct control *control, uint32_t flag);
/* Returns the capacity of this node or a peer. Until the peer's first announcement has arrived,
 * that is estimated from its member record. */
struct capacity control_capacity(const struct control *control, uint64_t id);
void control_tell_state(struct control *control);
void control_set_standing(struct control *control, enum control_standing standing);
/* Whether this node was removed or has outdated data. That includes a node that is returning. */
bool control_is_left_behind(const struct control *control);
void control_stop(struct control *control, enum control_sequel sequel);
/* Whether there is a layout, and this node id is missing from it. */
bool control_is_stray(const struct control *control, uint64_t id);
/* Returns the layout's member at `index` if it is another node that gossip has not shown since this
 * one started, and otherwise NULL. Such a member is probably down. */
const struct layout_member *control_unseen(const struct control *control, unsigned index);

/* addresses.c */
/* Updates `addresses` from gossip. Returns true if the file `cluster` must be saved again. */
bool control_note_addresses(struct control *control);
void control_call_absent(struct control *control);
void control_recheck_address(struct control *control, const struct address *address);

/* disks.c */
void control_restart_if_mended(struct control *control);
void control_restart_if_segments_spent(struct control *control);
/* Begins a read-only run. Returns false if the node cannot even serve reads, and only waits for
 * disk space. */
bool control_begin_read_only(struct control *control);
void control_end_read_only(struct control *control);

/* opening.c */
static inline bool control_only_gossips(const struct control *control)
{
    return control->opening.stage == OPENING_COPIES || control->opening.stage == OPENING_SYNCS;
}
/* Updates the node's progress with opening its store. Call it when a loop has sent NOTE_FACTS. */
void control_follow_opening(struct control *control);
void control_log_opening(struct control *control);

/* founding.c */
void control_ask_seeds(struct control *control);
/* Returns why this node must not form a cluster yet, or NULL if it may. The result may point into
 * `text`. */
const char *control_founding_objection(const struct control *control,
                                       char text[static FORMATION_WHY_SIZE]);
void control_check_claims(struct control *control);
/* Clears `on_probation` once the node has served for a minute. */
void control_end_probation(struct control *control);

/* cluster_file.c */
int control_load(struct control *control, const struct bytes *states, char *ret_error);
/* Returns NODE_E_CONFIG if this node's setting `region` differs from its region in the layout. The
 * node must be a member. */
int control_check_region(const struct control *control, char *ret_error);
void control_persist(struct control *control);

/* epochs.c */
void control_schedule_epochs(struct control *control, uint64_t at_ms);
void control_run_epochs(struct control *control);
/* Saves and passes on what the agreement has decided. Call it after anything that may change the
 * agreement. */
void control_commit(struct control *control);
/* Copies the agreement's epoch and wanted changes into `epoch` and `wanted`. */
void control_take_agreed(struct control *control);
/* Call it when the agreement has got its first epoch. */
void control_begin_epochs(struct control *control);
void control_tell_first_epoch(struct control *control);

/* Whether all loops have working links to the node `id`, which is not a member yet. */
bool control_has_links(const struct control *control, uint64_t id);

/* absences.c */
void control_watch_members(struct control *control);
bool member_keeps_crashing(const struct member_watch *watch);
/* Returns the time since which the member has been away, or 0 if it is not away. */
uint64_t member_away_since(const struct member_watch *watch);

/* Returns how long a member's trouble must last to count. Anything shorter is an everyday delay. */
uint64_t control_grace_ms(const struct control *control);

/* give_up.c */
void control_consider_giving_up(struct control *control);
void control_log_given_up(struct control *control, const struct epoch *before);
void control_give_up_metrics(const struct control *control, struct metrics *metrics);

/* returning.c */
/* Whether this node was removed, and the members have announced that it may return. */
bool control_told_to_return(const struct control *control);
void control_begin_return(struct control *control);
void control_admit_returned(struct control *control);
/* `command` and `plan` give up the member at index `absent`. If a member that was given up earlier
 * runs again, and the removal needs its room, this adds its return to both. */
void control_plan_with_returned(const struct control *control, unsigned absent,
                                struct plan_command *command, struct plan *plan);

/* features.c */
/* Turns on the features that all members now support. Returns true if there are new ones, which the
 * caller must then save and publish. */
bool control_gain_features(struct control *control);
/* Like control_gain_features, but also saves and publishes new features. */
void control_check_features(struct control *control);
/* Whether the node's version is recent enough to become a member. */
bool control_may_join(const struct control *control, const struct member_meta *meta);

/* outdated.c */
void control_stay_out(struct control *control);

/* progress.c */
void control_tell_progress(struct control *control, const struct announcement *own);

/* commands.c */
void control_command(struct control *control, unsigned machine, const struct note *note,
                     struct bytes bytes);
/* Whether a cancel would still take back a wanted removal. */
bool control_may_cancel_removal(const struct control *control);

/* Returns the name of a member whose version lacks the feature, or NULL. */
const char *control_member_without(const struct control *control, enum feature feature);
void control_make_plan(const struct control *control, const struct plan_command *command,
                       struct plan *ret_plan);
/* Fills in the planner's input. Returns the list of nodes that the input points to, which the
 * caller must free. */
struct plan_node *control_plan_input(const struct control *control, struct plan_input *ret_input);
void control_want_plan(struct control *control, const char *method,
                       const struct plan_command *command, const struct plan *plan);
void control_log_join_refused(struct control *control, const char *name, const char *why);
/* Whether this node is the member that should add joining nodes now. */
bool control_adds_joiners(const struct control *control);
void control_add_joiners(struct control *control);
void control_finish_cancel(struct control *control);

/* members.c */
/* Returns the node's member record if gossip calls it alive or suspect, and otherwise NULL. */
const struct member_meta *control_running(const struct control *control, uint64_t id);
struct gossip_effects control_gossip_effects(struct control *control);
void control_start_gossip(struct control *control);
void control_gossip(struct control *control, const struct gossip_event *event);
void control_leave(struct control *control);
/* Rebuilds this node's member record, and passes it to gossip and to the loops. */
void control_publish(struct control *control);
void control_form(struct control *control);
/* Calls control_form, but less often the larger the cluster is. That function compares all members'
 * names with each other. Running it for each piece of news would delay gossip, whose suspicions
 * would then be more news. */
void control_form_now_and_then(struct control *control);
/* Logs the members that gossip has not shown since the start. It does so once in a run. */
void control_log_unseen(struct control *control);
/* Takes a first layout that a peer has sent. */
void control_take_first_layout(struct control *control, struct bytes encoded);
/* Tells the loops of a refused link or datagram, for `status`. */
void control_report_refusal(struct control *control, const struct address *address,
                            struct bytes why);
/* Returns the name in the node's member record, or else the one in the layout, or else NULL. */
const char *control_name_of(const struct control *control, uint64_t id);

/* identity.c */
/* Whether this node runs at another address than the one that it has saved. */
bool control_has_moved(const struct control *control);
/* Saves this node's new address, once the node can no longer turn out to be a copy. */
void control_save_new_address(struct control *control);
/* Returns why this process must not serve yet because it could be a copy of another node, or NULL
 * if it may serve. */
const char *control_identity_objection(const struct control *control);
void control_meet_duplicate(struct control *control, const struct address *duplicate,
                            bool may_give_way);
void control_gate_refused(void *context, const struct gate_refusal *refusal);

/* grouping.c */
MUST_CHECK int control_group(struct control *control, const struct rpc_request *request,
                             struct buffer *answer, struct rpc_refusal *ret_refusal);
/* Asks the members to refuse the bucket's groups, because a loop has found a record in that
 * bucket. */
void control_refuse_declaration(struct control *control);
void control_note_declaration(struct control *control, const struct epoch *before);

/* pace.c */
/* Takes over the pace from a member's record, if it is newer than this node's. */
void control_see_pace(struct control *control, const struct member_meta *meta);
MUST_CHECK int control_set_pace(struct control *control, const struct rpc_request *request,
                                struct buffer *answer, struct rpc_refusal *ret_refusal);

/* keys.c */
void control_take_keys(struct control *control, struct bytes secrets);

/* rehearsal.c */

void control_rehearse_loss(struct control *control);

/* stuck_move.c */

/* Takes back a move that cannot end. Call it while a loop reports NOTE_STUCK. */
void control_end_stuck_move(struct control *control);

/* verdict.c. Fills in `unfit`, `unreached` and `disk` of this node's record. */
void control_judge_fitness(const struct control *control, struct member_meta *meta);
/* Logs a change in a member's fitness. `before` has the reasons for which it was unfit until
 * now. */
void control_log_fitness(struct control *control, const struct member_meta *meta, unsigned before);
