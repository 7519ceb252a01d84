/* SPDX-License-Identifier: Apache-2.0
 *
 * What the members' verdicts of fitness mean for /readyz and /caught-up. */
#include "node/status/status.h"

#include <stdio.h>

/* The other members of this node's region that miss writes. */
struct troubled {
    unsigned count, members;
    const char *name; /* of one of them */
    unsigned unfit;   /* its reasons; 0: it does not answer */
};

static struct troubled find_troubled(const struct node *node)
{
    const struct cluster *cluster = &node->cluster;
    struct troubled troubled = {0};

    for (unsigned i = 0; i < cluster->layout->member_count; i++) {
        const struct layout_member *member = &cluster->layout->members[i];
        const struct cluster_member *seen = cluster_find(cluster, member->id);
        const bool alive = seen && seen->state == GOSSIP_ALIVE;
        const unsigned unfit = alive ? seen->meta.unfit & UNFIT_MISSES_WRITES : 0;

        if ((int)i == cluster->self_member || member->region != cluster->region ||
            member->removed || member->weight == 0)
            continue;
        troubled.members++;
        if (alive && !unfit && peer_usable(peer_of(&node->peers, member->id)))
            continue;
        troubled.count++;
        troubled.name = member->name;
        troubled.unfit = unfit;
    }
    return troubled;
}

static void describe(const char *name, unsigned unfit, char ret_why[static NODE_ERROR_SIZE])
{
    const struct unfit_text *text = unfit_text_of(unfit);

    (void)snprintf(ret_why, NODE_ERROR_SIZE, "%s%s%s; `shoal status` has the cure",
                   text->before_name, name, text->after_name);
}

/* If every unfit node said that it is not ready, a load balancer would have none left when all
 * disks are full, although reads and deletes still work. */
bool probes_step_back(const struct node *node, char ret_why[static NODE_ERROR_SIZE])
{
    const unsigned unfit = node->env.unfit & UNFIT_MISSES_WRITES;
    struct troubled troubled;

    if (!unfit || node->env.phase != NODE_SERVING)
        return false;
    troubled = find_troubled(node);
    if (troubled.members < 2 || troubled.count > 0)
        return false;
    describe(node->env.config.name, unfit, ret_why);
    return true;
}

bool node_can_spare_member(const struct node *node, char ret_why[static NODE_ERROR_SIZE])
{
    const struct cluster *cluster = &node->cluster;
    const unsigned unfit = node->env.unfit & UNFIT_MISSES_WRITES;
    struct troubled troubled;
    unsigned spare;

    ret_why[0] = '\0';
    if (node->env.phase != NODE_SERVING)
        return true; /* It is not ready, and /caught-up gives that reason. */
    if (unfit) {
        describe(node->env.config.name, unfit, ret_why);
        return false;
    }
    troubled = find_troubled(node);
    /* This many owners can be missing while the rest are still a majority. */
    spare = (MAX(cluster->layout->regions[cluster->region].owner_count, 1U) - 1) / 2;
    if (troubled.count == 0 || troubled.count < spare)
        return true;
    if (troubled.unfit)
        describe(troubled.name, troubled.unfit, ret_why);
    else
        (void)snprintf(ret_why, NODE_ERROR_SIZE, "%s does not answer", troubled.name);
    return false;
}
