/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when the cluster has a feature (node/base/feature.h): all members have shown it in their
 * records, or one member says that they have. The file `cluster` keeps the result, because gossip
 * may not show a member that is down. This node's own record tells the loops and the others. */
#include "node/control/cluster_features.h"

#include "node/control/machine.h"

static uint32_t shown_features(const struct control *control)
{
    uint32_t of_all = FEATURES_KNOWN, reported = 0;

    for (unsigned i = 0; i < control->layout->member_count; i++) {
        const struct layout_member *member = &control->layout->members[i];
        const struct member_meta *meta = map_get(&control->metas, member->id);

        if (member->removed)
            continue;
        of_all &= meta ? member_features(meta) : 0;
        if (meta && meta->layout_digest == control->epoch->cluster)
            reported |= member_cluster_features(meta);
    }
    return (of_all | reported) & FEATURES_KNOWN;
}

bool cluster_features_gain(uint32_t *features, const struct control *control)
{
    enum log_level level;
    uint32_t gained;

    if (*features == FEATURES_KNOWN || !control->epoch || control->standing != STANDING_GOOD ||
        control->identity.has_duplicate)
        return false;
    gained = shown_features(control) & ~*features;
    *features |= gained;
    /* A new cluster has all features from its start, so they are worth a log line only after an
     * upgrade. */
    level = gained == FEATURES_KNOWN ? LOG_DEBUG : LOG_INFO;
    for (unsigned feature = 0; feature < FEATURE_COUNT; feature++) {
        if (gained & feature_bit(feature))
            effects_log(control->effects, level, "feature-on name=%s", feature_name(feature));
    }
    return gained != 0;
}
