/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/queue.h"

enum {
    OUTPUT_SIZE_MIN = 4 << 10,
    OUTPUT_SIZE_MAX = 1 << 20,
    ROOM_US = 10 * 1000, /* a link whose output stays full for longer is slow, and is passed over */
    OWED_BYTES_MIN = 32 << 10, /* a link may always be owed answers of this size in all */
    OWED_MIN = 4,
};

/* --- the order --- */

/* A program that keeps a fixed number of requests under way replaces each one that ends, so the
 * newest would starve the oldest. The order therefore stays as long as the recent rate of answers
 * clears the whole queue in time. */
bool queue_is_overdue(const struct client_turn *turn, const struct pending *oldest, unsigned count)
{
    const uint64_t timeout_us = oldest->deadline_us - oldest->submitted_us;
    const uint64_t waited_us = turn->now_us - oldest->submitted_us;
    const uint32_t answers = turn->client->answers - oldest->answers_before;

    if (turn->client->patience_us)
        return true;
    return waited_us > timeout_us / 2 &&
           (waited_us > timeout_us / 8 * 7 || count * waited_us > answers * (timeout_us / 4 * 3));
}

static bool is_unwanted(const struct client_turn *turn, const struct pending *pending)
{
    return turn->client->is_unwanted && turn->now_us > pending->submitted_us && !pending->hidden &&
           turn->client->is_unwanted(pending->tag);
}

struct pending *queue_next(struct client_turn *turn, struct pending *first)
{
    struct client *client = turn->client;

    /* A request that has begun is finished first, so that its work is not lost. */
    if (first->urgent || first->link || turn->now_us >= first->deadline_us)
        return first;
    if (is_unwanted(turn, first)) {
        first->deadline_us = turn->now_us;
        return first;
    }
    return queue_is_overdue(turn, first, client->pending.waiting.count)
               ? pending_at(&client->pending, client->pending.waiting.last)
               : first;
}

/* --- the output of a link --- */

void queue_note_sent(struct client *client, struct link *link, size_t size)
{
    if (link->out.size + size < link->out_size_max || link_is_full(link))
        return;
    client->has_room = true;
    if (!link->clogged)
        link->out_size_max = MIN(2 * link->out_size_max, (size_t)OUTPUT_SIZE_MAX);
}

void queue_note_clogged(struct link *link)
{
    if (!link->clogged)
        link->out_size_max = MAX(link->out_size_max / 2, (size_t)OUTPUT_SIZE_MIN);
    link->clogged = true;
}

bool queue_expects_room(struct client_turn *turn, unsigned index)
{
    const struct endpoints *endpoints = &turn->client->endpoints;
    const struct link *links = endpoints->at[index].links;

    for (unsigned lane = 0; links && lane < endpoints->lanes; lane++) {
        if (link_is_full(&links[lane]) && turn->now_us < links[lane].written_us + ROOM_US) {
            dispatch_wake(turn->client, links[lane].written_us + ROOM_US);
            return true;
        }
    }
    return false;
}

/* --- the answers that a link is owed --- */

void queue_note_answer(struct client_turn *turn, const struct pending *pending, struct link *link,
                       size_t size)
{
    const uint64_t period_us =
        (pending->deadline_us - pending->submitted_us) / 4 + 2 * turn->client->round_trip_us;
    struct link_answers *answers = &link->answers;
    size_t owed;

    answers->size = answers->size ? answers->size - answers->size / 8 + size / 8 : size;
    if (answers->size <= QUEUE_SMALL_ANSWER_SIZE) {
        queue_forget_answers(link);
        return;
    }
    if (turn->now_us >= answers->since_us + period_us) {
        answers->before = turn->now_us < answers->since_us + 2 * period_us ? answers->count : 0;
        answers->count = 0;
        answers->since_us = turn->now_us;
    }
    answers->count++;
    owed = MAX(OWED_BYTES_MIN / answers->size, (size_t)OWED_MIN);
    owed = MAX(owed + answers->count, (size_t)answers->before);
    link->under_way_max = (unsigned)MIN(owed, (size_t)ENDPOINT_PIPELINE_MAX);
}

void queue_forget_answers(struct link *link)
{
    link->answers.size = 0;
    link->under_way_max = ENDPOINT_PIPELINE_MAX;
}

/* --- callers that leave early --- */

void queue_hurry(struct client *client, uint64_t patience_us, uint64_t until_us)
{
    const struct endpoints *endpoints = &client->endpoints;

    /* The requests under way now take at least `patience_us`, so each link's window begins at half
     * of their number. */
    for (unsigned i = 0; !client->patience_us && i < endpoints->count; i++) {
        for (unsigned lane = 0; endpoints->at[i].links && lane < endpoints->lanes; lane++) {
            struct link *link = &endpoints->at[i].links[lane];

            if (link->state == LINK_UP)
                link->quarters_max = MAX(2 * (link->under_way - link->waits), 4U);
        }
    }
    client->patience_us = patience_us;
    client->hurry_until_us = until_us;
}

/* In each round trip the window doubles while answers are quick, and grows by a quarter while they
 * are in good time. A late answer shrinks it to the load that would have taken half of the time. */
void queue_note_haste(struct client_turn *turn, const struct pending *pending, struct link *link)
{
    const uint64_t took_us = turn->now_us - pending->sent_us,
                   patience_us = turn->client->patience_us;
    const unsigned used = 4 * (link->under_way - link->waits + 1);
    const uint64_t fitting = (pending->load * patience_us * 2) / MAX(took_us, UINT64_C(1));

    if (took_us > patience_us / 3 * 2)
        link->quarters_max = MIN(link->quarters_max, (unsigned)MAX(fitting, UINT64_C(4)));
    else if (link->quarters_max < MIN(2 * used, 4U * ENDPOINT_PIPELINE_MAX))
        link->quarters_max += took_us < patience_us / 8 ? 4 : 1;
}

void queue_review_hurry(struct client_turn *turn)
{
    const struct endpoints *endpoints = &turn->client->endpoints;

    if (turn->now_us < turn->client->hurry_until_us)
        return;
    turn->client->patience_us = 0;
    for (unsigned i = 0; i < endpoints->count; i++) {
        for (unsigned lane = 0; endpoints->at[i].links && lane < endpoints->lanes; lane++)
            endpoints->at[i].links[lane].quarters_max = 4 * ENDPOINT_PIPELINE_MAX;
    }
}
