/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/reshard.h"

#include "node/io/disk/store_dirs.h"
#include "node/io/disk/store_parts.h"
#include "node/io/disk/store_reader.h"
#include "node/io/disk/store_switch.h"
#include "node/io/log.h"
#include "node/store/recovery/copy.h"
#include "node/store/state_file.h"
#include "proto/base/memory.h"
#include "proto/io/system_limits.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { TURN_BYTES = 4 << 20 }; /* The write buffers of all target stores share this size. */

/* A store that is being written. */
struct target {
    struct data_dir data;
    struct store_fresh_log *log;
};

struct resharding {
    const struct reshard_options *options;
    struct data_dir *data;
    struct data_dir fresh; /* its `store` is the directory of the copy */
    struct target targets[LOOPS_MAX];
    unsigned target_count;   /* how many targets are open */
    struct buffer adjoining; /* the bytes of one write to a target */
    struct state_file state;
    uint64_t store_ids[LOOPS_MAX]; /* one for each old part; a wiped part's id differs */
    bool crashed[LOOPS_MAX];       /* whether the machine has crashed while the part was open */
    struct store_log_end log_ends[LOOPS_MAX];
    uint64_t purged_below[LOOPS_MAX], outdated_below[LOOPS_MAX];
    struct buffer format, layout, epoch, sorted, solo_runs, withheld_runs, member_stores;
    uint32_t features; /* the union of the features of all parts */
    unsigned part;     /* the part that is being copied */
    bool misplaced;    /* that part has a record that belongs to another part */
    struct copied {
        uint64_t records, unreadable;
    } copied;
};

struct way_out {
    char text[80];
};

/* Says what the operator can do instead if the copy cannot be made. */
static struct way_out way_out(const struct reshard_options *options)
{
    struct way_out way = {"move the store away, so that the node refills it from its peers"};

    if (options->from != options->to)
        (void)snprintf(way.text, sizeof(way.text), "set loops back to %u", options->from);
    return way;
}

/* --- writing --------------------------------------------------------------------------------- */

/* Each write is synced, so chunks that adjoin in a file are written together. */
static int write_target(struct resharding *resharding, struct target *target)
{
    CLEANUP(effects_fini) struct effects writes = {0};
    struct buffer *bytes = &resharding->adjoining;

    store_fresh_log_emit(target->log, &writes);
    for (unsigned first = 0, end = 0; first < writes.count; first = end) {
        char name[SEGMENT_NAME_SIZE];
        int r;

        buffer_clear(bytes);
        for (; end < writes.count && writes.at[end].file == writes.at[first].file; end++) {
            const struct bytes chunk = effect_bytes(&writes, &writes.at[end]);

            assert(writes.at[end].offset == writes.at[first].offset + bytes->size);
            buffer_append(bytes, chunk.data, chunk.size);
        }
        segment_name(writes.at[first].file, name);
        r = directory_write(target->data.store, name, writes.at[first].offset, buffer_bytes(bytes));
        if (r < 0)
            return r;
    }
    store_fresh_log_synced(target->log);
    return 0;
}

static int put(struct resharding *resharding, const struct store_record *record, bool readable)
{
    struct target *target = &resharding->targets[record->key.partition % resharding->options->to];

    /* The store had more parts than were found: nodes before 0.2 did not record their number. */
    resharding->misplaced = record->key.partition % resharding->options->from != resharding->part;
    if (resharding->misplaced)
        return -ENOENT;
    resharding->copied.records++;
    resharding->copied.unreadable += !readable;
    if (store_fresh_log_append(target->log, record, readable) <
        TURN_BYTES / resharding->options->to)
        return 0;
    return write_target(resharding, target);
}

/* --- reading --------------------------------------------------------------------------------- */

static int copy_segment(struct resharding *resharding, struct store_reader *reader,
                        const struct store_segment *segment, struct store_copy *copy)
{
    int r = 0, next = STORE_COPY_E_READ;

    store_copy_begin(copy, reader->store, segment);
    while (next != STORE_COPY_E_END && r == 0) {
        struct store_record record;
        bool readable;

        next = store_copy_next(copy, &record, &readable);
        if (next == 0)
            r = put(resharding, &record, readable);
        else if (read_meter_is_abandoned(reader->meter))
            r = -ECANCELED;
        else if (next == STORE_COPY_E_READ)
            store_reader_feed(reader, copy);
    }
    return r;
}

/* Returns true if the copy has all records of the current part. `before` has the counts from before
 * that part was copied. */
static bool is_whole(const struct copied *copied, const struct copied *before,
                     const struct store_status *status)
{
    return copied->records - before->records == status->keys + status->hints &&
           copied->unreadable - before->unreadable == status->unreadable;
}

static int copy_store(struct resharding *resharding, int directory, unsigned index)
{
    const struct store_options options = {.segment_bytes = resharding->options->segment_bytes,
                                          .partitions = resharding->options->partitions,
                                          .store_id = resharding->store_ids[index],
                                          .machine_crashed = resharding->crashed[index],
                                          .purged_below = resharding->purged_below[index],
                                          .outdated_below = resharding->outdated_below[index],
                                          .log_end = resharding->log_ends[index]};
    const struct copied before = resharding->copied;
    CLEANUP(store_reader_fini) struct store_reader reader = {.meter = resharding->options->meter};
    CLEANUP(store_copy_fini) struct store_copy copy = {0};
    struct store_status status;
    int r = store_reader_open(&reader, directory, &options);

    if (r < 0)
        return r;
    store_status(reader.store, &status);
    if (status.unconfirmed > 0 && !reader.error)
        return -EUCLEAN;
    resharding->state.lost_history |= status.lost_keys;
    for (unsigned i = 0; i < reader.count && r == 0; i++)
        if (reader.listed[i].id < STORE_CHECKPOINT)
            r = copy_segment(resharding, &reader, &reader.listed[i], &copy);
    if (r == 0 && reader.error) /* recovery took a read error for lost data */
        return -reader.error;
    return r == 0 && !is_whole(&resharding->copied, &before, &status) ? -EIO : r;
}

/* --- small files ----------------------------------------------------------------------------- */

/* Merges the fields of `state` that the node needs if the cluster gives it up, and it later
 * returns. */
static void merge_return_fields(struct resharding *resharding, const struct state_file *file,
                                bool is_copy)
{
    buffer_append(is_copy ? &resharding->withheld_runs : &resharding->solo_runs,
                  file->solo_runs.data, file->solo_runs.size);
    buffer_append(&resharding->withheld_runs, file->withheld_runs.data, file->withheld_runs.size);
    if (resharding->member_stores.size == 0)
        buffer_append(&resharding->member_stores, file->member_stores.data,
                      file->member_stores.size);
}

static int merge_state(struct resharding *resharding, struct data_dir *part, unsigned index,
                       char *ret_error)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    struct state_file *sum = &resharding->state, file;
    struct bytes format;
    bool exists = false;

    buffer_clear(&resharding->format);
    if (data_dir_read(part, NODE_FILE_STATE, &bytes, &exists, ret_error) != 0 ||
        data_dir_read(part, NODE_FILE_FORMAT, &resharding->format, &exists, ret_error) != 0)
        return RESHARD_E_FAILED;
    if (!exists || state_file_decode(buffer_bytes(&bytes), &file) != 0) {
        (void)snprintf(
            ret_error, NODE_ERROR_SIZE,
            "part %u of the store in %s lacks FORMAT or state, or they are damaged: %s%s", index,
            part->path, way_out(resharding->options).text,
            resharding->options->from != resharding->options->to
                ? ", and the next start says what helps"
                : "");
        return RESHARD_E_FAILED;
    }
    format = buffer_bytes(&resharding->format);
    if (!store_format_take_features(&format, &resharding->features, ret_error))
        return RESHARD_E_FAILED;
    resharding->format.size = format.size;
    store_format_append_features(&resharding->format, resharding->features);
    resharding->store_ids[index] = file.store_id;
    resharding->purged_below[index] = file.purged_below;
    resharding->outdated_below[index] = file.outdated_below;
    file.purged_below = file.outdated_below = 0; /* the copy has no old records */
    resharding->log_ends[index] = file.log_end;
    resharding->crashed[index] =
        !file.clean && strcmp(file.boot_id, resharding->options->boot_id) != 0;
    if (file.incarnation < resharding->options->kept_incarnation)
        file.lost_history = true; /* an older copy of this part was put back */
    if (resharding->epoch.size == 0)
        buffer_append(&resharding->epoch, file.epoch.data, file.epoch.size);
    if (resharding->layout.size == 0)
        buffer_append(&resharding->layout, file.layout.data, file.layout.size);
    if (resharding->sorted.size == 0)
        buffer_append(&resharding->sorted, file.sorted.data, file.sorted.size);
    merge_return_fields(resharding, &file, directory_state_is_copy(part->store));
    if (index == 0) {
        *sum = file;
        return 0;
    }
    if (sum->clean && !file.clean)
        memcpy(sum->boot_id, file.boot_id, sizeof(sum->boot_id));
    else if (!file.clean && strcmp(sum->boot_id, file.boot_id) != 0)
        /* Two parts name different boots, so the copy must not pass for one of this boot. */
        memset(sum->boot_id, 0, sizeof(sum->boot_id));
    sum->clean = sum->clean && file.clean;
    sum->recovered = sum->recovered && file.recovered;
    sum->lost_history = sum->lost_history || file.lost_history || file.store_id != sum->store_id;
    sum->horizon = MIN(sum->horizon, file.horizon);
    sum->incarnation = MAX(sum->incarnation, file.incarnation);
    return 0;
}

static int write_files(const struct resharding *resharding, struct target *target)
{
    CLEANUP(buffer_fini) struct buffer state = {0};
    struct state_file file = resharding->state;
    int r = data_dir_replace(&target->data, NODE_FILE_FORMAT, buffer_bytes(&resharding->format));

    file.log_end = store_fresh_log_end(target->log);
    file.loops = resharding->options->to;
    file.trusted = false; /* the new files would hide that the old ones were copies */
    file.peer_starts = bytes_of(NULL, 0);
    file.layout = buffer_bytes(&resharding->layout);
    file.epoch = buffer_bytes(&resharding->epoch);
    file.sorted = buffer_bytes(&resharding->sorted);
    file.solo_runs = buffer_bytes(&resharding->solo_runs);
    file.withheld_runs = buffer_bytes(&resharding->withheld_runs);
    file.member_stores = buffer_bytes(&resharding->member_stores);
    file.bookmarks = file.moments = bytes_of(NULL, 0); /* The records have new sequence numbers. */
    state_file_encode(&file, &state);
    small_file_end(&state);
    if (r == 0)
        r = data_dir_replace(&target->data, NODE_FILE_STATE, buffer_bytes(&state));
    return r;
}

/* --- all of it ------------------------------------------------------------------------------- */

/* Refuses the change if a part is a mount point or a symbolic link. The copy lies on the file
 * system of `store`, so that part's data would move to another disk. */
static int check_dirs(const struct resharding *resharding, char *ret_error)
{
    for (unsigned i = 0; i < LOOPS_MAX; i++) {
        if (!directory_is_link_or_mount(resharding->data->store, store_dir_name(i).text))
            continue;
        (void)snprintf(ret_error, NODE_ERROR_SIZE,
                       "%s while %s/store/loop%u is a mount point or a symbolic "
                       "link: make it a plain directory, or %s",
                       resharding->options->from != resharding->options->to
                           ? "loops cannot change"
                           : "the store cannot be copied",
                       resharding->data->path, i, way_out(resharding->options).text);
        return RESHARD_E_FAILED;
    }
    return 0;
}

static int open_targets(struct resharding *resharding, char *ret_error)
{
    for (unsigned i = 0; i < resharding->options->to; i++) {
        struct target *target = &resharding->targets[i];

        if (data_dir_open_loop(&resharding->fresh, i, resharding->options->to, &target->data,
                               ret_error) != 0) {
            data_dir_close(&target->data);
            return RESHARD_E_FAILED;
        }
        target->log =
            store_fresh_log_new(resharding->state.store_id, resharding->options->segment_bytes);
        resharding->target_count++;
    }
    return 0;
}

static int copy_all(struct resharding *resharding)
{
    int r = 0;

    for (unsigned i = 0; i < resharding->options->from && r == 0; i++) {
        CLEANUP(data_dir_close) struct data_dir part = {.directory = -1, .store = -1, .lock = -1};
        char error[NODE_ERROR_SIZE];

        if (data_dir_open_loop(resharding->data, i, resharding->options->from, &part, error) != 0)
            return -EIO;
        resharding->part = i;
        r = copy_store(resharding, part.store, i);
    }
    for (unsigned i = 0; i < resharding->options->to && r == 0; i++) {
        r = write_target(resharding, &resharding->targets[i]);
        if (r == 0) /* This write notes in the log that the last records are synced. */
            r = write_target(resharding, &resharding->targets[i]);
        if (r == 0)
            r = write_files(resharding, &resharding->targets[i]);
    }
    return r;
}

/* Each segment is read twice: to find out which of its records are live, and to copy those. */
static void add_to_meter(struct read_meter *meter, int directory)
{
    CLEANUP(mem_freep) struct store_segment *files = NULL;
    unsigned count = 0;

    if (!meter || segments_list(directory, &files, &count) < 0)
        return;
    for (unsigned i = 0; i < count; i++)
        meter->total_bytes += files[i].id < STORE_CHECKPOINT ? 2 * files[i].size : 0;
}

static int read_states(struct resharding *resharding, char *ret_error)
{
    int r = 0;

    for (unsigned i = 0; i < resharding->options->from && r == 0; i++) {
        CLEANUP(data_dir_close) struct data_dir part = {.directory = -1, .store = -1, .lock = -1};

        r = data_dir_open_loop(resharding->data, i, resharding->options->from, &part, ret_error);
        if (r == 0)
            r = merge_state(resharding, &part, i, ret_error);
        if (r == 0)
            add_to_meter(resharding->options->meter, part.store);
    }
    return r;
}

static int check_partitions(struct resharding *resharding, char *ret_error)
{
    char line[32];

    buffer_append_u8(&resharding->format, 0);
    resharding->format.size--;
    (void)snprintf(line, sizeof(line), "\npartitions %u\n", resharding->options->partitions);
    if (strstr((const char *)resharding->format.data, line))
        return 0;
    (void)snprintf(ret_error, NODE_ERROR_SIZE,
                   "store/FORMAT in %s says another number of partitions than the configuration",
                   resharding->data->path);
    return RESHARD_E_FAILED;
}

static void release_resharding(struct resharding *resharding)
{
    for (unsigned i = 0; i < resharding->target_count; i++) {
        store_fresh_log_free(resharding->targets[i].log);
        data_dir_close(&resharding->targets[i].data);
    }
    buffer_fini(&resharding->adjoining);
    buffer_fini(&resharding->format);
    buffer_fini(&resharding->layout);
    buffer_fini(&resharding->epoch);
    buffer_fini(&resharding->sorted);
    buffer_fini(&resharding->solo_runs);
    buffer_fini(&resharding->withheld_runs);
    buffer_fini(&resharding->member_stores);
    data_dir_close(&resharding->fresh);
}

static const char *reshard_advice(int error)
{
    switch (error) {
    case ENOSPC:
        return "make room for a second copy of the store";
    case EDQUOT:
        return "raise the disk quota, so that it allows a second copy of the store";
    case EUCLEAN:
        return "it is damaged or old, and has not caught up; empty it if others have all its keys";
    case EMFILE:
    case ENFILE:
        return system_limit_files_remedy(error);
    default:
        return "check the disk and start again";
    }
}

struct purpose {
    char text[48];
};

static struct purpose purpose_of(const struct reshard_options *options)
{
    struct purpose purpose = {"to number its segments anew"};

    if (options->from != options->to)
        (void)snprintf(purpose.text, sizeof(purpose.text), "for loops = %u", options->to);
    return purpose;
}

static int make_copy(struct data_dir *data, const struct reshard_options *options,
                     uint64_t *ret_records, char *ret_error)
{
    CLEANUP(release_resharding)
    struct resharding resharding = {
        .options = options, .data = data, .fresh = {.directory = -1, .store = -1, .lock = -1}};
    int r = read_states(&resharding, ret_error);

    if (r == 0)
        r = check_partitions(&resharding, ret_error);
    if (r == 0)
        r = check_dirs(&resharding, ret_error);
    if (r == 0)
        r = data_dir_open_fresh(data, STORE_SWITCH_PARTIAL, &resharding.fresh, ret_error);
    if (r == 0)
        r = open_targets(&resharding, ret_error);
    if (r != 0)
        return r;
    if (options->from == options->to) {
        log_write(LOG_INFO, "store-renumbering hint=\"the store is copied\"");
    } else {
        log_write(LOG_INFO, "loops-change from=%u to=%u hint=\"the store is copied\"",
                  options->from, options->to);
    }
    r = copy_all(&resharding);
    if (resharding.misplaced)
        return store_parts_refuse_missing(data, options->from, ret_error);
    if (r == 0)
        r = store_switch_commit(data->store);
    if (r < 0) {
        (void)snprintf(ret_error, NODE_ERROR_SIZE,
                       "the store in %s cannot be copied %s: %s; it is as it was: %s, or %s",
                       data->path, purpose_of(options).text, strerror(-r), reshard_advice(-r),
                       way_out(options).text);
        return RESHARD_E_FAILED;
    }
    *ret_records = resharding.copied.records;
    return 0;
}

int reshard(struct data_dir *data, const struct reshard_options *options,
            char ret_error[static NODE_ERROR_SIZE])
{
    uint64_t records = 0;
    const bool committed = make_copy(data, options, &records, ret_error) == 0;
    int r = store_switch_recover(data->store); /* a failed copy must not fill the disk */

    if (!committed) {
        return r == 0 && options->from == options->to && options->renumbering == RENUMBERING_WANTED
                   ? RESHARD_E_POSTPONED
                   : RESHARD_E_FAILED;
    }
    if (r < 0) {
        (void)snprintf(ret_error, NODE_ERROR_SIZE,
                       "the store in %s was copied %s, but the copy cannot replace it yet: %s: %s",
                       data->path, purpose_of(options).text, strerror(-r), reshard_advice(-r));
        return RESHARD_E_FAILED;
    }
    log_write(LOG_INFO, "%s records=%" PRIu64,
              options->from == options->to ? "store-renumbered" : "loops-changed", records);
    return 0;
}
