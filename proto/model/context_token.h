/* SPDX-License-Identifier: Apache-2.0
 *
 * A context token is the opaque form of a context, which a client holds between a read and the next
 * write. A MAC binds it to its bucket and key, and it names the cluster key that made the MAC. See
 * "Contexts" in deploy/manual/reference/client-protocol.md. */
#pragma once

#include "proto/model/object.h"

enum {
    CONTEXT_TOKEN_VERSION = 1,
    CONTEXT_TOKEN_VERSION_TYPED = 2, /* for data types: u32 size and counters follow the key id */
    CONTEXT_TOKEN_VERSION_ABRIDGED = 3, /* the same, but the counters are left out */
    CONTEXT_TOKEN_MAC_SIZE = 16,
    CONTEXT_TOKEN_DEAD_IDS_MAX = 8, /* request ids of replaced retries that a client gets */
    /* A token has: version u8, key id u32, clock, request ids, timestamp, MAC. That is 85 bytes for
     * three actors. */
    CONTEXT_TOKEN_PLAIN_SIZE_MAX = 1 + 4 + 2 + VERSION_VECTOR_ENTRIES_MAX * DOT_SIZE + 2 +
                                   OBJECT_DEAD_IDS_MAX * REQUEST_ID_SIZE + 8 +
                                   CONTEXT_TOKEN_MAC_SIZE,
    CONTEXT_TOKEN_SIZE_MAX = 4 << 20, /* 1 KiB for each counter of a full map */
};

enum context_token_outcome {
    CONTEXT_TOKEN_E_INVALID = 1, /* not a token of ours for this bucket and key */
    CONTEXT_TOKEN_E_EXPIRED,     /* made under a key that is not known here: read again */
};

/* As context_of, but with only the newest dead ids (ids of replaced retries), so that the context
 * fits into an HTTP header. The object keeps the others (node/RETRIES.md). */
void context_for_client(struct context *context, const struct object *object);

/* Appends the token. The context's object must be within object_within_limits. Call context_abridge
 * first if the token would exceed CONTEXT_TOKEN_SIZE_MAX. */
void context_token_encode(const struct cluster_keys *keys, struct bytes bucket, struct bytes key,
                          const struct context *context, struct buffer *token);
size_t context_token_size(const struct context *context);
/* Whether the token has the size of a context that covers nothing. It is not authenticated. */
bool context_token_is_empty(struct bytes token);
/* Returns 0 or enum context_token_outcome. Overwrites `ret_context`, and reuses its memory. After a
 * failure it is empty or unchanged. */
MUST_CHECK int context_token_decode(const struct cluster_keys *keys, struct bytes bucket,
                                    struct bytes key, struct bytes token,
                                    struct context *ret_context);
