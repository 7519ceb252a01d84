/* SPDX-License-Identifier: Apache-2.0
 *
 * A register is written on the condition that it is absent, with a version far above the file's.
 * After a conflict it is read, for the report or to see whether it must be replaced. */
#include "proto/model/register_state.h"
#include "proto/tool/backup/import/job.h"
#include "proto/tool/io/wait.h"
#include "proto/wire/rpc.h"

/* A register's expiry is set by a duration, so it is late by the time that the request takes. */
enum { EXPIRY_SLACK_MS = SHOAL_TIMEOUT_MS_DEFAULT };

/* Whether the job writes the register when the cluster does not have it. A register without a value
 * is written (as a delete) only to raise its version above those of another cluster. That leaves a
 * record which is never purged, as does any write far above the present versions. So neither is
 * done in the cluster that the register comes from. */
static bool is_written_if_absent(const struct import *import, const struct export_key *key)
{
    return key->line > 0 && (key->value_count > 0 || !import->same_cluster);
}

int import_submit_register(const struct import *import, const struct job *job)
{
    const struct shoal_options *given = &import->tool->arguments.options;
    const struct export_key *key = job->key;
    struct shoal_register_request request = {.method = job->request.method,
                                             .bucket = key->bucket,
                                             .key = key->key,
                                             .options = {.timeout_ms = given->timeout_ms},
                                             .tag = (uint64_t)(job - import->jobs)};

    if (request.method != SHOAL_REGISTER_GET) {
        request.options.condition = job_is(job, JOB_REPLACED)
                                        ? SHOAL_ALWAYS
                                        : SHOAL_IF_MATCH; /* version 0 means "if absent" */
        if (key->line > 0) {
            request.options.after_version =
                import->same_cluster ? key->version
                                     : register_import_floor(key->version, unix_now_ms());
        }
    }
    if (request.method == SHOAL_REGISTER_PUT) {
        request.value = key->values[0].bytes;
        request.options.ttl_ms = import_ttl_ms(&key->values[0]);
        request.options.force = job_is(job, JOB_FORCED);
        if (import->mode == IMPORT_OVERWRITE)
            request.options.condition = SHOAL_ALWAYS;
    }
    return shoal_register_batch_submit(import->tool->shoal, &request, NULL);
}

static void read_register(struct import *import, struct job *job)
{
    job->step = JOB_READS;
    job->request.method = SHOAL_REGISTER_GET;
    import_submit(import, job);
}

static void write_register(struct import *import, struct job *job)
{
    if (import->plans) {
        job->written = job->key->value_count;
        import_end_job(import, job);
        return;
    }
    job->step = JOB_WRITES;
    job->request.method = job->key->value_count > 0 ? SHOAL_REGISTER_PUT : SHOAL_REGISTER_DELETE;
    import_submit(import, job);
}

void import_begin_register(struct import *import, struct job *job)
{
    job_note(job, JOB_HAD_VALUE, job->key->value_count > 0);
    import_arrange(job);
    job->fate = job->key->value_count > 0 ? FATE_STORED : FATE_EXPIRED;
    if (job->key->version > rpc_option_rows[RPC_ROW_AFTER_VERSION].max) {
        import_print_refusal(import, job, "too_large", "a version above 2^52 cannot be imported");
    } else if (import_check_limits(import, job, 0, NULL)) {
        if (!import->plans && is_written_if_absent(import, job->key))
            write_register(import, job);
        else
            read_register(import, job);
        return;
    }
    job->fate = FATE_REFUSED;
    import_end_job(import, job);
}

static bool is_as_given(const struct import *import, const struct export_key *key,
                        const struct shoal_register *found)
{
    const struct shoal_value *value = key->values;

    if (key->value_count == 0 || !import_same(found->value, value->bytes) ||
        found->version < key->version)
        return false;
    return (import->mode != IMPORT_EXACT && import->mode != IMPORT_CHANGED) ||
           MAX(found->expires_ms, value->expires_ms) - MIN(found->expires_ms, value->expires_ms) <=
               EXPIRY_SLACK_MS;
}

/* Whether to replace a register that exists in the cluster. If the file has it as deleted, the
 * sweep of `restore --exact` deletes it like any newer key. It is deleted here only if its version
 * must be raised too, which the sweep cannot do. */
static bool must_replace(const struct import *import, const struct job *job,
                         const struct shoal_register *found)
{
    const struct export_key *key = job->key;

    if (import->mode == IMPORT_CHANGED)
        return key->value_count > 0;
    return import->mode == IMPORT_EXACT && (job_is(job, JOB_HAD_VALUE) || key->line == 0 ||
                                            (found->version < key->version && !import->plans));
}

/* Unless the mode replaces keys, a register that has a value stays as it is. Even a new version
 * would take a lock from its holder. */
void import_take_register(struct import *import, struct job *job, const struct shoal_reply *reply)
{
    const struct shoal_register found = shoal_register_of(reply);
    const struct export_key *key = job->key;

    if (reply->failed) {
        read_register(import, job);
        return;
    }
    if (job->step == JOB_WRITES) {
        job->written = key->value_count;
    } else if (found.exists && is_as_given(import, key, &found)) {
        job->fate = FATE_PRESENT;
    } else if (found.exists ? must_replace(import, job, &found)
                            : is_written_if_absent(import, key)) {
        job_note(job, JOB_REPLACED, found.exists);
        write_register(import, job);
        return;
    } else if (found.exists && import->mode != IMPORT_EXACT) {
        job->fate = FATE_KEPT;
        import->counts.kept_registers++;
        import->counts.lower_versions += found.version < key->version;
    }
    import_end_job(import, job);
}

void import_warn_of_fencing_tokens(const struct import *import)
{
    if (import->plans || import->same_cluster)
        return;
    tool_complain("if you use locks: in a new cluster, their fencing tokens can be lower than "
                  "before; stop the old holders, and then reset the highest token that each "
                  "protected resource remembers");
}
