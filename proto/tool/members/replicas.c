/* SPDX-License-Identifier: Apache-2.0
 *
 * `shoal replicas` shows the number of replicas. To change it, the command finds the region's name,
 * and then goes on as `shoal region copies`. */
#include "proto/tool/members/replicas.h"

#include "proto/base/text.h"
#include "proto/tool/cli/lines.h"

static const json_t *find_region(const json_t *status, struct bytes name)
{
    JSON_EACH (region, json_object_get(status, "regions")) {
        if (bytes_equal(bytes_of_string(json_get_string(region, "name")), line_trim(name)))
            return region;
    }
    return NULL;
}

static const char *plural(long long count)
{
    return count == 1 ? "" : "s";
}

json_t *replicas_describe_loss(const json_t *status, struct bytes region, long long wanted)
{
    const long long now = json_get_number(find_region(status, region), "copies");
    const bool several = json_array_size(json_object_get(status, "regions")) > 1;

    if (wanted >= now)
        return NULL;
    return json_sprintf(
        "each key will have %lld replica%s%s instead of %lld, and the others are deleted.\n"
        "  Lost disks that a key survives%s: %lld instead of %lld.\n"
        "  Owners that may be down while a quorum is still met: %lld instead of %lld.\n"
        "  Requests will fail if their n, a quorum or their level needs more than %lld owner%s.",
        wanted, plural(wanted), several ? " in this region" : "", now,
        several ? " without another region" : "", wanted - 1, now - 1, (wanted - 1) / 2,
        (now - 1) / 2, wanted, plural(wanted));
}

static void print_region(const json_t *region, bool with_name)
{
    const long long copies = json_get_number(region, "copies");
    const long long owners = json_get_number(region, "owner_count");

    if (with_name)
        printf("%s: ", json_get_string(region, "name"));
    printf("%lld replica%s of each key", copies, plural(copies));
    if (owners < copies)
        printf(", but there are nodes for only %lld", owners);
    (void)fputc('\n', stdout);
}

/* `chosen` is NULL for all regions. */
static void show(const struct tool *tool, const json_t *status, const json_t *chosen)
{
    const json_t *regions = json_object_get(status, "regions");
    const bool changing = json_get_bool(json_object_get(status, "epoch"), "changing");
    json_auto_t *numbers = json_object();

    JSON_EACH (region, regions) {
        if (chosen && region != chosen)
            continue;
        (void)json_object_set(numbers, json_get_string(region, "name"),
                              json_object_get(region, "copies"));
        if (!tool->arguments.json)
            print_region(region, json_array_size(regions) > 1);
    }
    if (tool->arguments.json) {
        json_print(json_pack("{sO* sO sb}", "replicas", json_object_get(chosen, "copies"),
                             "regions", numbers, "changing", changing));
    } else if (changing) {
        puts("a change is under way; shoal status --wait follows it");
    }
}

static enum exit_code ask_for_region(const json_t *status, const char *problem)
{
    CLEANUP(buffer_fini) struct buffer names = {0};

    JSON_EACH (region, json_object_get(status, "regions")) {
        const char *name = json_get_string(region, "name");

        buffer_append(&names, ", ", names.size > 0 ? 2 : 0);
        text_append(&names, name);
    }
    return tool_complain("%s; name one of these with --region: %.*s", problem, (int)names.size,
                         (const char *)names.data);
}

enum exit_code tool_replicas(struct tool *tool)
{
    struct arguments *arguments = &tool->arguments;
    const char *number = arguments->positional[0];
    json_auto_t *status = NULL;
    const json_t *regions, *region;

    if (!number && (arguments->plan || arguments->wait || arguments->seconds))
        return tool_complain("--plan, --wait and --seconds need the new number of replicas");
    arguments->options.set &= ~(uint32_t)SHOAL_OPTION_PLAN;
    status = tool_ask(tool, SHOAL_STATUS);
    if (!status)
        return TOOL_ERROR;
    regions = json_object_get(status, "regions");
    if (json_array_size(regions) == 0)
        return tool_complain("this node is not a member of a cluster yet; shoal status says why");
    region = json_array_size(regions) == 1 ? json_array_get(regions, 0) : NULL;
    if (arguments->region && !(region = find_region(status, bytes_of_string(arguments->region))))
        return ask_for_region(status, "the cluster has no such region");
    if (!number) {
        show(tool, status, region);
        return TOOL_OK;
    }
    if (!region)
        return ask_for_region(status, "each region has its own number of replicas");
    arguments->options.set |= arguments->plan ? SHOAL_OPTION_PLAN : 0;
    arguments->command = COMMAND_REGION;
    arguments->positional[0] = "copies";
    arguments->positional[1] = json_get_string(region, "name");
    arguments->positional[2] = number;
    arguments->positional_count = 3;
    return tool_change(tool);
}
