/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/restore/sweep.h"

#include "proto/base/memory.h"
#include "proto/client/lib/answers/wanted.h"
#include "proto/model/register.h"
#include "proto/tool/cli/progress.h"
#include "proto/tool/io/interrupt.h"
#include "proto/tool/io/temporary.h"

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

/* Prints why the call has failed, and returns false. */
static bool fail_call(int outcome, const struct shoal_reply *reply)
{
    if (outcome)
        (void)tool_refused(outcome);
    else if (reply->failed)
        tool_print_failure(reply);
    else
        tool_complain("%s sent a malformed answer", reply->node);
    return false;
}

static struct shoal_options options_of(const struct tool *tool, uint32_t taken)
{
    struct shoal_options options = tool->arguments.options;

    options.set &= taken | SHOAL_OPTION_TIMEOUT_MS;
    return options;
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

/* Whether the page's next entry is that of a deleted key. Such a key has no values, or for a
 * register the value nil. */
static bool next_is_deleted(const struct shoal_page *page)
{
    struct wanted values = {.name = "values", .type = PACKED_ARRAY};
    struct wanted value = {.name = "value", .type = PACKED_BIN};
    struct shoal_bytes rest = page->rest;

    if (!wanted_read(&rest, &values, 1) || !values.found)
        return false;
    rest = wanted_view(&values);
    return !wanted_read(&rest, &value, 1) || (value.found && !value.value.bytes.data);
}

static void take_page(struct sweep *sweep, struct import *import, struct shoal_page *page,
                      bool registers)
{
    struct shoal_entry entry;

    for (bool deleted = next_is_deleted(page); shoal_page_next(page, &entry);
         deleted = next_is_deleted(page)) {
        if ((deleted && import->plans) ||
            !positions_lack(&sweep->saved, position_of(sweep, entry.bucket, entry.key, registers)))
            continue;
        if (!key_set_has(&sweep->buckets, entry.bucket, shoal_view(NULL, 0)))
            sweep->foreign += !deleted;
        else if (!was_damaged(sweep, &entry, registers))
            import_key(import, empty_key(&entry, registers));
    }
    import_finish(import);
}

static bool may_go_on(const struct sweep *sweep)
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

/* Nodes before 1.0 refuse to list the deleted ones among plain keys. */
static int list_page(struct patience *patience, const struct tool *tool,
                     struct shoal_request *request, struct shoal_reply *ret_reply)
{
    const int r = retry_call(patience, tool, request, ret_reply);

    if (r || !ret_reply->failed || strcmp(ret_reply->code, "bad_request") != 0)
        return r;
    request->options.set &= ~(uint32_t)SHOAL_OPTION_DELETED;
    shoal_reply_fini(ret_reply);
    return retry_call(patience, tool, request, ret_reply);
}

/* It also takes the keys that are deleted already. An interrupted restore may have deleted them,
 * and a power cut would bring them back until that is synced. */
static bool walk(struct sweep *sweep, struct import *import, bool registers)
{
    struct shoal_request request = {
        .method = SHOAL_LIST,
        .bucket = sweep->selection.target,
        .key = sweep->selection.prefix,
        .options = options_of(import->tool, SHOAL_OPTION_CONSISTENCY | SHOAL_OPTION_R)};
    struct patience patience = {0};
    struct shoal_page page = {0};
    struct progress progress;
    uint64_t count = 0;

    request.options.set |= registers ? SHOAL_OPTION_REGISTERS : 0;
    /* With this option, a listing also goes past registers that cannot be decided. */
    request.options.set |= import->plans && !registers ? 0 : SHOAL_OPTION_DELETED;
    positions_rewind(&sweep->saved);
    progress_begin(&progress, registers ? "registers" : "comparing", ALL_PPM, shoal_now_us());
    progress.quiet = import->tool->arguments.json || !progress.terminal;
    do {
        CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
        int r;

        request.value = shoal_view(page.cursor, page.cursor_size);
        r = list_page(&patience, import->tool, &request, &reply);
        if (r || !shoal_page_open(&reply, &page))
            return fail_call(r, &reply);
        count += page.count;
        take_page(sweep, import, &page, registers);
        if (!may_go_on(sweep) || import->stopped || interrupted())
            return false;
        progress_show(&progress, page.done_ppm, count, shoal_now_us());
    } while (page.cursor_size > 0);
    progress_end(&progress, count, shoal_now_us());
    sweep->missed_registers |= patience.incomplete;
    return true;
}

bool sweep_run(struct sweep *sweep, struct import *import)
{
    const uint64_t expired = import->counts.fates[FATE_EXPIRED] - import->counts.deleted;
    const bool complete = may_go_on(sweep) && walk(sweep, import, false) &&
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
