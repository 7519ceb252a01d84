/* SPDX-License-Identifier: Apache-2.0
 *
 * Gets the registers of one round, many at a time, and puts the results into the patch. */
#include "proto/client/lib/reply.h"
#include "proto/model/transaction_state.h"
#include "proto/tool/backup/run.h"
#include "proto/tool/io/interrupt.h"

enum {
    AT_ONCE_FIRST = 64, /* until the sizes of some values are known */
    AT_ONCE_MAX = 512,
    BYTES_AT_ONCE = 16 << 20,
    PATCH_BYTES_MAX = 8 << 20, /* a larger patch is applied before the next get */
    WAIT_MS = 100,
};

/* Each get's tag is the offset of its entry in `all`. */
struct batch {
    struct bytes all;
    struct reader unsent;
    unsigned under_way;
    /* Once a get has failed, the round sends no more. Each might take its whole timeout. */
    bool failed;
};

static unsigned at_once(const struct watch *watch)
{
    const uint64_t by_size = BYTES_AT_ONCE / MAX(watch->largest_value, UINT64_C(1));

    if (watch->patch.bytes > PATCH_BYTES_MAX)
        return 0;
    return (unsigned)MIN(MIN(AT_ONCE_FIRST + 4 * watch->counts.gets, (uint64_t)AT_ONCE_MAX),
                         MAX(by_size, UINT64_C(1)));
}

static bool send_next(struct run *run, struct batch *batch)
{
    struct shoal_register_request request = {.method = SHOAL_REGISTER_GET,
                                             .options.timeout_ms =
                                                 run->tool->arguments.options.timeout_ms,
                                             .tag = batch->all.size - batch->unsent.rest.size};
    struct bytes name, bucket, key;
    uint64_t version;
    int r;

    if (!guest_next(&batch->unsent, &name, &version) || !register_name_split(name, &bucket, &key))
        return dir_fail(run->dir, "the list of touched registers is damaged");
    if (batch->failed)
        return due_add(&run->watch.due, name, version);
    request.bucket = shoal_view(bucket.data, bucket.size);
    request.key = shoal_view(key.data, key.size);
    r = shoal_register_submit(run->tool->shoal, &request, NULL);
    batch->under_way++;
    return r == 0 || dir_fail(run->dir, "%s", shoal_outcome_text(r));
}

static bool take_reply(struct run *run, struct batch *batch, const struct shoal_reply *reply)
{
    struct reader entry = {
        .rest = bytes_of(batch->all.data + reply->tag, batch->all.size - reply->tag)};
    struct watch *watch = &run->watch;
    struct shoal_register found;
    struct bytes name;
    uint64_t version;
    const bool was_sent = guest_next(&entry, &name, &version);

    assert(was_sent && batch->under_way > 0);
    batch->under_way--;
    watch->counts.gets++;
    if (reply->failed) {
        watch->was_limited = reply_has_reason(reply, REASON_RATE_LIMIT);
        batch->failed = true;
        return due_add(&watch->due, name, version);
    }
    found = shoal_register_of(reply);
    watch->largest_value = MAX(watch->largest_value, (uint64_t)found.value.size);
    patch_add(&watch->patch, &run->manifest.info, name, found, version);
    return true;
}

/* It looks before it waits, because replies may have arrived while the watch asked. */
static bool take_replies(struct run *run, struct batch *batch)
{
    const unsigned before = batch->under_way;
    bool good = true;
    int r = 0;

    for (struct shoal_reply reply; good && shoal_next(run->tool->shoal, &reply);) {
        good = take_reply(run, batch, &reply);
        shoal_reply_fini(&reply);
    }
    if (good && before > 0 && batch->under_way == before)
        r = shoal_step(run->tool->shoal, WAIT_MS);
    if (r || interrupted())
        return dir_fail(run->dir, "%s", r ? shoal_outcome_text(r) : "interrupted");
    return good;
}

/* It waits for all replies, so that a later get of a register never overtakes an earlier one. */
static bool get_batch(struct run *run, struct batch *batch)
{
    while (batch->unsent.rest.size > 0 || batch->under_way > 0) {
        if (batch->under_way == 0 && at_once(&run->watch) == 0 && !run_apply_patch(run))
            return false;
        while (batch->unsent.rest.size > 0 && batch->under_way < at_once(&run->watch)) {
            if (!send_next(run, batch))
                return false;
        }
        if (!take_replies(run, batch) || !watch_keep_up(run))
            return false;
    }
    return true;
}

bool watch_get_due(struct run *run, bool *ret_failed)
{
    CLEANUP(due_round_fini) struct due_round round = {0};
    struct batch batch = {0};
    bool good = due_begin_round(&run->watch.due, &round);

    while (good && (good = due_round_next(&round, &batch.all)) && batch.all.size > 0) {
        batch.unsent = (struct reader){.rest = batch.all};
        good = get_batch(run, &batch);
    }
    *ret_failed = batch.failed;
    return good;
}
