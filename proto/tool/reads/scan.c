/* SPDX-License-Identifier: Apache-2.0
 *
 * scan: asks for page after page of sorted keys, or of a query's results, and prints them. */
#include "proto/tool/cli/retry.h"
#include "proto/tool/io/wait.h"
#include "proto/tool/reads/entries.h"
#include "proto/tool/reads/hints.h"
#include "proto/tool/reads/query_hints.h"

struct scan {
    const struct tool *tool;
    struct patience patience;
    struct buffer query;  /* its JSON text; empty for a scan of keys */
    struct buffer cursor; /* for the next page; empty at the end */
    uint64_t left;        /* how many keys may still be printed */
};

/* Without --values, a key is printed unescaped, as `shoal list` prints it. */
static void print_entry(const struct arguments *arguments, struct shoal_entry entry,
                        enum shoal_type type, struct shoal_bytes cursor)
{
    json_t *json;

    if (!arguments->json) {
        if (arguments->print_cursor)
            printf("%.*s\t", (int)cursor.size, (const char *)cursor.data);
        entry_print_line(entry, arguments->options.return_body || arguments->print_cursor);
        return;
    }
    json = entry_json(entry, type, arguments->options.return_body);
    if (cursor.size > 0)
        (void)json_object_set_new(json, "cursor", json_text(bytes_of(cursor.data, cursor.size)));
    json_print(json);
}

static enum exit_code take_page(struct scan *scan, struct shoal_page keys, struct bytes next)
{
    struct shoal_entry entry;
    enum shoal_type type;

    scan->left -= MIN(keys.count, scan->left);
    buffer_clear(&scan->cursor);
    buffer_append(&scan->cursor, next.data, next.size);
    for (struct shoal_bytes cursor = shoal_page_entry_cursor(&keys);
         entries_next(&keys, &entry, &type); cursor = shoal_page_entry_cursor(&keys)) {
        print_entry(&scan->tool->arguments, entry, type, cursor);
    }
    return fflush(stdout) != 0 || ferror(stdout) ? TOOL_ERROR : TOOL_OK;
}

static int call(const struct scan *scan, struct shoal_reply *ret_reply)
{
    const struct arguments *arguments = &scan->tool->arguments;
    const struct shoal_scan_request keys = {
        .bucket = shoal_text(arguments->positional[0]),
        .prefix = shoal_text(arguments->prefix),
        .after = shoal_text(arguments->after),
        .before = arguments->before ? shoal_text(arguments->before) : shoal_view(NULL, 0),
        .cursor = shoal_view(scan->cursor.data, scan->cursor.size),
        .limit = (uint32_t)MIN(scan->left, SHOAL_SCAN_LIMIT_MAX),
        .reverse = arguments->reverse,
        .options = arguments->options};
    const struct shoal_query_request query = {.size = sizeof(query),
                                              .bucket = keys.bucket,
                                              .query =
                                                  shoal_view(scan->query.data, scan->query.size),
                                              .cursor = keys.cursor,
                                              .limit = keys.limit,
                                              .reverse = keys.reverse,
                                              .options = keys.options};

    return scan->query.size > 0 ? shoal_query_call(scan->tool->shoal, &query, ret_reply)
                                : shoal_scan_call(scan->tool->shoal, &keys, ret_reply);
}

static enum exit_code next_page(struct scan *scan)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    struct shoal_scan_page keys;
    struct shoal_query_page results;

    for (uint64_t failing_us = 0;; wait_readable(-1, RETRY_PAUSE_US)) {
        const int r = call(scan, &reply);

        if (r)
            return tool_refused(r);
        if (!retry_repeats(&scan->patience, scan->tool, &reply, &failing_us))
            break;
        shoal_reply_fini(&reply);
    }
    if (reply.failed) {
        (void)tool_failed(scan->tool, &reply);
        hint_at_declaration(scan->tool, &reply);
        return TOOL_ERROR;
    }
    if (scan->query.size == 0 && shoal_scan_open(&reply, &keys))
        return take_page(scan, keys.keys, bytes_of(keys.cursor, keys.cursor_size));
    if (scan->query.size > 0 && shoal_query_open(&reply, &results))
        return take_page(scan, results.keys, bytes_of_string(results.cursor));
    return tool_complain("%s sent a malformed page", reply.node);
}

static const char *advice_on_json(const struct query_fault *fault)
{
    if (strstr(fault->syntax, "invalid escape"))
        return "; inside JSON, write each backslash twice";
    if (!strchr(fault->problem, '"') || memchr(fault->text.data, '"', fault->text.size))
        return "";
    return "; put single quotes around it, or the shell removes the double ones";
}

static enum exit_code complain_of_part(const struct query_fault *fault)
{
    char flag[32];

    (void)snprintf(flag, sizeof(flag), "%s", fault->part);
    for (char *at; (at = strchr(flag, '_'));)
        *at = '-';
    return tool_complain("--%s %s%s%s%s", flag, fault->problem, fault->syntax[0] ? "; " : "",
                         fault->syntax, advice_on_json(fault));
}

/* Leaves the query empty if no flag asks for one. */
static enum exit_code prepare_query(struct scan *scan)
{
    const struct arguments *arguments = &scan->tool->arguments;
    const struct bytes cursor = arguments->query_cursor;
    struct query_fault fault;

    if (!query_parts_are_given(&arguments->query)) {
        if (!cursor.data && !arguments->print_cursor)
            return TOOL_OK;
        return tool_complain("--%s is for a query, so it needs --where, --missing or --order-by; a "
                             "scan of keys continues with --after or --before",
                             cursor.data ? "cursor" : "print-cursor");
    }
    if (arguments->prefix || arguments->after || arguments->before) {
        return tool_complain("a query takes no --prefix, --after or --before, because those mean "
                             "keys; limit the field of --order-by with --starts-with, --at-least, "
                             "--above, --at-most or --below, and continue with --cursor");
    }
    if (cursor.size > SHOAL_QUERY_CURSOR_SIZE_MAX)
        return tool_complain("--cursor has %zu bytes, which is more than any cursor", cursor.size);
    buffer_append(&scan->cursor, cursor.data, cursor.size);
    return query_parts_join(&arguments->query, &scan->query, &fault) ? TOOL_OK
                                                                     : complain_of_part(&fault);
}

static void explain_empty_result(const struct scan *scan)
{
    if (scan->query.size > 0 && !scan->tool->arguments.json &&
        hint_at_empty_result(scan->tool, shoal_view(scan->query.data, scan->query.size)))
        return;
    /* The prefix is left out, because with it the nodes might read all registers of the bucket. */
    hint_at_registers(scan->tool, NULL, "--registers scans them");
}

static enum exit_code walk(struct scan *scan)
{
    const uint64_t limit = scan->left;

    do {
        if (next_page(scan) != TOOL_OK)
            return TOOL_ERROR;
    } while (scan->cursor.size > 0 && scan->left > 0);
    if (scan->left == limit && !scan->tool->arguments.query_cursor.data)
        explain_empty_result(scan);
    return TOOL_OK;
}

enum exit_code tool_scan(struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;
    struct scan scan = {.tool = tool, .left = arguments->limit ? arguments->limit : UINT64_MAX};
    enum exit_code code;

    if (!arguments->positional[0][0])
        return tool_complain("the name of the bucket is empty");
    code = prepare_query(&scan) == TOOL_OK ? walk(&scan) : TOOL_ERROR;
    buffer_fini(&scan.query);
    buffer_fini(&scan.cursor);
    return code;
}
