/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/victims.h"

#include "node/store/live.h"
#include "node/store/space.h"
#include "proto/memory.h"

#include <stdlib.h>

enum {
    USUAL_COUNT = 4,
    ROOM_MAX = 1 << 30, /* of one pass: it remembers each dead record */
};

struct candidate {
    const struct segment *segment;
    uint64_t room; /* on disk: a segment that was closed early takes its whole file */
    bool urgent;
};

/* Damage waits for space, so that it does not block the passes that make some. */
static bool is_urgent(const struct store *store, const struct segment *segment)
{
    return segment->doubtful ||
           (segment_has_damage(segment) && segment->live <= store_space_share(store));
}

static bool must_stay(const struct store *store, const struct segment *segment)
{
    return (segment->damaged && !store->forgiven) || (segment->stuck && segment->live > 0) ||
           segment->rests_until_ms > store->now_ms;
}

/* Whether giving it up is worth the copying: two thirds of it dead. Under uniform overwrites the
 * log then takes 1.65 times what is live, and a write has 0.5 records copied and 1.5 looked at; at
 * a half it would be 1.4 times, and 1 and 2 records.
 *
 * Where the disk is short a tenth is enough. But that must be dead records, not an unused end:
 * large records leave the same end unused in the next segment, and compaction would never rest. */
static bool is_worth_it(const struct candidate *candidate, bool pressed)
{
    const struct segment *segment = candidate->segment;

    if (candidate->urgent || segment->live < candidate->room / 3)
        return true;
    return pressed && segment->live + candidate->room / 10 < segment->size;
}

/* Urgent ones first, then by their live part. */
static int compare_candidates(const void *a, const void *b)
{
    const struct candidate *left = a, *right = b;
    /* Products of segment sizes fit: 2^32 times 2^31. */
    uint64_t left_part = left->segment->live * right->room;
    uint64_t right_part = right->segment->live * left->room;

    if (left->urgent != right->urgent)
        return left->urgent ? -1 : 1;
    if (left_part != right_part)
        return left_part < right_part ? -1 : 1;
    return (left->segment->id > right->segment->id) - (left->segment->id < right->segment->id);
}

/* The best first. */
static unsigned find_candidates(const struct store *store, struct candidate **ret_candidates)
{
    const bool pressed = store_floor(store) != STORE_FLOOR_NONE;
    struct candidate *found = NULL;
    unsigned count = 0;

    for (unsigned i = 0; i < store->segments.count; i++) {
        const struct segment *segment = &store->segments.at[i];
        const struct candidate candidate = {
            segment, MAX(segment->size, store->options.segment_bytes), is_urgent(store, segment)};

        if (!store_writer_sealed(&store->writer, segment->id))
            break;
        if (must_stay(store, segment) || !is_worth_it(&candidate, pressed))
            continue;
        if (!found)
            found = mem_resize(NULL, store->segments.count - i, sizeof(*found));
        found[count++] = candidate;
    }
    if (count > 1)
        qsort(found, count, sizeof(*found), compare_candidates);
    *ret_candidates = found;
    return count;
}

/* Several small rests make one large run in ring order: cold data becomes sequential. A pass waits
 * for two syncs however large it is, so under heavy writes it takes more. */
static bool has_place(const struct store *store, const struct store_victims *victims, uint64_t debt,
                      const struct segment *segment)
{
    const uint64_t live = victims->live + segment->live, usual = store->options.segment_bytes / 2;

    if (live > store_space_share(store))
        return false; /* copies that find no space would hold up deletes */
    if (victims->count == 0 || (victims->count < USUAL_COUNT && live <= usual))
        return true;
    return victims->count < STORE_VICTIMS_MAX &&
           victims->room < MIN(2 * debt, (uint64_t)ROOM_MAX) &&
           live <= MAX(usual, store->options.unsynced_bytes_max / 4);
}

void store_victims_choose(const struct store *store, uint64_t debt,
                          struct store_victims *ret_victims)
{
    CLEANUP(mem_freep) struct candidate *candidates = NULL;
    const unsigned count = find_candidates(store, &candidates);

    ret_victims->count = 0;
    ret_victims->live = ret_victims->room = 0;
    for (unsigned i = 0; i < count && has_place(store, ret_victims, debt, candidates[i].segment);
         i++) {
        ret_victims->at[ret_victims->count++] = candidates[i].segment->id;
        ret_victims->live += candidates[i].segment->live;
        ret_victims->room += candidates[i].room;
    }
    ret_victims->more = ret_victims->count > 0 && ret_victims->count < count;
}
