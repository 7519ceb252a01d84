/* SPDX-License-Identifier: Apache-2.0
 *
 * follow: prints the changes of a bucket as they happen. A script should not have to know about
 * partitions, so any reset becomes one of all keys. */
#include "proto/base/base64.h"
#include "proto/base/text.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_follow.h"
#include "proto/tool/cli/retry.h"
#include "proto/tool/io/directory.h"
#include "proto/tool/io/terminal.h"
#include "proto/tool/reads/entries.h"
#include "proto/tool/reads/hints.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>

enum {
    WAIT_MS = 30000,
    PAGE_KEYS_MAX = 1000,
    /* Pages are made smaller if the reader needs longer than this for one. */
    PRINT_US = 1000 * 1000,
};

struct follower {
    struct tool *tool;
    struct patience patience;
    struct buffer cursor;
    bool caught_up, has_page;
    bool found_nothing; /* The follower began without a cursor, and has seen no key yet. */
    uint32_t limit;
    uint64_t changed_us;
};

/* Decodes the cursor if the file has the base64 text that --print-cursor gave. No binary cursor is
 * valid base64, so the two cannot be confused. */
static void decode_printed(struct buffer *cursor)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    CLEANUP(buffer_fini) struct buffer decoded = {0};

    for (size_t i = 0; i < cursor->size; i++) {
        if (cursor->data[i] == '\0')
            return;
        if (!strchr(" \t\r\n", cursor->data[i]))
            buffer_append_u8(&text, cursor->data[i]);
    }
    buffer_append_u8(&text, '\0');
    if (!base64_decode((const char *)text.data, &decoded))
        return;
    buffer_clear(cursor);
    buffer_append(cursor, decoded.data, decoded.size);
}

static enum exit_code load_cursor(const char *path, struct buffer *cursor)
{
    FILE *file = file_open(path);
    uint8_t piece[4096];
    size_t size;

    if (!file)
        return errno == ENOENT ? TOOL_OK
                               : tool_complain("cannot read %s: %s", path, strerror(errno));
    while (cursor->size <= 2 * (size_t)SHOAL_FOLLOW_CURSOR_SIZE_MAX &&
           (size = fread(piece, 1, sizeof(piece), file)) > 0)
        buffer_append(cursor, piece, size);
    (void)fclose(file);
    decode_printed(cursor);
    if (cursor->size > SHOAL_FOLLOW_CURSOR_SIZE_MAX)
        return tool_complain("%s is too large to hold a cursor", path);
    return TOOL_OK;
}

/* Returns 0 or a negative errno. A crash leaves either the old cursor or the new one. */
static int save_cursor(const char *path, struct shoal_bytes cursor)
{
    char unfinished[PATH_MAX];
    FILE *file;
    int r, closed;

    if (snprintf(unfinished, sizeof(unfinished), "%s.unfinished", path) >= (int)sizeof(unfinished))
        return -ENAMETOOLONG;
    (void)file_remove(unfinished);
    file = file_create(unfinished);
    if (!file)
        return -errno;
    r = fwrite(cursor.data, 1, cursor.size, file) == cursor.size ? 0 : -errno;
    closed = file_sync_and_close(file);
    return r ? r : closed ? closed : file_move(unfinished, path);
}

static void print_event(const struct arguments *arguments, const char *event)
{
    if (arguments->json)
        json_print(json_pack("{s:s}", "event", event));
    else
        puts(event);
}

static void print_cursor(const struct arguments *arguments, struct shoal_bytes cursor)
{
    json_auto_t *text = json_view(cursor);

    if (arguments->json)
        json_print(json_pack("{s:s, s:O}", "event", "cursor", "cursor", text));
    else
        printf("cursor\t%s\n", json_string_value(text));
}

static void append_item(json_t *items, json_t *item, uint64_t expires_ms)
{
    if (expires_ms)
        (void)json_object_set_new(item, "expires_ms", json_integer((json_int_t)expires_ms));
    (void)json_array_append_new(items, item);
}

static json_t *item_json(const struct shoal_item *item)
{
    json_t *json = json_object();

    if (item->kind != SHOAL_ITEM_COUNTER) {
        (void)json_object_set_new(json, item->kind == SHOAL_ITEM_ELEMENT ? "element" : "field",
                                  json_view(item->name));
    }
    if (item->kind == SHOAL_ITEM_VALUE)
        (void)json_object_set_new(json, "value", json_view(item->value));
    else if (item->kind != SHOAL_ITEM_ELEMENT)
        (void)json_object_set_new(json, "count", json_integer(item->count));
    return json;
}

/* Returns the values and items of the page's next key, or NULL if the key has come without them. */
static json_t *items_json(struct shoal_page page)
{
    json_auto_t *items = json_array();
    struct shoal_entry entry;
    struct shoal_typed typed;

    if (!shoal_page_next_typed(&page, &entry, &typed))
        return NULL;
    for (struct shoal_value value; shoal_entry_next(&entry, &value);) {
        append_item(items, json_pack("{s:o}", "value", json_view(value.bytes)), value.expires_ms);
    }
    for (struct shoal_item item; shoal_typed_next(&typed, &item);)
        append_item(items, item_json(&item), item.expires_ms);
    return json_array_size(items) > 0 ? json_incref(items) : NULL;
}

/* A register's version stands between its key and its value. A deleted register has neither. */
static void print_line(const char *event, struct shoal_entry entry)
{
    const uint64_t version = shoal_entry_version(&entry);

    printf("%s\t", event);
    tool_print_escaped(entry.key, "\t\n\\");
    if (version)
        printf("\t%" PRIu64, version);
    entry_print_values(entry);
}

static void print_changes(const struct arguments *arguments, struct shoal_follow_page page)
{
    struct shoal_follow_change change;
    struct shoal_entry entry;
    enum shoal_type type;

    for (struct shoal_page at = page.keys;
         shoal_follow_peek(&page, &change) && entries_next(&page.keys, &entry, &type);
         at = page.keys) {
        const char *event = change.deleted ? "deleted" : "changed";
        json_t *json;

        if (!arguments->json) {
            print_line(event, entry);
            continue;
        }
        json = json_pack("{s:s, s:o*, s:o*}", "event", event, "expires_ms",
                         change.expires_ms ? json_integer((json_int_t)change.expires_ms) : NULL,
                         "items", items_json(at));
        (void)json_object_update_new(json, entry_json(entry, type, arguments->options.return_body));
        json_print(json);
    }
}

/* The nodes must hear from a follower before they purge a delete, so a slow reader gets pages that
 * it can take in a second. */
static void adapt_limit(struct follower *follower, uint64_t keys, uint64_t took_us)
{
    if (took_us > PRINT_US && keys > 0)
        follower->limit = (uint32_t)MAX(keys * PRINT_US / took_us, UINT64_C(1));
    else if (took_us < PRINT_US / 2 && keys > 0)
        follower->limit = MIN(2 * follower->limit, PAGE_KEYS_MAX);
}

static void explain_reset(const struct shoal_reply *reply)
{
    const struct shoal_bytes view = shoal_follow_reset_cause(reply);
    const struct bytes cause = bytes_of(view.data, view.size);

    if (cause.size == 0 || bytes_equal(cause, bytes_of_string("start")))
        return;
    (void)tool_complain("the follower gets a reset, with the cause %.*s%s", (int)cause.size,
                        (const char *)cause.data,
                        bytes_equal(cause, bytes_of_string("purge"))
                            ? "; the bucket setting keep_deletes prevents that"
                            : "");
}

/* A follower with --from-now has not been told of the keys that exist, so it must look for them. */
static void hint_if_only_registers(const struct tool *tool)
{
    if (!tool->arguments.from_now || hint_sees_only_registers(tool, tool->arguments.prefix))
        hint_at_registers(tool, tool->arguments.prefix, "--registers follows them");
}

static enum exit_code take_page(struct follower *follower, struct shoal_follow_page page)
{
    const struct arguments *arguments = &follower->tool->arguments;
    const bool was_caught_up = follower->caught_up;
    const uint64_t begun_us = shoal_now_us();
    const bool moves =
        !bytes_equal(buffer_bytes(&follower->cursor), bytes_of(page.cursor.data, page.cursor.size));
    const bool saves = arguments->cursor_file && !arguments->print_cursor;
    uint32_t partition;
    const bool resets = shoal_follow_next_reset(&page, &partition);
    int r = 0;

    buffer_clear(&follower->cursor);
    follower->caught_up = false;
    if (resets && !page.reset_all && !arguments->from_now)
        return TOOL_OK; /* The next request has no cursor, and so begins anew. */
    if (resets)
        print_event(arguments, "reset");
    print_changes(arguments, page);
    if (page.caught_up && (!was_caught_up || page.keys.count > 0))
        print_event(arguments, "caught-up");
    if (arguments->print_cursor && moves)
        print_cursor(arguments, page.cursor);
    /* Lines that still lie in the pipe are lost with it, so the cursor must not pass them. */
    if (fflush(stdout) != 0 || ferror(stdout) || (saves && !terminal_drain()))
        return TOOL_ERROR;
    adapt_limit(follower, page.keys.count, shoal_now_us() - begun_us);
    buffer_append(&follower->cursor, page.cursor.data, page.cursor.size);
    follower->caught_up = page.caught_up;
    if (page.keys.count > 0 || !page.caught_up)
        follower->changed_us = shoal_now_us();
    follower->found_nothing &= page.keys.count == 0;
    if (page.caught_up && follower->found_nothing)
        hint_if_only_registers(follower->tool);
    follower->found_nothing &= !page.caught_up;
    if (saves)
        r = save_cursor(arguments->cursor_file, page.cursor);
    return r ? tool_complain("cannot write %s: %s", arguments->cursor_file, strerror(-r)) : TOOL_OK;
}

static uint32_t wait_left_ms(const struct follower *follower)
{
    const struct integer_flag *wait_ms = &follower->tool->arguments.wait_ms;
    const int64_t left_ms =
        wait_ms->value - (int64_t)(shoal_now_us() - follower->changed_us) / 1000;

    return wait_ms->given && left_ms < WAIT_MS ? (uint32_t)MAX(left_ms, INT64_C(0)) : WAIT_MS;
}

static enum exit_code explain_failure(const struct follower *follower,
                                      const struct shoal_reply *reply)
{
    const char *path = follower->tool->arguments.cursor_file;

    if (reply_has_reason(reply, REASON_BAD_CURSOR) && path)
        (void)tool_complain("the cursor in %s cannot be used; delete that file to begin anew",
                            path);
    return tool_failed(follower->tool, reply);
}

/* Waiting cannot cure a certificate that was wrong from the start, or TLS that was forgotten. */
static bool tries_again(struct follower *follower, const struct shoal_reply *reply,
                        uint64_t *failing_us)
{
    if (!follower->has_page && reply->failed &&
        (reply_has_reason(reply, REASON_CERTIFICATE) ||
         (reply_has_reason(reply, REASON_TLS) && !follower->tool->arguments.tls)))
        return false;
    return retry_repeats(&follower->patience, follower->tool, reply, failing_us);
}

/* As shoal_follow_call, but it ends with -EPIPE as soon as nobody reads the output any more. */
static int call_for_reader(struct shoal *shoal, const struct shoal_follow_request *request,
                           struct shoal_reply *ret_reply)
{
    uint64_t id;
    int r = shoal_follow_submit(shoal, request, &id);

    while (r == 0 && (r = shoal_step(shoal, 0)) == 0 && !shoal_next(shoal, ret_reply))
        if (!terminal_wait_with_reader(shoal_fd(shoal), shoal_wait_ms(shoal)))
            r = -EPIPE;
    return r;
}

static enum exit_code next_page(struct follower *follower)
{
    const struct tool *tool = follower->tool;
    struct shoal_follow_request request = {
        .bucket = shoal_text(tool->arguments.positional[0]),
        .prefix = shoal_text(tool->arguments.prefix),
        .cursor = shoal_view(follower->cursor.data, follower->cursor.size),
        .limit = follower->limit,
        .wait_ms = follower->caught_up ? wait_left_ms(follower) : 0,
        .options = tool->arguments.options};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    struct shoal_follow_page page;

    for (uint64_t failing_us = 0;;) {
        const int r = call_for_reader(tool->shoal, &request, &reply);

        if (r)
            return r == -EPIPE ? TOOL_ERROR : tool_refused(r);
        if (!tries_again(follower, &reply, &failing_us))
            break;
        shoal_reply_fini(&reply);
        /* Do not wait for a change, so that the end of the outage shows at once. */
        request.wait_ms = 0;
        if (!terminal_wait_with_reader(-1, RETRY_PAUSE_US / 1000))
            return TOOL_ERROR;
    }
    if (reply.failed)
        return explain_failure(follower, &reply);
    if (!shoal_follow_open(&reply, &page))
        return tool_complain("%s sent a malformed page", reply.node);
    if (shoal_follow_is_from_now(&reply) != tool->arguments.from_now) {
        return tool_complain("the cursor in %s was made %s --from-now; delete that file to change "
                             "that",
                             tool->arguments.cursor_file,
                             tool->arguments.from_now ? "without" : "with");
    }
    follower->has_page = true;
    explain_reset(&reply);
    return take_page(follower, page);
}

enum exit_code tool_follow(struct tool *tool)
{
    struct follower follower = {.tool = tool, .limit = PAGE_KEYS_MAX, .changed_us = shoal_now_us()};
    const char *path = tool->arguments.cursor_file;
    enum exit_code code;

    if (!tool->arguments.positional[0][0] || (path && !path[0]))
        return tool_complain("the name of the %s is empty", path && !path[0] ? "file" : "bucket");
    code = path ? load_cursor(path, &follower.cursor) : TOOL_OK;
    follower.found_nothing = follower.cursor.size == 0;
    if (tool->arguments.from_now && follower.cursor.size == 0)
        text_append(&follower.cursor, SHOAL_FOLLOW_NOW);
    /* Without a time limit, it also waits for a cluster that is down at its start. */
    follower.patience.reached = !tool->arguments.wait_ms.given;
    while (code == TOOL_OK && !(follower.caught_up && wait_left_ms(&follower) == 0))
        code = next_page(&follower);
    buffer_fini(&follower.cursor);
    return code;
}
