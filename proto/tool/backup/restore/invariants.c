/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/restore/invariants.h"

#include "proto/base/memory.h"
#include "proto/tool/backup/restore/listing.h"
#include "proto/tool/backup/transactions.h"
#include "proto/tool/cli/progress.h"

enum { PROGRESS_BITS = 20 };

/* --- comparing the registers, as --diff does --- */

struct example { /* Both are empty until there is one. */
    struct buffer bucket, key;
};

/* Registers that differ from the backup: one that the restore sets back, and one that it leaves. */
struct mix {
    struct example old, present;
};

struct comparison {
    struct import plan; /* It is the first member, for take_difference. */
    struct mix *mix;
    enum import_mode mode; /* that of the restore */
    struct records records;
    struct sweep sweep; /* It only remembers the backup's registers and buckets. */
};

static bool is_mixed(const struct mix *mix)
{
    return mix->old.key.size > 0 && mix->present.key.size > 0;
}

static bool is_set_back(const struct comparison *comparison, struct shoal_bytes bucket,
                        struct shoal_bytes key, enum import_change change)
{
    if (!selection_has_name(&comparison->sweep.selection, key))
        return false;
    if (change == IMPORT_DELETES)
        return comparison->mode == IMPORT_EXACT && sweep_has_bucket(&comparison->sweep, bucket);
    return change == IMPORT_ADDS || comparison->mode != IMPORT_ABSENT;
}

static void note_difference(const struct comparison *comparison, struct shoal_bytes bucket,
                            struct shoal_bytes key, enum import_change change)
{
    struct mix *mix = comparison->mix;
    struct example *example =
        is_set_back(comparison, bucket, key, change) ? &mix->old : &mix->present;

    if (example->key.size > 0)
        return;
    buffer_append(&example->bucket, bucket.data, bucket.size);
    buffer_append(&example->key, key.data, key.size);
}

static void take_difference(const struct import *plan, const struct export_key *key,
                            enum import_change change)
{
    note_difference((const struct comparison *)plan, key->bucket, key->key, change);
}

/* Takes ownership of the record's key. */
static void take_record(struct comparison *comparison, const struct backup_record *record)
{
    const struct selection *selection = &comparison->sweep.selection;
    CLEANUP(mem_freep) struct export_key *key = record->key;

    if (!record_has_content(record) || !selection_has_bucket(selection, key))
        return;
    if (selection->target.size > 0)
        key->bucket = selection->target;
    if (selection_has_name(selection, key->key))
        sweep_note_bucket(&comparison->sweep, key->bucket);
    if (key->version == 0)
        return;
    sweep_note_key(&comparison->sweep, key);
    import_key(&comparison->plan, TAKE(key));
}

/* On failure, this prints the cause and returns false. */
static bool compare_saved(struct comparison *comparison)
{
    struct import *plan = &comparison->plan;
    struct backup_record record;
    struct progress progress;
    uint64_t count = 0;

    progress_begin(&progress, "checking", 1 << PROGRESS_BITS, shoal_now_us());
    progress.quiet = plan->tool->arguments.json || !progress.terminal;
    while (!plan->stopped && !is_mixed(comparison->mix) &&
           records_next(&comparison->records, &record)) {
        const uint64_t now_us = shoal_now_us();

        take_record(comparison, &record);
        import_keep_up(plan, now_us);
        progress_show(&progress, record.position >> (64 - PROGRESS_BITS), ++count, now_us);
    }
    import_finish(plan);
    progress_end(&progress, count, shoal_now_us());
    return !plan->stopped && !comparison->records.stopped;
}

static struct listing list_registers(const struct tool *tool, const struct sweep *sweep)
{
    return (struct listing){.tool = tool, .bucket = sweep->selection.target, .registers = true};
}

/* Finds the next register that has a value, in a bucket that is restored. */
static bool next_register(struct listing *listing, const struct sweep *sweep,
                          struct shoal_entry *ret_entry)
{
    do {
        for (bool deleted; listing_next(listing, ret_entry, &deleted);) {
            if (!deleted &&
                (listing->bucket.size > 0 || backup_covers(sweep->backup, ret_entry->bucket)))
                return true;
        }
    } while (listing_next_page(listing));
    return false;
}

static bool is_complete(const struct listing *listing)
{
    return !listing->failed && !listing->patience.incomplete;
}

/* On failure, this prints the cause and returns false. */
static bool compare_new(struct comparison *comparison)
{
    struct sweep *sweep = &comparison->sweep;
    CLEANUP(listing_fini) struct listing listing = list_registers(comparison->plan.tool, sweep);
    struct shoal_entry entry;

    positions_rewind(&sweep->saved);
    while (!is_mixed(comparison->mix) && next_register(&listing, sweep, &entry)) {
        if (sweep_is_new(sweep, &entry, true))
            note_difference(comparison, entry.bucket, entry.key, IMPORT_DELETES);
    }
    return sweep_may_go_on(sweep) && is_complete(&listing);
}

/* Ends as soon as it has found a mix. On failure, it prints the cause and returns false. */
static bool compare(const struct import *import, const struct sweep *sweep, struct backup_dir *dir,
                    struct mix *mix)
{
    CLEANUP(mem_freep) struct comparison *comparison = mem_alloc(sizeof(*comparison));
    bool good;

    comparison->mix = mix;
    comparison->mode = import->mode;
    comparison->plan.tool = import->tool;
    comparison->plan.mode = IMPORT_EXACT;
    comparison->plan.plans = true;
    comparison->plan.same_cluster = import->same_cluster;
    comparison->plan.on_change = take_difference;
    good = sweep_init(&comparison->sweep, import->tool, sweep->backup, sweep->selection) &&
           records_open_preview(&comparison->records, dir, sweep->backup) &&
           compare_saved(comparison);
    /* Without --exact, new registers matter only beside an old one. */
    if (good && (mix->old.key.size > 0 || import->mode == IMPORT_EXACT))
        good = compare_new(comparison);
    records_fini(&comparison->records);
    sweep_fini(&comparison->sweep);
    import_fini(&comparison->plan);
    return good;
}

/* --- the decision --- */

/* Whether the restore could leave a register that differs from the backup. This is much cheaper
 * than the comparison, and spares it when the buckets are empty. */
static bool may_leave_registers(const struct import *import, const struct sweep *sweep)
{
    const struct selection *selection = &sweep->selection;
    CLEANUP(listing_fini) struct listing listing = list_registers(import->tool, sweep);
    struct shoal_entry entry;

    if (import->mode == IMPORT_EXACT && selection->prefix.size == 0 &&
        (selection->bucket.size > 0 || sweep_is_of_everything(sweep)))
        return false;
    return next_register(&listing, sweep, &entry) || !is_complete(&listing);
}

static void print_example(const struct example *example, const char *code, const char *message)
{
    import_complain_of(shoal_view(example->bucket.data, example->bucket.size),
                       shoal_view(example->key.data, example->key.size), code, message);
}

static void print_mix(const struct import *import, const struct mix *mix)
{
    const struct arguments *arguments = &import->tool->arguments;
    const char *remedy = "set all registers back with --exact";

    if (arguments->prefix)
        remedy = "set the whole bucket back with --exact and without --prefix";
    else if (arguments->exact)
        remedy = "first empty the buckets that were empty in the backup";
    tool_complain("%sthis cluster uses transactions, and the restore would mix old and present "
                  "registers, such as these:",
                  import->plans ? "warning: " : "");
    print_example(&mix->old, "old", "it would be set back to the backup");
    print_example(&mix->present, "present", "it has changed since the backup, and would stay");
    tool_complain("%s; %s, or give --mix-registers if no transaction connects the two kinds",
                  import->plans ? "it would be refused" : "nothing was changed", remedy);
}

static bool refuses_mix(const struct import *import, const struct sweep *sweep,
                        struct backup_dir *dir)
{
    struct mix mix = {0};
    const bool is_known = compare(import, sweep, dir, &mix), mixed = is_mixed(&mix);

    if (mixed) {
        print_mix(import, &mix);
    } else if (!is_known) {
        tool_complain("%s, because the restore cannot tell whether it would mix old and present "
                      "registers of transactions; try again, or accept that with --mix-registers",
                      import->plans ? "warning: it would be refused" : "nothing was changed");
    }
    buffer_fini(&mix.old.bucket);
    buffer_fini(&mix.old.key);
    buffer_fini(&mix.present.bucket);
    buffer_fini(&mix.present.key);
    return (mixed || !is_known) && !import->plans;
}

bool invariants_allow(const struct import *import, const struct sweep *sweep,
                      struct backup_dir *dir)
{
    const struct arguments *arguments = &import->tool->arguments;
    const bool is_partial = !sweep_is_of_everything(sweep);

    if (arguments->diff || (arguments->exact && !is_partial) ||
        !may_use_transactions(&(struct patience){0}, import->tool))
        return true;
    if (is_partial) {
        tool_complain("warning: this cluster uses transactions, and only some of its %s are "
                      "restored; a transaction that also changed others is then torn",
                      arguments->prefix ? "keys" : "buckets");
    }
    return arguments->mix_registers || !may_leave_registers(import, sweep) ||
           !refuses_mix(import, sweep, dir);
}
