/* SPDX-License-Identifier: Apache-2.0
 *
 * A follower's cursor: for each partition that it follows, a bookmark at each owner. Clients keep
 * cursors for long, and show them to any node, so later releases must read this encoding. */
#pragma once

#include "node/cluster/cluster.h"
#include "node/replica/following/bookmarks.h"
#include "proto/wire/rpc.h"

struct follow_cursor {
    const struct layout *layout; /* Borrowed. The bookmarks are in the order of its owners. */
    unsigned region, owners;
    uint64_t cluster_id, query;
    /* The partitions that are followed: either the single one of a group, or all. */
    unsigned first, count;
    bool caught_up;
    bool is_first;   /* The request has brought no bookmarks. */
    bool from_now;   /* A reset skips the keys that exist, and does not send them again. */
    bool *reset_due; /* For each partition from `first` on, whether its reset is due. */
    struct bookmark *bookmarks;
};

static inline struct bookmark *cursor_bookmarks(const struct follow_cursor *cursor,
                                                unsigned partition)
{
    assert(partition - cursor->first < cursor->count);
    return &cursor->bookmarks[(size_t)(partition - cursor->first) * cursor->owners];
}

/* Returns whether the follower is still rereading the partition after a reset, so that this owner
 * has older keys left to report. */
static inline bool bookmark_is_copying(struct bookmark bookmark)
{
    return bookmark.reset > bookmark.next;
}

bool follow_cursor_is_copying(const struct follow_cursor *cursor);

/* Decodes the request's cursor, and leaves out the bookmarks of nodes that are no longer owners. If
 * the request has none, or "now", a reset is due in all partitions. Unless it returns 0, `why` is
 * filled. */
MUST_CHECK int follow_cursor_open(struct follow_cursor *cursor, const struct cluster *cluster,
                                  const struct rpc_request *request, struct rpc_refusal *why);
void follow_cursor_encode(const struct follow_cursor *cursor, struct buffer *ret_bytes);
void follow_cursor_fini(struct follow_cursor *cursor);

static inline void bookmark_append(struct buffer *buffer, struct bookmark bookmark)
{
    buffer_append_u64(buffer, bookmark.run);
    buffer_append_u64(buffer, bookmark.next);
    buffer_append_u64(buffer, bookmark.reset);
}

static inline struct bookmark bookmark_read(struct reader *reader)
{
    struct bookmark bookmark = {.run = reader_u64(reader)};

    bookmark.next = reader_u64(reader);
    bookmark.reset = reader_u64(reader);
    return bookmark;
}
