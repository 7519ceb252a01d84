/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files that change an object share. */
#pragma once

#include "proto/model/object.h"

static inline struct id_set dead_of(struct object *object)
{
    return (struct id_set){&object->dead, &object->dead_count, &object->dead_capacity};
}

static inline struct ids dead_ids(const struct object *object)
{
    return (struct ids){object->dead, object->dead_count};
}

/* Drops the versions whose request id is in `dead`, because another attempt of that write was
 * replaced. Then cuts `dead` to its limit. */
void object_apply_dead(struct object *object);

/* As context_of, but of the object's dead ids it takes only those in `dead`. */
void context_with_dead_ids(struct context *context, const struct object *object, struct ids dead);

/* Whether `a` beats `b` under `lww`. A late attempt of a replaced write loses, even with the
 * highest stamp. */
bool version_wins(const struct object *object, const struct version *a, const struct version *b);

static inline bool version_expired(const struct version *version, uint64_t wall_ms)
{
    return version->expires_ms != 0 && version->expires_ms <= wall_ms;
}

static inline bool version_visible(const struct version *version, uint64_t wall_ms)
{
    if (version->flags & VERSION_DELETED)
        return false;
    return version->expires_ms == 0 || version->expires_ms > wall_ms;
}

/* Given two copies of one version: whether `a` has dropped its expired value and `b` has not. */
static inline bool emptied_beside(const struct version *a, const struct version *b)
{
    return a->flags & ~b->flags & VERSION_DELETED;
}

/* A trace's serial number orders a key's first attempts without a wall clock. It is the number of
 * writes that `clock` covers. Trimming lowers that number, so the serial is kept above `latest`,
 * that of the object's newest trace. Otherwise each new trace would be the first to be cut. */
static inline struct request_id trace_of(const struct request_id *id,
                                         const struct version_vector *clock, uint64_t latest)
{
    uint64_t writes = 0;

    for (unsigned i = 0; i < clock->count; i++)
        writes += clock->at[i].counter;
    return request_id_trace(id, writes < latest ? latest + 1 : writes);
}
