/* SPDX-License-Identifier: Apache-2.0
 *
 * The secrets with which this node encrypts and authenticates its links and datagrams: its
 * identity, the cluster's name and the cluster's keys. The keys are read at the start and on each
 * reload. With `insecure = true`, traffic is still encrypted, but the key is derived from the
 * cluster's name. */
#pragma once

#include "node/io/config/config.h"
#include "node/io/loop/feed.h"
#include "proto/crypto/identity.h"
#include "proto/crypto/key_ring.h"

enum { SEALING_IDS_SIZE = 9 * KEY_RING_MAX + 1 };

/* The functions can also return NODE_E_CONFIG. Then `ret_error` has a message, and the keys are
 * unchanged. */
enum sealing_outcome { SEALING_E_SAME = NODE_E_CONFIG + 1 /* nothing changed */ };

struct sealing {
    const char *path; /* the key file's path, owned by the caller; NULL if `insecure` is set */
    struct bytes cluster_name;
    const struct identity *identity; /* the caller owns it, and sets it before the node runs */
    /* A random number that the caller draws for each run. It tells this run's datagrams from those
     * of other runs (proto/crypto/datagram_cipher.h). */
    uint64_t run;
    struct key_ring ring;
};

/* Reads the cluster's keys. Returns 0 or NODE_E_CONFIG. */
MUST_CHECK int sealing_init(struct sealing *sealing, const struct node_config *config,
                            char ret_error[static NODE_ERROR_SIZE]);

/* Reads the key file again into `*ret_ring`, and leaves it to the caller to put those keys into
 * use. It refuses a file that has none of the current keys, because that would cut this node off
 * from all peers. Returns 0, NODE_E_CONFIG or SEALING_E_SAME. */
MUST_CHECK int sealing_reload(const struct sealing *sealing, struct key_ring *ret_ring,
                              char ret_error[static NODE_ERROR_SIZE]);

/* Appends the secret bytes of each key as EVENT_KEYS needs them, with the primary key first. It
 * appends nothing if `insecure` is set. */
void sealing_secrets(const struct sealing *sealing, struct buffer *secrets);
/* Gives the current keys to the core, as EVENT_KEYS. */
void sealing_feed_keys(const struct sealing *sealing, struct feed *feed);

/* Formats the keys' ids for a log line or an error message, with the primary key first. */
void sealing_ids(const struct key_ring *ring, char ret_text[static SEALING_IDS_SIZE]);

void sealing_fini(struct sealing *sealing);
