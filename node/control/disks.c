/* SPDX-License-Identifier: Apache-2.0
 *
 * Restarts the node when a disk that had failed, or had no room, works again, and when a store
 * has used up the ids of its segments.
 *
 * A failed loop has dropped every answer and message that waited for the disk, so it cannot simply
 * go on. A restart within the process brings all modules back to a known state, by the path that
 * every start takes.
 *
 * A run that finds no space for a small file ends like a crash, and a read-only run follows. That
 * one serves reads from the files as they are, and restarts the node when there is room again.
 * node/DESIGN.md lists what it must not do. */
#include "node/control/disks.h"

#include "node/control/facts.h"
#include "node/control/machine.h"

#include <stdio.h>

void control_note_hung_loop(struct control *control, bool hangs)
{
    control->publish_due |= control->gossip && hangs != control->loop_hangs;
    control->loop_hangs = hangs;
}

/* Restarts the node once a failed disk works again. It waits for all failed loops, because a
 * restart would lose the writes that one of them still has only in memory. */
void control_restart_if_mended(struct control *control)
{
    if (control->phase >= STOPPING || !control_some_loop_reports(control, NOTE_DISK_MENDED))
        return;
    for (unsigned i = 0; i < control->config.loops; i++) {
        if ((control->loops[i].flags & (NOTE_DISK_FAILED | NOTE_DISK_MENDED)) == NOTE_DISK_FAILED)
            return;
    }
    effects_log(control->effects, LOG_WARNING,
                "disk-recovered hint=\"the disk works again and has all writes; this node restarts "
                "to use it\"");
    control_stop(control, SEQUEL_RESTART);
}

/* A read-only run needs no ids. With a failed disk, the node restarts when that is mended. */
void control_restart_if_segments_spent(struct control *control)
{
    if (control->phase >= STOPPING || control->config.read_only ||
        !control_some_loop_reports(control, NOTE_SEGMENTS_SPENT) ||
        control_some_loop_reports(control, NOTE_DISK_FAILED))
        return;
    effects_log(control->effects, LOG_WARNING,
                "segment-numbers-spent hint=\"this node restarts, and copies its store to number "
                "the files anew\"");
    control_stop(control, SEQUEL_RESTART);
}

bool control_begin_read_only(struct control *control)
{
    bool readable = control->epoch != NULL;

    assert(control->config.read_only && !control->gossip);
    for (unsigned i = 0; i < control->config.loops; i++)
        readable = readable && control->loops[i].flags & NOTE_READABLE;
    effects_log(control->effects, LOG_ERROR,
                "read-only reason=\"%s\" hint=\"this node cannot save its files, so it %s; it "
                "restarts by itself when there is room\"",
                control->config.read_only,
                readable ? "serves only reads" : "waits, and cannot even serve reads");
    if (readable)
        return true;
    (void)snprintf(control->forming, sizeof(control->forming),
                   "it waits until it can save its files, because %s", control->config.read_only);
    control_tell_state(control);
    return false;
}

void control_end_read_only(struct control *control)
{
    assert(control->config.read_only);
    if (control->phase >= STOPPING)
        return;
    effects_log(control->effects, LOG_WARNING,
                "disk-has-room hint=\"this node restarts, and then takes writes again\"");
    control_stop(control, SEQUEL_RESTART);
}
