/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps of an import for a counter, set or map: it reads the key, deletes it for --overwrite,
 * and sends one change for each expiry of the missing items. */
#include "proto/tool/backup/import/items.h"
#include "proto/tool/backup/import/job.h"
#include "proto/tool/io/wait.h"

enum { MESSAGE_SIZE = 96 };

int import_submit_change(const struct import *import, struct job *job, bool *ret_sent)
{
    struct shoal_change_request request = {.bucket = job->key->bucket,
                                           .key = job->key->key,
                                           .options = job->request.options,
                                           .tag = job->request.tag};
    CLEANUP(buffer_fini) struct buffer edits = {0};

    request.options.set &= ~(uint32_t)SHOAL_OPTION_LWW;
    request.options.set |= job_is(job, JOB_FORCED) ? SHOAL_OPTION_FORCE : 0;
    if (job->key->key_ttl_ms) {
        request.options.set &= ~(uint32_t)SHOAL_OPTION_TTL_MS;
        request.options.set |= SHOAL_OPTION_KEY_TTL_MS;
        request.options.ttl_ms = job->key->key_ttl_ms;
    }
    *ret_sent = import_items_take(job->key, unix_now_ms(), &edits, &request);
    return *ret_sent ? shoal_change_submit(import->tool->shoal, &request, NULL) : 0;
}

static void refuse_type(const struct import *import, struct job *job, enum shoal_type found)
{
    char message[MESSAGE_SIZE];

    (void)snprintf(message, sizeof(message),
                   "the key's type is %s here and %s in the file; --overwrite replaces it",
                   shoal_type_name(found), shoal_type_name(job->key->type));
    import_print_refusal(import, job, "wrong_type", message);
    job->fate = FATE_REFUSED;
    job->key->value_count = job->key->item_count = 0;
}

static void keep_key(struct job *job)
{
    job->fate = FATE_KEPT;
    job->key->value_count = job->key->item_count = 0;
}

bool import_take_typed(const struct import *import, struct job *job,
                       const struct shoal_reply *reply)
{
    struct export_key *key = job->key;
    /* It stays zero if the key is damaged. */
    struct shoal_typed found = {0};
    const bool absent = !shoal_typed_open(reply, &found) || found.type == SHOAL_TYPE_NONE;
    const bool first = job->written == 0, clears = first && !absent && import_replaces(import);

    if (key->type == SHOAL_TYPE_PLAIN && (absent || found.type == SHOAL_TYPE_PLAIN))
        return false;
    if (absent)
        job->facts |= JOB_WAS_EMPTY;
    job->step = clears ? JOB_CLEARS : job->step;
    if (clears)
        job->facts |= JOB_REPLACED;
    if (clears && key->type == SHOAL_TYPE_PLAIN)
        return false;
    if (clears)
        buffer_append(&job->context, reply->context.data, reply->context.size);
    else if (first && !absent && import->mode == IMPORT_ABSENT)
        keep_key(job);
    else if (key->type == SHOAL_TYPE_PLAIN ||
             (!absent && found.type != key->type && !(found.others & 1U << key->type)))
        refuse_type(import, job, found.type);
    else if (import_items_match(key, found, unix_now_ms()))
        job->fate = FATE_KEPT;
    if (!absent && !clears)
        job->facts |= JOB_HAS_ITEMS;
    return true;
}

void import_read_again(const struct import *import, struct job *job)
{
    struct shoal_options *options = &job->request.options;

    job->written++; /* the failed change may have been applied */
    import_prepare(import, job, SHOAL_GET);
    if (!import_items_have_counter(job->key))
        return;
    /* Any one owner may have the only copy of the increment. */
    import_read_all_owners(options);
}

bool import_forces_change(const struct import *import, struct job *job,
                          const struct shoal_reply *reply)
{
    if (reply->method != SHOAL_CHANGE || strcmp(reply->code, "too_large") != 0 ||
        job_is(job, JOB_FORCED))
        return false;
    job_note(job, JOB_FORCED,
             import->tool->arguments.force || (job->key->unedited && job_is(job, JOB_WAS_EMPTY)));
    return job_is(job, JOB_FORCED);
}

void import_end_typed(struct import *import, struct job *job)
{
    char message[MESSAGE_SIZE];

    if (job->fate == FATE_STORED && job->written == 0 && job_is(job, JOB_HAS_ITEMS))
        job->fate = FATE_PRESENT;
    if (job_is(job, JOB_COLLIDED) && job->fate != FATE_REFUSED && job->fate != FATE_UNCERTAIN) {
        (void)snprintf(message, sizeof(message),
                       "the line has several types, and only its %s is imported",
                       shoal_type_name(job->key->type));
        import_print_refusal(import, job, "wrong_type", message);
        job->fate = FATE_REFUSED;
    }
    import->counts.kept_typed += job->fate == FATE_KEPT;
}
