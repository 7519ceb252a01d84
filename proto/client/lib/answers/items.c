/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/answers/items.h"

#include "proto/client/lib/answers/wanted.h"
#include "proto/model/typed.h"

/* The indexes into `rest` of struct shoal_typed. Each view holds the unread elements of one array
 * of the answer. The array `expiry` lists its items in the same order as the three arrays before
 * it. */
enum part {
    PART_ELEMENTS,
    PART_FIELDS,
    PART_COUNTERS,
    PART_EXPIRY,
    PART_UNMATCHED, /* the counters that do not sort before the last field */
    PART_LISTED,    /* `items` of a page's entry */
    PART_COUNT
};

static_assert(PART_COUNT == ARRAY_SIZE(((struct shoal_typed *)NULL)->rest), "a view for each part");
static_assert((int)SHOAL_TYPE_COUNTER == (int)DATA_COUNTER &&
                  (int)SHOAL_TYPE_SET == (int)DATA_SET && (int)SHOAL_TYPE_MAP == (int)DATA_MAP,
              "the library's types are the protocol's");

static const char *const type_names[] = {"none", "counter", "set", "map", "plain"};

const char *shoal_type_name(enum shoal_type type)
{
    return type_names[(unsigned)type < ARRAY_SIZE(type_names) ? type : SHOAL_TYPE_NONE];
}

enum shoal_type items_type_named(struct bytes name)
{
    for (unsigned type = SHOAL_TYPE_COUNTER; type < ARRAY_SIZE(type_names); type++) {
        if (bytes_equal(name, bytes_of_string(type_names[type])))
            return (enum shoal_type)type;
    }
    return SHOAL_TYPE_NONE;
}

static struct shoal_bytes view_of(struct bytes bytes)
{
    return shoal_view(bytes.data, bytes.size);
}

static struct bytes name_of(const struct shoal_item *item)
{
    return bytes_of(item->name.data, item->name.size);
}

/* Takes one item from `rest`: an element, or a name with its value, count or expiry. Returns false,
 * and leaves `rest` unchanged, if it is empty or malformed. */
static bool take(struct shoal_bytes *rest, enum part part, struct shoal_item *ret_item)
{
    struct reader reader = {.rest = bytes_of(rest->data, rest->size)};
    struct shoal_item item = {.kind = (enum shoal_item_kind)(SHOAL_ITEM_ELEMENT + (unsigned)part)};
    struct bytes name, value = {0};
    struct packed packed;

    if (rest->size == 0 ||
        (part != PART_ELEMENTS &&
         (!packed_next(&reader, &packed) || packed.type != PACKED_ARRAY || packed.number != 2)) ||
        !packed_bytes(&reader, &name))
        return false;
    if (part == PART_FIELDS && !packed_bytes(&reader, &value))
        return false;
    if (part >= PART_COUNTERS &&
        (!packed_next(&reader, &packed) || !packed_to_int(&packed, &item.count)))
        return false;
    item.name = view_of(name);
    item.value = view_of(value);
    *ret_item = item;
    *rest = view_of(reader.rest);
    return true;
}

static bool take_listed(struct shoal_bytes *rest, struct shoal_item *ret_item)
{
    struct wanted keys[] = {{.name = "element", .type = PACKED_BIN},
                            {.name = "field", .type = PACKED_BIN},
                            {.name = "value", .type = PACKED_BIN},
                            {.name = "count", .type = PACKED_NEGATIVE},
                            {.name = "expires_ms", .type = PACKED_UINT}};
    const struct wanted *element = &keys[0], *field = &keys[1], *value = &keys[2],
                        *count = &keys[3];
    struct shoal_bytes behind = *rest;

    if (!wanted_read(&behind, keys, ARRAY_SIZE(keys)) ||
        element->found + value->found + count->found != 1 || (value->found && !field->found))
        return false;
    *ret_item =
        (struct shoal_item){.kind = field->found ? SHOAL_ITEM_MAP_COUNTER : SHOAL_ITEM_COUNTER,
                            .name = wanted_view(element->found ? element : field),
                            .value = wanted_view(value),
                            .count = (int64_t)count->value.number,
                            .expires_ms = keys[4].value.number};
    if (!count->found)
        ret_item->kind = element->found ? SHOAL_ITEM_ELEMENT : SHOAL_ITEM_VALUE;
    *rest = behind;
    return true;
}

/* Skips the counters that sort before this field. Returns whether the next counter has the field's
 * name. */
static bool has_counter(struct shoal_bytes *counters, const struct shoal_item *field)
{
    struct shoal_item counter;

    for (struct shoal_bytes rest = *counters; take(&rest, PART_COUNTERS, &counter);
         *counters = rest) {
        const int order = bytes_compare(name_of(&counter), name_of(field));

        if (order >= 0)
            return order == 0;
    }
    return false;
}

static bool take_field(struct shoal_typed *typed, struct shoal_item *ret_item)
{
    while (take(&typed->rest[PART_FIELDS], PART_FIELDS, ret_item)) {
        if (!has_counter(&typed->rest[PART_UNMATCHED], ret_item))
            return true;
    }
    return false;
}

bool shoal_typed_next(struct shoal_typed *typed, struct shoal_item *ret_item)
{
    struct shoal_item expiry;
    struct shoal_bytes rest;

    if (!typed || !ret_item)
        return false;
    if (typed->rest[PART_LISTED].size > 0)
        return take_listed(&typed->rest[PART_LISTED], ret_item);
    if (!take(&typed->rest[PART_ELEMENTS], PART_ELEMENTS, ret_item) &&
        !take_field(typed, ret_item) && !take(&typed->rest[PART_COUNTERS], PART_COUNTERS, ret_item))
        return false;
    rest = typed->rest[PART_EXPIRY];
    if (take(&rest, PART_EXPIRY, &expiry) && bytes_equal(name_of(&expiry), name_of(ret_item))) {
        ret_item->expires_ms = (uint64_t)expiry.count;
        typed->rest[PART_EXPIRY] = rest;
    }
    return true;
}

struct shoal_typed items_of_entry(enum shoal_type type, struct shoal_bytes items)
{
    return (struct shoal_typed){.type = type, .rest[PART_LISTED] = items};
}

bool items_well_formed(struct shoal_typed typed)
{
    struct shoal_item item;
    size_t left = typed.rest[PART_LISTED].size;

    while (left > 0 && take_listed(&typed.rest[PART_LISTED], &item))
        left = typed.rest[PART_LISTED].size;
    for (enum part part = PART_ELEMENTS; part <= PART_EXPIRY && left == 0; part++) {
        for (left = typed.rest[part].size; take(&typed.rest[part], part, &item);)
            left = typed.rest[part].size;
    }
    return left == 0;
}

static unsigned types_in(struct bytes names)
{
    struct reader reader = {.rest = names};
    unsigned types = 0;
    struct bytes name;

    while (reader.rest.size > 0 && packed_bytes(&reader, &name))
        types |= 1U << items_type_named(name);
    return types & ~(1U << SHOAL_TYPE_NONE);
}

/* Returns false if the result lacks its type, value or size, or has a type that this version does
 * not know. */
static bool open_result(struct shoal_bytes result, bool of_change, struct shoal_typed *ret_typed)
{
    enum { TYPE = PART_EXPIRY + 1, OTHERS, VALUE, EXPIRES_MS, SIZE };
    struct wanted keys[] = {[PART_ELEMENTS] = {.name = "elements", .type = PACKED_ARRAY},
                            [PART_FIELDS] = {.name = "fields", .type = PACKED_ARRAY},
                            [PART_COUNTERS] = {.name = "counters", .type = PACKED_ARRAY},
                            [PART_EXPIRY] = {.name = "expiry", .type = PACKED_ARRAY},
                            [TYPE] = {.name = "type", .type = PACKED_STR},
                            [OTHERS] = {.name = "others", .type = PACKED_ARRAY},
                            [VALUE] = {.name = "value", .type = PACKED_NEGATIVE},
                            [EXPIRES_MS] = {.name = "expires_ms", .type = PACKED_UINT},
                            [SIZE] = {.name = "size", .type = PACKED_UINT}};
    struct shoal_typed typed = {0};

    if (!wanted_read(&result, keys, ARRAY_SIZE(keys)))
        return false;
    typed.type = items_type_named(keys[TYPE].value.bytes);
    if (of_change ? !keys[VALUE].found && !keys[SIZE].found
                  : !keys[TYPE].found || (keys[TYPE].value.bytes.size > 0 && !typed.type) ||
                        (typed.type == SHOAL_TYPE_COUNTER && !keys[VALUE].found))
        return false;
    typed.others = types_in(keys[OTHERS].value.bytes);
    typed.value = (int64_t)keys[VALUE].value.number;
    typed.expires_ms = keys[EXPIRES_MS].value.number;
    typed.size = keys[SIZE].value.number;
    for (unsigned part = PART_ELEMENTS; part <= PART_EXPIRY; part++)
        typed.rest[part] = wanted_view(&keys[part]);
    typed.rest[PART_UNMATCHED] = typed.rest[PART_COUNTERS];
    *ret_typed = typed;
    return true;
}

bool items_result_well_formed(struct bytes result, bool of_change)
{
    struct shoal_typed typed;

    return open_result(view_of(result), of_change, &typed) && items_well_formed(typed);
}

bool shoal_typed_open(const struct shoal_reply *reply, struct shoal_typed *ret_typed)
{
    struct shoal_item item;

    if (!reply || !ret_typed || reply->failed ||
        !open_result(reply->result, reply->method == SHOAL_CHANGE, ret_typed))
        return false;
    for (struct shoal_typed rest = *ret_typed;
         reply->method == SHOAL_GET && shoal_typed_next(&rest, &item);)
        ret_typed->size++;
    return true;
}
