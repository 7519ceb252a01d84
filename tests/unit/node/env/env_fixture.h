/* SPDX-License-Identifier: Apache-2.0
 *
 * A struct env for tests of one module. Its node is A of epoch_fixture.h. */
#pragma once

#include "node/env/env.h"
#include "tests/unit/ring/epoch_fixture.h"

#define MODULE_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

enum { PARTITIONS = 64 };

static inline void env_fixture_init(struct env *env, struct effects *effects)
{
    const struct node_config config = {.node_id = A + 1,
                                       .name = "a",
                                       .cluster_name = "test",
                                       .partitions = PARTITIONS,
                                       .n_max = 3,
                                       .expect = {.count = 3, .at = {"a", "b", "d"}}};

    assert_int_equal(hash_start(), 0);
    env_init(env, &config);
    env->effects = effects;
    env->incarnation = 1;
    env->now_ms = 1000;
}

static inline void env_fixture_fini(struct env *env)
{
    effects_fini(env->effects);
    env_fini(env);
}

/* Counts the effects of one kind, and clears all. */
static inline unsigned take_effects(struct env *env, enum effect_kind kind)
{
    unsigned count = 0;

    for (unsigned i = 0; i < env->effects->count; i++)
        count += env->effects->at[i].kind == kind;
    effects_clear(env->effects);
    return count;
}
