/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses among the addresses of a node's own name, and explains why peers cannot use the result.
 * No start is refused for that, because a proxy or a tunnel may make any address work. */
#pragma once

#include "node/env/config.h"

/* Returns the first of the addresses that peers are most likely to reach. `listening` is NULL if
 * the node will listen at the result. */
struct address address_choose(const struct address *all, unsigned count,
                              const struct address *listening);

/* Returns 4 or 6 if a name has addresses of both versions of IP, and the machine has one only of
 * the other version. Otherwise it returns 0, as it does if IPv6 is switched off. */
unsigned address_lacking_version(const struct address *all, unsigned count);

/* Returns 4 or 6 if a socket at this address has only that version of IP, and 0 if it has both. */
unsigned address_only_version(const struct address *listening);

/* Sentences for the log and the status. Each is "" if there is nothing to say. */
struct address_problems {
    char always[NODE_ERROR_SIZE];
    char with_remote_seed[NODE_ERROR_SIZE]; /* holds only if a seed is on another machine */
};

void address_find_problems(const struct node_config *config, const struct address *listening,
                           struct address_problems *ret_problems);
