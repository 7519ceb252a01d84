/* SPDX-License-Identifier: Apache-2.0
 *
 * Purging: the owners erase a deleted or expired key, or strip old metadata from a live one, once
 * nothing older of it exists anywhere. Each loop leads the purge of the partitions whose first
 * owner it is, and answers the other leaders. A leader sends its questions to itself too.
 * repair/README.md explains its three steps, and node/PROTOCOL.md has the bytes.
 *
 * Any loop may ask two more questions:
 *
 *     confirm  all owners    do you have these unconfirmed records?
 *     hints?   all members   do you hold hints now? If none does, the loop's horizon can advance */
#pragma once

#include "repair/budget.h"
#include "repair/purge_source.h"
#include "ring/epoch.h"

enum {
    PURGE_PORTION_MAX = 1024, /* keys in a question */
    PURGE_MANY = 10000,       /* so many dead keys are worth shorter epochs */
};

struct purge_config {
    uint64_t id; /* of this node */
    unsigned loop, loops;
    /* The least age of a purged record, so that late attempts of a write still find it. */
    uint32_t delay_ms;
    struct purge_source source;
    struct budget *budget; /* borrowed */
    const void *context;
    bool (*votes)(const void *context, unsigned partition);
    bool (*locked)(const void *context, uint64_t position); /* a write of the key is under way */
    void (*agreed)(const void *context, uint64_t position); /* notes a yes to this key's purge */
    uint64_t (*horizon)(const void *context); /* all records from before this epoch have arrived */
    unsigned (*loops_of)(const void *context, uint64_t id); /* of another member; 0: not known */
};

struct purge_question {
    unsigned number; /* for purge_take */
    uint64_t id;     /* whom to ask */
    unsigned loop;
    struct bytes bytes;
};

struct purge_answer {
    struct buffer bytes;
    /* To be carried out before the answer is sent. */
    uint64_t mark; /* save this: records before this log sequence may now be purged */
    enum purge_kind kind;
    uint64_t wall_ms; /* siblings that had expired by then are removed, too */
    unsigned count;
    struct merkle_item items[PURGE_PORTION_MAX];
};

/* What the others have said about unconfirmed records, or about hints. */
struct purge_findings {
    const struct merkle_item *items; /* first those to keep, then those to drop */
    unsigned kept, dropped;
    uint64_t hintless; /* every record from before this epoch is at an owner; 0: not known */
    uint64_t common;   /* the lowest horizon of any member two epochs before `hintless` */
};

struct purge_status {
    uint64_t waiting[PURGE_KINDS];
    uint64_t since_ms; /* no dead key began to wait before this time; 0: none waits */
    uint64_t blocker;  /* a member that did not answer or vote in the last round; 0: none */
    bool hurry;        /* this epoch should end */
    bool may_hurry;    /* this epoch has lasted long enough to end */
};

struct purge;

/* purge_new starts in `epoch`, and purge_enter moves on to it. Both take a reference. */
struct purge *purge_new(const struct purge_config *config, struct epoch *epoch);
void purge_enter(struct purge *purge, struct epoch *epoch);
void purge_free(struct purge *purge);

/* Call this often. `announced` says that all members have announced the present epoch. */
void purge_tick(struct purge *purge, uint64_t now_ms, uint64_t wall_ms, bool announced);
/* Asks about hints if the horizon lags, at most once a period. */
void purge_check_hints(struct purge *purge);
void purge_hurry_hints(struct purge *purge); /* the next check need not wait for that period */
/* Call this if an owner lacks room for this loop's dead keys, so that their leader may never see
 * them. This loop then leads the erasing of all its partitions, until its present dead keys have
 * had a round. */
void purge_lead_all(struct purge *purge);
uint64_t purge_wake_ms(const struct purge *purge); /* for the next portion; UINT64_MAX: none */

/* The next question to send; its bytes live until the next call. Each needs one purge_take. */
MUST_CHECK bool purge_ask(struct purge *purge, struct purge_question *ret_question);
/* An empty answer means that the question was refused or lost. The findings live until the next
 * call. */
MUST_CHECK struct purge_findings purge_take(struct purge *purge, unsigned number,
                                            struct bytes answer);

/* Appends to answer->bytes, and sets the other fields. An empty answer is a refusal. */
void purge_answer(const struct purge *purge, struct bytes question, struct purge_answer *answer);

/* Selects the records that are older than the delay, at the time of purge_wall_ms. It is all zeroes
 * until this process has run for the delay. */
struct purge_cut purge_delayed_cut(const struct purge *purge);

struct purge_status purge_status(const struct purge *purge);
