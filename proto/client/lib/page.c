/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the answers to `list` and `drop` in place. */
#include "proto/client/shoal.h"
#include "proto/msgpack/read.h"

/* A key of a map that the caller wants. A missing or nil one keeps `value` zero. */
struct wanted {
    const char *name;
    enum packed_type type;
    bool found;
    struct packed value; /* for an array, `bytes` holds its packed elements */
};

static bool read_whole(struct reader *reader, struct packed *ret_value)
{
    struct reader whole = {0};

    if (!packed_take(reader, &scan_answer, &whole.rest) || !packed_next(&whole, ret_value))
        return false;
    if (ret_value->type == PACKED_ARRAY)
        ret_value->bytes = whole.rest;
    return true;
}

/* Takes one map from `rest`. False: there is none, or a wanted key has another type. */
static bool read_map(struct shoal_bytes *rest, struct wanted *wanted, unsigned count)
{
    struct reader reader = {.rest = bytes_of(rest->data, rest->size)};
    struct packed map, value;
    struct bytes name;

    if (rest->size == 0 || !packed_next(&reader, &map) || map.type != PACKED_MAP)
        return false;
    for (uint64_t pair = 0; pair < map.number; pair++) {
        if (!packed_bytes(&reader, &name) || !read_whole(&reader, &value))
            return false;
        for (unsigned i = 0; i < count; i++) {
            if (!bytes_equal(name, bytes_of_string(wanted[i].name)))
                continue;
            wanted[i].found = true;
            if (value.type == wanted[i].type)
                wanted[i].value = value;
            else if (value.type != PACKED_NIL)
                return false;
        }
    }
    *rest = shoal_view(reader.rest.data, reader.rest.size);
    return true;
}

static struct shoal_bytes view_of(const struct wanted *wanted)
{
    return shoal_view(wanted->value.bytes.data, wanted->value.bytes.size);
}

/* Takes one map of `values`. Its bytes are NULL if the value is missing or nil. */
static bool take_value(struct shoal_entry *entry, struct shoal_value *ret_value)
{
    struct wanted keys[] = {{.name = "value", .type = PACKED_BIN},
                            {.name = "expires_ms", .type = PACKED_UINT},
                            {.name = "lww", .type = PACKED_BOOL}};

    if (!read_map(&entry->rest, keys, ARRAY_SIZE(keys)))
        return false;
    *ret_value =
        (struct shoal_value){view_of(&keys[0]), keys[1].value.number, keys[2].value.number != 0};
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

    return read_map(&values, &version, 1) ? version.value.number : 0;
}

bool shoal_page_next(struct shoal_page *page, struct shoal_entry *ret_entry)
{
    struct wanted keys[] = {{.name = "bucket", .type = PACKED_BIN},
                            {.name = "key", .type = PACKED_BIN},
                            {.name = "values", .type = PACKED_ARRAY}};

    if (!page || !ret_entry || !read_map(&page->rest, keys, ARRAY_SIZE(keys)))
        return false;
    *ret_entry = (struct shoal_entry){view_of(&keys[0]), view_of(&keys[1]), view_of(&keys[2])};
    return true;
}

/* Checked first, so that a malformed entry cannot pass for the end of the page. */
static bool is_well_formed(struct shoal_page page)
{
    struct shoal_entry entry;
    struct shoal_value value;

    while (shoal_page_next(&page, &entry)) {
        const bool is_register = shoal_entry_version(&entry) > 0;

        while (take_value(&entry, &value))
            if (!value.bytes.data && !is_register)
                return false;
        if (entry.rest.size > 0 || entry.bucket.size == 0 || entry.key.size == 0)
            return false;
    }
    return page.rest.size == 0;
}

bool shoal_page_open(const struct shoal_reply *reply, struct shoal_page *ret_page)
{
    struct wanted keys[] = {{.name = "cursor", .type = PACKED_BIN},
                            {.name = "done_ppm", .type = PACKED_UINT},
                            {.name = "entries", .type = PACKED_ARRAY},
                            {.name = "dropped", .type = PACKED_UINT}};
    struct shoal_bytes result = reply && !reply->failed ? reply->result : shoal_view(NULL, 0);
    struct shoal_page page;

    if (!ret_page || !read_map(&result, keys, ARRAY_SIZE(keys)) || !keys[0].found ||
        keys[2].found == keys[3].found)
        return false;
    page = (struct shoal_page){.cursor_size = keys[0].value.bytes.size,
                               .done_ppm = keys[1].value.number,
                               .count = keys[2].value.number + keys[3].value.number,
                               .rest = view_of(&keys[2])};
    if (page.cursor_size > sizeof(page.cursor) || !is_well_formed(page))
        return false;
    if (page.cursor_size > 0)
        memcpy(page.cursor, keys[0].value.bytes.data, page.cursor_size);
    *ret_page = page;
    return true;
}
