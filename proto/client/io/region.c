/* SPDX-License-Identifier: Apache-2.0
 *
 * The settings of a handle that struct shoal_config has no room for. */
#include "proto/client/io/handle.h"
#include "proto/client/lib/regions/regions.h"
#include "proto/client/lib/wire/numbers.h"

int shoal_set_region(struct shoal *shoal, const char *region, const char *failover)
{
    return shoal ? regions_set(&shoal->client, region ? region : "", failover ? failover : "")
                 : SHOAL_E_ARGUMENT;
}

const char *shoal_region(const struct shoal *shoal)
{
    return shoal ? shoal->client.regions.allowed[shoal->client.regions.active].name : "";
}

const char *shoal_region_problem(const struct shoal *shoal)
{
    return shoal ? shoal->client.regions.problem : "";
}

int shoal_set_zone(struct shoal *shoal, const char *zone)
{
    return shoal ? client_set_zone(&shoal->client, zone ? zone : "") : SHOAL_E_ARGUMENT;
}

int shoal_set_consistency(struct shoal *shoal, enum shoal_consistency level)
{
    if (!shoal)
        return SHOAL_E_ARGUMENT;
    if (level != 0 && level_to_wire(level) == CONSISTENCY_NONE)
        return SHOAL_E_OPTIONS;
    shoal->client.level = level_to_wire(level);
    return 0;
}
