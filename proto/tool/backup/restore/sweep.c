/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/restore/sweep.h"

#include "proto/base/memory.h"
#include "proto/model/register.h"
#include "proto/tool/backup/restore/listing.h"
#include "proto/tool/cli/progress.h"
#include "proto/tool/io/interrupt.h"
#include "proto/tool/io/temporary.h"
#include "proto/tool/io/terminal.h"

#include <errno.h>

enum {
    POSITIONS_IN_MEMORY = 1 << 21, /* 16 MiB, and as much to sort them */
    BUCKETS_BYTES = 8 << 20,       /* Nothing is deleted in buckets that do not fit into this. */
    DAMAGED_BYTES = 8 << 20,
    ALL_PPM = 1000000,
};

static struct bytes bytes_in(struct shoal_bytes view)
{
    return bytes_of(view.data, view.size);
}

bool sweep_init(struct sweep *sweep, struct tool *tool, const struct backup_info *backup,
                struct selection selection)
{
    *sweep = (struct sweep){.backup = backup,
                            .selection = selection,
                            .saved.run_size = POSITIONS_IN_MEMORY,
                            .buckets.bytes_max = BUCKETS_BYTES};
    return retry_ask_layout(&(struct patience){0}, tool, &sweep->layout);
}

static uint64_t position_of(const struct sweep *sweep, struct shoal_bytes bucket,
                            struct shoal_bytes key, bool is_register)
{
    const struct route *layout = &sweep->layout;
    uint8_t room[REGISTER_NAME_SIZE_MAX];

    if (!is_register)
        return groups_position(&layout->groups, layout->ring_seed, layout->partitions,
                               bytes_in(bucket), bytes_in(key));
    return ring_position(layout->ring_seed, bytes_of(NULL, 0),
                         register_name(bytes_in(bucket), bytes_in(key), room));
}

void sweep_note_bucket(struct sweep *sweep, struct shoal_bytes bucket)
{
    (void)key_set_add(&sweep->buckets, bucket, shoal_view(NULL, 0));
}

void sweep_note_key(struct sweep *sweep, const struct export_key *key)
{
    positions_add(&sweep->saved, position_of(sweep, key->bucket, key->key, key->version != 0));
}

void sweep_note_damage(struct sweep *sweep, uint64_t backup_position)
{
    sweep->too_damaged |= sweep->damaged.size >= DAMAGED_BYTES;
    if (!sweep->too_damaged)
        buffer_append(&sweep->damaged, &backup_position, sizeof(backup_position));
}

static bool was_damaged(const struct sweep *sweep, const struct shoal_entry *entry,
                        bool is_register)
{
    const uint64_t *damaged = (const uint64_t *)(const void *)sweep->damaged.data;
    const unsigned count = (unsigned)(sweep->damaged.size / sizeof(*damaged));
    const struct shoal_bytes chosen = sweep->selection.bucket;
    const uint64_t position = backup_position(sweep->backup, chosen.size ? chosen : entry->bucket,
                                              entry->key, is_register);
    const unsigned at = LOWER_BOUND(i, count, damaged[i] < position);

    return at < count && damaged[at] == position;
}

/* Returns a key without content. Importing it deletes the listed key. */
static struct export_key *empty_key(const struct shoal_entry *entry, bool is_register)
{
    const size_t size = sizeof(struct export_key) + entry->bucket.size + entry->key.size;
    struct export_key *key = mem_alloc(size);
    uint8_t *at = (uint8_t *)key->values;

    key->size = size;
    key->version = is_register;
    key->bucket = shoal_view(bytes_copy_to(&at, bytes_in(entry->bucket)).data, entry->bucket.size);
    key->key = shoal_view(bytes_copy_to(&at, bytes_in(entry->key)).data, entry->key.size);
    return key;
}

bool sweep_is_of_everything(const struct sweep *sweep)
{
    const struct backup_scope *scope = &sweep->backup->scope;

    return sweep->selection.bucket.size == 0 && scope->bucket_count + scope->prefix_count == 0;
}

bool sweep_has_bucket(const struct sweep *sweep, struct shoal_bytes bucket)
{
    return key_set_has(&sweep->buckets, bucket, shoal_view(NULL, 0));
}

bool sweep_is_new(struct sweep *sweep, const struct shoal_entry *entry, bool is_register)
{
    return positions_lack(&sweep->saved,
                          position_of(sweep, entry->bucket, entry->key, is_register));
}

/* --- buckets that were empty in the backup --- */

static void name_for_emptying(struct sweep *sweep, struct shoal_bytes bucket)
{
    assert(sweep_is_of_everything(sweep));
    if (terminal_is(stderr))
        terminal_erase_line();
    (void)fputs("shoal: the backup has no key in the bucket ", stderr);
    import_print_name(stderr, bucket);
    (void)fputs(", so --exact EMPTIES it\n", stderr);
    sweep_note_bucket(sweep, bucket);
}

/* Reads on only until it meets this bucket, so the backup is read at most once for all buckets. */
static bool is_in_backup(struct sweep *sweep, struct records *records, struct shoal_bytes bucket)
{
    for (struct backup_record record;
         !sweep_has_bucket(sweep, bucket) && records_next(records, &record); mem_free(record.key)) {
        if (record_has_content(&record))
            sweep_note_bucket(sweep, record.key->bucket);
    }
    return sweep_has_bucket(sweep, bucket);
}

/* A restore from damaged files deletes nothing, so then there is nothing to name. */
static bool name_emptied(struct sweep *sweep, const struct tool *tool, struct records *records,
                         bool registers, uint64_t *count)
{
    CLEANUP(listing_fini)
    struct listing listing = {.tool = tool, .registers = registers, .skips_deleted = true};
    struct shoal_entry entry;

    while (listing_next_page(&listing)) {
        for (bool deleted; listing_next(&listing, &entry, &deleted);) {
            if (deleted || is_in_backup(sweep, records, entry.bucket))
                continue;
            if (records->stopped || records->met_damage)
                return !records->stopped;
            name_for_emptying(sweep, entry.bucket);
            ++*count;
        }
    }
    return !listing.failed;
}

bool sweep_name_emptied(struct sweep *sweep, const struct tool *tool, struct backup_dir *dir,
                        uint64_t *ret_count)
{
    CLEANUP(records_fini) struct records records = {0};

    *ret_count = 0;
    return records_open_preview(&records, dir, sweep->backup) &&
           name_emptied(sweep, tool, &records, false, ret_count) &&
           (backup_marks(records.reader) & BACKUP_MAY_LACK_REGISTERS ||
            name_emptied(sweep, tool, &records, true, ret_count));
}

static bool find_any_key(const struct tool *tool, bool registers, bool *found)
{
    CLEANUP(listing_fini)
    struct listing listing = {.tool = tool, .registers = registers, .skips_deleted = true};
    struct shoal_entry entry;

    while (!*found && listing_next_page(&listing)) {
        for (bool deleted; listing_next(&listing, &entry, &deleted);)
            *found |= !deleted;
    }
    return !listing.failed;
}

/* The backup's count of keys does not tell, because it includes deleted registers. */
bool sweep_would_erase_all(const struct sweep *sweep, const struct tool *tool,
                           struct backup_dir *dir, bool *ret_would)
{
    CLEANUP(records_fini) struct records records = {0};
    bool has_key = false;

    *ret_would = false;
    if (!records_open_preview(&records, dir, sweep->backup))
        return false;
    for (struct backup_record record; !has_key && records_next(&records, &record);
         mem_free(record.key))
        has_key = record_has_content(&record);
    if (has_key || records.stopped || records.met_damage)
        return !records.stopped;
    return find_any_key(tool, false, ret_would) && find_any_key(tool, true, ret_would);
}

/* --- deleting --- */

/* A key that is deleted already needs no consent. */
static bool may_delete_in(struct sweep *sweep, struct shoal_bytes bucket, bool deleted)
{
    if (!deleted && sweep->empties_all && !sweep_has_bucket(sweep, bucket))
        name_for_emptying(sweep, bucket);
    return sweep_has_bucket(sweep, bucket) || (deleted && sweep_is_of_everything(sweep));
}

static void take_page(struct sweep *sweep, struct import *import, struct listing *listing)
{
    const bool registers = listing->registers;
    struct shoal_entry entry;

    for (bool deleted; listing_next(listing, &entry, &deleted);) {
        if ((deleted && import->plans) || !sweep_is_new(sweep, &entry, registers))
            continue;
        if (!may_delete_in(sweep, entry.bucket, deleted))
            sweep->foreign += !deleted;
        else if (!was_damaged(sweep, &entry, registers))
            import_key(import, empty_key(&entry, registers));
    }
    import_finish(import);
}

bool sweep_may_go_on(const struct sweep *sweep)
{
    const int error = sweep->saved.error;

    if (error == EINVAL) {
        tool_complain("a node has listed its keys out of order");
    } else if (error) {
        tool_complain("cannot use a temporary file in %s: %s; set TMPDIR to a directory with room "
                      "for 8 bytes a key",
                      temporary_directory(), strerror(error));
    } else if (sweep->too_damaged) {
        tool_complain("the backup lacks too many damaged keys to tell which keys are newer");
    }
    return !error && !sweep->too_damaged;
}

/* It also takes the keys that are deleted already. An interrupted restore may have deleted them,
 * and a power cut would bring them back until that is synced. */
static bool walk(struct sweep *sweep, struct import *import, bool registers)
{
    CLEANUP(listing_fini)
    struct listing listing = {.tool = import->tool,
                              .bucket = sweep->selection.target,
                              .prefix = sweep->selection.prefix,
                              .registers = registers,
                              .skips_deleted = import->plans};
    struct progress progress;
    uint64_t count = 0;

    positions_rewind(&sweep->saved);
    progress_begin(&progress, registers ? "registers" : "comparing", ALL_PPM, shoal_now_us());
    progress.quiet = import->tool->arguments.json || !progress.terminal;
    while (listing_next_page(&listing)) {
        count += listing.page.count;
        take_page(sweep, import, &listing);
        if (!sweep_may_go_on(sweep) || import->stopped || interrupted())
            return false;
        progress_show(&progress, listing.page.done_ppm, count, shoal_now_us());
    }
    if (listing.failed)
        return false;
    progress_end(&progress, count, shoal_now_us());
    sweep->missed_registers |= listing.patience.incomplete;
    return true;
}

bool sweep_run(struct sweep *sweep, struct import *import)
{
    const uint64_t expired = import->counts.fates[FATE_EXPIRED] - import->counts.deleted;
    const bool complete = sweep_may_go_on(sweep) && walk(sweep, import, false) &&
                          (sweep->keeps_registers || walk(sweep, import, true));

    if (complete && sweep->keeps_registers)
        tool_complain("new registers stay, because the backup may have missed them");
    if (sweep->missed_registers)
        tool_complain("new registers may be left; restore again when their owners vote");
    /* A listed key that was gone before its delete is not one of the backup's expired keys. */
    import->counts.fates[FATE_EXPIRED] = expired + import->counts.deleted;
    return complete;
}

void sweep_fini(struct sweep *sweep)
{
    positions_fini(&sweep->saved);
    route_fini(&sweep->layout);
    key_set_fini(&sweep->buckets);
    buffer_fini(&sweep->damaged);
}
