/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

/* Keeps a crash from writing this process's memory to a core dump. Call it before any key or token
 * is read. Copies of those, and keys derived from them, lie all over the heap and the stacks, so no
 * part of the memory is safe to dump. */
void core_dump_forbid(void);
