/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/placement/matching.h"

#include "proto/base/memory.h"

enum {
    EDGE_COST_BITS = 32, /* pairs that cost 32 or more are left to the augmenting paths */
    RADIX_BITS = 8,
    /* How far a node may exceed its fair share, per mille. With more nodes each has fewer
     * partitions, and a tight cap would shuffle more of them when a node joins or leaves. The slack
     * grows linearly between these bounds, because a jump would itself move data. */
    SLACK_MIN = 20,
    SLACK_MAX = 50,
    SLACK_MIN_NODES = 10,
    SLACK_MAX_NODES = 50,
};

static uint16_t *owners_of(const struct matching *m, unsigned partition)
{
    return m->owners + (size_t)partition * m->owner_count;
}

static bool owns(const struct matching *m, unsigned partition, unsigned node)
{
    const uint16_t *owners = owners_of(m, partition);

    for (unsigned k = 0; k < m->counts[partition]; k++) {
        if (owners[k] == node)
            return true;
    }
    return false;
}

static unsigned zone_use(const struct matching *m, unsigned partition, unsigned zone)
{
    const uint16_t *owners = owners_of(m, partition);
    unsigned use = 0;

    for (unsigned k = 0; k < m->counts[partition]; k++)
        use += m->input->nodes[owners[k]].zone == zone;
    return use;
}

static void give(struct matching *m, unsigned partition, unsigned node)
{
    assert(m->counts[partition] < m->owner_count);
    owners_of(m, partition)[m->counts[partition]++] = (uint16_t)node;
    m->loads[node]++;
}

static unsigned slack_per_mille(unsigned node_count)
{
    unsigned nodes = MIN(MAX(node_count, SLACK_MIN_NODES), SLACK_MAX_NODES);

    return SLACK_MIN + (SLACK_MAX - SLACK_MIN) * (nodes - SLACK_MIN_NODES) /
                           (SLACK_MAX_NODES - SLACK_MIN_NODES);
}

/* Sets the most partitions that each node may own. Each node rounds with its own random offset, so
 * that equal nodes do not all gain or lose one at once. No cap is below the node's rounded share,
 * so a placement always exists. */
static void set_caps(struct matching *m, const struct cost *cost, const uint64_t *shares)
{
    const struct placement_input *input = m->input;
    unsigned slack = slack_per_mille(input->node_count);

    water_fill_targets(input, m->zone_limit, shares, m->caps);
    for (unsigned i = 0; i < input->node_count; i++) {
        uint64_t wide = shares[i] * (1000 + slack) / 1000 + cost_dither(cost, i);
        uint32_t cap = (uint32_t)MIN(wide >> SHARE_BITS, (uint64_t)input->partitions);

        m->caps[i] = MAX(m->caps[i], cap);
    }
}

static uint64_t edge_of(uint64_t cost, unsigned partition, unsigned node)
{
    static_assert(EDGE_COST_BITS == 32, "an edge is 32 bits of cost and two of 16");
    return cost << 32 | (uint64_t)partition << 16 | node;
}

/* A stable radix sort by cost: pairs of equal cost stay ordered by partition and node. */
static void sort_edges(uint64_t *edges, uint64_t *spare, size_t count)
{
    for (unsigned shift = 32; shift < 64; shift += 2 * RADIX_BITS) {
        for (unsigned half = 0; half < 2; half++) {
            unsigned low = shift + half * RADIX_BITS;
            size_t starts[(1u << RADIX_BITS) + 1] = {0};
            uint64_t *from = half ? spare : edges;
            uint64_t *to = half ? edges : spare;

            for (size_t e = 0; e < count; e++)
                starts[((from[e] >> low) & 0xff) + 1]++;
            for (unsigned b = 0; b < 1u << RADIX_BITS; b++)
                starts[b + 1] += starts[b];
            for (size_t e = 0; e < count; e++)
                to[starts[(from[e] >> low) & 0xff]++] = from[e];
        }
    }
}

static uint64_t *edges_new(const struct placement_input *input, const struct cost *cost,
                           size_t *ret_count)
{
    CLEANUP(mem_freep) uint64_t *edges = NULL;
    CLEANUP(mem_freep) uint64_t *spare = NULL;
    size_t room = 0;
    size_t count = 0;

    for (unsigned p = 0; p < input->partitions; p++) {
        if (room - count < input->node_count) {
            room = 2 * room + input->node_count;
            edges = mem_resize(edges, room, sizeof(*edges));
        }
        for (unsigned i = 0; i < input->node_count; i++) {
            uint64_t c = cost_of(cost, p, i);

            if (c >> EDGE_COST_BITS == 0)
                edges[count++] = edge_of(c, p, i);
        }
    }
    spare = mem_resize(NULL, MAX(count, 1), sizeof(*spare));
    sort_edges(edges, spare, count);
    *ret_count = count;
    return TAKE(edges);
}

static void match_greedily(struct matching *m, const struct cost *cost)
{
    size_t count;
    CLEANUP(mem_freep) uint64_t *edges = edges_new(m->input, cost, &count);

    for (size_t e = 0; e < count; e++) {
        unsigned partition = (unsigned)(edges[e] >> 16) & 0xffff;
        unsigned node = (unsigned)edges[e] & 0xffff;

        if (m->counts[partition] == m->owner_count || m->loads[node] == m->caps[node])
            continue;
        if (zone_use(m, partition, m->input->nodes[node].zone) < m->zone_limit)
            give(m, partition, node);
    }
}

/* How the search reached a node: it would take `partition` over from the node `from`. At the start
 * of a path, `from` is node_count, and `partition` is the one that lacks an owner. */
struct step {
    unsigned from;
    unsigned partition;
};

/* The unvisited nodes, grouped by zone. Those of zone z start at `nodes[starts[z]]`, and there are
 * `lefts[z]` of them. */
struct unseen {
    uint16_t *nodes;
    unsigned *starts;
    unsigned *lefts;
    unsigned count;
};

struct search {
    struct step *steps; /* indexed by node */
    uint16_t *queue;    /* the visited nodes, in order */
    unsigned queued;
    struct unseen unseen;
};

/* Leaves out the nodes that own every partition already, because no path leads to them. */
static void unseen_fill(struct unseen *unseen, const struct matching *m)
{
    const struct placement_input *input = m->input;
    unsigned start = 0;

    unseen->count = 0;
    memset(unseen->lefts, 0, input->zone_count * sizeof(*unseen->lefts));
    for (unsigned i = 0; i < input->node_count; i++)
        unseen->lefts[input->nodes[i].zone]++;
    for (unsigned z = 0; z < input->zone_count; z++) {
        unseen->starts[z] = start;
        start += unseen->lefts[z];
        unseen->lefts[z] = 0;
    }
    for (unsigned i = 0; i < input->node_count; i++) {
        unsigned zone = input->nodes[i].zone;

        if (m->loads[i] == input->partitions)
            continue;
        unseen->nodes[unseen->starts[zone] + unseen->lefts[zone]++] = (uint16_t)i;
        unseen->count++;
    }
}

/* Queues the unseen nodes of a zone that could take the partition of `step`. Returns the first
 * that has room for one more, or node_count. */
static unsigned search_zone(const struct matching *m, struct search *search, unsigned zone,
                            struct step step)
{
    uint16_t *nodes = search->unseen.nodes + search->unseen.starts[zone];
    unsigned kept = 0;
    unsigned found = m->input->node_count;

    for (unsigned u = 0; u < search->unseen.lefts[zone]; u++) {
        unsigned i = nodes[u];

        if (owns(m, step.partition, i)) {
            nodes[kept++] = (uint16_t)i;
            continue;
        }
        search->steps[i] = step;
        search->queue[search->queued++] = (uint16_t)i;
        if (m->loads[i] < m->caps[i] && found == m->input->node_count)
            found = i;
    }
    search->unseen.count -= search->unseen.lefts[zone] - kept;
    search->unseen.lefts[zone] = kept;
    return found;
}

/* Calls search_zone for each zone that may get another owner of the partition, once `step.from` has
 * given it up. */
static unsigned search_expand(const struct matching *m, struct search *search, struct step step)
{
    unsigned node_count = m->input->node_count;
    unsigned found = node_count;

    for (unsigned z = 0; z < m->input->zone_count && found == node_count; z++) {
        bool swap = step.from < node_count && m->input->nodes[step.from].zone == z;

        if (search->unseen.lefts[z] == 0)
            continue;
        if (swap || zone_use(m, step.partition, z) < m->zone_limit)
            found = search_zone(m, search, z, step);
    }
    return found;
}

/* Finds a shortest augmenting path, breadth first. Returns the node at its end, which has room. */
static unsigned search_run(const struct matching *m, struct search *search, unsigned partition)
{
    unsigned node_count = m->input->node_count;
    unsigned found;

    search->queued = 0;
    unseen_fill(&search->unseen, m);
    found = search_expand(m, search, (struct step){.from = node_count, .partition = partition});
    for (unsigned head = 0; head < search->queued && found == node_count; head++) {
        unsigned node = search->queue[head];

        for (unsigned q = 0; q < m->input->partitions && search->unseen.count > 0; q++) {
            if (found < node_count)
                break;
            if (owns(m, q, node))
                found = search_expand(m, search, (struct step){.from = node, .partition = q});
        }
    }
    return found;
}

static void replace_owner(struct matching *m, unsigned partition, unsigned old, unsigned new)
{
    uint16_t *owners = owners_of(m, partition);
    unsigned k = 0;

    while (owners[k] != old)
        k++;
    assert(k < m->counts[partition]);
    owners[k] = (uint16_t)new;
    m->loads[old]--;
    m->loads[new]++;
}

static void complete(struct matching *m)
{
    unsigned node_count = m->input->node_count;
    CLEANUP(mem_freep) struct step *steps = mem_alloc(node_count * sizeof(*steps));
    CLEANUP(mem_freep) uint16_t *queue = mem_alloc(node_count * sizeof(*queue));
    CLEANUP(mem_freep) uint16_t *nodes = mem_alloc(node_count * sizeof(*nodes));
    CLEANUP(mem_freep) unsigned *starts = mem_alloc(m->input->zone_count * sizeof(*starts));
    CLEANUP(mem_freep) unsigned *lefts = mem_alloc(m->input->zone_count * sizeof(*lefts));
    struct search search = {.steps = steps,
                            .queue = queue,
                            .unseen = {.nodes = nodes, .starts = starts, .lefts = lefts}};

    for (unsigned p = 0; p < m->input->partitions; p++) {
        while (m->counts[p] < m->owner_count) {
            unsigned node = search_run(m, &search, p);

            /* The caps allow a fractional placement, so by the integral flow theorem an augmenting
             * path exists. */
            assert(node < node_count);
            for (; steps[node].from < node_count; node = steps[node].from)
                replace_owner(m, steps[node].partition, steps[node].from, node);
            give(m, p, node);
        }
    }
}

static void matching_check(const struct matching *m)
{
    for (unsigned p = 0; p < m->input->partitions; p++) {
        assert(m->counts[p] == m->owner_count);
        for (unsigned k = 0; k < m->owner_count; k++) {
            unsigned node = owners_of(m, p)[k];

            assert(zone_use(m, p, m->input->nodes[node].zone) <= m->zone_limit);
        }
    }
    for (unsigned i = 0; i < m->input->node_count; i++)
        assert(m->loads[i] <= m->caps[i]);
}

void matching_init(struct matching *matching, const struct placement_input *input,
                   unsigned zone_limit, const struct cost *cost, const uint64_t *shares)
{
    unsigned owner_count = MIN(input->n_max, input->node_count);

    assert(owner_count > 0 && input->node_count <= UINT16_MAX && input->partitions <= UINT16_MAX);
    *matching = (struct matching){
        .input = input,
        .owner_count = owner_count,
        .zone_limit = zone_limit,
        .owners = mem_alloc((size_t)input->partitions * owner_count * sizeof(uint16_t)),
        .counts = mem_alloc(input->partitions),
        .loads = mem_alloc(input->node_count * sizeof(uint32_t)),
        .caps = mem_alloc(input->node_count * sizeof(uint32_t)),
    };
    set_caps(matching, cost, shares);
    match_greedily(matching, cost);
    complete(matching);
    matching_check(matching);
}

void matching_fini(struct matching *matching)
{
    mem_free(matching->owners);
    mem_free(matching->counts);
    mem_free(matching->loads);
    mem_free(matching->caps);
    *matching = (struct matching){0};
}
