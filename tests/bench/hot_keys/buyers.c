/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes the orders of hot_keys.py through libshoal. `Orders` there describes the arguments. */
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_transaction.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { NODES = 1, CALLERS, SECONDS, BUCKET, PRODUCT, EVENTS, ARGUMENTS };

static void order(struct shoal *shoal, char **argv)
{
    static unsigned serial;
    char key[256];

    (void)snprintf(key, sizeof(key), "%s %u", argv[PRODUCT], serial++);

    const struct shoal_op ops[] = {
        {SHOAL_OP_PUT, SHOAL_IF_ABSENT, shoal_text("orders"), shoal_text(key), .value = {"x", 1}},
        {SHOAL_OP_ADD, SHOAL_ALWAYS, shoal_text(argv[BUCKET]), shoal_text(argv[PRODUCT]),
         .amount = -1, .has_min = true},
        {SHOAL_OP_PUT, SHOAL_ALWAYS, shoal_text("outbox"), shoal_text(key), .value = {"x", 1}}};
    const struct shoal_commit_request request = {.size = sizeof(request),
                                                 .ops = ops,
                                                 .op_count = argv[EVENTS][0] == '1' ? 3 : 2,
                                                 .op_size = sizeof(ops[0])};

    if (shoal_commit_submit(shoal, &request, NULL))
        errx(1, "libshoal has refused a commit");
}

static struct shoal *open_at_first(char *nodes)
{
    const char *first = nodes;
    struct shoal *shoal;

    nodes[strcspn(nodes, ",")] = '\0';
    if (shoal_open(&(struct shoal_config){.nodes = &first, .node_count = 1}, &shoal))
        errx(1, "cannot open a handle");
    return shoal;
}

int main(int argc, char **argv)
{
    struct shoal *shoal;
    struct shoal_reply reply = {0};
    unsigned done = 0, failed = 0;

    if (argc != ARGUMENTS)
        errx(1, "wrong arguments");
    shoal = open_at_first(argv[NODES]);

    const uint64_t begun_us = shoal_now_us();
    const uint64_t end_us = begun_us + strtoull(argv[SECONDS], NULL, 10) * 1000000;

    for (long i = strtol(argv[CALLERS], NULL, 10); i > 0; i--)
        order(shoal, argv);
    while (shoal_under_way(shoal) > 0 && shoal_step(shoal, -1) >= 0) {
        while (shoal_next(shoal, &reply)) {
            const bool sold_out = reply.failed && strcmp(reply.code, "conflict") == 0;

            done += !reply.failed;
            failed += reply.failed && !sold_out;
            if (!sold_out && shoal_now_us() < end_us)
                order(shoal, argv);
        }
    }
    printf("[%u, %u, %f]\n", done, failed, (double)(shoal_now_us() - begun_us) / 1e6);
    shoal_reply_fini(&reply);
    shoal_close(shoal);
    return 0;
}
