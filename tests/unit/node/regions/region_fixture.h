/* SPDX-License-Identifier: Apache-2.0
 *
 * For tests of whole nodes in the regions "a", "b" and "c". Each region has as many nodes as
 * copies, and the machines are numbered region by region. */
#pragma once

#include "tests/unit/node/machine_fixture.h"

static unsigned copies;

static inline void set_region(struct node_config *config)
{
    config->region[0] = (char)('a' + (config->node_id - node_rig_id(0)) / copies);
}

static inline struct fixture *form_regions(void **state, unsigned regions, unsigned each,
                                           void (*configure)(struct node_config *config))
{
    struct fixture *f = *state;

    copies = each;
    node_rig_init(&f->rig, regions * each, each);
    f->rig.configure = configure;
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 3000);
    return f;
}

static inline void cut_region(struct fixture *f, unsigned region, bool cut)
{
    for (unsigned i = 0; i < f->rig.count; i++) {
        for (unsigned k = 0; k < f->rig.count; k++) {
            if ((i / copies == region) != (k / copies == region))
                f->rig.cut[i][k] = cut;
        }
    }
    node_rig_release(&f->rig);
}

/* Runs until the nodes have noticed. */
static inline void lose_region(struct fixture *f, unsigned region)
{
    cut_region(f, region, true);
    node_rig_run(&f->rig, 15000);
}

static inline uint32_t put(struct fixture *f, unsigned machine, const char *key, int32_t w)
{
    rpc_options_default(&f->options);
    set_quorum(f, RPC_OPTION_W, w);
    return node_rig_put(&f->rig, machine, key, text("the value"), &f->options);
}

static inline uint32_t get(struct fixture *f, unsigned machine, const char *key, int32_t r)
{
    rpc_options_default(&f->options);
    set_quorum(f, RPC_OPTION_R, r);
    return node_rig_get(&f->rig, machine, key, &f->options);
}

static inline bool says(struct fixture *f, uint32_t request, const char *words)
{
    const struct buffer *answer = &f->rig.answers[request].bytes;

    return memmem(answer->data, answer->size, words, strlen(words)) != NULL;
}

static inline bool swallow_relayed_writes(void *, unsigned, unsigned, const struct message *message)
{
    return message->kind != MESSAGE_RELAY || message->object.size == 0;
}
