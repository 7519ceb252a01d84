/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/whole/watch.h"

#include "proto/client/lib/reply.h"
#include "proto/model/transaction_state.h"
#include "proto/tool/backup/run.h"
#include "proto/tool/backup/whole/answer.h"
#include "proto/tool/io/interrupt.h"
#include "proto/tool/io/wait.h"

enum {
    ASK_EVERY_US = 1000 * 1000,
    UNUSED_ASK_EVERY_US = 5 * 1000 * 1000, /* while the cluster has no transactions */
    BEGIN_SECONDS_MAX = 10,
};

/* --- asking --- */

static bool take_answer(struct run *run, const struct shoal_reply *reply)
{
    struct watch *watch = &run->watch;
    struct touched_answer answer;
    struct bytes name;
    uint64_t version;

    if (!touched_answer_decode(reply->result, &answer))
        return dir_fail(run->dir, "%s sent a malformed answer", reply->node);
    for (struct reader reader = {.rest = answer.registers}; guest_next(&reader, &name, &version);) {
        if (!due_add(&watch->due, name, version))
            return false;
    }
    watch->used |= answer.used;
    if (watch->cursor.size == 0)
        watch->wide = watch->used && answer.regions > 1;
    watch->state = answer.state;
    watch->more = answer.more;
    watch->hold_ms = answer.hold_ms;
    watch->rest_ms = answer.rest_ms;
    buffer_clear(&watch->cursor);
    buffer_append(&watch->cursor, answer.cursor.data, answer.cursor.size);
    return true;
}

static bool ask(struct run *run, enum touched_hold hold, bool insists)
{
    struct watch *watch = &run->watch;
    const bool was_lost = watch->asked_us != 0 && watch->state == TOUCHED_LOST;
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    CLEANUP(buffer_fini) struct buffer packed = {0};
    struct shoal_request request =
        touched_request(&run->manifest.info.scope, buffer_bytes(&watch->cursor), hold, &packed);
    int r;

    request.options.set = run->tool->arguments.options.set & SHOAL_OPTION_TIMEOUT_MS;
    request.options.timeout_ms = run->tool->arguments.options.timeout_ms;
    r = insists ? retry_call(&run->patience, run->tool, &request, &reply)
                : shoal_call(run->tool->shoal, &request, &reply);
    watch->asked_us = shoal_now_us();
    watch->state = watch->cursor.size > 0 ? TOUCHED_UNREACHED : TOUCHED_LOST;
    watch->more = false;
    if (r == 0 && reply.failed)
        watch->was_limited = reply_has_reason(&reply, REASON_RATE_LIMIT);
    if (r == 0 && !reply.failed && !take_answer(run, &reply))
        return false;
    if (was_lost) /* the answer may have begun a new watch, which the pass knows nothing of */
        watch->state = TOUCHED_LOST;
    return !insists || run_check_reply(run, r, &reply);
}

bool watch_ask(struct run *run, enum touched_hold hold)
{
    return ask(run, hold, false);
}

bool watch_ask_patiently(struct run *run)
{
    return ask(run, TOUCHED_NO_HOLD, true);
}

/* --- during the pass --- */

static void forget(struct run *run)
{
    struct watch *watch = &run->watch;

    watch_fini(watch);
    *watch =
        (struct watch){.used = watch->used, .due.spilled.dir = run->dir, .counts = watch->counts};
}

/* Nodes that have just started need a moment before they count. */
bool watch_begin(struct run *run)
{
    const uint64_t seconds = MIN(run->tool->arguments.retry_seconds, (uint64_t)BEGIN_SECONDS_MAX);
    const uint64_t until_us = shoal_now_us() + seconds * 1000000;
    struct watch *watch = &run->watch;

    for (;; wait_readable(-1, RETRY_PAUSE_US)) {
        forget(run);
        if (!watch_ask_patiently(run))
            return false;
        if (watch->state <= TOUCHED_BUSY || !watch->used)
            return true;
        if (shoal_now_us() >= until_us || interrupted())
            break;
    }
    watch->wide = false;
    watch->was_denied = true;
    watch->doubt = "too few owners of registers have answered";
    return true;
}

bool watch_keep_up(struct run *run)
{
    const struct watch *watch = &run->watch;
    const uint64_t due_us = watch->asked_us + (watch->used ? ASK_EVERY_US : UNUSED_ASK_EVERY_US);

    /* A lost watch goes on asking, or the nodes would take this for a tool without watches. */
    if (watch->cursor.size == 0 || (!watch->more && shoal_now_us() < due_us))
        return true;
    return watch_ask(run, TOUCHED_NO_HOLD);
}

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

static bool reads_a_majority(const struct shoal_options *options, unsigned owner_count)
{
    const unsigned count = owners_read(options);

    return count == 0 || 2 * count > owner_count;
}

static bool reads_most_regions(const struct shoal_options *options)
{
    return options->set & SHOAL_OPTION_CONSISTENCY &&
           (options->consistency == SHOAL_CONSISTENCY_QUORUM ||
            options->consistency == SHOAL_CONSISTENCY_EACH_QUORUM ||
            options->consistency == SHOAL_CONSISTENCY_ALL);
}

void watch_fit_level(struct run *run, struct shoal_options *options)
{
    if (reads_most_regions(options))
        return;
    if (!reads_a_majority(options, run->owner_count)) {
        if (!run->watch.doubt)
            run->watch.doubt = "it was read from less than a quorum";
    } else if (run->watch.wide) {
        options->set = (options->set & ~(uint32_t)SHOAL_OPTION_R) | SHOAL_OPTION_CONSISTENCY;
        options->consistency = SHOAL_CONSISTENCY_QUORUM;
    }
}

bool watch_postpone(struct run *run, const struct shoal_entry *listed)
{
    uint8_t room[REGISTER_NAME_SIZE_MAX];

    return due_add(&run->watch.due,
                   register_name(bytes_of(listed->bucket.data, listed->bucket.size),
                                 bytes_of(listed->key.data, listed->key.size), room),
                   shoal_entry_version(listed));
}

void watch_fini(struct watch *watch)
{
    due_clear(&watch->due);
    patch_clear(&watch->patch);
    buffer_fini(&watch->cursor);
}
