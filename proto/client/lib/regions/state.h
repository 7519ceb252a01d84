/* SPDX-License-Identifier: Apache-2.0
 *
 * The regions that a handle may use, and which of them it uses now (regions.h). */
#pragma once

#include "proto/base/bytes.h"
#include "proto/client/shoal.h"

enum {
    /* The next region is used after the active one has had no usable node for this long. */
    REGIONS_LEAVE_US = 2000 * 1000,
    /* The home region is used again after it has answered for this long. */
    REGIONS_RETURN_US = 30000 * 1000,
    REGIONS_PROBE_US = 2000 * 1000, /* between two greetings of the home region */
    /* Once a later node has answered, the choice of the home region waits this long for the first
     * listed node. */
    REGIONS_CHOOSE_US = 1000 * 1000,
    REGIONS_ADDRESSES_MAX = 16, /* per region */
    REGIONS_PROBLEM_SIZE = 256,
};

struct allowed_region {
    char name[SHOAL_REGION_SIZE];
    unsigned address_count;  /* 0: no address is known, or the region serves no clients */
    struct buffer addresses; /* the addresses as strings, one after the other */
};

/* All zeroes: the handle uses nodes of any region. */
struct regions {
    /* The home region, whose name is "" until it is chosen, and then those for failover. */
    struct allowed_region allowed[1 + SHOAL_REGIONS_MAX];
    unsigned count, active;
    uint64_t choose_us; /* the end of the wait for the first listed node; 0: none has answered */
    uint64_t leave_us;  /* when to fail over; 0: the active region is working */
    uint64_t missed_us; /* when a request last found no node in the active region */
    bool draining;      /* there may be retired links */

    /* These are used only after a failover, to find out when the home region works again. */
    uint64_t probe_us;      /* when a node of the home region is greeted next */
    unsigned probe_turn;    /* which address is greeted */
    int probed;             /* the endpoint of that address; -1: none */
    bool home_answered;     /* the home region has answered since the last greeting began */
    uint64_t home_since_us; /* all greetings were answered since then; 0: the last was not */

    char problem[REGIONS_PROBLEM_SIZE]; /* as shoal_region_problem */
};
