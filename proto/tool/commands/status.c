/* SPDX-License-Identifier: Apache-2.0
 *
 * status and health. */
#include "proto/tool/backup/report.h"
#include "proto/tool/cli/progress.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/terminal.h"
#include "proto/tool/members/change_view.h"
#include "proto/tool/members/region_view.h"

enum { HEALTH_TIMEOUT_MS = 1000, HEALTH_PAUSE_MS = 100, WATCH_MS = 1000, WEIGHT_DEFAULT = 100 };
enum { FRESH_MS = 1000, RENEW_MS = 50, RENEW_TRIES = 6 };

static void print_damaged_keys(const json_t *status)
{
    const json_t *keys = json_object_get(status, "damaged_keys");
    const long long more =
        json_get_number(status, "unreadable_keys") - (long long)json_array_size(keys);

    JSON_EACH (key, keys) {
        printf("  %-14s", "damaged key");
        tool_print_name(json_get_string(key, "bucket"));
        tool_print_name(json_get_string(key, "key"));
        puts(json_is_true(json_object_get(key, "register")) ? " (register)" : "");
    }
    if (keys && more > 0) {
        printf("  damaged keys   %lld without a name here; where names were destroyed, a partition "
               "may count as one\n",
               more);
    }
}

static void print_tls(const json_t *tls)
{
    if (!tls || json_has_string(tls, "mode", "off"))
        return;
    printf("  TLS            %s: %lld connections, and %lld plain ones; the certificate has %lld "
           "days left\n",
           json_get_string(tls, "mode"), json_get_number(tls, "connections"),
           json_get_number(tls, "plain_connections"), json_get_number(tls, "days_left"));
}

static void print_conditions(const json_t *status)
{
    const char *catching_up = json_get_string(status, "catching_up");
    const char *waiting_for = json_get_string(status, "waiting_for");
    const json_t *refused = json_object_get(status, "refused");

    if (waiting_for[0]) {
        printf("  %-14s %s\n",
               json_has_string(status, "state", "joining") ? "not serving" : "waiting for",
               waiting_for);
    }
    if (json_is_object(refused)) {
        printf("  refused        %s, %lld s ago: %s\n", json_get_string(refused, "address"),
               json_get_number(refused, "ago_ms") / 1000, json_get_string(refused, "reason"));
    }
    if (catching_up[0])
        printf("  catching up    %s\n", catching_up);
    else if (json_get_bool(status, "building_indexes"))
        puts("  catching up    it builds sorted indexes for scans");
    if (json_get_number(status, "register_partitions_waiting")) {
        printf("  registers      %lld partitions do not vote yet: %s\n",
               json_get_number(status, "register_partitions_waiting"),
               json_get_string(status, "registers_wait"));
    }
    if (json_get_number(status, "partitions_degraded"))
        printf("  degraded       %lld partitions have an owner that is unreachable or behind\n",
               json_get_number(status, "partitions_degraded"));
    tool_print_settings("  needs restart  for ", json_object_get(status, "needs_restart"), "\n");
    print_damaged_keys(status);
    print_tls(json_object_get(status, "tls"));
}

void tool_write_word(FILE *file, const char *word)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.:/=-";

    if (!word[strspn(word, plain)]) {
        (void)fputs(word, file);
        return;
    }
    (void)fputc('\'', file);
    for (; *word; word++)
        (void)(*word == '\'' ? fputs("'\\''", file) : fputc(*word, file));
    (void)fputc('\'', file);
}

static void write_flag(FILE *file, const char *flag, const char *value)
{
    if (!value || !*value)
        return;
    (void)fprintf(file, " %s ", flag);
    tool_write_word(file, value);
}

static void write_connection_flags(FILE *file, const struct arguments *arguments)
{
    for (unsigned i = 0; !arguments->nodes_from_variable && i < arguments->node_count; i++)
        write_flag(file, "--node", arguments->nodes[i]);
    write_flag(file, "--token-file", arguments->token_file);
    if (!arguments->tls)
        return;
    (void)fputs(" --tls", file);
    write_flag(file, "--ca-file", arguments->tls_settings.ca_file);
    write_flag(file, "--certificate-file", arguments->tls_settings.certificate_file);
    write_flag(file, "--key-file", arguments->tls_settings.key_file);
    write_flag(file, "--server-name", arguments->tls_settings.server_name);
}

void tool_print_command(const struct arguments *arguments, const char *command)
{
    const char *names = strstr(command, " -- "); /* No flag may follow this. */
    const size_t size = names ? (size_t)(names - command) : strlen(command);

    printf("shoal %.*s", (int)size, command);
    write_connection_flags(stdout, arguments);
    printf("%s", command + size);
}

void tool_write_command(FILE *file, const struct arguments *arguments, const char *command,
                        const char *const *names, unsigned count)
{
    bool needs_dashes = arguments->has_dashes;

    (void)fprintf(file, "shoal %s", command);
    write_connection_flags(file, arguments);
    for (unsigned i = 0; i < count; i++)
        needs_dashes |= names[i][0] == '-';
    (void)fputs(needs_dashes ? " --" : "", file);
    for (unsigned i = 0; i < count; i++) {
        (void)fputc(' ', file);
        tool_write_word(file, names[i]);
    }
}

void tool_print_labelled(const char *label, const char *text)
{
    enum { INDENT = 16, COLUMNS_MAX = 100 };
    const size_t columns = terminal_is(stdout) ? MIN(terminal_columns(), COLUMNS_MAX) : SIZE_MAX;
    size_t column = INDENT;

    printf("  %-14s", label);
    while (*text) {
        const size_t size = strcspn(text, " ");

        if (column > INDENT && column + 1 + size >= columns) {
            printf("\n%*s", INDENT, "");
            column = INDENT;
        }
        printf(" %.*s", (int)size, text);
        column += 1 + size;
        text += size + (text[size] == ' ');
    }
}

/* A command is never wrapped, so that it can be pasted. */
static void print_advice(const struct tool *tool, const json_t *status)
{
    const char *absence = json_get_string(json_object_get(status, "verdict"), "absence");

    if (absence[0]) {
        tool_print_labelled("ALARM", absence);
        (void)putchar('\n');
    }
    JSON_EACH (each, json_object_get(status, "advice")) {
        const char *command = json_get_string(each, "command");
        /* What the cluster will do by itself is labelled as an outlook, because it asks nothing of
         * the operator. */
        const char *label = json_has_string(each, "about", "give_up") ? "outlook" : "advice";

        if (json_get_bool(each, "in_absence"))
            continue;
        tool_print_labelled(json_get_bool(each, "alarm") ? "ALARM" : label,
                            json_get_string(each, "text"));
        if (command[0]) {
            printf(":%s", terminal_is(stdout) ? "\n                 " : " ");
            tool_print_command(&tool->arguments, command);
        }
        (void)putchar('\n');
    }
}

static void begin_note(unsigned *count, const char *text)
{
    printf("%s%s", (*count)++ ? "; " : "  ", text);
}

static void print_member_notes(const json_t *member)
{
    unsigned count = 0;

    if (json_get_bool(member, "stray"))
        begin_note(&count, json_get_bool(member, "joining") ? "joining" : "stray");
    else if (json_get_bool(member, "routed_around"))
        begin_note(&count, "routed around");
    if (json_get_number(member, "weight") != WEIGHT_DEFAULT) {
        begin_note(&count, "weight");
        printf(" %lld", json_get_number(member, "weight"));
    }
    if (json_get_bool(member, "catching_up"))
        begin_note(&count, "catching up");
    JSON_EACH (reason, json_object_get(member, "unfit")) {
        begin_note(&count, "unfit: ");
        printf("%s", json_is_string(reason) ? json_string_value(reason) : "");
    }
}

/* The ids of the cluster keys matter only while a key is being replaced. */
static bool has_several_keys(const json_t *members)
{
    const json_t *seen = NULL;

    JSON_EACH (member, members) {
        JSON_EACH (key, json_object_get(member, "keys")) {
            if (seen && !json_equal(seen, key))
                return true;
            seen = key;
        }
    }
    return false;
}

#define BELOW_THE_ROW "\n      "

static void print_member_details(const json_t *member, bool keys)
{
    JSON_EACH (each, json_object_get(member, "differs"))
        printf("%s %s", each_at ? "," : BELOW_THE_ROW "differs in", json_string_value(each));
    JSON_EACH (each, keys ? json_object_get(member, "keys") : NULL) {
        printf("%s%08llx", each_at ? "," : BELOW_THE_ROW "ids of its cluster keys: ",
               (unsigned long long)json_integer_value(each));
    }
    if (json_get_string(member, "node_address")[0] &&
        (json_get_bool(member, "stray") || json_get_bool(member, "routed_around")))
        printf(BELOW_THE_ROW "node address: %s", json_get_string(member, "node_address"));
    if (json_get_string(member, "refusal")[0])
        printf(BELOW_THE_ROW "no link: %s", json_get_string(member, "refusal"));
}

/* Gossip's word `left` sounds as if the node were no longer a member. */
const char *tool_member_state(const json_t *member)
{
    return json_has_string(member, "state", "left") ? "stopped" : json_get_string(member, "state");
}

/* Gossip remembers a replaced node for a while, and its successor often has the same name. */
static bool is_replaced(const json_t *member, const json_t *members)
{
    const bool gone =
        json_has_string(member, "state", "removed")
            ? json_get_bool(member, "routed_around")
            : json_has_string(member, "state", "dead") || json_has_string(member, "state", "left");

    if (!gone || tool_owns_data(member))
        return false;
    JSON_EACH (other, members) {
        if (tool_owns_data(other) &&
            json_has_string(other, "name", json_get_string(member, "name")))
            return true;
    }
    return false;
}

static void print_member(const json_t *member, bool regions, bool keys)
{
    const json_int_t latency_us = json_get_number(member, "latency_us");

    printf("  %-12s ", json_get_string(member, "name"));
    region_print_cell(regions, member);
    printf("%-8s %-8s %-22s ", json_get_string(member, "zone"), tool_member_state(member),
           json_get_string(member, "address"));
    if (latency_us > 0 &&
        (json_has_string(member, "state", "alive") || json_has_string(member, "state", "suspect")))
        printf("%7.1f ms", (double)latency_us / 1000);
    else
        printf("%10s", "");
    printf("  %-7s", json_get_string(member, "version"));
    print_member_notes(member);
    print_member_details(member, keys);
    (void)fputc('\n', stdout);
}

static void print_forecast(const char *label, const char *subject, long long left_ms)
{
    char left[DURATION_SIZE];

    if (left_ms > 1) {
        printf("  %-14s at this rate of new keys, %s lasts %s while purging waits\n", label,
               subject, tool_duration(left_ms, left));
    }
}

static void print_purge(const json_t *purge)
{
    const char *member = json_get_string(purge, "waits_for");
    char waited[DURATION_SIZE];

    if (json_get_number(purge, "waiting") == 0)
        return;
    printf("  to be purged   %lld deleted or expired keys, for %s%s%s\n",
           json_get_number(purge, "waiting"),
           tool_duration(json_get_number(purge, "waiting_ms"), waited),
           member[0] ? "; waits for " : "", member);
    print_forecast("memory", "memory", json_get_number(purge, "memory_left_ms"));
    print_forecast("disk", "the disk", json_get_number(purge, "disk_left_ms"));
}

static void print_sizes(const json_t *status)
{
    const long long plain = json_get_number(status, "uncompressed_bytes");
    const long long stored = json_get_number(status, "bytes");
    char size[SIZE_TEXT_SIZE], log_size[SIZE_TEXT_SIZE];

    printf("  keys           %lld on this node (%s live, in a log of %s)\n",
           json_get_number(status, "keys"), size_text((uint64_t)stored, size),
           size_text((uint64_t)json_get_number(status, "log_bytes"), log_size));
    if (plain > stored) {
        printf("  compressed     to %.2f of %s\n", (double)stored / (double)plain,
               size_text((uint64_t)plain, size));
    }
}

/* Returns the number of replicas in all regions together. */
static long long most_owners(const json_t *status)
{
    long long sum = 0;

    JSON_EACH (region, json_object_get(status, "regions"))
        sum += json_get_number(region, "copies");
    return sum;
}

static void print_layout(const json_t *status, bool verbose)
{
    const json_t *layout = json_object_get(status, "layout");

    printf("  ring           %lld partitions, up to %lld replicas of each key\n",
           json_get_number(layout, "partitions"), most_owners(status));
    if (verbose) {
        printf("  layout         version %lld, digest %s\n", json_get_number(layout, "version"),
               json_get_string(layout, "digest"));
    }
}

static void print_repairs(const json_t *repairs)
{
    const json_t *left_out = json_object_get(repairs, "left_out");

    if (!repairs)
        return;
    puts("\n  repairs in the whole cluster, since each node's start");
    printf("  hinted handoff %lld delivered, %lld waiting\n",
           json_get_number(repairs, "hints_delivered"), json_get_number(repairs, "hints_pending"));
    printf("  read repair    %lld sent\n", json_get_number(repairs, "read_repairs"));
    printf("  anti-entropy   %lld fetched\n", json_get_number(repairs, "records_fetched"));
    JSON_EACH (member, left_out) {
        printf("%s%s (%s)", member_at ? ", " : "  not counted    ", json_get_string(member, "name"),
               json_get_string(member, "reason"));
    }
    if (json_array_size(left_out) > 0)
        (void)putchar('\n');
}

static bool is_away(const json_t *member)
{
    return tool_owns_data(member) &&
           (!json_has_string(member, "state", "alive") || json_get_bool(member, "routed_around"));
}

/* The tables of a large cluster push the verdict off a terminal's screen. The advice is not
 * repeated with it, because that can have lines for every member too. */
static void repeat_verdict(const json_t *verdict, const json_t *members)
{
    enum { MANY_MEMBERS = 10 };
    unsigned away = 0;

    if (!verdict || !terminal_is(stdout) || json_array_size(members) < MANY_MEMBERS)
        return;
    printf("\n%s. %s", json_get_string(verdict, "title"), json_get_string(verdict, "text"));
    JSON_EACH (member, members) {
        if (is_away(member))
            printf("%s%s", away++ ? ", " : "\nAway: ", json_get_string(member, "name"));
    }
    (void)putchar('\n');
}

static void print_status(const struct tool *tool, const json_t *status)
{
    const json_t *layout = json_object_get(status, "layout");
    json_auto_t *members = region_sorted(json_object_get(status, "members"));
    const bool regions = region_is_shown(members);
    const json_t *verdict = json_object_get(status, "verdict");
    char uptime[DURATION_SIZE];

    if (verdict)
        printf("%s. %s\n\n", json_get_string(verdict, "title"), json_get_string(verdict, "text"));
    printf("%s of cluster %s", json_get_string(status, "node"), json_get_string(status, "cluster"));
    if (regions)
        printf(", in region %s", json_get_string(status, "region"));
    if (json_get_string(status, "zone")[0])
        printf(", in zone %s", json_get_string(status, "zone"));
    printf(": %s, version %s, up %s", json_get_string(status, "state"),
           json_get_string(status, "version"),
           tool_duration(json_get_number(status, "uptime_ms"), uptime));
    if (json_get_string(status, "commit")[0])
        printf("\n  commit         %s", json_get_string(status, "commit"));
    (void)putchar('\n');
    print_sizes(status);
    /* A removed node's view of the cluster is outdated, so it is not shown. */
    if (json_has_string(status, "state", "removed")) {
        printf("  %s\n", json_get_string(status, "waiting_for"));
        return;
    }
    print_purge(json_object_get(status, "purge"));
    printf("  hints pending  %lld on this node\n", json_get_number(status, "hints_pending"));
    if (json_is_object(layout))
        print_layout(status, tool->arguments.verbose);
    region_print_status(status);
    change_print_status(status, members, tool->arguments.verbose);
    print_advice(tool, status);
    print_conditions(status);
    if (json_is_object(layout))
        print_repairs(json_object_get(status, "repairs"));
    printf("\n  %-12s ", "member");
    region_print_cell(regions, NULL);
    printf("%-8s %-8s %-22s %10s  version\n", "zone", "state", "clients", "answers in");
    JSON_EACH (member, members) {
        if (tool->arguments.verbose || !is_replaced(member, members))
            print_member(member, regions, has_several_keys(members));
    }
    if (json_is_object(layout) && json_object_get(status, "partitions_degraded") &&
        !json_has_string(status, "state", "joining"))
        tool_print_replicas(members);
    repeat_verdict(verdict, members);
}

/* Returns the status of this node, or a map with `error`. Returns NULL if the request could not be
 * made. */
static json_t *ask_status(const struct tool *tool, const char *node)
{
    const struct shoal_options *given = &tool->arguments.options;
    struct shoal_request request = {
        .method = SHOAL_STATUS,
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS,
                    .timeout_ms = given->timeout_ms ? given->timeout_ms : HEALTH_TIMEOUT_MS}};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    struct shoal *shoal;
    json_t *status = NULL;

    if (tool_open_node(tool, node, &shoal))
        return NULL;
    if (shoal_call(shoal, &request, &reply) == 0)
        status = json_of_reply(&reply);
    shoal_close(shoal);
    return status;
}

/* If `status` comes from a removed node, which cannot show its cluster, this replaces it with that
 * of another named node. It takes over the reference to `status`. */
static json_t *prefer_member(const struct tool *tool, json_t *status)
{
    for (unsigned i = 0;
         json_has_string(status, "state", "removed") && i < tool->arguments.node_count; i++) {
        json_auto_t *other = ask_status(tool, tool->arguments.nodes[i]);

        if (json_equal(json_object_get(other, "cluster_id"),
                       json_object_get(status, "cluster_id"))) {
            json_decref(status);
            status = json_incref(other);
        }
    }
    return status;
}

/* An idle node hears from the others only every few seconds, but a request for its status makes it
 * ask them. So if the sums of repairs are old, this asks the same node again a moment later. */
static json_t *ask_fresh_status(struct tool *tool)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    json_t *status;

    if (tool_call(tool, &(struct shoal_request){.method = SHOAL_STATUS}, &reply) != TOOL_OK)
        return NULL;
    status = json_of_reply(&reply);
    for (unsigned i = 0; i < RENEW_TRIES &&
                         json_get_number(json_object_get(status, "repairs"), "age_ms") > FRESH_MS;
         i++) {
        /* Nothing is under way, so the step only waits. */
        json_auto_t *newer =
            shoal_step(tool->shoal, RENEW_MS) ? NULL : ask_status(tool, reply.node);

        if (!json_equal(json_object_get(newer, "id"), json_object_get(status, "id")))
            break;
        json_decref(status);
        status = json_incref(newer);
    }
    return status;
}

static enum exit_code show_status(struct tool *tool)
{
    json_auto_t *status = prefer_member(tool, ask_fresh_status(tool));

    if (!status)
        return TOOL_ERROR;
    if (tool->arguments.json) {
        /* These are for `doctor`, and their texts would mislead a script that looks for a word. */
        (void)json_object_del(status, "checks");
        json_print(json_incref(status));
    } else {
        if (tool->arguments.watch)
            terminal_new_page();
        print_status(tool, status);
    }
    return TOOL_OK;
}

/* An error does not end the watch, because a node that does not answer may be restarting. */
static enum exit_code watch_status(struct tool *tool)
{
    const uint64_t end_us = shoal_now_us() + tool->arguments.seconds * 1000000;

    for (;;) {
        const enum exit_code code = show_status(tool);
        const uint64_t next_us = shoal_now_us() + WATCH_MS * UINT64_C(1000);

        if (fflush(stdout) != 0 || ferror(stdout) || (tool->arguments.seconds && next_us > end_us))
            return code;
        while (shoal_now_us() < next_us) {
            const int r = shoal_step(tool->shoal, HEALTH_PAUSE_MS);

            if (r)
                return tool_refused(r);
        }
    }
}

static enum exit_code wait_for_change(struct tool *tool)
{
    json_auto_t *result = json_object(), *status = NULL;
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    if (tool_call(tool, &(struct shoal_request){.method = SHOAL_STATUS}, &reply) != TOOL_OK)
        return TOOL_ERROR;
    status = json_of_packed(reply.result);
    if (!json_object_get(status, "epoch"))
        return tool_complain("%s runs a version that cannot change members", reply.node);
    return tool_wait_for_change(tool, reply.node, CHANGE_COMPLETE, result, NULL);
}

enum exit_code tool_status(struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;

    if (arguments->watch)
        return watch_status(tool);
    return arguments->wait || arguments->seconds ? wait_for_change(tool) : show_status(tool);
}

json_t *tool_ask_health(const struct tool *tool, const char *node, bool *ret_serving)
{
    json_auto_t *status = ask_status(tool, node);
    json_t *json = json_object(), *error = json_object_get(status, "error");
    json_t *tls = json_object_get(status, "tls");

    *ret_serving = json_has_string(status, "state", "serving") &&
                   !json_get_string(status, "waiting_for")[0] &&
                   !json_get_bool(status, "disk_failed") && !json_get_string(tls, "refusal")[0] &&
                   !json_get_bool(status, "building_indexes");
    (void)json_object_set_new(json, "node", json_text(bytes_of_string(node)));
    if (error) {
        (void)json_object_set(json, "error", error);
    } else if (status) {
        (void)json_object_set(json, "name", json_object_get(status, "node"));
        (void)json_object_set(json, "state", json_object_get(status, "state"));
        (void)json_object_set(json, "waiting_for", json_object_get(status, "waiting_for"));
        (void)json_object_set(json, "disk_failed", json_object_get(status, "disk_failed"));
        if (json_get_string(status, "unfit")[0])
            (void)json_object_set(json, "unfit", json_object_get(status, "unfit"));
        if (json_get_string(tls, "refusal")[0])
            (void)json_object_set(json, "tls_refusal", json_object_get(tls, "refusal"));
        (void)json_object_set_new(json, "building_indexes",
                                  json_boolean(json_get_bool(status, "building_indexes")));
    }
    return json;
}

static void print_health(const json_t *health)
{
    JSON_EACH (node, health) {
        const json_t *error = json_object_get(node, "error");

        printf("%-22s %-12s %s", json_get_string(node, "node"), json_get_string(node, "name"),
               error ? json_get_string(error, "message") : json_get_string(node, "state"));
        if (json_get_string(node, "waiting_for")[0])
            printf(": %s", json_get_string(node, "waiting_for"));
        if (json_get_bool(node, "disk_failed"))
            printf(", but its disk failed");
        else if (json_get_string(node, "unfit")[0] && !json_get_string(node, "waiting_for")[0])
            printf(", but is unfit: %s", json_get_string(node, "unfit"));
        else if (json_get_bool(node, "building_indexes") &&
                 !json_get_string(node, "waiting_for")[0])
            printf(", but still builds sorted indexes for scans");
        if (json_get_string(node, "tls_refusal")[0])
            printf(", but TLS handshakes fail: %s", json_get_string(node, "tls_refusal"));
        (void)fputc('\n', stdout);
    }
}

static json_t *ask_all(const struct tool *tool, bool *ret_serving)
{
    json_t *health = json_array();

    *ret_serving = true;
    for (unsigned i = 0; i < tool->arguments.node_count; i++) {
        bool serving;

        (void)json_array_append_new(health,
                                    tool_ask_health(tool, tool->arguments.nodes[i], &serving));
        *ret_serving = *ret_serving && serving;
    }
    return health;
}

enum exit_code tool_health(struct tool *tool)
{
    const uint64_t end_us = shoal_now_us() + tool->arguments.seconds * 1000000;
    bool serving;
    json_auto_t *health = ask_all(tool, &serving);

    while (!serving && shoal_now_us() < end_us) {
        /* Nothing is under way, so this only waits. */
        if (shoal_step(tool->shoal, HEALTH_PAUSE_MS))
            break;
        json_decref(health);
        health = ask_all(tool, &serving);
    }
    if (tool->arguments.json)
        json_print(json_incref(health));
    else
        print_health(health);
    return serving ? TOOL_OK : TOOL_ERROR;
}
