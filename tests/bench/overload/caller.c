/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes the requests of overload.py through libshoal. `Caller` there describes the arguments and
 * the commands. */
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_types.h"

#include <err.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int CALLERS = 128;
constexpr int WARM_UP_S = 1;
constexpr int MEASURED_S = 3;
constexpr int SECOND_US = 1000000;
enum { DEADLINE_MS = 1000, PATIENT_MS = 20000, TICK_MS = 5 };
enum { CLIENTS_MAX = 256, SECONDS_MAX = 256, VALUE_SIZE = 1000 };

static const char *kind;
static struct shoal *clients[CLIENTS_MAX];
static unsigned client_count, serial, under_way;
static unsigned begun[SECONDS_MAX], good[SECONDS_MAX], answered[SECONDS_MAX]; /* see `Second` */
static uint64_t offered_us; /* when the first of those seconds began */

static int submit(struct shoal *client, struct shoal_bytes key, unsigned timeout_ms, uint64_t tag)
{
    static const char zeroes[VALUE_SIZE];
    const struct shoal_bytes bucket = shoal_text("b"), value = shoal_view(zeroes, VALUE_SIZE);
    struct shoal_options options = {.set = SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = timeout_ms};

    if (strcmp(kind, "registers") == 0) {
        const struct shoal_register_request put = {
            SHOAL_REGISTER_PUT, bucket, key, value, .options.timeout_ms = timeout_ms, .tag = tag};

        return shoal_register_submit(client, &put, NULL);
    }
    if (strcmp(kind, "counters") == 0) {
        const struct shoal_change_request add = {SHOAL_TYPE_COUNTER, bucket,    key, .amount = 1,
                                                 .options = options, .tag = tag};

        return shoal_change_submit(client, &add, NULL);
    }
    options.set |= SHOAL_OPTION_LWW;
    options.lww = true;
    return shoal_submit(client,
                        &(struct shoal_request){.method = SHOAL_PUT,
                                                .bucket = bucket,
                                                .key = key,
                                                .value = value,
                                                .options = options,
                                                .tag = tag},
                        NULL);
}

static void begin_write(unsigned timeout_ms, unsigned second)
{
    char key[32];
    int outcome;

    (void)snprintf(key, sizeof(key), "c%u", serial);
    outcome = submit(clients[serial++ % client_count], shoal_text(key), timeout_ms, second);
    if (outcome != 0 && outcome != SHOAL_E_FULL)
        errx(EXIT_FAILURE, "%s", shoal_outcome_text(outcome));
    under_way += outcome == 0;
    begun[second]++;
}

/* Lets all clients work, and waits for up to a tick if there is no reply. */
static void take_replies(unsigned timeout_ms)
{
    struct pollfd watched[CLIENTS_MAX];
    const unsigned before = under_way;

    for (unsigned i = 0; i < client_count; i++) {
        struct shoal_reply reply;

        if (shoal_step(clients[i], 0) != 0)
            errx(EXIT_FAILURE, "libshoal cannot wait");
        for (; shoal_next(clients[i], &reply); under_way--) {
            const bool in_time = !reply.failed && reply.latency_us <= UINT64_C(1000) * timeout_ms;
            const uint64_t second = (shoal_now_us() - offered_us) / SECOND_US;

            good[reply.tag] += in_time;
            if (second < SECONDS_MAX)
                answered[second] += in_time;
            shoal_reply_fini(&reply);
        }
        watched[i] = (struct pollfd){.fd = shoal_fd(clients[i]), .events = POLLIN};
    }
    if (under_way == before)
        (void)poll(watched, client_count, TICK_MS);
}

/* Keeps all callers busy for so long, and returns how many writes have succeeded meanwhile. */
static unsigned keep_busy(unsigned seconds)
{
    const uint64_t end_us = shoal_now_us() + (uint64_t)seconds * SECOND_US;

    good[0] = 0;
    do {
        while (under_way < CALLERS)
            begin_write(PATIENT_MS, 0);
        take_replies(PATIENT_MS);
    } while (shoal_now_us() < end_us);
    return good[0];
}

static void finish(unsigned timeout_ms)
{
    while (under_way > 0)
        take_replies(timeout_ms);
}

static void tell_capacity(void)
{
    keep_busy(0); /* connects */
    finish(PATIENT_MS);
    keep_busy(WARM_UP_S);
    printf("%f\n", (double)keep_busy(MEASURED_S) / MEASURED_S);
    finish(PATIENT_MS);
}

static void offer(char *line)
{
    uint64_t rates[SECONDS_MAX];
    unsigned count = 0;

    for (; count < SECONDS_MAX && *line != '\n'; count++) {
        rates[count] = strtoul(line, &line, 10);
        begun[count] = good[count] = answered[count] = 0;
    }
    offered_us = shoal_now_us();
    for (uint64_t now_us = 0; now_us / SECOND_US < count; now_us = shoal_now_us() - offered_us) {
        const unsigned second = (unsigned)(now_us / SECOND_US);

        while (begun[second] < (now_us % SECOND_US * rates[second] + SECOND_US / 2) / SECOND_US)
            begin_write(DEADLINE_MS, second);
        take_replies(DEADLINE_MS);
    }
    finish(DEADLINE_MS);
    for (unsigned i = 0; i < count; i++)
        printf("%c[%u,%u,%u]", i == 0 ? '[' : ',', begun[i], good[i], answered[i]);
    puts("]");
}

int main(int argc, char **argv)
{
    const struct shoal_tls tls = {.ca_file = getenv("SHOAL_CA_FILE")};
    struct shoal_config config;
    char line[4096];

    client_count = argc > 4 ? (unsigned)strtoul(argv[3], NULL, 10) : 0;
    if (client_count == 0 || client_count > CLIENTS_MAX)
        errx(EXIT_FAILURE, "usage: overload_caller libshoal KIND CLIENTS ADDRESS...");
    kind = argv[2];
    config = (struct shoal_config){.nodes = (const char **)argv + 4, .node_count = argc - 4};
    for (unsigned i = 0; i < client_count; i++) {
        const int outcome = tls.ca_file ? shoal_open_tls(&config, &tls, NULL, &clients[i])
                                        : shoal_open(&config, &clients[i]);

        if (outcome != 0)
            errx(EXIT_FAILURE, "%s", shoal_outcome_text(outcome));
    }
    while (fflush(stdout) == 0 && fgets(line, sizeof(line), stdin)) {
        if (strcmp(line, "capacity\n") == 0)
            tell_capacity();
        else
            offer(line);
    }
    for (unsigned i = 0; i < client_count; i++)
        shoal_close(clients[i]);
    return 0;
}
