/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the diffs of several parts at once, each with one request under way. */
#include "proto/base/memory.h"
#include "proto/client/lib/answers/wanted.h"
#include "proto/tool/backup/files/entry.h"
#include "proto/tool/backup/run.h"
#include "proto/tool/io/interrupt.h"
#include "proto/tool/io/terminal.h"
#include "proto/tool/io/wait.h"
#include "proto/wire/rpc_options.h"

enum { WORKERS = 4, WAIT_MS_MAX = 100, PAUSE_MS_MAX = 10000, PROGRESS_BYTES = 1 << 20 };

/* A cut between regions leaves many intents, and the get of each would take a second to fail. */
enum { CUT_OFF_US = 10 * 1000 * 1000 };

enum { SHORT_GET_MS = 1000 }; /* the timeout of a get once another has failed for good */

enum { BUSY_PAUSE_MS = 10 }; /* owners that ask for such a pause get narrower comparisons */

struct worker {
    struct diff *diff; /* NULL while the worker has no part */
    bool asking;
    bool is_wide;     /* The cut has made its last request read most regions. */
    bool wants_large; /* The next key is large. Only one worker at a time may ask for such a key. */
    uint64_t due_us, failing_us;
};

static void clear_line(const struct run *run)
{
    if (run->progress.terminal && !run->progress.quiet)
        terminal_erase_line();
}

bool run_check_reply(struct run *run, int outcome, const struct shoal_reply *reply)
{
    if (outcome)
        return dir_fail(run->dir, "%s", shoal_outcome_text(outcome));
    if (!reply->failed)
        return true;
    clear_line(run);
    tool_print_failure(reply);
    run->failure = json_of_reply(reply);
    return false;
}

bool run_restart_part(struct run *run, unsigned number)
{
    if (!run->dir->error_is_damage || run->manifest.parts[number].layer_count == 0)
        return false;
    clear_line(run);
    tool_complain("warning: %s, so its keys are read again; 'shoal backups --verify' names the "
                  "earlier backups that need it",
                  run->dir->error);
    dir_forget_error(run->dir);
    run->manifest.parts[number] = (struct part){0};
    run->parts[number].state = PART_WAITS;
    return true;
}

void run_note_layer(struct run *run, const struct layer *layer)
{
    if (layer->weight > 0)
        buffer_append(&run->added, layer, sizeof(*layer));
    run->unsaved_bytes += layer->index_size + layer->data_size;
}

/* The saved progress only spares the next run some work, so a failure here does not fail the
 * run. */
void run_save_progress(struct run *run)
{
    const bool was_full = run->dir->error_is_full;
    char error[BACKUP_ERROR_SIZE];

    memcpy(error, run->dir->error, sizeof(error));
    if (run->unsaved_bytes > 0 && dir_save_progress(run->dir, &run->manifest))
        run->unsaved_bytes = 0;
    memcpy(run->dir->error, error, sizeof(error));
    run->dir->error_is_full = was_full;
}

/* --- damaged keys and undecided registers --- */

/* Reports a key that the backup leaves out. `refusal` is the failed get of a register, or NULL if
 * the key is damaged. */
static void name_unsaved(struct run *run, const struct backup_entry *entry,
                         const struct shoal_reply *refusal)
{
    const struct bytes bucket = bytes_of(entry->listed.bucket.data, entry->listed.bucket.size);
    const struct bytes key = bytes_of(entry->listed.key.data, entry->listed.key.size);

    if (run->for_export || json_array_size(run->damaged) == DAMAGED_NAMED_MAX)
        return;
    (void)json_array_append_new(run->damaged, json_pack("{s:o, s:o}", "bucket", json_bytes(bucket),
                                                        "key", json_bytes(key)));
    clear_line(run);
    if (refusal) {
        tool_complain("not saved: the register %s of the bucket %s cannot be read now (%s: %s)",
                      rpc_quote(key).text, rpc_quote(bucket).text, refusal->code, refusal->message);
    } else if (bucket.size == 0) {
        tool_complain("not saved: a key whose name is damaged, too");
    } else {
        tool_complain("not saved: the key %s of the bucket %s is damaged", rpc_quote(key).text,
                      rpc_quote(bucket).text);
    }
}

static uint32_t timeout_of_get(const struct run *run)
{
    const uint32_t given_ms = run->tool->arguments.options.timeout_ms;

    return given_ms == 0 && run->lacks_registers ? SHORT_GET_MS : given_ms;
}

/* Saves the newest replica of an unsettled register. Its hash is one that no owner has, so that the
 * next pass looks at the register again. */
static bool leave_unsettled(struct run *run, const struct backup_entry *entry,
                            struct changes_record *record)
{
    record->hash = digest64(record->entry);
    return cutting_postpone(run, &entry->listed);
}

/* Reads a register whose replicas differ, and replaces its record with the result. The newest
 * replica may hold a write that never takes effect, and without a cut only a get decides that. A
 * region that is cut off from the others cannot decide, and saves the replica that it has.
 *
 * The get has to write, so it fails while the disks are full. The register is then left out like a
 * damaged key. Further registers get a single short attempt, or each would take all of
 * --retry-seconds. A --timeout-ms that was given still holds. */
static bool settle_register(struct run *run, const struct backup_entry *entry,
                            struct changes_record *record, struct buffer *packed)
{
    const struct shoal_register_options options = {.timeout_ms = timeout_of_get(run)};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    int r;

    if (cutting_settles(run) || shoal_now_us() < run->cut_off_until_us)
        return leave_unsettled(run, entry, record);
    run->gets++;
    for (uint64_t failing_us = 0;; wait_readable(-1, RETRY_PAUSE_US)) {
        shoal_reply_fini(&reply);
        r = shoal_register_get(run->tool->shoal, entry->listed.bucket, entry->listed.key, &options,
                               &reply);
        if (r == 0 && reply.failed && shoal_regions_of(&reply).cause[0]) {
            run->cut_off_until_us = shoal_now_us() + CUT_OFF_US;
            run->cut.is_cut_off = true;
            return leave_unsettled(run, entry, record);
        }
        if (r || run->lacks_registers ||
            !retry_repeats(&run->patience, run->tool, &reply, &failing_us))
            break;
    }
    buffer_clear(packed);
    if (r == 0 && reply.failed && !interrupted() &&
        (retry_is_worth_waiting(&reply) || strcmp(reply.code, "memory_full") == 0)) {
        run->lacks_registers = true;
        name_unsaved(run, entry, &reply);
        record->flags = CHANGES_DAMAGED;
        backup_entry_pack_damaged(entry, packed);
    } else if (run_check_reply(run, r, &reply)) {
        backup_entry_pack_register(entry, shoal_register_of(&reply),
                                   shoal_entry_version(&entry->listed), packed);
    } else {
        return false;
    }
    record->entry = buffer_bytes(packed);
    record->hash = digest64(record->entry);
    return true;
}

/* A register that was never written has no version. Older readers take such an entry for damage. */
static void drop_if_unwritten(struct changes_record *record)
{
    struct shoal_bytes rest = shoal_view(record->entry.data, record->entry.size);
    struct backup_entry entry;

    if (record->flags == CHANGES_UNSETTLED && backup_entry_next(&rest, &entry) &&
        backup_entry_is_unwritten(&entry)) {
        record->entry = bytes_of(NULL, 0);
        record->hash = digest64(record->entry);
    }
}

/* Handles the records that the node has flagged as damaged or unsettled. If there are any, it
 * writes all records into `settled`, and points `records` there. */
static bool settle_records(struct run *run, struct bytes *records, struct buffer *settled)
{
    CLEANUP(buffer_fini) struct buffer packed = {0};
    struct reader reader = {.rest = *records};
    struct changes_record record;
    unsigned flags = 0;

    while (changes_record_next(&reader, &record))
        flags |= record.flags;
    if (flags == 0 || reader.failed)
        return true;
    for (reader.rest = *records; changes_record_next(&reader, &record);) {
        struct shoal_bytes rest = shoal_view(record.entry.data, record.entry.size);
        struct backup_entry entry;

        if (record.flags && !backup_entry_next(&rest, &entry))
            return dir_fail(run->dir, "a node sent a malformed key");
        if (record.flags & CHANGES_DAMAGED)
            name_unsaved(run, &entry, NULL);
        else if (record.flags & CHANGES_UNSETTLED &&
                 !settle_register(run, &entry, &record, &packed))
            return false;
        if (run->for_export && record.flags & CHANGES_DAMAGED)
            return dir_fail(run->dir, "some of them cannot be read now");
        drop_if_unwritten(&record);
        changes_record_append(settled, &record);
    }
    *records = buffer_bytes(settled);
    return true;
}

static bool has_register(struct bytes records)
{
    struct reader reader = {.rest = records};

    for (struct changes_record record; changes_record_next(&reader, &record);) {
        struct shoal_page page = {.rest = shoal_view(record.entry.data, record.entry.size)};
        struct shoal_entry entry;

        if (shoal_page_next(&page, &entry) && shoal_entry_version(&entry) > 0)
            return true;
    }
    return false;
}

/* --- workers --- */

static void release(struct worker *worker)
{
    if (worker->diff)
        diff_fini(worker->diff);
    mem_free(worker->diff);
    *worker = (struct worker){.due_us = worker->due_us};
}

/* Goes on after a step of the worker's diff. `good` says whether that step has succeeded. */
static bool after_step(struct run *run, struct worker *worker, bool good)
{
    const struct diff *diff = worker->diff;
    const unsigned number = diff->number;

    if (!good) {
        release(worker);
        return run_restart_part(run, number);
    }
    if (!diff->ended)
        return true;
    run->manifest.parts[number] = diff->part;
    run->parts[number] =
        (struct run_part){PART_SAVED, diff->weight, MAX(diff->changed, run->parts[number].changed)};
    run_note_layer(run, &diff->writer.layer);
    if (run->unsaved_bytes >= PROGRESS_BYTES)
        run_save_progress(run);
    release(worker);
    return true;
}

static bool find_part(struct run *run, struct worker *worker)
{
    for (unsigned number = 0; number < PARTS && !worker->diff;) {
        if (run->parts[number].state != PART_WAITS) {
            number++;
            continue;
        }
        run->parts[number].state = PART_ASKED;
        worker->diff = mem_alloc(sizeof(*worker->diff));
        worker->diff->dir = run->dir;
        worker->diff->number = number;
        worker->diff->partitions = run->manifest.info.partitions;
        worker->diff->limited = run->limited;
        worker->diff->spans = run->cut.has_regions && cutting_settles(run);
        worker->diff->rechecks = run->rechecks;
        if (!after_step(run, worker, diff_begin(worker->diff, &run->manifest.parts[number])))
            return false;
    }
    return true;
}

static bool ask(struct run *run, struct worker *worker, unsigned tag)
{
    const struct backup_scope *scope = &run->manifest.info.scope;
    const unsigned grouped = run->manifest.info.grouped_count;
    const char *prefix = run->tool->arguments.prefix;
    const struct diff_question question =
        diff_ask(worker->diff, run->span_was_refused ? 1 : 1U << run->span_bits);
    struct shoal_options options = run->tool->arguments.options;
    CLEANUP(buffer_fini) struct buffer packed = {0};
    int r;

    options.set &= SHOAL_OPTION_CONSISTENCY | SHOAL_OPTION_R | SHOAL_OPTION_TIMEOUT_MS;
    worker->is_wide = cutting_fit_level(run, &options);
    pack_array(&packed, run->for_export ? 6 : 4 + (grouped > 0));
    pack_array(&packed, scope->bucket_count);
    for (unsigned i = 0; i < scope->bucket_count; i++)
        pack_bin(&packed, backup_name_bytes(&scope->buckets[i]));
    pack_bin(&packed, question.ranges);
    pack_bin(&packed, question.sums);
    pack_bool(&packed, worker->wants_large);
    if (grouped > 0 || run->for_export)
        pack_uint(&packed, grouped);
    if (run->for_export)
        pack_bin(&packed, bytes_of_string(prefix ? prefix : ""));
    r = shoal_submit(run->tool->shoal,
                     &(struct shoal_request){.method = SHOAL_CHANGES,
                                             .value = shoal_view(packed.data, packed.size),
                                             .options = options,
                                             .tag = tag},
                     NULL);
    worker->asking = true;
    return r == 0 || dir_fail(run->dir, "%s", shoal_outcome_text(r));
}

/* Whether the node reports the token's prefixes as they were at the start. If they differ, the
 * backup would claim buckets that the node has left out. */
static bool has_same_prefixes(const struct backup_scope *scope, struct bytes told)
{
    struct reader reader = {.rest = told};

    for (unsigned i = 0; i < scope->prefix_count; i++) {
        if (!bytes_equal(reader_bytes(&reader, reader_u8(&reader)),
                         backup_name_bytes(&scope->prefixes[i])))
            return false;
    }
    return reader.rest.size == 0;
}

static bool take_records(struct run *run, struct worker *worker, uint64_t last,
                         struct bytes records)
{
    CLEANUP(buffer_fini) struct buffer settled = {0};

    if (!settle_records(run, &records, &settled))
        return false;
    run->cut.has_met_register = run->cut.has_met_register || has_register(records);
    return after_step(run, worker, diff_take_records(worker->diff, last, records));
}

/* Comparisons span more partitions while the owners find them easy. If one ends early, the work on
 * its later partitions was in vain. */
static bool take_comparison(struct run *run, struct worker *worker, struct bytes differs,
                            uint64_t pause_ms)
{
    if (pause_ms >= BUSY_PAUSE_MS || differs.size < worker->diff->question.sums.size / 8)
        run->span_bits -= run->span_bits > 0;
    else if (worker->diff->question.span >> run->span_bits)
        run->span_bits += 1U << run->span_bits < CHANGES_SPAN_MAX;
    return after_step(run, worker, diff_take_comparison(worker->diff, differs));
}

static bool take_reply(struct run *run, struct worker *worker, const struct shoal_reply *reply)
{
    enum { DIFFERS, LAST, RECORDS, LARGE, PAUSE, PREFIXES, LAYOUT };
    struct wanted keys[] = {
        {.name = "differs", .type = PACKED_BIN},   {.name = "last", .type = PACKED_UINT},
        {.name = "records", .type = PACKED_BIN},   {.name = "large", .type = PACKED_BOOL},
        {.name = "pause_ms", .type = PACKED_UINT}, {.name = "prefixes", .type = PACKED_BIN},
        {.name = "layout", .type = PACKED_UINT}};
    struct shoal_bytes result = reply->result;

    worker->asking = false;
    if (retry_repeats(&run->patience, run->tool, reply, &worker->failing_us)) {
        worker->due_us = shoal_now_us() + RETRY_PAUSE_US;
        return true;
    }
    if (reply->failed && worker->is_wide && shoal_regions_of(reply).cause[0]) {
        cutting_lose(run, "other regions could not be reached");
        worker->failing_us = 0;
        return true;
    }
    if (reply->failed && worker->diff->question.span > 1 &&
        strcmp(reply->code, "bad_request") == 0) {
        run->span_was_refused = true;
        return true;
    }
    if (!run_check_reply(run, 0, reply))
        return false;
    if (!wanted_read(&result, keys, ARRAY_SIZE(keys)) ||
        !(keys[DIFFERS].found || keys[LAST].found || (keys[LARGE].found && !worker->wants_large)))
        return dir_fail(run->dir, "%s sent a malformed answer", reply->node);
    if (!has_same_prefixes(&run->manifest.info.scope, keys[PREFIXES].value.bytes)) {
        return dir_fail(run->dir, "the token has other buckets on %s than when the backup began",
                        reply->node);
    }
    cutting_check_layout(run, keys[LAYOUT].value.number);
    worker->due_us = shoal_now_us() + MIN(keys[PAUSE].value.number, PAUSE_MS_MAX) * 1000;
    worker->wants_large = keys[LARGE].value.number != 0;
    if (keys[DIFFERS].found)
        return take_comparison(run, worker, keys[DIFFERS].value.bytes, keys[PAUSE].value.number);
    if (!keys[LAST].found)
        return true;
    return take_records(run, worker, keys[LAST].value.number, keys[RECORDS].value.bytes);
}

/* Sends the requests that are due. `*ret_wait_ms` gets the time to wait for replies, or -1 when all
 * parts are saved. */
static bool start_workers(struct run *run, struct worker *workers, int *ret_wait_ms)
{
    bool large_asked = false;

    *ret_wait_ms = -1;
    for (unsigned i = 0; i < WORKERS; i++)
        large_asked |= workers[i].asking && workers[i].wants_large;
    for (struct worker *worker = workers; worker < workers + WORKERS; worker++) {
        const uint64_t now_us = shoal_now_us();
        uint64_t wait_ms = WAIT_MS_MAX;

        if (!find_part(run, worker))
            return false;
        if (!worker->diff)
            continue;
        if (!worker->asking && worker->due_us > now_us) {
            wait_ms = MIN((worker->due_us - now_us + 999) / 1000, wait_ms);
        } else if (!worker->asking && !(worker->wants_large && large_asked)) {
            large_asked |= worker->wants_large;
            if (!ask(run, worker, (unsigned)(worker - workers)))
                return false;
        }
        if (*ret_wait_ms < 0 || (int)wait_ms < *ret_wait_ms)
            *ret_wait_ms = (int)wait_ms;
    }
    return true;
}

static void show_progress(struct run *run, const struct worker *workers)
{
    uint64_t done = 0, keys = 0;

    for (unsigned i = 0; i < PARTS; i++) {
        if (run->parts[i].state == PART_SAVED) {
            done += part_last(0) >> 32;
            keys += run->manifest.parts[i].keys;
        }
    }
    for (unsigned i = 0; i < WORKERS; i++) {
        if (workers[i].diff) {
            done += (workers[i].diff->done & part_last(0)) >> 32;
            keys += workers[i].diff->part.keys;
        }
    }
    progress_show(&run->progress, done, keys, shoal_now_us());
}

/* Handles one reply. It looks before it waits, because a reply may have arrived during the get of a
 * register. */
static bool step(struct run *run, struct worker *workers, int wait_ms)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    int r = shoal_step(run->tool->shoal, 0);
    bool replied = r == 0 && shoal_next(run->tool->shoal, &reply);

    if (r == 0 && !replied) {
        r = shoal_step(run->tool->shoal, wait_ms);
        replied = r == 0 && shoal_next(run->tool->shoal, &reply);
    }
    if (r || interrupted())
        return dir_fail(run->dir, "%s", r ? shoal_outcome_text(r) : "interrupted");
    show_progress(run, workers);
    if (replied && !(reply.method == SHOAL_CUT ? cutting_take_reply(run, &reply)
                                               : take_reply(run, &workers[reply.tag], &reply)))
        return false;
    return cutting_keep_up(run);
}

bool run_ask(struct run *run)
{
    struct worker workers[WORKERS] = {0};
    bool good;
    int wait_ms;

    do {
        good =
            start_workers(run, workers, &wait_ms) && (wait_ms < 0 || step(run, workers, wait_ms));
    } while (good && wait_ms >= 0);
    for (unsigned i = 0; i < WORKERS; i++)
        release(&workers[i]);
    return good;
}
