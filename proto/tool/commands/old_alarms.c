/* SPDX-License-Identifier: Apache-2.0
 *
 * A node before 0.9 gives no advice on these problems, and only reports their figures. The tool
 * names them for such a node, so that its verdict does not lack a reason during an upgrade. Add no
 * rule here: later nodes judge everything themselves (node/status/advice.h). */
#include "proto/tool/cli/tool.h"

static void print_alarm(const char *problem, const char *detail)
{
    printf("  ALARM          %s%s\n", problem, detail);
}

static void print_cause(const json_t *map, const char *key, const char *problem)
{
    if (json_get_string(map, key)[0])
        print_alarm(problem, json_get_string(map, key));
}

/* Prints the problems that make a node unfit. From 0.8 on, the node's own advice names them. */
static void print_ailments(const json_t *status)
{
    if (json_get_bool(status, "alone"))
        print_alarm("no machine of the others answers: probably this node is cut off", "");
    if (json_get_bool(status, "disk_failed"))
        print_alarm("the disk failed: this node takes no writes until it works again", "");
    if (json_get_bool(status, "disk_full"))
        print_alarm("the disk is nearly full: this node forwards puts; make room", "");
}

void tool_print_old_alarms(const json_t *status)
{
    const json_t *tls = json_object_get(status, "tls");

    if (json_get_number(status, "partitions_below_quorum"))
        print_alarm("some partitions have good copies on less than a quorum of owners", "");
    if (!json_get_string(status, "unfit")[0])
        print_ailments(status);
    print_cause(status, "tokens_error", "revoked tokens still work: ");
    print_cause(status, "settings_error", "the configuration file cannot be used: ");
    print_cause(status, "read_only", "this node is read-only, because ");
    print_cause(tls, "refusal", "not ready, because TLS handshakes fail: ");
    print_cause(tls, "error", "the certificate's files cannot be used: ");
    if (json_get_number(status, "unreadable_keys") || json_get_number(status, "corrupt_bytes"))
        print_alarm("the store has unreadable keys or corrupt bytes", "");
    if (json_get_bool(status, "insecure"))
        puts("  insecure       no cluster key: anyone who reaches the node ports can join");
    JSON_EACH (member, json_object_get(status, "members")) {
        if (json_get_bool(member, "clock_differs") && json_has_string(member, "state", "alive"))
            print_alarm("check NTP: this node's clock differs from that of ",
                        json_get_string(member, "name"));
    }
}
