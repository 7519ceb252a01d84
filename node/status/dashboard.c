/* SPDX-License-Identifier: Apache-2.0
 *
 * What the dashboard needs of a loop beside `status`: the owners of its partitions, and the figures
 * that it has gathered. */
#include "node/status/status.h"

/* An owner's state is an enum copy, plus one of these flags if the partition moves. */
enum { OWNER_ARRIVES = 4, OWNER_LEAVES = 8 };

static void append_owner(struct buffer *table, unsigned member, unsigned state)
{
    static_assert(LAYOUT_MEMBERS_MAX <= UINT8_MAX + 1, "a byte names a member");
    buffer_append_u8(table, (uint8_t)member);
    buffer_append_u8(table, (uint8_t)state);
}

/* Appends the partition's owners. Those that serve reads come first, and only the state of their
 * copies is known. */
static void append_partition(const struct node *node, unsigned partition, struct buffer *table)
{
    const struct epoch *epoch = node->cluster.epoch;
    const struct layout *read = node->cluster.layout;
    const struct layout *other = read == epoch->from ? epoch->to : epoch->from;
    const unsigned only_read = read == epoch->from ? OWNER_LEAVES : OWNER_ARRIVES;
    const unsigned only_other = read == epoch->from ? OWNER_ARRIVES : OWNER_LEAVES;
    const size_t count_at = table->size;

    buffer_append_u8(table, 0);
    for (unsigned i = 0; i < read->owner_count; i++) {
        const unsigned member = read->owners[partition * read->owner_count + i];

        append_owner(table, member,
                     repair_status_copy(&node->background, member, partition) +
                         (layout_owns(other, partition, member) ? 0 : only_read));
    }
    for (unsigned i = 0; i < other->owner_count; i++) {
        const unsigned member = other->owners[partition * other->owner_count + i];

        if (!layout_owns(read, partition, member))
            append_owner(table, member, COPY_GOOD + only_other);
    }
    table->data[count_at] = (uint8_t)((table->size - count_at) / 2);
}

/* Packs nil, or a map. `members` is an array of {id}. For each partition of this loop, `owners` has
 * a count u8, and so many pairs of an index into `members` u8 and a state u8. */
void node_ring(const struct node *node, struct buffer *packed)
{
    const struct layout *layout = node->cluster.layout;
    CLEANUP(buffer_fini) struct buffer table = {0};

    if (node->env.phase != NODE_SERVING || !node->replica.votes.repair) {
        pack_nil(packed);
        return;
    }
    for (unsigned p = node->env.config.loop; p < layout->parameters.partitions;
         p += node->env.config.loops)
        append_partition(node, p, &table);
    pack_map(packed, 2);
    pack_str(packed, "members");
    pack_array(packed, layout->member_count);
    for (unsigned i = 0; i < layout->member_count; i++) {
        pack_map(packed, 1);
        pack_entry_uint(packed, "id", layout->members[i].id);
    }
    pack_str(packed, "owners");
    pack_bin(packed, buffer_bytes(&table));
}

static void append_figures(uint64_t id, uint64_t clock_offset_ms, const struct buffer *bytes,
                           struct buffer *figures)
{
    buffer_append_u64(figures, id);
    buffer_append_u64(figures, clock_offset_ms);
    buffer_append_u32(figures, (uint32_t)bytes->size);
    buffer_append(figures, bytes->data, bytes->size);
}

/* For this node, and each member that answers and has sent figures: id u64, clock_offset_ms u64 (as
 * in struct member_figures), size u32, bytes. */
void node_figures(const struct node *node, struct buffer *figures)
{
    const struct layout *layout = node->cluster.layout;

    append_figures(node->env.config.node_id, 0, &node->background.reporting.figures, figures);
    for (unsigned i = 0; layout && i < layout->member_count; i++) {
        const uint64_t id = layout->members[i].id;
        const struct member_figures *told = repair_status_figures(&node->background, id);

        if (told)
            append_figures(id, told->clock_offset_ms, &told->bytes, figures);
    }
}
