/* SPDX-License-Identifier: Apache-2.0
 *
 * Notices links that keep timing out, although they open again at once. A wrong MTU has that
 * effect: the small packets of a handshake pass, and the first large one blocks the link for good.
 * A crash, a pause or a network partition looks different, because the next dial fails too.
 *
 * The stalls of all peers count together, because a copy tries one owner after another. */
#include "node/peers/private.h"

enum {
    REOPENED_MS = 2000,
    APART_MS = 4000, /* Links that time out closer together have met the same brief outage. */
    FORGOTTEN_MS = 60000,
    STALLS_NEEDED = 3,
};

void stalls_note_timeout(const struct peers *peers, struct lane *lane)
{
    lane->reopen_by_ms = peers->env->now_ms + REOPENED_MS + peer_slack_ms(lane->peer);
}

void stalls_note_hello(struct peers *peers, struct lane *lane)
{
    struct stalls *stalls = &peers->stalls;
    const uint64_t now_ms = peers->env->now_ms;

    if (now_ms < lane->reopen_by_ms && now_ms >= stalls->last_ms + APART_MS) {
        stalls->count = now_ms < stalls->last_ms + FORGOTTEN_MS ? stalls->count + 1 : 1;
        stalls->last_ms = now_ms;
        stalls->peer_id = lane->peer->id;
    }
    lane->reopen_by_ms = 0;
}

uint64_t peers_stalling(const struct peers *peers)
{
    const struct stalls *stalls = &peers->stalls;

    return stalls->count >= STALLS_NEEDED && peers->env->now_ms < stalls->last_ms + FORGOTTEN_MS
               ? stalls->peer_id
               : 0;
}
