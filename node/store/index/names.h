/* SPDX-License-Identifier: Apache-2.0
 *
 * A set of keys in byte order: a sorted array of leaves of 4 KiB, each with the keys of one range.
 * A key takes 4 bytes more than its size, in leaves that are 70 % full on average.
 * Each key has a mark that says whether it is deleted, so that a run of those can be skipped. */
#pragma once

#include "proto/base/bytes.h"

struct names {                  /* all zeroes: empty */
    struct names_leaf **leaves; /* none is empty */
    unsigned leaf_count, capacity;
    uint64_t count;
};

/* A place between two keys. It is valid until the set changes. */
struct names_cursor {
    unsigned leaf, slot;
};

/* A key has 1 to KEY_SIZE_MAX bytes, and must not be a view into the set. Adding a key that is
 * there changes only its mark. Removing one that is not changes nothing. */
void names_add(struct names *names, struct bytes key, bool deleted);
/* The same, but faster if the key lies behind all others. It fills the leaves. */
void names_append(struct names *names, struct bytes key, bool deleted);
/* Adds those of the keys that are missing, without marks. In a large set that is faster than one by
 * one, because the searches wait for memory together. */
enum { NAMES_TOGETHER = 16 }; /* at most */
void names_include(struct names *names, const struct bytes *keys, unsigned count);
void names_remove(struct names *names, struct bytes key);

/* The place before the first key that is not below `key`, which may have any size. */
struct names_cursor names_seek(const struct names *names, struct bytes key);
struct names_cursor names_end(const struct names *names);
/* Moves the cursor over the next key, or the one before it. False: there is none. */
MUST_CHECK bool names_step(const struct names *names, struct names_cursor *cursor, bool reverse,
                           struct bytes *ret_key);
/* The mark of the key that a step forward has just passed. */
bool names_passed_deleted(const struct names *names, struct names_cursor cursor);
/* Moves the cursor over deleted keys. It may stop earlier, after some hundred leaves. */
void names_skip_deleted(const struct names *names, struct names_cursor *cursor, bool reverse);

uint64_t names_memory(const struct names *names);
void names_fini(struct names *names); /* it is empty again */
