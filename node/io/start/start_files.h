/* SPDX-License-Identifier: Apache-2.0
 *
 * What the next start will need, as the settings were last read. A running node has its settings
 * and secrets in memory, and would not notice that their files are gone or were edited. */
#pragma once

#include "node/env/setup_facts.h"
#include "node/io/config/config.h"

#include <limits.h>

/* The files of the certificate are not among these, because certificates.h watches them. */
enum { START_SETTINGS, START_KEY, START_TOKENS, START_FILES };

struct start_files {
    struct start_file {
        char path[PATH_MAX]; /* "" if there is no such file */
        uint64_t digest;     /* of its content */
    } at[START_FILES];
    struct check_result absolute;  /* fails if a path in the settings is relative */
    struct check_result in_effect; /* fails if a setting is ignored or misleads */
    bool has_expect;
};

/* Call it when the node has read its settings. `file` is their path, or NULL. */
void start_files_note(struct start_files *files, const char *file, const struct config *config);
/* Fails if one of the files is unusable, or has changed since then. It blocks if the disk hangs. */
struct check_result start_files_check(const struct start_files *files);
/* Warns of paths that probably do not lead where the operator thinks. */
void start_files_log_paths(const struct config *config);
