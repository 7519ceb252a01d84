/* SPDX-License-Identifier: Apache-2.0 */
#include "node/cluster/cluster.h"

#include "proto/memory.h"
#include "ring/formation.h"

#include <stdio.h>

void cluster_init(struct cluster *cluster, const struct env *env)
{
    *cluster = (struct cluster){.env = env, .self_member = -1};
    formation_expect(env->config.expect, env->config.expect_count, &cluster->expect);
}

void cluster_place(const struct cluster *cluster, struct bytes bucket, struct bytes key,
                   struct place *ret_place)
{
    const struct layout *layout = cluster->layout;

    assert(layout);
    ret_place->layout = layout;
    ret_place->position = ring_position(layout->parameters.ring_seed, bucket, key);
    ret_place->partition = layout_partition(layout, ret_place->position);
    layout_preflist(layout, ret_place->partition, &ret_place->list);
    ret_place->self = -1;
    for (unsigned i = 0; i < ret_place->list.count && ret_place->self < 0; i++)
        if (ret_place->list.member[i] == cluster->self_member)
            ret_place->self = (int)i;
}

const struct cluster_member *cluster_find(const struct cluster *cluster, uint64_t id)
{
    for (unsigned i = 0; i < cluster->member_count; i++)
        if (cluster->members[i].id == id)
            return &cluster->members[i];
    return NULL;
}

/* In order of id; there are a few hundred at most. */
static struct cluster_member *find_or_add(struct cluster *cluster, uint64_t id)
{
    unsigned at = 0;

    while (at < cluster->member_count && cluster->members[at].id < id)
        at++;
    if (at < cluster->member_count && cluster->members[at].id == id)
        return &cluster->members[at];
    cluster->members =
        mem_resize(cluster->members, cluster->member_count + 1, sizeof(*cluster->members));
    memmove(&cluster->members[at + 1], &cluster->members[at],
            (cluster->member_count - at) * sizeof(*cluster->members));
    cluster->member_count++;
    cluster->members[at] = (struct cluster_member){.id = id, .meta = {.loops = 1}};
    return &cluster->members[at];
}

const struct cluster_member *cluster_update(struct cluster *cluster, const struct note *note,
                                            struct bytes payload)
{
    struct cluster_member *known = find_or_add(cluster, note->id);
    struct member_meta meta;

    known->address = note->address;
    known->state = note->state;
    known->incarnation = note->incarnation;
    if (payload.size && member_meta_decode(payload, &meta)) {
        known->meta = meta;
        known->has_meta = true;
    }
    return known;
}

void cluster_forget(struct cluster *cluster, uint64_t id)
{
    struct cluster_member *known = find_or_add(cluster, id);

    assert(cluster_is_stray(cluster, id));
    cluster->member_count--;
    memmove(known, known + 1,
            (size_t)(cluster->members + cluster->member_count - known) * sizeof(*known));
}

void cluster_adopt(struct cluster *cluster, struct bytes encoded)
{
    assert(!cluster->layout);
    if (layout_decode(encoded, &cluster->layout) != 0) {
        assert(false); /* the control has decoded the same bytes */
        return;
    }
    cluster->self_member = layout_find(cluster->layout, cluster->env->config.node_id);
}

bool cluster_is_stray(const struct cluster *cluster, uint64_t id)
{
    return cluster->layout && layout_find(cluster->layout, id) < 0;
}

void cluster_note_refusal(struct cluster *cluster, const struct note *note, struct bytes why)
{
    cluster->refused.at_ms = cluster->env->now_ms;
    cluster->refused.address = note->address;
    (void)snprintf(cluster->refused.why, sizeof(cluster->refused.why), "%.*s", (int)why.size,
                   (const char *)why.data);
}

void cluster_fini(struct cluster *cluster)
{
    mem_free(cluster->members);
    layout_free(cluster->layout);
    buffer_fini(&cluster->expect);
}
