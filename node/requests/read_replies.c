/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps and merges the objects that a read quorum receives. */
#include "node/requests/read_quorum.h"
#include "proto/base/memory.h"
#include "proto/wire/message.h"

enum { REPLY_KEPT_MAX = 4096 }; /* a reply buffer up to this size is kept for the next read */

static struct bytes copy_first_reply(struct read_quorum *read, struct bytes encoded)
{
    buffer_clear(&read->first_reply);
    buffer_append(&read->first_reply, encoded.data, encoded.size);
    return buffer_bytes(&read->first_reply);
}

/* Keeps a reply until the read is cleared. It is copied unless the read borrows it. */
static struct bytes keep_reply(struct read_quorum *read, struct bytes encoded)
{
    assert(read->reply_count < ARRAY_SIZE(read->replies));
    if (read->reply_count > 0)
        encoded.data = mem_copy(encoded.data, encoded.size);
    else if (!read->borrows)
        encoded = copy_first_reply(read, encoded);
    return read->replies[read->reply_count++] = encoded;
}

void read_quorum_keep(struct read_quorum *read)
{
    const struct bytes borrowed = read->replies[0];
    bool decoded;

    assert(read->borrows && read->reply_count == 1);
    read->borrows = false;
    read->replies[0] = copy_first_reply(read, borrowed);
    for (unsigned i = 0; i < read->count; i++)
        if (read->targets[i].reply.data == borrowed.data)
            read->targets[i].reply = read->replies[0];
    decoded = object_decode(&read->merged, read->replies[0]);
    assert(decoded);
}

/* Joins the object to `merged`. False: it cannot be decoded. */
static bool join(struct read_quorum *read, struct bytes encoded)
{
    CLEANUP(object_fini) struct object object = {0};

    if (!read->has_merged)
        return object_decode(&read->merged, encoded);
    if (!object_decode(&object, encoded))
        return false;
    object_join(&read->merged, &object);
    return true;
}

void read_replies_renew_digest(struct read_quorum *read)
{
    const struct read_options *options = &read->options;

    if (read->digests && read->has_merged)
        read->digest =
            object_digest(&read->merged, options->tree_key, options->bucket, options->key);
}

static void merge(struct read_quorum *read, struct read_target *target, struct bytes encoded)
{
    assert(!read->too_large);
    for (unsigned i = 0; i < read->reply_count; i++) {
        if (bytes_equal(read->replies[i], encoded)) {
            target->reply = read->replies[i];
            target->state = READ_MERGED;
            return;
        }
    }
    if (read->reply_count == ARRAY_SIZE(read->replies))
        return;
    encoded = keep_reply(read, encoded);
    if (!join(read, encoded)) {
        read->reply_count--;
        if (read->reply_count > 0)
            mem_free((void *)encoded.data);
        target->state = READ_REFUSED;
        target->outcome = MESSAGE_UNREADABLE;
        return;
    }
    target->reply = encoded;
    target->state = READ_MERGED;
    read->too_large = !object_within_limits(&read->merged);
    read->has_merged = !read->too_large;
    read_replies_renew_digest(read);
}

void read_replies_merge(struct read_quorum *read, struct read_target *target,
                        const struct read_event *event)
{
    if (read->reply_count > 0) {
        merge(read, target, event->object);
        return;
    }
    /* The object is borrowed, not copied, if it probably finishes the read, or if it is large. */
    read->borrows =
        event->lent && (read->unanimous.awaited == 1 || event->object.size > REPLY_KEPT_MAX);
    merge(read, target, event->object);
    if (read->reply_count == 0)
        read->borrows = false;
    else
        read->first_hash = event->item_hash;
}

bool read_quorum_add(struct read_quorum *read, struct bytes object, uint64_t date,
                     struct bytes *ret_kept)
{
    struct read_target region = {0};

    if (read->borrows)
        read_quorum_keep(read);
    if (!read->too_large)
        merge(read, &region, object);
    *ret_kept = region.reply;
    read->date = MAX(read->date, date);
    if (read->too_large && read->answered)
        read->outcome = READ_E_TOO_LARGE;
    return read->too_large || region.state == READ_MERGED;
}

struct bytes read_quorum_bytes(const struct read_quorum *read, struct buffer *buffer)
{
    assert(read->has_merged);
    if (read->reply_count == 1)
        return read->replies[0]; /* equal objects have equal bytes */
    buffer_clear(buffer);
    object_encode(&read->merged, buffer);
    return buffer_bytes(buffer);
}

void read_quorum_clear(struct read_quorum *read)
{
    if (read->count == 0) /* It has not been used since it was last cleared. */
        return;
    for (unsigned i = 1; i < read->reply_count; i++)
        mem_free((void *)read->replies[i].data);
    memset(read, 0, offsetof(struct read_quorum, merged));
    object_clear(&read->merged);
    if (read->first_reply.capacity > REPLY_KEPT_MAX)
        buffer_fini(&read->first_reply);
}

void read_quorum_fini(struct read_quorum *read)
{
    read_quorum_clear(read);
    object_fini(&read->merged);
    buffer_fini(&read->first_reply);
}
