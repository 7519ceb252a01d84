/* SPDX-License-Identifier: Apache-2.0
 *
 * The request ids of writes to registers: 48 bits of Unix milliseconds, 16 bits of serial number,
 * and 8 bytes that name a caller. A caller has one write under way at a time, and its ids grow. A
 * register keeps the last outcome of each of its callers, and each one makes its record larger. So
 * the callers form groups, a register's name chooses the group, and the last freed is reused first.
 */
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/request_id.h"

#define CALLERS_TIME_MS_MAX (UINT64_C(1) << 47) /* so that later times still fit into an id */

struct caller {
    uint64_t name;
    uint64_t last; /* the first half of its last id; 0: this is no caller */
    uint32_t group;
};

struct callers {
    uint64_t next_name;
    uint64_t epoch_us; /* the Unix time at which `now_us` was 0 */
    /* The time in `epoch_us` is the cluster's, and no longer follows this machine's clock. */
    bool from_node;
    /* A lower bound for `epoch_us` in new ids, which registers have demanded (callers_pass). */
    uint64_t told_epoch_us;
    struct idle_caller **idle; /* a stack for each group; NULL before the first write */
};

void callers_init(struct callers *callers, uint64_t entropy, uint64_t epoch_us);
void callers_fini(struct callers *callers);

/* The next id of `caller`. If that is all zeros, one is taken from the group of `key` first. */
struct request_id callers_draw(struct callers *callers, struct caller *caller, struct bytes key,
                               uint64_t now_us);
/* Frees a caller for reuse when its write has ended. Leaves `caller` all zeros, which it may be
 * already. */
void callers_return(struct callers *callers, struct caller *caller);

/* A node's time was `unix_ms` at some moment between `asked_us` and `now_us`. */
void callers_follow_node(struct callers *callers, uint64_t unix_ms, uint64_t asked_us,
                         uint64_t now_us);

/* Later ids have a time above `after_ms`, and stay that far ahead. */
void callers_pass(struct callers *callers, uint64_t after_ms, uint64_t now_us);
void callers_trust_clock(struct callers *callers); /* undoes callers_pass */
