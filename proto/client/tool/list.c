/* SPDX-License-Identifier: Apache-2.0
 *
 * list, drop and export: each asks for page after page, and keeps only the present one. */
#include "proto/client/tool/export_file.h"
#include "proto/client/tool/patience.h"
#include "proto/client/tool/progress.h"
#include "proto/client/tool/terminal.h"
#include "proto/client/tool/wait.h"

#include <inttypes.h>

struct walk {
    struct tool *tool;
    enum shoal_method method;
    const char *doing; /* for the progress bar; NULL: none */
    void (*take)(struct walk *walk, struct shoal_entry entry); /* NULL: only count */
    struct patience patience;
    struct export_totals exported;
    uint64_t count;
    bool uncounted; /* a page failed that may have deleted keys */
};

/* On TOOL_OK the reply is a result. */
static enum exit_code fetch(struct walk *walk, const struct shoal_request *request,
                            struct shoal_reply *ret_reply)
{
    for (uint64_t failing_us = 0;; wait_readable(-1, PATIENCE_PAUSE_US)) {
        const int r = shoal_call(walk->tool->shoal, request, ret_reply);

        if (r)
            return tool_refused(r);
        walk->uncounted |= ret_reply->may_apply == 1;
        if (!patience_repeats(&walk->patience, walk->tool, ret_reply, &failing_us))
            return ret_reply->failed ? tool_failed(walk->tool, ret_reply) : TOOL_OK;
        shoal_reply_fini(ret_reply);
    }
}

/* Replaces `page` with the one behind it. */
static enum exit_code next_page(struct walk *walk, struct shoal_page *page)
{
    const struct arguments *arguments = &walk->tool->arguments;
    const struct shoal_request request = {.method = walk->method,
                                          .bucket = shoal_text(arguments->positional[0]),
                                          .key = shoal_text(arguments->prefix),
                                          .value = {page->cursor, page->cursor_size},
                                          .options = arguments->options};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    struct shoal_entry entry;

    if (fetch(walk, &request, &reply) != TOOL_OK)
        return TOOL_ERROR;
    if (!shoal_page_open(&reply, page)) {
        (void)fprintf(stderr, "shoal: %s sent a malformed page\n", reply.node);
        return TOOL_ERROR;
    }
    walk->count += page->count;
    while (walk->take && shoal_page_next(page, &entry))
        walk->take(walk, entry);
    return fflush(stdout) == 0 && !ferror(stdout) ? TOOL_OK : TOOL_ERROR;
}

static enum exit_code walk_pages(struct walk *walk)
{
    const struct arguments *arguments = &walk->tool->arguments;
    struct shoal_page page = {0};
    struct progress progress;

    /* An unset shell variable must not stand for all buckets, or drop all keys. */
    if (arguments->positional_count > 0 && !arguments->positional[0][0]) {
        (void)fputs("shoal: the name of the bucket is empty\n", stderr);
        return TOOL_ERROR;
    }
    if (walk->method == SHOAL_DROP && arguments->prefix && !arguments->prefix[0]) {
        (void)fputs("shoal: --prefix is empty; leave it out to drop all keys\n", stderr);
        return TOOL_ERROR;
    }
    progress_begin(&progress, walk->doing, 1000000, shoal_now_us());
    progress.quiet = !walk->doing || arguments->json || (walk->take && terminal_is(stdout));
    do {
        if (next_page(walk, &page) != TOOL_OK) {
            (void)fprintf(stderr,
                          "shoal: stopped early, after %" PRIu64 " keys; run the command again\n",
                          walk->count);
            return TOOL_ERROR;
        }
        progress_show(&progress, page.done_ppm, walk->count, shoal_now_us());
    } while (page.cursor_size > 0);
    progress_end(&progress, walk->count, shoal_now_us());
    return TOOL_OK;
}

static void print_key(struct walk *walk, struct shoal_entry entry)
{
    if (walk->tool->arguments.json) {
        json_print(json_pack("{s:o}", "key", json_bytes(bytes_of(entry.key.data, entry.key.size))));
        return;
    }
    (void)fwrite(entry.key.data, 1, entry.key.size, stdout);
    (void)fputc('\n', stdout);
}

enum exit_code tool_list(struct tool *tool)
{
    struct walk walk = {.tool = tool,
                        .method = SHOAL_LIST,
                        .doing = tool->arguments.count && terminal_is(stderr) ? "counting" : NULL,
                        .take = tool->arguments.count ? NULL : print_key};

    if (walk_pages(&walk) != TOOL_OK)
        return TOOL_ERROR;
    if (tool->arguments.count && tool->arguments.json)
        json_print(json_pack("{s:I}", "count", (json_int_t)walk.count));
    else if (tool->arguments.count)
        printf("%" PRIu64 "\n", walk.count);
    return TOOL_OK;
}

enum exit_code tool_drop(struct tool *tool)
{
    struct walk walk = {.tool = tool, .method = SHOAL_DROP, .doing = "dropping"};

    if (walk_pages(&walk) != TOOL_OK)
        return TOOL_ERROR;
    if (tool->arguments.json)
        json_print(json_pack("{s:I}", "dropped", (json_int_t)walk.count));
    else
        printf("%s%" PRIu64 " %s dropped\n", walk.uncounted ? "at least " : "", walk.count,
               walk.count == 1 ? "key" : "keys");
    return TOOL_OK;
}

static void export_key(struct walk *walk, struct shoal_entry entry)
{
    export_write_key(stdout, &walk->exported, entry);
}

enum exit_code tool_export(struct tool *tool)
{
    struct walk walk = {
        .tool = tool, .method = SHOAL_LIST, .doing = "exporting", .take = export_key};

    tool->arguments.json = false; /* errors do not belong into the file */
    tool->arguments.options.set |= SHOAL_OPTION_RETURN_BODY;
    tool->arguments.options.return_body = true;
    export_write_header(stdout);
    if (walk_pages(&walk) != TOOL_OK)
        return TOOL_ERROR;
    export_write_end(stdout, &walk.exported);
    if (walk.count == 0 && tool->arguments.positional_count > 0) {
        (void)fprintf(
            stderr,
            "shoal: found no keys in the bucket '%s'; 'shoal export >FILE' exports all buckets\n",
            tool->arguments.positional[0]);
    }
    return TOOL_OK;
}
