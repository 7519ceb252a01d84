/* SPDX-License-Identifier: Apache-2.0 */
#include "node/env/config.h"

#include "proto/base/memory.h"

enum {
    SIBLINGS_MAX_DEFAULT = 100,
    CLIENT_REQUESTS_MAX_DEFAULT = 1024,
    READ_REPAIR_DEFAULT = 100000,
};

uint64_t node_config_buckets(const struct node_config *config)
{
    CLEANUP(buffer_fini) struct buffer text = {0};

    for (unsigned i = 0; i < config->bucket_count; i++) {
        const struct rpc_options *o = &config->buckets[i].options;
        const int64_t values[] = {o->set, o->n,           o->r,          o->w,
                                  o->pr,  o->pw,          o->dw,         o->sloppy,
                                  o->lww, o->notfound_ok, o->timeout_ms, (int64_t)o->ttl_ms};

        buffer_append(&text, config->buckets[i].name, strlen(config->buckets[i].name) + 1);
        for (size_t v = 0; v < ARRAY_SIZE(values); v++)
            buffer_append_u64(&text, (uint64_t)values[v]);
    }
    return text.size ? digest64(buffer_bytes(&text)) : 0;
}

static void set_defaults(struct node_config *config)
{
#define DEFAULT(field, value) config->field = config->field ? config->field : (value)
    DEFAULT(siblings_max, SIBLINGS_MAX_DEFAULT);
    DEFAULT(value_bytes_max, UINT64_C(1) << 20);
    DEFAULT(object_bytes_max, UINT64_C(8) << 20);
    DEFAULT(inflight_bytes_max, UINT64_C(256) << 20);
    DEFAULT(client_requests_max, CLIENT_REQUESTS_MAX_DEFAULT);
    DEFAULT(client_bytes_max, UINT64_C(8) << 20);
    DEFAULT(read_repair_per_million, READ_REPAIR_DEFAULT);
    DEFAULT(purge_delay_ms, TIMEOUT_MS_MAX);
    DEFAULT(epoch_ms, EPOCH_MS_DEFAULT);
    DEFAULT(loops, 1);
    DEFAULT(loop_port_step, 1);
#undef DEFAULT
    if (config->read_repair_per_million == UINT32_MAX)
        config->read_repair_per_million = 0;
    assert(config->loop < config->loops);
}

void node_config_copy(struct node_config *config, const struct node_config *from)
{
    assert(from->bucket_count <= NODE_BUCKETS_MAX);
    *config = *from;
    for (unsigned i = 0; i < config->expect_count; i++)
        config->expect[i] = mem_string(config->expect[i]);
    if (config->cluster_key)
        config->cluster_key = mem_copy(config->cluster_key, CLUSTER_KEY_SIZE);
    config->buckets = mem_copy(config->buckets, config->bucket_count * sizeof(*config->buckets));
    config->segments =
        mem_copy(config->segments, config->segment_count * sizeof(*config->segments));
    set_defaults(config);
}

void node_config_fini(struct node_config *config)
{
    for (unsigned i = 0; i < config->expect_count; i++)
        mem_free((void *)config->expect[i]);
    mem_free((void *)config->cluster_key);
    mem_free((void *)config->buckets);
    mem_free((void *)config->segments);
}
