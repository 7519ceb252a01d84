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

/* `fields` must be a valid encoded list. */
struct declared_index declared_index_of(struct bytes bucket, struct bytes fields);
void declared_index_encode(const struct declared_index *index, struct buffer *buffer);
struct declared_index declared_index_read(struct reader *reader);

/* Why a list cannot take another index. */
enum index_obstacle {
    INDEX_FITS,
    INDEX_OTHER_MARK, /* another index of the bucket disagrees on whether a field is an array */
    INDEX_BUCKET_FULL,
    INDEX_CLUSTER_FULL,
};

bool indexes_have(const struct indexes *indexes, const struct declared_index *index);
/* Returns the first index of the same bucket that marks a field differently, or NULL. */
const struct declared_index *indexes_other_mark(const struct indexes *indexes,
                                                const struct declared_index *index);
enum index_obstacle indexes_obstacle(const struct indexes *indexes,
                                     const struct declared_index *index);
/* Does nothing, and returns false, if the list has that index already or cannot take it. */
bool indexes_add(struct indexes *indexes, const struct declared_index *index);
void indexes_remove(struct indexes *indexes,
                    const struct declared_index *index); /* if it is there */
struct indexes indexes_copy(const struct indexes *indexes);
void indexes_fini(struct indexes *indexes);

void indexes_encode(const struct indexes *indexes, struct buffer *buffer);
/* Reads into an empty list, which the caller frees even if the reader fails. */
void indexes_read(struct reader *reader, struct indexes *indexes);
