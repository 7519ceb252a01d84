/* SPDX-License-Identifier: Apache-2.0
 *
 * Features that older versions cannot take part in. A cluster gets one when all its members have
 * it, and keeps it (node/control/features.c). Requests ask cluster_lacks_feature first. A store
 * names in its FORMAT the features of which it has had records, which keeps older versions away. */
#pragma once

#include <stdint.h>

/* A feature's number is its bit in member records, so append new ones. */
enum feature {
    FEATURE_REGISTERS,
    FEATURE_TYPES,
    FEATURE_REGIONS,
    FEATURE_CANCEL_REMOVAL,
    FEATURE_KEY_TTL,
    FEATURE_RECEIPTS, /* a register may have thousands of receipts, which are packed */
    FEATURE_GIVE_UP,
    FEATURE_GROUPS,
    FEATURE_FOLLOW,
    FEATURE_COUNT
};

enum { FEATURES_KNOWN = (1 << FEATURE_COUNT) - 1 }; /* sets of features have a bit for each */

/* For store/FORMAT and the clients' `hello`. */
static inline const char *feature_name(enum feature feature)
{
    static const char *const names[FEATURE_COUNT] = {
        [FEATURE_REGISTERS] = "registers", [FEATURE_TYPES] = "types",
        [FEATURE_REGIONS] = "regions",     [FEATURE_CANCEL_REMOVAL] = "cancel_removal",
        [FEATURE_KEY_TTL] = "key_ttl",     [FEATURE_RECEIPTS] = "receipts",
        [FEATURE_GIVE_UP] = "give_up",     [FEATURE_GROUPS] = "groups",
        [FEATURE_FOLLOW] = "follow"};

    return names[feature];
}

static inline uint32_t feature_bit(enum feature feature)
{
    return UINT32_C(1) << feature;
}
