/* SPDX-License-Identifier: Apache-2.0
 *
 * A restore is no transaction, so it can break what transactions have kept true, such as the total
 * of all accounts. That happens if it sets some registers back, and leaves others that have changed
 * since the backup. No register tells with which others it was written, so all registers count,
 * also those of the buckets that are not restored. */
#pragma once

#include "proto/tool/backup/restore/sweep.h"

/* The caller sets the members from `import` to `choice_varies`, and zeroes the rest. */
struct invariants {
    struct import *import; /* This and `sweep` are about to do the restore. */
    const struct sweep *sweep;
    struct backup_dir *dir;
    bool choice_varies; /* `varies` of choose.h */

    bool has_transactions; /* The cluster may have had one. A backup does not record that. */
    bool token_is_limited;
    /* The restored buckets have no registers, so the check waits until the backup shows one. That
     * spares a restore of plain keys a second reading of the backup. */
    bool is_postponed;
};

/* Whether the restore may begin. It changes nothing. If it returns false, it has printed why. */
MUST_CHECK bool invariants_allow(struct invariants *invariants);
/* The same question, to be asked before each register that has a value is restored. */
MUST_CHECK bool invariants_allow_register(struct invariants *invariants);
