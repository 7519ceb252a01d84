/* SPDX-License-Identifier: Apache-2.0
 *
 * The write-back, which makes reads at a majority level monotonic. It is also known as blocking
 * read repair.
 *
 * A write that has failed, or is still under way, may be on only one owner. A get that asks this
 * owner shows it, and the next get could ask the two others. So a get whose result is not yet on a
 * majority of the owners first sends it to the rest, and answers when a majority has it. We call
 * the owners that have the result its *holders*. Every later read of a majority meets one of them.
 *
 * Unless its bucket has `dw = 0`, a get counts only synced copies, so that a power cut cannot take
 * back what it has shown. An owner whose last write of the key awaits its sync still replies at
 * once, but says so. It then gets the write-back like the others, and acknowledges that after the
 * sync. Had it held back its reply instead, the get would wait for one stalled disk although the
 * other owners have synced.
 *
 * The result must reach as many owners as a write at the get's level. While the partition moves,
 * that is a majority of the old and of the new owners. With a wide quorum it is such a majority in
 * enough regions, whose relays run this same stage.
 *
 * Owners that have no room count as holders when no others are left, so that full disks do not stop
 * reads. The guarantees list this as an exception.
 *
 * Source: the second phase of a read in "Sharing Memory Robustly in Message-Passing Systems", by
 * Attiya, Bar-Noy and Dolev (1995). */
#pragma once

#include "node/requests/private.h"

/* Whether the request is a get at a level that promises monotonic reads. Its own numbers replace
 * that promise, but those of its bucket's section do not, as long as a majority is left. */
static inline bool write_back_applies(const struct request *request)
{
    const enum consistency level = request->options.consistency;

    return level != CONSISTENCY_NONE && level != CONSISTENCY_ONE &&
           level != CONSISTENCY_LOCAL_ONE && 2 * request->pr > request->preflist.list.owner_count &&
           !(request->options.set & (RPC_OPTION_N | RPC_OPTION_R | RPC_OPTION_PR)) &&
           !request->writes && request->reading.hint_for == 0;
}

/* Whether this get is how a library fetches the context for an overwrite, a delete or a remove. */
static inline bool get_prepares_write(const struct request *request)
{
    return request->options.head && request->options.set & RPC_OPTION_NOTFOUND_OK &&
           !request->has_context;
}

/* Whether only synced copies count for this read or write-back. A relay does as its coordinator.
 * The read before a write only fetches a context, and the write waits for its own syncs. If
 * that read waited too, it would defeat the write's `dw: 0`. */
static inline bool write_back_syncs(const struct request *request)
{
    return request->options.dw != 0 &&
           (request->relayed || (write_back_applies(request) && !get_prepares_write(request)));
}

/* Whether the replies to the request's read show that enough owners in this region have `merged`,
 * which is the read's result in its encoded form. */
bool write_back_is_settled(const struct request *request, struct bytes merged);
/* Whether a get whose read has its outcome must enter this stage before it answers. */
bool write_back_is_needed(const struct request *request);
/* Sends the read's result, or at a relay request->object. The stage ends with the operation's
 * `answer_read`, or with an error. */
enum request_next write_back_start(struct requests *requests, struct request *request);
/* An owner has stored the object or has refused it, or is now believed down. */
enum request_next write_back_step(struct requests *requests, struct request *request,
                                  const struct write_event *event);
/* Answers the get if its outcome is known by now. */
enum request_next write_back_go_on(struct requests *requests, struct request *request);
enum request_next write_back_wake(struct requests *requests, struct request *request, bool over,
                                  bool half);
