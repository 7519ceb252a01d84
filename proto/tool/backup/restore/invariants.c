/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/restore/invariants.h"

#include "proto/base/memory.h"
#include "proto/tool/backup/restore/listing.h"
#include "proto/tool/backup/transactions.h"
#include "proto/tool/cli/progress.h"
#include "proto/tool/io/interrupt.h"
#include "proto/tool/io/terminal.h"

enum { PROGRESS_BITS = 20 };

/* A restore or an import from another cluster gives a register at least the Unix time in
 * microseconds as its version (register_import_floor). A cluster's own versions stay far below. */
static constexpr uint64_t IMPORTED_VERSION_MIN = UINT64_C(1) << 50;

/* --- comparing the registers, as --diff does --- */

struct example { /* Both are empty until there is one. */
    struct buffer bucket, key;
};

/* Registers that differ from the backup: one that the restore sets back, and one that it leaves. */
struct mix {
    struct example old, present;
    bool replaces;   /* The restore replaces or deletes a register, and does not only add some. */
    bool met_damage; /* The backup's files are damaged, so the examples may be wrong. */
};

/* The registers that the command selects, or all others in the buckets that the backup covers.
 * For a copy, the others are those of its own bucket. */
enum side { SELECTED, OTHERS };

struct comparison {
    struct import plan; /* It is the first member, for take_difference. */
    const struct invariants *invariants;
    enum side side;
    struct mix *mix;
    struct records records;
    /* It only remembers the backup's registers, and some buckets: for SELECTED those that have a
     * key in the backup, and for OTHERS those that have a register in the cluster. */
    struct sweep sweep;
    struct key_set saved_buckets; /* For OTHERS: the buckets that have a key in the backup. */
};

static bool has_old(const struct mix *mix)
{
    return mix->old.key.size > 0;
}

static bool is_mixed(const struct mix *mix)
{
    return has_old(mix) && mix->present.key.size > 0;
}

/* A copy under a new name belongs with no other bucket, but can be mixed in itself. */
static bool is_copy(const struct invariants *invariants)
{
    const struct arguments *arguments = &invariants->import->tool->arguments;

    return arguments->as && strcmp(arguments->as, arguments->bucket) != 0;
}

/* Whether the restore only adds registers to a cluster other than the backup's. A bucket without
 * registers then awaits its own restore. Elsewhere, a transaction may have emptied it. */
static bool fills_new_cluster(const struct invariants *invariants, const struct mix *mix)
{
    return !invariants->import->same_cluster && !mix->replaces && !is_copy(invariants);
}

static bool is_imported(const struct shoal_entry *entry)
{
    return shoal_entry_version(entry) >= IMPORTED_VERSION_MIN;
}

/* Such a cluster may have buckets of its own, for example with a lock. If it has never had a
 * transaction, none connects their registers with the restored ones. */
static bool is_unrelated(const struct comparison *comparison, const struct shoal_entry *entry)
{
    return comparison->side == OTHERS && !comparison->invariants->has_transactions &&
           fills_new_cluster(comparison->invariants, comparison->mix) && !is_imported(entry) &&
           !comparison->saved_buckets.overflowed &&
           !key_set_has(&comparison->saved_buckets, entry->bucket, shoal_view(NULL, 0));
}

static bool is_on_side(const struct comparison *comparison, struct shoal_bytes bucket,
                       struct shoal_bytes key)
{
    const struct export_key names = {.bucket = bucket, .key = key};

    if (is_copy(comparison->invariants) &&
        !selection_has_bucket(&comparison->sweep.selection, &names))
        return false;
    return selection_has_key(&comparison->sweep.selection, &names) ==
           (comparison->side == SELECTED);
}

static bool is_set_back(const struct comparison *comparison, struct shoal_bytes bucket,
                        enum import_change change)
{
    const enum import_mode mode = comparison->invariants->import->mode;
    const struct sweep *sweep = &comparison->sweep;

    if (comparison->side == OTHERS)
        return false;
    if (change == IMPORT_DELETES)
        return mode == IMPORT_EXACT &&
               (sweep_has_bucket(sweep, bucket) || sweep_is_of_everything(sweep));
    return change == IMPORT_ADDS || mode != IMPORT_ABSENT;
}

static void note_difference(const struct comparison *comparison, struct shoal_bytes bucket,
                            struct shoal_bytes key, enum import_change change)
{
    struct mix *mix = comparison->mix;
    const bool is_old = is_set_back(comparison, bucket, change);
    struct example *example = is_old ? &mix->old : &mix->present;

    mix->replaces |= is_old && change != IMPORT_ADDS;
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
    CLEANUP(mem_freep) struct export_key *key = record->key;

    if (!record_has_content(record))
        return;
    if (comparison->side == OTHERS)
        (void)key_set_add(&comparison->saved_buckets, key->bucket, shoal_view(NULL, 0));
    if (!is_on_side(comparison, key->bucket, key->key))
        return;
    if (is_copy(comparison->invariants))
        key->bucket = comparison->sweep.selection.target;
    if (comparison->side == SELECTED)
        sweep_note_bucket(&comparison->sweep, key->bucket);
    else if (fills_new_cluster(comparison->invariants, comparison->mix) &&
             !sweep_has_bucket(&comparison->sweep, key->bucket))
        return;
    if (key->version == 0)
        return;
    sweep_note_key(&comparison->sweep, key);
    import_key(&comparison->plan, TAKE(key));
}

/* Buckets without registers can only gain some, so there the first one tells all. */
static bool is_settled(const struct comparison *comparison)
{
    return comparison->side == SELECTED && comparison->invariants->is_postponed
               ? has_old(comparison->mix)
               : is_mixed(comparison->mix);
}

/* On failure, this prints the cause and returns false. */
static bool compare_saved(struct comparison *comparison)
{
    struct import *plan = &comparison->plan;
    struct backup_record record;
    struct progress progress;
    uint64_t count = 0;

    if (!records_open_preview(&comparison->records, comparison->invariants->dir,
                              comparison->sweep.backup))
        return false;
    progress_begin(&progress, "checking", 1 << PROGRESS_BITS, shoal_now_us());
    progress.quiet = plan->tool->arguments.json || !progress.terminal;
    while (!plan->stopped && !interrupted() && !is_settled(comparison) &&
           records_next(&comparison->records, &record)) {
        const uint64_t now_us = shoal_now_us();

        take_record(comparison, &record);
        import_keep_up(plan, now_us);
        progress_show(&progress, record.position >> (64 - PROGRESS_BITS), ++count, now_us);
    }
    import_finish(plan);
    progress_end(&progress, count, shoal_now_us());
    return !plan->stopped && !interrupted() && !comparison->records.stopped;
}

static struct listing list_registers(const struct invariants *invariants, enum side side)
{
    return (struct listing){.tool = invariants->import->tool,
                            .bucket = side == SELECTED || is_copy(invariants)
                                          ? invariants->sweep->selection.target
                                          : shoal_view(NULL, 0),
                            .registers = true};
}

/* Finds the next register that has a value, in the named bucket or one that the backup covers. */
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
    CLEANUP(listing_fini)
    struct listing listing = list_registers(comparison->invariants, comparison->side);
    struct shoal_entry entry;

    positions_rewind(&sweep->saved);
    while (!is_mixed(comparison->mix) && next_register(&listing, sweep, &entry)) {
        const struct shoal_bytes saved_bucket =
            is_copy(comparison->invariants) ? sweep->selection.bucket : entry.bucket;

        if (is_on_side(comparison, saved_bucket, entry.key) && !is_unrelated(comparison, &entry) &&
            sweep_is_new(sweep, &entry, true))
            note_difference(comparison, entry.bucket, entry.key, IMPORT_DELETES);
    }
    return sweep_may_go_on(sweep) &&
           (has_old(comparison->mix) ? is_complete(&listing) : !listing.failed);
}

static bool compare_selected(struct comparison *comparison)
{
    const struct invariants *invariants = comparison->invariants;

    if (!compare_saved(comparison))
        return false;
    if (invariants->is_postponed)
        return true;
    comparison->mix->met_damage = comparison->records.met_damage;
    /* Without --exact, new registers matter only beside an old one. Damage stops all deletes. */
    return comparison->mix->met_damage ||
           (!has_old(comparison->mix) && invariants->import->mode != IMPORT_EXACT) ||
           compare_new(comparison);
}

static bool compare_others(struct comparison *comparison)
{
    if (fills_new_cluster(comparison->invariants, comparison->mix)) {
        CLEANUP(listing_fini)
        struct listing listing = list_registers(comparison->invariants, OTHERS);
        bool has_any = false;

        for (struct shoal_entry entry; next_register(&listing, &comparison->sweep, &entry);) {
            sweep_note_bucket(&comparison->sweep, entry.bucket);
            has_any = true;
        }
        if (!has_any || !is_complete(&listing))
            return is_complete(&listing);
    }
    if (!compare_saved(comparison))
        return false;
    comparison->mix->met_damage = comparison->records.met_damage;
    return comparison->mix->met_damage || compare_new(comparison);
}

/* Ends as soon as it has found a mix. On failure, it prints the cause and returns false. */
static bool compare(const struct invariants *invariants, enum side side, struct mix *mix)
{
    const struct import *import = invariants->import;
    CLEANUP(mem_freep) struct comparison *comparison = mem_alloc(sizeof(*comparison));
    bool good;

    comparison->invariants = invariants;
    comparison->side = side;
    comparison->mix = mix;
    comparison->plan.tool = import->tool;
    comparison->plan.mode = IMPORT_EXACT;
    comparison->plan.plans = true;
    comparison->plan.same_cluster = import->same_cluster;
    comparison->plan.on_change = take_difference;
    comparison->saved_buckets.bytes_max = invariants->sweep->buckets.bytes_max;
    good = sweep_init(&comparison->sweep, import->tool, invariants->sweep->backup,
                      invariants->sweep->selection) &&
           (side == SELECTED ? compare_selected(comparison) : compare_others(comparison));
    records_fini(&comparison->records);
    sweep_fini(&comparison->sweep);
    key_set_fini(&comparison->saved_buckets);
    import_fini(&comparison->plan);
    return good;
}

/* --- the decision --- */

enum verdict { NO_MIX, MIXED, LACKS_BUCKETS, OTHER_BACKUPS, DAMAGED, FAILED };

static bool backup_lacks_buckets(const struct invariants *invariants)
{
    const struct backup_scope *scope = &invariants->sweep->backup->scope;

    return scope->bucket_count + scope->prefix_count > 0;
}

static bool lacks_buckets(const struct invariants *invariants)
{
    return backup_lacks_buckets(invariants) || invariants->token_is_limited;
}

/* Whether a bucket that the backup does not cover may have registers from another backup. */
static bool may_have_imported_others(const struct invariants *invariants)
{
    CLEANUP(listing_fini) struct listing listing = list_registers(invariants, OTHERS);
    struct shoal_entry entry;

    while (listing_next_page(&listing)) {
        for (bool deleted; listing_next(&listing, &entry, &deleted);) {
            if (!deleted && is_imported(&entry) &&
                !backup_covers(invariants->sweep->backup, entry.bucket))
                return true;
        }
    }
    return !is_complete(&listing);
}

/* Whether the buckets that cannot be compared may have registers that belong with the backup's. */
static bool may_hide_mix(const struct invariants *invariants, const struct mix *mix)
{
    if (is_copy(invariants) || !lacks_buckets(invariants))
        return false;
    return invariants->has_transactions || !fills_new_cluster(invariants, mix) ||
           invariants->token_is_limited || may_have_imported_others(invariants);
}

static bool leaves_out_keys(const struct invariants *invariants)
{
    const struct selection *selection = &invariants->sweep->selection;

    return (is_copy(invariants) ? selection->prefix : selection->bucket).size > 0;
}

static enum verdict judge(const struct invariants *invariants, struct mix *mix)
{
    bool good = compare(invariants, SELECTED, mix);

    if (good && !has_old(mix))
        return NO_MIX;
    if (good && !is_mixed(mix) && !mix->met_damage) {
        /* No comparison would notice a bucket that another backup leaves without registers. */
        if (invariants->choice_varies && fills_new_cluster(invariants, mix))
            return OTHER_BACKUPS;
        if (may_hide_mix(invariants, mix))
            return LACKS_BUCKETS;
        if (leaves_out_keys(invariants))
            good = compare(invariants, OTHERS, mix);
    }
    if (mix->met_damage)
        return DAMAGED;
    if (is_mixed(mix))
        return MIXED;
    return good ? NO_MIX : FAILED;
}

static void print_example(const struct example *example, const char *code, const char *message)
{
    import_complain_of(shoal_view(example->bucket.data, example->bucket.size),
                       shoal_view(example->key.data, example->key.size), code, message);
}

static void print_cause(const struct invariants *invariants, enum verdict verdict,
                        const struct mix *mix)
{
    const char *why = invariants->has_transactions
                          ? "this cluster uses transactions"
                          : "the backup's cluster may have used transactions";

    if (verdict == MIXED) {
        tool_complain("%s, and the restore would mix old and present registers, such as these:",
                      why);
        print_example(&mix->old, "old", "it would be set back to the backup");
        print_example(&mix->present, "present", "it differs from the backup, and would stay so");
        return;
    }
    tool_complain("%s, and the restore cannot tell whether it would mix old and present registers, "
                  "because %s",
                  why,
                  verdict == FAILED          ? "the comparison has failed"
                  : verdict == OTHER_BACKUPS ? "other buckets would come from another backup"
                  : verdict == DAMAGED       ? "the backup is damaged and cannot be compared"
                  : backup_lacks_buckets(invariants) ? "the backup has only some buckets"
                                                     : "the token is only for some buckets");
}

/* Only an exact restore of everything is sure to leave no present register. */
static const char *remedy_for(const struct invariants *invariants, enum verdict verdict)
{
    const struct arguments *arguments = &invariants->import->tool->arguments;

    if (verdict == FAILED)
        return "try again";
    if (verdict == DAMAGED)
        return "choose a backup that 'shoal backups --verify' finds intact";
    if (verdict == OTHER_BACKUPS)
        return "restore all buckets from one backup, which you name with --at NUMBER";
    if (is_copy(invariants))
        return "give --as a new name, or replace that bucket's keys with --exact and without "
               "--prefix";
    if (lacks_buckets(invariants))
        return "set ALL buckets back with --exact, from a backup of everything and with a token "
               "for all buckets";
    if (arguments->prefix)
        return "set ALL buckets back with --exact and without --bucket and --prefix";
    return arguments->bucket ? "set ALL buckets back with --exact and without --bucket"
                             : "set ALL buckets back with --exact";
}

static bool refuses_mix(const struct invariants *invariants)
{
    const bool plans = invariants->import->plans;
    struct mix mix = {0};
    const enum verdict verdict = judge(invariants, &mix);

    if (verdict != NO_MIX && !interrupted()) {
        print_cause(invariants, verdict, &mix);
        tool_complain("%s; if you use no transactions, or none connects the restored registers "
                      "with the others, give --mix-registers; otherwise %s",
                      plans                      ? "warning: it would be refused"
                      : invariants->is_postponed ? "no register was changed"
                                                 : "nothing was changed",
                      remedy_for(invariants, verdict));
    }
    buffer_fini(&mix.old.bucket);
    buffer_fini(&mix.old.key);
    buffer_fini(&mix.present.bucket);
    buffer_fini(&mix.present.key);
    return verdict != NO_MIX && !plans;
}

static bool may_have_registers(const struct invariants *invariants)
{
    CLEANUP(listing_fini) struct listing listing = list_registers(invariants, SELECTED);
    struct shoal_entry entry;

    return next_register(&listing, invariants->sweep, &entry) || !is_complete(&listing);
}

bool invariants_allow(struct invariants *invariants)
{
    const struct tool *tool = invariants->import->tool;
    const struct arguments *arguments = &tool->arguments;
    json_auto_t *hello = NULL;
    bool is_whole;

    if (arguments->diff || arguments->mix_registers)
        return true;
    hello = retry_ask_hello(&(struct patience){0}, tool);
    if (!hello)
        return false;
    invariants->token_is_limited =
        json_array_size(json_object_get(json_object_get(hello, "client"), "buckets")) > 0;
    is_whole =
        is_copy(invariants) ? !arguments->prefix : !arguments->bucket && !lacks_buckets(invariants);
    if (is_whole && arguments->exact)
        return true;
    invariants->has_transactions = may_use_transactions(&(struct patience){0}, tool);
    if (!invariants->has_transactions && invariants->import->same_cluster)
        return true;
    if (may_have_registers(invariants))
        return !refuses_mix(invariants);
    invariants->is_postponed = !is_whole && !is_copy(invariants);
    return true;
}

bool invariants_allow_register(struct invariants *invariants)
{
    bool refuses;

    if (!invariants->is_postponed)
        return true;
    import_finish(invariants->import); /* The comparison uses the same connections. */
    if (terminal_is(stderr))
        terminal_erase_line();
    refuses = invariants->import->stopped || refuses_mix(invariants);
    invariants->is_postponed = false;
    return !refuses;
}
