/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes calls through libshoal. ../calling.py describes the lines.
 *
 *     caller CLIENTS NODE... */
#include <assert.h>
#include <dlfcn.h>
#include <poll.h>
#include <shoal.h>
#include <shoal_batch.h>
#include <shoal_register.h>
#include <shoal_scan.h>
#include <shoal_types.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { CLIENTS_MAX = 64, LINE_SIZE = 64, SCAN_LIMIT = 5, VALUE_SIZE = 1 << 16 };
enum { BATCH_SIZE = 10, IMPORT_SIZE = 1000 };

static struct shoal *clients[CLIENTS_MAX];
static char value[VALUE_SIZE] = "new";

/* The calls under way, by the remainder of their number. Each key of a batch has its own reply. */
static struct call {
    unsigned replies_left;
    char failure[SHOAL_CODE_SIZE];
} calls[SHOAL_REQUESTS_MAX];

static uint32_t take_number(char **line)
{
    return (uint32_t)strtoul(strsep(line, " "), NULL, 10);
}

static void set_level(struct shoal_options *options, const char *level)
{
    if (strcmp(level, "default") == 0)
        return;
    options->set |= SHOAL_OPTION_CONSISTENCY;
    options->consistency = strcmp(level, "one") == 0   ? SHOAL_CONSISTENCY_ONE
                           : strcmp(level, "all") == 0 ? SHOAL_CONSISTENCY_ALL
                                                       : SHOAL_CONSISTENCY_QUORUM;
}

/* Reads the rest of a line, from its level on, as a put. */
static struct shoal_request parse(char *line)
{
    struct shoal_request request = {.method = SHOAL_PUT};
    struct shoal_options *options = &request.options;

    set_level(options, strsep(&line, " "));
    request.bucket = shoal_text(strsep(&line, " "));
    request.key = shoal_text(strsep(&line, " "));
    options->timeout_ms = take_number(&line);
    options->dw = (int32_t)take_number(&line);
    options->set |= (options->timeout_ms ? SHOAL_OPTION_TIMEOUT_MS : 0);
    options->set |= (options->dw ? SHOAL_OPTION_DW : 0);
    request.value = shoal_view(value, take_number(&line));
    assert(request.value.size <= VALUE_SIZE);
    return request;
}

static int submit_batch(struct shoal *shoal, struct shoal_request request, unsigned count)
{
    const char *stem = request.key.data;
    int outcome = 0;

    calls[request.tag % SHOAL_REQUESTS_MAX].replies_left = count;
    for (unsigned i = 0; i < count && outcome == 0; i++) {
        char key[LINE_SIZE];

        (void)snprintf(key, sizeof(key), "%s%u", stem, i);
        request.key = shoal_text(key);
        outcome = shoal_batch_submit(shoal, &request, NULL);
    }
    return outcome;
}

static int submit_register(struct shoal *shoal, const char *call, struct shoal_request plain)
{
    struct shoal_register_request request = {.method = SHOAL_REGISTER_GET,
                                             .bucket = plain.bucket,
                                             .key = plain.key,
                                             .options.timeout_ms = plain.options.timeout_ms,
                                             .tag = plain.tag};

    if (strcmp(call, "register") == 0) {
        request.method = SHOAL_REGISTER_PUT;
        request.value = plain.value;
    } else if (strcmp(call, "register_add") == 0) {
        request.method = SHOAL_REGISTER_ADD;
        request.amount = 1;
    }
    return shoal_register_submit(shoal, &request, NULL);
}

static int submit_plain(struct shoal *shoal, const char *call, struct shoal_request request)
{
    if (strstr(call, "get") || strcmp(call, "delete") == 0) {
        request.method = strstr(call, "get") ? SHOAL_GET : SHOAL_DELETE;
        request.value = shoal_view(NULL, 0);
    } else if (strcmp(call, "overwrite") == 0) {
        request.options.set |= SHOAL_OPTION_OVERWRITE;
        request.options.overwrite = true;
    } else if (strcmp(call, "put") != 0) {
        request.options.set |= SHOAL_OPTION_LWW;
        request.options.lww = true;
    }
    if (strcmp(call, "import") == 0)
        return submit_batch(shoal, request, IMPORT_SIZE);
    return strstr(call, "_many") ? submit_batch(shoal, request, BATCH_SIZE)
                                 : shoal_submit(shoal, &request, NULL);
}

static int submit(char *line)
{
    const uint64_t tag = take_number(&line);
    struct shoal *shoal = clients[take_number(&line)];
    const char *call = strsep(&line, " ");
    struct shoal_request request = parse(line);

    request.tag = tag;
    calls[tag % SHOAL_REQUESTS_MAX] = (struct call){.replies_left = 1};
    if (strcmp(call, "add") == 0) {
        const struct shoal_change_request add = {.type = SHOAL_TYPE_COUNTER,
                                                 .bucket = request.bucket,
                                                 .key = request.key,
                                                 .amount = 1,
                                                 .options = request.options,
                                                 .tag = tag};

        return shoal_change_submit(shoal, &add, NULL);
    }
    if (strcmp(call, "scan") == 0) {
        const struct shoal_scan_request scan = {
            .bucket = request.bucket, .limit = SCAN_LIMIT, .options = request.options, .tag = tag};

        return shoal_scan_submit(shoal, &scan, NULL);
    }
    return strstr(call, "register") ? submit_register(shoal, call, request)
                                    : submit_plain(shoal, call, request);
}

/* NULL if the reply is good. */
static const char *failure_of(const struct shoal_reply *reply)
{
    if (reply->failed)
        return reply->code;
    for (unsigned i = 0; i < reply->value_count; i++) {
        if (reply->values[i].size >= 3 && memcmp(reply->values[i].data, "new", 3) == 0)
            return NULL;
    }
    return reply->method == SHOAL_GET ? "stale" : NULL;
}

static void step(struct shoal *shoal)
{
    if (shoal_step(shoal, 0))
        abort();
    for (struct shoal_reply reply; shoal_next(shoal, &reply); shoal_reply_fini(&reply)) {
        struct call *call = &calls[reply.tag % SHOAL_REQUESTS_MAX];
        const char *failure = failure_of(&reply);

        if (failure && (reply.failed || !call->failure[0]))
            (void)snprintf(call->failure, sizeof(call->failure), "%s", failure);
        if (--call->replies_left == 0)
            printf("%llu %s\n", (unsigned long long)reply.tag,
                   call->failure[0] ? call->failure : "ok");
    }
    (void)fflush(stdout);
}

/* Releases before 0.12 lack this call. */
static void allow_threads(struct shoal *shoal)
{
    void (*allow)(struct shoal *);

    *(void **)&allow = dlsym(RTLD_DEFAULT, "shoal_allow_threads");
    if (allow)
        allow(shoal);
}

int main(int count, char **arguments)
{
    const unsigned total = (unsigned)strtoul(arguments[1], NULL, 10);
    const struct shoal_config config = {.nodes = (const char *const *)&arguments[2],
                                        .node_count = (unsigned)count - 2};
    struct pollfd watched[CLIENTS_MAX + 1];

    assert(total <= CLIENTS_MAX);
    memset(value + 3, '.', sizeof(value) - 3);
    for (unsigned i = 0; i < total; i++) {
        if (shoal_open(&config, &clients[i]))
            abort();
        allow_threads(clients[i]);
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
