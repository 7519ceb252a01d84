/* SPDX-License-Identifier: Apache-2.0
 *
 * Generates the request ids of writes to registers. An id has 48 bits of Unix milliseconds, 16 bits
 * of serial number, and 8 bytes that name a caller. A caller has one write under way at a time, and
 * its ids grow. A register keeps the last outcome of each caller, so each new caller makes its
 * record larger. To show each register few callers, they are divided into groups. The register's
 * name chooses the group, and the caller that was freed last is reused first. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/request_id.h"

/* so that later times still fit into an id */
constexpr uint64_t CALLERS_TIME_MS_MAX = UINT64_C(1) << 47;

struct caller {
    uint64_t name;
    uint64_t last; /* the time and serial number of its last id; 0: this struct holds no caller */
    uint32_t group;
};

struct callers {
    uint64_t next_name;
    uint64_t epoch_us; /* the Unix time at which `now_us` was 0 */
    /* A node has reported the cluster's time, so `epoch_us` no longer follows this machine's
     * clock. */
    bool from_node;
    /* A lower bound for `epoch_us` in new ids, which registers have demanded
     * (callers_advance_clock). */
    uint64_t told_epoch_us;
    struct idle_caller **idle; /* a stack for each group; NULL before the first write */
};

void callers_init(struct callers *callers, uint64_t entropy, uint64_t epoch_us);
void callers_fini(struct callers *callers);

/* Returns the next request id of `caller`. If `caller` is all zeros, it is first set to an idle or
 * new caller from the group of `key`. */
struct request_id callers_draw(struct callers *callers, struct caller *caller, struct bytes key,
                               uint64_t now_us);
/* Frees a caller for reuse when its write has ended, and zeroes `caller`. Does nothing if `caller`
 * is all zeros already. */
void callers_return(struct callers *callers, struct caller *caller);

/* Adjusts the time of new ids to a node's clock, which showed `unix_ms` at some moment between
 * `asked_us` and `now_us`. */
void callers_follow_node(struct callers *callers, uint64_t unix_ms, uint64_t asked_us,
                         uint64_t now_us);

/* Moves the clock of new ids forward, so that their time is above `after_ms`. That clock stays
 * ahead until callers_trust_clock is called. */
void callers_advance_clock(struct callers *callers, uint64_t after_ms, uint64_t now_us);
void callers_trust_clock(struct callers *callers); /* undoes callers_advance_clock */
