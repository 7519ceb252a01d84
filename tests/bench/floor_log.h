/* SPDX-License-Identifier: Apache-2.0
 *
 * The floor's store: a log with a CRC for each record, and an open-addressing index in memory. */
#pragma once

#include "proto/base/bytes.h"

enum {
    FLOOR_KEY_SIZE_MAX = 64,
    FLOOR_VALUE_SIZE_MAX = 1024,
    FLOOR_RECORD_SIZE_MAX = 16 + FLOOR_KEY_SIZE_MAX + FLOOR_VALUE_SIZE_MAX,
};

/* Private. */
struct floor_log {
    int fd;
    struct floor_entry {
        uint64_t hash; /* 0: free */
        uint64_t offset : 40, size : 24;
    } *index;
    uint64_t index_mask, index_used;
    struct buffer chunk; /* appended since the last write */
    uint64_t size;       /* of the file */
    uint8_t scratch[FLOOR_RECORD_SIZE_MAX];
};

/* Ends the process with errno's text unless `good`. */
void floor_check(bool good, const char *what);

/* A new log, for about `keys` keys. */
void floor_log_open(struct floor_log *log, const char *path, uint64_t keys);
/* The read-modify-write; the append stays in memory until floor_log_write. */
void floor_log_put(struct floor_log *log, struct bytes key, struct bytes value);
/* The size of the key's value; 0: there is none. */
uint32_t floor_log_get(struct floor_log *log, struct bytes key, uint8_t *ret_value);
void floor_log_write(struct floor_log *log);
