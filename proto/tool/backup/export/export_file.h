/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes and reads the file of `shoal export`: JSON Lines with a header, a line for each key, and
 * an end line (deploy/manual/reference/export-format.md). */
#pragma once

#include "proto/client/shoal.h"
#include "proto/client/shoal_types.h"
#include "proto/model/groups.h"
#include "proto/tool/cli/lines.h"
#include "proto/tool/commands/key_limits.h"

struct export_totals {
    uint64_t keys;
    uint64_t check; /* the sum of the keys' checksums */
};

/* Writes the first line of an export. `registers` says that the file will hold registers, so that
 * tools which do not know registers refuse the file at once. The header lists the groups of
 * `bucket`, or those of all buckets if `bucket` is empty. */
void export_write_header(FILE *file, const struct key_limits *limits, bool registers,
                         const struct groups *groups, struct shoal_bytes bucket);
void export_write_key(FILE *file, struct export_totals *totals, struct shoal_entry entry,
                      struct shoal_typed typed, uint64_t key_ttl_ms);
void export_write_end(FILE *file, const struct export_totals *totals);

enum shoal_type export_item_type(const struct shoal_item *item);

struct export_item {
    struct shoal_item item;
    /* An import marks an item as `taken` while it is in the current request, and as `done` once it
     * needs no more writes (import/items.h). */
    bool taken, done;
};

/* One key of the file. Its names, values and items lie in the same allocation. */
struct export_key {
    uint64_t line;
    size_t size; /* bytes of the whole allocation */
    struct shoal_bytes bucket, key;
    /* The version of a register, or 0 for any other key. A register has at most one value. */
    uint64_t version;
    /* A counter, set or map expires this long after its last change. 0 means never. */
    uint64_t key_ttl_ms;
    /* When the key expires. With 0, `key_ttl_ms` counts from the import. */
    uint64_t key_expires_ms;
    bool unedited;            /* The key came with a matching checksum, so nobody has edited it. */
    struct key_limits source; /* The limits of the cluster that exported the key. */
    enum shoal_type type;     /* set by import_items_arrange */
    unsigned item_count;
    struct export_item *items;
    unsigned value_count;
    struct shoal_value values[];
};

struct export_reader {
    struct lines lines;
    struct export_totals totals;
    /* `begun` is set once a header has been read. `inside` is set between a header and its end
     * line. */
    bool begun, inside;
    bool may_repeat; /* exports were joined or edited, so a key may come twice */
    struct key_limits source;
    /* The buckets with groups that the headers have listed so far. The caller may empty this
     * list. */
    struct groups groups;
    char error[384]; /* empty unless reading has failed */
};

void export_reader_init(struct export_reader *reader, FILE *file);
/* Returns the next key, which the caller frees with mem_free. Returns NULL at the end of the file,
 * or after a failure, which sets `reader->error`. */
struct export_key *export_read(struct export_reader *reader);
void export_reader_fini(struct export_reader *reader); /* leaves the file open */
