/* SPDX-License-Identifier: Apache-2.0
 *
 * Searches the sampled values for the field that a user has probably meant. */
#include "proto/base/words.h"
#include "proto/model/json_view.h"
#include "proto/tool/reads/sample.h"

#include <ctype.h>
#include <limits.h>

enum {
    MEMBERS_MAX = 100000, /* bounds the time for very large values */
    NESTED_DISTANCE = 2,  /* of `city` from `address.city`, so that a plain typing mistake wins */
};

struct path {
    char text[INDEX_PATH_SIZE_MAX + 1];
    size_t size, last_name; /* the offset of its last name */
    bool has_array;
};

/* An object or array whose members have yet to be visited. */
struct container {
    struct bytes json;
    struct path path;
};

struct search {
    struct bytes wanted;
    char letters[INDEX_PATH_SIZE_MAX + 1]; /* of `wanted` */
    struct buffer containers;              /* a stack */
    unsigned members, distance;
    enum field_search result;
    struct path closest;
};

/* Keeps only letters and digits, in lower case. So `createdAt` equals `created_at`, `-created`
 * equals `created`, and `name.common` equals `name\.common`. */
static void keep_letters(struct bytes text, char ret_letters[static INDEX_PATH_SIZE_MAX + 1])
{
    size_t size = 0;

    for (size_t i = 0; i < text.size && size < INDEX_PATH_SIZE_MAX; i++)
        if (text.data[i] >= 0x80 || isalnum(text.data[i]))
            ret_letters[size++] = (char)tolower(text.data[i]);
    ret_letters[size] = '\0';
}

/* Returns false if no index could have the longer path. */
static bool add_name(struct path *path, struct bytes name)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    uint8_t room[INDEX_FIELD_SIZE_MAX];
    struct index_field field;

    buffer_append(&text, path->text, path->size);
    if (text.size > 0)
        buffer_append_u8(&text, '.');
    path->last_name = text.size;
    for (size_t i = 0; i < name.size && text.size <= INDEX_PATH_SIZE_MAX; i++) {
        if (strchr(".[]\\", name.data[i]))
            buffer_append_u8(&text, '\\');
        buffer_append_u8(&text, name.data[i]);
    }
    if (index_field_parse(buffer_bytes(&text), room, &field))
        return false;
    /* NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): an empty text is no field */
    memcpy(path->text, text.data, text.size);
    path->size = text.size;
    path->text[path->size] = '\0';
    return true;
}

/* word_is_closer counts this as two mistakes, which is too many for a short word. */
static bool has_swapped_letters(const char *a, const char *b)
{
    while (*a && *a == *b) {
        a++;
        b++;
    }
    return a[0] && b[0] && a[0] == b[1] && a[1] == b[0] && strcmp(a + 2, b + 2) == 0;
}

static void compare(struct search *search, const struct path *path)
{
    char letters[INDEX_PATH_SIZE_MAX + 1], last_name[INDEX_PATH_SIZE_MAX + 1];
    const unsigned before = search->distance;

    if (bytes_equal(search->wanted, bytes_of(path->text, path->size))) {
        search->result = FIELD_FOUND;
        return;
    }
    keep_letters(bytes_of_string(path->text), letters);
    keep_letters(bytes_of_string(path->text + path->last_name), last_name);
    if (has_swapped_letters(search->letters, letters))
        search->distance = MIN(search->distance, 1U);
    if (!word_is_closer(search->letters, letters, &search->distance) &&
        strcmp(search->letters, last_name) == 0)
        search->distance = MIN(search->distance, NESTED_DISTANCE);
    if (search->distance < before) {
        search->result = FIELD_FOUND_SIMILAR;
        search->closest = *path;
    }
}

static void push(struct search *search, struct bytes json, const struct path *path)
{
    if (json_view_is(json, '{') || json_view_is(json, '['))
        buffer_append(&search->containers, &(struct container){json, *path},
                      sizeof(struct container));
}

static bool goes_on(struct search *search)
{
    return search->result != FIELD_FOUND && search->members++ < MEMBERS_MAX;
}

static void visit(struct search *search, const struct container *container)
{
    CLEANUP(buffer_fini) struct buffer room = {0};
    struct json_walk walk = {.rest = container->json};
    struct bytes name, json;

    if (json_view_is(container->json, '[')) {
        while (goes_on(search) && json_walk_element(&walk, &json))
            if (json_view_is(json, '{'))
                push(search, json, &container->path);
        return;
    }
    while (goes_on(search) && json_walk_member(&walk, &name, &json)) {
        struct path path = container->path;

        if (!json_view_string(name, &room, &name) || !add_name(&path, name))
            continue;
        path.has_array |= json_view_is(json, '[');
        compare(search, &path);
        push(search, json, &path);
    }
}

enum field_search sample_search_field(struct values values, struct bytes path,
                                      char ret_similar[static INDEX_FIELD_SIZE_MAX + 1])
{
    struct search search = {.wanted = path, .distance = UINT_MAX};

    keep_letters(path, search.letters);
    for (size_t i = 0; i < values.count; i++) {
        const struct bytes json = json_view_begin(values.at[i]);

        if (json_view_is(json, '{'))
            push(&search, json, &(struct path){0});
        while (search.containers.size > 0) {
            struct container container;

            search.containers.size -= sizeof(container);
            memcpy(&container, search.containers.data + search.containers.size, sizeof(container));
            visit(&search, &container);
        }
    }
    buffer_fini(&search.containers);
    (void)snprintf(ret_similar, INDEX_FIELD_SIZE_MAX + 1, "%s%s", search.closest.text,
                   search.closest.has_array ? "[]" : "");
    return search.result;
}
