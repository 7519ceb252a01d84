/* SPDX-License-Identifier: Apache-2.0
 *
 * compact. The node that gets the command leads the run, so the tool needs to reach only that node,
 * and may end while the run goes on. */
#include "proto/msgpack/write.h"
#include "proto/tool/cli/progress.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/terminal.h"

#include <string.h>

enum { POLL_MS = 50 };

static const struct step {
    const char *name, *text;
    /* The unit of the work that is left, or NULL if that number would mean nothing to a user. */
    const char *unit;
} steps[] = {
    {"check", "checking the members", NULL},
    {"hints", "delivering hints", "hints"},
    {"compare", "comparing and reading the replicas", "partitions"},
    {"requests", "waiting for earlier requests", NULL},
    {"later_hints", "delivering their hints", "hints"},
    {"expired", "waiting for expired values to be dropped", NULL},
    {"rewrite", "rewriting the files", "bytes"},
    {"confirm", "confirming the result", NULL},
};

struct run {
    struct tool *tool;
    char node[SHOAL_NODE_SIZE];
    json_t *report; /* the node's last answer */
    json_t *told;   /* the obstacles that were printed last */
    const struct step *shown;
    struct progress progress;
};

static const struct step *step_of(const json_t *report)
{
    static const struct step unknown = {"", "working", NULL};

    for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
        if (json_has_string(report, "step", steps[i].name))
            return &steps[i];
    }
    return &unknown;
}

static uint64_t sum_of(const json_t *report, const char *key)
{
    uint64_t sum = 0;

    JSON_EACH (member, json_object_get(report, "members"))
        sum += (uint64_t)json_get_number(member, key);
    return sum;
}

static json_t *obstacles_of(const json_t *report)
{
    json_t *obstacles = json_object();

    JSON_EACH (member, json_object_get(report, "members")) {
        if (json_get_string(member, "obstacle")[0])
            (void)json_object_set(obstacles, json_get_string(member, "name"),
                                  json_object_get(member, "obstacle"));
    }
    return obstacles;
}

static enum exit_code ask(struct run *run, bool begins)
{
    struct shoal_request request = {.method = SHOAL_COMPACT};
    CLEANUP(buffer_fini) struct buffer parameter = {0};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    json_auto_t *former = run->report;

    run->report = NULL;
    pack_bool(&parameter, begins);
    request.value = shoal_view(parameter.data, parameter.size);
    if (tool_call(run->tool, &request, &reply) != TOOL_OK)
        return TOOL_ERROR;
    run->report = json_of_reply(&reply);
    (void)snprintf(run->node, sizeof(run->node), "%s", reply.node);
    if (former && json_get_number(former, "run") != json_get_number(run->report, "run")) {
        return tool_complain("nothing is certain to be erased: the node at %s has restarted, or "
                             "has begun another shoal compact",
                             run->node);
    }
    return TOOL_OK;
}

/* Finds the latest run among the given nodes. Any of them may have led it, and the others may
 * remember earlier runs. So a node that does not answer is an error, or else an earlier success
 * could be reported in place of that node's run. */
static enum exit_code find_latest(struct run *run)
{
    const struct arguments *arguments = &run->tool->arguments;

    for (unsigned i = 0; i < arguments->node_count; i++) {
        struct run other = {.tool = run->tool};
        const int r =
            tool_depend_on(run->tool, arguments->nodes[i], "run the command again when it is back");

        if (r)
            return tool_refused(r);
        if (ask(&other, false) != TOOL_OK) {
            return tool_complain("the node at %s may have led the latest run; if another one has, "
                                 "name it with --node",
                                 arguments->nodes[i]);
        }
        if (i == 0 ||
            json_get_number(other.report, "begun_ms") > json_get_number(run->report, "begun_ms")) {
            json_decref(run->report);
            *run = other;
        } else {
            json_decref(other.report);
        }
    }
    return TOOL_OK;
}

static void show_progress(struct run *run)
{
    const struct step *step = step_of(run->report);
    const uint64_t left = sum_of(run->report, "left"), now_us = shoal_now_us();
    json_auto_t *obstacles = obstacles_of(run->report);

    if (run->progress.terminal && (step != run->shown || !json_equal(obstacles, run->told)))
        terminal_erase_line();
    if (step != run->shown) {
        (void)fprintf(stderr, "%s\n", step->text);
        progress_begin(&run->progress, step->unit ? step->unit : "", 0, now_us);
        run->shown = step;
    }
    if (!json_equal(obstacles, run->told))
        tool_print_waiting(stderr, obstacles);
    json_decref(run->told);
    run->told = json_incref(obstacles);
    run->progress.total = MAX(run->progress.total, left);
    if (step->unit)
        progress_show(&run->progress, run->progress.total - left, run->progress.total - left,
                      now_us);
}

/* Even without --wait, this waits for the first step, which checks the members, because most
 * failures show there. */
static enum exit_code follow(struct run *run, bool waits)
{
    const uint64_t seconds = run->tool->arguments.seconds;
    const uint64_t end_us = seconds ? shoal_now_us() + seconds * 1000000 : UINT64_MAX;
    enum exit_code code = TOOL_OK;

    while (code == TOOL_OK && json_has_string(run->report, "state", "running") &&
           (waits || step_of(run->report) == &steps[0]) && shoal_now_us() < end_us) {
        int r;

        if (waits)
            show_progress(run);
        /* No request is under way, so this only sleeps. */
        r = shoal_step(run->tool->shoal, POLL_MS);
        code = r ? tool_refused(r) : ask(run, false);
    }
    if (run->progress.terminal)
        terminal_erase_line();
    return code;
}

static void print_running(const struct run *run, const char *took)
{
    const struct step *step = step_of(run->report);
    json_auto_t *obstacles = obstacles_of(run->report);

    printf("running for %s: %s", took, step->text);
    if (step->unit)
        printf(", %llu %s left", (unsigned long long)sum_of(run->report, "left"), step->unit);
    (void)fputc('\n', stdout);
    tool_print_waiting(stdout, obstacles);
    printf("the nodes go on by themselves; to see the result, run:\n"
           "  shoal compact status --wait --node %s\n",
           run->node);
}

/* Returns the first member that has this flag, or NULL. */
static const json_t *member_with(const json_t *report, const char *flag)
{
    JSON_EACH (member, json_object_get(report, "members")) {
        if (json_get_bool(member, flag))
            return member;
    }
    return NULL;
}

static bool kept_something(const struct run *run)
{
    return member_with(run->report, "kept_counters") || sum_of(run->report, "kept_values") > 0;
}

static void print_kept(const struct run *run)
{
    const uint64_t kept_values = sum_of(run->report, "kept_values");

    if (member_with(run->report, "kept_counters")) {
        puts("- the names and sums of counters that were deleted, or removed from maps; the nodes "
             "drop them by themselves, normally within ten minutes; run shoal compact again after "
             "that");
    }
    if (kept_values > 0) {
        printf("- hidden values that a reader may still get, in %llu %s; the nodes' logs name the "
               "first keys under compact-keeps-hidden-value; write or delete these again, and run "
               "shoal compact again\n",
               (unsigned long long)kept_values, kept_values == 1 ? "replica" : "replicas");
    }
}

static void print_done(const struct run *run, const char *took)
{
    const uint64_t dead_keys = sum_of(run->report, "dead_keys");

    if (kept_something(run)) {
        printf("partly done in %s: deleted values are erased, but the files still hold\n", took);
        print_kept(run);
    } else {
        printf("done in %s: no file of any member holds a value that was deleted, replaced or "
               "expired before the command began\n",
               took);
    }
    if (dead_keys > 0) {
        printf("%llu tombstones still hold the names of deleted keys and their buckets; to erase "
               "those, run shoal compact again when they are purged\n",
               (unsigned long long)dead_keys);
    }
    puts("backups and exports are not changed; see manual/operate/erasing.md");
}

static enum exit_code conclude(const struct run *run, bool waits)
{
    const bool done = json_has_string(run->report, "state", "done");
    const bool runs = json_has_string(run->report, "state", "running");
    char took[DURATION_SIZE];

    (void)tool_duration(json_get_number(run->report, "took_ms"), took);
    if (run->tool->arguments.json)
        json_print(json_incref(run->report));
    else if (done)
        print_done(run, took);
    else if (runs)
        print_running(run, took);
    if (done && kept_something(run))
        return TOOL_INCOMPLETE;
    if (done || runs)
        return done || !waits ? TOOL_OK : TOOL_ERROR;
    if (json_has_string(run->report, "state", "failed"))
        return tool_complain("deleted values may be left: %s",
                             json_get_string(run->report, "error"));
    return tool_complain("the node at %s has not led a shoal compact since its start; ask the "
                         "node that got the command",
                         run->node);
}

enum exit_code tool_compact(struct tool *tool)
{
    const char *word = tool->arguments.positional[0];
    const bool waits = tool->arguments.wait || tool->arguments.seconds;
    struct run run = {.tool = tool};
    enum exit_code code;
    int r;

    if (word && strcmp(word, "status") != 0)
        return tool_complain("compact takes no argument but 'status'; it always works on all keys");
    code = word && tool->arguments.node_count > 1 ? find_latest(&run) : ask(&run, !word);
    if (code == TOOL_OK) {
        r = tool_depend_on(tool, run.node,
                           "that node leads the run, so nothing is certain to be erased; "
                           "run shoal compact again when it is back");
        code = r ? tool_refused(r) : follow(&run, waits);
    }
    if (code == TOOL_OK)
        code = conclude(&run, waits);
    json_decref(run.report);
    json_decref(run.told);
    return code;
}
