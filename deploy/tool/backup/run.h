/* SPDX-License-Identifier: Apache-2.0
 *
 * One run of `shoal backup`. backup.c prepares and finishes it, and asking.c talks to the nodes.
 * routine.c has the steps that may follow it. */
#pragma once

#include "deploy/tool/backup/diff.h"
#include "deploy/tool/cli/progress.h"
#include "deploy/tool/cli/retry.h"

enum { DAMAGED_NAMED_MAX = 1000 };

struct run {
    struct tool *tool;
    struct backup_dir *dir;
    struct patience patience;
    struct progress progress;
    bool limited;  /* the token is for some buckets only */
    bool rechecks; /* see struct diff */
    struct {
        uint64_t number, keys, ended_ms; /* of the last backup that had not shrunk; 0: none */
        bool is_followed;                /* a shrunk backup has followed it */
    } good;

    struct manifest manifest; /* it begins with the parts of an earlier backup */
    struct run_part {
        enum { PART_WAITS, PART_ASKED, PART_SAVED } state;
        uint64_t weight, changed; /* as in struct diff */
        struct layer added;       /* by this run */
    } parts[PARTS];
    uint64_t unsaved_bytes; /* of layers that no manifest names yet */

    json_t *damaged; /* the first keys that could not be read */
    /* Some of the unreadable keys are registers that the cluster could not settle. */
    bool lacks_registers;
    json_t *failure; /* the answer that has ended the run; NULL: see backup_dir_error */
};

enum backup_outcome {
    BACKUP_GOOD,
    BACKUP_SUSPECT,    /* it has shrunk, or the named buckets are empty */
    BACKUP_INCOMPLETE, /* it lacks damaged keys */
    BACKUP_DISK_FULL,  /* This and BACKUP_FAILED mean that there is no new backup. */
    BACKUP_FAILED,
};

/* Takes one backup, and prints the result. It returns BACKUP_DISK_FULL only if `may_repeat` is
 * set. */
enum backup_outcome backup_take(struct tool *tool, bool may_repeat);

/* Brings all waiting parts up to date. */
MUST_CHECK bool run_ask(struct run *run);
/* If the directory's error is the damage of a file of this part, its keys will all be read again.
 * False: it is another error. */
MUST_CHECK bool run_restart_part(struct run *run, unsigned number);
/* Takes the outcome of a call to libshoal, and its reply. False: it has failed. */
MUST_CHECK bool run_check_reply(struct run *run, int outcome, const struct shoal_reply *reply);
void run_save_progress(struct run *run);
