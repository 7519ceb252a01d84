/* SPDX-License-Identifier: Apache-2.0
 *
 * Replaces a small file (`cluster`, `state` or `FORMAT`) without asking the file system for a block
 * or an inode. A node cannot go on if it fails to replace one of those, and deleting other files
 * may not help. The freed space may go to the reserve for root, or to another program, or a quota
 * may still be exceeded.
 *
 * So each small file has two preallocated files beside it, the *slots* NAME.slot0 and NAME.slot1.
 * They are filled with zeroes while there is room. On a full disk, the new contents overwrite a
 * slot in place, and the slot then takes the file's name. The first time, slot 0 is renamed over
 * the file. After that, the file and slot 1 exchange their names, so both keep their blocks. A slot
 * is renamed only after it is synced, and contents are never loaded from a slot's own name. So a
 * crash leaves either the old or the new contents.
 *
 * The thread that replaces a file also makes its slots. */
#pragma once

#include "node/base/effect.h"

/* Creates the file's slots anew if they are missing, have been used, or leave a file of `size`
 * bytes too little room to grow. Returns 0 or -errno. A slot that cannot be created anew stays as
 * it is. */
int slots_prepare(int directory, enum node_file file, size_t size);

/* Replaces the file by way of one of its slots. Returns 0 or -errno. -ENOSPC can also mean that no
 * slot is usable. */
MUST_CHECK int slots_replace(int directory, enum node_file file, struct bytes bytes);
