/* SPDX-License-Identifier: Apache-2.0
 *
 * The checks of check_table.h that concern what a request gets if it names no option.
 *
 * Sloppy quorums and unsynced writes are legitimate, and no node can know whether they suit the
 * data. So these checks never fail. They are unseen instead, and name the settings. */
#include "node/env/quorums.h"
#include "node/status/checks.h"
#include "node/status/status.h"
#include "proto/wire/rpc_options.h"

#include <stdio.h>

/* Says whether requests with these options give up a guarantee, for a key with so many copies. */
typedef bool weakness(struct rpc_options options, unsigned copies);

/* Without fallbacks, all nodes of the quorum are owners. */
static int32_t owners_needed(int32_t nodes, int32_t owners, bool takes_fallbacks, unsigned n)
{
    return MAX(rpc_quorum_of(owners, n), takes_fallbacks ? 0 : rpc_quorum_of(nodes, n));
}

/* A majority of a smaller `n` is not enough, because any owner can take the place of another. */
static bool is_sloppy(struct rpc_options options, unsigned copies)
{
    const unsigned n = options.n ? MIN((unsigned)rpc_quorum_of(options.n, copies), copies) : copies;

    if (options.consistency != CONSISTENCY_NONE)
        quorums_expand_level(&options, n, false);
    return 2 * MIN(owners_needed(options.r, options.pr, options.sloppy, n),
                   owners_needed(options.w, options.pw, options.sloppy, n)) <=
           (int32_t)copies;
}

static bool is_unsynced(struct rpc_options options, unsigned)
{
    return options.dw == 0;
}

/* `section` is NULL for the buckets without one. The region with the most copies decides. */
static bool applies(weakness *is_weak, const struct node *node, const struct rpc_options *section)
{
    const struct layout *layout = node->cluster.layout;
    struct rpc_options options;
    unsigned copies = 1;

    for (unsigned i = 0; i < layout->region_count; i++)
        copies = MAX(copies, (unsigned)layout->regions[i].owner_count);
    rpc_options_default(&options);
    quorums_take_defaults(&options, &node->env.config, section, 0);
    return is_weak(options, copies);
}

/* Names the setting `general` and the sections that are weak, or as many as the text can hold. */
static struct check_result name_settings(const struct node *node, weakness *is_weak,
                                         const char *price, const char *general)
{
    const struct node_config *config = &node->env.config;
    char names[300] = ""; /* This leaves room for the rest of the text. */
    unsigned left_out = 0;

    if (!node->cluster.layout)
        return check_result(CHECK_UNSEEN, "the node is not a member yet");
    if (applies(is_weak, node, NULL))
        (void)snprintf(names, sizeof(names), "%s", general);
    for (unsigned i = 0; i < config->bucket_count; i++) {
        const struct node_bucket *bucket = &config->buckets[i];
        const size_t size = strlen(names), room = sizeof(names) - size;

        if (applies(is_weak, node, &bucket->options) &&
            snprintf(names + size, room, "%s[bucket %s]", size ? ", " : "", bucket->name) >=
                (int)room) {
            names[size] = '\0';
            left_out++;
        }
    }
    if (left_out > 0)
        return check_result(CHECK_UNSEEN, "%s: %s, and %u more", price, names, left_out);
    return names[0] ? check_result(CHECK_UNSEEN, "%s: %s", price, names) : CHECK_PASSES;
}

struct check_result check_strict_quorums(const struct check_view *view)
{
    const enum consistency level = (enum consistency)view->node->env.config.default_consistency;
    char general[64];

    (void)snprintf(general, sizeof(general), "default_consistency = %s",
                   consistency_name(level == CONSISTENCY_NONE ? CONSISTENCY_SLOPPY_QUORUM : level));
    return name_settings(view->node, is_sloppy,
                         "these settings are sloppy, so a read may miss a write", general);
}

struct check_result check_synced_writes(const struct check_view *view)
{
    return name_settings(view->node, is_unsynced,
                         "these settings are unsynced, so a power cut may lose writes",
                         "default_dw = 0");
}
