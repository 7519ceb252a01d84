/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/private.h"
#include "proto/base/memory.h"
#include "proto/base/text.h"

#include <inttypes.h>

enum { PARTITIONS_PER_TICK = 64, USUAL_PARTITIONS = 1024 };

/* Lowers the key limit if there are many partitions. A group then lies in fewer shards of the
 * index, and copying a large shard when it grows stalls the loop. */
struct group_size group_limit(const struct node_config *config)
{
    return (struct group_size){config->group_keys_max /
                                   MAX(config->partitions / USUAL_PARTITIONS, 1U),
                               config->group_bytes_max};
}

static struct group_size warning_size(const struct node_config *config)
{
    const struct group_size limit = group_limit(config);

    return (struct group_size){(limit.keys * GROUP_WARNING_PERCENT + 99) / 100,
                               (limit.bytes * GROUP_WARNING_PERCENT + 99) / 100};
}

static uint64_t hash_of(const struct replica *replica, struct bytes bucket, struct bytes group)
{
    return ring_position(replica->cluster->layout->parameters.ring_seed, bucket, group);
}

const struct large_group *large_group_of(const struct replica *replica, struct bytes bucket,
                                         struct bytes key)
{
    const struct bytes group = group_of(&replica->cluster->epoch->groups, bucket, key);

    if (group.size == 0)
        return NULL;
    return map_get(&replica->large_groups.found, map_key(hash_of(replica, bucket, group)));
}

unsigned large_group_percent(const struct replica *replica, const struct large_group *group)
{
    const struct group_size limit = group_limit(&replica->env->config);

    return (unsigned)MAX(group->size.keys * 100 / limit.keys,
                         group->size.bytes * 100 / limit.bytes);
}

unsigned large_groups_fill_percent(const struct replica *replica)
{
    unsigned percent = 0;

    MAP_FOR_EACH (const struct large_group, group, &replica->large_groups.found)
        percent = MAX(percent, large_group_percent(replica, group));
    return percent;
}

static struct large_group *find_or_add(struct replica *replica, struct bytes bucket,
                                       struct bytes name)
{
    const uint64_t hash = hash_of(replica, bucket, name);
    struct large_group *group = map_get(&replica->large_groups.found, map_key(hash));
    uint8_t *names;

    if (group)
        return group;
    group = mem_alloc(sizeof(*group) + bucket.size + name.size);
    names = group->names;
    group->hash = hash;
    group->bucket = bytes_copy_to(&names, bucket);
    group->name = bytes_copy_to(&names, name);
    map_set(&replica->large_groups.found, map_key(hash), group);
    return group;
}

/* Logs the group's name. `status` must not show it, because it is a part of users' keys, and every
 * token may read the status. */
static void log_group(struct replica *replica, const char *event, struct bytes bucket,
                      struct bytes name, struct group_size size)
{
    CLEANUP(buffer_fini) struct buffer text = {0};

    effects_escape(&text, bucket);
    text_append(&text, " group=");
    effects_escape(&text, name);
    effects_log(replica->env->effects, LOG_WARNING,
                "%s bucket=%.*s keys=%" PRIu64 " bytes=%" PRIu64, event, (int)text.size,
                (const char *)text.data, size.keys, size.bytes);
}

static void name_group(void *owner, struct replica_op *, int outcome,
                       const struct store_record *found)
{
    struct replica *replica = owner;
    struct large_groups *groups = &replica->large_groups;
    const struct group_size size = groups->count->classes[groups->next_class++].size;
    const struct group_size limit = group_limit(&replica->env->config);
    const bool full = group_size_reaches(size, limit);
    struct large_group *group;
    struct bytes name;

    groups->reading = false;
    if (outcome != 0)
        return;
    name = group_of(&replica->cluster->epoch->groups, found->key.bucket, found->key.key);
    if (name.size == 0)
        return;
    group = find_or_add(replica, found->key.bucket, name);
    if (group->size.keys == 0 || (full && !group_size_reaches(group->size, limit)))
        log_group(replica, full ? "group-full" : "group-nearly-full", found->key.bucket, name,
                  size);
    group->size = size;
    group->round = groups->round;
}

/* Reads one record of the next large group (struct group_class), to learn its name. False: none is
 * left in the partition. */
static bool read_next_sample(struct replica *replica)
{
    struct large_groups *groups = &replica->large_groups;

    for (; groups->next_class < GROUP_CLASSES; groups->next_class++) {
        const struct group_class *counted = &groups->count->classes[groups->next_class];

        if (!group_size_reaches(counted->size, groups->count->large))
            continue;
        groups->reading = true;
        groups->read = (struct replica_op){.key = {.position = counted->sample.position,
                                                   .fingerprint = counted->sample.fingerprint,
                                                   .nameless = true},
                                           .run = name_group,
                                           .owner = replica};
        replica_begin(replica, &groups->read);
        return true;
    }
    return false;
}

/* Moves on to the next partition. After the last one, it forgets the groups that this round has not
 * found again. */
static void next_partition(struct large_groups *groups, unsigned partitions)
{
    struct map kept = {0};

    if (++groups->partition < partitions)
        return;
    MAP_FOR_EACH (struct large_group, group, &groups->found) {
        if (group->round == groups->round)
            map_set(&kept, map_key(group->hash), group);
        else
            mem_free(group);
    }
    map_fini(&groups->found);
    *groups = (struct large_groups){.found = kept, .round = groups->round + 1};
}

/* Returns false if the partition is too small for a large group. */
static bool begin_count(struct replica *replica, struct group_size large)
{
    struct large_groups *groups = &replica->large_groups;
    const struct groups *buckets = &replica->cluster->epoch->groups;
    const struct merkle_source tree = store_merkle_source(replica->store);
    const struct merkle_range range = merkle_partition(replica->cluster->layout, groups->partition);
    const struct merkle_sum sum = tree.sum(tree.context, range);

    if (!group_size_reaches((struct group_size){sum.count, sum.bytes}, large))
        return false;
    groups->count = mem_alloc(sizeof(*groups->count));
    groups->count->large = large;
    groups->count->position = range.first;
    groups->count->last = merkle_last(range);
    for (unsigned i = 0; i < buckets->count; i++)
        store_tags_add(replica->store, &groups->count->tags, grouped_bucket_name(&buckets->at[i]));
    groups->counted = false;
    groups->next_class = 0;
    return true;
}

static void find_large_partition(struct replica *replica)
{
    const struct group_size large = warning_size(&replica->env->config);
    struct store_status store;

    store_status(replica->store, &store);
    if (replica->large_groups.found.count == 0 &&
        !group_size_reaches((struct group_size){store.keys, store_own_bytes(replica->store)},
                            large))
        return;
    for (unsigned i = 0; i < PARTITIONS_PER_TICK && !begin_count(replica, large); i++)
        next_partition(&replica->large_groups, replica->env->config.partitions);
}

void large_groups_tick(struct replica *replica)
{
    struct large_groups *groups = &replica->large_groups;

    if (replica->env->phase != NODE_SERVING || replica->cluster->epoch->groups.count == 0 ||
        groups->reading)
        return;
    if (!groups->count) {
        find_large_partition(replica);
    } else if (!groups->counted) {
        groups->counted = !store_count_groups(replica->store, groups->count);
    } else if (!read_next_sample(replica)) {
        mem_free(TAKE(groups->count));
        next_partition(groups, replica->env->config.partitions);
    }
}

void large_groups_fini(struct large_groups *groups)
{
    map_free_values(&groups->found);
    mem_free(groups->count);
}
