/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit that a program was built from, as commit.sh prints it. Only shoal and shoald link it,
 * so a new commit rebuilds nothing else. */
#pragma once

extern const char source_commit[];
