/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

/* From now on a crash writes no memory of this process to disk. Call it before a key is read:
 * copies of keys, and keys derived from them, lie on heap and stacks, so no part can be dumped
 * safely. */
void core_dump_forbid(void);
