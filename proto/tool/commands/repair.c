/* SPDX-License-Identifier: Apache-2.0
 *
 * repair, and the table of replicas in status. One node passes the demand on to all members, and
 * its status has their progress. So the tool needs to reach only that node. */
#include "proto/msgpack/write.h"
#include "proto/tool/backup/report.h"
#include "proto/tool/cli/progress.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/terminal.h"

enum { POLL_MS = 100, PATIENCE_US = 1000 * 1000, REASON_SIZE = 200 };

struct run {
    struct tool *tool;
    json_t *members; /* the members in the last status */
    json_t *waiting; /* maps a member's name to why it holds up the repair */
    json_t *told;    /* the last `waiting` that was printed */
    json_int_t partitions, compared, fetched, damaged;
    bool done;
    struct progress progress;
};

bool tool_owns_data(const json_t *member)
{
    return !json_get_bool(member, "stray") && !json_has_string(member, "state", "removed");
}

static long long number_of(const json_t *member, const char *key)
{
    return json_get_number(json_object_get(member, "repair"), key);
}

/* Returns why the member has no report on its repair, or NULL if it has one. */
static const char *why_silent(const json_t *member)
{
    if (json_is_object(json_object_get(member, "repair")))
        return NULL;
    return json_get_bool(member, "routed_around") ? "is down or cannot be reached"
                                                  : "has not reported yet: it may be starting";
}

void tool_print_time_left(const json_t *member)
{
    char text[DURATION_SIZE];

    if (number_of(member, "left_ms") > 0)
        printf(", about %s left", tool_duration(number_of(member, "left_ms") + 999, text));
}

void tool_print_replicas(const json_t *members)
{
    char since[DURATION_SIZE], oldest[DURATION_SIZE], size[SIZE_TEXT_SIZE];

    printf("\n  %-12s %10s %8s %13s %13s %18s\n", "replicas of", "partitions", "behind",
           "bytes behind", "behind for", "last checked");
    JSON_EACH (member, members) {
        const char *waits_for = json_get_string(json_object_get(member, "repair"), "waits_for");
        const long long oldest_ms = number_of(member, "oldest_comparison_ms");
        const long long behind = number_of(member, "behind");
        const char *pace = json_get_string(member, "pace");

        if (!tool_owns_data(member))
            continue;
        printf("  %-12s ", json_get_string(member, "name"));
        if (why_silent(member)) {
            puts(why_silent(member));
            continue;
        }
        printf("%10lld %8lld %13s %13s %14s%4s", number_of(member, "partitions"), behind,
               size_text((uint64_t)number_of(member, "behind_bytes"), size),
               behind ? tool_duration(number_of(member, "behind_ms"), since) : "-",
               oldest_ms ? tool_duration(oldest_ms, oldest) : "", oldest_ms ? " ago" : "-");
        if (number_of(member, "stalled_loops"))
            printf("  its disk is full or has failed");
        else if (behind && waits_for[0])
            printf("  waits for %s", waits_for);
        else if (behind) {
            printf("  fetching");
            tool_print_time_left(member);
        }
        if (pace[0] && strcmp(pace, "normal") != 0)
            printf("  (pace %s)", pace);
        if (number_of(member, "damaged"))
            printf("  damaged keys: %lld", number_of(member, "damaged"));
        (void)fputc('\n', stdout);
    }
}

static bool has_report(const struct run *run, const char *name)
{
    JSON_EACH (member, run->members) {
        if (json_has_string(member, "name", name))
            return !why_silent(member);
    }
    return false;
}

/* Returns why this member holds up the repair. Returns NULL if it does not, or if it only waits for
 * another member that is reported anyway. */
static const char *obstacle(const struct run *run, const json_t *member,
                            char text[static REASON_SIZE])
{
    const char *other = json_get_string(json_object_get(member, "repair"), "waits_for");

    if (why_silent(member) || number_of(member, "uncompared") == 0)
        return why_silent(member);
    if (number_of(member, "stalled_loops"))
        return "has a full or failed disk";
    if (number_of(member, "failed"))
        return "cannot store what it fetches: check its disk and memory_max";
    /* Until the member has answered the request for a repair, its report may be ten seconds old. */
    if (shoal_now_us() < run->progress.begun_us + PATIENCE_US || !has_report(run, other))
        return NULL;
    (void)snprintf(text, REASON_SIZE, "has no link to %s", other);
    return text;
}

static void take_status(struct run *run, const json_t *status)
{
    char text[REASON_SIZE];

    json_decref(run->members);
    run->members = json_sorted(json_object_get(status, "members"), "name");
    run->partitions = run->compared = run->fetched = run->damaged = 0;
    (void)json_object_clear(run->waiting);
    JSON_EACH (member, run->members) {
        const char *why = obstacle(run, member, text);

        if (why && tool_owns_data(member))
            (void)json_object_set_new(run->waiting, json_get_string(member, "name"),
                                      json_text(bytes_of_string(why)));
        run->partitions += number_of(member, "partitions");
        run->compared += number_of(member, "partitions") - number_of(member, "uncompared");
        run->fetched += number_of(member, "fetched");
        run->damaged += number_of(member, "damaged");
    }
    run->done = run->compared == run->partitions && json_object_size(run->waiting) == 0;
}

static enum exit_code look(struct run *run)
{
    const uint64_t passed_ms = (shoal_now_us() - run->progress.begun_us) / 1000;
    json_auto_t *status = tool_ask(run->tool, SHOAL_STATUS);

    if (!status)
        return TOOL_ERROR;
    take_status(run, status);
    if ((uint64_t)json_get_number(status, "uptime_ms") >= passed_ms)
        return TOOL_OK;
    return tool_complain("the node that was asked has restarted; run shoal repair again");
}

void tool_print_waiting(FILE *file, json_t *waiting)
{
    const char *name;
    const json_t *why;

    json_object_foreach(waiting, name, why)
    {
        (void)fprintf(file, "waiting for %s, which %s\n", name, json_string_value(why));
    }
}

static void show_progress(struct run *run)
{
    const uint64_t now_us = shoal_now_us();

    if (now_us >= run->progress.begun_us + PATIENCE_US && !json_equal(run->waiting, run->told)) {
        if (run->progress.terminal)
            terminal_erase_line();
        tool_print_waiting(stderr, run->waiting);
        json_decref(run->told);
        run->told = json_copy(run->waiting);
    }
    run->progress.total = (uint64_t)run->partitions;
    progress_show(&run->progress, (uint64_t)run->compared, (uint64_t)run->compared, now_us);
}

static enum exit_code wait_for_end(struct run *run)
{
    const uint64_t limit_us = run->tool->arguments.seconds * 1000000;
    enum exit_code code = TOOL_OK;

    while (code == TOOL_OK && !run->done &&
           (!limit_us || shoal_now_us() < run->progress.begun_us + limit_us)) {
        int r;

        show_progress(run);
        /* No request is under way, so this only sleeps. */
        r = shoal_step(run->tool->shoal, POLL_MS);
        code = r ? tool_refused(r) : look(run);
    }
    if (run->progress.terminal)
        terminal_erase_line();
    return code;
}

static void print_json(const struct run *run)
{
    json_t *members = json_object();

    JSON_EACH (member, run->members) {
        if (tool_owns_data(member))
            (void)json_object_set(members, json_get_string(member, "name"),
                                  json_object_get(member, "repair"));
    }
    json_print(json_pack("{sb sI sO so}", "done", run->done, "fetched", run->fetched, "waiting_for",
                         run->waiting, "members", members));
}

static void print_report(const struct run *run)
{
    printf("  %-12s %10s %10s %16s\n", "member", "partitions", "compared", "records fetched");
    JSON_EACH (member, run->members) {
        const long long partitions = number_of(member, "partitions");

        if (!why_silent(member))
            printf("  %-12s %10lld %10lld %16lld\n", json_get_string(member, "name"), partitions,
                   partitions - number_of(member, "uncompared"), number_of(member, "fetched"));
    }
    printf("%s %.1f s; %lld records were fetched\n",
           run->done ? "all replicas were compared in" : "the nodes are still comparing after",
           (double)(shoal_now_us() - run->progress.begun_us) / 1e6, run->fetched);
}

/* Runs a second comparison. The first may have found a damaged record only after its owner had
 * finished comparing, and the second repairs that. */
static enum exit_code compare_again(struct run *run)
{
    const json_int_t fetched = run->fetched;
    json_auto_t *answer = tool_ask(run->tool, SHOAL_REPAIR);

    if (!answer || look(run) != TOOL_OK || wait_for_end(run) != TOOL_OK)
        return TOOL_ERROR;
    run->fetched += fetched;
    return TOOL_OK;
}

static enum exit_code report_damage(const struct run *run)
{
    (void)fflush(stdout);
    JSON_EACH (member, run->members) {
        if (number_of(member, "damaged")) {
            tool_complain("damaged keys on %s (%s): %lld", json_get_string(member, "name"),
                          json_get_string(member, "address"), number_of(member, "damaged"));
        }
    }
    (void)fputs(
        "shoal: no owner has a whole copy of them; 'shoal status --node ADDRESS' names them.\n"
        "Put or delete each, or give all up with 'shoal repair --lost --wait'.\n",
        stderr);
    return TOOL_ERROR;
}

static enum exit_code follow(struct run *run)
{
    const struct arguments *arguments = &run->tool->arguments;
    const bool waits = arguments->wait || arguments->seconds;

    progress_begin(&run->progress, "comparing", 0, shoal_now_us());
    if (look(run) != TOOL_OK || (waits && wait_for_end(run) != TOOL_OK))
        return TOOL_ERROR;
    if (waits && run->done && run->damaged > 0 && compare_again(run) != TOOL_OK)
        return TOOL_ERROR;
    if (arguments->json) {
        print_json(run);
    } else {
        if (waits)
            print_report(run);
        else
            puts("the nodes compare all replicas now; shoal status shows the result");
        tool_print_waiting(stdout, run->waiting);
    }
    if (waits && run->done && run->damaged > 0)
        return report_damage(run);
    return run->done || !waits ? TOOL_OK : TOOL_ERROR;
}

static enum exit_code set_pace(struct tool *tool)
{
    struct shoal_request request = {.method = SHOAL_PACE};
    CLEANUP(buffer_fini) struct buffer parameter = {0};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    pack_str(&parameter, tool->arguments.pace);
    request.value = shoal_view(parameter.data, parameter.size);
    if (tool_call(tool, &request, &reply) != TOOL_OK)
        return TOOL_ERROR;
    if (!tool->arguments.json)
        printf("the pace is now %s; shoal status shows it for each member\n", tool->arguments.pace);
    else if (!tool->arguments.wait && !tool->arguments.seconds)
        json_print(json_of_reply(&reply));
    return TOOL_OK;
}

enum exit_code tool_repair(struct tool *tool)
{
    struct shoal_request request = {.method = SHOAL_REPAIR};
    struct run run = {.tool = tool};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    enum exit_code code;
    int r;

    if (tool->arguments.pace) {
        code = set_pace(tool);
        if (code != TOOL_OK || (!tool->arguments.wait && !tool->arguments.seconds))
            return code;
    }
    if (tool_call(tool, &request, &reply) != TOOL_OK)
        return TOOL_ERROR;
    if (tool->arguments.lost && !tool->arguments.json)
        puts("the damaged keys of all members that answer are given up; each logs its count as "
             "damaged-keys-given-up");
    /* --lost applies only to the first request. */
    tool->arguments.options.set &= ~(uint32_t)SHOAL_OPTION_LOST;
    /* Only this node knows which members have got the request for a repair. */
    r = tool_depend_on(tool, reply.node,
                       "only that node can follow this repair, so run shoal repair again");
    if (r)
        return tool_refused(r);
    run.waiting = json_object();
    code = follow(&run);
    json_decref(run.members);
    json_decref(run.waiting);
    json_decref(run.told);
    return code;
}
