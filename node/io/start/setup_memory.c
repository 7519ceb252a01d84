/* SPDX-License-Identifier: Apache-2.0
 *
 * The settings that decide how much memory a node takes. */
#include "node/io/config/memory_limit.h"
#include "node/io/log.h"
#include "node/io/start/allocator.h"
#include "node/io/start/setup.h"

#include <inttypes.h>

/* The least memory that a loop needs for its smallest buffers and its share of the keys. */
enum { LOOP_MEMORY_MIN = 48 << 20 };

static uint64_t value_if_configured(const struct config *config, const char *key, uint64_t value)
{
    return config_is_default(config, key) ? 0 : value;
}

void setup_memory(struct setup *setup)
{
    const struct config *config = setup->config;
    struct node_config *node = &setup->node;

    if (node->memory_max == 0)
        node->memory_max = memory_limit_read(node->nodes_per_machine) / 4 * 3;
    node->store.memory_bytes = memory_limit_read(node->nodes_per_machine);
    node->chosen.inflight =
        value_if_configured(config, "inflight_bytes_max", node->inflight_bytes_max);
    /* The default holds for each loop, because one loop may get all requests. The loop's share of
     * memory_max still lowers it. */
    if (node->chosen.inflight == 0)
        node->inflight_bytes_max *= node->loops;
    node->chosen.client = value_if_configured(config, "client_bytes_max", node->client_bytes_max);
    node->chosen.unsynced =
        value_if_configured(config, "unsynced_bytes_max", node->store.unsynced_bytes_max);
}

static void warn_above_share(const struct setup *setup, const char *key, uint64_t chosen,
                             uint64_t share)
{
    if (chosen <= share)
        return;
    setup->settings->overcommitted = key;
    log_write(LOG_WARNING,
              "memory-overcommitted setting=%s bytes=%" PRIu64 " share_bytes=%" PRIu64
              " hint=\"the node may pass memory_max: remove this setting, or raise memory_max\"",
              key, chosen, share);
}

void setup_memory_start(const struct setup *setup)
{
    const struct node_config *node = &setup->node;
    const uint64_t loops = node->loops;
    const struct buffer_limits shares = buffer_limits_of(
        &(struct node_config){.memory_max = node->memory_max / loops, .loops = node->loops}, 0);

    allocator_start(node->memory_max);
    log_write(LOG_INFO, "memory max_bytes=%" PRIu64 " for_keys_bytes=%" PRIu64, node->memory_max,
              shares.key_bytes * loops);
    setup->settings->overcommitted = NULL;
    if (node->memory_max / loops < LOOP_MEMORY_MIN) {
        setup->settings->overcommitted = "loops";
        log_write(LOG_WARNING,
                  "memory-overcommitted setting=loops hint=\"the node may pass memory_max: each "
                  "loop needs %d MiB of it\"",
                  LOOP_MEMORY_MIN >> 20);
    }
    if (node->memory_max > memory_limit_read(1)) {
        log_write(LOG_WARNING,
                  "memory-overcommitted setting=memory_max allowed_bytes=%" PRIu64
                  " hint=\"the machine or the control group allows less: lower memory_max\"",
                  memory_limit_read(1));
    }
    warn_above_share(setup, "inflight_bytes_max", node->chosen.inflight, shares.inflight * loops);
    warn_above_share(setup, "unsynced_bytes_max", node->chosen.unsynced,
                     shares.store.unsynced * loops);
}
