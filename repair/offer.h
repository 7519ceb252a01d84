/* SPDX-License-Identifier: Apache-2.0
 *
 * Before a former owner erases its records, it checks that all present owners have them. It sends
 * an *offer*: first the Merkle sums of a range's parts, then the single hashes in the parts that
 * differ. node/PROTOCOL.md has the bytes. */
#pragma once

#include "repair/merkle.h"

enum { OFFER_ITEMS_MAX = 1024 };

struct offer {
    /* The offer has one sum for each range of positions that share their first `bits` bits. With
     * 64, each item is offered on its own. */
    unsigned bits;
    unsigned count;
    struct merkle_item items[OFFER_ITEMS_MAX]; /* in ring order */
    uint64_t hashes[OFFER_ITEMS_MAX];          /* each item's hash, or the one from offer_merged */
    bool lacking[OFFER_ITEMS_MAX];             /* some owner may not have the item */
};

/* Fills the offer from the largest range that begins at `first`, lies within one partition, and has
 * at most `max` items. Returns the range's last position. */
uint64_t offer_begin(struct offer *offer, const struct merkle_view *view, uint64_t first,
                     unsigned max);
/* Notes that merging the item into an owner's copy gave `hash`, so any owner with that hash has the
 * item. */
void offer_merged(struct offer *offer, unsigned index, uint64_t hash);
void offer_ask(const struct offer *offer, struct buffer *question);
/* Takes one owner's answer. Returns false if it is malformed. */
MUST_CHECK bool offer_take(struct offer *offer, struct bytes answer);
/* Moves the items that no owner lacks to `ret_items`, and returns how many. The others stay, to be
 * offered one by one. */
unsigned offer_sort_out(struct offer *offer, struct merkle_item ret_items[static OFFER_ITEMS_MAX]);

/* Answers an offer, on a present owner. Returns false if the question is malformed, or is about a
 * partition that this loop does not own. */
MUST_CHECK bool offer_answer(const struct merkle_view *view, struct bytes question,
                             struct buffer *answer);
