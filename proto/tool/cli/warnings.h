/* SPDX-License-Identifier: Apache-2.0
 *
 * Warnings of flags that probably do not do what the user meant. They are not refused, because a
 * script that was written for an earlier release may rely on them. */
#pragma once

#include "proto/tool/cli/arguments.h"

/* Prints the warnings for a parsed command line on standard error. */
void warnings_print(const struct arguments *arguments);
