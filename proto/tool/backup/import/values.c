/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores a key with ordinary gets and puts, which every version of the nodes can take. It reads the
 * values that are there, checks that the missing ones fit, and puts them one after another. So a
 * second run writes only what the first one left. types.c has the steps for data types. */
#include "proto/tool/backup/import/items.h"
#include "proto/tool/backup/import/job.h"
#include "proto/tool/io/wait.h"

static void put_next(struct import *import, struct job *job)
{
    const struct shoal_value *value;

    while (job->key->value_count > 0 &&
           import_has_expired(&job->key->values[job->key->value_count - 1]))
        job->key->value_count--;
    if (job->key->value_count == 0) {
        import_end_job(import, job);
        return;
    }
    value = &job->key->values[job->key->value_count - 1];
    import_prepare(import, job, SHOAL_PUT);
    job->request.value = value->bytes;
    job->request.options.lww = value->lww;
    job->request.options.context = shoal_view(job->context.data, job->context.size);
    import_submit(import, job);
}

/* The other values keep their order. */
static void remove_value(struct export_key *key, unsigned index)
{
    assert(index < key->value_count);
    key->value_count--;
    memmove(&key->values[index], &key->values[index + 1],
            (key->value_count - index) * sizeof(*key->values));
}

/* Removes one value that equals `stored`, even if several do. Returns false if the file has no such
 * value. */
static bool remove_equal(struct export_key *key, struct shoal_bytes stored)
{
    for (unsigned i = key->value_count; i-- > 0;) {
        if (import_same(key->values[i].bytes, stored)) {
            remove_value(key, i);
            return true;
        }
    }
    return false;
}

static void keep_missing(struct job *job, const struct shoal_reply *found)
{
    struct export_key *key = job->key;

    for (unsigned i = 0; i < found->value_count; i++)
        if (!remove_equal(key, found->values[i]))
            job->facts |= JOB_HAS_OTHERS;
    if (key->value_count == 0) {
        job->fate = FATE_PRESENT;
    } else if (key->values[key->value_count - 1].lww) { /* an lww put could replace a newer value */
        job->fate = FATE_KEPT;
        key->value_count--;
    }
}

/* The check comes before the first put, so that no key is stored in part. A key may exceed a limit
 * that it also exceeded in its own cluster, unless this cluster's limit is lower. */
bool import_check_limits(const struct import *import, struct job *job, unsigned kept_count,
                         const struct shoal_bytes *kept)
{
    const struct export_key *key = job->key;
    struct key_limits used = {0};
    char text[KEY_LIMITS_TEXT_SIZE];
    enum key_limit passed;

    for (unsigned i = 0; i < kept_count; i++)
        key_limits_add_value(&used, kept[i].size);
    used.of[LIMIT_VALUE_BYTES] = 0; /* this limit is only for new values */
    for (unsigned i = 0; i < key->value_count; i++)
        key_limits_add_value(&used, key->values[i].bytes.size);
    job_note(job, JOB_FORCED, key_limits_exceeded(&import->limits, &used, NULL) != LIMIT_COUNT);
    passed =
        key_limits_exceeded(&import->limits, &used,
                            key->unedited && !job_is(job, JOB_HAS_OTHERS) ? &key->source : NULL);
    if (passed == LIMIT_COUNT || key->value_count == 0 || import->tool->arguments.force)
        return true;
    import_print_refusal(import, job, passed == LIMIT_SIBLINGS ? "too_many_siblings" : "too_large",
                         key_limits_explain(&import->limits, &used, passed, text));
    return false;
}

static void take_found(struct import *import, struct job *job, const struct shoal_reply *found)
{
    const bool replaces = found->value_count == 0 || import_replaces(import);

    job_note(job, JOB_WAS_EMPTY, found->value_count == 0);
    if (replaces)
        buffer_append(&job->context, found->context.data, found->context.size);
    else
        keep_missing(job, found);
    job_note(job, JOB_REPLACED, replaces && found->value_count > 0);
    if (job_is(job, JOB_HAS_OTHERS) && import->mode == IMPORT_ABSENT) {
        job->fate = FATE_KEPT;
        job->key->value_count = 0;
    }
    if (!import_check_limits(import, job, replaces ? 0 : found->value_count, found->values)) {
        job->fate = FATE_REFUSED;
        job->key->value_count = 0;
    }
}

void import_write_next(struct import *import, struct job *job)
{
    if (job->key->item_count > 0) {
        import_prepare(import, job, SHOAL_CHANGE);
        import_submit(import, job);
    } else {
        put_next(import, job);
    }
}

/* Whether the job's get has found content that stays, and that the job will not write again. */
static bool relies_on_read(const struct job *job)
{
    return job->step == JOB_READS && job->fate != FATE_REFUSED &&
           (job_is(job, JOB_HAS_ITEMS) ||
            !(job_is(job, JOB_WAS_EMPTY) || job_is(job, JOB_REPLACED)));
}

void import_take_result(struct import *import, struct job *job, const struct shoal_reply *reply)
{
    if (job->step != JOB_READS) {
        job->key->value_count -= reply->method == SHOAL_PUT;
        if (job->step == JOB_CLEARS)
            job->facts |= JOB_WAS_EMPTY;
        job->step = JOB_WRITES;
        job->written++;
        buffer_clear(&job->context);
        import_items_stored(job->key);
    } else if (!import_take_typed(import, job, reply)) {
        take_found(import, job, reply);
    }
    if (import->plans) {
        job->written = job->key->value_count + job->key->item_count;
        import_end_job(import, job);
    } else if (job->step == JOB_CLEARS && job->fate != FATE_REFUSED) {
        import_prepare(import, job, SHOAL_DELETE);
        job->request.options.set |= SHOAL_OPTION_CONTEXT;
        job->request.options.context = shoal_view(job->context.data, job->context.size);
        import_submit(import, job);
    } else if (relies_on_read(job)) {
        import_await_sync(import, job);
    } else {
        import_write_next(import, job);
    }
}

/* Deletes the values that the job has put, if the key has no others. Returns true if they are gone.
 * They still lie in `key->values`, behind the values that have not been put yet. */
bool import_take_back(const struct import *import, struct job *job)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply found = {0};
    CLEANUP(shoal_reply_fini) struct shoal_reply deleted = {0};
    struct export_key *key = job->key;

    import_prepare(import, job, SHOAL_GET);
    if (!job_is(job, JOB_WAS_EMPTY) || key->item_count > 0 ||
        shoal_call(import->tool->shoal, &job->request, &found) != 0 || found.failed ||
        found.value_count != job->written)
        return false;
    key->value_count += job->written;
    for (unsigned i = 0; i < found.value_count; i++) {
        if (!remove_equal(key, found.values[i]))
            return false;
    }
    import_prepare(import, job, SHOAL_DELETE);
    job->request.options.set |= SHOAL_OPTION_CONTEXT;
    job->request.options.context = found.context;
    return shoal_call(import->tool->shoal, &job->request, &deleted) == 0 && !deleted.failed;
}

/* The lww value is moved to the end, so that it is put first, because it replaces all other
 * values. */
void import_arrange(struct job *job)
{
    struct export_key *key = job->key;

    for (unsigned i = key->value_count; i-- > 0;) {
        const struct shoal_value value = key->values[i];

        if (import_has_expired(&value)) {
            remove_value(key, i);
        } else if (value.lww) {
            remove_value(key, i);
            key->values[key->value_count++] = value;
        }
    }
    if (import_items_arrange(key, unix_now_ms()))
        job->facts |= JOB_COLLIDED;
}

void import_begin_steps(struct import *import, struct job *job)
{
    import_arrange(job);
    import_prepare(import, job, SHOAL_GET);
    import_submit(import, job);
}
