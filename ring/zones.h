/* SPDX-License-Identifier: Apache-2.0
 *
 * When a layout's zones deserve a warning. */
#pragma once

#include "ring/layout.h"

/* Whether some region has several zones, and yet some partition has two owners in one zone. A
 * cluster that uses no zones has chosen that, and is not warned. */
static inline bool layout_lacks_zones(const struct layout *layout)
{
    unsigned zones[LAYOUT_MEMBERS_MAX], count = 0;

    layout_number_zones(layout, zones);
    for (unsigned i = 0; i < layout->member_count; i++)
        count += zones[i] == i;
    return layout->zones_shared && count > layout->region_count;
}
