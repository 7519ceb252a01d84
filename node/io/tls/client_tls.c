/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/tls/client_tls.h"

#include "node/io/clock.h"
#include "node/io/log.h"
#include "node/io/net/net.h"
#include "proto/base/memory.h"

#include <errno.h>
#include <sys/socket.h>

enum {
    HANDSHAKE_MS = 10000,
    /* How long a client may be silent in its handshake while others wait for theirs. */
    PATIENCE_MS = 1000,
    /* A client that stays longer than this after it has got the certificate has not refused it. */
    REFUSAL_MS = 5000,
    HANDSHAKES_MIN = 8,
    HANDSHAKES_MAX = 256,
    /* The helper thread gets at most this many first messages of handshakes at once. Further ones
     * wait on the loop, where they can still be reordered or dropped. That keeps the helper's queue
     * short for handshakes that have already begun. */
    COMPUTING_MAX = 4,
    WAITING_TIMES = 16,
    SURPLUS_MAX = 32,
    /* The memory that OpenSSL needs for a connection in the middle of a record, and for a handshake
     * whose first message has the largest size. */
    CONNECTION_BYTES = 48 << 10,
    HANDSHAKE_BYTES = 256 << 10,
    STOP_S = 10,
};

/* While `running`, the helper thread owns the fields after `client`. */
struct handshake {
    struct job job;
    struct client_tls *tls;
    bool running;
    bool opens;                /* the job has the first message, and counts in `computing` */
    struct tls_client *client; /* NULL if the connection has ended */
    struct tls_stream *stream;
    struct buffer arrived, wire;
    struct bytes rest; /* the part of `arrived` that follows the handshake */
    int result;
};

static void report(struct client_tls *tls)
{
    const unsigned open = tls->counts[CLIENT_TLS] + tls->counts[CLIENT_SURPLUS];
    struct tls_report now = {.plain = tls->counts[CLIENT_PLAIN],
                             .encrypted = open,
                             .encrypted_max = tls->connections_max,
                             .memory_bytes = (uint64_t)open * CONNECTION_BYTES};

    certificates_report(tls->certificates, &now);
    if (memcmp(&now, &tls->told, sizeof(now)) == 0)
        return;
    tls->told = now;
    feed_event(tls->feed, (struct event){.kind = EVENT_TLS, .bytes = bytes_of(&now, sizeof(now))});
}

static void set_kind(struct client_tls *tls, struct tls_client *client, enum client_kind kind)
{
    if (client->kind == CLIENT_WAITING)
        TAILQ_REMOVE(&tls->waiting, client, in_waiting);
    if (kind == CLIENT_WAITING)
        TAILQ_INSERT_TAIL(&tls->waiting, client, in_waiting);
    tls->counts[client->kind]--;
    tls->counts[kind]++;
    client->kind = kind;
}

static void log_refusal(const struct tls_client *client, const char *code, const char *phrase)
{
    log_write(LOG_WARNING, "client-refused code=%s client=%s reason=\"it %s\"", code,
              connection_name(&client->connection).text, phrase);
}

static void turn_away(struct client_tls *tls, struct tls_client *client, const char *code,
                      const char *phrase)
{
    tls->failures++;
    log_refusal(client, code, phrase);
    connection_end(&client->connection, EBUSY);
}

/* Sends what OpenSSL has made, such as its part of the handshake or an alert. */
static void queue_raw_output(struct tls_client *client, struct buffer *wire)
{
    if (wire->size > 0 && client->connection.state == CONNECTION_OPEN)
        buffer_append(connection_raw_output(&client->connection), wire->data, wire->size);
    buffer_fini(wire);
}

/* --- records --- */

void client_tls_decrypt(struct client_tls *tls, struct tls_client *client, struct bytes arrived,
                        size_t *content_size)
{
    struct connection *connection = &client->connection;
    struct buffer wire = {0};
    int r;

    if (connection->state != CONNECTION_OPEN)
        return;
    buffer_clear(&tls->content);
    r = tls_open(client->stream, arrived, &tls->content, &wire);
    queue_raw_output(client, &wire);
    if (r == TLS_E_FAILED) {
        log_refusal(client, "tls_record", tls_failure(client->stream));
        connection_close(connection);
        return;
    }
    if (r == TLS_E_CLOSED || tls->content.size > 0)
        client->may_refuse = false;
    /* The socket then reports the end of the input, as for a plain client that has half-closed. */
    if (r == TLS_E_CLOSED)
        (void)shutdown(connection->fd, SHUT_RD);
    if (content_size)
        *content_size += tls->content.size;
    if (tls->content.size > 0)
        connection_receive(connection, buffer_bytes(&tls->content));
}

/* Encrypts `content` into `wire`. If that fails, it closes the connection. */
void client_tls_seal(struct connection *connection, struct bytes content, struct buffer *wire)
{
    struct tls_client *client = CONTAINER_OF(connection, struct tls_client, connection);

    if (!client->stream || tls_seal(client->stream, content, wire) != 0)
        connection_close(connection);
}

void client_tls_seal_end(struct connection *connection, struct buffer *wire)
{
    const struct tls_client *client = CONTAINER_OF(connection, struct tls_client, connection);

    if (client->stream)
        tls_close(client->stream, wire);
}

/* --- handshakes --- */

static void free_handshake(struct handshake *handshake)
{
    tls_free(handshake->stream);
    buffer_fini(&handshake->arrived);
    buffer_fini(&handshake->wire);
    mem_free(handshake);
}

static void run_handshake(struct job *job)
{
    struct handshake *handshake = CONTAINER_OF(job, struct handshake, job);

    if (!handshake->stream)
        handshake->stream = certificates_accept(handshake->tls->certificates, false);
    handshake->rest = buffer_bytes(&handshake->arrived);
    handshake->result = handshake->stream
                            ? tls_handshake(handshake->stream, &handshake->rest, &handshake->wire)
                            : TLS_E_FAILED;
}

static void hand_to_helper(struct client_tls *tls, struct tls_client *client)
{
    client->handshake->running = true;
    worker_add(&tls->worker, &client->handshake->job);
}

/* Chooses the next handshake, alternating between the oldest and the newest that wait. So none
 * starves, and a flood of clients that never finish does not hold up a later client. Once the
 * oldest has used half of its time, only the newest are chosen, because the oldest might give up
 * before it gets an answer. */
static struct tls_client *next_waiting(struct client_tls *tls)
{
    struct tls_client *oldest = TAILQ_FIRST(&tls->waiting);
    const bool is_old = clock_us() / 1000 > oldest->accepted_ms + HANDSHAKE_MS / 2;

    return tls->turns++ % 2 || is_old ? TAILQ_LAST(&tls->waiting, tls_clients) : oldest;
}

/* A connection is not read while it waits, so only the kernel knows whether its client has left. */
static void admit_waiting(struct client_tls *tls)
{
    while (!TAILQ_EMPTY(&tls->waiting) && tls->computing < COMPUTING_MAX &&
           tls->counts[CLIENT_HANDSHAKE] + tls->orphans < tls->handshakes_max) {
        struct tls_client *client = next_waiting(tls);

        if (net_peer_has_closed(client->connection.fd)) {
            set_kind(tls, client, CLIENT_CLOSING);
            connection_hold(&client->connection, false);
            connection_close(&client->connection);
            continue;
        }
        set_kind(tls, client, CLIENT_HANDSHAKE);
        client->handshake->opens = true;
        tls->computing++;
        hand_to_helper(tls, client);
    }
}

static void evict_stranger(struct client_tls *tls)
{
    struct tls_client *oldest = NULL;

    for (uint32_t i = 0; i < tls->set->slot_count; i++) {
        struct tls_client *each = (struct tls_client *)tls->set->slots[i].connection;

        if (each && each->kind == CLIENT_TLS && each->connection.stranger &&
            (!oldest || each->accepted_ms < oldest->accepted_ms))
            oldest = each;
    }
    if (!oldest)
        return;
    log_refusal(oldest, "crowded", "had shown no token, and TLS has used its share of memory_max");
    connection_end(&oldest->connection, EBUSY);
}

static void establish(struct client_tls *tls, struct tls_client *client)
{
    struct handshake *handshake = TAKE(client->handshake);

    client->stream = TAKE(handshake->stream);
    certificates_note_used_name(tls->certificates, client->stream, client->connection.fd);
    client->connection.opening = false;
    set_kind(tls, client, CLIENT_SURPLUS);
    if (tls->counts[CLIENT_TLS] >= tls->connections_max)
        evict_stranger(tls);
    if (client->kind == CLIENT_SURPLUS && tls->counts[CLIENT_TLS] < tls->connections_max)
        set_kind(tls, client, CLIENT_TLS);
    if (client->kind == CLIENT_SURPLUS && tls->counts[CLIENT_SURPLUS] > SURPLUS_MAX)
        turn_away(tls, client, "tls_memory", "came when TLS had used its share of memory_max");
    report(tls);
    if (client->stream)
        client_tls_decrypt(tls, client, handshake->rest, NULL);
    free_handshake(handshake);
}

/* If a handshake fails for a certificate, the side that sends the alert is the one that refuses. */
static void watch_for_refusal(const struct client_tls *tls, struct tls_client *client)
{
    const struct handshake *handshake = client->handshake;
    const bool node_sends = handshake->wire.size > 0;
    const bool is_refused = handshake->stream && tls_bad_certificate(handshake->stream);

    if (is_refused && node_sends)
        client->may_refuse = false;
    else if (is_refused || (node_sends && handshake->result == TLS_E_MORE))
        client->may_refuse = certificates_may_be_refused(tls->certificates, handshake->stream);
}

static void continue_handshake(struct client_tls *tls, struct tls_client *client)
{
    struct handshake *handshake = client->handshake;

    watch_for_refusal(tls, client);
    if (handshake->wire.size > 0 || client->asked_ms == 0)
        client->asked_ms = clock_us() / 1000;
    queue_raw_output(client, &handshake->wire);
    connection_hold(&client->connection, false);
    if (handshake->result == 0) {
        establish(tls, client);
    } else if (handshake->result == TLS_E_MORE) {
        buffer_fini(&handshake->arrived);
    } else {
        tls->failures++;
        log_refusal(client, "tls",
                    handshake->stream ? tls_failure(handshake->stream) : "found no memory");
        set_kind(tls, client, CLIENT_CLOSING);
        free_handshake(TAKE(client->handshake));
        connection_close(&client->connection);
    }
}

static void on_helper_done(struct job *job)
{
    struct handshake *handshake = CONTAINER_OF(job, struct handshake, job);
    struct client_tls *tls = handshake->tls;

    handshake->running = false;
    tls->computing -= handshake->opens;
    handshake->opens = false;
    if (handshake->client) {
        continue_handshake(tls, handshake->client);
    } else {
        tls->orphans--;
        free_handshake(handshake);
    }
    admit_waiting(tls);
}

static void begin_plain(struct client_tls *tls, struct tls_client *client, struct bytes arrived)
{
    const bool wanted = tls->certificates->config->tls == TLS_OPTIONAL;

    set_kind(tls, client, wanted ? CLIENT_PLAIN : CLIENT_UNWANTED);
    client->connection.opening = false;
    client->connection.sealed = false;
    report(tls);
    connection_receive(&client->connection, arrived);
}

void client_tls_receive_handshake(struct client_tls *tls, struct tls_client *client,
                                  struct bytes arrived)
{
    const bool first = client->kind == CLIENT_SILENT;

    if (first && !tls_begins(arrived)) {
        begin_plain(tls, client, arrived);
        return;
    }
    if (first) {
        client->handshake = mem_alloc(sizeof(*client->handshake));
        *client->handshake = (struct handshake){
            .job = {.run = run_handshake, .done = on_helper_done}, .tls = tls, .client = client};
        set_kind(tls, client, CLIENT_WAITING);
    }
    assert(client->handshake && !client->handshake->running);
    buffer_append(&client->handshake->arrived, arrived.data, arrived.size);
    connection_hold(&client->connection, true);
    if (!first)
        hand_to_helper(tls, client);
    admit_waiting(tls);
    if (tls->counts[CLIENT_WAITING] > tls->handshakes_max * WAITING_TIMES) {
        turn_away(tls, TAILQ_FIRST(&tls->waiting), "tls_handshakes",
                  "has waited longest, and too many TLS handshakes wait");
    }
}

void client_tls_accepted(struct client_tls *tls, struct tls_client *client)
{
    client->kind = CLIENT_SILENT;
    client->accepted_ms = clock_us() / 1000;
    client->connection.opening = true;
    tls->counts[CLIENT_SILENT]++;
}

void client_tls_ended(struct client_tls *tls, struct tls_client *client)
{
    struct handshake *handshake = TAKE(client->handshake);

    if (handshake && handshake->running) {
        handshake->client = NULL;
        tls->orphans++;
    } else if (handshake) {
        free_handshake(handshake);
    }
    if (client->may_refuse && clock_us() / 1000 < client->asked_ms + REFUSAL_MS)
        certificates_note_refusal(tls->certificates);
    tls_free(TAKE(client->stream));
    set_kind(tls, client, CLIENT_CLOSING);
    tls->counts[CLIENT_CLOSING]--;
    admit_waiting(tls);
    report(tls);
}

/* --- limits --- */

/* Returns true if the client is subject to the timeout for handshakes. With `tls = optional` a
 * silent client is not, because it may be a plain one that is idle. */
static bool is_opening(const struct client_tls *tls, const struct tls_client *client)
{
    if (client->kind == CLIENT_SILENT)
        return tls->certificates->config->tls != TLS_OPTIONAL;
    return client->kind != CLIENT_PLAIN && client->kind != CLIENT_TLS &&
           client->kind != CLIENT_CLOSING;
}

/* The time counts from the node's last message, so a client cannot keep its place by sending single
 * bytes. */
static bool holds_up_others(const struct client_tls *tls, const struct tls_client *client,
                            uint64_t now_ms)
{
    return client->kind == CLIENT_HANDSHAKE && !TAILQ_EMPTY(&tls->waiting) &&
           !client->handshake->running && now_ms > client->asked_ms + PATIENCE_MS;
}

void client_tls_sweep(struct client_tls *tls, uint64_t now_ms)
{
    for (uint32_t i = 0; i < tls->set->slot_count; i++) {
        struct tls_client *client = (struct tls_client *)tls->set->slots[i].connection;

        if (!client || client->connection.state != CONNECTION_OPEN || !is_opening(tls, client))
            continue;
        if (now_ms > client->accepted_ms + HANDSHAKE_MS)
            turn_away(tls, client, "tls_timeout", "has not completed a TLS handshake in 10 s");
        else if (holds_up_others(tls, client, now_ms))
            turn_away(tls, client, "tls_handshakes", "delays its TLS handshake while others wait");
    }
    report(tls);
}

void client_tls_limit(struct client_tls *tls, const struct buffer_limits *limits)
{
    const uint64_t handshakes = limits->handshakes / HANDSHAKE_BYTES;

    tls->handshakes_max = (unsigned)MIN(MAX(handshakes, HANDSHAKES_MIN), HANDSHAKES_MAX);
    tls->connections_max = (unsigned)MIN(limits->tls / CONNECTION_BYTES, UINT32_MAX);
}

int client_tls_init(struct client_tls *tls, struct certificates *certificates,
                    struct connections *set, struct feed *feed)
{
    *tls = (struct client_tls){.certificates = certificates, .set = set, .feed = feed};
    TAILQ_INIT(&tls->waiting);
    return worker_start(&tls->worker, set->loop);
}

void client_tls_fini(struct client_tls *tls)
{
    /* A handshake never blocks, so this loop ends. */
    while (!worker_stop(&tls->worker, STOP_S))
        continue;
    buffer_fini(&tls->content);
}
