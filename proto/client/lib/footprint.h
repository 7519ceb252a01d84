/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures and trims the memory of a client machine. The gateway needs this, because it runs many
 * machines within one memory budget. */
#pragma once

#include "proto/client/lib/client.h"

/* Returns the bytes that the machine uses for requests, for replies that were not taken yet, and
 * for the buffers of its links. */
size_t client_footprint(const struct client *client);
/* Frees large buffers that are empty now. They are otherwise kept for the next large message. */
void client_trim(struct client *client);
