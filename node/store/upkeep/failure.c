/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/private.h"
#include "node/store/upkeep/space.h"

#include <inttypes.h>

enum { PAUSE_MS_MIN = 500, PAUSE_MS_MAX = 8000 };

static void plan_repetition(struct store *store, uint64_t from)
{
    struct store_failure *failure = &store->failure;

    if (failure->repeat_ms != 0) {
        failure->repeat_from = MIN(failure->repeat_from, from);
        return;
    }
    failure->repeat_from = from;
    failure->pause_ms = MIN(MAX(2 * failure->pause_ms, PAUSE_MS_MIN), PAUSE_MS_MAX);
    failure->repeat_ms = store->now_ms + failure->pause_ms;
}

static void fail_store(struct store *store, const struct event *event, struct effects *effects)
{
    store->failed = true;
    store->failure.first_segment = store->writer.next_segment;
    effects_log(effects, LOG_ERROR, "store-failed error=\"%s\" write=%" PRIu64,
                strerror(event->error), event->write);
    effects_signal(effects, EFFECT_DISK_FAILED, 0);
}

void store_failure_event(struct store *store, const struct event *event, struct effects *effects)
{
    /* After a failed sync no byte since the last good one can be trusted. A failed write says
     * nothing about the writes before it. */
    const uint64_t from = event->kind == EVENT_WRITE_FAILED ? event->write : 0;

    assert(event->kind == EVENT_WRITE_FAILED || event->kind == EVENT_SYNC_FAILED);
    if (!store->failed && store_space_stall(store, event, effects))
        return;
    if (!store->failed && store->failed_once)
        fail_store(store, event, effects);
    if (store->failed) {
        plan_repetition(store, from);
        return;
    }
    store->failed_once = true;
    effects_log(effects, LOG_ERROR, "write-repeated error=\"%s\" write=%" PRIu64,
                strerror(event->error), event->write);
    store_checkpoint_abandon(store, effects);
    store_writer_repeat(&store->writer, from, effects);
}

/* Removes the segments of earlier repetitions that have failed. A disk may fail for days, and each
 * repetition begins a segment. The earlier ones hold nothing but copies, so they can go even before
 * the new one is written. */
static void remove_failed_repetitions(struct store *store, struct effects *effects)
{
    for (unsigned i = store->segments.count; i-- > 0;) {
        const struct segment *segment = &store->segments.at[i];

        if (segment->id < store->failure.first_segment)
            break;
        if (segment->end > 0)
            continue;
        assert(segment->live == 0);
        effects_add(effects, &(struct effect){.kind = EFFECT_DISK_UNLINK, .file = segment->id},
                    bytes_of(NULL, 0));
        store_segments_remove(&store->segments, segment->id);
    }
}

void store_failure_tick(struct store *store, struct effects *effects)
{
    struct store_failure *failure = &store->failure;

    assert(store->failed);
    if (failure->repeat_ms == 0 || store->now_ms < failure->repeat_ms)
        return;
    failure->repeat_ms = 0;
    store_writer_repeat(&store->writer, failure->repeat_from, effects);
    store_writer_emit(&store->writer, effects); /* what was appended in the turn of the failure */
    remove_failed_repetitions(store, effects);
}

bool store_is_mended(const struct store *store)
{
    return store->failed && store->failure.repeat_ms == 0 && store->writer.count == 0;
}
