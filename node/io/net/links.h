/* SPDX-License-Identifier: Apache-2.0
 *
 * The node port's TCP side: links between nodes, dialled and accepted, that carry frames
 * (node/PROTOCOL.md) inside a sealed channel (proto/crypto/channel.h). The core hears of a link
 * when the channel is open: then both sides have proven their identities. Calls for a link that is
 * gone do nothing. */
#pragma once

#include "node/io/loop/feed.h"
#include "node/io/net/connection.h"
#include "node/io/net/listener.h"
#include "node/io/net/sealing.h"

struct links {
    struct connections connections;
    unsigned strangers;     /* accepted connections that are not authenticated yet */
    unsigned strangers_max; /* the caller may lower it before links_start, not to 0 */
    struct listener listener;
    struct address address; /* of the listener */
    struct feed *feed;
    const struct sealing *sealing; /* the caller's */
    struct buffer content;         /* the bytes that have just arrived, decrypted */
    uint64_t shakes;               /* handshakes so far */
    bool telling;                  /* some link owes an EVENT_LINK_SENT */
};

/* Binds and listens; accepts from links_start on. After a failure, do not call links_fini. */
MUST_CHECK int links_init(struct links *links, const struct address *address,
                          struct transfer_queue *transfers, struct feed *feed,
                          const struct sealing *sealing);
void links_start(struct links *links);

/* Feeds EVENT_LINK_UP or EVENT_LINK_DOWN, later or at once. `slack_ms` is added to the timeouts. */
void links_open(struct links *links, uint64_t peer, unsigned lane, const struct address *address,
                unsigned slack_ms);
void links_send(struct links *links, uint64_t id, struct bytes content);
/* Asks for an EVENT_LINK_SENT when nearly all of the link's output has left. */
void links_tell(struct links *links, uint64_t id, uint64_t size);
/* Feeds those events. Call it after a flush. */
void links_tell_sent(struct links *links);
void links_prefer_aes(struct links *links, uint64_t id);
void links_close(struct links *links, uint64_t id); /* after what was sent before */

/* Call it when the keys in `sealing` have changed. It ends the links whose key is gone, one after
 * the other, so that the peers are never all out of reach at once. The core dials again. */
void links_keys_changed(struct links *links);
void links_fini(struct links *links);
