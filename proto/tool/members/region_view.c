/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/members/region_view.h"

#include "proto/tool/cli/progress.h"

#include <stdio.h>

enum { LAG_EXACT_MS = 10000 };

bool region_is_shown(const json_t *members)
{
    JSON_EACH (member, members) {
        if (json_get_string(member, "region")[0] && !json_has_string(member, "region", "default"))
            return true;
    }
    return false;
}

json_t *region_sorted(const json_t *members)
{
    json_t *sorted = json_array();
    json_auto_t *by_name = json_sorted(members, "name");

    JSON_EACH (member, by_name) {
        size_t at = json_array_size(sorted);

        while (at > 0 && strcmp(json_get_string(json_array_get(sorted, at - 1), "region"),
                                json_get_string(member, "region")) > 0)
            at--;
        (void)json_array_insert(sorted, at, member);
    }
    return sorted;
}

void region_print_cell(bool shown, const json_t *member)
{
    if (shown)
        printf("%-8s ", member ? json_get_string(member, "region") : "region");
}

static bool is_away(const json_t *region)
{
    return json_get_number(region, "members_up") == 0;
}

const char *region_away_with(const json_t *status, const char *name)
{
    const char *its = "";

    JSON_EACH (member, json_object_get(status, "members")) {
        if (json_has_string(member, "name", name) && !json_get_bool(member, "stray"))
            its = json_get_string(member, "region");
    }
    JSON_EACH (region, json_object_get(status, "regions")) {
        if (json_has_string(region, "name", its) && is_away(region))
            return its;
    }
    return NULL;
}

static void print_region(const json_t *region, bool own)
{
    const long long lag_ms = json_get_number(region, "lag_ms");
    char time[DURATION_SIZE];

    printf("  region         %s: %s, %lld copies", json_get_string(region, "name"),
           is_away(region) && json_has_string(region, "state", "serving")
               ? "away"
               : json_get_string(region, "state"),
           json_get_number(region, "copies"));
    printf(", %lld of %lld members answer", json_get_number(region, "members_up"),
           json_get_number(region, "members"));
    if (own)
        puts("; this node is in it");
    else if (json_is_false(json_object_get(region, "lag_known")))
        printf("; lag unknown, at least %s\n", tool_duration(lag_ms, time));
    else if (lag_ms < LAG_EXACT_MS)
        printf("; lag %.2f s\n", (double)lag_ms / 1000);
    else
        printf("; lag %s\n", tool_duration(lag_ms, time));
}

void region_print_status(const json_t *status)
{
    const json_t *regions = json_object_get(status, "regions");

    if (json_array_size(regions) <= 1)
        return;
    JSON_EACH (region, regions)
        print_region(region, json_has_string(region, "name", json_get_string(status, "region")));
}
