/* SPDX-License-Identifier: Apache-2.0
 *
 * get-many: prints the values of the keys in its arguments, or in a file. */
#include "proto/base/base64.h"
#include "proto/base/memory.h"
#include "proto/tool/cli/lines.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/reads/hints.h"

#include <inttypes.h>

enum {
    KEYS_MAX = 1000,          /* the most keys in one round */
    KEYS_FIRST = 16,          /* keys in the first round, while the size of the values is unknown */
    REPLIES_BYTES = 16 << 20, /* the replies of one round should have about this size */
    FAILURES_SHOWN = 10,
};

struct get_many {
    struct tool *tool;
    struct buffer names;
    /* Only the keys' sizes are set until they are fetched, because `names` may still move. */
    struct shoal_bytes keys[KEYS_MAX];
    struct shoal_reply replies[KEYS_MAX];
    unsigned count, wanted;
    uint64_t failed, missing, with_siblings;
    bool stopped; /* The command has given up, and printed the cause. */
};

static void print_json(struct shoal_bytes key, const struct shoal_reply *reply)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    json_t *json = json_of_reply(reply);

    base64_encode(bytes_of(key.data, key.size), &text);
    (void)json_object_set_new(json, "key", json_text(buffer_bytes(&text)));
    json_print(json);
}

static void take_reply(struct get_many *job, struct shoal_bytes key,
                       const struct shoal_reply *reply)
{
    const bool registers = job->tool->arguments.registers;
    const struct shoal_register found = shoal_register_of(registers ? reply : NULL);
    const struct shoal_bytes *values = registers ? &found.value : reply->values;
    const size_t count = registers ? found.exists : reply->value_count;

    job->failed += reply->failed;
    job->missing += !reply->failed && count == 0;
    job->with_siblings += count > 1;
    if (job->tool->arguments.json) {
        print_json(key, reply);
        return;
    }
    if (reply->failed && job->failed <= FAILURES_SHOWN) {
        tool_complain("cannot get %.*s:", (int)key.size, (const char *)key.data);
        tool_print_failure(reply);
    }
    if (!registers && !reply->failed && count == 0 && job->missing == 1)
        hint_at_register(job->tool, shoal_text(job->tool->arguments.positional[0]), key,
                         "shoal register get reads it");
    for (unsigned i = 0; i < count; i++) {
        tool_print_escaped(key, "\t\n\\");
        (void)fputc('\t', stdout);
        tool_print_escaped(values[i], "\t\n\\");
        (void)fputc('\n', stdout);
    }
}

static int ask(struct get_many *job)
{
    const struct arguments *arguments = &job->tool->arguments;
    const struct shoal_bytes bucket = shoal_text(arguments->positional[0]);
    const struct shoal_keys keys = {job->keys, job->count};
    const struct shoal_register_options options = {.timeout_ms = arguments->options.timeout_ms};

    if (arguments->registers)
        return shoal_register_get_many(job->tool->shoal, bucket, keys, &options, job->replies);
    return shoal_get_many(job->tool->shoal, bucket, keys, &arguments->options, job->replies);
}

static void fetch(struct get_many *job)
{
    const uint64_t failed_before = job->failed;
    size_t at = 0, bytes = 1;
    int r;

    for (unsigned i = 0; i < job->count; at += job->keys[i++].size)
        job->keys[i].data = job->names.data + at;
    r = ask(job);
    if (r)
        tool_refused(r);
    for (unsigned i = 0; r == 0 && i < job->count; i++) {
        take_reply(job, job->keys[i], &job->replies[i]);
        bytes += job->replies[i].result.size;
        shoal_reply_fini(&job->replies[i]);
    }
    job->stopped = r != 0 || ferror(stdout);
    if (job->count == KEYS_MAX && job->failed - failed_before == KEYS_MAX) {
        tool_complain("a thousand keys have failed in a row; the rest was not asked for");
        job->stopped = true;
    }
    /* A round at most doubles, because the next values may be much larger than these. */
    job->wanted = MIN(2 * job->count, KEYS_MAX);
    job->wanted =
        (unsigned)MIN((uint64_t)job->count * REPLIES_BYTES / bytes + 1, (uint64_t)job->wanted);
    job->count = 0;
    buffer_clear(&job->names);
}

static void add_key(struct get_many *job, struct bytes key)
{
    buffer_append(&job->names, key.data, key.size);
    job->keys[job->count++].size = key.size;
    if (job->count == job->wanted)
        fetch(job);
}

static void add_lines(struct get_many *job, const char *name)
{
    CLEANUP(lines_fini) struct lines lines = {.file = tool_open_input(name)};
    struct bytes line;

    job->stopped = !lines.file;
    while (!job->stopped && lines_next(&lines, &line)) {
        if (line.size > SHOAL_KEY_SIZE_MAX) {
            tool_complain("%s, line %" PRIu64 ": a key may have %d bytes, not %zu", name,
                          lines.number, SHOAL_KEY_SIZE_MAX, line.size);
            job->failed++;
        } else if (line.size > 0) {
            add_key(job, line);
        }
    }
    if (lines.error) {
        tool_complain("%s: %s", name, lines.error);
        job->failed++;
    }
    if (lines.file && lines.file != stdin)
        (void)fclose(lines.file);
}

static enum exit_code report(const struct get_many *job)
{
    if (!job->tool->arguments.json && job->failed + job->missing + job->with_siblings > 0)
        tool_complain("not found: %" PRIu64 "; with siblings: %" PRIu64 "; failed: %" PRIu64,
                      job->missing, job->with_siblings, job->failed);
    if (job->failed > 0 || job->stopped)
        return TOOL_ERROR;
    if (job->with_siblings > 0)
        return TOOL_SIBLINGS;
    return job->missing > 0 ? TOOL_NOT_FOUND : TOOL_OK;
}

enum exit_code tool_get_many(struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;
    CLEANUP(mem_freep) struct get_many *job = mem_alloc(sizeof(*job));

    if ((arguments->positional_count > 1) == (arguments->file != NULL))
        return tool_complain("get-many takes its keys as arguments, or with --file; '-' there is "
                             "standard input");
    if (arguments->registers &&
        (arguments->options.set & ~(SHOAL_OPTION_REGISTERS | SHOAL_OPTION_TIMEOUT_MS)))
        return tool_complain(
            "--n, --r, --pr, --no-sloppy, --lww and --notfound-ok have no meaning for registers");
    job->tool = tool;
    job->wanted = KEYS_FIRST;
    if (arguments->file)
        add_lines(job, arguments->file);
    for (unsigned i = 1; i < arguments->positional_count && !job->stopped; i++)
        add_key(job, bytes_of_string(arguments->positional[i]));
    if (job->count > 0 && !job->stopped)
        fetch(job);
    buffer_fini(&job->names);
    return report(job);
}
