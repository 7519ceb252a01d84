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

enum { JOINERS_MS = 1000 }; /* nodes that start together join in one change */

enum control_phase { OPENING, JOINING, SERVING, STOPPING, ENDING, STOPPED };

/* How the node stands with its cluster in this run. Only a restart leads back to STANDING_GOOD.
 * control_set_standing asserts the transitions. */
enum control_standing {
    STANDING_GOOD, /* It is a member, or may become one. */
    /* It formed a cluster by mistake, and then met the one that it had lost (founding.c). */
    STANDING_GAVE_WAY,
    STANDING_LEFT_BEHIND, /* It was removed, or its data directory is an old copy (outdated.c). */
    /* It was given up, and its next start is without the epoch and the store (returning.c). */
    STANDING_RETURNING,
};

/* What the driver does when the phase STOPPED is reached. */
enum control_sequel { SEQUEL_EXIT, SEQUEL_RESTART };

struct loop_facts {
    bool said_hello;
    uint32_t flags;  /* enum note_flag */
    unsigned unfit;  /* bits of enum unfit */
    unsigned opened; /* thousandths of its store */
    struct unreached unreached;
    uint64_t incarnation, store_id, tokens_digest;
    uint64_t epoch, ignore_serial, linked; /* NOTE_EPOCH_FACTS */
    uint32_t epoch_flags;
    uint64_t unlinked;           /* `id` of NOTE_EPOCH_FACTS */
    uint64_t threat_ms, copy_ms; /* NOTE_THREAT */
    struct capacity capacity;
};

struct member_address {
    uint64_t id;
    struct address address;
};

/* How a member has behaved lately, as this node has seen it. */
struct member_watch {
    uint64_t id;
    uint64_t run;                  /* its incarnation, without the refutations */
    unsigned starts;               /* since `troubled_ms` */
    uint64_t troubled_ms;          /* it has not worked steadily since then; 0: it does */
    uint64_t unwell_ms;            /* it has not worked at all since then; 0: it works now */
    uint64_t well_ms;              /* when it last started, or began to work */
    const char *ailment;           /* what is wrong with it; NULL: it works */
    struct member_opening opening; /* as it has last reported */
    uint64_t payload_version;      /* of the record that said so */
    /* When `opening` last grew. It is 0 if that never happened, or if the member has worked
     * since. */
    uint64_t advanced_ms;
    bool opens; /* it does not work yet, but `opening` has grown lately */
    bool is_member;
};

struct give_up {
    struct member_watch *watches; /* by index in the layout, then those of the epoch's `given_up` */
    unsigned watch_count;
    uint64_t watched_change; /* `changed` of the epoch to which `watches` belong */
    uint64_t watched_epoch;  /* the number of the epoch at the last look */
    uint64_t looked_ms;
    uint64_t crowded_ms;      /* when two members were last away, or this node was not watching */
    uint64_t urgent_until_ms; /* a forecast wavers, so its warning counts for a while */

    struct absence absence; /* as this node announces it */
    struct give_up_outlook outlook;
    bool outlook_is_news;

    /* The planner's last verdict on the absent member. */
    uint64_t replan_ms;
    bool fewer_copies;
    char refusal[PLAN_TEXT_SIZE];

    /* rehearsal.c */
    struct shortfall shortfall;
    unsigned rehearsed;   /* the index of the member whose loss is planned next */
    uint64_t rehearse_ms; /* not before this time */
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
    /* The last offset that a loop has reported. It makes `wall_ms` the cluster's time. */
    int64_t time_offset_ms;
    struct prng prng;
    struct loop_facts loops[LOOPS_MAX];
    uint64_t incarnation, kept_incarnation;
    struct gossip *gossip; /* NULL: some loop has not begun */
    struct gate *gate;     /* filters the datagrams before gossip gets them */
    struct map metas;      /* node id: struct member_meta */
    bool formed;           /* all members have once confirmed the layout */
    uint64_t form_ms;      /* Until then, news and ticks do not cause a look at the formation. */
    bool form_due;         /* gossip brought news: look at the formation after the step */
    bool publish_due;      /* this node's record has changed: publish it after the step */
    bool has_aside;        /* the data directory has a store that was set aside */
    bool loop_hangs;       /* some loop has been stuck in a system call for DISK_HUNG_MS */
    struct member_opening opening; /* opening.c */
    unsigned logged_rank;
    struct member_pace pace;
    struct buffer expect;             /* sorted names of `expect`, each ended by a newline */
    char forming[FORMATION_WHY_SIZE]; /* what formation waits for or objects to */
    uint64_t forming_log_ms;
    uint64_t unseen_log_ms; /* when to log the unseen members; 0: that is done */
    uint64_t refused_ms;    /* the loops hear of no further refusal until then */
    unsigned seed_count;
    struct address seeds[GOSSIP_SEEDS_MAX];
    bool seeds_resolved; /* each name under `seed` has an address */

    /* founding.c; the first is kept in the cluster file */
    bool on_probation; /* it has formed a cluster, and has not served in it for a minute yet */
    /* The member of another cluster that has claimed this node, or "". */
    char claimant[NODE_NAME_SIZE_MAX + 1];
    uint64_t ask_seeds_ms, serving_since_ms;

    /* addresses.c; the first two are kept in the cluster file */
    unsigned address_count;
    /* the other members' last known addresses */
    struct member_address addresses[LAYOUT_MEMBERS_MAX];
    bool calls;         /* some of them are absent */
    unsigned call_next; /* index in `addresses` */
    uint64_t call_ms;
    struct address refused_at; /* where a link was last refused: it counts as absent for a while */
    uint64_t refused_until_ms;

    /* What the cluster file holds of epochs. */
    struct epoch *epoch;         /* NULL: none yet */
    const struct layout *layout; /* its `from` */
    struct changes wanted;
    uint64_t first_store_id;    /* of the store with which this node became a member */
    uint64_t store_accepted_in; /* an old store counts as one of this epoch (outdated.c) */

    uint32_t features; /* features.c: those of the cluster; kept in the cluster file */

    /* epochs.c */
    struct agreement agreement;
    struct announcements announcements;
    uint64_t epochs_ms; /* when control_run_epochs is due */
    uint64_t entered_ms, ignore_serial;
    uint64_t linking_until_ms; /* it waits for links to new nodes until then; 0: it does not */
    uint64_t first_epoch;      /* the epoch in which this run began; its age is unknown */
    bool told_all_announced;
    struct epoch_progress progress;      /* as last sent to the loops */
    uint64_t progress_ms;                /* it is not sent again until then */
    uint64_t cancel_ms, cancel_until_ms; /* the next and the last check after a cancel */
    uint64_t join_log_ms;                /* no further refused join is logged until then */
    uint64_t first_room_bytes;   /* the free disk space when gossip began, for the member record */
    uint64_t first_memory_bytes; /* the limit of the index at that time */
    uint64_t joiners_ms;         /* when to add the nodes that ask to join; 0: none does */

    struct give_up give_up;  /* absences.c, give_up.c */
    uint64_t stuck_check_ms; /* stuck_move.c: the time of the next check */
    uint64_t admit_ms;       /* returning.c: the earliest time of the next admission */

    /* grouping.c */
    struct changes refused_declarations; /* refusals that no client has been told of yet */
    uint64_t declaring_until_ms;         /* until then, a client may ask for the result */

    /* identity.c; the first two are kept in the cluster file */
    struct address served_at;           /* where this node last settled; port 0: unknown */
    struct gate_addresses banned;       /* seeds that belong to another copy of this cluster */
    bool has_duplicate;                 /* another process had this identity first: send nothing */
    uint64_t duplicates;                /* how often such a process was seen */
    char objection[FORMATION_WHY_SIZE]; /* why a seed was last refused */
    uint64_t objection_until_ms, gossip_started_ms, duplicate_log_ms, gate_log_ms;
};

/* control.c */
void control_tell_all(struct control *control, const struct note *note, struct bytes bytes);
bool control_some_say(const struct control *control, uint32_t flag); /* enum note_flag */
/* Returns the capacity of this node or a peer. A new node's first announcement may come after its
 * record. */
struct capacity control_capacity(const struct control *control, uint64_t id);
void control_tell_state(struct control *control);
void control_set_standing(struct control *control, enum control_standing standing);
bool control_is_left_behind(const struct control *control); /* Also true while it returns. */
void control_stop(struct control *control, enum control_sequel sequel);
bool control_is_stray(const struct control *control, uint64_t id); /* the layout leaves it out */
/* The layout's member at `index`, if it is another node and gossip has not shown it since this one
 * started; else NULL. Such a member is probably down. */
const struct layout_member *control_unseen(const struct control *control, unsigned index);

/* addresses.c */
bool control_note_addresses(struct control *control); /* true: the cluster file is outdated */
void control_call_absent(struct control *control);
void control_recheck_address(struct control *control, const struct address *address);

/* disks.c */
void control_restart_if_mended(struct control *control);
/* For a read-only run. False: the node cannot even serve reads, so it only waits for room. */
bool control_begin_read_only(struct control *control);
void control_end_read_only(struct control *control);

/* opening.c */
static inline bool control_only_gossips(const struct control *control)
{
    return control->opening.stage == OPENING_COPIES || control->opening.stage == OPENING_SYNCS;
}
void control_follow_opening(struct control *control); /* A loop has sent its facts. */
void control_log_opening(struct control *control);

/* founding.c */
void control_ask_seeds(struct control *control);
/* Why this node must not form a cluster yet; NULL: it may. The result may lie in `text`. */
const char *control_founding_objection(const struct control *control,
                                       char text[static FORMATION_WHY_SIZE]);
void control_check_claims(struct control *control);
void control_end_probation(struct control *control); /* does nothing until that is due */

/* cluster_file.c */
int control_load(struct control *control, const struct bytes *states, char *ret_error);
/* For a member. NODE_E_CONFIG: its setting `region` differs from its entry. */
int control_check_region(const struct control *control, char *ret_error);
void control_persist(struct control *control);

/* epochs.c */
void control_epochs_due(struct control *control, uint64_t at_ms);
void control_run_epochs(struct control *control);
void control_commit(struct control *control); /* after each call that may change the agreement */
void control_take_agreed(struct control *control); /* into `epoch` and `wanted` */
/* Call it when the agreement has got its first epoch. */
void control_begin_epochs(struct control *control);
void control_tell_first_epoch(struct control *control);

/* Whether all loops have their links to this node, which is no member. */
bool control_has_links(const struct control *control, uint64_t id);

/* absences.c */
void control_watch_members(struct control *control);
bool member_keeps_crashing(const struct member_watch *watch);
uint64_t member_away_since(const struct member_watch *watch); /* 0: it is not away */

/* Trouble that has not lasted so long is an everyday delay. */
uint64_t control_grace_ms(const struct control *control);

/* give_up.c */
void control_consider_giving_up(struct control *control);
void control_log_given_up(struct control *control, const struct epoch *before);
void control_give_up_metrics(const struct control *control, struct metrics *metrics);

/* returning.c */
bool control_told_to_return(const struct control *control); /* for a node that was removed */
void control_begin_return(struct control *control);
void control_admit_returned(struct control *control);
/* Takes the command and the plan that give up the member at index `absent`. If a repaired member
 * waits and can be taken back in the same change, it adds that to both. */
void control_plan_with_returned(const struct control *control, unsigned absent,
                                struct plan_command *command, struct plan *plan);

/* features.c */
/* Returns true if it has gained some, which the caller must persist and publish. */
bool control_gain_features(struct control *control);
void control_check_features(struct control *control); /* gains, persists and publishes them */
/* Whether the node's version is recent enough to become a member. */
bool control_may_join(const struct control *control, const struct member_meta *meta);

/* outdated.c */
void control_stay_out(struct control *control);

/* progress.c */
void control_tell_progress(struct control *control, const struct announcement *own);

/* commands.c */
void control_command(struct control *control, unsigned machine, const struct note *note,
                     struct bytes bytes);
bool control_may_keep(const struct control *control); /* a cancel would take a removal back */

/* A member whose version lacks the feature, by name; NULL: there is none. */
const char *control_find_without(const struct control *control, enum feature feature);
void control_make_plan(const struct control *control, const struct plan_command *command,
                       struct plan *ret_plan);
/* Returns the list of nodes to which the input points. The caller frees it. */
struct plan_node *control_plan_input(const struct control *control, struct plan_input *ret_input);
void control_want_plan(struct control *control, const char *method,
                       const struct plan_command *command, const struct plan *plan);
void control_log_join_refused(struct control *control, const char *name, const char *why);
bool control_adds_joiners(const struct control *control); /* it is this member's turn */
void control_add_joiners(struct control *control);
void control_finish_cancel(struct control *control);

/* members.c */
/* The record of a node that is alive or suspect; else NULL. */
const struct member_meta *control_running(const struct control *control, uint64_t id);
struct gossip_effects control_gossip_effects(struct control *control);
void control_start_gossip(struct control *control);
void control_gossip(struct control *control, const struct gossip_event *event);
void control_leave(struct control *control);
void control_publish(struct control *control); /* this node's payload may have changed */
void control_form(struct control *control);
/* For news and ticks. A look at the formation compares all members' names with each other. In a
 * large cluster, one look for each piece of news would delay gossip, whose suspicions are news. */
void control_form_now_and_then(struct control *control);
void control_log_unseen(struct control *control); /* only once in a run */
/* Takes a first layout that a peer has sent. */
void control_learned(struct control *control, struct bytes encoded);
/* Tells the loops of a refused link or datagram, for `status`. */
void control_refused(struct control *control, const struct address *address, struct bytes why);
/* The name that a member announces, or else the one in the layout; NULL: neither is known. */
const char *control_name_of(const struct control *control, uint64_t id);

/* identity.c */
/* It has a new address, and has not saved that yet. */
bool control_has_moved(const struct control *control);
void control_settle(struct control *control); /* notes a new address, when that is due */
/* Why this process must not serve yet, as it could be a copy; NULL: it may serve. */
const char *control_identity_objection(const struct control *control);
void control_meet_duplicate(struct control *control, const struct address *duplicate,
                            bool may_give_way);
void control_gate_refused(void *context, const struct gate_refusal *refusal);

/* grouping.c */
MUST_CHECK int control_group(struct control *control, const struct rpc_request *request,
                             struct buffer *answer, struct rpc_refusal *ret_refusal);
void control_refuse_declaration(struct control *control); /* A loop has a record of the bucket. */
void control_note_declaration(struct control *control, const struct epoch *before);

/* pace.c */
void control_see_pace(struct control *control, const struct member_meta *meta); /* of any member */
MUST_CHECK int control_set_pace(struct control *control, const struct rpc_request *request,
                                struct buffer *answer, struct rpc_refusal *ret_refusal);

/* keys.c */
void control_keys(struct control *control, struct bytes secrets);

/* rehearsal.c */

void control_rehearse_loss(struct control *control);

/* stuck_move.c */

void control_end_stuck_move(struct control *control); /* while a loop reports NOTE_STUCK */

/* verdict.c. Fills in `unfit`, `unreached` and `disk` of this node's record. */
void control_judge_fitness(const struct control *control, struct member_meta *meta);
/* `before` has the reasons for which the member was unfit until now. */
void control_log_fitness(struct control *control, const struct member_meta *meta, unsigned before);
