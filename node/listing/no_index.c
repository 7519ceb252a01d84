/* SPDX-License-Identifier: Apache-2.0 */
#include "node/listing/no_index.h"

#include "proto/base/text.h"
#include "proto/base/utf8.h"
#include "proto/base/words.h"
#include "proto/wire/rpc_options.h"

#include <limits.h>
#include <stdio.h>

#define BEGINNING    "no index fits this query; the bucket has "
#define LONGEST_REST " and 8 more"

/* What a message has left for its advice and for the names of indexes. */
enum { ROOM = RPC_MESSAGE_SIZE_MAX - sizeof(BEGINNING LONGEST_REST "; ") };

struct name {
    char text[INDEX_PATH_SIZE_MAX + 1];
};

/* The bucket's indexes, and the paths of all their fields. */
struct indexed {
    unsigned count, path_count;
    struct bytes fields[INDEXES_OF_BUCKET_MAX];
    struct name paths[INDEXES_OF_BUCKET_MAX * INDEX_FIELDS_MAX];
};

static struct name name_of(const struct index_field *field)
{
    struct name name = {0};

    memcpy(name.text, field->path.data, field->path.size);
    return name;
}

static void find_indexed(const struct indexes *indexes, struct bytes bucket, struct indexed *ret)
{
    ret->count = ret->path_count = 0;
    for (unsigned i = 0; i < indexes->count && ret->count < INDEXES_OF_BUCKET_MAX; i++) {
        struct index_field at[INDEX_FIELDS_MAX];
        unsigned count;

        if (!bytes_equal(declared_bucket(&indexes->at[i]), bucket))
            continue;
        ret->fields[ret->count] = declared_fields(&indexes->at[i]);
        count = index_fields_decode(ret->fields[ret->count++], at);
        for (unsigned k = 0; k < count; k++)
            ret->paths[ret->path_count++] = name_of(&at[k]);
    }
}

static bool is_indexed(const struct indexed *indexed, const char *path)
{
    for (unsigned i = 0; i < indexed->path_count; i++)
        if (strcmp(indexed->paths[i].text, path) == 0)
            return true;
    return false;
}

/* Returns the indexed field that was probably meant, or NULL. */
static const char *find_meant(const struct indexed *indexed, const struct index_field *asked)
{
    const struct name name = name_of(asked);
    const char *closest = NULL;
    unsigned distance = UINT_MAX;

    if (is_indexed(indexed, name.text))
        return NULL;
    for (unsigned i = 0; i < indexed->path_count; i++)
        if (word_is_closer(name.text, indexed->paths[i].text, &distance))
            closest = indexed->paths[i].text;
    return closest;
}

/* Whether the text begins with this word, which is given in lower case, in any case of letters. */
static bool begins_with_word(const char *text, const char *word)
{
    for (; *word; text++, word++) {
        if (*text != *word && *text != *word - 'a' + 'A')
            return false;
    }
    return *text == '\0' || *text == ' ' || *text == ',';
}

/* Whether `order_by` is written with a direction, as in -created, "created DESC" or created:asc. */
static bool has_direction(const struct indexed *indexed, const struct query_text *text)
{
    struct index_field asked[INDEX_FIELDS_MAX];
    struct name name;
    bool has_one;

    if (index_fields_decode(buffer_bytes(&text->fields), asked) == text->equalities)
        return false;
    name = name_of(&asked[text->equalities]);
    has_one = name.text[0] == '-';
    for (const char *at = name.text; (at = strpbrk(at, " :")); at++)
        has_one |= begins_with_word(at + 1, "asc") || begins_with_word(at + 1, "desc");
    return has_one && !is_indexed(indexed, name.text);
}

static void write_advice(const struct indexed *indexed, const struct query_text *text,
                         const char *declaration, char ret_advice[static RPC_MESSAGE_SIZE_MAX])
{
    struct index_field asked[INDEX_FIELDS_MAX];
    const unsigned count = index_fields_decode(buffer_bytes(&text->fields), asked);
    const char *meant = NULL;
    int size;

    if (has_direction(indexed, text)) {
        (void)snprintf(ret_advice, RPC_MESSAGE_SIZE_MAX,
                       "name only the field; for a descending order, add the option reverse");
        return;
    }
    for (unsigned i = 0; i < count && !meant; i++)
        meant = find_meant(indexed, &asked[i]);
    size = meant ? snprintf(ret_advice, RPC_MESSAGE_SIZE_MAX, "did you mean %s? If not, %s", meant,
                            declaration)
                 : snprintf(ret_advice, RPC_MESSAGE_SIZE_MAX, "if no name is misspelt, %s",
                            declaration);
    if (size > ROOM)
        (void)snprintf(ret_advice, RPC_MESSAGE_SIZE_MAX, "%s", declaration);
}

/* Appends the indexes that fit into `room` bytes, and the number of the others. */
static void append_indexes(struct buffer *list, const struct indexed *indexed, size_t room)
{
    char rest[32];
    unsigned left_out = 0;

    for (unsigned i = 0; i < indexed->count; i++) {
        struct index_field at[INDEX_FIELDS_MAX];
        const unsigned count = index_fields_decode(indexed->fields[i], at);
        const size_t before = list->size;

        text_append(list, before > 0 ? ", (" : "(");
        for (unsigned k = 0; k < count; k++) {
            buffer_append(list, at[k].text.data, at[k].text.size);
            text_append(list, k + 1 < count ? ", " : ")");
        }
        if (list->size > room) {
            list->size = before;
            left_out++;
        }
    }
    (void)snprintf(rest, sizeof(rest), list->size > 0 ? " and %u more" : "%u", left_out);
    if (left_out > 0 || indexed->count == 0)
        text_append(list, left_out > 0 ? rest : "none");
}

bool no_index_advises_one(const struct indexes *indexes, struct bytes bucket,
                          const struct query_text *text)
{
    struct indexed indexed;

    find_indexed(indexes, bucket, &indexed);
    return !has_direction(&indexed, text);
}

void no_index_refuse(const struct indexes *indexes, struct bytes bucket,
                     const struct query_text *text, const char *declaration,
                     struct rpc_refusal *ret_refusal)
{
    CLEANUP(buffer_fini) struct buffer list = {0};
    char advice[RPC_MESSAGE_SIZE_MAX];
    struct indexed indexed;

    find_indexed(indexes, bucket, &indexed);
    write_advice(&indexed, text, declaration, advice);
    append_indexes(&list, &indexed, ROOM - MIN(strlen(advice), ROOM));
    (void)rpc_refuse(ret_refusal, RPC_BAD_REQUEST, BEGINNING "%.*s; %s", (int)list.size,
                     (const char *)list.data, advice);
    /* A name may be cut off. */
    text_make_readable(ret_refusal->message, strlen(ret_refusal->message));
    ret_refusal->reason = REASON_NO_INDEX;
}
