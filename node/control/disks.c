/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects what the loops say about the disk. The member record spreads the verdict, and the node
 * restarts when a disk that had failed works again.
 *
 * A failed loop has dropped every answer and message that waited for the disk, so it cannot simply
 * go on. A restart within the process brings all modules back to a known state, by the path that
 * every start takes. */
#include "node/control/machine.h"

enum disk_health control_disk_health(const struct control *control)
{
    if (control->loop_hangs || control_some_say(control, NOTE_DISK_FAILED))
        return DISK_FAILED;
    return control_some_say(control, NOTE_DISK_SLOW) ? DISK_SLOW : DISK_WELL;
}

void control_note_hung_loop(struct control *control, bool hangs)
{
    control->publish_due |= control->gossip && hangs != control->loop_hangs;
    control->loop_hangs = hangs;
}

/* A restart would lose the writes that another failed loop still has only in memory. */
void control_restart_if_mended(struct control *control)
{
    if (control->phase >= STOPPING || !control_some_say(control, NOTE_DISK_MENDED))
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
