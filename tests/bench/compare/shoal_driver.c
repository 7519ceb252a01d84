/* SPDX-License-Identifier: Apache-2.0
 *
 * Drives Shoal through libshoal, which sends each request to an owner of its key. An update is a
 * put with `lww`, because YCSB's updates replace a value without having read it, as SET does. A
 * conditional write is a put of a register with `if_match`. */
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "tests/bench/compare/load.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>

static struct shoal *shoal;
static int32_t read_quorum;

static void check(int outcome)
{
    if (outcome != 0)
        errx(EXIT_FAILURE, "libshoal: %s", shoal_outcome_text(outcome));
}

static void open_nodes(char **ports, unsigned count)
{
    char addresses[SHOAL_NODES_MAX][SHOAL_NODE_SIZE];
    const char *nodes[SHOAL_NODES_MAX];

    if (count == 0 || count > CLIENTS)
        errx(EXIT_FAILURE, "give the ports of 1 to %d nodes", CLIENTS);
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(addresses[i], sizeof(addresses[i]), "127.0.0.1:%s", ports[i]);
        nodes[i] = addresses[i];
    }
    check(shoal_open(
        &(struct shoal_config){.nodes = nodes, .node_count = count, .connections = CLIENTS / count},
        &shoal));
}

static void open_quorum(char **ports, unsigned count)
{
    read_quorum = SHOAL_QUORUM;
    open_nodes(ports, count);
}

static void open_one(char **ports, unsigned count)
{
    read_quorum = SHOAL_ONE;
    open_nodes(ports, count);
}

static void send_conditional(unsigned client, const struct operation *operation)
{
    const struct shoal_register_request request = {.method = SHOAL_REGISTER_PUT,
                                                   .bucket = shoal_text("ycsb"),
                                                   .key = shoal_view(operation->key, KEY_SIZE),
                                                   .value =
                                                       shoal_view(operation->value, VALUE_SIZE),
                                                   .options = {.condition = SHOAL_IF_MATCH,
                                                               .version = operation->version,
                                                               .timeout_ms = SILENCE_MS},
                                                   .tag = client};

    check(shoal_register_submit(shoal, &request, NULL));
}

static void send_shoal(unsigned client, const struct operation *operation)
{
    struct shoal_request request = {.method = SHOAL_GET,
                                    .bucket = shoal_text("ycsb"),
                                    .key = shoal_view(operation->key, KEY_SIZE),
                                    .options = {.set = SHOAL_OPTION_LWW | SHOAL_OPTION_TIMEOUT_MS,
                                                .lww = true,
                                                .r = read_quorum,
                                                .timeout_ms = SILENCE_MS},
                                    .tag = client};

    if (operation->kind == OPERATION_CONDITIONAL) {
        send_conditional(client, operation);
        return;
    }
    if (operation->kind == OPERATION_UPDATE) {
        request.method = SHOAL_PUT;
        request.value = shoal_view(operation->value, VALUE_SIZE);
    } else {
        request.options.set |= SHOAL_OPTION_R;
    }
    check(shoal_submit(shoal, &request, NULL));
}

static void wait_shoal(void)
{
    struct shoal_reply reply;

    check(shoal_step(shoal, -1));
    while (shoal_next(shoal, &reply)) {
        if (reply.failed)
            errx(EXIT_FAILURE, "a request failed: %s: %s", reply.code, reply.message);
        if (reply.method == SHOAL_GET &&
            (reply.value_count != 1 || reply.values[0].size != VALUE_SIZE))
            errx(EXIT_FAILURE, "a get did not find one whole value");
        load_answered((unsigned)reply.tag,
                      reply.method == SHOAL_REGISTER_PUT ? shoal_register_of(&reply).version : 0);
        shoal_reply_fini(&reply);
    }
}

const struct driver shoal_quorum_driver = {open_quorum, send_shoal, wait_shoal};
const struct driver shoal_one_driver = {open_one, send_shoal, wait_shoal};
