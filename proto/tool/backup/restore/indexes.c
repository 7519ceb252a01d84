/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/restore/indexes.h"

#include "proto/base/utf8.h"
#include "proto/tool/backup/declarations.h"
#include "proto/tool/backup/import/jobs.h"
#include "proto/tool/io/interrupt.h"

enum { NAMES_MAX = 1 + INDEX_FIELDS_MAX };

/* Returns the number of names: the index's bucket, and then its fields. */
static unsigned names_of(const struct declared_index *index,
                         struct shoal_bytes ret_names[static NAMES_MAX])
{
    struct index_field fields[INDEX_FIELDS_MAX];
    const unsigned count = index_fields_decode(declared_fields(index), fields);

    ret_names[0] = shoal_view(index->bucket, index->bucket_size);
    for (unsigned i = 0; i < count; i++)
        ret_names[1 + i] = shoal_view(fields[i].text.data, fields[i].text.size);
    return 1 + count;
}

static void print_index(const char *before, const struct declared_index *index)
{
    struct shoal_bytes names[NAMES_MAX];
    const unsigned count = names_of(index, names);

    (void)fputs(before, stderr);
    for (unsigned i = 0; i < count; i++) {
        (void)fputs(i == 0 ? " the index of " : i == 1 ? " on " : ", ", stderr);
        import_print_name(stderr, names[i]);
    }
    (void)fputc('\n', stderr);
}

static void print_command(const struct arguments *arguments, const struct declared_index *index)
{
    struct shoal_bytes names[NAMES_MAX];
    const unsigned count = names_of(index, names);
    char texts[NAMES_MAX][BUCKET_SIZE_MAX + 1] = {0};
    const char *words[NAMES_MAX];

    static_assert(INDEX_FIELD_SIZE_MAX <= BUCKET_SIZE_MAX, "a field fits into `texts`");
    for (unsigned i = 0; i < count; i++) {
        words[i] = memcpy(texts[i], names[i].data, names[i].size);
        if (strlen(words[i]) != names[i].size || !text_is_readable(words[i])) {
            print_index("  # its names cannot be typed, so let a program declare", index);
            return;
        }
    }
    (void)fputs("  ", stderr);
    tool_write_index_command(stderr, arguments, words, count);
    (void)fputc('\n', stderr);
}

/* What the declarations have met so far. */
struct obstacles {
    bool lacks_right;
    bool is_hopeless; /* Each further index would wait as long, and then fail in the same way. */
};

static bool declare(const struct tool *tool, const struct declared_index *index,
                    struct obstacles *obstacles)
{
    struct shoal_bytes names[NAMES_MAX];
    const unsigned count = names_of(index, names);
    const struct shoal_index_request request = {.size = sizeof(request),
                                                .method = SHOAL_DECLARE_INDEX,
                                                .bucket = names[0],
                                                .fields = names + 1,
                                                .field_count = count - 1,
                                                .timeout_ms = tool->arguments.options.timeout_ms};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    const int r = shoal_index_call(tool->shoal, &request, NULL, &reply);

    if (r == 0 && !reply.failed)
        return true;
    if (r) {
        (void)tool_refused(r);
        obstacles->is_hopeless = true;
    } else if (strcmp(reply.code, "unauthorized") == 0) {
        obstacles->lacks_right = true;
    } else {
        tool_print_failure(&reply);
        obstacles->is_hopeless = !reply_has_reason(&reply, REASON_INDEX_CONFLICT);
    }
    return false;
}

/* After a failure the list may lack indexes, which does no harm: a declaration can be repeated. */
static void ask_present(const struct tool *tool, struct indexes *present)
{
    const struct shoal_request request = {.method = SHOAL_INDEXES};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    if (retry_call(&(struct patience){0}, tool, &request, &reply) == 0)
        (void)declarations_of_reply(&reply, present);
}

static void print_missing(const struct tool *tool, const struct indexes *missing, bool lacks_right)
{
    struct arguments arguments = tool->arguments;

    if (lacks_right) {
        arguments.token_file = NULL;
        tool_complain("this token may not declare the backup's indexes, and their queries fail "
                      "until you run this with a token for operate or admin:");
    } else {
        tool_complain("some of the backup's indexes are not declared, and their queries fail until "
                      "you run:");
    }
    for (unsigned i = 0; i < missing->count; i++)
        print_command(&arguments, &missing->at[i]);
}

/* Whether the index is restored. If so, it gets the name that its bucket has in the cluster. */
static bool select_index(struct selection selection, struct declared_index *index)
{
    if (selection.bucket.size == 0)
        return true;
    if (!bytes_equal(bytes_of(selection.bucket.data, selection.bucket.size),
                     declared_bucket(index)))
        return false;
    *index = declared_index_of(bytes_of(selection.target.data, selection.target.size),
                               declared_fields(index));
    return true;
}

struct index_counts restore_indexes(const struct tool *tool, const struct backup_info *info,
                                    struct selection selection, bool plans)
{
    CLEANUP(indexes_fini) struct indexes present = {0};
    CLEANUP(indexes_fini) struct indexes missing = {0};
    struct obstacles obstacles = {0};
    struct index_counts counts = {0};

    if (info->index_count > 0)
        ask_present(tool, &present);
    for (unsigned i = 0; i < info->index_count; i++) {
        struct declared_index index = info->indexes[i];

        if (!select_index(selection, &index) || indexes_have(&present, &index))
            continue;
        if (plans ||
            (!obstacles.is_hopeless && !interrupted() && declare(tool, &index, &obstacles))) {
            print_index(plans ? "shoal: would declare" : "shoal: declared", &index);
            counts.declared++;
        } else {
            counts.missing += indexes_add(&missing, &index);
        }
    }
    if (counts.missing > 0)
        print_missing(tool, &missing, obstacles.lacks_right);
    return counts;
}
