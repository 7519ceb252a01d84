/* SPDX-License-Identifier: Apache-2.0 */
#include "repair/offer.h"

#include "proto/base/bits.h"
#include "proto/base/partition.h"
#include "repair/exchange.h"

enum { PART_BITS = 6 };

static void reset_items(struct offer *offer)
{
    for (unsigned i = 0; i < offer->count; i++) {
        offer->hashes[i] = offer->items[i].hash;
        offer->lacking[i] = false;
    }
}

uint64_t offer_begin(struct offer *offer, const struct merkle_view *view, uint64_t first,
                     unsigned max)
{
    const struct merkle_source *source = &view->source;
    struct merkle_range range = {first, MAX(partition_bits(view->layout->parameters.partitions),
                                            first ? 64U - BITS_FIRST(first) : 0)};

    assert(max > 0 && max <= OFFER_ITEMS_MAX);
    while (range.bits < 64 && source->sum(source->context, range).count > max)
        range.bits++;
    offer->count = source->items(source->context, range, offer->items, max);
    offer->bits = MIN(range.bits + PART_BITS, 64U);
    reset_items(offer);
    return merkle_last(range);
}

void offer_merged(struct offer *offer, unsigned index, uint64_t hash)
{
    assert(index < offer->count);
    assert(hash != 0); /* 0 would match an owner that has nothing */
    offer->hashes[index] = hash;
    offer->bits = 64;
}

static uint64_t part_of(const struct offer *offer, unsigned index)
{
    assert(index < offer->count);
    return offer->items[index].position >> (64 - offer->bits) << (64 - offer->bits);
}

void offer_ask(const struct offer *offer, struct buffer *question)
{
    uint64_t sum = 0;

    assert(offer->count > 0);
    buffer_append_u8(question, EXCHANGE_OFFER);
    buffer_append_u8(question, (uint8_t)offer->bits);
    for (unsigned i = 0; i < offer->count; i++) {
        sum += offer->hashes[i];
        if (i + 1 < offer->count && part_of(offer, i + 1) == part_of(offer, i))
            continue;
        buffer_append_u64(question, part_of(offer, i));
        buffer_append_u64(question, sum);
        sum = 0;
    }
}

bool offer_take(struct offer *offer, struct bytes answer)
{
    struct reader reader = {.rest = answer};
    bool same = false;

    assert(offer->bits > 0 && offer->bits <= 64);
    for (unsigned i = 0; i < offer->count; i++) {
        if (i == 0 || part_of(offer, i) != part_of(offer, i - 1))
            same = reader_u8(&reader) == 1;
        offer->lacking[i] |= !same;
    }
    return !reader.failed && reader.rest.size == 0;
}

unsigned offer_sort_out(struct offer *offer, struct merkle_item ret_items[static OFFER_ITEMS_MAX])
{
    unsigned moved = 0, left = 0;

    assert(offer->count <= OFFER_ITEMS_MAX);
    for (unsigned i = 0; i < offer->count; i++) {
        if (offer->lacking[i])
            offer->items[left++] = offer->items[i];
        else
            ret_items[moved++] = offer->items[i];
    }
    offer->count = left;
    offer->bits = 64;
    reset_items(offer);
    return moved;
}

bool offer_answer(const struct merkle_view *view, struct bytes question, struct buffer *answer)
{
    struct reader reader = {.rest = question};
    const unsigned bits = reader_u8(&reader);

    if (bits < partition_bits(view->layout->parameters.partitions) + PART_BITS || bits > 64)
        return false;
    while (reader.rest.size > 0) {
        const struct merkle_range part = {reader_u64(&reader), bits};
        const uint64_t theirs = reader_u64(&reader);

        if (reader.failed || answer->size == OFFER_ITEMS_MAX ||
            part.first & merkle_last((struct merkle_range){0, bits}) ||
            merkle_owner_index(view->layout, view->self,
                               layout_partition(view->layout, part.first)) < 0)
            return false;
        buffer_append_u8(answer, view->source.sum(view->source.context, part).hash == theirs);
    }
    return answer->size > 0;
}
