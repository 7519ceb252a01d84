/* SPDX-License-Identifier: Apache-2.0 */
#include "node/env/env.h"

#include "node/base/loop_message.h"

void env_init(struct env *env, const struct node_config *config)
{
    assert(config->node_id != 0);
    assert(config->expect_count <= NODE_EXPECT_MAX);
    assert(config->loops <= LOOPS_MAX && config->loop < MAX(config->loops, 1U));
    *env =
        (struct env){.prng.state = config->seed, .budget.bytes_per_s = config->repair_bytes_per_s};
    node_config_copy(&env->config, config);
    cluster_keys_derive(&env->keys, bytes_of_string(config->cluster_name), config->cluster_key);
}

void env_fini(struct env *env)
{
    buffer_fini(&env->scratch);
    node_config_fini(&env->config);
}
