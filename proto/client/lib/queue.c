/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/queue.h"

enum {
    OUTPUT_SIZE_MIN = 4 << 10,
    OUTPUT_SIZE_MAX = 1 << 20,
    /* A link whose output stays full for longer than this counts as slow, and is skipped. */
    ROOM_US = 10 * 1000,
    /* A link may always have outstanding answers of this many bytes in total. */
    OWED_BYTES_MIN = 32 << 10,
    OWED_MIN = 4,
    WINDOW_MIN = 2 * LINK_WINDOW_UNIT,
    /* An idle link's window may open fully again this long after its last cut. */
    FORGET_US = 1000 * 1000,
};

/* --- the order --- */

/* Whether the newest request should go first, because the oldest has waited too long. A program
 * that keeps a fixed number of requests under way replaces each one that ends, so serving the
 * newest would starve the oldest. The oldest therefore go first as long as the recent rate of
 * answers clears the whole queue in time. */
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

/* --- the requests that a link has under way --- */

static void narrow_window(struct link *link, uint64_t size, uint64_t now_us)
{
    link->window.size = (unsigned)MIN(MAX(size, (uint64_t)WINDOW_MIN), link->window.size);
    link->window.cut_us = now_us;
}

/* The cut starts from what is under way, because the window may be far larger than that. */
static void cut_window(struct link *link, unsigned amount, uint64_t now_us)
{
    const unsigned used = (link->under_way - link->waits + 1) * LINK_WINDOW_UNIT;

    narrow_window(link, MIN(used, link->window.size) - amount, now_us);
}

static void widen_window(struct link *link, unsigned amount)
{
    link->window.size = MIN(link->window.size + amount, (unsigned)LINK_WINDOW_MAX);
}

void queue_adjust_window(struct client_turn *turn, const struct pending *pending, struct link *link,
                         enum attempt_end end)
{
    const uint64_t patience_us = turn->client->patience_us;
    const uint64_t timeout_us = pending->deadline_us - pending->submitted_us;
    const uint64_t span_us = patience_us ? MIN(patience_us, timeout_us) : timeout_us;
    const uint64_t took_us = turn->now_us - pending->sent_us;
    const bool is_quick = took_us <= span_us / 8 + turn->client->round_trip_us;

    if (pending->waits)
        return;
    if (end == ATTEMPT_OVERLOADED) {
        cut_window(link, LINK_WINDOW_UNIT, turn->now_us);
    } else if (patience_us && took_us > patience_us / 3 * 2) {
        /* The node refuses nothing, because it sees only the request's timeout, and the caller
         * gives up earlier. So shrink the window to the load at which the answer would have taken
         * half of the caller's time. */
        narrow_window(link, patience_us / 2 * pending->load * LINK_WINDOW_UNIT / took_us,
                      turn->now_us);
    } else if (end == ATTEMPT_TIMED_OUT || turn->now_us >= pending->deadline_us) {
        if (!is_quick && link->window.quick_us < pending->sent_us)
            cut_window(link, LINK_WINDOW_UNIT / 2, turn->now_us);
    } else if (is_quick) {
        link->window.quick_us = turn->now_us;
        widen_window(link, LINK_WINDOW_UNIT);
    } else {
        widen_window(link, LINK_WINDOW_UNIT / 16);
    }
}

void queue_note_idle(struct client_turn *turn, struct link *link)
{
    if (turn->client->pending.waiting.count == 0 && turn->now_us > link->window.cut_us + FORGET_US)
        link->window.size = LINK_WINDOW_MAX;
}

/* The time after which one caller gave up is only a rough sample, so this keeps a moving
 * average. */
void queue_hurry(struct client *client, uint64_t patience_us, uint64_t until_us)
{
    client->patience_us =
        client->patience_us ? (7 * client->patience_us + patience_us) / 8 : patience_us;
    client->hurry_until_us = until_us;
}
