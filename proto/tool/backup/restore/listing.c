/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/restore/listing.h"

#include "proto/client/lib/answers/wanted.h"

static void print_failure(int outcome, const struct shoal_reply *reply)
{
    if (outcome)
        (void)tool_refused(outcome);
    else if (reply->failed)
        tool_print_failure(reply);
    else
        tool_complain("%s sent a malformed answer", reply->node);
}

static int ask(struct listing *listing)
{
    struct shoal_request request = {.method = SHOAL_LIST,
                                    .bucket = listing->bucket,
                                    .key = listing->prefix,
                                    .value =
                                        shoal_view(listing->page.cursor, listing->page.cursor_size),
                                    .options = listing->tool->arguments.options};
    struct shoal_reply *reply = &listing->reply;
    int r;

    request.options.set &= SHOAL_OPTION_CONSISTENCY | SHOAL_OPTION_R | SHOAL_OPTION_TIMEOUT_MS;
    request.options.set |= listing->registers ? SHOAL_OPTION_REGISTERS : 0;
    /* The `r` of a listing cannot span regions. Registers have their own quorum anyway. */
    if (listing->registers &&
        (request.options.r == SHOAL_GLOBAL_QUORUM || request.options.r == SHOAL_EACH_QUORUM))
        request.options.set &= ~(uint32_t)SHOAL_OPTION_R;
    /* With this option, a listing also goes past registers that cannot be decided. */
    request.options.set |= listing->skips_deleted && !listing->registers ? 0 : SHOAL_OPTION_DELETED;
    r = retry_call(&listing->patience, listing->tool, &request, reply);
    if (r || !reply->failed || strcmp(reply->code, "bad_request") != 0 || listing->registers)
        return r;
    /* Nodes before 1.0 refuse to list the deleted ones among plain keys. */
    listing->skips_deleted = true;
    request.options.set &= ~(uint32_t)SHOAL_OPTION_DELETED;
    shoal_reply_fini(reply);
    return retry_call(&listing->patience, listing->tool, &request, reply);
}

bool listing_next_page(struct listing *listing)
{
    int r;

    if (listing->failed || (listing->has_begun && listing->page.cursor_size == 0))
        return false;
    listing->has_begun = true;
    shoal_reply_fini(&listing->reply);
    r = ask(listing);
    listing->failed = r || !shoal_page_open(&listing->reply, &listing->page);
    if (listing->failed)
        print_failure(r, &listing->reply);
    return !listing->failed;
}

/* Whether the page's next entry is that of a deleted key. Such a key has no values, or for a
 * register the value nil. */
static bool next_is_deleted(const struct shoal_page *page)
{
    struct wanted values = {.name = "values", .type = PACKED_ARRAY};
    struct wanted value = {.name = "value", .type = PACKED_BIN};
    struct shoal_bytes rest = page->rest;

    if (!wanted_read(&rest, &values, 1) || !values.found)
        return false;
    rest = wanted_view(&values);
    return !wanted_read(&rest, &value, 1) || (value.found && !value.value.bytes.data);
}

bool listing_next(struct listing *listing, struct shoal_entry *ret_entry, bool *ret_deleted)
{
    *ret_deleted = next_is_deleted(&listing->page);
    return shoal_page_next(&listing->page, ret_entry);
}

void listing_fini(struct listing *listing)
{
    shoal_reply_fini(&listing->reply);
}
