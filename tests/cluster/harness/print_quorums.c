/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints what a node's own code makes of the quorums of requests, for test_handle_levels.py.
 *
 * Each line of the input has the number of replicas, 1 if the cluster has several regions, the
 * level in the bucket's settings or `none`, and a request in hexadecimal. The output has a line for
 * each: `refused`, or what the get or put demands. */
#include "node/env/quorums.h"
#include "proto/wire/rpc_options.h"

#include <stdio.h>
#include <stdlib.h>

#include <sodium.h>

enum { REQUEST_SIZE_MAX = 256 };

static void print_request(struct bytes message, unsigned n, bool has_regions, const char *level)
{
    struct rpc_options of_bucket = {0}, *options;
    struct rpc_request request;
    struct rpc_refusal refusal;
    int32_t count, nodes, owners;

    if (rpc_request_decode(message, &request, &refusal) != 0) {
        puts("refused");
        return;
    }
    options = &request.options;
    if (consistency_parse(bytes_of_string(level), &of_bucket.consistency))
        of_bucket.set = RPC_OPTION_CONSISTENCY;
    quorums_take_defaults(options, &(struct node_config){0}, &of_bucket, 0);
    if (options->n != 0)
        n = MIN(n, (unsigned)rpc_quorum_of(options->n, n));
    if (options->consistency != CONSISTENCY_NONE)
        quorums_expand_level(options, n, has_regions);
    count = request.method == RPC_GET ? options->r : options->w;
    owners = rpc_quorum_of(request.method == RPC_GET ? options->pr : options->pw, n);
    /* Each owner counts as a node too, so a quorum below the owners demands nothing of its own. */
    nodes = MAX(rpc_quorum_of(count, n), owners);
    if (nodes > (int32_t)n) {
        puts("refused");
        return;
    }
    printf("%d nodes, %d owners, %s\n", nodes, owners,
           has_regions && rpc_quorum_is_wide(count) ? rpc_quorum_word(count) : "local");
}

int main(void)
{
    char replicas[8], regions[8], level[16], hex[2 * REQUEST_SIZE_MAX + 1];
    uint8_t message[REQUEST_SIZE_MAX];
    size_t size;

    while (scanf("%7s %7s %15s %512s", replicas, regions, level, hex) == 4) {
        if (sodium_hex2bin(message, sizeof(message), hex, strlen(hex), NULL, &size, NULL) != 0)
            return EXIT_FAILURE;
        print_request(bytes_of(message, size), (unsigned)strtoul(replicas, NULL, 10),
                      regions[0] == '1', level);
    }
    return EXIT_SUCCESS;
}
