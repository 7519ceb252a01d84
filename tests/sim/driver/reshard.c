/* SPDX-License-Identifier: Apache-2.0
 *
 * A node's store dealt out to another number of loops, as node/io/disk/reshard.c does it, over
 * simulated disks. */
#include "node/store/recovery/copy.h"
#include "node/store/state_file.h"
#include "proto/base/memory.h"
#include "tests/sim/checkers/inspect.h"
#include "tests/sim/driver/parts.h"

#include <errno.h>

enum { TURN_RECORDS = 64, SETTLE_ROUNDS_MAX = 16 };

struct target { /* a store that is being written */
    struct disk disk;
    struct store *store;
    struct effects effects;
    unsigned records; /* put since the last turn */
};

struct resharding {
    struct driver *driver;
    struct machine *machine;
    bool unconfirmed; /* the copy would hide them */
    unsigned to;      /* loops */
    struct state_file state;
    struct target targets[DRIVER_LOOPS_MAX];
    uint64_t records, unreadable; /* copied */
    struct buffer solo_runs;
};

/* --- writing --------------------------------------------------------------------------------- */

static void carry_out(struct target *target, const struct effect *effect, struct bytes bytes)
{
    struct event done = {.kind = EVENT_WRITTEN, .write = effect->write};
    struct store_result result;

    disk_write(&target->disk, effect->file, effect->offset, bytes);
    disk_sync(&target->disk, disk_mark(&target->disk));
    (void)!store_step(target->store, &done, &target->effects, &result);
    done.kind = EVENT_SYNCED;
    (void)!store_step(target->store, &done, &target->effects, &result);
}

/* Writes what was put; true while more comes of it. */
static bool end_turn(struct target *target)
{
    struct effects effects;
    bool more = false;

    store_turn_end(target->store, false, &target->effects);
    effects = target->effects;
    target->effects = (struct effects){0};
    for (unsigned i = 0; i < effects.count; i++) {
        if (effects.at[i].kind != EFFECT_DISK_WRITE)
            continue;
        more = true;
        carry_out(target, &effects.at[i], effect_bytes(&effects, &effects.at[i]));
    }
    effects_fini(&effects);
    target->records = 0;
    return more;
}

static void put(struct resharding *resharding, const struct store_record *record, bool readable)
{
    struct target *target = &resharding->targets[record->key.partition % resharding->to];
    uint64_t write;
    int r = readable ? store_put(target->store, record, &write)
                     : store_put_unreadable(target->store, record, &write);

    assert(r == 0);
    resharding->records++;
    resharding->unreadable += !readable;
    if (++target->records == TURN_RECORDS)
        (void)end_turn(target);
}

static void broken(const struct resharding *resharding, const char *what)
{
    resharding->driver->hooks.broken(resharding->driver->hooks.context, "a store of node %u %s",
                                     resharding->machine->index, what);
}

/* --- reading --------------------------------------------------------------------------------- */

static void read_on(struct store_copy *copy, const struct disk *disk)
{
    uint64_t offset, size;
    struct bytes bytes;

    store_scan_want(&copy->scan, &offset, &size);
    if (disk_read(disk, copy->segment, offset, size, &bytes))
        store_scan_feed(&copy->scan, bytes, 0);
    else
        store_scan_feed(&copy->scan, bytes_of(NULL, 0), ENOENT);
}

static void copy_segment(struct resharding *resharding, struct inspection *inspection,
                         const struct store_segment *segment, struct store_copy *copy)
{
    int next = STORE_COPY_E_READ;

    store_copy_begin(copy, inspection->store, segment);
    while (next != STORE_COPY_E_END) {
        struct store_record record;
        bool readable;

        next = store_copy_next(copy, &record, &readable);
        if (next == 0)
            put(resharding, &record, readable);
        else if (next == STORE_COPY_E_READ)
            read_on(copy, inspection->disk);
    }
}

static void copy_store(struct resharding *resharding, const struct store_options *options,
                       const struct disk *disk)
{
    CLEANUP(store_copy_fini) struct store_copy copy = {0};
    struct store_segment segments[DISK_FILES_MAX];
    unsigned count = disk_segments(disk, segments);
    uint64_t records = resharding->records, unreadable = resharding->unreadable;
    struct inspection inspection;
    struct store_status status;

    if (!inspection_open(&inspection, disk, options)) {
        broken(resharding, "does not open");
        return;
    }
    store_status(inspection.store, &status);
    resharding->unconfirmed |= status.unconfirmed > 0;
    resharding->state.lost_history |= status.lost_keys;
    for (unsigned i = 0; i < count; i++)
        if (segments[i].id < STORE_CHECKPOINT)
            copy_segment(resharding, &inspection, &segments[i], &copy);
    if (resharding->records - records != status.keys + status.hints ||
        resharding->unreadable - unreadable != status.unreadable)
        broken(resharding, "is not copied wholly");
    inspection_close(&inspection);
}

/* --- small files ----------------------------------------------------------------------------- */

/* False: that store lacks its state. */
static bool merge_state(struct resharding *resharding, unsigned loop)
{
    struct bytes bytes =
        disk_small(&resharding->machine->parts[MACHINE_LOOP + loop].disk, NODE_FILE_STATE);
    struct state_file *sum = &resharding->state, file;

    if (!bytes.data || state_file_decode(bytes, &file) != 0)
        return false;
    if (!resharding->machine->parts[MACHINE_LOOP + loop].state_copied)
        buffer_append(&resharding->solo_runs, file.solo_runs.data, file.solo_runs.size);
    if (loop == 0)
        *sum = file;
    if (sum->clean && !file.clean)
        memcpy(sum->boot_id, file.boot_id, sizeof(sum->boot_id));
    else if (!file.clean && strcmp(sum->boot_id, file.boot_id) != 0)
        memset(sum->boot_id, 0, sizeof(sum->boot_id)); /* one is not this boot's: nor is this */
    sum->clean = sum->clean && file.clean;
    sum->recovered &= file.recovered;
    sum->lost_history |= file.lost_history || file.store_id != sum->store_id;
    sum->horizon = MIN(sum->horizon, file.horizon);
    sum->incarnation = MAX(sum->incarnation, file.incarnation);
    return true;
}

/* With the features of all parts. */
static void write_format(const struct resharding *resharding, struct disk *disk)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    char error[NODE_ERROR_SIZE];
    struct bytes format = {0};
    uint32_t features = 0;

    for (unsigned i = resharding->machine->loops; i-- > 0;) {
        format = disk_small(&resharding->machine->parts[MACHINE_LOOP + i].disk, NODE_FILE_FORMAT);
        (void)!store_format_take_features(&format, &features, error);
    }
    buffer_append(&text, format.data, format.size);
    store_format_append_features(&text, features);
    disk_replace(disk, NODE_FILE_FORMAT, buffer_bytes(&text));
}

static void write_files(struct resharding *resharding, struct target *target)
{
    CLEANUP(buffer_fini) struct buffer state = {0};
    struct state_file file = resharding->state;
    struct disk *disk = &target->disk;
    struct store_status status;

    store_status(target->store, &status);
    file.purged_below = file.outdated_below = 0;
    file.trusted = false;
    file.peer_starts = bytes_of(NULL, 0);
    file.solo_runs = buffer_bytes(&resharding->solo_runs);
    file.log_end = status.log_end;
    write_format(resharding, disk);
    file.marks = file.moments = bytes_of(NULL, 0); /* The records have new sequence numbers. */
    state_file_encode(&file, &state);
    small_file_end(&state);
    disk_replace(disk, NODE_FILE_STATE, buffer_bytes(&state));
}

/* --- all of it ------------------------------------------------------------------------------- */

static void copy_all(struct resharding *resharding)
{
    struct store_options options = {.segment_bytes = resharding->driver->config.segment_bytes,
                                    .hint_bytes_max = UINT64_MAX,
                                    .checkpoint_bytes = UINT64_MAX / 2,
                                    .partitions = resharding->driver->config.partitions,
                                    .store_id = resharding->state.store_id};

    for (unsigned i = 0; i < resharding->to; i++) {
        struct target *target = &resharding->targets[i];

        disk_init(&target->disk, prng_next(&resharding->driver->prng));
        target->store = store_new(&options, NULL, 0, &target->effects);
    }
    options.read_only = true;
    for (unsigned i = 0; i < resharding->machine->loops; i++) {
        const struct disk *disk = &resharding->machine->parts[MACHINE_LOOP + i].disk;
        struct state_file file = {0};
        int r = state_file_decode(disk_small(disk, NODE_FILE_STATE), &file);

        assert(r == 0);
        options.store_id = file.store_id;
        options.purged_below = file.purged_below;
        options.outdated_below = file.outdated_below;
        options.log_end = file.log_end;
        options.machine_crashed =
            !file.clean && strcmp(file.boot_id, resharding->machine->boot_id) != 0;
        copy_store(resharding, &options, disk);
    }
}

static void finish(struct resharding *resharding, struct target *target)
{
    for (unsigned i = 0; i < SETTLE_ROUNDS_MAX && end_turn(target); i++) {
    }
    write_files(resharding, target);
    store_free(target->store);
    effects_fini(&target->effects);
}

/* The copies take the place of what they were made from; all of it is synced. */
static void switch_over(struct resharding *resharding)
{
    struct driver *driver = resharding->driver;
    struct machine *machine = resharding->machine;

    for (unsigned i = 0; i < MAX(machine->loops, resharding->to); i++) {
        struct driver_part *part = &machine->parts[MACHINE_LOOP + i];

        disk_fini(&part->disk);
        disk_init(&part->disk, prng_next(&driver->prng));
        if (i < resharding->to)
            part->disk = resharding->targets[i].disk;
        part->unsynced_since_us = 0;
        driver->hooks.synced(driver->hooks.context, machine->index, i, UINT64_MAX);
    }
    machine->loops = resharding->to;
}

static void resharding_fini(struct resharding *resharding)
{
    buffer_fini(&resharding->solo_runs);
}

bool driver_reshard(struct driver *driver, unsigned index, unsigned loops)
{
    CLEANUP(resharding_fini)
    struct resharding resharding = {
        .driver = driver, .machine = &driver->machines[index], .to = loops};
    unsigned states = 0;

    assert(!resharding.machine->running && loops >= 1 && loops <= DRIVER_LOOPS_MAX);
    for (unsigned i = 0; i < resharding.machine->loops; i++)
        if (resharding.machine->parts[MACHINE_LOOP + i].has_old_store)
            return loops == resharding.machine->loops;
    for (unsigned i = 0; i < resharding.machine->loops; i++)
        states += merge_state(&resharding, i);
    if (states == 0) /* there is no store */
        resharding.machine->loops = loops;
    if (states < resharding.machine->loops || loops == resharding.machine->loops)
        return loops == resharding.machine->loops;
    copy_all(&resharding);
    for (unsigned i = 0; i < loops; i++)
        finish(&resharding, &resharding.targets[i]);
    for (unsigned i = 0; resharding.unconfirmed && i < loops; i++)
        disk_fini(&resharding.targets[i].disk);
    if (!resharding.unconfirmed)
        switch_over(&resharding);
    return !resharding.unconfirmed;
}
