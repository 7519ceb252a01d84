/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes and reads the file of `shoal export`: JSON Lines with a header, a line for each key, and
 * an end line (deploy/manual/reference/export-format.md). */
#pragma once

#include "deploy/tool/cli/lines.h"
#include "deploy/tool/commands/key_limits.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_types.h"
#include "proto/model/groups.h"

struct export_totals {
    uint64_t keys;
    uint64_t check; /* the sum of the keys' checksums */
};

/* `registers` says that the file will hold registers. Tools that do not know those then refuse the
 * file at its first line. The header names the groups of `bucket`, or those of all buckets if that
 * is empty. */
void export_write_header(FILE *file, const struct key_limits *limits, bool registers,
                         const struct groups *groups, struct shoal_bytes bucket);
void export_write_key(FILE *file, struct export_totals *totals, struct shoal_entry entry,
                      struct shoal_typed typed, uint64_t key_ttl_ms);
void export_write_end(FILE *file, const struct export_totals *totals);

enum shoal_type export_item_type(const struct shoal_item *item);

struct export_item {
    struct shoal_item item;
    bool taken, done; /* for import/items.h */
};

/* One key of the file, in one piece of memory. */
struct export_key {
    uint64_t line;
    size_t size; /* bytes of the whole allocation */
    struct shoal_bytes bucket, key;
    uint64_t version;    /* of a register, which has one value or none; 0: a plain key */
    uint64_t key_ttl_ms; /* of a counter, set or map; 0: none */
    /* When the key expires. With 0, `key_ttl_ms` counts from the import. */
    uint64_t key_expires_ms;
    bool unedited;            /* it has its checksum */
    struct key_limits source; /* of the cluster that exported it */
    enum shoal_type type;     /* set by import_items_arrange */
    unsigned item_count;
    struct export_item *items;
    unsigned value_count;
    struct shoal_value values[];
};

struct export_reader {
    struct lines lines;
    struct export_totals totals;
    /* `begun`: a header has been read. `inside`: its end line has not been read yet. */
    bool begun, inside;
    bool may_repeat; /* exports were joined or edited, so a key may come twice */
    struct key_limits source;
    struct groups groups; /* of the headers so far; the caller may empty the list */
    char error[384];      /* "": none */
};

void export_reader_init(struct export_reader *reader, FILE *file);
/* The caller frees the key with mem_free. NULL: the file has ended, or `error`. */
struct export_key *export_read(struct export_reader *reader);
void export_reader_fini(struct export_reader *reader); /* leaves the file open */
