/* SPDX-License-Identifier: Apache-2.0
 *
 * What a store does when a write or a sync fails with an I/O error.
 *
 * Every write stays in memory until it is synced. After a failed sync, the page cache may show
 * bytes that the disk does not have, and a second sync of that file would report success without
 * writing them. So the store never relies on that file's tail again. It writes its copy from memory
 * into a fresh segment, which is called a *repetition*.
 *
 * The first repetition follows at once, and callers notice only a delay. If the disk fails again
 * before a sync has succeeded, the store is *failed*: it refuses all changes for the rest of its
 * life, and the driver drops all that waits for the disk. But the store goes on with repetitions,
 * at growing intervals. When one is synced, the store is *mended*: its files hold all that it ever
 * accepted, so the next store can open them as after a clean stop. */
#pragma once

#include "node/store/store.h"

struct store_failure {
    uint64_t repeat_from;   /* the oldest write that the next repetition must include */
    uint64_t repeat_ms;     /* when the next repetition is due, or 0 if none is planned */
    uint64_t pause_ms;      /* the last interval between two repetitions */
    uint64_t first_segment; /* segments from this id on were begun after the store had failed */
};

void store_failure_event(struct store *store, const struct event *event, struct effects *effects);
/* Begins the next repetition when it is due. Call it only for a failed store. */
void store_failure_tick(struct store *store, struct effects *effects);
bool store_is_mended(const struct store *store);
