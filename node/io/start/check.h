/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries out `shoald --check DIR`, which reads a stopped node's store and reports its contents. It
 * writes nothing but the lock file. */
#pragma once

/* `path` is the data directory. Returns the exit code, which is 0 if nothing is lost. */
int check_run(const char *path);
