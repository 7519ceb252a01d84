/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks how far each other region lags behind this loop's writes. A write that could not be
 * relayed to a region is *dropped*, and never sent again. Instead this loop asks the region's
 * owners to run anti-entropy with it, until a majority of each partition's owners has done so.
 * Messages carry only durations, so the clocks need not agree.
 *
 * The times of drops are kept only in memory. So the lag is unknown while other regions may lack
 * writes that this loop has from before its start, from former owners or from fallbacks. */
#pragma once

#include "node/peers/peers.h"

struct replica;

/* The times of the first and the last write of this loop that one region may lack. */
struct drops {
    uint64_t first_ms, last_ms; /* 0: there are none */
    uint64_t ask_ms;            /* when the region's owners are next asked to compare */
    bool age_unknown;           /* some may be older than `first_ms` */
};

struct lag {
    struct drops drops[REGIONS_MAX];
    uint64_t owners_since_ms; /* when the owners last changed; older comparisons do not count */
    bool hints_unrelayed;     /* the hints may have writes that other regions lack */
    bool started_behind;      /* the loop started behind, and has not caught up in its region yet */
};

/* Notes that a write made at `written_ms` has not reached this member's region. */
void lag_drop(struct replica *replica, uint64_t member_id, uint64_t written_ms);
/* Notes that this loop has got writes of unknown age, which the other regions may lack. */
void lag_inherit(struct replica *replica);
/* This fallback has coordinated a write, so its hints may hold writes that other regions lack. */
void lag_note_unrelayed_hint(struct replica *replica);
void lag_tick(struct replica *replica);
void lag_serve_compare(struct replica *replica, uint64_t link, const struct message *message);
void lag_compared(struct replica *replica, struct peer *peer, uint64_t asked_ms,
                  const struct message *reply);
/* The age of this loop's oldest write that the region may lack. */
uint64_t replica_region_lag_ms(const struct replica *replica, unsigned region);
/* Returns false if the lag may be longer than replica_region_lag_ms says. */
bool lag_is_known(const struct replica *replica, unsigned region);
