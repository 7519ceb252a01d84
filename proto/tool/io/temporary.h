/* SPDX-License-Identifier: Apache-2.0
 *
 * A file without a name, which goes when it is closed or the process ends. */
#pragma once

#include <stdio.h>

const char *temporary_directory(void); /* TMPDIR, or /tmp */
FILE *temporary_open(void);            /* returns NULL and sets errno on failure */
