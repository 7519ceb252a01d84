/* SPDX-License-Identifier: Apache-2.0
 *
 * A *former state* is what one owner had of a register at a cut (node/CUTS.md). This file has its
 * bytes, and the rules by which a backup finds the register's state from those of several owners.
 *
 *     former    flags u8 | member u64 | ballot | step u64 | u32 size, name | state
 *               | with flag 1: its home's id u64 | token u64 | the pending state
 *               | with flag 2: its own id u64 | u32 size, the tokens of its decisions
 *     state     has_value u8 | version u64 | expires_ms u64 | u32 size, value
 *
 * An *id* is the digest of a name. A *token* is the digest of an attempt, a guest's name and that
 * guest's new version. So a backup learns nothing of buckets that it may not read. */
#pragma once

#include "proto/base/map.h"
#include "proto/model/register.h"

enum { FORMER_OWNERS_MAX = 64 };

struct former_state {
    bool has_value;
    uint64_t version; /* 0: the register did not exist */
    uint64_t expires_ms;
    struct bytes value;
};

struct former {
    struct bytes encoded; /* all its bytes, which former_next can read again */
    uint64_t member;      /* who has reported it */
    struct bytes name;    /* empty for a home in a bucket that was not chosen */
    struct ballot ballot;
    uint64_t step;
    struct former_state state;

    /* It has an intent, whose change counts if the home has a decision with this token. */
    bool is_pending;
    uint64_t home, token;
    struct former_state pending;

    /* It is the home of an intent that was pending at the cut. */
    bool is_home;
    uint64_t id;
    struct bytes tokens;
};

struct former_source {
    uint64_t member;
    struct bytes choice; /* the buckets of the cut (choice.h) */
    struct bytes name;
    struct bytes record; /* empty if the owner had none */
    bool is_home;
};

/* Returns false if the record is malformed. */
MUST_CHECK bool former_append(struct buffer *formers, const struct former_source *source);
/* Returns false at the end, or if the list is malformed, which sets `formers->failed`. */
bool former_next(struct reader *formers, struct former *ret_former);

/* The decisions that the homes had at the cut. All zeroes is empty. */
struct former_homes {
    struct map by_id;
    bool closed;
};

/* Give it every former state as it arrives. */
void former_homes_take(struct former_homes *homes, const struct former *former);
/* Call it when CUT_FINISH is complete for the first time, and before the functions below. Later
 * reports then change nothing, so that a home and its guests always get the same outcome. */
void former_homes_close(struct former_homes *homes);
void former_homes_fini(struct former_homes *homes);

/* Chooses among the former states of one register. It begins as all zeroes. */
struct former_choice {
    unsigned count; /* so many owners have reported */
    uint64_t members[FORMER_OWNERS_MAX];
    bool has_best;
    struct ballot ballot;
    uint64_t step;
};

/* Add them in the order of their arrival. Returns true if this one is the best so far. */
bool former_choice_add(struct former_choice *choice, const struct former_homes *homes,
                       const struct former *former);
/* The owners report the home of every intent that was pending at the cut, even an absent one. If
 * this is true nevertheless, the register's outcome is unknown, and the cut is lost. */
bool former_lacks_home(const struct former *best, const struct former_homes *homes);
/* Returns the register's state at the cut, from the best former state. */
struct former_state former_outcome(const struct former *best, const struct former_homes *homes);
