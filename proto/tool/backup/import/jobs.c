/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/memory.h"
#include "proto/base/utf8.h"
#include "proto/model/register_state.h"
#include "proto/tool/backup/import/job.h"
#include "proto/tool/io/terminal.h"
#include "proto/tool/io/wait.h"
#include "proto/wire/rpc.h"

#include <inttypes.h>
#include <stdlib.h>

enum {
    JOBS_BYTES = 8 << 20,
    /* When all jobs are busy, wait until this many are free, so that the next batches are large. */
    JOBS_REFILL = JOBS_MAX / 3,
    KEEP_UP_US = 200 * 1000,
    REFUSALS_SHOWN = 10,
};

/* Notes the key as stored. Returns false if an earlier line has stored it too. */
static bool remember(struct import *import, const struct export_key *key)
{
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    struct bytes name;

    if (!key->version)
        return key_set_add(&import->stored, key->bucket, key->key);
    name = register_name(bytes_of(key->bucket.data, key->bucket.size),
                         bytes_of(key->key.data, key->key.size), room);
    return key_set_add(&import->stored, shoal_view(NULL, 0), shoal_view(name.data, name.size));
}

void import_end_job(struct import *import, struct job *job)
{
    struct import_counts *counts = &import->counts;

    if (job->key->type != SHOAL_TYPE_PLAIN)
        import_end_typed(import, job);
    if (job->fate == FATE_STORED && job->written == 0)
        job->fate = FATE_EXPIRED;
    if (job->fate == FATE_STORED && import->stored.bytes_max > 0 && !remember(import, job->key))
        job->fate = FATE_REPEATED;
    counts->conflicts += job_is(job, JOB_HAS_OTHERS) && job->written > 0;
    counts->replaced += job_is(job, JOB_REPLACED) && job->fate == FATE_STORED;
    counts->deleted += job_is(job, JOB_REPLACED) && job->fate == FATE_EXPIRED;
    counts->fates[job->fate]++;
    if (import->on_change && job->fate == FATE_STORED)
        import->on_change(import, job->key,
                          job_is(job, JOB_REPLACED) ? IMPORT_REPLACES : IMPORT_ADDS);
    if (import->on_change && job->fate == FATE_EXPIRED && job_is(job, JOB_REPLACED))
        import->on_change(import, job->key, IMPORT_DELETES);
    import->free[JOBS_MAX - import->job_count--] = (uint16_t)(job - import->jobs);
    import->slots[job->slot]--;
    import->job_bytes -= job->key->size;
    mem_free(TAKE(job->key));
    buffer_fini(&job->context);
    buffer_fini(&job->whole);
}

static void check_outcome(struct import *import, int outcome)
{
    if (outcome && !import->stopped)
        (void)tool_refused(outcome);
    import->stopped |= outcome != 0;
}

bool import_has_expired(const struct shoal_value *value)
{
    return value->expires_ms && value->expires_ms <= unix_now_ms();
}

/* `lww` and `ttl_ms` are always set explicitly, so that the bucket's defaults do not change the
 * data. */
void import_prepare(const struct import *import, struct job *job, enum shoal_method method)
{
    struct shoal_options options = import->tool->arguments.options;
    const uint32_t quorums =
        method == SHOAL_GET ? SHOAL_OPTION_R : SHOAL_OPTION_W | SHOAL_OPTION_PW | SHOAL_OPTION_DW;

    options.overwrite = false;
    options.set &= quorums | SHOAL_OPTION_CONSISTENCY | SHOAL_OPTION_TIMEOUT_MS;
    options.set |= SHOAL_OPTION_LWW;
    if (method == SHOAL_GET)
        options.set |= SHOAL_OPTION_TYPED;
    if (method == SHOAL_PUT)
        options.set |= SHOAL_OPTION_CONTEXT | SHOAL_OPTION_TTL_MS;
    if (method == SHOAL_PUT && job_is(job, JOB_FORCED))
        options.set |= SHOAL_OPTION_FORCE;
    job->step = method == SHOAL_GET ? JOB_READS : method == SHOAL_DELETE ? JOB_CLEARS : JOB_WRITES;
    job->request = (struct shoal_request){.method = method,
                                          .bucket = job->key->bucket,
                                          .key = job->key->key,
                                          .options = options,
                                          .tag = (uint64_t)(job - import->jobs)};
}

void import_read_all_owners(struct shoal_options *options)
{
    if (options->set & SHOAL_OPTION_CONSISTENCY) {
        options->consistency = SHOAL_CONSISTENCY_ALL;
        return;
    }
    options->set |= SHOAL_OPTION_R | SHOAL_OPTION_PR;
    options->r = options->pr = SHOAL_ALL;
}

uint64_t import_ttl_ms(const struct shoal_value *value)
{
    const uint64_t now_ms = unix_now_ms();

    if (!value->expires_ms)
        return 0;
    return value->expires_ms > now_ms ? MIN(value->expires_ms - now_ms, TTL_MS_MAX) : 1;
}

void import_print_name(FILE *file, struct shoal_bytes name)
{
    const uint8_t *data = name.data;

    (void)fputc('"', file);
    for (size_t at = 0, size; at < name.size; at += MAX(size, 1)) {
        size = data[at] == '"' || data[at] == '\\' ? 0
                                                   : text_character_size(data + at, name.size - at);
        if (size > 0)
            (void)fwrite(data + at, 1, size, file);
        else
            (void)fprintf(file, "\\x%02x", data[at]);
    }
    (void)fputc('"', file);
}

void import_complain_of(struct shoal_bytes bucket, struct shoal_bytes key, const char *code,
                        const char *message)
{
    if (terminal_is(stderr))
        terminal_erase_line();
    (void)fputs("shoal: ", stderr);
    import_print_name(stderr, bucket);
    (void)fputc(' ', stderr);
    import_print_name(stderr, key);
    (void)fprintf(stderr, ": %s: %s\n", code, message);
}

static void print_failure(const struct import *import, const struct job *job, const char *code,
                          const char *message)
{
    if (import_restores(import))
        import_complain_of(job->key->bucket, job->key->key, code, message);
    else
        (void)fprintf(stderr, "shoal: line %" PRIu64 ": %s: %s\n", job->key->line, code, message);
}

void import_print_refusal(const struct import *import, const struct job *job, const char *code,
                          const char *message)
{
    if (import->counts.fates[FATE_REFUSED] + import->counts.fates[FATE_UNCERTAIN] < REFUSALS_SHOWN)
        print_failure(import, job, code, message);
}

/* --- sending --- */

static bool is_whole(const struct job *job)
{
    return job->step == JOB_STORES_WHOLE || job->step == JOB_SYNCS;
}

void import_submit(struct import *import, struct job *job)
{
    assert(import->ready_count < JOBS_MAX);
    import->ready[import->ready_count++] = (uint16_t)(job - import->jobs);
}

static void send_request(struct import *import, struct job *job)
{
    bool sent = true;
    int r;

    if (job->request.method == SHOAL_PUT && !is_whole(job))
        job->request.options.ttl_ms = import_ttl_ms(&job->key->values[job->key->value_count - 1]);
    if (job->key->version)
        r = import_submit_register(import, job);
    else if (job->request.method == SHOAL_CHANGE)
        r = import_submit_change(import, job, &sent);
    else
        r = shoal_batch_submit(import->tool->shoal, &job->request, NULL);
    check_outcome(import, r);
    if (r) {
        job->fate = job->written > 0 || job->request.options.retry || job_is(job, JOB_IN_DOUBT)
                        ? FATE_UNCERTAIN
                        : FATE_REFUSED;
    }
    if (r || !sent)
        import_end_job(import, job);
}

static int batch_order(const void *one, const void *other)
{
    const struct job *a = *(struct job *const *)one, *b = *(struct job *const *)other;

    if (a->request.method != b->request.method)
        return (int)a->request.method - (int)b->request.method;
    return bytes_compare(bytes_of(a->key->bucket.data, a->key->bucket.size),
                         bytes_of(b->key->bucket.data, b->key->bucket.size));
}

/* Sorts the requests before it sends them, because a batch must have one method and one bucket, and
 * the files have their buckets mixed. */
static void send_ready(struct import *import)
{
    const unsigned count = import->ready_count;
    struct job *sorted[JOBS_MAX];

    for (unsigned i = 0; i < count; i++)
        sorted[i] = &import->jobs[import->ready[i]];
    import->ready_count = 0;
    qsort(sorted, count, sizeof(struct job *), batch_order);
    for (unsigned i = 0; i < count; i++)
        send_request(import, sorted[i]);
}

/* --- replies --- */

static void pause_job(struct import *import, struct job *job, const struct shoal_reply *reply)
{
    struct shoal_options *options = &job->request.options;

    if (reply->method == SHOAL_PUT && reply->may_apply != 0) {
        options->set |= SHOAL_OPTION_REQUEST_ID | SHOAL_OPTION_RETRY;
        options->retry = true;
        memcpy(options->request_id, reply->request_id, sizeof(options->request_id));
    }
    if (reply->method == SHOAL_CHANGE && reply->may_apply != 0)
        import_read_again(import, job);
    import->paused[import->paused_count++] = (uint16_t)(job - import->jobs);
}

/* Whether this failure must stop the whole import. It need not if the key merely exceeds a limit or
 * has the wrong type. Nor need it if a put with `force` is refused, which happens with
 * tokens other than the admin's. */
static bool stops_import(const struct job *job, const char *code)
{
    if (job_is(job, JOB_FORCED) &&
        (strcmp(code, "bad_request") == 0 || strcmp(code, "unauthorized") == 0))
        return false;
    return strcmp(code, "too_large") != 0 && strcmp(code, "too_many_siblings") != 0 &&
           strcmp(code, "wrong_type") != 0;
}

static void take_failure(struct import *import, struct job *job, const struct shoal_reply *reply)
{
    const bool may_apply =
        job_is(job, JOB_IN_DOUBT) || (reply->method != SHOAL_GET && reply->may_apply == 1) ||
        (reply->method == SHOAL_PUT && (reply->may_apply != 0 || job->request.options.retry));

    if (!import->stopped && stops_import(job, reply->code)) {
        import->stopped = true;
        print_failure(import, job, reply->code, reply->message);
    } else if (!import->stopped) {
        import_print_refusal(import, job, reply->code, reply->message);
    }
    job->fate = FATE_REFUSED;
    if ((may_apply && !import->plans) ||
        (job->written > 0 && (reply_may_pass(reply) || !import_take_back(import, job))))
        job->fate = FATE_UNCERTAIN;
    import_end_job(import, job);
}

static void resume_jobs(struct import *import)
{
    wait_readable(-1, RETRY_PAUSE_US);
    for (unsigned i = 0; i < import->paused_count; i++)
        import_submit(import, &import->jobs[import->paused[i]]);
    import->paused_count = 0;
}

/* Whether the get has failed because no owner can read the key. The import then has nothing to
 * compare, and its put replaces the damaged record. */
static bool found_damage(const struct shoal_reply *reply)
{
    return reply->method == SHOAL_GET && reply_has_reason(reply, REASON_LAST_COPY);
}

static void take_reply(struct import *import, struct job *job, const struct shoal_reply *reply)
{
    const bool damaged = found_damage(reply);

    if (job->key->version && reply->failed && reply->may_apply == 1)
        job->facts |= JOB_IN_DOUBT;
    if (import_forces_change(import, job, reply))
        import_submit(import, job);
    else if (!damaged && !import->stopped &&
             retry_repeats(&import->patience, import->tool, reply, &job->failing_us))
        pause_job(import, job, reply);
    else if (job->key->version && (!reply->failed || strcmp(reply->code, "conflict") == 0))
        import_take_register(import, job, reply);
    else if (is_whole(job) && import_take_whole(import, job, reply))
        return;
    else if (!damaged && reply->failed)
        take_failure(import, job, reply);
    else
        import_take_result(import, job, reply);
}

static void await_replies(struct import *import)
{
    struct shoal *shoal = import->tool->shoal;
    struct shoal_reply reply;

    assert(import->job_count > 0);
    if (import->paused_count == import->job_count)
        resume_jobs(import);
    send_ready(import);
    check_outcome(import, shoal_step(shoal, shoal_under_way(shoal) ? -1 : 0));
    while (shoal_next(shoal, &reply)) {
        take_reply(import, &import->jobs[reply.tag], &reply);
        shoal_reply_fini(&reply);
    }
    import->stepped_us = shoal_now_us();
}

/* --- beginning --- */

static uint16_t slot_of(const struct export_key *key)
{
    static const uint8_t seed[HASH_KEY_SIZE];

    static_assert(JOB_SLOTS == UINT16_MAX + 1, "a slot has 16 bits");
    return (uint16_t)hash64(seed, bytes_of(key->key.data, key->key.size));
}

/* Whether a job for this key is running. A second job must wait, because the two would run in any
 * order, and both would find the key's values missing. */
static bool is_under_way(const struct import *import, const struct export_key *key, uint16_t slot)
{
    for (unsigned i = 0; import->slots[slot] > 0 && i < JOBS_MAX; i++) {
        const struct job *job = &import->jobs[i];

        if (job->key && job->slot == slot && import_same(job->key->key, key->key) &&
            import_same(job->key->bucket, key->bucket))
            return true;
    }
    return false;
}

static void make_room(struct import *import, const struct export_key *key, uint16_t slot)
{
    const unsigned most = import->job_count == JOBS_MAX ? JOBS_MAX - JOBS_REFILL : JOBS_MAX;

    while (!import->stopped && import->job_count > 0 &&
           (import->job_count > most || import->paused_count > 0 ||
            import->job_bytes + key->size > JOBS_BYTES || is_under_way(import, key, slot)))
        await_replies(import);
}

static void start(struct import *import)
{
    import->jobs = mem_alloc(JOBS_MAX * sizeof(*import->jobs));
    for (unsigned i = 0; i < JOBS_MAX; i++)
        import->free[i] = (uint16_t)i;
    import->stopped |= !retry_ask_limits(&import->patience, import->tool, &import->limits);
}

static void begin_plain_key(struct import *import, struct job *job)
{
    const struct export_key *key = job->key;

    /* The file may have been edited, and a merge can handle only one type. */
    if (!import_restores(import))
        import_arrange(job);
    if (import_begin_whole(import, job))
        return;
    job->fate = key->value_count + key->item_count > 0 ? FATE_STORED : FATE_EXPIRED;
    if (job->fate == FATE_EXPIRED)
        import_end_job(import, job);
    else
        import_begin_steps(import, job);
}

void import_key(struct import *import, struct export_key *key)
{
    const uint16_t slot = slot_of(key);
    struct job *job;

    if (!import->jobs)
        start(import);
    if (!import->stopped && !import->plans)
        import->stopped =
            !audit_announce(&import->audit, &import->patience, import->tool, key->bucket);
    make_room(import, key, slot);
    if (import->stopped) {
        mem_free(key);
        return;
    }
    job = &import->jobs[import->free[JOBS_MAX - ++import->job_count]];
    *job = (struct job){.key = key, .slot = slot};
    key->type = SHOAL_TYPE_PLAIN;
    import->slots[slot]++;
    import->job_bytes += key->size;
    if (key->version)
        import_begin_register(import, job);
    else
        begin_plain_key(import, job);
}

void import_finish(struct import *import)
{
    while (import->job_count > 0)
        await_replies(import);
}

void import_keep_up(struct import *import, uint64_t now_us)
{
    if (now_us > import->stepped_us + KEEP_UP_US)
        import_finish(import);
}

void import_fini(struct import *import)
{
    assert(import->job_count == 0);
    key_set_fini(&import->stored);
    audit_fini(&import->audit);
    mem_free(import->jobs);
}

void import_learn_time(struct tool *tool)
{
    const struct shoal_request ping = {.method = SHOAL_PING, .options = tool_ping_options(tool)};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    (void)!shoal_call(tool->shoal, &ping, &reply);
}
