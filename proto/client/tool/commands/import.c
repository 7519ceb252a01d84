/* SPDX-License-Identifier: Apache-2.0
 *
 * import: stores the keys of an export. It uses ordinary gets and puts, so every version of the
 * nodes can take it. For each key it reads the values that are there, checks that the missing ones
 * fit, and puts them one after another. So a second run writes only what the first one left.
 *
 * A register is written on the condition that it is absent, with a version far above the file's.
 * After a conflict it is only read, for the report. import_types.c has the steps for data types. */
#include "proto/base/memory.h"
#include "proto/client/lib/reply.h"
#include "proto/client/tool/cli/progress.h"
#include "proto/client/tool/commands/import_items.h"
#include "proto/client/tool/commands/import_job.h"
#include "proto/client/tool/io/interrupt.h"
#include "proto/client/tool/io/wait.h"
#include "proto/model/register_state.h"
#include "proto/wire/rpc.h"

#include <inttypes.h>

enum { JOBS_BYTES = 8 << 20, REFUSALS_SHOWN = 10, PIPE_KEY_SET_BYTES = 4 << 20 };

static bool same(struct shoal_bytes a, struct shoal_bytes b)
{
    return bytes_equal(bytes_of(a.data, a.size), bytes_of(b.data, b.size));
}

/* False: an earlier line has stored it. */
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

static void job_end(struct import *import, struct job *job)
{
    if (job->key->type != SHOAL_TYPE_PLAIN)
        import_end_typed(import, job);
    if (job->fate == FATE_STORED && job->written == 0)
        job->fate = FATE_EXPIRED;
    if (job->fate == FATE_STORED && !remember(import, job->key))
        job->fate = FATE_REPEATED;
    import->counts.conflicts += job->has_others && job->written > 0;
    import->counts.fates[job->fate]++;
    import->job_count--;
    import->job_bytes -= job->key->size;
    mem_free(TAKE(job->key));
    buffer_fini(&job->context);
}

static void check_outcome(struct import *import, int outcome)
{
    if (outcome && !import->stopped)
        (void)tool_refused(outcome);
    import->stopped |= outcome != 0;
}

static bool has_expired(const struct shoal_value *value)
{
    return value->expires_ms && value->expires_ms <= unix_now_ms();
}

/* `lww` and `ttl_ms` are always named, so that the bucket's defaults do not change the data. */
void import_prepare(const struct import *import, struct job *job, enum shoal_method method)
{
    struct shoal_options options = import->tool->arguments.options;
    const uint32_t quorums =
        method == SHOAL_GET ? SHOAL_OPTION_R : SHOAL_OPTION_W | SHOAL_OPTION_PW | SHOAL_OPTION_DW;

    options.overwrite = false;
    options.set &= quorums | SHOAL_OPTION_TIMEOUT_MS;
    options.set |= SHOAL_OPTION_LWW;
    if (method == SHOAL_GET && (!import->untyped || job->key->item_count > 0))
        options.set |= SHOAL_OPTION_TYPED;
    if (method == SHOAL_PUT)
        options.set |= SHOAL_OPTION_CONTEXT | SHOAL_OPTION_TTL_MS;
    if (method == SHOAL_PUT && job->forced)
        options.set |= SHOAL_OPTION_FORCE;
    job->request = (struct shoal_request){.method = method,
                                          .bucket = job->key->bucket,
                                          .key = job->key->key,
                                          .options = options,
                                          .tag = (uint64_t)(job - import->jobs)};
}

static uint64_t ttl_ms_of(const struct shoal_value *value)
{
    const uint64_t now_ms = unix_now_ms();

    if (!value->expires_ms)
        return 0;
    return value->expires_ms > now_ms ? MIN(value->expires_ms - now_ms, TTL_MS_MAX) : 1;
}

/* A register without a value is deleted here too, only to raise its version. */
static int submit_register(const struct import *import, const struct job *job)
{
    const struct shoal_options *given = &import->tool->arguments.options;
    const struct export_key *key = job->key;
    struct shoal_register_request request = {.method = job->request.method,
                                             .bucket = key->bucket,
                                             .key = key->key,
                                             .options = {.timeout_ms = given->timeout_ms},
                                             .tag = (uint64_t)(job - import->jobs)};

    if (request.method != SHOAL_REGISTER_GET) {
        request.options.condition = SHOAL_IF_MATCH; /* of version 0: it is absent */
        request.options.after_version = register_import_floor(key->version, unix_now_ms());
    }
    if (request.method == SHOAL_REGISTER_PUT) {
        request.value = key->values[0].bytes;
        request.options.ttl_ms = ttl_ms_of(&key->values[0]);
        request.options.force = job->forced;
        if (given->overwrite)
            request.options.condition = SHOAL_ALWAYS;
    }
    return shoal_register_batch_submit(import->tool->shoal, &request, NULL);
}

static void submit(struct import *import, struct job *job)
{
    bool sent = true;
    int r;

    if (job->request.method == SHOAL_PUT)
        job->request.options.ttl_ms = ttl_ms_of(&job->key->values[job->key->value_count - 1]);
    if (job->key->version)
        r = submit_register(import, job);
    else if (job->request.method == SHOAL_CHANGE)
        r = import_submit_change(import, job, &sent);
    else
        r = shoal_batch_submit(import->tool->shoal, &job->request, NULL);
    check_outcome(import, r);
    if (r) {
        job->fate = job->written > 0 || job->request.options.retry || job->in_doubt ? FATE_UNCERTAIN
                                                                                    : FATE_REFUSED;
    }
    if (r || !sent)
        job_end(import, job);
}

static void put_next(struct import *import, struct job *job)
{
    const struct shoal_value *value;

    while (job->key->value_count > 0 && has_expired(&job->key->values[job->key->value_count - 1]))
        job->key->value_count--;
    if (job->key->value_count == 0) {
        job_end(import, job);
        return;
    }
    value = &job->key->values[job->key->value_count - 1];
    import_prepare(import, job, SHOAL_PUT);
    job->request.value = value->bytes;
    job->request.options.lww = value->lww;
    job->request.options.context = shoal_view(job->context.data, job->context.size);
    submit(import, job);
}

/* Keeps the order of the others. */
static void remove_value(struct export_key *key, unsigned index)
{
    assert(index < key->value_count);
    key->value_count--;
    memmove(&key->values[index], &key->values[index + 1],
            (key->value_count - index) * sizeof(*key->values));
}

/* Equal siblings count one by one. False: the file does not have this value. */
static bool remove_equal(struct export_key *key, struct shoal_bytes stored)
{
    for (unsigned i = key->value_count; i-- > 0;) {
        if (same(key->values[i].bytes, stored)) {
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
        job->has_others |= !remove_equal(key, found->values[i]);
    if (key->value_count == 0) {
        job->fate = FATE_PRESENT;
    } else if (key->values[key->value_count - 1].lww) { /* it would replace what may be newer */
        job->fate = FATE_KEPT;
        key->value_count--;
    }
}

void import_print_refusal(const struct import *import, const struct job *job, const char *code,
                          const char *message)
{
    if (import->counts.fates[FATE_REFUSED] + import->counts.fates[FATE_UNCERTAIN] < REFUSALS_SHOWN)
        (void)fprintf(stderr, "shoal: line %" PRIu64 ": %s: %s\n", job->key->line, code, message);
}

/* Decides before the first put, so that no key is stored in part. A key may pass a limit that it
 * passed in its own cluster too, unless this cluster is stricter. */
static bool check_limits(const struct import *import, struct job *job, unsigned kept_count,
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
    job->forced = key_limits_passed(&import->limits, &used, NULL) != LIMIT_COUNT;
    passed = key_limits_passed(&import->limits, &used,
                               key->unedited && !job->has_others ? &key->source : NULL);
    if (passed == LIMIT_COUNT || key->value_count == 0 || import->tool->arguments.force)
        return true;
    import_print_refusal(import, job, passed == LIMIT_SIBLINGS ? "too_many_siblings" : "too_large",
                         key_limits_explain(&import->limits, &used, passed, text));
    return false;
}

static void take_found(struct import *import, struct job *job, const struct shoal_reply *found)
{
    const bool replaces = found->value_count == 0 || import->tool->arguments.options.overwrite;

    job->was_empty = found->value_count == 0;
    if (replaces)
        buffer_append(&job->context, found->context.data, found->context.size);
    else
        keep_missing(job, found);
    if (!check_limits(import, job, replaces ? 0 : found->value_count, found->values)) {
        job->fate = FATE_REFUSED;
        job->key->value_count = 0;
    }
}

static void take_result(struct import *import, struct job *job, const struct shoal_reply *reply)
{
    if (reply->method != SHOAL_GET) {
        job->key->value_count -= reply->method == SHOAL_PUT;
        job->was_empty |= job->clears;
        job->clears = false;
        job->written++;
        buffer_clear(&job->context);
        import_items_stored(job->key);
    } else if (!import_take_typed(import, job, reply)) {
        take_found(import, job, reply);
    }
    if (job->clears && job->fate != FATE_REFUSED) {
        import_prepare(import, job, SHOAL_DELETE);
        job->request.options.set |= SHOAL_OPTION_CONTEXT;
        job->request.options.context = shoal_view(job->context.data, job->context.size);
        submit(import, job);
    } else if (job->key->item_count > 0) {
        import_prepare(import, job, SHOAL_CHANGE);
        submit(import, job);
    } else {
        put_next(import, job);
    }
}

static void write_register(struct import *import, struct job *job)
{
    job->request.method = job->key->value_count > 0 ? SHOAL_REGISTER_PUT : SHOAL_REGISTER_DELETE;
    submit(import, job);
}

static void begin_register(struct import *import, struct job *job)
{
    if (job->key->version > rpc_option_rows[RPC_ROW_AFTER_VERSION].max) {
        import_print_refusal(import, job, "too_large", "a version above 2^52 cannot be imported");
    } else if (check_limits(import, job, 0, NULL)) {
        write_register(import, job);
        return;
    }
    job->fate = FATE_REFUSED;
    job_end(import, job);
}

/* A register that has a value stays as it is. Even a new version would take a lock from its
 * holder. */
static void take_register_reply(struct import *import, struct job *job,
                                const struct shoal_reply *reply)
{
    const struct shoal_register found = shoal_register_of(reply);
    const struct export_key *key = job->key;

    if (reply->failed) {
        job->request.method = SHOAL_REGISTER_GET;
        submit(import, job);
        return;
    }
    if (reply->method != SHOAL_REGISTER_GET) {
        job->written = key->value_count;
    } else if (!found.exists) {
        write_register(import, job);
        return;
    } else if (key->value_count > 0 && same(found.value, key->values[0].bytes) &&
               found.version >= key->version) {
        job->fate = FATE_PRESENT;
    } else {
        job->fate = FATE_KEPT;
        import->counts.kept_registers++;
        import->counts.lower_versions += found.version < key->version;
    }
    job_end(import, job);
}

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
    job->paused = true;
    import->paused_count++;
}

/* Deletes the values that the job has put, if they are all that the key has. They lie behind those
 * that are left. */
static bool take_back(const struct import *import, struct job *job)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply found = {0};
    CLEANUP(shoal_reply_fini) struct shoal_reply deleted = {0};
    struct export_key *key = job->key;

    import_prepare(import, job, SHOAL_GET);
    if (!job->was_empty || key->item_count > 0 ||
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

/* A key that passes a limit of this cluster does not stop the others. Older nodes, and tokens other
 * than the admin's, refuse a put with `force`. */
static bool stops_import(const struct job *job, const char *code)
{
    if (job->forced && (strcmp(code, "bad_request") == 0 || strcmp(code, "unauthorized") == 0))
        return false;
    return strcmp(code, "too_large") != 0 && strcmp(code, "too_many_siblings") != 0 &&
           strcmp(code, "wrong_type") != 0;
}

static void take_failure(struct import *import, struct job *job, const struct shoal_reply *reply)
{
    const bool may_apply =
        job->in_doubt || (reply->method != SHOAL_GET && reply->may_apply == 1) ||
        (reply->method == SHOAL_PUT && (reply->may_apply != 0 || job->request.options.retry));

    if (!import->stopped && stops_import(job, reply->code)) {
        import->stopped = true;
        (void)fprintf(stderr, "shoal: line %" PRIu64 ": %s: %s\n", job->key->line, reply->code,
                      reply->message);
    } else if (!import->stopped) {
        import_print_refusal(import, job, reply->code, reply->message);
    }
    job->fate = FATE_REFUSED;
    if (may_apply || (job->written > 0 && (reply_may_pass(reply) || !take_back(import, job))))
        job->fate = FATE_UNCERTAIN;
    job_end(import, job);
}

static void resume_jobs(struct import *import)
{
    wait_readable(-1, RETRY_PAUSE_US);
    for (unsigned i = 0; i < JOBS_MAX; i++) {
        if (import->jobs[i].paused)
            submit(import, &import->jobs[i]);
        import->jobs[i].paused = false;
    }
    import->paused_count = 0;
}

/* No owner can read the key. A put replaces the damaged record, so there is nothing to compare. */
static bool found_damage(const struct shoal_reply *reply)
{
    return reply->method == SHOAL_GET && reply_has_reason(reply, REASON_LAST_COPY);
}

static void get_untyped(struct import *import, struct job *job)
{
    import->untyped = true;
    import_prepare(import, job, SHOAL_GET);
    submit(import, job);
}

static void await_replies(struct import *import)
{
    struct shoal *shoal = import->tool->shoal;
    struct shoal_reply reply;

    assert(import->job_count > 0);
    if (import->paused_count == import->job_count)
        resume_jobs(import);
    check_outcome(import, shoal_step(shoal, shoal_under_way(shoal) ? -1 : 0));
    while (shoal_next(shoal, &reply)) {
        struct job *job = &import->jobs[reply.tag];
        const bool damaged = found_damage(&reply);

        job->in_doubt |= job->key->version && reply.failed && reply.may_apply == 1;
        if (tool_lacks_types(&reply) && job->key->item_count == 0)
            get_untyped(import, job);
        else if (import_forces_change(import, job, &reply))
            submit(import, job);
        else if (!damaged && !import->stopped &&
                 retry_repeats(&import->patience, import->tool, &reply, &job->failing_us))
            pause_job(import, job, &reply);
        else if (job->key->version && (!reply.failed || strcmp(reply.code, "conflict") == 0))
            take_register_reply(import, job, &reply);
        else if (!damaged && reply.failed)
            take_failure(import, job, &reply);
        else
            take_result(import, job, &reply);
        shoal_reply_fini(&reply);
    }
}

/* NULL: the key must wait. Two jobs for one key would both find its values missing. */
static struct job *free_job_for(struct import *import, const struct export_key *key)
{
    struct job *found = NULL;

    if (import->paused_count > 0 || import->job_bytes > JOBS_BYTES)
        return NULL;
    for (struct job *job = import->jobs; job < import->jobs + JOBS_MAX; job++) {
        if (!job->key)
            found = job;
        else if (same(job->key->key, key->key) && same(job->key->bucket, key->bucket))
            return NULL;
    }
    return found;
}

/* Removes the expired values. The lww value is put first, because it replaces all others. */
static void arrange_values(struct export_key *key)
{
    for (unsigned i = key->value_count; i-- > 0;) {
        const struct shoal_value value = key->values[i];

        if (has_expired(&value)) {
            remove_value(key, i);
        } else if (value.lww) {
            remove_value(key, i);
            key->values[key->value_count++] = value;
        }
    }
}

/* Takes over the key. */
static void begin_key(struct import *import, struct export_key *key)
{
    struct job *job = NULL;

    if (import->limits.of[LIMIT_SIBLINGS] == 0)
        import->stopped = !retry_ask_limits(&import->patience, import->tool, &import->limits);
    while (!import->stopped && !(job = free_job_for(import, key)))
        await_replies(import);
    if (!job) {
        mem_free(key);
        return;
    }
    arrange_values(key);
    *job = (struct job){.key = key, .collided = import_items_arrange(key, unix_now_ms())};
    job->fate = key->value_count + key->item_count > 0 ? FATE_STORED : FATE_EXPIRED;
    import->job_count++;
    import->job_bytes += key->size;
    if (key->version) {
        begin_register(import, job);
    } else if (job->fate == FATE_EXPIRED) {
        job_end(import, job);
    } else {
        import_prepare(import, job, SHOAL_GET);
        submit(import, job);
    }
}

/* Also after a failure, so that the counts include these keys. */
static void finish_jobs(struct import *import)
{
    while (import->job_count > 0)
        await_replies(import);
}

/* Reads the file once; without `stores` it only checks it. False: the cause was printed. */
static bool read_file(struct import *import, FILE *file, uint64_t size, bool stores)
{
    const struct arguments *arguments = &import->tool->arguments;
    CLEANUP(export_reader_fini) struct export_reader reader;
    struct progress progress;
    uint64_t count = 0;

    export_reader_init(&reader, file);
    progress_begin(&progress, stores ? "importing" : "checking", size, shoal_now_us());
    progress.quiet = arguments->json;
    for (struct export_key *key;
         !import->stopped && !interrupted() && (key = export_read(&reader));) {
        if (stores)
            begin_key(import, key);
        else
            mem_free(key);
        if (size == 0 && !lines_ready(&reader.lines))
            finish_jobs(import); /* they would time out while a pipe is silent */
        progress_show(&progress, MIN(reader.lines.consumed, size), ++count, shoal_now_us());
    }
    finish_jobs(import);
    import->stopped |= interrupted();
    if (reader.error[0] && !interrupted())
        (void)fprintf(stderr, "%sshoal: %s: %s\n", progress.shown_us ? "\n" : "",
                      arguments->positional[0], reader.error);
    if (!stores)
        import->stored.bytes_max = reader.may_repeat ? KEY_SET_BYTES_MAX : 0;
    else if (reader.may_repeat)
        key_set_warn(&import->stored);
    if (reader.error[0] || import->stopped)
        return false;
    progress_end(&progress, count, shoal_now_us());
    return true;
}

/* Values expire by the cluster's time, which the handle learns when it connects. If no node
 * answers, the writes report that. */
static void learn_time(struct tool *tool)
{
    const struct shoal_request ping = {.method = SHOAL_PING,
                                       .options.timeout_ms = tool->arguments.options.timeout_ms};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    (void)!shoal_call(tool->shoal, &ping, &reply);
}

enum exit_code tool_import(struct tool *tool)
{
    FILE *file = tool_open_input(tool->arguments.positional[0]);
    struct import import = {.tool = tool, .stored = {.bytes_max = PIPE_KEY_SET_BYTES}};
    bool complete;
    uint64_t size;

    if (!file)
        return TOOL_ERROR;
    interrupt_defer();
    size = file == stdin ? 0 : lines_file_size(file);
    complete =
        size == 0 || (read_file(&import, file, size, false) && fseek(file, 0, SEEK_SET) == 0);
    if (complete)
        learn_time(tool);
    complete = complete && read_file(&import, file, size, true);
    import_report(&import.counts, complete, tool->arguments.json);
    key_set_fini(&import.stored);
    if (file != stdin)
        (void)fclose(file);
    return complete && import.counts.fates[FATE_REFUSED] + import.counts.fates[FATE_UNCERTAIN] == 0
               ? TOOL_OK
               : TOOL_ERROR;
}
