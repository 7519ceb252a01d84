/* SPDX-License-Identifier: Apache-2.0
 *
 * An overwrite replaces only the values that its own read has found (read_first.h), so concurrent
 * overwrites leave siblings. Those of one handle take turns (write_order.h), but other clients can
 * still fill the key up to the nodes' limit. An overwrite that is refused with `too_many_siblings`
 * therefore reads again, unless an earlier attempt of it may have been applied. */
#pragma once

#include "proto/client/lib/dispatch.h"

/* Call it for a write that has failed. Returns true if the write will begin again with its read. */
bool overwrites_read_again(struct client_turn *turn, struct pending *pending);
