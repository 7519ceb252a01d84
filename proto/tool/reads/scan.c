/* SPDX-License-Identifier: Apache-2.0
 *
 * scan: asks for page after page of sorted keys, and prints them. */
#include "proto/tool/cli/retry.h"
#include "proto/tool/io/wait.h"
#include "proto/tool/reads/entries.h"
#include "proto/tool/reads/hints.h"

/* Without --values, a key is printed unescaped, as `shoal list` prints it. */
static void print_keys(const struct arguments *arguments, struct shoal_page keys)
{
    struct shoal_entry entry;
    enum shoal_type type;

    while (entries_next(&keys, &entry, &type)) {
        (void)entry_warn_if_unsettled(&entry);
        if (arguments->json)
            json_print(entry_json(entry, type, arguments->options.return_body));
        else
            entry_print_line(entry, arguments->options.return_body);
    }
}

/* Replaces `page` with the next page, and prints that. */
static enum exit_code next_page(const struct tool *tool, struct patience *patience,
                                const struct shoal_scan_request *request,
                                struct shoal_scan_page *page)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    for (uint64_t failing_us = 0;; wait_readable(-1, RETRY_PAUSE_US)) {
        const int r = shoal_scan_call(tool->shoal, request, &reply);

        if (r)
            return tool_refused(r);
        if (!retry_repeats(patience, tool, &reply, &failing_us))
            break;
        shoal_reply_fini(&reply);
    }
    if (reply.failed)
        return tool_failed(tool, &reply);
    if (!shoal_scan_open(&reply, page))
        return tool_complain("%s sent a malformed page", reply.node);
    print_keys(&tool->arguments, page->keys);
    return fflush(stdout) != 0 || ferror(stdout) ? TOOL_ERROR : TOOL_OK;
}

enum exit_code tool_scan(struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;
    struct shoal_scan_request request = {.bucket = shoal_text(arguments->positional[0]),
                                         .prefix = shoal_text(arguments->prefix),
                                         .after = shoal_text(arguments->after),
                                         .before = shoal_text(arguments->before),
                                         .reverse = arguments->reverse,
                                         .options = arguments->options};
    const uint64_t limit = arguments->limit ? arguments->limit : UINT64_MAX;
    uint64_t left = limit;
    struct shoal_scan_page page = {0};
    struct patience patience = {0};

    if (request.bucket.size == 0)
        return tool_complain("the name of the bucket is empty");
    do {
        request.cursor = shoal_view(page.cursor, page.cursor_size);
        request.limit = (uint32_t)MIN(left, (uint64_t)SHOAL_SCAN_LIMIT_MAX);
        if (next_page(tool, &patience, &request, &page) != TOOL_OK)
            return TOOL_ERROR;
        left -= MIN(page.keys.count, left);
    } while (page.cursor_size > 0 && left > 0);
    /* The prefix is left out, because with it the nodes might read all registers of the bucket. */
    if (left == limit)
        hint_at_registers(tool, NULL, "--registers scans them");
    return patience.incomplete ? TOOL_INCOMPLETE : TOOL_OK;
}
