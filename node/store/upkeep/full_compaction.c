/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/upkeep/full_compaction.h"

#include "node/store/private.h"
#include "node/store/upkeep/space.h"
#include "proto/model/typed.h"

#include <errno.h>
#include <stdio.h>

enum { RETRY_MS = 500, PORTION_BYTES = 32 << 20 };

static void inspect(struct store *store, struct effects *effects)
{
    struct store_full *full = &store->full;

    assert(full->tag == 0); /* Otherwise the result of the earlier inspection would be lost. */
    full->tag = STORE_TAG_OWN | ++store->next_tag;
    effects_add(
        effects,
        &(struct effect){.kind = EFFECT_DISK_INSPECT, .to = full->tag, .file = full->last_segment},
        bytes_of(NULL, 0));
}

void store_full_compaction_check_files(struct store *store, struct effects *effects)
{
    store->full = (struct store_full){.state = FULL_INSPECTING};
    inspect(store, effects);
}

void store_full_compaction_begin(struct store *store, struct effects *effects)
{
    assert(!store->recovery);
    store->full = (struct store_full){
        .state = FULL_DROPPING, .last_segment = UINT64_MAX, .write = store->writer.last_number};
    store_probe_fini(&store->probe); /* Its samples may be deleted values by now. */
    store_dictionaries_retire(store);
    inspect(store, effects);
}

void store_full_compaction_inspected(struct store *store, const struct event *event)
{
    struct store_full *full = &store->full;

    assert(event->from == full->tag);
    full->tag = 0;
    if (full->state != FULL_DROPPING && full->state != FULL_INSPECTING)
        return;
    full->error = event->error;
    full->retry_ms = store->now_ms + RETRY_MS;
    (void)snprintf(full->file, sizeof(full->file), "%.*s", (int)event->bytes.size,
                   event->bytes.size > 0 ? (const char *)event->bytes.data : "");
    if (full->state == FULL_INSPECTING && full->error == 0)
        full->state = FULL_IDLE;
}

bool store_full_compaction_note_object(struct store_full *full, struct bytes bytes)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(context_fini) struct context scattered = {0};
    unsigned count;

    assert(full->state == FULL_SWEEPING);
    if (!object_decode(&object, bytes) || !object.typed)
        return false;
    count = object.version_count;
    typed_shed(&object, UINT64_MAX, &scattered);
    if (object.version_count == count && !scattered.typed)
        return false;
    full->kept_counters = true;
    return true;
}

/* Returns how many segments must still be rewritten, counted from the oldest. That includes newer
 * segments that need a retired dictionary, because there was no room to decompress a record. */
static unsigned count_to_sweep(const struct store *store)
{
    const uint32_t retired = store_dictionaries_retired(store);
    unsigned count = store->segments.count;

    while (count > 0 && store->segments.at[count - 1].id > store->full.last_segment &&
           !(store->segments.at[count - 1].dictionaries & retired))
        count--;
    return count;
}

static bool needs_new_dictionary(const struct store *store, const struct segment *segment)
{
    return store->options.compression && segment->saved > 0 && segment->id != store->full.renewed &&
           (segment->dictionaries & store_dictionaries_retired(store));
}

bool store_full_compaction_defers(const struct store *store, const struct segment *segment)
{
    return store->full.state == FULL_SWEEPING && segment == store->segments.at &&
           needs_new_dictionary(store, segment) && !store_space_is_short(store);
}

/* By how much the copies of the segment's records are larger, as far as that is known yet. */
static uint64_t growth_of(const struct store *store, const struct segment *segment)
{
    if (!store->options.compression)
        return segment->saved;
    return segment->id == store->full.probed && !store->probe.renews
               ? MIN(store->full.growth, segment->saved)
               : 0;
}

/* Begins the segment's probe if necessary. Returns true once the probe has ended and its dictionary
 * may be used. */
static bool renew_dictionary(struct store *store, const struct segment *segment)
{
    const struct dictionary_slot *newest = store->dictionaries.newest;

    if (store->full.probed != segment->id) {
        if (store_writer_has_closed(&store->writer, segment->id)) {
            store->full.probed = segment->id;
            store->full.growth = segment->saved;
            store_resample_for_dictionary(store, segment);
        }
        return false;
    }
    /* After a failure of the disk, no dictionary is saved any more. */
    return !store->probe.renews && (newest->retired || newest->saved || store->failed_once);
}

static enum store_full_obstacle obstacle_of(const struct store *store,
                                            const struct segment *segment)
{
    if (store_victims_must_stay(store, segment))
        return STORE_FULL_DAMAGE;
    if (segment->live > store_space_share(store) ||
        (segment->saved > 0 && !store_space_allows_growth(store, growth_of(store, segment))))
        return STORE_FULL_SPACE;
    return STORE_FULL_NONE;
}

/* Hands the next segments to compaction, once it has finished the former ones. Returns their size,
 * for the budget of background work. */
static uint64_t continue_sweep(struct store *store, unsigned count)
{
    const struct segment *oldest = store->segments.at;
    uint64_t bytes = 0;

    assert(count > 0 && store->full.state == FULL_SWEEPING);
    /* The spares are gone, so no copy goes into a file that still ends in dead bytes. */
    assert(store->full.tag == 0 && store->full.error == 0);
    if (store->segments.at[count - 1].id == store->writer.segment &&
        (count == 1 || store->writer.segment <= store->full.last_segment))
        store_writer_close_segment(&store->writer);
    if (needs_new_dictionary(store, oldest) && renew_dictionary(store, oldest) &&
        obstacle_of(store, oldest) == STORE_FULL_NONE) {
        store->full.renewed = oldest->id;
        store->compaction.look = true;
    }
    if (oldest->id <= store->compaction.sweep_to)
        return 0;
    for (unsigned i = 0; i < count && bytes < PORTION_BYTES; i++) {
        const struct segment *segment = &store->segments.at[i];

        if (needs_new_dictionary(store, segment) || obstacle_of(store, segment) != STORE_FULL_NONE)
            break;
        store->compaction.sweep_to = segment->id;
        store->compaction.look = true;
        bytes += segment->size + segment->saved;
    }
    return bytes;
}

static void end_sweep(struct store *store)
{
    assert(store->full.state == FULL_SWEEPING && count_to_sweep(store) == 0);
    if (store_dictionaries_has_leftovers(store) || store->checkpoint.state != CHECKPOINT_IDLE)
        return;
    store->full.checkpoint = store->checkpoint.former;
    store->checkpoint.outdated |= store->checkpoint.former != 0;
    store->full.state = FULL_SAVING;
}

/* Waits for the new checkpoint. If none can be written, for example for lack of space, the old one
 * is removed anyway. It would save the next start little time, because the log has been rewritten
 * since. It must stay only if it may record that keys were lost. */
static void end_saving(struct store *store, struct effects *effects)
{
    struct store_full *full = &store->full;

    if (full->checkpoint != 0 && full->checkpoint == store->checkpoint.former) {
        if (store_checkpoint_wanted(store) || store->lost_keys)
            return;
        store_checkpoint_remove(store, effects);
    }
    full->write = store->writer.last_number;
    full->state = FULL_SYNCING;
}

uint64_t store_full_compaction_advance(struct store *store, struct effects *effects)
{
    struct store_full *full = &store->full;
    const bool synced = full->write <= store->writer.synced;

    if (full->state == FULL_IDLE || full->tag || store->failed || store_stalled(store))
        return 0;
    if (full->error != 0 || full->state == FULL_INSPECTING) {
        if (store->now_ms >= full->retry_ms)
            inspect(store, effects);
    } else if (full->state == FULL_DROPPING && synced) {
        /* A write that is not synced could be repeated in a later segment, which the sweep
         * would miss. So the last segment is chosen only now. */
        full->last_segment = store->writer.next_segment - 1;
        full->state = FULL_SWEEPING;
        inspect(store, effects); /* later segments may become spares again */
    } else if (full->state == FULL_SWEEPING && count_to_sweep(store) > 0) {
        return continue_sweep(store, count_to_sweep(store));
    } else if (full->state == FULL_SWEEPING) {
        end_sweep(store);
    } else if (full->state == FULL_SAVING) {
        end_saving(store, effects);
    } else if (full->state == FULL_SYNCING && synced) {
        /* The last unlinks were waiting for this sync. The inspection must come after them, so it
         * is left to the next call, by which the driver has begun them. */
        full->state = FULL_INSPECTING;
        full->retry_ms = 0;
    }
    return 0;
}

struct store_full_compaction_status store_full_compaction_status(const struct store *store)
{
    const struct store_full *full = &store->full;
    const bool sweeps = full->state == FULL_DROPPING || full->state == FULL_SWEEPING;
    const unsigned count = sweeps ? count_to_sweep(store) : 0;
    struct store_full_compaction_status status = {.left_bytes = full->state != FULL_IDLE,
                                                  .kept_counters = full->kept_counters,
                                                  .error = full->error,
                                                  .file = full->file};

    for (unsigned i = 0; i < count; i++)
        status.left_bytes += store->segments.at[i].size;
    if (full->error != 0)
        status.obstacle = full->error == EEXIST ? STORE_FULL_OLD_STORE : STORE_FULL_FILE;
    else if (count > 0)
        status.obstacle = obstacle_of(store, &store->segments.at[0]);
    assert((status.left_bytes == 0) == (full->state == FULL_IDLE)); /* 0 means "erased". */
    return status;
}
