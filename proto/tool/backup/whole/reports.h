/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects the former states that the owners report, and finds from them what each register was at
 * the cut. A long pass may collect millions, so they wait in piles. */
#pragma once

#include "proto/tool/backup/whole/patch.h"
#include "proto/tool/backup/whole/pile.h"
#include "proto/wire/formers.h"

/* The caller sets the members from `dir` to `enough`, and zeroes the rest. */
struct reports {
    struct backup_dir *dir;
    const struct backup_info *info;
    uint64_t enough; /* the reports of so many owners decide a register */

    struct former_homes homes;
    struct pile open[PARTS];  /* what was added before reports_close */
    struct pile late[PARTS];  /* and afterwards; this counts only for a register in `asked` */
    struct pile asked[PARTS]; /* the open registers that had too few reports */
    struct map spilled;       /* the digests of the last large states in the piles */
    bool lacks_answer;        /* the state of an open register has not been found */
};

/* If one of these returns false, so does the function that has called it. */
struct reports_helper {
    /* Makes the owners report this register. It may add reports, and so may `keep_up`. */
    bool (*ask)(void *context, struct bytes name);
    bool (*keep_up)(void *context); /* called often */
    void *context;
};

/* If one of these fails by itself, backup_dir_error says why. */

/* Adds a well-formed list of former states. */
MUST_CHECK bool reports_add(struct reports *reports, struct bytes formers);
/* Opens a register whose value the pass could not tell. */
MUST_CHECK bool reports_add_name(struct reports *reports, struct bytes name);
/* Call it once all that was written during the pass is reported. Only the registers that were added
 * so far are *open*. The pass has read all others as they were at the cut. */
void reports_close(struct reports *reports);
/* Patches the open registers of the patch's part that have enough reports, and asks for the others.
 */
MUST_CHECK bool reports_patch_open(struct reports *reports, struct patch *patch,
                                   const struct reports_helper *helper);
/* Patches those others, once their reports have been added. */
MUST_CHECK bool reports_patch_asked(struct reports *reports, struct patch *patch,
                                    const struct reports_helper *helper);
void reports_fini(struct reports *reports);
