/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers which registers transactions have touched at this loop, so that a backup can read them
 * again (proto/tool/backup/whole/README.md). A loop *touches* a register when it stores a record
 * with a decision, or with an intent that is no snapshot's. Until a later record replaces that one,
 * the register is *unfinished*.
 *
 * The list of touches exists only while a backup asks for it. Several backups share it, and each
 * remembers its own *place*, which counts the entries since the loop has started. */
#pragma once

#include "node/store/store.h"
#include "proto/base/map.h"

enum {
    TOUCHES_BYTES_MAX = 8 << 20, /* a longer list loses its older half */
    TOUCHES_KEPT_MS = 120000,    /* the list is dropped if nobody has asked for so long */
};

struct touches {
    struct map unfinished; /* struct touch, by the digest of the name */
    struct buffer list;    /* pointers to struct touch, the oldest first */
    uint64_t first;        /* the place of the list's first entry */
    uint64_t list_bytes;
    uint64_t written_bytes; /* of all entries that writes have ever added */
    uint64_t until_ms;      /* the list is kept until this time; 0: there is none */
};

/* Call it with each record of a register that the loop stores. */
void touches_note(struct touches *touches, const struct store_record *record);
/* Forgets the unfinished registers that `store` no longer has, because they have moved away. */
void touches_forget_erased(struct touches *touches, const struct store *store);

/* Returns the place for a new watch. From there on, the list has all unfinished registers. */
uint64_t touches_begin(struct touches *touches, uint64_t now_ms);
/* Appends the touches of the chosen buckets (proto/wire/touched.h) to `guests`, in the form of
 * transaction_state.h, and moves `*place` past them. It stops after about `size_max` bytes. Returns
 * false if the list no longer has that place. */
MUST_CHECK bool touches_read(struct touches *touches, uint64_t now_ms, struct bytes choice,
                             size_t size_max, uint64_t *place, struct buffer *guests);
uint64_t touches_end(const struct touches *touches); /* the place of the next touch */

void touches_tick(struct touches *touches, uint64_t now_ms);
void touches_fini(struct touches *touches);
