/* SPDX-License-Identifier: Apache-2.0
 *
 * --wait: follows a change of members in the status of the node that took it. If that node leaves
 * or fails, the tool goes on with the other members. */
#include "proto/msgpack/write.h"
#include "proto/tool/cli/progress.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/terminal.h"
#include "proto/tool/members/change_elsewhere.h"
#include "proto/tool/members/change_view.h"
#include "proto/tool/members/erasure.h"

enum { POLL_MS = 200, SILENCE_S = 60 };

struct wait {
    struct tool *tool;
    enum change_goal goal;
    json_int_t first_epoch; /* the first epoch that includes the change */
    json_t *status;         /* the last status that a member has sent */
    json_t *obstacles;      /* the obstacles that were printed last */
    json_t *table;          /* the members of the layout, once the change has ended */
    /* For `status --wait`, the first goal that the nodes have reported for each member. */
    json_t *goals;
    json_t *leavers; /* The members that were to hand over their data and leave, by name. */
    unsigned turn;
    uint64_t begun_us, heard_us;
    struct progress progress;
    bool saw_change, saw_cancel, done;
    bool keeps_files; /* a node that has left has failed to erase its files */
};

/* Sums `key` over the members that are refilling a store, as a replacement does. */
static json_int_t sum_recovering(const json_t *status, const char *key)
{
    json_int_t sum = 0;

    JSON_EACH (member, json_object_get(status, "members")) {
        const json_t *report = json_object_get(member, "repair");

        if (json_get_number(report, "recovering") &&
            json_get_number(report, "oldest_comparison_ms"))
            sum += json_get_number(report, key);
    }
    return sum;
}

static bool all_have_entered(const json_t *epoch)
{
    JSON_EACH (waiting, json_object_get(epoch, "waits_for")) {
        const char *reason = json_get_string(waiting, "reason");

        if (strcmp(reason, "copy") != 0 && strcmp(reason, "hand_over") != 0)
            return false;
    }
    return true;
}

static bool waits_for_absent_member(const json_t *epoch)
{
    JSON_EACH (waiting, json_object_get(epoch, "waits_for")) {
        if (json_has_string(waiting, "reason", "away"))
            return true;
    }
    return false;
}

static bool is_done(const struct wait *wait, const json_t *epoch)
{
    /* A hold that has not begun is void once it is taken back, even before the next epoch. */
    if (wait->goal == CHANGE_RELEASED && json_get_number(epoch, "held_ms") == 0 &&
        json_get_number(epoch, "number") + 1 >= wait->first_epoch && waits_for_absent_member(epoch))
        return true;
    if (json_get_number(epoch, "number") < wait->first_epoch || json_get_number(epoch, "wanted"))
        return false;
    if (wait->goal != CHANGE_COMPLETE)
        return all_have_entered(epoch);
    return !json_get_bool(epoch, "changing") && json_get_bool(epoch, "reported") &&
           json_get_number(epoch, "handover_keys") == 0 &&
           sum_recovering(wait->status, "recovering") == 0;
}

static void draw(struct progress *progress, const char *what, json_int_t left, json_int_t total)
{
    uint64_t done;

    if (strcmp(progress->what, what) != 0)
        progress_begin(progress, what, 0, shoal_now_us());
    progress->total = total ? (uint64_t)total : MAX(progress->total, (uint64_t)left);
    done = progress->total - MIN(progress->total, (uint64_t)left);
    progress_show(progress, done, done, shoal_now_us());
}

static void show_progress(struct wait *wait, const json_t *epoch)
{
    const json_int_t copies = json_get_number(epoch, "copies");
    const json_int_t recovering = sum_recovering(wait->status, "recovering");
    json_t *obstacles = change_obstacles(wait->status);

    if (!json_equal(obstacles, wait->obstacles)) {
        if (wait->progress.terminal)
            terminal_erase_line();
        tool_print_waiting(stderr, obstacles);
    }
    json_decref(wait->obstacles);
    wait->obstacles = obstacles;
    if (copies > 0)
        draw(&wait->progress, "copying", copies - json_get_number(epoch, "copied"), copies);
    else if (recovering > 0)
        draw(&wait->progress, "refilling", recovering, sum_recovering(wait->status, "partitions"));
    else if (json_get_number(epoch, "handover_keys") > 0)
        draw(&wait->progress, "handing over", json_get_number(epoch, "handover_keys"), 0);
}

/* Named nodes come first: the members' own addresses may be unreachable from here. */
static void try_next_node(struct wait *wait, const json_t *status)
{
    const struct arguments *arguments = &wait->tool->arguments;
    const json_t *members = json_object_get(status, "members");
    const size_t at = wait->turn++ % (arguments->node_count + json_array_size(members));
    const char *node =
        at < arguments->node_count
            ? arguments->nodes[at]
            : json_get_string(json_array_get(members, at - arguments->node_count), "address");

    /* If this member has no address, the next poll tries the next one. */
    (void)tool_stay_with(wait->tool, node);
}

/* Returns the reply as JSON, or NULL if the request has failed. */
static json_t *ask(const struct wait *wait, enum shoal_method method)
{
    const struct shoal_request request = {.method = method};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    if (shoal_call(wait->tool->shoal, &request, &reply) != 0 || reply.failed)
        return NULL;
    return json_of_reply(&reply);
}

static const json_t *find_member(const json_t *table, const json_t *name)
{
    JSON_EACH (member, table) {
        if (json_equal(json_object_get(member, "name"), name) && !json_get_bool(member, "removed"))
            return member;
    }
    return NULL;
}

static void note_goals(struct wait *wait, const json_t *goals)
{
    JSON_EACH (goal, goals) {
        const json_t *name = json_object_get(goal, "name");

        if (json_get_bool(goal, "cancelled"))
            wait->saw_cancel = true;
        else if (!find_member(wait->goals, name))
            (void)json_array_append(wait->goals, goal);
    }
}

static void note_leavers(struct wait *wait, const json_t *goals)
{
    JSON_EACH (goal, goals) {
        if (json_get_bool(goal, "leaves"))
            (void)json_object_set(wait->leavers, json_get_string(goal, "name"), goal);
    }
}

/* Returns the members, or NULL if the request has failed. With several regions they come from the
 * status, because the answer to `layout` has only one region. */
static json_t *ask_table(const struct wait *wait)
{
    json_auto_t *layout = NULL;
    json_t *table;

    if (json_array_size(json_object_get(wait->status, "regions")) <= 1) {
        layout = ask(wait, SHOAL_LAYOUT);
        return json_incref(json_object_get(layout, "members"));
    }
    table = json_array();
    JSON_EACH (member, json_object_get(wait->status, "members")) {
        if (tool_owns_data(member))
            (void)json_array_append(table, member);
    }
    return table;
}

/* `status --wait` may have reached a node that has not yet heard of the change. If another member
 * knows of one, the wait goes on there. The other commands ask the node that took their change. */
static bool moves_to_other_member(const struct wait *wait)
{
    const struct arguments *arguments = &wait->tool->arguments;
    const char *address = arguments->command == COMMAND_STATUS && !arguments->no_route
                              ? change_find_elsewhere(wait->tool, wait->status)
                              : NULL;

    if (address)
        (void)tool_stay_with(wait->tool, address);
    return address != NULL;
}

static void look(struct wait *wait)
{
    json_auto_t *status = ask(wait, SHOAL_STATUS);
    const json_t *epoch = json_object_get(status, "epoch");

    if (!json_is_object(epoch)) {
        try_next_node(wait, wait->status ? wait->status : status);
        return;
    }
    json_decref(wait->status);
    wait->status = json_incref(status);
    wait->heard_us = shoal_now_us();
    wait->saw_change |= json_get_bool(epoch, "changing");
    if (wait->goals && json_get_bool(epoch, "changing"))
        note_goals(wait, json_object_get(epoch, "goals"));
    if (wait->goal == CHANGE_COMPLETE)
        note_leavers(wait, json_object_get(epoch, "goals"));
    if (is_done(wait, epoch) && !moves_to_other_member(wait)) {
        wait->table = ask_table(wait);
        wait->done = wait->table != NULL;
    }
    show_progress(wait, epoch);
}

static void follow(struct wait *wait)
{
    const uint64_t limit_us = wait->tool->arguments.seconds * 1000000;

    for (look(wait); !wait->done; look(wait)) {
        const uint64_t now_us = shoal_now_us();

        if (now_us >= wait->heard_us + SILENCE_S * UINT64_C(1000000)) {
            tool_complain(
                "no member has answered for %d s; run shoal status --wait when one answers again",
                SILENCE_S);
            break;
        }
        if ((limit_us && now_us >= wait->begun_us + limit_us) ||
            shoal_step(wait->tool->shoal,
                       POLL_MS)) /* with no request under way, this only sleeps */
            break;
    }
    if (wait->progress.terminal)
        terminal_erase_line();
}

/* Waits until the nodes that left have erased their files. Returns a map with the reason for each
 * node that has not confirmed it. */
static json_t *wait_for_erasures(struct wait *wait)
{
    const uint64_t limit_us = wait->tool->arguments.seconds * 1000000;
    json_t *not_erased = json_object();
    const json_t *goal;
    const char *name;

    json_object_foreach(wait->leavers, name, goal)
    {
        if (wait->done && !find_member(wait->table, json_object_get(goal, "name"))) {
            wait->keeps_files |=
                !erasure_wait(wait->tool, json_object_get(wait->status, "members"), name,
                              limit_us ? wait->begun_us + limit_us : UINT64_MAX, not_erased);
        }
    }
    return not_erased;
}

static bool differs_in(const json_t *target, const json_t *member, const char *key)
{
    const json_t *value = json_object_get(target, key);

    return value && !json_equal(value, json_object_get(member, key));
}

/* Returns how the node differs from what the command asked for, or NULL if it does not. */
static json_t *describe_difference(const json_t *table, const json_t *target)
{
    const json_t *member = find_member(table, json_object_get(target, "name"));

    if (json_get_bool(target, "leaves"))
        return member ? json_string("is still a member") : NULL;
    if (!member)
        return json_string("is not a member");
    if (differs_in(target, member, "id"))
        return json_string("was not replaced");
    if (differs_in(target, member, "weight"))
        return json_sprintf("has weight %lld", json_get_number(member, "weight"));
    if (differs_in(target, member, "zone"))
        return json_sprintf("is in zone '%s'", json_get_string(member, "zone"));
    return NULL;
}

static json_t *describe_copies(const json_t *status, const json_t *target)
{
    const json_t *region =
        find_member(json_object_get(status, "regions"), json_object_get(target, "name"));

    if (!region)
        return json_string("is not a region");
    if (differs_in(target, region, "copies"))
        return json_sprintf("has %lld copies", json_get_number(region, "copies"));
    return NULL;
}

/* Reports each target that did not reach the requested state, because another command cancelled or
 * overrode the change. Returns the differences by name. */
static json_t *report_overridden(const struct wait *wait, const json_t *asked)
{
    json_t *overridden = json_object();

    JSON_EACH (target, asked) {
        const char *name = json_get_string(target, "name");
        json_t *difference = json_object_get(target, "copies")
                                 ? describe_copies(wait->status, target)
                                 : describe_difference(wait->table, target);

        if (!difference || json_object_get(overridden, name)) {
            json_decref(difference);
            continue;
        }
        tool_complain("the change was cancelled or overridden: %s %s", name,
                      json_string_value(difference));
        (void)json_object_set_new(overridden, name, difference);
    }
    return overridden;
}

/* Whether the change was cancelled before the tool began to wait. */
static bool was_cancelled(const struct wait *wait)
{
    return wait->saw_cancel && json_array_size(wait->goals) == 0;
}

static bool release_hold(const struct wait *wait)
{
    CLEANUP(buffer_fini) struct buffer zero = {0};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    struct shoal_request request = {.method = SHOAL_HOLD};

    pack_uint(&zero, 0);
    request.value = shoal_view(zero.data, zero.size);
    return shoal_call(wait->tool->shoal, &request, &reply) == 0 && !reply.failed;
}

/* A request for a hold keeps the cluster from giving up an absent member, so a command that fails
 * takes it back. A hold that is in force stays, because somebody else may rely on it. */
static void abandon_hold(const struct wait *wait)
{
    const json_t *epoch = json_object_get(wait->status, "epoch");

    if (epoch && json_get_number(epoch, "held_ms") == 0 && release_hold(wait)) {
        tool_complain("the hold could not begin, because not all members have agreed in time, so "
                      "the request was taken back");
    } else {
        tool_complain("not all members have agreed to the hold, but the request stays, and keeps "
                      "the cluster from giving up an absent member; `shoal hold 0` takes it back");
    }
}

static void print_result(const struct wait *wait)
{
    const json_t *epoch = json_object_get(wait->status, "epoch");
    const double seconds = (double)(shoal_now_us() - wait->begun_us) / 1e6;
    const enum command command = wait->tool->arguments.command;
    char time[DURATION_SIZE];

    if (!wait->done)
        printf("not complete after %.1f s; the nodes go on, and shoal status shows it\n", seconds);
    else if (wait->keeps_files)
        printf("partly done after %.1f s: the members have changed, but files remain\n", seconds);
    else if (command == COMMAND_STATUS && !wait->saw_change)
        puts("no change of members is under way");
    else if (command == COMMAND_CANCEL || was_cancelled(wait))
        printf("the change is cancelled after %.1f s\n", seconds);
    else if (wait->goal == CHANGE_COMPLETE)
        printf("the change is complete after %.1f s\n", seconds);
    else if (wait->goal == CHANGE_HELD) {
        printf("epoch %lld is held for %s; shoal hold 0 ends the hold\n",
               json_get_number(epoch, "number"),
               tool_duration(json_get_number(epoch, "held_ms"), time));
    } else {
        puts("the epoch is not held");
    }
}

enum exit_code tool_wait_for_change(struct tool *tool, const char *node, enum change_goal goal,
                                    json_t *plan, const json_t *asked)
{
    struct wait wait = {.tool = tool, .goal = goal, .obstacles = json_object()};
    json_t *overridden;

    wait.first_epoch = json_get_number(plan, "epoch") + (json_get_number(plan, "changes") > 0);
    wait.goals = asked ? NULL : json_array();
    wait.leavers = json_object();
    if (!tool->arguments.lost)
        note_leavers(&wait, asked);
    wait.begun_us = wait.heard_us = shoal_now_us();
    progress_begin(&wait.progress, "", 0, wait.begun_us);
    (void)fflush(stdout);
    (void)tool_stay_with(tool, node);
    follow(&wait);
    (void)json_object_set_new(plan, "not_erased", wait_for_erasures(&wait));
    overridden = wait.done ? report_overridden(&wait, asked ? asked : wait.goals) : json_object();
    if (json_object_size(overridden) > 0) {
        wait.done = false;
    } else if (wait.done && goal == CHANGE_HELD &&
               json_get_number(json_object_get(wait.status, "epoch"), "held_ms") == 0) {
        tool_complain("the hold ended before all members had agreed to it");
        wait.done = false;
    } else if (!wait.done && goal == CHANGE_HELD) {
        abandon_hold(&wait);
    } else if (!tool->arguments.json) {
        print_result(&wait);
    }
    (void)json_object_set_new(plan, "done", json_boolean(wait.done));
    (void)json_object_set_new(plan, "waiting_for", wait.obstacles);
    if (!asked) {
        (void)json_object_set_new(
            plan, "cancelled", json_boolean(was_cancelled(&wait) || json_object_size(overridden)));
    }
    (void)json_object_set_new(plan, "overridden", overridden);
    if (tool->arguments.json)
        json_print(json_incref(plan));
    json_decref(wait.status);
    json_decref(wait.table);
    json_decref(wait.goals);
    json_decref(wait.leavers);
    if (!wait.done)
        return TOOL_ERROR;
    return wait.keeps_files ? TOOL_INCOMPLETE : TOOL_OK;
}
