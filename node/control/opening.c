/* SPDX-License-Identifier: Apache-2.0
 *
 * How far this node has come with opening its store, or with preparing it for the loops.
 * The member record carries that to the others, which do not give up a member that advances
 * (absences.c). */
#include "node/control/opening.h"

#include "node/control/machine.h"
#include "node/control/members.h"

enum { LOG_STEP = 50 }; /* progress is logged in steps of this many thousandths */

/* The slowest loop counts, so that a node stands still if one of its loops does. */
void control_follow_opening(struct control *control)
{
    unsigned least = 1000;

    assert(control->phase == OPENING && !control_only_gossips(control));
    for (unsigned i = 0; i < control->config.loops; i++)
        if (!(control->loops[i].flags & NOTE_OPEN))
            least = MIN(least, control->loops[i].opened);
    if (least <= control->opening.thousandths)
        return;
    control->opening = (struct member_opening){OPENING_READS, least};
    control_publish(control);
}

void control_note_preparing(struct control *control, bool copies, unsigned thousandths)
{
    const struct member_opening now = {copies ? OPENING_COPIES : OPENING_SYNCS, thousandths};

    assert(control->config.read_only && thousandths <= 1000);
    assert(control_only_gossips(control) || control->started_ms == 0);
    if (member_opening_rank(now) <= member_opening_rank(control->opening))
        return;
    control->opening = now;
    control->publish_due |= control->gossip != NULL;
}

void control_log_opening(struct control *control)
{
    static const char *const events[OPENING_STAGES] = {[OPENING_COPIES] = "store-copying",
                                                       [OPENING_SYNCS] = "store-syncing",
                                                       [OPENING_READS] = "store-reading"};
    const unsigned rank = member_opening_rank(control->opening);

    if (rank < control->logged_rank + LOG_STEP)
        return;
    control->logged_rank = rank;
    effects_log(control->effects, LOG_INFO, "%s percent=%u", events[control->opening.stage],
                control->opening.thousandths / 10);
}
