/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the answers to `list`, `drop`, `scan` and `follow` in place. */
#include "proto/client/lib/answers/items.h"
#include "proto/client/lib/answers/wanted.h"
#include "proto/client/shoal_follow.h"
#include "proto/client/shoal_index.h"
#include "proto/client/shoal_scan.h"

/* Takes one map of `values`. Its bytes are NULL if the value is missing or nil. */
static bool take_value(struct shoal_entry *entry, struct shoal_value *ret_value)
{
    struct wanted keys[] = {{.name = "value", .type = PACKED_BIN},
                            {.name = "expires_ms", .type = PACKED_UINT},
                            {.name = "lww", .type = PACKED_BOOL}};

    if (!wanted_read(&entry->rest, keys, ARRAY_SIZE(keys)))
        return false;
    *ret_value = (struct shoal_value){wanted_view(&keys[0]), keys[1].value.number,
                                      keys[2].value.number != 0};
    return true;
}

bool shoal_entry_next(struct shoal_entry *entry, struct shoal_value *ret_value)
{
    return entry && ret_value && take_value(entry, ret_value) && ret_value->bytes.data;
}

uint64_t shoal_entry_version(const struct shoal_entry *entry)
{
    struct wanted version = {.name = "version", .type = PACKED_UINT};
    struct shoal_bytes values = entry ? entry->rest : shoal_view(NULL, 0);

    return wanted_read(&values, &version, 1) ? version.value.number : 0;
}

bool shoal_entry_is_unsettled(const struct shoal_entry *entry)
{
    struct wanted unsettled = {.name = "unsettled", .type = PACKED_BOOL};
    struct shoal_bytes values = entry ? entry->rest : shoal_view(NULL, 0);

    return wanted_read(&values, &unsettled, 1) && unsettled.value.number != 0;
}

static bool take_entry(struct shoal_page *page, struct shoal_entry *ret_entry,
                       struct shoal_typed *ret_typed)
{
    struct wanted keys[] = {{.name = "bucket", .type = PACKED_BIN},
                            {.name = "key", .type = PACKED_BIN},
                            {.name = "values", .type = PACKED_ARRAY},
                            {.name = "type", .type = PACKED_STR},
                            {.name = "items", .type = PACKED_ARRAY}};

    if (!page || !ret_entry || !wanted_read(&page->rest, keys, ARRAY_SIZE(keys)))
        return false;
    *ret_entry =
        (struct shoal_entry){wanted_view(&keys[0]), wanted_view(&keys[1]), wanted_view(&keys[2])};
    *ret_typed =
        items_of_entry(keys[3].found ? items_type_named(keys[3].value.bytes) : SHOAL_TYPE_PLAIN,
                       wanted_view(&keys[4]));
    return true;
}

bool shoal_page_next(struct shoal_page *page, struct shoal_entry *ret_entry)
{
    struct shoal_typed typed;

    return take_entry(page, ret_entry, &typed);
}

/* An entry lists its plain values first, so cut `rest` off at the first typed one. */
bool shoal_page_next_typed(struct shoal_page *page, struct shoal_entry *ret_entry,
                           struct shoal_typed *ret_typed)
{
    struct wanted type = {.name = "type", .type = PACKED_STR};
    size_t plain_size = 0;

    if (!ret_typed || !take_entry(page, ret_entry, ret_typed))
        return false;
    if (ret_typed->type == SHOAL_TYPE_PLAIN)
        return true;
    for (struct shoal_bytes rest = ret_entry->rest; wanted_read(&rest, &type, 1) && !type.found;)
        plain_size = ret_entry->rest.size - rest.size;
    ret_entry->rest.size = plain_size;
    return true;
}

uint64_t shoal_page_key_ttl_ms(const struct shoal_page *page)
{
    struct wanted ttl = {.name = "key_ttl_ms", .type = PACKED_UINT};
    struct shoal_bytes entries = page ? page->rest : shoal_view(NULL, 0);

    return wanted_read(&entries, &ttl, 1) ? ttl.value.number : 0;
}

/* The whole page is checked when it is opened, so that a malformed entry cannot pass for its
 * end. */
static bool is_well_formed(struct shoal_page page)
{
    struct shoal_entry entry;
    struct shoal_typed typed;
    struct shoal_value value;

    while (take_entry(&page, &entry, &typed)) {
        const bool is_register = shoal_entry_version(&entry) > 0;

        while (take_value(&entry, &value))
            if (!value.bytes.data && !is_register)
                return false;
        if (entry.rest.size > 0 || entry.bucket.size == 0 || entry.key.size == 0)
            return false;
        if (!items_well_formed(typed))
            return false;
    }
    return page.rest.size == 0;
}

/* Returns the cursor in `ret_cursor`, and does not copy it into the page. */
static bool open_page(const struct shoal_reply *reply, struct shoal_page *ret_page,
                      struct bytes *ret_cursor)
{
    struct wanted keys[] = {{.name = "cursor", .type = PACKED_BIN},
                            {.name = "done_ppm", .type = PACKED_UINT},
                            {.name = "entries", .type = PACKED_ARRAY},
                            {.name = "dropped", .type = PACKED_UINT}};
    struct shoal_bytes result = reply && !reply->failed ? reply->result : shoal_view(NULL, 0);

    if (!wanted_read(&result, keys, ARRAY_SIZE(keys)) || !keys[0].found ||
        keys[2].found == keys[3].found)
        return false;
    *ret_page = (struct shoal_page){.done_ppm = keys[1].value.number,
                                    .count = keys[2].value.number + keys[3].value.number,
                                    .rest = wanted_view(&keys[2])};
    *ret_cursor = keys[0].value.bytes;
    return is_well_formed(*ret_page);
}

bool shoal_page_open(const struct shoal_reply *reply, struct shoal_page *ret_page)
{
    struct shoal_page page;
    struct bytes cursor;

    if (!ret_page || !open_page(reply, &page, &cursor) || cursor.size > sizeof(page.cursor))
        return false;
    page.cursor_size = cursor.size;
    if (cursor.size > 0)
        memcpy(page.cursor, cursor.data, cursor.size);
    *ret_page = page;
    return true;
}

struct shoal_bytes shoal_page_incomplete(const struct shoal_reply *reply)
{
    struct wanted why = {.name = "incomplete", .type = PACKED_STR};
    struct shoal_bytes result = reply && !reply->failed ? reply->result : shoal_view(NULL, 0);

    return wanted_read(&result, &why, 1) ? wanted_view(&why) : shoal_view(NULL, 0);
}

bool shoal_scan_open(const struct shoal_reply *reply, struct shoal_scan_page *ret_page)
{
    struct shoal_page keys;
    struct bytes cursor;

    if (!ret_page || !open_page(reply, &keys, &cursor) || cursor.size > sizeof(ret_page->cursor))
        return false;
    ret_page->keys = keys;
    ret_page->cursor_size = cursor.size;
    if (cursor.size > 0)
        memcpy(ret_page->cursor, cursor.data, cursor.size);
    return true;
}

bool shoal_query_open(const struct shoal_reply *reply, struct shoal_query_page *ret_page)
{
    struct shoal_page keys;
    struct bytes cursor;

    if (!ret_page || !open_page(reply, &keys, &cursor) || cursor.size >= sizeof(ret_page->cursor) ||
        (cursor.size > 0 && memchr(cursor.data, 0, cursor.size)))
        return false;
    ret_page->keys = keys;
    if (cursor.size > 0)
        memcpy(ret_page->cursor, cursor.data, cursor.size);
    ret_page->cursor[cursor.size] = '\0';
    return true;
}

struct shoal_bytes shoal_page_entry_cursor(const struct shoal_page *page)
{
    struct wanted cursor = {.name = "cursor", .type = PACKED_BIN};
    struct shoal_bytes entries = page ? page->rest : shoal_view(NULL, 0);

    return wanted_read(&entries, &cursor, 1) ? wanted_view(&cursor) : shoal_view(NULL, 0);
}

struct shoal_bytes shoal_follow_reset_cause(const struct shoal_reply *reply)
{
    struct wanted cause = {.name = "reset_cause", .type = PACKED_STR};
    struct shoal_bytes result = reply && !reply->failed ? reply->result : shoal_view(NULL, 0);

    return wanted_read(&result, &cause, 1) ? wanted_view(&cause) : shoal_view(NULL, 0);
}

bool shoal_follow_is_from_now(const struct shoal_reply *reply)
{
    struct wanted from_now = {.name = "from_now", .type = PACKED_BOOL};
    struct shoal_bytes result = reply && !reply->failed ? reply->result : shoal_view(NULL, 0);

    return wanted_read(&result, &from_now, 1) && from_now.value.number != 0;
}

bool shoal_follow_next_reset(struct shoal_follow_page *page, uint32_t *ret_partition)
{
    struct reader reader = {0};
    uint64_t partition;

    if (!page || !ret_partition)
        return false;
    reader.rest = bytes_of(page->reset.data, page->reset.size);
    if (!packed_uint(&reader, UINT32_MAX, &partition))
        return false;
    page->reset = shoal_view(reader.rest.data, reader.rest.size);
    *ret_partition = (uint32_t)partition;
    return true;
}

bool shoal_follow_peek(const struct shoal_follow_page *page, struct shoal_follow_change *ret_change)
{
    struct wanted keys[] = {{.name = "partition", .type = PACKED_UINT},
                            {.name = "deleted", .type = PACKED_BOOL},
                            {.name = "expires_ms", .type = PACKED_UINT}};
    struct shoal_bytes entries = page ? page->keys.rest : shoal_view(NULL, 0);

    if (!ret_change || !wanted_read(&entries, keys, ARRAY_SIZE(keys)) || !keys[0].found)
        return false;
    *ret_change = (struct shoal_follow_change){(uint32_t)keys[0].value.number,
                                               keys[1].value.number != 0, keys[2].value.number};
    return true;
}

static bool changes_are_well_formed(struct shoal_follow_page page)
{
    struct shoal_follow_change change;
    struct shoal_entry entry;
    uint32_t partition;

    while (page.reset.size > 0)
        if (!shoal_follow_next_reset(&page, &partition))
            return false;
    while (page.keys.rest.size > 0)
        if (!shoal_follow_peek(&page, &change) || !shoal_page_next(&page.keys, &entry))
            return false;
    return page.cursor.size > 0;
}

bool shoal_follow_open(const struct shoal_reply *reply, struct shoal_follow_page *ret_page)
{
    struct wanted keys[] = {{.name = "reset", .type = PACKED_ARRAY},
                            {.name = "reset_all", .type = PACKED_BOOL},
                            {.name = "caught_up", .type = PACKED_BOOL}};
    struct shoal_bytes result = reply ? reply->result : shoal_view(NULL, 0);
    struct shoal_follow_page page;
    struct bytes cursor;

    if (!ret_page || !open_page(reply, &page.keys, &cursor) ||
        !wanted_read(&result, keys, ARRAY_SIZE(keys)) || !keys[0].found)
        return false;
    page.cursor = shoal_view(cursor.data, cursor.size);
    page.reset = wanted_view(&keys[0]);
    page.reset_all = keys[1].value.number != 0;
    page.caught_up = keys[2].value.number != 0;
    if (!changes_are_well_formed(page))
        return false;
    *ret_page = page;
    return true;
}
