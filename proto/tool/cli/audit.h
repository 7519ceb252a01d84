/* SPDX-License-Identifier: Apache-2.0
 *
 * A node cannot tell the writes of a restore, an import or a load from those of an application. So
 * the tool announces such a job before it writes to a bucket, and the node logs an audit line. */
#pragma once

#include "proto/tool/cli/retry.h"
#include "proto/tool/commands/key_set.h"

/* It begins as zeroes, apart from `job`. */
struct audit {
    const char *job; /* the command and its mode, as "restore exact" */
    struct key_set buckets;
    bool is_over; /* no further bucket is announced */
};

/* Announces the job, unless that was done for this bucket. If the cluster cannot be asked, it
 * prints the cause and returns false. */
MUST_CHECK bool audit_announce(struct audit *audit, struct patience *patience,
                               const struct tool *tool, struct shoal_bytes bucket);
void audit_fini(struct audit *audit);
