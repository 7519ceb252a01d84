/* SPDX-License-Identifier: Apache-2.0
 *
 * A walk through the command's bucket, for list, drop and export. It asks for page after page, and
 * keeps only the present one. */
#pragma once

#include "proto/tool/cli/progress.h"
#include "proto/tool/cli/retry.h"

struct listed {
    struct shoal_entry entry;
    struct shoal_typed typed;
    uint64_t key_ttl_ms;
};

struct walk {
    struct tool *tool;
    enum shoal_method method;
    const char *doing; /* the label of the progress bar, or NULL for no bar */
    /* Handles one key. If it is NULL, the keys are only counted. */
    void (*take)(struct walk *walk, const struct listed *listed);
    struct patience patience;
    struct progress progress;
    uint64_t count;
    /* `count` may be too low, because a failed delete or a failed write of the output may have
     * taken effect. */
    bool uncounted;
    bool denied; /* the token does not allow the request */
    /* For `drop --json`, the final report. An error is added to it instead of being printed. */
    json_t *report;
};

/* The functions that return an exit code have printed the cause of an error. */

enum exit_code walk_check_names(const struct arguments *arguments);
/* Calls walk_begin, walk_ring and walk_end. */
enum exit_code walk_pages(struct walk *walk);

void walk_begin(struct walk *walk);
/* Goes once through the ring, with the tool's present options. It stops early after the page with
 * which the walk's count reaches `enough`. */
enum exit_code walk_ring(struct walk *walk, uint64_t enough);
/* Says how far the walk has got, and returns TOOL_ERROR. */
enum exit_code walk_stop(const struct walk *walk);
void walk_end(struct walk *walk);
