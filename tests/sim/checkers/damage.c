/* SPDX-License-Identifier: Apache-2.0
 *
 * Damages one place of a store, and reads all keys before and after. Only the copies that the
 * damage has reached count as lost, and the store must notice their loss unless they ended its log.
 */
#include "node/store/private.h"
#include "node/store/state_file.h"
#include "tests/sim/checkers/inspect.h"
#include "tests/sim/world/cluster.h"

/* What a start would find. Each key has two places: its own record, and then its hint. */
struct survey {
    bool lost_keys; /* the store reports damage whose keys it does not know */
    int outcomes[2 * ALL_KEYS];
    uint64_t hashes[2 * ALL_KEYS];
};

static struct store_options options_for(const struct sim_cluster *cluster, const struct disk *disk)
{
    struct store_options options = {.segment_bytes = cluster->driver.config.segment_bytes,
                                    .partitions = cluster->partitions};
    struct state_file state;

    if (state_file_decode(disk_small(disk, NODE_FILE_STATE), &state) == 0) {
        options.store_id = state.store_id;
        options.log_end = state.log_end;
    }
    return options;
}

static struct survey take_survey(const struct sim_cluster *cluster, const struct disk *disk,
                                 bool whole_log)
{
    CLEANUP(inspection_close) struct inspection inspection = {0};
    const struct store_options options = options_for(cluster, disk);
    struct survey survey = {.lost_keys = true};

    if (!(whole_log ? inspection_open_log : inspection_open)(&inspection, disk, &options))
        return survey;
    for (unsigned i = 0; i < 2 * ALL_KEYS; i++) {
        struct store_key at = cluster_store_key(cluster, i / 2);
        CLEANUP(buffer_fini) struct buffer record = {0};

        at.space = i % 2 ? STORE_HINT : STORE_OWN;
        survey.outcomes[i] = inspection_read(&inspection, &at, &record);
        survey.hashes[i] = merkle_hash(0, buffer_bytes(&record));
    }
    survey.lost_keys = inspection.store->lost_keys;
    return survey;
}

/* A kill can end a write after the header of its chunk. The first chunk of a segment proves nothing
 * without the list of segments that follows it, because only that list names the holes. */
static bool is_unfinished_opening(const struct disk *disk, struct log_location chunk)
{
    struct log_location list = chunk;
    struct log_record record;
    struct bytes bytes;

    list.offset += LOG_CHUNK_SIZE;
    return chunk.offset == 0 &&
           !(disk_read(disk, list.segment, list.offset, UINT16_MAX, &bytes) &&
             log_read_header(list, bytes, &record) == 0 && record.size <= bytes.size &&
             log_decode_object(bytes, &record) == 0);
}

/* Whether no chunk of the log says that it was synced up to `end`. This does not ask the store's
 * recovery, whose judgement is what the simulator tests. */
static bool ends_log(const struct disk *disk, uint64_t store_id, struct disk_place end)
{
    struct store_segment segments[DISK_FILES_MAX];
    const unsigned count = disk_segments(disk, segments);

    for (unsigned i = 0; i < count; i++) {
        struct log_location location = {store_id, segments[i].id, 0};
        struct log_chunk chunk;
        struct bytes bytes;

        if (segments[i].id < end.file || segments[i].id >= STORE_CHECKPOINT)
            continue;
        for (; disk_read(disk, segments[i].id, location.offset, LOG_CHUNK_SIZE, &bytes) &&
               bytes.size == LOG_CHUNK_SIZE;
             location.offset += LOG_ALIGN) {
            if (log_decode_chunk(location, bytes, &chunk) == 0 &&
                !is_unfinished_opening(disk, location) &&
                (chunk.synced_segment > end.file ||
                 (chunk.synced_segment == end.file && chunk.synced_offset >= end.offset)))
                return false;
        }
    }
    return end.file < STORE_CHECKPOINT;
}

/* Returns the keys that read differently, by bit. */
static unsigned compare(struct sim_cluster *cluster, const struct survey *before,
                        const struct survey *after, bool at_end)
{
    unsigned keys = 0;

    for (unsigned i = 0; i < 2 * ALL_KEYS; i++) {
        const bool noticed =
            after->lost_keys || (after->outcomes[i] != 0 && after->outcomes[i] != STORE_E_ABSENT);

        if (before->outcomes[i] == after->outcomes[i] && before->hashes[i] == after->hashes[i])
            continue;
        keys |= 1U << i / 2;
        if (before->outcomes[i] == 0 && !noticed && !at_end)
            checker_broken(&cluster->checker, 1, (int)i / 2,
                           "damage takes a record, and its store does not notice");
    }
    return keys;
}

/* A checkpoint can hide damage until a later start, so the store is also read without it. */
void cluster_damage(void *context, unsigned node, unsigned loop)
{
    struct sim_cluster *cluster = context;
    struct machine *machine = &cluster->driver.machines[node];
    struct disk *disk = &machine->parts[MACHINE_LOOP + loop].disk;
    const struct survey before[] = {take_survey(cluster, disk, false),
                                    take_survey(cluster, disk, true)};
    const struct disk_place end = disk_damage(disk);
    const bool at_end = ends_log(disk, options_for(cluster, disk).store_id, end);
    bool lost_keys = false;
    unsigned keys = 0;

    for (unsigned whole_log = 0; whole_log < ARRAY_SIZE(before); whole_log++) {
        const struct survey after = take_survey(cluster, disk, whole_log);

        keys |= compare(cluster, &before[whole_log], &after, at_end);
        lost_keys |= before[whole_log].lost_keys || after.lost_keys;
    }
    /* A store that has lost unknown keys may drop intact records, which it cannot confirm. */
    for (unsigned key = 0; key < ALL_KEYS; key++) {
        if (keys >> key & 1)
            excuse_count(at_end ? EXCUSE_DAMAGED_LOG_END : EXCUSE_DAMAGED_RECORD);
        else if (excused(EXCUSE_DAMAGED_HEADERS,
                         lost_keys &&
                             cluster_store_key(cluster, key).partition % machine->loops == loop))
            keys |= 1U << key;
    }
    membership_forget(cluster, node);
    checker_damaged(&cluster->checker, node, keys, at_end);
    solo_puts_damaged(cluster, node, keys);
    register_checker_lost(cluster, node, true);
    if (keys >> FIRST_TYPED)
        types_checker_lost(cluster, node, true, 1);
}
