/* SPDX-License-Identifier: Apache-2.0
 *
 * What this node seals links and datagrams with: its identity, the cluster's name and the cluster's
 * keys. The keys are read when the process starts, and again when it is told that they changed
 * (SIGHUP). With `insecure = true` the key is made of the cluster's name: everything else is the
 * same. */
#pragma once

#include "node/io/config/config.h"
#include "node/io/loop/feed.h"
#include "proto/crypto/identity.h"
#include "proto/crypto/key_ring.h"

enum { SEALING_IDS_SIZE = 9 * KEY_RING_MAX + 1 };

/* After NODE_E_CONFIG, *ret_error is a sentence and the keys are unchanged. */
enum sealing_outcome { SEALING_E_SAME = NODE_E_CONFIG + 1 /* nothing changed */ };

struct sealing {
    const char *path; /* of the key file, the caller's; NULL: insecure */
    struct bytes cluster_name;
    const struct identity *identity; /* the caller's, set before the node runs */
    /* The caller sets this too: a random number that is unique to this process
     * (proto/crypto/datagram_cipher.h). */
    uint64_t run;
    struct key_ring ring;
};

/* Returns 0 or NODE_E_CONFIG. */
MUST_CHECK int sealing_init(struct sealing *sealing, const struct node_config *config,
                            char ret_error[static NODE_ERROR_SIZE]);

/* Reads the key file again; the ring is for the caller to put in place, or to drop. One that shares
 * no key with the ring in use is refused: it would cut this node off from all peers. Returns 0,
 * NODE_E_CONFIG or SEALING_E_SAME. */
MUST_CHECK int sealing_reload(const struct sealing *sealing, struct key_ring *ret_ring,
                              char ret_error[static NODE_ERROR_SIZE]);

/* Appends the keys themselves, the primary first (EVENT_KEYS); nothing if insecure. */
void sealing_secrets(const struct sealing *sealing, struct buffer *secrets);
void sealing_feed_keys(const struct sealing *sealing, struct feed *feed); /* tells the core */

/* The ids of the keys, for people, the primary first. */
void sealing_ids(const struct key_ring *ring, char ret_text[static SEALING_IDS_SIZE]);

void sealing_fini(struct sealing *sealing);
