/* SPDX-License-Identifier: Apache-2.0
 *
 * The client machine's gets that wait for a change. A node does not count them toward the limits of
 * a connection, so they do not count toward those of a link. */
#pragma once

#include "proto/client/lib/client.h"
#include "proto/client/shoal_watch.h"

/* Checks a watch's request. Returns 0, or an outcome of enum shoal_outcome. `ret_get` gets the part
 * of the request that pending_add accepts. */
MUST_CHECK int waits_check(const struct shoal_watch_request *request,
                           struct shoal_request *ret_get);
/* Checks a watch's request, and then works like pending_add. */
MUST_CHECK int waits_add_pending(struct pending_table *table,
                                 const struct shoal_watch_request *request, uint64_t now_us,
                                 struct pending **ret_pending);
/* Sets the wait and the timeout of the next attempt. It overwrites `timeout_ms`, so call it after
 * that has been set. */
void waits_set_options(struct pending *pending, uint64_t now_us);
/* Cancels a wait whose caller has given up. The request ends within CLIENT_GRACE_US, and its reply
 * is dropped. Returns false if there is no such wait, or if its reply is ready to be taken. */
bool waits_abandon(struct client *client, uint64_t id);

/* A digest of the values in a reply, for nodes that tell no version. */
uint64_t waits_digest(const struct shoal_reply *reply);

MUST_CHECK int waits_add_follow(struct pending_table *table,
                                const struct shoal_follow_request *request, uint64_t now_us,
                                struct pending **ret_pending);
