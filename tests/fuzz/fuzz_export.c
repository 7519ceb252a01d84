/* SPDX-License-Identifier: Apache-2.0
 *
 * The input as a file for `shoal import`, and as a node's answer to `list`. */
#include "proto/base/memory.h"
#include "proto/tool/backup/export/export_file.h"

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct shoal_reply reply = {.result = {data, size}};
    FILE *file = fmemopen((void *)data, size, "r");
    struct export_reader reader;
    struct shoal_page page;

    export_reader_init(&reader, file);
    for (struct export_key *key; (key = export_read(&reader)); mem_free(key))
        assert(key->bucket.size > 0 && key->key.size > 0 && key->value_count > 0);
    assert(reader.error[0] || (feof(file) && !reader.inside));
    export_reader_fini(&reader);
    (void)fclose(file);
    if (shoal_page_open(&reply, &page))
        for (struct shoal_entry entry; shoal_page_next(&page, &entry); page.count--)
            assert(page.count > 0 && entry.key.size > 0);
    return 0;
}
