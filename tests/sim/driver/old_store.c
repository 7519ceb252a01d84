/* SPDX-License-Identifier: Apache-2.0
 *
 * The store from before a node was given up, as node/io/disk/old_store.c treats it. The simulator
 * reads it once, when it is set aside, and keeps only the records that a rescue would find. */
#include "node/background/rescue.h"
#include "node/store/recovery/copy.h"
#include "node/store/state_file.h"
#include "tests/sim/checkers/inspect.h"
#include "tests/sim/driver/parts.h"

#include <errno.h>

static void keep_record(struct driver_part *part, struct bytes solo_runs,
                        const struct store_record *record)
{
    CLEANUP(buffer_fini) struct buffer portion = {0};

    rescue_pack(&portion, solo_runs, record);
    if (portion.size == 0)
        return;
    buffer_append_u32(&part->old_store, (uint32_t)portion.size);
    buffer_append(&part->old_store, portion.data, portion.size);
}

static void read_segment(struct driver_part *part, struct store_copy *copy, struct bytes solo_runs)
{
    for (int next = 0; next != STORE_COPY_E_END;) {
        struct store_record record;
        struct bytes bytes = {0};
        uint64_t offset, size;
        bool readable;

        next = store_copy_next(copy, &record, &readable);
        if (next == 0 && readable)
            keep_record(part, solo_runs, &record);
        if (next != STORE_COPY_E_READ)
            continue;
        store_scan_want(&copy->scan, &offset, &size);
        readable = disk_read(&part->disk, copy->segment, offset, size, &bytes);
        store_scan_feed(&copy->scan, bytes, readable ? 0 : ENOENT);
    }
}

static void read_store(const struct driver *driver, struct driver_part *part)
{
    CLEANUP(inspection_close) struct inspection inspection = {0};
    CLEANUP(store_copy_fini) struct store_copy copy = {0};
    struct store_options options = {.segment_bytes = driver->config.segment_bytes,
                                    .partitions = driver->config.partitions,
                                    .read_only = true};
    struct store_segment segments[DISK_FILES_MAX];
    const unsigned count = disk_segments(&part->disk, segments);
    struct state_file file;

    if (state_file_decode(disk_small(&part->disk, NODE_FILE_STATE), &file) != 0 ||
        file.solo_runs.size == 0 || part->state_copied)
        return;
    options.store_id = file.store_id;
    options.log_end = file.log_end;
    options.machine_crashed = !file.clean;
    if (!inspection_open(&inspection, &part->disk, &options))
        return;
    for (unsigned i = 0; i < count; i++) {
        if (segments[i].id >= STORE_CHECKPOINT)
            continue;
        store_copy_begin(&copy, inspection.store, &segments[i]);
        read_segment(part, &copy, file.solo_runs);
    }
}

void driver_drop_old_store(struct driver_part *part)
{
    part->has_old_store = false;
    buffer_fini(&part->old_store);
}

void driver_set_given_up_aside(struct driver *driver, struct machine *machine)
{
    const struct bytes cluster =
        disk_small(&machine->parts[MACHINE_CONTROL].disk, NODE_FILE_CLUSTER);
    bool any = false;

    for (unsigned i = MACHINE_LOOP; i < part_count(machine); i++) {
        struct driver_part *part = &machine->parts[i];

        part->old_store_read = 0;
        if (!control_store_was_given_up(cluster, disk_small(&part->disk, NODE_FILE_STATE)))
            continue;
        driver_drop_old_store(part);
        read_store(driver, part);
        disk_wipe(&part->disk);
        part->unsynced_since_us = 0;
        any = part->has_old_store = true;
    }
    if (!any)
        return;
    machine->store_harmed = true;
    driver->hooks.lost(driver->hooks.context, machine->index, true, 0);
}

void driver_work_on_old_store(struct driver *driver, struct driver_part *part)
{
    const enum old_store_work work = node_old_store_work(part->node);
    struct event event = {.kind = EVENT_OLD_STORE};

    if (work == OLD_STORE_DELETE) {
        driver_drop_old_store(part);
    } else if (work != OLD_STORE_READ) {
        return;
    } else if (part->old_store_read < part->old_store.size) {
        struct reader reader = {.rest = buffer_bytes(&part->old_store)};

        (void)reader_bytes(&reader, part->old_store_read);
        event.bytes = reader_bytes(&reader, reader_u32(&reader));
        event.again = true;
        part->old_store_read = part->old_store.size - reader.rest.size;
        driver->hooks.rescuing(driver->hooks.context, part, event.bytes);
    }
    driver_step(driver, part, &event);
}

void driver_threaten(struct driver *driver, unsigned index)
{
    const struct note note = {.kind = NOTE_THREAT, .threat_ms = 1};
    CLEANUP(effects_fini) struct effects effects = {0};
    struct machine *machine = &driver->machines[index];

    if (!driver_serving(machine) || driver_frozen(driver, machine))
        return;
    note_tell(&effects, MACHINE_CONTROL, &note, bytes_of(NULL, 0));
    driver_tell(driver, &machine->parts[MACHINE_LOOP], &effects.at[0],
                effect_bytes(&effects, &effects.at[0]));
}
