/* SPDX-License-Identifier: Apache-2.0
 *
 * How the parts of the driver hand an event to the core. The receiver sets the event's clocks.
 * The core may be at work already: then the event, with a copy of its bytes, waits until it is
 * done. So after feeding, anything may have changed. */
#pragma once

#include "node/base/effect.h"

struct feed {
    void (*event)(struct feed *feed, struct event *event);
};

static inline void feed_event(struct feed *feed, struct event event)
{
    feed->event(feed, &event);
}
