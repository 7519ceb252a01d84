/* SPDX-License-Identifier: Apache-2.0 */
#include "node/overload/load.h"

#include "proto/base/memory.h"

constexpr int RECENT_US = 1000000; /* the mean follows the weight within about this time */
constexpr int IDLE_US = 4 * RECENT_US;

struct load *load_part(struct load *whole, uint64_t name)
{
    struct load *part = map_get(&whole->parts, name);

    if (!part) {
        part = mem_alloc(sizeof(*part));
        *part = (struct load){.whole = whole, .name = name};
        map_set(&whole->parts, name, part);
    }
    return part;
}

static double mean_of(const struct load *load, uint64_t now_us)
{
    const double passed_us = (double)(now_us - load->changed_us);

    return (load->mean * RECENT_US + (double)load->weight * passed_us) / (RECENT_US + passed_us);
}

void load_add(struct load *load, int64_t weight, uint64_t now_us)
{
    for (; load; load = load->whole) {
        if (now_us != load->changed_us) {
            load->mean = mean_of(load, now_us);
            load->changed_us = now_us;
        }
        if (load->weight == 0 && load->whole)
            load->whole->busy_parts++;
        load->weight += (uint64_t)weight;
        if (load->weight == 0 && load->whole)
            load->whole->busy_parts--;
    }
}

/* The limit is a quarter of the average of the other busy parts, so that chance seldom makes one of
 * several equals light. A fixed limit would not do, because the libraries keep even a greedy
 * connection at a few calls once it has been refused. The first unit of `weight` is free, or nobody
 * could be light beside a pool of connections with one small request each. */
bool load_is_light(const struct load *part, uint64_t weight, uint64_t now_us)
{
    const unsigned others = part->whole->busy_parts - (part->weight > 0);
    const double own = mean_of(part, now_us);

    return others > 0 &&
           4 * (own + (double)weight - 1) * others <= mean_of(part->whole, now_us) - own;
}

/* Tokens are few, so they stay. A removal may make the walk skip a connection until the next. */
void load_forget_idle(struct load *loop, uint64_t now_us)
{
    MAP_FOR_EACH (struct load, token, &loop->parts) {
        MAP_FOR_EACH (const struct load, connection, &token->parts) {
            if (connection->weight == 0 && now_us >= connection->changed_us + IDLE_US)
                mem_free(map_remove(&token->parts, connection->name));
        }
    }
}

void load_fini(struct load *loop)
{
    MAP_FOR_EACH (struct load, token, &loop->parts)
        map_free_values(&token->parts);
    map_free_values(&loop->parts);
}
