/* SPDX-License-Identifier: Apache-2.0
 *
 * For tests of whole nodes in which the owners of one key change. */
#pragma once

#include "proto/model/context_token.h"
#include "tests/unit/node/machine_fixture.h"

enum { SOON_MS = 20000 };

static char key[NODE_RIG_KEY_SIZE];

#define RUN_UNTIL(f, condition)                                                                    \
    for (unsigned waited_ms = 0; !(condition); waited_ms++) {                                      \
        assert_in_range(waited_ms, 0, SOON_MS);                                                    \
        node_rig_run(&(f)->rig, 1);                                                                \
    }

static inline struct epoch *epoch_of(struct fixture *f, unsigned machine)
{
    return node_of(f, machine)->cluster.epoch;
}

static inline bool all_in(struct fixture *f, enum epoch_stage stage)
{
    for (unsigned i = 0; i < f->rig.count; i++)
        if (epoch_of(f, i)->stage != stage || epoch_of(f, i)->changed == 1)
            return false;
    return true;
}

static inline void assert_accepted(struct fixture *f, uint32_t request)
{
    RUN_UNTIL(f, node_rig_code(&f->rig, request))
    assert_string_equal(code(f, request), "");
}

static inline void drain(struct fixture *f, unsigned machine)
{
    CLEANUP(buffer_fini) struct buffer weights = {0};

    pack_map(&weights, 1);
    pack_str(&weights, node_of(f, machine)->env.config.name);
    pack_uint(&weights, 0);
    assert_accepted(f, node_rig_command(&f->rig, 0, RPC_WEIGHT, buffer_bytes(&weights), NULL));
}

static inline void encode_tombstone(struct buffer *buffer)
{
    CLEANUP(object_fini) struct object object = {0};

    version_vector_add(&object.clock, (struct dot){{.run = 1, .e = 1}, 1});
    object_encode(&object, buffer);
}

/* Sends a tombstone of the key. Returns the outcome, or -1 without an answer. */
static inline int apply(struct fixture *f, unsigned from, unsigned to, uint64_t stamp,
                        uint64_t target)
{
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct message message = {.kind = MESSAGE_APPLY,
                              .id = 7,
                              .cluster_id = epoch_of(f, to)->cluster,
                              .epoch = stamp,
                              .target = target,
                              .bucket = text("b"),
                              .key = text(key)};

    encode_tombstone(&encoded);
    message.object = buffer_bytes(&encoded);
    f->rig.last[MESSAGE_APPLIED].id = 0;
    say(f, from, to, &message);
    return f->rig.last[MESSAGE_APPLIED].id == 7 ? (int)f->rig.last[MESSAGE_APPLIED].outcome : -1;
}

/* The context covers a write that no node has, and no horizon is past its date. */
static inline uint32_t get_with_purged_context(struct fixture *f, unsigned machine)
{
    CLEANUP(context_fini) struct context context = {.epoch = epoch_of(f, machine)->number};
    CLEANUP(buffer_fini) struct buffer token = {0};
    struct rpc_options options;

    version_vector_add(&context.clock, (struct dot){{.run = 2, .e = 1}, 1});
    context_token_encode(&node_of(f, machine)->env.keys, text("b"), text(key), &context, &token);
    rpc_options_default(&options);
    options.set |= RPC_OPTION_CONTEXT;
    options.context = buffer_bytes(&token);
    return node_rig_get(&f->rig, machine, key, &options);
}
