/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/commands/walk.h"

#include "proto/client/lib/reply.h"
#include "proto/tool/io/interrupt.h"
#include "proto/tool/io/terminal.h"
#include "proto/tool/reads/entries.h"

#include <inttypes.h>

static struct shoal_request page_request(const struct arguments *arguments,
                                         enum shoal_method method, const struct shoal_page *before)
{
    const char *prefix = arguments->prefix;

    return (struct shoal_request){.method = method,
                                  .bucket = shoal_text(arguments->positional[0]),
                                  .key = prefix ? shoal_text(prefix) : shoal_view(NULL, 0),
                                  .value = {before->cursor, before->cursor_size},
                                  .options = arguments->options};
}

static enum exit_code fetch(struct walk *walk, const struct shoal_request *request,
                            struct shoal_reply *ret_reply)
{
    const int r = retry_call(&walk->patience, walk->tool, request, ret_reply);
    json_auto_t *answer = r == 0 && walk->method == SHOAL_DROP ? json_of_reply(ret_reply) : NULL;

    walk->uncounted |= walk->patience.may_have_applied || json_get_bool(answer, "uncounted");
    if (r)
        return tool_refused(r);
    if (!ret_reply->failed)
        return TOOL_OK;
    walk->denied = strcmp(ret_reply->code, "unauthorized") == 0;
    if (!walk->report)
        return tool_failed(walk->tool, ret_reply);
    (void)json_object_update(walk->report, answer);
    return TOOL_ERROR;
}

/* Replaces `page` with the next page. */
static enum exit_code next_page(struct walk *walk, struct shoal_page *page)
{
    const struct shoal_request request = page_request(&walk->tool->arguments, walk->method, page);
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    struct listed listed;
    const enum exit_code code = interrupted() ? TOOL_ERROR : fetch(walk, &request, &reply);
    uint64_t count;

    if (code != TOOL_OK)
        return TOOL_ERROR;
    if (!shoal_page_open(&reply, page))
        return tool_complain("%s sent a malformed page", reply.node);
    count = page->count;
    while (walk->take) {
        listed.key_ttl_ms = shoal_page_key_ttl_ms(page);
        if (!shoal_page_next_typed(page, &listed.entry, &listed.typed))
            break;
        walk->take(walk, &listed);
    }
    if (fflush(stdout) != 0 || ferror(stdout)) {
        walk->uncounted = true;
        return TOOL_ERROR;
    }
    walk->count += count;
    return TOOL_OK;
}

/* An unset shell variable must not stand for all buckets. */
enum exit_code walk_check_names(const struct arguments *arguments)
{
    if (arguments->positional_count > 0 && !arguments->positional[0][0])
        return tool_complain("the name of the bucket is empty");
    return TOOL_OK;
}

void walk_begin(struct walk *walk)
{
    progress_begin(&walk->progress, walk->doing, 1000000, shoal_now_us());
    walk->progress.quiet =
        !walk->doing || walk->tool->arguments.json || (walk->take && terminal_is(stdout));
}

enum exit_code walk_stop(const struct walk *walk)
{
    return tool_complain("stopped early, after %s%" PRIu64 " keys%s",
                         walk->uncounted ? "at least " : "", walk->count,
                         walk->denied ? "" : "; run the command again");
}

enum exit_code walk_ring(struct walk *walk, uint64_t enough)
{
    struct shoal_page page = {0};

    walk->progress.shown_us = 0; /* the bar begins again */
    do {
        if (next_page(walk, &page) != TOOL_OK)
            return walk_stop(walk);
        progress_show(&walk->progress, page.done_ppm, walk->count, shoal_now_us());
    } while (page.cursor_size > 0 && walk->count < enough);
    return TOOL_OK;
}

void walk_end(struct walk *walk)
{
    progress_end(&walk->progress, walk->count, shoal_now_us());
}

enum exit_code walk_pages(struct walk *walk)
{
    walk_begin(walk);
    if (walk_ring(walk, UINT64_MAX) != TOOL_OK)
        return TOOL_ERROR;
    walk_end(walk);
    return TOOL_OK;
}
