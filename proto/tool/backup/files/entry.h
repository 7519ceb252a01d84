/* SPDX-License-Identifier: Apache-2.0
 *
 * A backup stores each key as the packed entry that `list` gives, from which `shoal export` makes
 * its line. So both use the same decoder. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "proto/tool/backup/export/export_file.h"

struct backup_entry {
    struct shoal_entry listed;
    struct shoal_typed typed;
    uint64_t key_ttl_ms, key_expires_ms;
    bool damaged;
};

/* Decodes the first entry of `rest`, and moves `rest` past it. Returns false if the entry is
 * malformed. */
MUST_CHECK bool backup_entry_next(struct shoal_bytes *rest, struct backup_entry *ret_entry);
/* Whether it is a register that was never written. Backups up to 0.14 may have such entries. */
bool backup_entry_is_unwritten(const struct backup_entry *entry);
/* Returns the entry as a key, which the caller frees with mem_free. Returns NULL if the entry would
 * not be valid in an export. */
struct export_key *backup_entry_key(const struct backup_entry *entry);
/* Packs a placeholder for a key that the cluster could not read. It has only the entry's names, and
 * the mark `damaged`. */
void backup_entry_pack_damaged(const struct backup_entry *entry, struct buffer *buffer);
/* Packs an entry with the names of `entry`, and with the register's state from `found`, which is
 * the result of a get. A get does not return the version of an absent register, so the entry then
 * has `absent_version`. */
void backup_entry_pack_register(const struct backup_entry *entry, struct shoal_register found,
                                uint64_t absent_version, struct buffer *buffer);
