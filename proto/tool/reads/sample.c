/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/reads/sample.h"

#include "proto/base/text.h"
#include "proto/model/json_view.h"
#include "proto/tool/reads/entries.h"

/* --- taking the sample --- */

static bool submit_list(const struct tool *tool, struct shoal_bytes bucket, uint32_t kind,
                        enum sample_size size, uint64_t *ret_id)
{
    struct shoal_request list = {
        .method = SHOAL_LIST, .bucket = bucket, .options = tool->arguments.options, .once = true};

    list.options.set &= SHOAL_OPTION_CONSISTENCY | SHOAL_OPTION_R;
    if (kind == SHOAL_OPTION_REGISTERS && list.options.set == 0) { /* other regions are too far */
        list.options.set = SHOAL_OPTION_R;
        list.options.r = SHOAL_LOCAL_QUORUM;
    }
    list.options.set |=
        kind | SHOAL_OPTION_RETURN_BODY | SHOAL_OPTION_TIMEOUT_MS | SHOAL_OPTION_LIMIT;
    list.options.n = size;
    list.options.return_body = true;
    list.options.timeout_ms = SAMPLE_MS;
    return shoal_submit(tool->shoal, &list, ret_id) == 0;
}

/* The library waits a little longer than a request's timeout, so this keeps a deadline of its
 * own. */
static bool await(struct shoal *shoal, uint64_t id, uint64_t until_us,
                  struct shoal_reply *ret_reply)
{
    while (!shoal_take(shoal, id, ret_reply)) {
        const uint64_t now_us = shoal_now_us();

        if (now_us >= until_us || shoal_step(shoal, (int)((until_us - now_us + 999) / 1000)) != 0)
            return false;
    }
    return true;
}

static bool take_page(struct sample *sample, const struct shoal_reply *reply, size_t *ret_count)
{
    struct shoal_page page;
    struct shoal_entry entry;
    struct shoal_value value;

    if (!shoal_page_open(reply, &page))
        return false;
    sample->is_whole &= page.cursor_size == 0;
    for (enum shoal_type type; entries_next(&page, &entry, &type);) {
        for (; shoal_entry_next(&entry, &value); ++*ret_count) {
            const struct bytes view = bytes_of(value.bytes.data, value.bytes.size);

            buffer_append(&sample->views, &view, sizeof(view));
        }
    }
    return true;
}

bool sample_take(const struct tool *tool, struct shoal_bytes bucket, enum sample_size size,
                 struct sample *ret_sample)
{
    const uint64_t until_us = shoal_now_us() + SAMPLE_MS * UINT64_C(1000);
    struct values *plain = &ret_sample->plain, *registers = &ret_sample->registers;
    uint64_t plain_id, registers_id;

    ret_sample->is_whole = true;
    if (!submit_list(tool, bucket, 0, size, &plain_id) ||
        !submit_list(tool, bucket, SHOAL_OPTION_REGISTERS, size, &registers_id) ||
        !await(tool->shoal, plain_id, until_us, &ret_sample->replies[0]) ||
        !await(tool->shoal, registers_id, until_us, &ret_sample->replies[1]) ||
        !take_page(ret_sample, &ret_sample->replies[0], &plain->count) ||
        !take_page(ret_sample, &ret_sample->replies[1], &registers->count))
        return false;
    plain->at = (const struct bytes *)ret_sample->views.data;
    registers->at = plain->at ? plain->at + plain->count : NULL;
    ret_sample->all = (struct values){plain->at, plain->count + registers->count};
    return true;
}

void sample_fini(struct sample *sample)
{
    shoal_reply_fini(&sample->replies[0]);
    shoal_reply_fini(&sample->replies[1]);
    buffer_fini(&sample->views);
    *sample = (struct sample){0};
}

/* --- the types of a field --- */

static bool is_object(struct bytes value)
{
    return json_view_is(json_view_begin(value), '{');
}

size_t sample_count_objects(struct values values)
{
    size_t count = 0;

    for (size_t i = 0; i < values.count; i++)
        count += is_object(values.at[i]);
    return count;
}

const char *field_type_name(enum field_type type)
{
    static const char *const names[FIELD_TYPES] = {
        [FIELD_STRING] = "string", [FIELD_NUMBER] = "number", [FIELD_BOOLEAN] = "boolean",
        [FIELD_ARRAY] = "array",   [FIELD_OTHER] = "other",   [FIELD_MISSING] = "missing"};

    return names[type];
}

enum field_type field_type_of(enum term_tag tag)
{
    if (tag == TERM_FALSE || tag == TERM_TRUE)
        return FIELD_BOOLEAN;
    if (tag == TERM_STRING)
        return FIELD_STRING;
    if (tag == TERM_NUMBER)
        return FIELD_NUMBER;
    return tag == TERM_MISSING ? FIELD_MISSING : FIELD_OTHER;
}

/* Returns a bit for each type that an index of this one field finds in the object. */
static unsigned types_in(struct bytes object, struct bytes path, bool is_marked)
{
    CLEANUP(buffer_fini) struct buffer text = {0}, fields = {0}, terms = {0};
    unsigned types = 0;

    buffer_append(&text, path.data, path.size);
    if (is_marked)
        text_append(&text, "[]");
    if (index_fields_add(&fields, buffer_bytes(&text)))
        return 0;
    terms_of_value(buffer_bytes(&fields), object, &terms);
    for (size_t at = 0; at < terms.size; at += sizeof(struct term)) {
        const uint8_t tag = ((const struct term *)(terms.data + at))->data[0];

        types |= tag < TERM_TAGS_END ? 1U << field_type_of(tag) : 0;
    }
    return types;
}

struct field_types sample_count_types(struct values values, struct bytes path, bool is_marked)
{
    struct field_types counts = {.is_never_set = true};

    for (size_t i = 0; i < values.count; i++) {
        unsigned types = is_object(values.at[i]) ? types_in(values.at[i], path, is_marked) : 0;

        /* A term does not tell an array from an object, but only an array changes with the mark. */
        if (types == 1U << FIELD_OTHER && types_in(values.at[i], path, true) != types)
            types = 1U << FIELD_ARRAY;
        for (unsigned type = 0; type < FIELD_TYPES; type++)
            counts.of[type] += types >> type & 1;
        counts.is_never_set &= (types & ~(1U << FIELD_MISSING)) == 0;
    }
    return counts;
}
