/* SPDX-License-Identifier: Apache-2.0
 *
 * The regions that a handle may use, and which of them it uses now (regions.h). */
#pragma once

#include "proto/base/bytes.h"
#include "proto/client/shoal.h"

enum {
    REGIONS_LEAVE_US = 2000 * 1000,   /* without a node of the region, before the next is used */
    REGIONS_RETURN_US = 30000 * 1000, /* of answers from the home region, before it is used again */
    REGIONS_PROBE_US = 2000 * 1000,   /* between two greetings of the home region */
    REGIONS_CHOOSE_US = 1000 * 1000,  /* for the first listed node, once a later one has answered */
    REGIONS_ADDRESSES_MAX = 16,       /* that are kept of each region */
    REGIONS_PROBLEM_SIZE = 256,
};

struct allowed_region {
    char name[SHOAL_REGION_SIZE];
    unsigned address_count;  /* 0: none is known, or the region does not serve */
    struct buffer addresses; /* each with its terminator */
};

/* All zeroes: the handle uses nodes of any region. */
struct regions {
    /* The home region, whose name is "" until it is chosen, and then those for failover. */
    struct allowed_region allowed[1 + SHOAL_REGIONS_MAX];
    unsigned count, active;
    uint64_t choose_us; /* the end of the wait for the first listed node; 0: none has answered */
    uint64_t leave_us;  /* 0: the active region serves */
    uint64_t missed_us; /* when a request last found no node there */
    bool draining;      /* there may be retired links */

    /* While another region than the home region is active: */
    uint64_t probe_us;      /* the next greeting */
    unsigned probe_turn;    /* which address is greeted */
    int probed;             /* its endpoint; -1: none */
    bool home_answered;     /* since the last greeting began */
    uint64_t home_since_us; /* all greetings were answered since then; 0: the last was not */

    char problem[REGIONS_PROBLEM_SIZE]; /* as shoal_region_problem */
};
