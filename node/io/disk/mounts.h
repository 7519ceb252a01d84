/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges the file system on which a directory lies, by its line in /proc/self/mountinfo. */
#pragma once

#include "node/env/setup_facts.h"
#include "proto/base/bytes.h"

/* The results of the checks `lasting_store` and `barriers`. */
struct mount_results {
    struct check_result lasting, barriers;
};

struct mount_query {
    const char *path; /* absolute, and without symbolic links */
    int64_t id;       /* the id of its mount, or -1 if the kernel does not tell */
    bool in_image;    /* the process runs in Shoal's image, so its root is a container's layer */
};

/* `table` has the form of /proc/self/mountinfo. */
struct mount_results mounts_judge(const char *table, struct mount_query query);

/* Appends that file and a zero byte. If it cannot be read, the table is empty. */
void mounts_read(struct buffer *table);
/* Judges this directory, and keeps the worse results in `worst`. It blocks if the disk hangs. */
void mounts_check(const char *table, const char *directory, struct mount_results *worst);
