/* SPDX-License-Identifier: Apache-2.0 */
#include "node/touched/roll.h"

#include "proto/base/memory.h"

void roll_init(struct roll *roll, const unsigned *loop_counts)
{
    const struct layout *layout = roll->from;

    roll->firsts = mem_alloc(layout->member_count * sizeof(*roll->firsts));
    for (unsigned member = 0; member < layout->member_count; member++) {
        assert(loop_counts[member] > 0);
        roll->firsts[member] = roll->count;
        roll->count += loop_counts[member];
    }
    roll->loops = mem_alloc(roll->count * sizeof(*roll->loops));
    for (unsigned member = 0; member < layout->member_count; member++) {
        for (unsigned loop = 0; loop < loop_counts[member]; loop++) {
            roll->loops[roll->firsts[member] + loop].mark = (struct touch_mark){
                .member = layout->members[member].id, .loop = loop, .loops = loop_counts[member]};
        }
    }
}

void roll_take_cursor(struct roll *roll, struct bytes cursor)
{
    struct reader reader = {.rest = cursor};
    struct touch_mark mark;

    if (reader_u64(&reader) != roll->changed)
        return;
    while (touch_mark_next(&reader, &mark)) {
        const int member = layout_find(roll->from, mark.member);
        struct roll_loop *first = member < 0 ? NULL : &roll->loops[roll->firsts[member]];

        if (first && mark.loops == first->mark.loops && mark.loop < mark.loops)
            first[mark.loop] = (struct roll_loop){.mark = mark, .standing = STANDING_SILENT};
    }
}

/* A loop that knows other owners than this one keeps its mark, because one of the two may only be
 * late. */
bool roll_take_answer(struct roll *roll, unsigned index, const struct touch_answer *answer)
{
    struct roll_loop *loop = &roll->loops[index];

    assert(index < roll->count);
    if (answer->run == 0)
        loop->standing = STANDING_VOID;
    if (answer->run == 0 || answer->changed != roll->changed)
        return false;
    loop->mark.run = answer->run;
    loop->mark.place = answer->place;
    loop->standing = answer->more || answer->guests.size > 0 ? STANDING_ANSWERED : STANDING_QUIET;
    return true;
}

static enum standing standing_of(const struct roll *roll, unsigned member, unsigned partition)
{
    const struct roll_loop *first = &roll->loops[roll->firsts[member]];

    return first[partition % first->mark.loops].standing;
}

/* As for a round of a register, that is a majority of the owners in most regions. */
static bool has_quorum_in(const struct roll *roll, const struct layout *layout, unsigned partition,
                          enum standing least)
{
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
    for (unsigned partition = 0; partition < roll->from->parameters.partitions; partition++) {
        if (!has_quorum_in(roll, roll->from, partition, least) ||
            !has_quorum_in(roll, roll->to, partition, least))
            return false;
    }
    return true;
}

enum touched_state roll_state(const struct roll *roll)
{
    if (roll_has_quorum(roll, STANDING_QUIET))
        return TOUCHED_QUIET;
    if (roll_has_quorum(roll, STANDING_ANSWERED))
        return TOUCHED_BUSY;
    return roll_has_quorum(roll, STANDING_SILENT) ? TOUCHED_UNREACHED : TOUCHED_LOST;
}

void roll_append_cursor(const struct roll *roll, struct buffer *cursor)
{
    buffer_append_u64(cursor, roll->changed);
    for (const struct roll_loop *loop = roll->loops; loop < roll->loops + roll->count; loop++) {
        if (loop->standing != STANDING_VOID)
            touch_mark_append(cursor, &loop->mark);
    }
}

void roll_fini(struct roll *roll)
{
    mem_free(roll->loops);
    mem_free(roll->firsts);
}
