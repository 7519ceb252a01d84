/* SPDX-License-Identifier: Apache-2.0
 *
 * The options of a request: one table says their names, types, bounds and methods; PROTOCOL.md,
 * "Options" shows it. Only rpc.c decodes and encodes them. */
#pragma once

#include "proto/msgpack/read.h"
#include "proto/wire/rpc.h"

/* A name from the network, cut and made printable. */
struct rpc_quoted {
    char text[40];
};
struct rpc_quoted rpc_quote(struct bytes name);

/* Fills the refusal; returns RPC_E_REFUSED. */
int rpc_refuse(struct rpc_refusal *refusal, enum rpc_error error, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

bool rpc_reserved(struct bytes name);

/* Takes a map (nil: an empty one) and adds the options in it to the defaults in `options`. 0 or
 * enum rpc_outcome. */
MUST_CHECK int rpc_options_decode(struct reader *reader, enum rpc_method method,
                                  struct rpc_options *options, struct rpc_refusal *ret_refusal);
void rpc_options_encode(const struct rpc_options *options, struct buffer *buffer);
