/* SPDX-License-Identifier: Apache-2.0 */
#include "node/machine.h"
#include "tests/sim/world/cluster.h"

enum { ASK_US = 50000, RACE_US_MAX = 200000, PAUSE_US_MAX = 800000, DECLARING_US_MAX = 60000000 };

/* The name of each late bucket is a beginning of this text. */
static const char late_names[] = "late-abcdefghijklmnop";
enum { LATE_PREFIX_SIZE = 5 };
static_assert(sizeof(late_names) > LATE_PREFIX_SIZE + LATE_BUCKETS, "each has a name");

static struct store_key late_key(const struct sim_cluster *cluster, const struct groups *groups,
                                 unsigned number)
{
    struct store_key at = {.bucket = bytes_of(late_names, LATE_PREFIX_SIZE + 1 + number),
                           .key = bytes_of_string("ann/1")};

    at.position =
        groups_position(groups, cluster->ring_seed, cluster->partitions, at.bucket, at.key);
    at.partition = layout_partition(cluster->membership.epoch->from, at.position);
    return at;
}

bool sim_groups_have_key(const struct store_key *at)
{
    return at->bucket.size > LATE_PREFIX_SIZE &&
           memcmp(at->bucket.data, late_names, LATE_PREFIX_SIZE) == 0;
}

uint64_t sim_position(const struct sim_cluster *cluster, struct bytes bucket, struct bytes key)
{
    return groups_position(&cluster->groups.early, cluster->ring_seed, cluster->partitions, bucket,
                           key);
}

void sim_groups_init(struct sim_cluster *cluster)
{
    const struct grouped_bucket buckets[] = {grouped_bucket_of(bytes_of_string("carts"), '/'),
                                             grouped_bucket_of(bytes_of_string("pages"), '/'),
                                             grouped_bucket_of(bytes_of_string("latest"), '/'),
                                             grouped_bucket_of(bytes_of_string(types_bucket), 't')};

    ledger_use_groups(cluster->options.groups);
    cluster->groups.prng.state = ~cluster->options.seed;
    for (unsigned i = 0; cluster->options.groups && i < ARRAY_SIZE(buckets); i++)
        groups_add(&cluster->groups.early, &buckets[i]);
}

static void send_to_any(struct sim_cluster *cluster, const struct rpc_request *request)
{
    const unsigned node = driver_pick(&cluster->groups.prng, cluster->driver.members);

    if (driver_running(&cluster->driver, node) &&
        !driver_frozen(&cluster->driver, &cluster->driver.machines[node]))
        operator_send_request(cluster, node, request);
}

static void ask_for_groups(struct sim_cluster *cluster, struct bytes bucket, uint8_t separator)
{
    send_to_any(cluster, &(struct rpc_request){.method = RPC_GROUP,
                                               .bucket = bucket,
                                               .key = bytes_of(&separator, 1)});
}

static bool declare(struct sim_cluster *cluster, struct bytes bucket, uint8_t separator)
{
    const uint64_t end_us = cluster->heap.now_us + DECLARING_US_MAX;

    while (!groups_find(&cluster->membership.epoch->groups, bucket)) {
        if (cluster->heap.now_us > end_us) {
            checker_broken(&cluster->checker, 14, -1, "an empty bucket does not get its groups");
            return false;
        }
        ask_for_groups(cluster, bucket, separator);
        if (!cluster_run(cluster, cluster->heap.now_us + ASK_US))
            return false;
    }
    return true;
}

bool sim_groups_declare_early(struct sim_cluster *cluster)
{
    const struct groups *early = &cluster->groups.early;

    for (unsigned i = 0; i < early->count; i++)
        if (!declare(cluster, grouped_bucket_name(&early->at[i]), early->at[i].separator))
            return false;
    return early->count == 0 || cluster_quiet(cluster);
}

static void plan(struct sim_cluster *cluster, uint64_t pause_us_max)
{
    heap_push_at(&cluster->heap,
                 cluster->heap.now_us + 1 + prng_below(&cluster->groups.prng, pause_us_max),
                 CLUSTER_GROUPS_KIND, 0, 0);
}

void sim_groups_start(struct sim_cluster *cluster)
{
    cluster->groups.drawing = cluster->options.groups;
    if (cluster->groups.drawing)
        plan(cluster, PAUSE_US_MAX);
}

/* The bucket `users` is in use, so its clients must not notice an attempt to declare it. Its keys
 * lack that separator, and so keep their positions if it happens to be empty. */
void sim_groups_event(struct sim_cluster *cluster)
{
    struct sim_groups *groups = &cluster->groups;

    if (!groups->drawing || groups->late == LATE_BUCKETS)
        return;
    if (groups->put_is_due) {
        const struct store_key at = late_key(cluster, &groups->early, groups->late - 1);

        send_to_any(cluster,
                    &(struct rpc_request){
                        .method = RPC_PUT, .bucket = at.bucket, .key = at.key, .value = at.key});
        groups->put_is_due = false;
    } else if (prng_chance(&groups->prng, 150000)) {
        ask_for_groups(cluster, bytes_of_string("users"), ':');
    } else {
        ask_for_groups(cluster, late_key(cluster, &groups->early, groups->late++).bucket, '/');
        groups->put_is_due = prng_chance(&groups->prng, 800000);
    }
    plan(cluster, groups->put_is_due ? RACE_US_MAX : PAUSE_US_MAX);
}

static void note_closing(struct sim_cluster *cluster, const struct driver_part *part)
{
    const bool closes =
        declaration_closes(&part->node->cluster.epoch->declaration, bytes_of_string("users"));
    bool *closed = &cluster->groups.closed[part->machine->index][part->node->env.config.loop];

    if (closes || *closed)
        cluster->workload.regions.closed_us = cluster->heap.now_us;
    cluster->workload.regions.closed_loops += closes - *closed;
    *closed = closes;
}

void sim_groups_stepped(struct sim_cluster *cluster, const struct driver_part *part)
{
    const struct node *node = part->node;
    uint64_t *checked = &cluster->groups.checked[part->machine->index][node->env.config.loop];

    if (node->env.phase != NODE_SERVING || *checked == node->cluster.epoch->number)
        return;
    *checked = node->cluster.epoch->number;
    note_closing(cluster, part);
    for (unsigned i = 0; i < cluster->groups.late; i++) {
        const struct store_key own = late_key(cluster, &cluster->groups.early, i);
        struct store_key hint = own;

        hint.space = STORE_HINT;
        if (groups_find(&node->cluster.epoch->groups, own.bucket) &&
            store_size(node->replica.store, &own) + store_size(node->replica.store, &hint) > 0 &&
            epoch_position(node->cluster.epoch, own.bucket, own.key) != own.position) {
            checker_broken(&cluster->checker, 1, -1,
                           "%s has a key from before its bucket got groups, where no read finds it",
                           node->env.config.name);
        }
    }
}

bool sim_groups_end(struct sim_cluster *cluster)
{
    return !cluster->options.groups ||
           (declare(cluster, bytes_of_string("last"), '/') && cluster_quiet(cluster));
}

struct merkle_sum sim_groups_read_disk(const struct sim_cluster *cluster, unsigned partition,
                                       struct inspection *inspection)
{
    struct merkle_sum sum = {0};

    for (unsigned i = 0; i < cluster->groups.late; i++) {
        const struct store_key at = late_key(cluster, &cluster->membership.epoch->groups, i);
        CLEANUP(buffer_fini) struct buffer object = {0};

        if (at.partition == partition && inspection_read(inspection, &at, &object) == 0) {
            merkle_sum_add(
                &sum, (struct merkle_sum){.hash = merkle_hash(at.position, buffer_bytes(&object)),
                                          .count = 1});
        }
    }
    return sum;
}
