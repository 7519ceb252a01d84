/* SPDX-License-Identifier: Apache-2.0
 *
 * The secondary indexes that a cluster has declared. Each epoch has the list. */
#pragma once

#include "proto/model/index_fields.h"
#include "proto/model/object.h"

enum { INDEXES_OF_BUCKET_MAX = 8, INDEXES_MAX = 256 };

struct declared_index {
    uint8_t bucket_size, fields_size;
    uint8_t bucket[BUCKET_SIZE_MAX];
    uint8_t fields[INDEX_FIELDS_SIZE_MAX]; /* an encoded list, as in index_fields.h */
};

/* All zeroes is the empty list. */
struct indexes {
    unsigned count;
    struct declared_index *at; /* in the order in which they were declared */
};

static inline struct bytes declared_bucket(const struct declared_index *index)
{
    return bytes_of(index->bucket, index->bucket_size);
}

static inline struct bytes declared_fields(const struct declared_index *index)
{
    return bytes_of(index->fields, index->fields_size);
}
