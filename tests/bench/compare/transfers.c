/* SPDX-License-Identifier: Apache-2.0
 *
 * The workloads of load.c that need transactions.
 *
 *     transfers SIZE ACCOUNTS MS PAUSES
 *     commits SIZE ACCOUNTS MS
 *     audit ACCOUNTS                       fails unless the accounts still add up to 0
 *
 * In a transfer, a client reads SIZE random accounts at one moment, moves amounts between them, and
 * writes them all on the condition that none has changed. After a conflict it reads the same ones
 * again. If PAUSES is 1, it first pauses as the libraries' `transact` does. Each number of ACCOUNTS
 * has records of its own, and an absent one counts as 0. With `commits`, a client writes its
 * accounts without reads and conditions, so `audit` does not apply. */
#include "proto/base/prng.h"
#include "proto/client/shoal.h"
#include "proto/tool/cli/histogram.h"
#include "tests/bench/compare/load.h"

#include <err.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { TRANSFER_CLIENTS = 16, ACCOUNTS_MAX = 999999, AMOUNT_MAX = 100, DIGITS_SIZE = 24 };
/* A pause is at most so many times as long as the lost round, and at most half a second. */
enum { PAUSE_ROUNDS = 8, PAUSE_MAX_US = 500000 };

struct client {
    struct pipeline pipeline;
    unsigned read; /* so many accounts of the pipeline have their balance */
    int64_t balances[DEPTH_MAX];
    char digits[DEPTH_MAX][DIGITS_SIZE];
    uint64_t begun_us, round_begun_us;
    uint64_t resumes_us; /* 0 unless it pauses */
};

static struct {
    const struct driver *driver;
    uint64_t size, accounts, end_us;
    bool pauses, audits, only_commits;
    struct prng prng;
    struct client clients[CLIENTS];
    unsigned busy; /* clients */
    uint64_t conflicts;
    struct histogram *latencies;
} bank;

static void add_account(struct pipeline *pipeline, uint64_t account)
{
    struct operation *operation = &pipeline->at[pipeline->count++];

    operation->record = (uint32_t)account;
    (void)snprintf(operation->key, sizeof(operation->key), "acct%06u%06u",
                   (unsigned)(bank.accounts % (ACCOUNTS_MAX + 1)),
                   (unsigned)(account % (ACCOUNTS_MAX + 1)));
}

static bool has_account(const struct pipeline *pipeline, uint64_t account)
{
    for (unsigned i = 0; i < pipeline->count; i++) {
        if (pipeline->at[i].record == account)
            return true;
    }
    return false;
}

static void send_reads(unsigned index)
{
    struct client *client = &bank.clients[index];

    client->read = 0;
    client->resumes_us = 0;
    client->round_begun_us = shoal_now_us();
    for (unsigned i = 0; i < client->pipeline.count; i++)
        client->pipeline.at[i].kind = OPERATION_READ;
    bank.driver->transact(index, &client->pipeline);
}

/* Each account pays a random amount to the next. */
static void send_writes(unsigned index)
{
    struct client *client = &bank.clients[index];
    const unsigned count = client->pipeline.count;

    for (unsigned i = 0; i + 1 < count; i++) {
        const int64_t amount = 1 + (int64_t)prng_below(&bank.prng, AMOUNT_MAX);

        client->balances[i] -= amount;
        client->balances[i + 1] += amount;
    }
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(client->digits[i], DIGITS_SIZE, "%" PRId64, client->balances[i]);
        client->pipeline.at[i].kind = bank.only_commits ? OPERATION_UPDATE : OPERATION_CONDITIONAL;
        client->pipeline.at[i].value = bytes_of_string(client->digits[i]);
    }
    bank.driver->transact(index, &client->pipeline);
}

static void begin_transfer(unsigned index)
{
    struct client *client = &bank.clients[index];

    client->begun_us = shoal_now_us();
    for (client->pipeline.count = 0; client->pipeline.count < bank.size;) {
        const uint64_t account = prng_below(&bank.prng, bank.accounts);

        if (!has_account(&client->pipeline, account))
            add_account(&client->pipeline, account);
    }
    if (bank.only_commits)
        send_writes(index);
    else
        send_reads(index);
}

void transfers_read(unsigned client, struct bytes value, uint64_t version)
{
    struct client *reader = &bank.clients[client];
    char digits[DIGITS_SIZE] = "";

    if (value.size >= sizeof(digits) || (value.size == 0) != (version == 0))
        errx(EXIT_FAILURE, "an account has no balance");
    if (value.size > 0)
        memcpy(digits, value.data, value.size);
    reader->balances[reader->read] = strtoll(digits, NULL, 10);
    reader->pipeline.at[reader->read++].version = version;
    if (reader->read == reader->pipeline.count && !bank.audits)
        send_writes(client);
}

/* When the time is over, a client gives up after a conflict. Otherwise the last few clients would
 * lower the rate with their pauses. But at least one transfer must succeed. */
static bool is_over(uint64_t at_us)
{
    return at_us >= bank.end_us && bank.latencies->count > 0;
}

void transfers_committed(unsigned client, bool conditions_held)
{
    struct client *writer = &bank.clients[client];
    uint64_t next_us = shoal_now_us();

    if (conditions_held) {
        histogram_add(bank.latencies, next_us - writer->begun_us);
    } else {
        const uint64_t longest_us =
            MIN(PAUSE_ROUNDS * (next_us - writer->round_begun_us), PAUSE_MAX_US);

        bank.conflicts++;
        next_us += bank.pauses ? prng_below(&bank.prng, longest_us + 1) : 0;
    }
    if (is_over(next_us))
        bank.busy--;
    else if (conditions_held)
        begin_transfer(client);
    else if (bank.pauses)
        writer->resumes_us = next_us;
    else
        send_reads(client);
}

int transfers_wait_ms(void)
{
    uint64_t first_us = UINT64_MAX, now_us;

    for (unsigned i = 0; bank.busy > 0 && i < CLIENTS; i++) {
        if (bank.clients[i].resumes_us != 0)
            first_us = MIN(first_us, bank.clients[i].resumes_us);
    }
    if (first_us == UINT64_MAX)
        return SILENCE_MS;
    now_us = shoal_now_us();
    return first_us > now_us ? (int)((first_us - now_us + 999) / 1000) : 0;
}

static void prepare(const struct driver *driver, uint64_t accounts, bool audits)
{
    if (!driver->transact)
        errx(EXIT_FAILURE, "this driver has no transactions");
    if (accounts == 0 || accounts > ACCOUNTS_MAX)
        errx(EXIT_FAILURE, "there must be 1 to %d accounts", ACCOUNTS_MAX);
    bank.driver = driver;
    bank.accounts = accounts;
    bank.audits = audits;
}

uint64_t transfers_run(const struct driver *driver, bool only_commits, unsigned clients,
                       char *arguments, struct histogram *latencies)
{
    bank.size = strtoull(arguments, &arguments, 10);
    prepare(driver, strtoull(arguments, &arguments, 10), false);
    if (bank.size < 2 || bank.size > MIN(bank.accounts, DEPTH_MAX))
        errx(EXIT_FAILURE, "a transfer needs 2 to %d of the accounts", DEPTH_MAX);
    bank.end_us = shoal_now_us() + 1000 * strtoull(arguments, &arguments, 10);
    bank.pauses = strtoull(arguments, NULL, 10) != 0;
    bank.only_commits = only_commits;
    bank.latencies = latencies;
    bank.conflicts = 0;
    for (bank.busy = 0; bank.busy < (clients ? clients : TRANSFER_CLIENTS); bank.busy++)
        begin_transfer(bank.busy);
    while (bank.busy > 0) {
        driver->wait();
        for (unsigned i = 0; i < CLIENTS; i++) {
            if (bank.clients[i].resumes_us != 0 && bank.clients[i].resumes_us <= shoal_now_us())
                send_reads(i);
        }
    }
    return bank.conflicts;
}

void transfers_audit(const struct driver *driver, const char *arguments)
{
    struct client *client = &bank.clients[0];
    int64_t total = 0;

    prepare(driver, strtoull(arguments, NULL, 10), true);
    for (uint64_t account = 0; account < bank.accounts;) {
        client->pipeline.count = 0;
        while (account < bank.accounts && client->pipeline.count < DEPTH_MAX)
            add_account(&client->pipeline, account++);
        for (send_reads(0); client->read < client->pipeline.count;)
            driver->wait();
        for (unsigned i = 0; i < client->read; i++)
            total += client->balances[i];
    }
    if (total != 0)
        errx(EXIT_FAILURE, "the accounts add up to %" PRId64 " instead of 0", total);
}
