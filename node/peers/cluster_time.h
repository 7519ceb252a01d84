/* SPDX-License-Identifier: Apache-2.0
 *
 * The cluster's time, which `env->wall_ms` shows to all modules. A loop advances it with its
 * monotonic clock, and corrects it only if the wall clocks of most members disagree with it. So a
 * minority of wrong clocks never moves it. node/TIME.md has the rules. */
#pragma once

#include "node/env/env.h"
#include "proto/wire/message.h"

struct peers;

enum {
    TIME_STEP_US = 50000,    /* a larger change of a clock is a step, not drift */
    TIME_STALL_US = 1000000, /* after this long without an event, the machine may have slept */
    TIME_ANSWERS_MS = 2000,  /* reachable members answer within this time */
};

/* Each offset is a Unix time minus the monotonic clock. */
struct cluster_time {
    int64_t offset_us, own_offset_us; /* of the cluster's time, and of this machine's wall clock */
    /* When all members were last asked anew. Answers to earlier pings do not count. */
    uint64_t asked_ms;
    uint64_t update_ms; /* the next update, unless an answer comes sooner */
    /* How far apart the clocks are, if no majority decides between them. Otherwise 0. */
    uint64_t disputed_ms;
    bool known; /* the time was agreed at some moment of this run */
    /* The time is `known`, and this node's clocks have not stepped or stalled since. */
    bool agreed;
    bool awaited;   /* the time is not agreed, but an answer may come soon */
    bool some_away; /* a member does not answer */
};

/* Asks all members again, because this node's clocks have stepped or stalled. */
void cluster_time_disturbed(struct cluster_time *time, struct env *env, uint64_t now_us,
                            int64_t own_offset_us);

/* Sets the times of `env` for this event. */
static inline void cluster_time_advance(struct cluster_time *time, struct env *env,
                                        const struct event *event)
{
    const int64_t own_offset_us =
        (int64_t)(event->wall_ms * 1000 + event->wall_extra_us - event->now_us);

    if ((uint64_t)(own_offset_us - time->own_offset_us + TIME_STEP_US) >
            2 * (uint64_t)TIME_STEP_US ||
        event->now_us > env->now_us + TIME_STALL_US)
        cluster_time_disturbed(time, env, event->now_us, own_offset_us);
    time->own_offset_us = own_offset_us;
    env->now_ms = event->now_ms;
    env->now_us = event->now_us;
    env->wall_us = event->now_us + (uint64_t)time->offset_us;
    env->wall_ms = env->wall_us / 1000;
}

/* Whether requests that need the time should wait for an answer. */
static inline bool cluster_time_is_awaited(const struct cluster_time *time, const struct env *env)
{
    return time->awaited && env->now_ms < time->asked_ms + TIME_ANSWERS_MS;
}

/* Recomputes the cluster's time from the members' latest answers. */
void cluster_time_update(struct peers *peers);
/* Fills in the clocks of a hello or a pong. */
void cluster_time_tell(const struct peers *peers, struct message *message);
