/* SPDX-License-Identifier: Apache-2.0
 *
 * A backup stores each key as the packed entry that `list` gives, from which `shoal export` makes
 * its line. So both use the same decoder. */
#pragma once

#include "deploy/tool/backup/export/export_file.h"
#include "proto/base/bytes.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"

struct backup_entry {
    struct shoal_entry listed;
    struct shoal_typed typed;
    uint64_t key_ttl_ms, key_expires_ms;
    bool damaged;
};

/* Takes one entry. False: it is malformed. */
MUST_CHECK bool backup_entry_next(struct shoal_bytes *rest, struct backup_entry *ret_entry);
/* Returns the entry as a key, which the caller frees with mem_free. Returns NULL if the entry would
 * not be valid in an export. */
struct export_key *backup_entry_key(const struct backup_entry *entry);
/* Packs the entry that stands for this key if the cluster could not read it. */
void backup_entry_pack_damaged(const struct backup_entry *entry, struct buffer *buffer);
/* Packs the entry of this register in the state that a get has found. */
void backup_entry_pack_register(const struct backup_entry *entry, struct shoal_register found,
                                struct buffer *buffer);
