/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/batches/together.h"

#include "proto/client/lib/batches/gather.h"

enum {
    BUSY_US = 2000 * 1000,
    APART_US = 1000, /* the most time between the submissions of two neighbours in a call */
};

void together_expect_gets(struct client *client, size_t count)
{
    client->together.few_id = client->pending.serial + 1;
    client->together.few_end = count <= TOGETHER_FEW_KEYS ? client->together.few_id + count : 0;
}

/* An owner then answers without asking another node, so the detour would only cost time. */
static bool reads_one_replica(const struct rpc_options *options)
{
    const enum consistency level = options->consistency;

    if ((options->set & RPC_OPTION_N) && options->n == 1)
        return true;
    if (options->set & RPC_OPTION_R)
        return options->r == 1 || options->r == RPC_QUORUM_ONE;
    return level == CONSISTENCY_ANY || level == CONSISTENCY_ONE || level == CONSISTENCY_LOCAL_ONE;
}

void together_mark(const struct client *client, struct pending *pending)
{
    if (pending->id < client->together.few_end && !pending_writes(pending) &&
        !reads_one_replica(&pending->request.options))
        pending->few_id = client->together.few_id;
}

void together_note_busy(struct client_turn *turn)
{
    turn->client->together.until_us = turn->now_us + BUSY_US;
}

void together_note_sent(struct client_turn *turn, const struct pending *pending,
                        const struct link *link)
{
    struct client_together *together = &turn->client->together;

    together->link = pending->few_id || turn->now_us < together->until_us ? link->id : 0;
    together->submitted_us = pending->submitted_us;
}

/* A request that is submitted while the batch is still unsent counts as part of the call, too. A
 * repeated one chooses its own node, because some may have failed it. */
static bool belongs(const struct client_turn *turn, const struct pending *pending,
                    const struct link *link)
{
    const uint64_t own_us = pending->submitted_us, last_us = turn->client->together.submitted_us;
    const bool follows = pending->few_id || own_us == turn->now_us ||
                         MAX(own_us, last_us) - MIN(own_us, last_us) <= APART_US;

    return follows && pending->batched && pending->attempts == 0 &&
           turn->now_us < pending->deadline_us && gather_may_join(link, pending);
}

/* The last request was the oldest or the newest, so its neighbour is now at that end. */
struct pending *together_find_batch_mate(struct client_turn *turn, struct link **ret_link)
{
    struct pending_table *table = &turn->client->pending;
    struct pending *oldest = pending_at(table, table->waiting.first);
    struct pending *newest = pending_at(table, table->waiting.last);
    unsigned index;
    struct link *link =
        endpoints_link(&turn->client->endpoints, turn->client->together.link, &index);

    if (!link || link->retired || !link_has_space(link))
        return NULL;
    *ret_link = link;
    if (belongs(turn, oldest, link))
        return oldest;
    return belongs(turn, newest, link) ? newest : NULL;
}
