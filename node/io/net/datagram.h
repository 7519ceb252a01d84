/* SPDX-License-Identifier: Apache-2.0
 *
 * The UDP socket of the node port, which carries encrypted gossip (proto/crypto/datagram_cipher.h).
 * A datagram that cannot be sent at once is lost. One that cannot be decrypted is logged and
 * dropped, and its sender gets a refusal with the reason. Refusals have a rate limit, and are never
 * larger than the datagram that caused them. */
#pragma once

#include "node/io/loop/feed.h"
#include "node/io/net/sealing.h"
#include "proto/crypto/datagram_cipher.h"

#include <ev.h>

struct datagram {
    struct ev_loop *loop;
    struct feed *feed;
    const struct sealing *sealing; /* owned by the caller */
    struct seal seal;
    struct buffer sealed, opened; /* scratch space for the current datagram */
    int fd, family;
    ev_io reader;
    uint64_t sent, sent_bytes, received, received_bytes; /* sizes are those after encryption */
    uint64_t unsent;                                     /* datagrams that could not be sent */
    uint64_t unopened;                                   /* datagrams that could not be decrypted */
    uint64_t second;                                     /* the second that `refusals` counts */
    unsigned refusals;                                   /* refusals sent in that second */
};

MUST_CHECK int datagram_init(struct datagram *datagram, const struct address *address,
                             struct ev_loop *loop, struct feed *feed,
                             const struct sealing *sealing);
void datagram_start(struct datagram *datagram);
void datagram_send(struct datagram *datagram, const struct address *address, struct bytes bytes);
void datagram_fini(struct datagram *datagram);
