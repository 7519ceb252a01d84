/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/datagram.h"

#include "node/io/clock.h"
#include "node/io/log.h"
#include "node/io/net/net.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    DATAGRAMS_PER_TURN = 64,
    DATAGRAM_SIZE_MAX = 65536,
    REFUSALS_PER_SECOND = 10,
    WHY_SIZE = 256,
};

static void send_bytes(struct datagram *datagram, const struct address *address, struct bytes bytes)
{
    struct sockaddr_storage to;
    socklen_t size = net_to_socket(address, datagram->family, &to);

    if (size == 0 || sendto(datagram->fd, bytes.data, bytes.size, MSG_DONTWAIT | MSG_NOSIGNAL,
                            (const struct sockaddr *)&to, size) < 0) {
        datagram->unsent++;
        return;
    }
    datagram->sent++;
    datagram->sent_bytes += bytes.size;
}

/* Returns the code for the log. Each code has its own rate limit, so a flood of one kind does not
 * hide the others. */
static const char *code_of(int outcome)
{
    switch ((enum seal_outcome)outcome) {
    case SEAL_E_VERSION:
        return "unsealed";
    case SEAL_E_KEY:
        return "key";
    case SEAL_E_DAMAGED:
        return "damaged";
    case SEAL_E_MALFORMED:
        break;
    }
    return "malformed";
}

static void tell_refused(const struct datagram *datagram, const struct address *address,
                         const char *code, const char *why)
{
    char from[ADDRESS_TEXT_SIZE];

    address_text(address, from);
    log_write(LOG_ERROR, "datagram-refused code=%s peer=%s reason=\"%s\"", code, from, why);
    feed_event(
        datagram->feed,
        (struct event){.kind = EVENT_REFUSED, .address = *address, .bytes = bytes_of_string(why)});
}

static void explain(const struct datagram *datagram, int outcome, struct bytes bytes,
                    char ret_why[static WHY_SIZE])
{
    char ids[SEALING_IDS_SIZE];

    sealing_ids(&datagram->sealing->ring, ids);
    switch ((enum seal_outcome)outcome) {
    case SEAL_E_VERSION:
        (void)snprintf(ret_why, WHY_SIZE,
                       "it is not sealed, or by another version of the protocol");
        return;
    case SEAL_E_KEY:
        (void)snprintf(ret_why, WHY_SIZE,
                       "it is sealed with another cluster key: %08" PRIx32 ", here %s (see "
                       "`cluster_key_file`; without one, `insecure` and `cluster_name`)",
                       seal_key_id(bytes), ids);
        return;
    case SEAL_E_DAMAGED:
        (void)snprintf(ret_why, WHY_SIZE,
                       "it is of another cluster (`cluster_name` differs), or damaged");
        return;
    case SEAL_E_MALFORMED:
        break;
    }
    (void)snprintf(ret_why, WHY_SIZE, "it is too short");
}

static void explain_refusal(const struct datagram *datagram, const struct seal_refusal *refusal,
                            char ret_why[static WHY_SIZE])
{
    struct key_ring theirs = {.count = refusal->count};
    char here[SEALING_IDS_SIZE], there[SEALING_IDS_SIZE];

    for (unsigned i = 0; i < refusal->count; i++)
        theirs.at[i].id = refusal->ids[i];
    sealing_ids(&datagram->sealing->ring, here);
    sealing_ids(&theirs, there);
    if (refusal->outcome == SEAL_E_KEY) {
        (void)snprintf(ret_why, WHY_SIZE,
                       "the peer has other cluster keys: %s, here %s (see `cluster_key_file`; "
                       "without one, `insecure` and `cluster_name`)",
                       there, here);
        return;
    }
    (void)snprintf(ret_why, WHY_SIZE,
                   "the peer cannot open this node's datagrams: it is of another cluster "
                   "(`cluster_name` differs), or of another version");
}

/* A refusal never answers another refusal, and is never larger than the datagram that caused it. */
static void send_refusal_datagram(struct datagram *datagram, const struct address *address,
                                  int outcome, size_t size)
{
    uint64_t second = clock_us() / 1000000;

    if (datagram->second != second)
        datagram->refusals = 0;
    datagram->second = second;
    if (size < SEAL_REFUSAL_SIZE_MAX || datagram->refusals >= REFUSALS_PER_SECOND)
        return;
    datagram->refusals++;
    buffer_clear(&datagram->sealed);
    seal_refuse(&datagram->sealing->ring, outcome, &datagram->sealed);
    send_bytes(datagram, address, buffer_bytes(&datagram->sealed));
}

static void refuse_sender(struct datagram *datagram, const struct address *address, int outcome,
                          struct bytes bytes)
{
    struct seal_refusal refusal;
    char why[WHY_SIZE];

    datagram->unopened++;
    if (seal_refusal_read(bytes, &refusal)) {
        explain_refusal(datagram, &refusal, why);
        tell_refused(datagram, address, "by-peer", why);
        return;
    }
    explain(datagram, outcome, bytes, why);
    tell_refused(datagram, address, code_of(outcome), why);
    send_refusal_datagram(datagram, address, outcome, bytes.size);
}

static bool receive_one(struct datagram *datagram)
{
    uint8_t bytes[DATAGRAM_SIZE_MAX];
    struct sockaddr_storage socket = {0};
    socklen_t size = sizeof(socket);
    ssize_t got = recvfrom(datagram->fd, bytes, sizeof(bytes), MSG_DONTWAIT,
                           (struct sockaddr *)&socket, &size);
    struct address from;
    int r;

    if (got <= 0)
        return got == 0;
    datagram->received++;
    datagram->received_bytes += (size_t)got;
    from = net_from_socket(&socket);
    buffer_clear(&datagram->opened);
    r = seal_open(&datagram->seal, &datagram->sealing->ring, bytes_of(bytes, (size_t)got),
                  &datagram->opened);
    if (r != 0) {
        refuse_sender(datagram, &from, r, bytes_of(bytes, (size_t)got));
    } else if (datagram->opened.size > 0) {
        feed_event(datagram->feed, (struct event){.kind = EVENT_DATAGRAM,
                                                  .address = from,
                                                  .bytes = buffer_bytes(&datagram->opened)});
    }
    return true;
}

static void on_readable(struct ev_loop *, ev_io *watcher, int)
{
    struct datagram *datagram = CONTAINER_OF(watcher, struct datagram, reader);
    unsigned received = 0;

    while (received < DATAGRAMS_PER_TURN && receive_one(datagram))
        received++;
}

int datagram_init(struct datagram *datagram, const struct address *address, struct ev_loop *loop,
                  struct feed *feed, const struct sealing *sealing)
{
    int fd = net_listen(address, SOCK_DGRAM);

    *datagram = (struct datagram){.loop = loop, .feed = feed, .sealing = sealing, .fd = fd};
    if (fd < 0)
        return fd;
    seal_init(&datagram->seal, sealing->cluster_name, sealing->identity->node_id, sealing->run);
    datagram->family = address_is_ipv4(address) ? AF_INET : AF_INET6;
    ev_io_init(&datagram->reader, on_readable, fd, EV_READ);
    return 0;
}

void datagram_start(struct datagram *datagram)
{
    ev_io_start(datagram->loop, &datagram->reader);
}

void datagram_send(struct datagram *datagram, const struct address *address, struct bytes bytes)
{
    buffer_clear(&datagram->sealed);
    seal_datagram(&datagram->seal, &datagram->sealing->ring, bytes, &datagram->sealed);
    send_bytes(datagram, address, buffer_bytes(&datagram->sealed));
}

void datagram_fini(struct datagram *datagram)
{
    ev_io_stop(datagram->loop, &datagram->reader);
    (void)close(datagram->fd);
    datagram->fd = -1;
    buffer_fini(&datagram->sealed);
    buffer_fini(&datagram->opened);
}
