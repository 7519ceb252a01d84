/* SPDX-License-Identifier: Apache-2.0
 *
 * The findings on clients' connections: a port that is nearly full, and connections that were
 * refused. Each loop has a port with limits of its own, so the fullest one counts. */
#include "node/status/advice.h"
#include "node/status/status.h"

#include <inttypes.h>
#include <stdio.h>

/* A token is refused only when seven eighths of the port are taken, so this warns before that. */
static struct port_use if_crowded(uint64_t used, uint64_t max)
{
    return max > 0 && 4 * used >= 3 * max ? (struct port_use){used, max} : (struct port_use){0};
}

/* Connections that lack a required token do not count, because they are closed to make room. */
void connections_observe(const struct node *node, struct loop_status *status)
{
    const struct env *env = &node->env;
    const struct clients *clients = &node->clients;
    const uint64_t used =
        clients->connections.count - (clients->auth.count > 0 ? clients->tokenless.connections : 0);

    status->crowded_port = if_crowded(used, env->config.connections_max / env->config.loops);
    status->crowded_tls =
        if_crowded(MIN(used, (uint64_t)env->tls.encrypted), env->tls.encrypted_max);
    if (env->now_ms < clients->surplus.ms + FINDINGS_REFUSAL_MS)
        memcpy(status->refused_token, clients->surplus.token, sizeof(clients->surplus.token));
}

/* Names the limits that are near or were reached. A token's share can depend on either, so both are
 * named if its connections have closed since. */
static void describe_remedy(const struct node *node, const struct loop_status *sum,
                            char ret_text[static ADVICE_TEXT_SIZE])
{
    const struct node_config *config = &node->env.config;
    const bool port = sum->crowded_port.used > 0 || node->findings.driver.port_refused;
    const bool tls = sum->crowded_tls.used > 0 || node->findings.driver.tls_refused;

    if (tls && !port) {
        (void)snprintf(ret_text, ADVICE_TEXT_SIZE,
                       "Use fewer connections, or raise its memory_max and reload, because that "
                       "limits TLS connections");
        return;
    }
    (void)snprintf(
        ret_text, ADVICE_TEXT_SIZE,
        "Use fewer connections, or set its connections_max above %u and reload it with "
        "SIGHUP. Its limit of open files (ulimit -n, LimitNOFILE) must allow that many%s",
        config->connections_max,
        tls || (!port && node->env.tls.encrypted_max > 0) ? ", and for TLS so must its memory_max"
                                                          : "");
}

/* A token at its share raises no alarm, because the node still serves the other tokens. */
void connections_advise(const struct node *node, const struct loop_status *sum, struct buffer *list)
{
    const struct driver_findings *driver = &node->findings.driver;
    const struct port_use use = sum->crowded_port.used > 0 ? sum->crowded_port : sum->crowded_tls;
    struct advice_topic topic = {
        .level = VERDICT_ATTENTION, .about = "connections", .name = node->env.config.name};
    char remedy[ADVICE_TEXT_SIZE];

    describe_remedy(node, sum, remedy);
    if (driver->refusal[0]) {
        topic.level = VERDICT_ALARM;
        advice_add(list, topic, "%s is not ready: %s%s%s", topic.name, driver->refusal,
                   use.used > 0 ? ". " : "", use.used > 0 ? remedy : "");
    } else if (sum->refused_token[0]) {
        topic.token = bytes_of_string(sum->refused_token);
        advice_add(list, topic,
                   "%s has refused connections in the last seconds, because their token had its "
                   "share of a port. %s",
                   topic.name, remedy);
    } else if (driver->port_refused || driver->tls_refused) {
        advice_add(list, topic,
                   "%s has refused connections in the last seconds, because a port was full. %s",
                   topic.name, remedy);
    } else if (use.used > 0) {
        advice_add(list, topic,
                   "a port of %s has %" PRIu64 " of the %" PRIu64
                   " client connections that it accepts%s. %s",
                   topic.name, use.used, use.max,
                   node->clients.auth.count > 1 ? ", and one token gets at most seven eighths" : "",
                   remedy);
    }
}
