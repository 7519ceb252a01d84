/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/report.h"

#include "proto/base/memory.h"
#include "proto/base/utf8.h"
#include "proto/tool/backup/files/generation.h"
#include "proto/tool/backup/import/jobs.h"
#include "proto/tool/io/terminal.h"

#include <inttypes.h>

const char *age_text(uint64_t ms, char text[static SIZE_TEXT_SIZE])
{
    static const struct {
        const char *name;
        uint64_t seconds;
    } units[] = {{"day", 86400}, {"hour", 3600}, {"minute", 60}, {"second", 1}};
    unsigned unit = 0;
    uint64_t count;

    while (unit + 1 < ARRAY_SIZE(units) && ms / 1000 < 2 * units[unit].seconds)
        unit++;
    count = ms / 1000 / units[unit].seconds;
    (void)snprintf(text, SIZE_TEXT_SIZE, "%" PRIu64 " %s%s", count, units[unit].name,
                   count == 1 ? "" : "s");
    return text;
}

static void print_names(const char *title, const struct backup_name *names, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        (void)fputs(i == 0 ? title : ", ", stderr);
        import_print_name(stderr, shoal_view(names[i].data, names[i].size));
    }
}

void backup_print_scope(const struct backup_scope *scope)
{
    print_names("the buckets ", scope->buckets, scope->bucket_count);
    print_names("the buckets that begin with ", scope->prefixes, scope->prefix_count);
    if (scope->bucket_count + scope->prefix_count == 0)
        (void)fputs("all buckets", stderr);
}

static json_t *json_of_names(const struct backup_name *names, unsigned count)
{
    json_t *array = json_array();

    for (unsigned i = 0; i < count; i++)
        (void)json_array_append_new(array, json_bytes(backup_name_bytes(&names[i])));
    return array;
}

static json_t *json_of_index(const struct declared_index *index)
{
    struct index_field fields[INDEX_FIELDS_MAX];
    const unsigned count = index_fields_decode(declared_fields(index), fields);
    json_t *texts = json_array();

    for (unsigned i = 0; i < count; i++)
        (void)json_array_append_new(
            texts, json_stringn((const char *)fields[i].text.data, fields[i].text.size));
    return json_pack("{s:o, s:o}", "bucket", json_bytes(declared_bucket(index)), "fields", texts);
}

json_t *backup_json(const struct manifest *manifest, unsigned marks)
{
    const struct backup_info *info = &manifest->info;
    const struct backup_scope *scope = &info->scope;
    json_t *indexes = json_array();

    for (unsigned i = 0; i < info->index_count; i++)
        (void)json_array_append_new(indexes, json_of_index(&info->indexes[i]));
    return json_pack("{s:I, s:I, s:I, s:s, s:I, s:I, s:I, s:o, s:o, s:b, s:b, s:o}", "number",
                     (json_int_t)info->number, "begun_ms", (json_int_t)info->begun_ms, "ended_ms",
                     (json_int_t)info->ended_ms, "cluster_id", info->cluster_id, "keys",
                     (json_int_t)info->keys, "damaged", (json_int_t)(info->damaged - marks),
                     "bytes", (json_int_t)manifest_bytes(manifest), "buckets",
                     json_of_names(scope->buckets, scope->bucket_count), "bucket_prefixes",
                     json_of_names(scope->prefixes, scope->prefix_count), "shrunk",
                     (info->generation & GENERATION_SHRUNK) != 0, "one_moment",
                     info->moment == BACKUP_ONE_MOMENT, "indexes", indexes);
}

json_t *backup_json_text(const char *text)
{
    CLEANUP(mem_freep) char *copy = mem_string(text);

    text_make_readable(copy, strlen(copy));
    return json_string(copy);
}

enum exit_code backup_complain(const struct tool *tool, const char *sentence)
{
    if (tool->arguments.json) {
        json_print(json_pack("{s:{s:s, s:o}}", "error", "code", "failed", "message",
                             backup_json_text(sentence)));
    }
    if (terminal_is(stderr))
        terminal_erase_line();
    return tool_complain("%s", sentence);
}
