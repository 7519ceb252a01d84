/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores a key in one put with `whole`. The node reads the key, compares it, and writes all parts
 * or none (deploy/manual/reference/client-protocol.md, "Whole keys"). So the request can be sent
 * any number of times.
 */
#include "proto/client/lib/answers/wanted.h"
#include "proto/tool/backup/import/job.h"
#include "proto/tool/io/wait.h"
#include "proto/wire/rpc_whole.h"

static_assert((int)SHOAL_ITEM_COUNTER == (int)ITEM_COUNTER &&
                  (int)SHOAL_ITEM_ELEMENT == (int)ITEM_ELEMENT &&
                  (int)SHOAL_ITEM_VALUE == (int)ITEM_VALUE &&
                  (int)SHOAL_ITEM_MAP_COUNTER == (int)ITEM_MAP_COUNTER,
              "the library's kinds are the protocol's");

static struct bytes bytes_in(struct shoal_bytes view)
{
    return bytes_of(view.data, view.size);
}

static bool is_live(uint64_t expires_ms, uint64_t now_ms)
{
    return expires_ms == 0 || expires_ms > now_ms;
}

static void pack_live_parts(const struct export_key *key, uint64_t now_ms, struct buffer *buffer)
{
    const unsigned item_count = is_live(key->key_expires_ms, now_ms) ? key->item_count : 0;
    const struct item lifetime = {.kind = ITEM_LIFETIME,
                                  .count = (int64_t)MIN(key->key_ttl_ms, TTL_MS_MAX),
                                  .expires_ms = key->key_expires_ms};

    for (unsigned i = 0; i < key->value_count; i++) {
        const struct shoal_value *value = &key->values[i];
        const struct item part = {.kind =
                                      (enum item_kind)(value->lww ? WHOLE_LAST_WRITE : WHOLE_VALUE),
                                  .value = bytes_in(value->bytes),
                                  .expires_ms = value->expires_ms};

        if (is_live(part.expires_ms, now_ms))
            rpc_whole_pack(&part, buffer);
    }
    for (unsigned i = 0; i < item_count; i++) {
        const struct shoal_item *item = &key->items[i].item;
        const struct item part = {(enum item_kind)item->kind, bytes_in(item->name),
                                  bytes_in(item->value), item->count, item->expires_ms};

        if (is_live(part.expires_ms, now_ms))
            rpc_whole_pack(&part, buffer);
    }
    if (buffer->size > 0 && lifetime.count > 0)
        rpc_whole_pack(&lifetime, buffer);
}

static bool may_fit(const struct export_key *key, uint64_t now_ms)
{
    size_t size = 0;

    for (unsigned i = 0; i < key->value_count; i++)
        size += is_live(key->values[i].expires_ms, now_ms) ? key->values[i].bytes.size : 0;
    return size <= SHOAL_VALUE_SIZE_MAX;
}

static void prepare_whole(const struct import *import, struct job *job, enum job_step step)
{
    struct shoal_options *options = &job->request.options;
    const struct shoal_options *given = &import->tool->arguments.options;

    import_prepare(import, job, SHOAL_PUT);
    job->step = step;
    options->set &= ~(uint32_t)(SHOAL_OPTION_CONTEXT | SHOAL_OPTION_TTL_MS | SHOAL_OPTION_LWW);
    options->set |= SHOAL_OPTION_WHOLE | (import->plans ? SHOAL_OPTION_PLAN : 0);
    if (!(given->set & SHOAL_OPTION_CONSISTENCY)) {
        options->set |= SHOAL_OPTION_R;
        options->r = given->set & SHOAL_OPTION_R ? given->r : SHOAL_QUORUM;
    }
}

static void submit_whole(struct import *import, struct job *job)
{
    struct shoal_options *options = &job->request.options;

    prepare_whole(import, job, JOB_STORES_WHOLE);
    options->overwrite = import_replaces(import);
    options->set |= options->overwrite ? SHOAL_OPTION_OVERWRITE : 0;
    job->request.value = shoal_view(job->whole.data, job->whole.size);
    import_submit(import, job);
}

bool import_begin_whole(struct import *import, struct job *job)
{
    const uint64_t now_ms = unix_now_ms();

    if (!may_fit(job->key, now_ms))
        return false;
    pack_live_parts(job->key, now_ms, &job->whole);
    if (job->whole.size > SHOAL_VALUE_SIZE_MAX)
        return false;
    job->fate = job->whole.size > 0 ? FATE_STORED : FATE_EXPIRED;
    if (job->fate == FATE_EXPIRED && import->mode != IMPORT_EXACT)
        import_end_job(import, job);
    else
        submit_whole(import, job);
    return true;
}

/* An empty put without `overwrite` always ends in a conflict, which waits for the sync. A get would
 * wait only at some levels, and takes no `dw`. The put reads as many owners as the get has. */
void import_await_sync(struct import *import, struct job *job)
{
    const struct shoal_options read = job->request.options;
    struct shoal_options *options = &job->request.options;

    prepare_whole(import, job, JOB_SYNCS);
    options->set &= ~(uint32_t)SHOAL_OPTION_FORCE; /* it would need an admin's token */
    if (read.set & SHOAL_OPTION_CONSISTENCY)
        options->consistency = read.consistency;
    else if (read.set & SHOAL_OPTION_R)
        options->r = read.r;
    import_submit(import, job);
}

static bool take_sync(struct import *import, struct job *job, const struct shoal_reply *reply)
{
    if (reply->failed && strcmp(reply->code, "conflict") != 0)
        return false;
    import_write_next(import, job);
    return true;
}

static bool has_replaced(const struct shoal_reply *reply)
{
    struct wanted replaced = {.name = "replaced", .type = PACKED_BOOL};
    struct shoal_bytes result = reply->result;

    return wanted_read(&result, &replaced, 1) && replaced.value.number != 0;
}

static void take_conflict(struct import *import, struct job *job, const struct shoal_reply *reply)
{
    if (reply_has_reason(reply, REASON_EQUAL)) {
        job->written = 1;
        if (job->fate == FATE_STORED && import->mode != IMPORT_OVERWRITE)
            job->fate = FATE_PRESENT;
    } else if (reply_has_reason(reply, REASON_ABSENT) ||
               import_replaces(import)) { /* only a plan gets these */
        job->written = 1;
        job_note(job, JOB_REPLACED, reply_has_reason(reply, REASON_DIFFERS));
    } else if (import->mode == IMPORT_MERGE) {
        import_begin_steps(import, job);
        return;
    } else {
        job->fate = FATE_KEPT;
    }
    import_end_job(import, job);
}

/* Handles a key that exceeds a limit. It is sent again with `force` if the user asks for that, or
 * if it exceeded the limit in its own cluster too. Returns false if the caller must still report
 * the failure. */
static bool force(struct import *import, struct job *job)
{
    if (job->key->item_count > 0) {
        job_note(job, JOB_FORCED, import->tool->arguments.force || job->key->unedited);
    } else if (!import_check_limits(import, job, 0, NULL)) {
        job->fate = FATE_REFUSED;
        import_end_job(import, job);
        return true;
    }
    if (job_is(job, JOB_FORCED))
        submit_whole(import, job);
    return job_is(job, JOB_FORCED);
}

bool import_take_whole(struct import *import, struct job *job, const struct shoal_reply *reply)
{
    if (job->step == JOB_SYNCS)
        return take_sync(import, job, reply);
    if (!reply->failed) {
        job->written = 1;
        job_note(job, JOB_REPLACED, has_replaced(reply));
        import_end_job(import, job);
    } else if (strcmp(reply->code, "conflict") == 0) {
        take_conflict(import, job, reply);
    } else {
        return !job_is(job, JOB_FORCED) &&
               (strcmp(reply->code, "too_large") == 0 ||
                strcmp(reply->code, "too_many_siblings") == 0) &&
               force(import, job);
    }
    return true;
}
