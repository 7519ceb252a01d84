/* SPDX-License-Identifier: Apache-2.0
 *
 * The status is judged here and nowhere else: the tool and the dashboard only show the result. Each
 * problem is a piece of *advice* with a level, and the *verdict* is the gravest level among them.
 *
 * - advice.c judges the members and regions: who is away, unfit or given up.
 * - cluster_advice.c judges replicas, changes of members, settings that differ, and backups.
 * - findings.c judges what only a node itself can see, such as the requests that fail there.
 * - check_table.h judges the set-up, such as the file system of the store.
 *
 * A node sends its *findings* to the other members in its pongs, so every status shows those of all
 * members. A list has the same form in memory and on the wire. Each piece consists of:
 *
 *     level u8                             enum verdict; plus 128 for `of_absence`
 *     about, name, bucket, command, text   each a size u16 and so many bytes
 *
 * The name of a token follows the command in its field, after a zero byte. */
#pragma once

#include "node/machine.h"

/* From the best to the worst. The numbers are on the wire. */
enum verdict {
    VERDICT_HEALTHY, /* Advice of this level is about something that may be intended. */
    VERDICT_ATTENTION,
    VERDICT_RECOVERING,
    VERDICT_DEGRADED,
    VERDICT_STUCK,
    VERDICT_ALARM,
};

enum {
    ADVICE_TEXT_SIZE = 1024,
    ADVICE_STILL_MS = 60000, /* Work that makes no progress for so long is stuck. */
};

struct advice_topic {
    enum verdict level;
    const char *about, *name; /* as in the advice of `status` (status.h); the name may be empty */
    const char *command;      /* the command that the text recommends, without "shoal", or NULL */
    struct bytes bucket;      /* Only the clients that may see this bucket are told its name. */
    struct bytes token;       /* a token's name, which only operators are told */
    /* It only follows from members being away, and offers no command. Findings never set this. */
    bool of_absence;
};

/* advice_list.c */
__attribute__((format(printf, 3, 4))) void
advice_add(struct buffer *list, struct advice_topic topic, const char *format, ...);
/* Adds a node's findings, except those whose `about` and `name` the list has already. So a problem
 * that all members see is shown once. Malformed bytes end the findings. */
void advice_merge(struct buffer *list, struct bytes findings);
bool advice_has_topic(struct bytes list, const char *about, const char *name);
enum verdict advice_gravest(struct bytes list);
/* Whether the list has an alarm whose field `about` is this word. */
bool advice_has_alarm(struct bytes list, const char *about);
/* The same, for the alarms that are `of_absence`. */
bool advice_has_absence(struct bytes list, const char *about);
/* Appends the map entry `advice`. It names only the buckets and tokens that `top` would show to
 * this viewer. `has_absence` says whether the verdict covers the pieces that are `of_absence`. */
void advice_pack(struct bytes list, struct top_viewer viewer, bool has_absence,
                 struct buffer *buffer);

struct rough_time {
    char text[32];
};

struct rough_time rough_time(uint64_t ms);

/* These functions append advice to `list`. The first four may be called only while the node
 * serves. advise_on_members returns whether some member is away. It guesses no cause for what the
 * members' `findings` explain. */
bool advise_on_members(const struct node *node, const struct loop_status *sum,
                       struct bytes findings, struct buffer *list);
void advise_on_cluster(const struct node *node, const struct loop_status *sum, bool member_away,
                       struct buffer *list);
void advise_on_quorums(const struct node *node, const struct loop_status *sum, bool member_away,
                       struct buffer *list);
void advise_on_old_nodes(const struct node *node, struct buffer *list);
void findings_add(const struct node *node, const struct loop_status *sum, struct buffer *list);
void failures_advise(const struct node *node, const struct loop_status *sum, struct buffer *list);
void unapplied_advise(const struct node *node, struct buffer *list);
void connections_advise(const struct node *node, const struct loop_status *sum,
                        struct buffer *list);
