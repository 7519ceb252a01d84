/* SPDX-License-Identifier: Apache-2.0
 *
 * The callback through which the parts of the driver hand an event to the core. The callback fills
 * in the event's time. If the core is already handling an event, the new one is copied and queued.
 * Otherwise the core runs at once and its effects are carried out, so the caller must expect that
 * any state has changed, for example that its connection has ended. */
#pragma once

#include "node/base/effect.h"

struct feed {
    void (*event)(struct feed *feed, struct event *event);
};

static inline void feed_event(struct feed *feed, struct event event)
{
    feed->event(feed, &event);
}
