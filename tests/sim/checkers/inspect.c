/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/checkers/inspect.h"

#include <errno.h>

enum { ROUNDS_MAX = 100000, TAG = 1 };

/* Answers the reads that the store asked for. True: `ret_result` ends the one that is pending. */
static bool answer_reads(struct inspection *inspection, struct store_result *ret_result)
{
    struct effects asked = inspection->effects;
    bool ended = false;

    inspection->effects = (struct effects){0};
    for (unsigned i = 0; i < asked.count && !ended; i++) {
        const struct effect *effect = &asked.at[i];
        struct event event = {.kind = EVENT_DISK_READ, .from = effect->to};

        if (effect->kind != EFFECT_DISK_READ)
            continue;
        if (!disk_read(inspection->disk, effect->file, effect->offset, effect->size, &event.bytes))
            event.error = ENOENT;
        ended = store_step(inspection->store, &event, &inspection->effects, ret_result);
    }
    effects_fini(&asked);
    return ended;
}

static bool open_files(struct inspection *inspection, const struct disk *disk,
                       const struct store_options *options, const struct store_segment *segments,
                       unsigned count)
{
    struct store_result result;
    struct store_status status;

    *inspection = (struct inspection){.disk = disk};
    inspection->store = store_new(options, segments, count, &inspection->effects);
    for (unsigned i = 0; i < ROUNDS_MAX; i++) {
        store_status(inspection->store, &status);
        if (status.opened)
            return true;
        (void)answer_reads(inspection, &result);
    }
    return false;
}

bool inspection_open(struct inspection *inspection, const struct disk *disk,
                     const struct store_options *options)
{
    struct store_segment segments[DISK_FILES_MAX];

    return open_files(inspection, disk, options, segments, disk_segments(disk, segments));
}

bool inspection_open_log(struct inspection *inspection, const struct disk *disk,
                         const struct store_options *options)
{
    struct store_segment segments[DISK_FILES_MAX];
    const unsigned count = disk_segments(disk, segments);
    unsigned kept = 0;

    for (unsigned i = 0; i < count; i++)
        if (segments[i].id < STORE_CHECKPOINT || segments[i].id >= STORE_DICTIONARY)
            segments[kept++] = segments[i];
    return open_files(inspection, disk, options, segments, kept);
}

void inspection_close(struct inspection *inspection)
{
    store_free(inspection->store);
    effects_fini(&inspection->effects);
}

int inspection_read(struct inspection *inspection, const struct store_key *key,
                    struct buffer *object)
{
    struct store_result result = {0};
    struct store_record record;
    int r;

    effects_clear(&inspection->effects);
    r = store_read(inspection->store, key, TAG, &inspection->effects, &record);
    if (r == STORE_E_PENDING) {
        for (unsigned i = 0; i < ROUNDS_MAX && !answer_reads(inspection, &result); i++) {
        }
        assert(result.tag == TAG);
        r = result.outcome;
        record = result.record;
    }
    if (r == 0)
        buffer_append(object, record.object.data, record.object.size);
    return r;
}
