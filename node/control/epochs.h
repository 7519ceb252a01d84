/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes this node from one epoch to the next. */
#pragma once

#include "node/control/control.h"

struct epoch_steps {
    uint64_t due_ms; /* when control_run_epochs is due */
    uint64_t entered_ms, ignore_serial;
    /* Until this time the next epoch waits for links to new nodes. It is 0 if no link is
     * missing. */
    uint64_t linking_until_ms;
    uint64_t first_epoch; /* the epoch in which this run began; its age is unknown */
    bool told_all_announced;
};

void control_schedule_epochs(struct control *control, uint64_t at_ms);
void control_run_epochs(struct control *control);
/* Saves and passes on what the agreement has decided. Call it after anything that may change the
 * agreement. */
void control_commit(struct control *control);
/* Copies the agreement's epoch and wanted changes into `epoch` and `wanted`. */
void control_take_agreed(struct control *control);
/* Call it when the agreement has got its first epoch. */
void control_begin_epochs(struct control *control);
void control_tell_first_epoch(struct control *control);
/* Turns on the features that all members now support, and saves and publishes them. */
void control_check_features(struct control *control);
