/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/whole/cutting.h"

#include "proto/base/memory.h"
#include "proto/client/lib/reply.h"
#include "proto/tool/backup/run.h"
#include "proto/tool/backup/transactions.h"
#include "proto/tool/io/interrupt.h"
#include "proto/tool/io/wait.h"

enum {
    SECOND_US = 1000 * 1000,
    FETCH_EVERY_US = 200 * 1000,
    ASK_EVERY_US = 5 * SECOND_US, /* without a cut; else the nodes take this for an older tool */
    SHORT_WAIT_US = 10 * 1000,
    BEGIN_JITTER_US = 50 * 1000,
    LOOK_EVERY_US = 1000, /* for the answer to a fetch, while the tool sorts */
    WAIT_MS = 100,
    BACKLOG_BYTES = 32 << 10, /* a smaller answer has only the latest writes */
    REST_MS_MAX = 10 * 1000,
    /* Under load a step may fail by chance, so it is repeated even with --retry-seconds 0. */
    PATIENT_SECONDS_MIN = 2,
    UNREACHED_SECONDS_MAX = 10, /* nodes that have just started need a moment before they count */
};

static const char too_few_owners[] = "too few owners of registers have answered";
static const char busy[] = /* the number is the nodes' CUTS_PER_KIND */
    "the nodes were too busy, or had reached their limit of eight backups and exports at once";
static const char moved[] = "partitions have moved";
static const char lost[] =
    "too many nodes have restarted, partitions have moved, or writes have outrun the tool";

static_assert(BACKUP_BUCKETS_MAX == CUT_BUCKETS_MAX, "a request has all buckets");

/* --- requests --- */

/* The request points into `packed`. */
static struct shoal_request request_for(const struct run *run, enum cut_step step,
                                        struct buffer *packed)
{
    const struct backup_scope *scope = &run->manifest.info.scope;
    const struct shoal_options *given = &run->tool->arguments.options;
    struct cut_parameter parameter = {.step = step, .cursor = buffer_bytes(&run->cut.cursor)};
    struct bytes buckets[BACKUP_BUCKETS_MAX];

    for (unsigned i = 0; i < scope->bucket_count; i++)
        buckets[i] = backup_name_bytes(&scope->buckets[i]);
    if (step == CUT_FINISH)
        parameter.names = buffer_bytes(&run->cut.names);
    cut_request_pack(buckets, scope->bucket_count, &parameter, packed);
    return (struct shoal_request){
        .method = SHOAL_CUT,
        .value = shoal_view(packed->data, packed->size),
        .options = {.set = given->set & SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = given->timeout_ms}};
}

static int call(struct run *run, enum cut_step step, bool insists, struct shoal_reply *ret_reply)
{
    CLEANUP(buffer_fini) struct buffer packed = {0};
    const struct shoal_request request = request_for(run, step, &packed);

    return insists ? retry_call(&run->patience, run->tool, &request, ret_reply)
                   : shoal_call(run->tool->shoal, &request, ret_reply);
}

static void take_beginning(struct run *run, const struct cut_answer *answer)
{
    struct cutting *cut = &run->cut;

    cut->pauses += answer->state == CUT_KEPT || answer->paused_ms > 0;
    cut->longest_pause_ms = MAX(cut->longest_pause_ms, answer->paused_ms);
    if (answer->state != CUT_KEPT)
        return;
    cut->stage = CUTTING_KEPT;
    cut->is_cut_off = false;
    cut->layout = answer->layout;
    cut->reports =
        (struct reports){.dir = run->dir, .info = &run->manifest.info, .enough = answer->enough};
}

static bool take_answer(struct run *run, enum cut_step step, const struct shoal_reply *reply)
{
    struct cutting *cut = &run->cut;
    struct cut_answer answer;

    if (!cut_answer_decode(bytes_of(reply->result.data, reply->result.size), &answer))
        return dir_fail(run->dir, "%s sent a malformed answer", reply->node);
    cut->state = answer.state;
    cut->more = answer.more;
    cut->has_backlog = answer.more && answer.formers.size >= BACKLOG_BYTES;
    cut->rest_ms = MIN(answer.rest_ms, REST_MS_MAX);
    cut->used |= answer.used;
    cut->has_regions |= answer.regions > 1;
    cut->nodes_tell_of_some |= answer.registers;
    if (step == CUT_ASK) {
        cut->nodes_tell_of_none |= !answer.registers && answer.state == CUT_KEPT;
        cut->is_cut_off |= answer.regions > 1 && answer.state != CUT_KEPT;
    } else if (step == CUT_BEGIN) {
        take_beginning(run, &answer);
    } else if (answer.state == CUT_LOST) {
        cutting_lose(run, lost);
    }
    if (cut->stage != CUTTING_KEPT)
        return true;
    buffer_clear(&cut->cursor);
    buffer_append(&cut->cursor, answer.cursor.data, answer.cursor.size);
    return reports_add(&cut->reports, answer.formers);
}

/* A request that fails counts as CUT_UNREACHED, and misses nothing. */
static bool take_reply(struct run *run, enum cut_step step, const struct shoal_reply *reply)
{
    struct cutting *cut = &run->cut;

    cut->state = CUT_UNREACHED;
    cut->more = cut->has_backlog = false;
    cut->rest_ms = 0;
    cut->was_limited = reply->failed && reply_has_reason(reply, REASON_RATE_LIMIT);
    cut->is_old_node = reply->failed && strcmp(reply->code, "unknown_method") == 0;
    if (!reply->failed && !take_answer(run, step, reply))
        return false;
    cut->due_us = shoal_now_us();
    if (cut->stage != CUTTING_KEPT)
        cut->due_us += ASK_EVERY_US;
    else if (!cut->has_backlog)
        cut->due_us += cut->more ? SHORT_WAIT_US : FETCH_EVERY_US;
    return true;
}

bool cutting_take_reply(struct run *run, const struct shoal_reply *reply)
{
    const bool is_awaited = run->cut.is_fetching && reply->id == run->cut.fetch_id;

    run->cut.is_fetching &= !is_awaited;
    return !is_awaited || take_reply(run, CUT_FETCH, reply);
}

/* Outside the pass, no other request is under way. */
static bool look_for_reply(struct run *run, int wait_ms)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    int r;

    if (shoal_next(run->tool->shoal, &reply))
        return cutting_take_reply(run, &reply);
    r = shoal_step(run->tool->shoal, wait_ms);
    return r == 0 || dir_fail(run->dir, "%s", shoal_outcome_text(r));
}

/* The next request needs its cursor. */
static bool await_fetch(struct run *run)
{
    while (run->cut.is_fetching)
        if (!look_for_reply(run, WAIT_MS))
            return false;
    return true;
}

/* With `insists`, it repeats the request until a node answers, or else fails the run. */
static bool ask(struct run *run, enum cut_step step, bool insists)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    const int r = call(run, step, insists, &reply);

    if (r)
        return run_check_reply(run, r, &reply);
    return take_reply(run, step, &reply) &&
           (!insists || run->cut.is_old_node || run_check_reply(run, 0, &reply));
}

/* Learns whether the cluster has transactions, and the buckets have registers. */
static bool ask_about_cluster(struct run *run)
{
    struct cutting *cut = &run->cut;

    if (!ask(run, CUT_ASK, true))
        return false;
    if (cut->is_old_node && !cut->used)
        cut->used = may_use_transactions(&run->patience, run->tool);
    return true;
}

/* A cut that the nodes do not hear of again ends by itself. */
static void release(struct run *run)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    if (run->cut.cursor.size > 0)
        (void)call(run, CUT_END, false, &reply);
    buffer_fini(&run->cut.cursor);
}

void cutting_lose(struct run *run, const char *cause)
{
    if (run->cut.stage != CUTTING_KEPT)
        return;
    run->cut.stage = CUTTING_LOST;
    run->cut.doubt = cause;
    release(run);
}

void cutting_end(struct run *run)
{
    release(run);
    reports_fini(&run->cut.reports);
    buffer_fini(&run->cut.names);
    run->cut.name_count = 0;
}

static uint64_t patience_us(const struct run *run)
{
    return MAX(run->tool->arguments.retry_seconds, PATIENT_SECONDS_MIN) * SECOND_US;
}

static const char *cause_of_failure(const struct cutting *cut)
{
    if (cut->was_limited)
        return "the rate limit of its token has slowed it down";
    return cut->state == CUT_UNREACHED ? too_few_owners : busy;
}

/* --- levels --- */

/* How many owners in its region a read asks for. Returns 0 for a majority or more. */
static unsigned owners_read(const struct shoal_options *options)
{
    if (options->set & SHOAL_OPTION_CONSISTENCY) {
        if (options->consistency == SHOAL_CONSISTENCY_LOCAL_QUORUM ||
            options->consistency == SHOAL_CONSISTENCY_SLOPPY_QUORUM)
            return 0;
        if (options->consistency == SHOAL_CONSISTENCY_THREE)
            return 3;
        return options->consistency == SHOAL_CONSISTENCY_TWO ? 2 : 1;
    }
    if (!(options->set & SHOAL_OPTION_R) || options->r == SHOAL_QUORUM || options->r == SHOAL_ALL)
        return 0;
    return options->r > 0 ? (unsigned)options->r : 1;
}

static bool reads_most_regions(const struct shoal_options *options)
{
    return options->set & SHOAL_OPTION_CONSISTENCY &&
           (options->consistency == SHOAL_CONSISTENCY_QUORUM ||
            options->consistency == SHOAL_CONSISTENCY_EACH_QUORUM ||
            options->consistency == SHOAL_CONSISTENCY_ALL);
}

static bool reads_a_majority(const struct shoal_options *options, unsigned owner_count)
{
    const unsigned count = reads_most_regions(options) ? 0 : owners_read(options);

    return count == 0 || 2 * count > owner_count;
}

bool cutting_widens(const struct run *run)
{
    return run->cut.has_regions && !reads_most_regions(&run->tool->arguments.options);
}

bool cutting_fit_level(const struct run *run, struct shoal_options *options)
{
    if (run->cut.stage != CUTTING_KEPT || !cutting_widens(run))
        return false;
    options->set = (options->set & ~(uint32_t)SHOAL_OPTION_R) | SHOAL_OPTION_CONSISTENCY;
    options->consistency = SHOAL_CONSISTENCY_QUORUM;
    return true;
}

/* --- before the pass --- */

bool cutting_plan(struct run *run, bool may_cut)
{
    const struct shoal_options *options = &run->tool->arguments.options;
    struct cutting *cut = &run->cut;

    cut->stage = CUTTING_GIVEN_UP;
    cut->is_cut_off = false;
    if (!ask_about_cluster(run))
        return false;
    if (cut->is_old_node) {
        cut->doubt = "the nodes run a release before 1.0";
    } else if (!reads_a_majority(options, run->owner_count)) {
        cut->doubt = "it was read from less than a quorum";
    } else if (!cut->nodes_tell_of_some && !cut->has_met_register) {
        cut->stage = CUTTING_UNNEEDED;
        cut->doubt = cut->state == CUT_KEPT ? NULL : too_few_owners;
    } else if (may_cut) {
        cut->stage = CUTTING_PLANNED;
        cut->doubt = NULL;
    } else if (!cut->doubt) {
        cut->doubt = lost;
    }
    return true;
}

bool cutting_begin(struct run *run)
{
    struct cutting *cut = &run->cut;
    const uint64_t begun_us = shoal_now_us();
    uint64_t reached_us = begun_us;

    while (cut->stage == CUTTING_PLANNED) {
        uint64_t now_us;

        if (interrupted())
            return dir_fail(run->dir, "interrupted");
        if (!ask(run, CUT_BEGIN, false))
            return false;
        if (cut->stage == CUTTING_KEPT)
            break;
        now_us = shoal_now_us();
        reached_us = cut->state == CUT_UNREACHED ? reached_us : now_us;
        if (now_us >= begun_us + patience_us(run) ||
            now_us >= reached_us + (uint64_t)UNREACHED_SECONDS_MAX * SECOND_US) {
            cut->stage = CUTTING_GIVEN_UP;
            cut->doubt = cause_of_failure(cut);
            return ask_about_cluster(run);
        }
        /* Two backups that have missed together must not come back together. */
        wait_readable(-1, cut->rest_ms * 1000 + BEGIN_JITTER_US + now_us % BEGIN_JITTER_US);
    }
    return true;
}

/* --- during the pass --- */

/* The pass goes on during a fetch. */
bool cutting_keep_up(struct run *run)
{
    CLEANUP(buffer_fini) struct buffer packed = {0};
    struct cutting *cut = &run->cut;
    struct shoal_request request;
    int r;

    if (cut->is_fetching || cut->stage == CUTTING_DONE || shoal_now_us() < cut->due_us)
        return true;
    if (cut->stage != CUTTING_KEPT)
        return ask(run, CUT_ASK, false);
    request = request_for(run, CUT_FETCH, &packed);
    r = shoal_submit(run->tool->shoal, &request, &cut->fetch_id);
    cut->is_fetching = r == 0;
    return r == 0 || dir_fail(run->dir, "%s", shoal_outcome_text(r));
}

/* Reads may reach a partition's new owners before the loops of the cut hear of the move. */
void cutting_check_layout(struct run *run, uint64_t layout)
{
    if (layout != run->cut.layout)
        cutting_lose(run, moved);
}

/* If there is no cut now, another pass follows. */
bool cutting_settles(const struct run *run)
{
    const enum cutting_stage stage = run->cut.stage;

    return stage == CUTTING_PLANNED || stage == CUTTING_KEPT || stage == CUTTING_LOST;
}

bool cutting_postpone(struct run *run, const struct shoal_entry *listed)
{
    const struct bytes bucket = bytes_of(listed->bucket.data, listed->bucket.size);
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    const struct bytes name =
        register_name(bucket, bytes_of(listed->key.data, listed->key.size), room);

    if (!cut_name_is_valid(name))
        return dir_fail(run->dir, "a node sent a malformed key");
    return run->cut.stage != CUTTING_KEPT || reports_add_name(&run->cut.reports, name);
}

/* --- after the pass --- */

static void wait_for_owners(const struct cutting *cut)
{
    wait_readable(-1, cut->state == CUT_KEPT ? SHORT_WAIT_US : RETRY_PAUSE_US);
}

/* Takes all that the owners have stored up to now, and their reports of the collected names. */
static bool fetch_all(struct run *run)
{
    struct cutting *cut = &run->cut;

    if (!await_fetch(run))
        return false;
    for (uint64_t moved_us = shoal_now_us(); cut->stage == CUTTING_KEPT;) {
        if (interrupted())
            return dir_fail(run->dir, "interrupted");
        if (!ask(run, CUT_FINISH, false))
            return false;
        if (cut->state == CUT_COMPLETE)
            break;
        if (cut->state == CUT_KEPT && cut->more)
            moved_us = shoal_now_us();
        else if (shoal_now_us() >= moved_us + patience_us(run))
            cutting_lose(run, cause_of_failure(cut));
        else
            wait_for_owners(cut);
    }
    buffer_clear(&cut->names);
    cut->name_count = 0;
    return true;
}

static bool ask_by_name(void *context, struct bytes name)
{
    struct run *run = context;
    struct cutting *cut = &run->cut;

    cut_names_append(&cut->names, name);
    return (++cut->name_count < CUT_NAMES_MAX &&
            cut->names.size + 4 + REGISTER_NAME_SIZE_MAX <= CUT_NAMES_BYTES_MAX) ||
           fetch_all(run);
}

static bool keep_up(void *context)
{
    struct run *run = context;
    const uint64_t now_us = shoal_now_us();

    if (interrupted())
        return dir_fail(run->dir, "interrupted");
    if (now_us < run->cut.looked_us + LOOK_EVERY_US)
        return true;
    run->cut.looked_us = now_us;
    return cutting_keep_up(run) && (!run->cut.is_fetching || look_for_reply(run, 0));
}

static bool patch_part(struct run *run, unsigned number, typeof(reports_patch_open) *fill)
{
    const struct reports_helper helper = {ask_by_name, keep_up, run};
    CLEANUP(mem_freep) struct patch *patch = mem_alloc(sizeof(*patch));
    struct run_part *saved = &run->parts[number];
    bool good;

    if (!run_make_room_for_layer(run, number))
        return false;
    if (saved->state == PART_WAITS)
        return true;
    patch->dir = run->dir;
    patch->number = number;
    patch->part = run->manifest.parts[number];
    good = fill(&run->cut.reports, patch, &helper) && patch_finish(patch);
    patch_fini(patch);
    if (!good)
        return run_restart_part(run, number);
    run->manifest.parts[number] = patch->part;
    saved->weight = saved->weight + patch->added_weight - patch->hidden_weight;
    saved->changed = MAX(saved->changed, patch->keys);
    run_note_layer(run, &patch->writer.layer);
    return true;
}

static bool has_asked(const struct reports *reports)
{
    for (unsigned i = 0; i < PARTS; i++)
        if (reports->asked[i].size > 0)
            return true;
    return false;
}

/* Once the reports are closed, the cut is needed only for the registers that are asked by name. */
static bool patch_parts(struct run *run)
{
    struct cutting *cut = &run->cut;

    reports_close(&cut->reports);
    for (unsigned i = 0; i < PARTS; i++)
        if (!patch_part(run, i, reports_patch_open))
            return false;
    if (!await_fetch(run) || (cut->name_count > 0 && !fetch_all(run)))
        return false;
    if (cut->stage == CUTTING_LOST && has_asked(&cut->reports))
        return true;
    cut->stage = CUTTING_DONE;
    release(run);
    for (unsigned i = 0; i < PARTS; i++)
        if (!patch_part(run, i, reports_patch_asked))
            return false;
    cut->stage = cut->reports.lacks_answer ? CUTTING_LOST : CUTTING_DONE;
    cut->doubt = cut->reports.lacks_answer ? too_few_owners : NULL;
    return true;
}

bool cutting_finish(struct run *run)
{
    struct cutting *cut = &run->cut;

    if (!fetch_all(run) || (cut->stage == CUTTING_KEPT && !patch_parts(run)))
        return false;
    cutting_end(run);
    /* The first transactions may have come during the pass. */
    if (cut->doubt && cut->stage != CUTTING_LOST && !ask_about_cluster(run))
        return false;
    if (cut->stage == CUTTING_UNNEEDED &&
        (cut->has_met_register || (cut->doubt && cut->nodes_tell_of_some))) {
        cut->stage = CUTTING_LOST;
        cut->doubt = "the first registers have appeared";
    }
    return true;
}
