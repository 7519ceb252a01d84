/* SPDX-License-Identifier: Apache-2.0
 *
 * The way into the gateway. `shoal gateway` reads the command line and calls gateway_serve. */
#pragma once

#include "proto/client/shoal.h"
#include "proto/gateway/settings.h"

/* What the gateway needs from the program that it runs in. The program knows how to reach the
 * cluster (its addresses, TLS and region), so it opens the handles of libshoal. */
struct gateway_program {
    const void *context; /* the first argument of the functions below */
    const char *const *nodes;
    unsigned node_count;
    /* Opens a handle for the whole cluster with a client's token, which may be NULL. Like
     * `open_node`, it returns an outcome of libshoal. */
    int (*open_as)(const void *context, const char *token, struct shoal **ret_shoal);
    /* Opens a handle that asks only this one of `nodes`. */
    int (*open_node)(const void *context, const char *node, struct shoal **ret_shoal);
};

/* Serves clients until SIGTERM or SIGINT arrives. Returns false if the gateway could not start or
 * had to stop; the cause is then on standard error. The program must ignore SIGPIPE, and see to it
 * that writes to `stderr` do not block. */
MUST_CHECK bool gateway_serve(const struct gateway_settings *given,
                              const struct gateway_program *program);
