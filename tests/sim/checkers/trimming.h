/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks the trimming of version vectors (node/TRIMMING.md), for plain keys and data types alike:
 *
 *  - a value is stored although a node has found its entry obsolete
 *  - a final mark names an entry that no record has had a pending mark for */
#pragma once

#include "node/store/store.h"
#include "proto/base/map.h"
#include "proto/model/object.h"

struct sim_cluster;

/* An actor belongs to one record, so one list serves for all keys. */
struct trimming_checker {
    struct map marked;              /* the entry (struct dot) that each mark names */
    struct version_vector obsolete; /* the entries that some node has found obsolete */
    unsigned trimmed;               /* how often an entry was added to `obsolete` */
    unsigned longest;               /* the most entries that a stored version vector has had */
};

/* With the option `trimming`, lets the nodes trim even short vectors, and gives them the time. */
void trimming_draw(struct sim_cluster *cluster);
/* With that option, lets the cluster live through several storms before the run proper. */
bool trimming_age(struct sim_cluster *cluster);
void trimming_stored(struct sim_cluster *cluster, unsigned machine,
                     const struct store_record *record);
bool trimming_has_marked(const struct trimming_checker *trimming, struct dot entry);
void trimming_fini(struct trimming_checker *trimming);
