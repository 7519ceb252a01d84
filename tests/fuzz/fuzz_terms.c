/* SPDX-License-Identifier: Apache-2.0
 *
 * The terms of a value, against Jansson's tree. The input's first line is a field, and the rest is
 * the value. Any value must give well-formed terms. One that Jansson accepts must give exactly the
 * scalars that its tree has in that field. */
#include "proto/model/terms.h"

#include <stdlib.h>

#include <jansson.h>

static void must(bool holds)
{
    if (!holds)
        abort();
}

/* Appends what one name of the path leads to. JSON's null stands for a missing field, and an array
 * that is not opened stays to the end. */
static void follow_name(json_t *from, const char *name, bool opens_arrays, json_t *ret_found)
{
    json_t *member = json_is_array(from) ? from : json_object_get(from, name);

    if (opens_arrays && json_is_array(member) && member != from) {
        if (json_array_size(member) == 0)
            json_array_append(ret_found, json_null());
        json_array_extend(ret_found, member);
    } else {
        json_array_append(ret_found, member ? member : json_null());
    }
}

static json_t *find_in_tree(json_t *root, struct index_field field)
{
    json_t *found = json_pack("[O]", root);

    while (field.path.size > 0) {
        uint8_t name[INDEX_PATH_SIZE_MAX + 1] = {0};
        json_t *next = json_array();

        (void)index_path_take_name(&field.path, name);
        for (size_t i = 0; i < json_array_size(found); i++)
            follow_name(json_array_get(found, i), (const char *)name, field.is_array, next);
        json_decref(found);
        found = next;
    }
    return found;
}

static void check_number(const uint8_t *scalar, const json_t *wanted)
{
    const uint64_t sorted = bytes_load_big64(scalar + 1);
    const uint64_t bits = sorted >> 63 ? sorted << 1 >> 1 : ~sorted;
    const int rest = (scalar[9] << 8 | scalar[10]) - 0x8000;
    double nearest;

    memcpy(&nearest, &bits, sizeof(nearest));
    must(scalar[0] == TERM_NUMBER && nearest == json_number_value(wanted));
    must(json_is_integer(wanted) ? (__int128)nearest + rest == json_integer_value(wanted)
                                 : rest == 0);
}

static void check_string(const uint8_t *scalar, const json_t *wanted)
{
    const uint8_t *text = (const uint8_t *)json_string_value(wanted);
    size_t at = 1, size = 0;

    must(scalar[0] == TERM_STRING);
    for (; at < TERM_STRING_SIZE && scalar[at] != 0; at++) {
        const int byte = scalar[at] == 1 ? scalar[++at] - 1 : scalar[at];

        must(size < json_string_length(wanted) && text[size++] == byte);
    }
    must(at >= TERM_STRING_SIZE || size == json_string_length(wanted));
}

static void check_scalar(const struct term *term, const json_t *wanted)
{
    static const uint8_t tags[] = {[JSON_OBJECT] = TERM_OTHER,
                                   [JSON_ARRAY] = TERM_OTHER,
                                   [JSON_TRUE] = TERM_TRUE,
                                   [JSON_FALSE] = TERM_FALSE,
                                   [JSON_NULL] = TERM_MISSING};

    if (json_is_number(wanted))
        check_number(term->data, wanted);
    else if (json_is_string(wanted))
        check_string(term->data, wanted);
    else
        must(term->data[0] == tags[json_typeof(wanted)]);
}

static void compare_with_tree(json_t *root, struct index_field field, const struct term *terms,
                              size_t count)
{
    json_t *found = json_is_object(root) ? find_in_tree(root, field) : json_array();
    const size_t wanted = MIN(json_array_size(found), (size_t)TERMS_OF_VALUE_MAX);
    const bool has_too_many = wanted < json_array_size(found);
    bool has_other = !json_is_object(root);

    must(count >= wanted);
    for (size_t i = 0; i < wanted; i++) {
        check_scalar(&terms[i], json_array_get(found, i));
        has_other |= terms[i].data[0] == TERM_OTHER;
    }
    must(count == wanted + has_too_many + has_other);
    must(!has_too_many || terms[wanted].data[0] == TERM_REMARK_TOO_MANY);
    must(!has_other || terms[count - 1].data[0] == TERM_REMARK_NONE);
    json_decref(found);
}

static void check_value(struct bytes fields, struct bytes value)
{
    CLEANUP(buffer_fini) struct buffer found = {0};
    struct index_field field[INDEX_FIELDS_MAX];
    struct term *terms;
    size_t count;
    json_t *root;

    must(index_fields_are_valid(fields) && index_fields_decode(fields, field) == 1);
    terms_of_value(fields, value, &found);
    terms = (struct term *)found.data;
    count = found.size / sizeof(*terms);
    for (size_t i = 0; i < count; i++) {
        terms[i].data[terms[i].size] = 'k';
        must(term_size_in(bytes_of(terms[i].data, terms[i].size + 1U)) == terms[i].size);
    }
    /* Jansson skips a byte 0 behind a number or a word, although JSON allows none. */
    if (memchr(value.data, 0, value.size))
        return;
    root = json_loadb((const char *)value.data, value.size,
                      JSON_DECODE_ANY | JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);
    if (root)
        compare_with_tree(root, field[0], terms, count);
    json_decref(root);
}

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = memchr(data, '\n', size);
    CLEANUP(buffer_fini) struct buffer fields = {0};

    if (end && !index_fields_add(&fields, bytes_of(data, (size_t)(end - data))))
        check_value(buffer_bytes(&fields), bytes_of(end + 1, (size_t)(data + size - end - 1)));
    return 0;
}
