/* SPDX-License-Identifier: Apache-2.0
 *
 * A change of members as text: its plan, and its part in `shoal status`. */
#include "proto/tool/members/change_view.h"

#include "proto/base/text.h"
#include "proto/tool/cli/progress.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/members/region_view.h"

enum {
    /* A wait shorter than this is not reported, because members wait for each other in every
     * epoch. */
    ROUTINE_MS = 2000,
    /* After this time, a member with a full disk has usually freed the space of the records that it
     * hands over. */
    HANDOVER_MS = 10000,
};

static long long number(const json_t *map, const char *key)
{
    return json_get_number(map, key);
}

static void print_cost(const json_t *plan)
{
    const double mib = (double)number(plan, "bytes") / (1 << 20);
    char time[DURATION_SIZE];

    printf("%lld partitions get a new owner: %lld copies to fetch (the minimum without zones is "
           "%lld)\n",
           number(plan, "partitions"), number(plan, "copies"), number(plan, "copies_min"));
    if (json_is_integer(json_object_get(plan, "bytes"))) {
        printf("about %.1f %s, and %s at the present load\n", mib < 1024 ? mib : mib / 1024,
               mib < 1024 ? "MiB" : "GiB", tool_duration(number(plan, "seconds") * 1000, time));
    }
}

/* Returns the ratio of the member's partitions to the share that its weight gives it in its
 * region. */
static double fullness_of(const json_t *members, const json_t *member)
{
    long long weights = 0, copies = 0;

    JSON_EACH (other, members) {
        if (strcmp(json_get_string(other, "region"), json_get_string(member, "region")) == 0) {
            weights += number(other, "weight");
            copies += number(other, "after");
        }
    }
    return (double)(number(member, "after") * weights) /
           (double)MAX(number(member, "weight") * copies, 1LL);
}

static const char *fullest_of(const json_t *members)
{
    const json_t *fullest = NULL;

    JSON_EACH (member, members) {
        if (number(member, "weight") > 0 &&
            (!fullest || fullness_of(members, member) > fullness_of(members, fullest)))
            fullest = member;
    }
    return json_get_string(fullest, "name");
}

static void print_room(const json_t *member)
{
    const char *name = json_get_string(member, "name");
    const long long need = number(member, "need_bytes"), room = number(member, "room_bytes");

    if (need > room) {
        printf("%s must fetch %.1f MiB but has room for %.1f MiB: the change waits for room\n",
               name, (double)need / (1 << 20), (double)room / (1 << 20));
    } else if (json_get_bool(member, "full")) {
        printf("%s lacks room for its share, so other members take its new partitions\n", name);
    }
}

void change_print_plan(const json_t *plan)
{
    json_auto_t *members = region_sorted(json_object_get(plan, "members"));
    const bool regions = region_is_shown(members);

    printf("  %-12s ", "member");
    region_print_cell(regions, NULL);
    printf("%-8s %6s %16s %12s %10s\n", "zone", "weight", "partitions now", "afterwards",
           "to fetch");
    JSON_EACH (member, members) {
        printf("  %-12s ", json_get_string(member, "name"));
        region_print_cell(regions, member);
        printf("%-8s %6lld %16lld %12lld %10lld", json_get_string(member, "zone"),
               number(member, "weight"), number(member, "before"), number(member, "after"),
               number(member, "fetches"));
        if (json_get_string(member, "replaces")[0])
            printf("  replaces %s", json_get_string(member, "replaces"));
        (void)fputc('\n', stdout);
    }
    if (number(plan, "copies") > 0)
        print_cost(plan);
    else
        puts("no partition has to be copied");
    printf("the fullest member, %s, gets %lld %% of its share by weight\n", fullest_of(members),
           number(plan, "balance_percent"));
    if (json_get_bool(plan, "zones_shared")) {
        puts("too few zones: some partitions get two owners in one zone");
    } else if (json_get_bool(plan, "own_zones_shared")) {
        puts("by the settings with which the nodes were started, some partitions get two owners in "
             "one zone; if a zone above is wrong, correct it with `shoal zone`");
    } else {
        puts("no partition gets two owners in one zone");
    }
    JSON_EACH (member, members) {
        print_room(member);
        if (json_get_bool(member, "awaited")) {
            printf("%s is away: the change waits until it is started, replaced or given up\n",
                   json_get_string(member, "name"));
        }
    }
    if (json_get_string(plan, "warning")[0])
        printf("WARNING: %s\n", json_get_string(plan, "warning"));
    if (json_get_string(plan, "risk")[0])
        printf("RISK: %s\n", json_get_string(plan, "risk"));
}

static const char *condition_of(const char *reason)
{
    static const char *const conditions[][2] = {
        {"away", "is away"},
        {"old_version", "runs an older version"},
        {"announce", "has not confirmed the epoch"},
        {"agree", "has not agreed yet"},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(conditions); i++)
        if (strcmp(reason, conditions[i][0]) == 0)
            return conditions[i][1];
    return NULL;
}

/* `handing_over` says that former owners still hold records. They keep each record that this member
 * cannot store. */
static void add_member_obstacle(json_t *obstacles, const json_t *member, bool handing_over)
{
    const json_t *report = json_object_get(member, "repair");
    const char *name = json_get_string(member, "name");
    const char *other = json_get_string(report, "waits_for");
    json_t *text = NULL;

    if (json_object_get(obstacles, name) || json_get_bool(member, "stray") ||
        (number(report, "uncopied") == 0 && !handing_over))
        return;
    if (number(report, "stalled_loops") || number(report, "failed"))
        text = json_string("could not store some records: check its disk and memory_max");
    else if (other[0] && !json_object_get(obstacles, other))
        text = json_sprintf("has no link to %s: check that node and the network", other);
    if (text)
        (void)json_object_set_new(obstacles, name, text);
}

json_t *change_obstacles(const json_t *status)
{
    const json_t *epoch = json_object_get(status, "epoch");
    const bool handing_over =
        number(epoch, "handover_keys") > 0 && number(epoch, "age_ms") >= HANDOVER_MS;
    json_t *obstacles = json_object();

    JSON_EACH (each, json_object_get(epoch, "waits_for")) {
        const char *reason = json_get_string(each, "reason");
        const bool routine = strcmp(reason, "announce") == 0 || strcmp(reason, "agree") == 0;
        const char *condition =
            json_get_bool(each, "full") ? "has no room to copy" : condition_of(reason);

        if (condition && (!routine || number(each, "for_ms") >= ROUTINE_MS)) {
            (void)json_object_set_new(
                obstacles, json_get_string(each, "name"),
                json_sprintf("%s: %s", condition, json_get_string(each, "advice")));
        }
    }
    if (number(epoch, "age_ms") >= ROUTINE_MS) {
        JSON_EACH (each, json_object_get(status, "members"))
            add_member_obstacle(obstacles, each, handing_over);
    }
    if (json_get_bool(epoch, "needs_force")) {
        (void)json_object_set_new(
            obstacles, "a removal",
            json_string("is unsafe together with another: repeat one of them with --force"));
    }
    return obstacles;
}

static void print_size(long long bytes)
{
    static const char *const units[] = {"KiB", "MiB", "GiB", "TiB"};
    double size = (double)bytes / 1024;
    unsigned unit = 0;

    for (; size >= 1024 && unit + 1 < ARRAY_SIZE(units); unit++)
        size /= 1024;
    printf("%.1f %s", size, units[unit]);
}

/* `moves` is either a member's repair report or the epoch of a status. */
static void print_bytes_copied(const json_t *moves, long long left)
{
    print_size(number(moves, "copied_bytes"));
    if (left > 0) {
        printf(" of about ");
        print_size(number(moves, "copied_bytes") + left);
    }
    if (number(moves, "bytes_per_s") > 0) {
        printf(", at ");
        print_size(number(moves, "bytes_per_s"));
        printf("/s");
    }
}

static void print_moves(const json_t *member)
{
    const json_t *report = json_object_get(member, "repair");
    const long long incoming = number(report, "incoming");

    if (incoming > 0) {
        printf("  copying        %s has ", json_get_string(member, "name"));
        if (number(report, "copied_bytes") > 0 && number(report, "uncopied") > 0)
            print_bytes_copied(report, number(report, "behind_bytes"));
        else
            printf("%lld of %lld new partitions", incoming - number(report, "uncopied"), incoming);
        tool_print_time_left(member);
        (void)fputc('\n', stdout);
    }
    if (number(report, "handover_keys") > 0) {
        printf("  handing over   %s has %lld keys left", json_get_string(member, "name"),
               number(report, "handover_keys"));
        tool_print_time_left(member);
        (void)fputc('\n', stdout);
    }
}

/* A region that is wholly away gets one line. The node's advice says what to do about members
 * that are away. */
static void print_obstacles(const json_t *status)
{
    json_auto_t *obstacles = change_obstacles(status), *shown = json_object();
    const char *name, *away = condition_of("away");
    const json_t *each;

    json_object_foreach(obstacles, name, each)
    {
        const char *region = region_away_with(status, name), *text = json_string_value(each);

        if (text_begins_with(text, away))
            text = away;
        if (!region) {
            printf("  waits for      %s, which %s\n", name, text);
        } else if (!json_object_get(shown, region)) {
            printf("  waits for      the region %s, which %s\n", region, away);
            (void)json_object_set_new(shown, region, json_true());
        }
    }
}

/* Epochs follow each other all the time, so they are news only during a change or a hold. */
static void print_epoch(const json_t *epoch, bool verbose)
{
    const char *stage = json_get_string(epoch, "stage");
    char time[DURATION_SIZE];

    if (verbose) {
        printf("  epoch          %lld, %s for %s\n", number(epoch, "number"), stage,
               tool_duration(number(epoch, "age_ms"), time));
    }
    if (strcmp(stage, "stable") != 0) {
        printf("  change         %s for %s", stage, tool_duration(number(epoch, "age_ms"), time));
        if (number(epoch, "copies") > 0)
            printf(", %lld of %lld copies fetched", number(epoch, "copied"),
                   number(epoch, "copies"));
        (void)fputc('\n', stdout);
    }
    if (number(epoch, "wanted") > 0)
        puts("  next change    waits for the members to agree");
    if (number(epoch, "held_ms") > 0) {
        printf("  hold           purging and changes of members are held for %s more\n",
               tool_duration(number(epoch, "held_ms"), time));
    }
}

void change_print_status(const json_t *status, const json_t *members, bool verbose)
{
    const json_t *epoch = json_object_get(status, "epoch");
    char time[DURATION_SIZE];

    if (!json_is_object(epoch))
        return;
    print_epoch(epoch, verbose);
    if (number(epoch, "copied_bytes") > 0) {
        printf("  copying        all new owners have ");
        print_bytes_copied(epoch, number(epoch, "left_bytes"));
        if (number(epoch, "left_ms") > 0)
            printf(", about %s left", tool_duration(number(epoch, "left_ms") + 999, time));
        (void)fputc('\n', stdout);
    }
    JSON_EACH (member, members)
        print_moves(member);
    print_obstacles(status);
}
