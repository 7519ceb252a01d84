/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes the requests of ../mixed_load.py through libshoal. That file describes the lines.
 *
 *     caller CLIENTS NODE... */
#include <assert.h>
#include <poll.h>
#include <shoal.h>
#include <shoal_register.h>
#include <shoal_scan.h>
#include <shoal_types.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { CLIENTS_MAX = 64, LINE_SIZE = 64, SCAN_LIMIT = 5 };

static struct shoal *clients[CLIENTS_MAX];

static struct shoal_options options_of(const char *level)
{
    if (strcmp(level, "default") == 0)
        return (struct shoal_options){0};
    return (struct shoal_options){.set = SHOAL_OPTION_CONSISTENCY,
                                  .consistency = strcmp(level, "one") == 0
                                                     ? SHOAL_CONSISTENCY_ONE
                                                     : SHOAL_CONSISTENCY_QUORUM};
}

static int submit(char *line)
{
    const uint64_t tag = strtoull(strsep(&line, " "), NULL, 10);
    struct shoal *shoal = clients[strtoul(strsep(&line, " "), NULL, 10)];
    const char *call = strsep(&line, " ");
    struct shoal_request request = {.method = SHOAL_GET, .tag = tag};

    request.options = options_of(strsep(&line, " "));
    request.bucket = shoal_text(strsep(&line, " "));
    request.key = shoal_text(strsep(&line, " "));
    if (strcmp(call, "add") == 0) {
        const struct shoal_change_request add = {.type = SHOAL_TYPE_COUNTER,
                                                 .bucket = request.bucket,
                                                 .key = request.key,
                                                 .amount = 1,
                                                 .tag = tag};

        return shoal_change_submit(shoal, &add, NULL);
    }
    if (strcmp(call, "register") == 0) {
        const struct shoal_register_request put = {.method = SHOAL_REGISTER_PUT,
                                                   .bucket = request.bucket,
                                                   .key = request.key,
                                                   .value = shoal_text("new"),
                                                   .tag = tag};

        return shoal_register_submit(shoal, &put, NULL);
    }
    if (strcmp(call, "scan") == 0) {
        const struct shoal_scan_request scan = {
            .bucket = request.bucket, .limit = SCAN_LIMIT, .tag = tag};

        return shoal_scan_submit(shoal, &scan, NULL);
    }
    if (strcmp(call, "put") == 0) {
        request.method = SHOAL_PUT;
        request.value = shoal_text("new");
    }
    return shoal_submit(shoal, &request, NULL);
}

static const char *outcome_of(const struct shoal_reply *reply)
{
    if (reply->failed)
        return reply->code;
    for (unsigned i = 0; i < reply->value_count; i++) {
        if (reply->values[i].size == 3 && memcmp(reply->values[i].data, "new", 3) == 0)
            return "ok";
    }
    return reply->method == SHOAL_GET ? "stale" : "ok";
}

static void step(struct shoal *shoal)
{
    if (shoal_step(shoal, 0))
        abort();
    for (struct shoal_reply reply; shoal_next(shoal, &reply); shoal_reply_fini(&reply))
        printf("%llu %s\n", (unsigned long long)reply.tag, outcome_of(&reply));
    (void)fflush(stdout);
}

int main(int count, char **arguments)
{
    const unsigned total = (unsigned)strtoul(arguments[1], NULL, 10);
    const struct shoal_config config = {.nodes = (const char *const *)&arguments[2],
                                        .node_count = (unsigned)count - 2};
    struct pollfd watched[CLIENTS_MAX + 1];

    assert(total <= CLIENTS_MAX);
    for (unsigned i = 0; i < total; i++) {
        if (shoal_open(&config, &clients[i]))
            abort();
        watched[i] = (struct pollfd){.fd = shoal_fd(clients[i]), .events = POLLIN};
    }
    watched[total] = (struct pollfd){.fd = STDIN_FILENO, .events = POLLIN};
    for (;;) {
        char line[LINE_SIZE + 1] = "";
        unsigned wait_ms = 1000;

        for (unsigned i = 0; i < total; i++)
            if ((unsigned)shoal_wait_ms(clients[i]) < wait_ms)
                wait_ms = (unsigned)shoal_wait_ms(clients[i]);
        (void)poll(watched, total + 1, (int)wait_ms);
        if (watched[total].revents && read(STDIN_FILENO, line, LINE_SIZE) != LINE_SIZE)
            break;
        if (line[0] && submit(line))
            abort();
        for (unsigned i = 0; i < total; i++) {
            if (watched[i].revents || shoal_wait_ms(clients[i]) == 0 ||
                (line[0] && shoal_under_way(clients[i]) > 0))
                step(clients[i]);
        }
    }
    for (unsigned i = 0; i < total; i++)
        shoal_close(clients[i]);
    return 0;
}
