/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/export/json_key.h"

#include "proto/base/base64.h"
#include "proto/base/memory.h"
#include "proto/base/text.h"

#include <ctype.h>
#include <stdlib.h>

constexpr double EXACT_MAX = 0x1p53; /* a double holds every integer below this */

enum { UUID_SIZE = 16 };

static const char *find_usual_name(const json_t *object)
{
    static const char *const usual[] = {"key", "id", "_id"};

    for (unsigned i = 0; i < ARRAY_SIZE(usual); i++) {
        if (json_object_get(object, usual[i]))
            return usual[i];
    }
    return NULL;
}

const char *json_key_default_name(json_t *object)
{
    const char *usual = find_usual_name(object);
    void *first = json_object_iter(object);

    if (usual)
        return usual;
    return first ? json_object_iter_key(first) : "key";
}

bool json_key_may_be_wrapper(json_t *object)
{
    const char *name;
    json_t *member;

    json_object_foreach(object, name, member)
    {
        if (json_array_size(member) > 0 || json_object_size(member) > 0)
            return !find_usual_name(object);
    }
    return false;
}

static json_t *child_of(json_t *parent, const char *name, size_t size)
{
    CLEANUP(mem_freep) char *member = mem_string(name);

    member[size] = '\0';
    if (json_is_array(parent) && size > 0 && strspn(name, "0123456789") == size)
        return json_array_get(parent, strtoul(name, NULL, 10));
    return json_object_get(parent, member);
}

json_t *json_key_find(json_t *object, const char *name)
{
    json_t *found;

    while (!(found = child_of(object, name, strlen(name))) && strchr(name, '.')) {
        const size_t size = strcspn(name, ".");

        if (size > 0) /* jq begins a path with a dot */
            object = child_of(object, name, size);
        name += size + 1;
    }
    return found;
}

/* Rows are the elements of an array of objects or arrays, or several objects under their names. */
static size_t count_rows(json_t *member)
{
    const char *name;
    json_t *inner;
    size_t index;

    json_array_foreach(member, index, inner)
    {
        if (json_is_object(inner) || json_is_array(inner))
            return json_array_size(member);
    }
    json_object_foreach(member, name, inner)
    {
        if (!json_is_object(inner))
            return 0;
    }
    return json_object_size(member) > 1 ? json_object_size(member) : 0;
}

/* Appends one name to a path for jq. The user will paste the path between a shell's single quotes,
 * so a name with quotes or backslashes is replaced by the placeholder NAME. */
static void append_step(char *path, size_t path_size, const char *name)
{
    const size_t size = strlen(path);
    bool bare = *name && !isdigit((uint8_t)*name), quotable = true;

    for (const char *at = name; *at; at++) {
        bare &= isalnum((uint8_t)*at) || *at == '_';
        quotable &= !strchr("'\"\\", *at);
    }
    (void)snprintf(path + size, path_size - size, bare ? ".%s" : ".\"%s\"",
                   quotable ? name : "NAME");
}

struct row_search {
    char path[JSON_KEY_PATH_SIZE], *best_path;
    size_t most;
};

/* NOLINTNEXTLINE(misc-no-recursion): the parser limits the depth. */
static void search_rows(json_t *object, struct row_search *search)
{
    const size_t size = strlen(search->path);
    const char *name;
    json_t *member;

    json_object_foreach(object, name, member)
    {
        const size_t count = count_rows(member);

        append_step(search->path, sizeof(search->path), name);
        if (count > search->most) {
            search->most = count;
            memcpy(search->best_path, search->path, sizeof(search->path));
        }
        search_rows(member, search);
        search->path[size] = '\0';
    }
}

size_t json_key_find_rows(json_t *object, char ret_path[static JSON_KEY_PATH_SIZE])
{
    struct row_search search = {.best_path = ret_path};

    search_rows(object, &search);
    return search.most;
}

static bool append_plain(const json_t *member, struct buffer *key)
{
    const double real = json_real_value(member);
    char digits[32];

    if (json_is_string(member)) {
        buffer_append(key, json_string_value(member), json_string_length(member));
        return true;
    }
    if (!json_is_integer(member) && !(json_is_real(member) && real > -EXACT_MAX &&
                                      real < EXACT_MAX && real == (double)(json_int_t)real))
        return false;
    (void)snprintf(digits, sizeof(digits), "%" JSON_INTEGER_FORMAT,
                   json_is_real(member) ? (json_int_t)real : json_integer_value(member));
    text_append(key, digits);
    return true;
}

/* A UUID gets its usual spelling. Other bytes stay in base64. */
static bool append_binary(const json_t *base64, const json_t *subtype, struct buffer *key)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};

    if (!json_is_string(base64) || !json_is_string(subtype))
        return false;
    if (strtoul(json_string_value(subtype), NULL, 16) != 4 ||
        !base64_decode(json_string_value(base64), &bytes) || bytes.size != UUID_SIZE)
        return append_plain(base64, key);
    for (unsigned i = 0; i < UUID_SIZE; i++) {
        char text[sizeof("-ff")];

        (void)snprintf(text, sizeof(text), "%s%02x", i >= 4 && i <= 10 && i % 2 == 0 ? "-" : "",
                       bytes.data[i]);
        text_append(key, text);
    }
    return true;
}

/* Appends MongoDB's {"$numberDouble": "1.0"}, so that it gives the same key as the plain number
 * does. */
static bool append_double(const json_t *text, struct buffer *key)
{
    json_auto_t *number =
        json_is_string(text) ? json_loads(json_string_value(text), JSON_DECODE_ANY, NULL) : NULL;

    return json_is_number(number) && append_plain(number, key);
}

bool json_key_append(json_t *member, struct buffer *key)
{
    static const char *const wrappers[] = {"$oid",  "$numberInt", "$numberLong", "$numberDecimal",
                                           "$uuid", "$symbol",    "$date"};
    const json_t *binary = json_object_get(member, "$binary");

    if (json_is_object(json_object_get(member, "$date")))
        member = json_object_get(member, "$date");
    if (json_is_object(binary))
        return append_binary(json_object_get(binary, "base64"), json_object_get(binary, "subType"),
                             key);
    if (binary)
        return append_binary(binary, json_object_get(member, "$type"), key);
    if (json_object_get(member, "$numberDouble"))
        return append_double(json_object_get(member, "$numberDouble"), key);
    for (unsigned i = 0; json_object_size(member) == 1 && i < ARRAY_SIZE(wrappers); i++) {
        if (json_object_get(member, wrappers[i]))
            return append_plain(json_object_get(member, wrappers[i]), key);
    }
    return append_plain(member, key);
}
