/* SPDX-License-Identifier: Apache-2.0
 *
 * Temporary files and directories. */
#pragma once

#include <stdio.h>

/* Returns TMPDIR, or else /tmp. If that cannot be written, as in a read-only container, it returns
 * /dev/shm. */
const char *temporary_directory(void);
/* Opens a file without a name, which goes when it is closed or the process ends. Returns NULL and
 * sets errno on failure. */
FILE *temporary_open(void);

/* Makes a directory for its owner only, and returns its path. There can be one at a time. SIGINT,
 * SIGTERM, SIGHUP and SIGPIPE remove it before they take effect. Returns NULL and sets errno on
 * failure. */
const char *temporary_make_directory(void);
void temporary_remove_directory(void); /* with all that is in it */
