/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/io/handle.h"
#include "proto/client/lib/regions/regions.h"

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
