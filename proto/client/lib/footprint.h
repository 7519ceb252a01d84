/* SPDX-License-Identifier: Apache-2.0
 *
 * The memory of a client machine, for a program that has many of them and a budget: the gateway. */
#pragma once

#include "proto/client/lib/client.h"

/* The bytes of its requests, of the replies that were not taken, and of its links' buffers. */
size_t client_footprint(const struct client *client);
/* Frees large buffers that are empty now. They are otherwise kept for the next large message. */
void client_trim(struct client *client);
