/* SPDX-License-Identifier: Apache-2.0
 *
 * The TCP side of the node port. A *link* is a connection to another node, which this node has
 * dialled or accepted. It carries frames (node/PROTOCOL.md) inside an encrypted channel
 * (proto/crypto/channel.h). The core learns of a link only after the handshake, in which both sides
 * prove their identities. A call for a link that has ended does nothing. */
#pragma once

#include "node/base/link_watch.h"
#include "node/io/loop/feed.h"
#include "node/io/net/connection.h"
#include "node/io/net/listener.h"
#include "node/io/net/sealing.h"

struct links {
    struct connections connections;
    unsigned strangers; /* accepted connections that are not authenticated yet */
    /* The limit on `strangers`. The caller may lower it before links_start, but not to 0. */
    unsigned strangers_max;
    struct listener listener;
    struct address address; /* the address that `listener` is bound to */
    struct feed *feed;
    const struct sealing *sealing; /* owned by the caller */
    struct buffer content;         /* the bytes that have just arrived, decrypted */
    uint64_t shakes;               /* how many handshakes have begun */
    uint64_t looked_us;            /* when it last looked at the sockets */
    bool telling;                  /* the core is waiting for an EVENT_LINK_SENT from some link */
    bool logged_hidden;            /* the log says that the kernel hides unsent bytes */
};

/* Binds the port and listens. Connections are accepted only after links_start. If this fails, do
 * not call links_fini. */
MUST_CHECK int links_init(struct links *links, const struct address *address,
                          struct transfer_queue *transfers, struct feed *feed,
                          const struct sealing *sealing);
void links_start(struct links *links);

/* Dials a peer. The core gets EVENT_LINK_UP or EVENT_LINK_DOWN, possibly before this returns.
 * `slack_ms` is added to the timeouts for connecting and for the handshake. */
void links_open(struct links *links, uint64_t peer, unsigned lane, const struct address *address,
                unsigned slack_ms);
void links_send(struct links *links, uint64_t id, struct bytes content);
/* Requests an EVENT_LINK_SENT for the time when nearly all of the link's output has been sent. That
 * event reports the sum of the `size` of all such requests. */
void links_request_sent_event(struct links *links, uint64_t id, uint64_t size);
/* Feeds the requested EVENT_LINK_SENT for each link that has sent nearly all of its output. Call it
 * after a flush. */
void links_feed_sent_events(struct links *links);
/* Feeds EVENT_LINK_QUEUES for each link whose bytes queue. Call it at each tick. */
void links_feed_queue_events(struct links *links, uint64_t now_us);
void links_prefer_aes(struct links *links, uint64_t id);
/* Closes the link after its queued output has been sent. */
void links_close(struct links *links, uint64_t id);

/* Call it when the keys in `sealing` have changed. It ends the links whose key is gone, one after
 * the other, so that the peers are never all out of reach at once. The core dials again. */
void links_keys_changed(struct links *links);
void links_fini(struct links *links);
