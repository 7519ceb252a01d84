/* SPDX-License-Identifier: Apache-2.0
 *
 * One run of `shoal backup`. backup.c prepares and finishes it, and asking.c talks to the nodes.
 * routine.c has the steps that may follow it. */
#pragma once

#include "proto/tool/backup/diff.h"
#include "proto/tool/backup/whole/cutting.h"
#include "proto/tool/cli/progress.h"
#include "proto/tool/cli/retry.h"

enum { DAMAGED_NAMED_MAX = 1000 };

struct run {
    struct tool *tool;
    struct backup_dir *dir;
    struct patience patience;
    struct progress progress;
    bool limited;  /* the token is for some buckets only */
    bool rechecks; /* All keys are read again; see `rechecks` in diff.h. */
    /* The run asks only for the registers that an export prints, and ends at an unreadable one. */
    bool for_export;
    struct {
        /* These describe the last backup that was not marked as shrunk. They are 0 if there is
         * none. */
        uint64_t number, keys, ended_ms;
        bool is_followed; /* a later backup is marked as shrunk */
    } good;

    /* The manifest of the new backup. It begins with the parts of an earlier one. */
    struct manifest manifest;
    struct run_part {
        enum { PART_WAITS, PART_ASKED, PART_SAVED } state;
        uint64_t weight, changed; /* copied from the part's finished struct diff */
    } parts[PARTS];
    struct buffer added;    /* struct layer: those that this run has written */
    uint64_t unsaved_bytes; /* The size of the new layers that no saved manifest names yet. */

    struct cutting cut;
    unsigned owner_count;      /* of each key in this region */
    uint64_t cut_off_until_us; /* until then, the pass tries no get */
    /* A comparison may span 1 << span_bits partitions, unless a node of 0.15 has refused that. */
    unsigned span_bits;
    bool span_was_refused;
    uint64_t gets;
    unsigned marks; /* bits of enum backup_mark */

    json_t *damaged; /* the names of the first keys that could not be read */
    /* Some of the unreadable keys are registers whose state the cluster could not determine. */
    bool lacks_registers;
    /* The failed reply that has ended the run. If it is NULL, backup_dir_error has the cause. */
    json_t *failure;
};

enum backup_outcome {
    BACKUP_GOOD,
    /* The backup has far fewer keys than an earlier one, or the named buckets are empty. */
    BACKUP_SUSPECT,
    BACKUP_INCOMPLETE, /* The backup lacks keys that the cluster could not read, or is marked. */
    BACKUP_DISK_FULL,  /* This and BACKUP_FAILED mean that there is no new backup. */
    BACKUP_FAILED,
};

/* Takes one backup, and prints the result. It returns BACKUP_DISK_FULL only if `may_repeat` is
 * set. */
enum backup_outcome backup_take(struct tool *tool, bool may_repeat);
/* Saves the registers that the tool's `export` selects in the empty `dir`, and returns a reader of
 * them. If the backup fails or is marked, it returns NULL, and backup_dir_error says why. */
struct backup_reader *backup_take_registers(struct tool *tool, struct backup_dir *dir);

/* Asks the nodes for the changes of each part in the state PART_WAITS, and saves them. */
MUST_CHECK bool run_ask(struct run *run);
/* Call this after a failure in the part `number`. If the cause is a damaged file, it forgets the
 * part's layers, so that all its keys are read from the cluster again. Returns false for any other
 * error. */
MUST_CHECK bool run_restart_part(struct run *run, unsigned number);
/* Checks the outcome of a call to libshoal and its reply. If either is a failure, it records the
 * cause and returns false. */
MUST_CHECK bool run_check_reply(struct run *run, int outcome, const struct shoal_reply *reply);
/* Merges some layers of the part if it has as many as it may. */
MUST_CHECK bool run_make_room_for_layer(struct run *run, unsigned number);
void run_note_layer(struct run *run, const struct layer *layer); /* that this run has written */
void run_save_progress(struct run *run);
