/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells other loops when a record changes. A subscription ends with its first notice, or after
 * LIFE_MS. A notice is only a reason to read again, so a lost one delays an answer and a needless
 * one costs a read (node/waiting/waiting.h). */
#pragma once

#include "proto/base/map.h"
#include "proto/wire/message.h"

struct replica;
struct store_key;

/* The loops that want to hear of the next change of a record. */
struct subscriptions {
    struct map table;                  /* chains of struct subscription, by position */
    TAILQ_HEAD(, subscription) by_age; /* oldest first */
    unsigned count;
    uint64_t topics_until_ms; /* when the last subscription to a topic expires */
    struct buffer changed;    /* u64: the subscribed positions that were written in this turn */
};

/* Serves a WATCH. One from a local loop is also passed on to the other owners. */
void subscriptions_add(struct replica *replica, uint64_t link, const struct message *request);
/* Subscribes the link to a topic (node/cluster/topic.h) instead of a position. */
void subscriptions_follow(struct replica *replica, uint64_t link, uint64_t topic);
void subscriptions_note_write(struct replica *replica, const struct store_key *key);
void subscriptions_notify(struct replica *replica); /* sends the notices for this turn's writes */
/* Passes another owner's notice of a write on to the subscribed loops of this node. */
void subscriptions_relay(struct replica *replica, uint64_t position);
void subscriptions_tick(struct replica *replica);
void subscriptions_fini(struct replica *replica);
