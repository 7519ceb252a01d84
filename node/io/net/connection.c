/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/connection.h"

#include "node/io/clock.h"
#include "node/io/log.h"
#include "node/io/net/net.h"
#include "proto/base/memory.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    /* From this size on, copying a message costs more than a separate send. */
    LARGE_SIZE = 32 << 10,
    CROWDED_PAUSE = 16, /* output_pause is divided by this while the set has much unsent output */
    SHARE_US = 20000,   /* The time that one connection's messages may take in a turn. */
    CLOCK_MESSAGES = 8, /* That time is checked after every this many messages. */
};

void id_list_add(struct id_list *list, uint64_t id)
{
    if (list->count == list->capacity) {
        list->capacity = MAX(16U, list->capacity * 2);
        list->at = mem_resize(list->at, list->capacity, sizeof(*list->at));
    }
    list->at[list->count++] = id;
}

static uint64_t now_ms(void)
{
    return clock_us() / 1000;
}

void connections_init(struct connections *set, const struct connection_type *type,
                      struct transfer_queue *transfers, void *owner)
{
    assert(type->size >= sizeof(struct connection));
    *set = (struct connections){.type = type,
                                .loop = transfers->loop,
                                .transfers = transfers,
                                .owner = owner,
                                .share_us = SHARE_US,
                                .intake = UINT64_MAX};
}

struct connection *connection_find(struct connections *set, uint64_t id)
{
    uint32_t slot = (uint32_t)id;

    if (slot >= set->slot_count || set->slots[slot].generation != id >> 32)
        return NULL;
    return set->slots[slot].connection;
}

static uint64_t slot_take(struct connections *set, struct connection *connection)
{
    uint32_t slot = set->slot_count;

    if (set->first_free > 0) {
        slot = set->first_free - 1;
        set->first_free = set->slots[slot].next_free;
    } else {
        set->slots = mem_resize(set->slots, ++set->slot_count, sizeof(*set->slots));
        set->slots[slot] = (struct connection_slot){0};
    }
    set->slots[slot].connection = connection;
    set->slots[slot].generation++;
    return (uint64_t)set->slots[slot].generation << 32 | slot;
}

static void slot_give(struct connections *set, uint64_t id)
{
    uint32_t slot = (uint32_t)id;

    set->slots[slot].connection = NULL;
    set->slots[slot].next_free = set->first_free;
    set->first_free = slot + 1;
}

/* Watches the socket only while its input could be used. */
static void update_read_watcher(struct connection *connection)
{
    bool reads =
        connection->state == CONNECTION_LINGERING ||
        (connection->state == CONNECTION_OPEN && !connection->paused && !connection->choked &&
         !connection->late && !connection->finished && !connection->held);

    if (reads)
        ev_io_start(connection->set->loop, &connection->reader);
    else
        ev_io_stop(connection->set->loop, &connection->reader);
}

size_t connection_queued(const struct connection *connection)
{
    return output_pending(&connection->output).size + output_pending(&connection->content).size;
}

static size_t unsent(const struct connection *connection)
{
    return connection_queued(connection) + connection->promised;
}

void connection_count_unsent(struct connection *connection)
{
    size_t now = connection->state == CONNECTION_ENDED ? 0 : unsent(connection);

    assert(connection->set->unsent >= connection->counted);
    connection->set->unsent += now - connection->counted;
    connection->counted = now;
}

void connection_end(struct connection *connection, int error)
{
    struct connections *set = connection->set;

    if (connection->state == CONNECTION_ENDED)
        return;
    connection->state = CONNECTION_ENDED;
    connection_count_unsent(connection);
    connection_return_grant(connection);
    connection_count_kept(connection);
    ev_io_stop(set->loop, &connection->reader);
    ev_io_stop(set->loop, &connection->writer);
    (void)close(connection->fd);
    set->count--;
    id_list_add(&set->ended, connection->id);
    set->type->on_ended(connection, error);
}

static bool blocked(struct connection *connection)
{
    const struct connections *set = connection->set;
    size_t pause = set->type->output_pause;

    if (set->unsent_max > 0 && set->unsent > set->unsent_max / 2)
        pause /= CROWDED_PAUSE;
    if (pause > 0 && !connection->reads_on && unsent(connection) > pause)
        connection->choked = true;
    return connection->state != CONNECTION_OPEN || connection->paused || connection->choked ||
           connection->late;
}

static void note_partial(struct connection *connection, bool progress)
{
    if (connection->input.kept.size == 0 || blocked(connection))
        connection->partial_since_ms = 0;
    else if (progress || connection->partial_since_ms == 0)
        connection->partial_since_ms = now_ms();
}

/* Limits the time that one connection's messages take in a turn. Once that time is used up, its
 * remaining messages wait for the next turn, behind the other connections. */
static void check_time_share(struct connection *connection, unsigned handed, uint64_t *began_us)
{
    uint64_t now_us;

    if (handed % CLOCK_MESSAGES != 0)
        return;
    now_us = clock_us();
    if (handed == CLOCK_MESSAGES)
        *began_us = now_us;
    else if (now_us - *began_us >= connection->set->share_us && !connection->late) {
        connection->late = true;
        id_list_add(&connection->set->late, connection->id);
    }
}

/* Cuts messages off what arrived and hands them on, until none is complete or the core pauses the
 * connection. */
static bool process_input(struct connection *connection, struct bytes arrived)
{
    const struct connection_type *type = connection->set->type;
    struct bytes rest = input_add(&connection->input, arrived);
    unsigned handed = 0;
    uint64_t began_us = 0;

    while (!blocked(connection)) {
        struct bytes message;
        const char *why = "";
        int r = input_next(&connection->input, &rest, &message, &why);

        if (r == INPUT_E_MORE)
            break;
        if (r != 0) {
            rest.size = 0;
            type->on_refused(connection, why);
            break;
        }
        type->on_message(connection, message);
        check_time_share(connection, ++handed, &began_us);
    }
    input_keep(&connection->input, rest);
    if (connection->state == CONNECTION_ENDED)
        return handed > 0;
    if (connection->granted > 0 && handed > 0)
        connection_complete_grant(connection);
    if (connection->input.need > 0)
        connection_ask_grant(connection, blocked(connection));
    connections_shrink(connection->set, &connection->input.kept);
    note_partial(connection, handed > 0);
    update_read_watcher(connection);
    connection_count_kept(connection);
    return handed > 0;
}

void connection_receive(struct connection *connection, struct bytes content)
{
    const size_t kept = connection->input.kept.size, need = connection->input.need;

    /* Complete the buffered message first. The rest of `content` can then be parsed in place,
     * instead of being copied into the buffer. */
    if (connection->state == CONNECTION_OPEN && kept > 0 && need > kept &&
        content.size >= need - kept + LARGE_SIZE) {
        (void)process_input(connection, bytes_of(content.data, need - kept));
        content = bytes_of(content.data + (need - kept), content.size - (need - kept));
    }
    if (connection->state == CONNECTION_OPEN)
        (void)process_input(connection, content);
}

/* No complete message can be left in the input buffer, because a blocked connection is not read. */
static void on_half_close(struct connection *connection)
{
    connection->finished = true;
    input_fini(&connection->input);
    connection_return_grant(connection);
    connection_count_kept(connection);
    connection->partial_since_ms = 0;
    update_read_watcher(connection);
    connection->set->type->on_finished(connection);
}

static void on_readable(struct ev_loop *, ev_io *watcher, int)
{
    struct connection *connection = CONTAINER_OF(watcher, struct connection, reader);

    transfer_queue_add_reader(connection->set->transfers, connection);
}

void connection_after_receive(struct connection *connection, const void *data, ssize_t got)
{
    struct connections *set = connection->set;

    if (got == -EAGAIN || got == -EINTR)
        return;
    if (got == 0 && !ev_is_active(&connection->reader))
        return; /* it was paused or closed meanwhile; the next read finds the end again */
    set->traffic.received_bytes += (size_t)MAX(got, 0);
    if (got == 0 && connection->state == CONNECTION_OPEN && set->type->on_finished)
        on_half_close(connection);
    else if (got <= 0)
        connection_end(connection, (int)-got);
    else if (connection->state == CONNECTION_OPEN && connection->sealed)
        set->type->on_bytes(connection, bytes_of(data, (size_t)got));
    else
        connection_receive(connection, bytes_of(data, (size_t)got));
}

/* Closing a socket with unread input would reset the connection, which could destroy the last
 * answer on its way. So this half-closes it, and waits for the peer to close. */
static void linger(struct connection *connection)
{
    connection->state = CONNECTION_LINGERING;
    connection->closing_since_ms = now_ms();
    if (shutdown(connection->fd, SHUT_WR) < 0) {
        connection_end(connection, 0);
        return;
    }
    update_read_watcher(connection);
}

static void note_resumed(struct connection *connection)
{
    if (connection->resumed)
        return;
    connection->resumed = true;
    id_list_add(&connection->set->resumed, connection->id);
}

void connection_after_send(struct connection *connection)
{
    struct connections *set = connection->set;
    const ssize_t sent = connection->send_result;

    if (sent < 0 && sent != -EAGAIN && sent != -EINTR)
        connection_end(connection, (int)-sent);
    if (connection->state == CONNECTION_ENDED)
        return;
    connection->taking |= sent > 0;
    if (sent > 0 && connection->state == CONNECTION_FLUSHING)
        connection->closing_since_ms = now_ms();
    if (connection->state == CONNECTION_FLUSHING && connection_queued(connection) == 0 &&
        set->type->seal_end)
        set->type->seal_end(connection, output_buffer(&connection->output));
    if (connection_queued(connection) == 0) {
        ev_io_stop(set->loop, &connection->writer);
        connections_shrink(set, &connection->output.queue);
        connections_shrink(set, &connection->content.queue);
        if (connection->state == CONNECTION_FLUSHING)
            linger(connection);
    } else {
        if (connections_over_spare(set, &connection->output.queue))
            output_tighten(&connection->output);
        if (connections_over_spare(set, &connection->content.queue))
            output_tighten(&connection->content);
        ev_io_start(set->loop, &connection->writer);
    }
    if (connection->choked && unsent(connection) <= set->type->output_pause / 2) {
        connection->choked = false;
        note_resumed(connection);
    }
}

void connection_seal(struct connection *connection)
{
    struct bytes content = output_pending(&connection->content);

    if (connection->state == CONNECTION_ENDED || content.size == 0 ||
        output_pending(&connection->output).size >= SEAL_SIZE)
        return;
    content.size = MIN(content.size, SEAL_SIZE);
    connection->set->type->seal(connection, content, output_buffer(&connection->output));
    output_sent(&connection->content, content.size);
    connection_count_unsent(connection);
}

static void on_dialled(struct connection *connection)
{
    int error = 0;
    socklen_t size = sizeof(error);

    if (getsockopt(connection->fd, SOL_SOCKET, SO_ERROR, &error, &size) < 0)
        error = errno;
    if (error != 0) {
        connection_end(connection, error);
        return;
    }
    connection->state = CONNECTION_OPEN;
    ev_io_stop(connection->set->loop, &connection->writer);
    update_read_watcher(connection);
    connection->set->type->on_dialled(connection);
}

static void on_writable(struct ev_loop *, ev_io *watcher, int)
{
    struct connection *connection = CONTAINER_OF(watcher, struct connection, writer);

    if (connection->state == CONNECTION_DIALLING)
        on_dialled(connection);
    else
        transfer_queue_send_alone(connection);
}

struct connection *connection_new(struct connections *set, int fd, const struct address *address,
                                  enum connection_state state)
{
    struct connection *connection = mem_alloc(set->type->size);

    assert(state == CONNECTION_DIALLING || state == CONNECTION_OPEN);
    *connection = (struct connection){.set = set,
                                      .fd = fd,
                                      .state = state,
                                      .address = *address,
                                      .sealed = set->type->seal != NULL,
                                      .input.measure = set->type->measure};
    connection->id = slot_take(set, connection);
    set->count++;
    set->traffic.opened++;
    net_tune(fd);
    ev_io_init(&connection->reader, on_readable, fd, EV_READ);
    ev_io_init(&connection->writer, on_writable, fd, EV_WRITE);
    if (state == CONNECTION_DIALLING)
        ev_io_start(set->loop, &connection->writer);
    update_read_watcher(connection);
    return connection;
}

static void note_dirty(struct connection *connection)
{
    if (connection->dirty)
        return;
    connection->dirty = true;
    id_list_add(&connection->set->dirty, connection->id);
}

/* Returns true if `more` bytes may be queued, and false if the connection is not open. It ends a
 * connection whose output would exceed the limit. */
static bool reserve_output(struct connection *connection, size_t more)
{
    struct connections *set = connection->set;
    size_t pending = connection_queued(connection);

    if (connection->state != CONNECTION_OPEN)
        return false;
    if (pending > 0 && pending + more > set->type->output_max) {
        log_write(LOG_WARNING,
                  "output-overflow kind=%s unsent_bytes=%zu address=%s allowed_bytes=%zu",
                  set->type->name, pending, connection_name(connection).text,
                  (size_t)set->type->output_max);
        connection_end(connection, ENOBUFS);
        return false;
    }
    note_dirty(connection);
    return true;
}

static void note_queued(struct connection *connection)
{
    struct connections *set = connection->set;

    connection_count_unsent(connection);
    if (set->unsent_max > 0)
        connections_limit_unsent(set);
}

static struct buffer *open_content(struct connection *connection)
{
    return output_buffer(connection->sealed ? &connection->content : &connection->output);
}

void connection_promise(struct connection *connection, size_t size)
{
    connection->promised += size;
    if (size > connection->set->unsent_max / 2)
        connection_note_oversized(connection, size);
    if (connection->state != CONNECTION_ENDED)
        note_queued(connection);
}

void connection_release_promise(struct connection *connection, size_t size)
{
    assert(connection->promised >= size);
    connection->promised -= size;
    connection_count_unsent(connection);
}

void connection_send(struct connection *connection, struct bytes bytes)
{
    if (!reserve_output(connection, bytes.size))
        return;
    if (bytes.size >= LARGE_SIZE)
        bytes = connection_send_large(connection, bytes);
    buffer_append(open_content(connection), bytes.data, bytes.size);
    if (bytes.size > connection->set->unsent_max / 2)
        connection_note_oversized(connection, bytes.size);
    note_queued(connection);
}

void connection_send_frame(struct connection *connection, struct bytes content)
{
    if (!reserve_output(connection, FRAME_HEAD_SIZE + content.size))
        return;
    if (content.size < LARGE_SIZE) {
        frame_append(open_content(connection), content);
    } else {
        frame_append_head(open_content(connection), content.size);
        content = connection_send_large(connection, content);
        buffer_append(open_content(connection), content.data, content.size);
    }
    note_queued(connection);
}

struct buffer *connection_raw_output(struct connection *connection)
{
    note_dirty(connection);
    return output_buffer(&connection->output);
}

void connection_pause(struct connection *connection)
{
    connection->paused = true;
    connection->partial_since_ms = 0;
    update_read_watcher(connection);
}

void connection_resume(struct connection *connection)
{
    connection->paused = false;
    note_resumed(connection);
}

void connection_hold(struct connection *connection, bool held)
{
    connection->held = held;
    update_read_watcher(connection);
}

void connection_close(struct connection *connection)
{
    if (connection->state == CONNECTION_DIALLING) {
        connection_end(connection, 0);
    } else if (connection->state == CONNECTION_OPEN) {
        connection->state = CONNECTION_FLUSHING;
        connection->closing_since_ms = now_ms();
        update_read_watcher(connection);
        note_dirty(connection);
    }
}

void connections_close_all(struct connections *set)
{
    for (uint32_t i = 0; i < set->slot_count; i++) {
        if (set->slots[i].connection)
            connection_close(set->slots[i].connection);
    }
}

/* The list may grow during the walk. New entries are handled in the same walk. */
bool connections_process_resumed(struct connections *set)
{
    bool any = false;

    for (unsigned i = 0; i < set->resumed.count; i++) {
        struct connection *connection = connection_find(set, set->resumed.at[i]);

        if (!connection || connection->state == CONNECTION_ENDED)
            continue;
        connection->resumed = false;
        any = process_input(connection, bytes_of(NULL, 0)) || any;
    }
    set->resumed.count = 0;
    return any;
}

bool connections_next_turn(struct connections *set)
{
    bool any;

    if (set->waiting.count > 0)
        connections_give_grants(set);
    any = set->late.count > 0;
    for (unsigned i = 0; i < set->late.count; i++) {
        struct connection *connection = connection_find(set, set->late.at[i]);

        if (!connection || connection->state == CONNECTION_ENDED)
            continue;
        connection->late = false;
        note_resumed(connection);
    }
    set->late.count = 0;
    return any;
}

void connections_flush(struct connections *set)
{
    for (unsigned i = 0; i < set->dirty.count; i++) {
        struct connection *connection = connection_find(set, set->dirty.at[i]);

        if (!connection || connection->state == CONNECTION_ENDED)
            continue;
        if (ev_is_active(&connection->writer))
            connection->dirty = false;
        else
            transfer_queue_add_writer(set->transfers, connection);
    }
    set->dirty.count = 0;
}

static void release_connection(struct connection *connection)
{
    slot_give(connection->set, connection->id);
    input_fini(&connection->input);
    output_fini(&connection->content);
    output_fini(&connection->output);
    mem_free(connection);
}

void connections_reap(struct connections *set)
{
    for (unsigned i = 0; i < set->ended.count; i++)
        release_connection(connection_find(set, set->ended.at[i]));
    set->ended.count = 0;
    set->readers_before = set->readers;
    set->readers = 0;
}

void connections_fini(struct connections *set)
{
    for (uint32_t i = 0; i < set->slot_count; i++) {
        if (set->slots[i].connection)
            connection_end(set->slots[i].connection, 0);
    }
    connections_reap(set);
    mem_free(set->slots);
    mem_free(set->dirty.at);
    mem_free(set->resumed.at);
    mem_free(set->late.at);
    mem_free(set->waiting.at);
    mem_free(set->ended.at);
    *set = (struct connections){0};
}
