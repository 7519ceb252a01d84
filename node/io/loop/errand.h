/* SPDX-License-Identifier: Apache-2.0
 *
 * A blocking call whose result may be thrown away, such as a name lookup. Unlike the job of a
 * worker (worker.h), each errand has a thread of its own. So one that hangs holds up neither other
 * errands nor the end of its event loop. */
#pragma once

#include "proto/base/base.h"

#include <ev.h>

/* This is the first member of a struct from mem_alloc, which has the errand's data. */
struct errand {
    struct ev_loop *loop;
    /* Runs on the errand's thread, so it may touch only that struct. */
    void (*run)(struct errand *errand);
    /* Runs afterwards, on the thread of the event loop. */
    void (*done)(struct errand *errand);
    /* The remaining fields are private. */
    ev_async wake;
    bool running, abandoned;
};

/* Returns 0, or -errno if the system refuses a thread. The errand must not be under way. */
MUST_CHECK int errand_start(struct errand *errand);
/* True from errand_start until `done` is called. */
bool errand_is_under_way(const struct errand *errand);
/* Frees the struct, now or as soon as `run` returns. It never waits, and `done` is not called. */
void errand_free(struct errand *errand);
