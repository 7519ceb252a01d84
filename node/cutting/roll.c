/* SPDX-License-Identifier: Apache-2.0 */
#include "node/cutting/roll.h"

#include "proto/base/memory.h"

void roll_init(struct roll *roll, const unsigned *loop_counts)
{
    const struct layout *layout = roll->layout;

    roll->firsts = mem_alloc(layout->member_count * sizeof(*roll->firsts));
    for (unsigned member = 0; member < layout->member_count; member++) {
        assert(loop_counts[member] > 0);
        roll->firsts[member] = roll->count;
        roll->count += loop_counts[member];
    }
    roll->loops = mem_alloc(roll->count * sizeof(*roll->loops));
    for (unsigned member = 0; member < layout->member_count; member++) {
        for (unsigned loop = 0; loop < loop_counts[member]; loop++) {
            roll->loops[roll->firsts[member] + loop].mark =
                (struct loop_mark){.member = layout->members[member].id,
                                   .loop = loop,
                                   .loops = loop_counts[member],
                                   .goal = NO_GOAL};
        }
    }
}

void roll_take_cursor(struct roll *roll, struct bytes cursor)
{
    struct reader reader = {.rest = cursor};
    struct loop_mark mark;

    roll->id = reader_u64(&reader);
    if (reader_u64(&reader) != roll->changed)
        return;
    while (loop_mark_next(&reader, &mark)) {
        const int member = layout_find(roll->layout, mark.member);
        struct roll_loop *first = member < 0 ? NULL : &roll->loops[roll->firsts[member]];

        if (first && mark.loops == first->mark.loops && mark.loop < mark.loops)
            first[mark.loop] = (struct roll_loop){.mark = mark, .standing = STANDING_SILENT};
    }
}

bool roll_take_reply(struct roll *roll, unsigned index, const struct cut_reply *reply)
{
    struct roll_loop *loop = &roll->loops[index];

    assert(index < roll->count && loop->standing == STANDING_SILENT);
    if (reply->id == 0 || reply->changed != roll->changed) {
        loop->standing = STANDING_VOID;
        return false;
    }
    loop->mark.mark = reply->mark;
    loop->mark.goal = reply->goal;
    loop->standing = reply->mark >= reply->goal ? STANDING_FINISHED : STANDING_ANSWERED;
    return true;
}

static enum standing standing_of(const struct roll *roll, unsigned member, unsigned partition)
{
    const struct roll_loop *first = &roll->loops[roll->firsts[member]];

    return first[partition % first->mark.loops].standing;
}

/* As for a round of a register, that is a majority of the owners in most regions. */
static bool has_quorum_in(const struct roll *roll, unsigned partition, enum standing least)
{
    const struct layout *layout = roll->layout;
    unsigned regions = 0, carried = 0;

    for (unsigned region = 0; region < layout->region_count; region++) {
        const unsigned owner_count = layout->regions[region].owner_count;
        const uint16_t *owners = layout_region_owners(layout, region, partition);
        unsigned count = 0;

        for (unsigned i = 0; i < owner_count; i++)
            count += standing_of(roll, owners[i], partition) >= least;
        regions += owner_count > 0;
        carried += 2 * count > owner_count;
    }
    return 2 * carried > regions;
}

bool roll_has_quorum(const struct roll *roll, enum standing least)
{
    for (unsigned partition = 0; partition < roll->layout->parameters.partitions; partition++) {
        if (!has_quorum_in(roll, partition, least))
            return false;
    }
    return true;
}

enum cut_state roll_state(const struct roll *roll)
{
    if (roll_has_quorum(roll, STANDING_FINISHED))
        return CUT_COMPLETE;
    if (roll_has_quorum(roll, STANDING_ANSWERED))
        return CUT_KEPT;
    return roll_has_quorum(roll, STANDING_SILENT) ? CUT_UNREACHED : CUT_LOST;
}

/* A quorum fails only if half of the regions each miss half of their owners. The smallest regions
 * need the fewest for that. */
unsigned roll_enough(const struct roll *roll)
{
    const struct layout *layout = roll->layout;
    unsigned owners = 0, regions = 0, missing = 0;

    for (unsigned i = 0; i < layout->region_count; i++) {
        owners += layout->regions[i].owner_count;
        regions += layout->regions[i].owner_count > 0;
    }
    for (unsigned size = 1, failing = (regions + 1) / 2; failing > 0; size++) {
        for (unsigned i = 0; i < layout->region_count && failing > 0; i++) {
            if (layout->regions[i].owner_count == size) {
                missing += (size + 1) / 2;
                failing--;
            }
        }
    }
    return owners - missing + 1;
}

void roll_append_cursor(const struct roll *roll, struct buffer *cursor)
{
    const bool is_complete = roll_has_quorum(roll, STANDING_FINISHED);

    buffer_append_u64(cursor, roll->id);
    buffer_append_u64(cursor, roll->changed);
    for (const struct roll_loop *loop = roll->loops; loop < roll->loops + roll->count; loop++) {
        struct loop_mark mark = loop->mark;

        mark.goal = is_complete ? NO_GOAL : mark.goal;
        if (loop->standing != STANDING_VOID)
            loop_mark_append(cursor, &mark);
    }
}

void roll_fini(struct roll *roll)
{
    mem_free(roll->loops);
    mem_free(roll->firsts);
}
