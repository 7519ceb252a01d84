/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules by which each kind of record changes. write.c chooses the kind, and write.h describes
 * the arguments and results. Whatever the kind, the new record is stored with replica_write. */
#pragma once

#include "node/replica/private.h"

/* The limit for an encoded object. The rest of a frame is for the bucket, the key and the message's
 * head. */
enum { OBJECT_SIZE_MAX = FRAME_SIZE_MAX - (64 << 10) };

/* plain_keys.c: replica_merge, replica_strip and replica_reclaim for all but registers. */
MUST_CHECK int plain_keys_merge(struct replica *replica, struct replica_merge *merge,
                                const struct store_record *found);
MUST_CHECK int plain_keys_strip(struct replica *replica, const struct store_record *found,
                                uint64_t wall_ms);
MUST_CHECK int plain_keys_reclaim(struct replica *replica, const struct store_record *found,
                                  uint64_t wall_ms);

/* data_types.c: the additional steps of a merge for a counter, set or map. */
bool data_types_may_replace(struct replica *replica, const struct object *object);
bool data_types_trim(struct replica *replica, struct object *merged, struct store_record *record);

/* long_vectors.c: the additional steps of a merge for an object with marks. The first asks for the
 * epochs and horizons that the marks wait for. The second returns whether it has changed
 * `merged`. */
void long_vectors_note(struct replica *replica);
bool long_vectors_trim(struct replica *replica, struct object *merged, struct store_record *record);

/* register_records.c. Call register_records_note_write after the record was appended. */
void register_records_note_write(struct replica *replica, const struct store_record *record);
MUST_CHECK int register_records_merge(struct replica *replica, struct replica_merge *merge,
                                      const struct store_record *found);
/* replica_strip and replica_reclaim for a register: both drop its expired value. */
MUST_CHECK int register_records_drop_expired(struct replica *replica,
                                             const struct store_record *found, uint64_t wall_ms);
