/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/index_fields.h"

#include "proto/base/utf8.h"

static const char mark[] = "[]";
enum { MARK_SIZE = sizeof(mark) - 1 };

static_assert(INDEX_FIELDS_SIZE_MAX <= UINT8_MAX, "the size of a list fits into one byte");

static bool is_special(uint8_t byte)
{
    return byte == '.' || byte == '[' || byte == ']' || byte == '\\';
}

/* Takes the first name, with its backslashes. It ends before any other special character. */
static struct bytes take_written_name(struct reader *text)
{
    const struct bytes rest = text->rest;
    size_t size = 0;

    while (size < rest.size) {
        if (rest.data[size] == '\\' && size + 1 < rest.size && is_special(rest.data[size + 1]))
            size++;
        else if (is_special(rest.data[size]))
            break;
        size++;
    }
    return reader_bytes(text, size);
}

static bool take_word(struct reader *text, const char *word)
{
    const size_t size = strlen(word);

    return text->rest.size >= size && memcmp(text->rest.data, word, size) == 0 &&
           reader_bytes(text, size).size == size;
}

static bool is_readable(struct bytes path)
{
    char text[INDEX_PATH_SIZE_MAX + 1] = {0};

    memcpy(text, path.data, path.size);
    return strlen(text) == path.size && text_is_readable(text);
}

const char *index_field_parse(struct bytes text, uint8_t room[static INDEX_FIELD_SIZE_MAX],
                              struct index_field *ret_field)
{
    struct reader reader = {.rest = text};
    bool is_array = false;
    unsigned names = 0;
    size_t size = 0;

    do {
        const struct bytes name = take_written_name(&reader);

        if (name.size == 0)
            return "a field is a name, or several names with dots between them, as in address.city";
        if (++names > INDEX_PATH_NAMES_MAX || size + name.size > INDEX_PATH_SIZE_MAX)
            return "a field may have at most 80 bytes, and at most 8 names";
        memcpy(room + size, name.data, name.size);
        size += name.size;
        room[size++] = '.';
        is_array |= take_word(&reader, mark);
    } while (take_word(&reader, "."));
    if (reader.rest.size > 0)
        return "in a field, only [] may follow a name; write \\ before a . [ ] or \\ of the name";
    memcpy(room + --size, mark, MARK_SIZE);
    *ret_field = (struct index_field){bytes_of(room, is_array ? size + MARK_SIZE : size),
                                      bytes_of(room, size), is_array};
    return is_readable(ret_field->path)
               ? NULL
               : "a field must be text in UTF-8, without control characters";
}

const char *index_fields_add(struct buffer *fields, struct bytes text)
{
    struct index_field earlier[INDEX_FIELDS_MAX], field;
    const unsigned count = fields->size ? index_fields_decode(buffer_bytes(fields), earlier) : 0;
    uint8_t room[INDEX_FIELD_SIZE_MAX];
    const char *fault = index_field_parse(text, room, &field);

    if (fault)
        return fault;
    if (count == INDEX_FIELDS_MAX)
        return "an index or a query may have at most three fields, and this is the fourth";
    for (unsigned i = 0; i < count; i++) {
        if (bytes_equal(earlier[i].path, field.path))
            return "a field may be named only once";
        if (earlier[i].is_array && field.is_array)
            return "only one field may be marked as an array";
    }
    if (count == 0)
        buffer_append_u8(fields, INDEX_RULES);
    buffer_append_u8(fields, (uint8_t)field.text.size);
    buffer_append(fields, field.text.data, field.text.size);
    return NULL;
}

bool index_fields_are_valid(struct bytes fields)
{
    CLEANUP(buffer_fini) struct buffer again = {0};
    struct reader reader = {.rest = fields};

    (void)reader_u8(&reader);
    while (!reader.failed && reader.rest.size > 0)
        if (index_fields_add(&again, reader_bytes(&reader, reader_u8(&reader))))
            return false;
    return again.size > 0 && bytes_equal(buffer_bytes(&again), fields);
}

unsigned index_fields_decode(struct bytes fields,
                             struct index_field ret_at[static INDEX_FIELDS_MAX])
{
    struct reader reader = {.rest = bytes_of(fields.data + 1, fields.size - 1)};
    unsigned count = 0;

    while (reader.rest.size > 0) {
        const struct bytes text = reader_bytes(&reader, reader_u8(&reader));
        /* A `]` of a name has a backslash before it, so this can only be the mark. */
        const bool is_array = text.size > MARK_SIZE &&
                              memcmp(text.data + text.size - MARK_SIZE, mark, MARK_SIZE) == 0;

        assert(count < INDEX_FIELDS_MAX && !reader.failed);
        ret_at[count++] = (struct index_field){
            text, bytes_of(text.data, is_array ? text.size - MARK_SIZE : text.size), is_array};
    }
    return count;
}

struct bytes index_path_take_name(struct bytes *path, uint8_t room[static INDEX_PATH_SIZE_MAX])
{
    size_t at = 0, size = 0;

    for (; at < path->size && path->data[at] != '.'; at++) {
        at += path->data[at] == '\\';
        room[size++] = path->data[at];
    }
    at += at < path->size;
    *path = bytes_of(path->data + at, path->size - at);
    return bytes_of(room, size);
}
