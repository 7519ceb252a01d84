/* SPDX-License-Identifier: Apache-2.0 */
#include "node/machine.h"
#include "proto/memory.h"

#include <stdio.h>

const struct known *membership_find(const struct node *node, uint64_t id)
{
    for (unsigned i = 0; i < node->known_count; i++)
        if (node->known[i].id == id)
            return &node->known[i];
    return NULL;
}

/* In order of id; there are a few hundred at most. */
struct known *cluster_member_add(struct node *node, uint64_t id)
{
    unsigned at = 0;

    while (at < node->known_count && node->known[at].id < id)
        at++;
    if (at < node->known_count && node->known[at].id == id)
        return &node->known[at];
    node->known = mem_resize(node->known, node->known_count + 1, sizeof(*node->known));
    memmove(&node->known[at + 1], &node->known[at],
            (node->known_count - at) * sizeof(*node->known));
    node->known_count++;
    node->known[at] = (struct known){.id = id, .meta = {.loops = 1}};
    return &node->known[at];
}

bool membership_is_stray(const struct node *node, uint64_t id)
{
    return node->layout && layout_find(node->layout, id) < 0;
}

void membership_refused(struct node *node, const struct note *note, struct bytes why)
{
    node->refused.at_ms = node->now_ms;
    node->refused.address = note->address;
    (void)snprintf(node->refused.why, sizeof(node->refused.why), "%.*s", (int)why.size,
                   (const char *)why.data);
}

void membership_fini(struct node *node)
{
    mem_free(node->known);
    layout_free(node->layout);
    mem_free(node->member_peers);
}
