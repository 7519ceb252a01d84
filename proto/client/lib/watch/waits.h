/* SPDX-License-Identifier: Apache-2.0
 *
 * The client machine's gets that wait for a change. A node does not count them toward the limits of
 * a connection, so they do not count toward those of a link. */
#pragma once

#include "proto/client/lib/client.h"
#include "proto/client/shoal_watch.h"

/* 0, or an outcome of enum shoal_outcome. `ret_get` is the part that pending_add takes. */
MUST_CHECK int waits_check(const struct shoal_watch_request *request,
                           struct shoal_request *ret_get);
/* As pending_add. */
MUST_CHECK int waits_add_pending(struct pending_table *table,
                                 const struct shoal_watch_request *request, uint64_t now_us,
                                 struct pending **ret_pending);
/* Sets the options of an attempt, after its `timeout_ms`. */
void waits_set_options(struct pending *pending, const struct link *link, uint64_t now_us);
/* The caller has given up: the request ends within CLIENT_GRACE_US, and its reply is dropped.
 * False: there is no such wait, or its reply is ready to be taken. */
bool waits_abandon(struct client *client, uint64_t id);

/* A digest of the values in a reply, for nodes that tell no version. */
uint64_t waits_digest(const struct shoal_reply *reply);

MUST_CHECK int waits_add_follow(struct pending_table *table,
                                const struct shoal_follow_request *request, uint64_t now_us,
                                struct pending **ret_pending);
