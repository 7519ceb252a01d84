/* SPDX-License-Identifier: Apache-2.0
 *
 * The files of `shoal load`. The first byte chooses the flags. */
#include "proto/tool/load/rows.h"

static bool is_object(struct bytes text)
{
    json_auto_t *json =
        json_loadb((const char *)text.data, text.size,
                   JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, NULL);

    return json_is_object(json);
}

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const names[] = {"a.csv", "a.tsv", "a.jsonl", "a.txt"};
    static const char *const keys[] = {NULL, "1", "2", "id"};
    const char *words[2] = {0}, *numbers[] = {"n"};
    struct arguments arguments = {.positional = words, .numbers = numbers};
    const struct row *row;
    uint64_t line = 0;
    struct rows rows;
    FILE *file;

    if (size == 0)
        return 0;
    arguments.positional[1] = names[data[0] % 4];
    arguments.key = keys[data[0] / 4 % 4];
    arguments.header = data[0] / 16 % 2;
    arguments.as_json = data[0] / 32 % 2;
    arguments.number_count = data[0] / 64 % 2;
    arguments.encoding = data[0] / 128 ? "bytes" : NULL;
    file = fmemopen((void *)(data + 1), size - 1, "r");
    rows_init(&rows, file, &arguments);
    for (; (row = rows_next(&rows)); line = row->line) {
        assert(row->line >= line + !rows.dialect.spread && row->text.size > 0);
        assert(row->problem[0] || (row->key.size > 0 && row->key.size <= SHOAL_KEY_SIZE_MAX));
        assert(row->problem[0] || !rows.dialect.as_json || is_object(row->value));
    }
    assert(rows_error(&rows) || feof(file));
    rows_fini(&rows);
    (void)fclose(file);
    return 0;
}
