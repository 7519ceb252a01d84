/* SPDX-License-Identifier: Apache-2.0
 *
 * The life of a client's connection: turns, back pressure, limits and the stop. */
#include "proto/base/memory.h"
#include "proto/gateway/driver.h"

enum {
    SECOND_US = 1000 * 1000,
    /* A request must arrive, and an answer leave, in this time plus some time for each byte. */
    SLOW_US = 30 * SECOND_US,
    SLOW_US_PER_BYTE = 32,
    LINGER_US = 2 * SECOND_US, /* how long a client has to read its last answer and close */
    /* While others wait for memory, this replaces SLOW_US for a client that holds much of it. */
    PRESSED_SLOW_US = 5 * SECOND_US,
    SPARES_MAX = 128,
    SPARE_US = 5 * SECOND_US,
    SHRINK_SIZE = 256 << 10,
    /* During a stop, a connection is closed once it has been idle for this long. A busy one is read
     * a little longer, since its next request may be on its way. */
    STOP_IDLE_US = 100 * 1000,
    STOP_READING_US = SECOND_US,
    STOP_US = 20 * SECOND_US,
};

const struct gateway_protocol *gateway_protocol(enum gateway_protocol_id id)
{
    return id == GATEWAY_HTTP ? &http_protocol : &redis_protocol;
}

void gateway_init(struct gateway *gateway, const struct gateway_settings *settings,
                  const struct gateway_driver *driver)
{
    *gateway = (struct gateway){.settings = settings, .driver = driver};
    TAILQ_INIT(&gateway->connections);
    TAILQ_INIT(&gateway->unserved);
    TAILQ_INIT(&gateway->spares);
    TAILQ_INIT(&gateway->due);
    TAILQ_INIT(&gateway->waiting);
    TAILQ_INIT(&gateway->tenants);
    STAILQ_INIT(&gateway->pauses);
    STAILQ_INIT(&gateway->refusals);
}

static void connection_free(struct gateway_connection *connection)
{
    struct gateway *gateway = connection->gateway;

    connection->protocol->end(connection);
    tenants_leave(connection);
    if (connection->is_due)
        TAILQ_REMOVE(&gateway->due, connection, due_link);
    if (!connection->served)
        TAILQ_REMOVE(&gateway->unserved, connection, unserved_link);
    if (connection->spare)
        TAILQ_REMOVE(&gateway->spares, connection, unserved_link);
    gateway->spare_count -= connection->spare;
    budget_leave(connection);
    TAILQ_REMOVE(&gateway->connections, connection, link);
    gateway->connection_count--;
    buffer_fini(&connection->input);
    buffer_fini(&connection->output);
    mem_free(connection->state);
    mem_free(connection);
}

void gateway_fini(struct gateway *gateway)
{
    struct gateway_connection *next = TAILQ_FIRST(&gateway->connections);

    for (struct gateway_connection *connection; (connection = next);) {
        next = TAILQ_NEXT(connection, link);
        gateway_hang_up(connection);
        connection_free(connection);
    }
    tenants_sweep(gateway, true);
    redis_scripts_free(gateway);
}

void gateway_touch(struct gateway_connection *connection)
{
    if (!connection->is_due)
        TAILQ_INSERT_TAIL(&connection->gateway->due, connection, due_link);
    connection->is_due = true;
}

void gateway_hang_up(struct gateway_connection *connection)
{
    if (connection->gone)
        return;
    connection->gone = true;
    calls_note_close(connection);
    connection->gateway->driver->hang_up(connection);
    connection->counters->connections--;
    connection->unsent = 0;
    gateway_touch(connection);
}

static void evict(struct gateway_connection *connection)
{
    connection->counters->evicted += !connection->gone && !(connection->progress & GATEWAY_CLOSE);
    gateway_hang_up(connection);
}

void connection_note_served(struct gateway_connection *connection)
{
    if (!connection->served)
        TAILQ_REMOVE(&connection->gateway->unserved, connection, unserved_link);
    connection->served = true;
}

/* Returns whether there is room for another connection. At the limit, it closes the oldest idle
 * connection that no node has served. So clients without a valid token cannot keep others out by
 * holding connections. */
static bool make_room(struct gateway *gateway)
{
    struct gateway_connection *oldest = TAILQ_FIRST(&gateway->unserved);

    if (gateway->connection_count - gateway->spare_count < gateway->settings->connections_max)
        return true;
    for (unsigned i = 0; oldest && oldest->calls > 0 && i < 64; i++)
        oldest = TAILQ_NEXT(oldest, unserved_link);
    if (!oldest || oldest->calls > 0 || gateway->now_us < oldest->opened_us + SECOND_US)
        return false;
    evict(oldest);
    connection_free(oldest);
    return true;
}

/* Accepts an HTTP client beyond the limit of connections, for one request. A full gateway must
 * still answer /healthz and /metrics, and only the request shows whether the client wants those. */
static void make_spare(struct gateway_connection *connection)
{
    struct gateway *gateway = connection->gateway;
    struct gateway_connection *oldest = TAILQ_FIRST(&gateway->spares);

    if (gateway->spare_count == SPARES_MAX) {
        oldest->counters->refused += !oldest->gone && !(oldest->progress & GATEWAY_CLOSE);
        gateway_hang_up(oldest);
        connection_free(oldest);
    }
    connection->spare = connection->served = true;
    gateway->spare_count++;
    TAILQ_INSERT_TAIL(&gateway->spares, connection, unserved_link);
}

struct gateway_connection *gateway_accept(struct gateway *gateway, enum gateway_protocol_id id,
                                          void *socket)
{
    const bool has_room = make_room(gateway);
    struct gateway_connection *connection;

    if (!has_room && id != GATEWAY_HTTP) {
        gateway->counters[id].refused++;
        return NULL;
    }
    connection = mem_alloc(sizeof(*connection));
    connection->gateway = gateway;
    connection->protocol = gateway_protocol(id);
    connection->state = mem_alloc(connection->protocol->state_size);
    connection->counters = &gateway->counters[id];
    connection->socket = socket;
    connection->opened_us = connection->active_us = gateway->now_us;
    connection->counters->accepted++;
    connection->counters->connections++;
    gateway->connection_count++;
    TAILQ_INSERT_TAIL(&gateway->connections, connection, link);
    if (has_room)
        TAILQ_INSERT_TAIL(&gateway->unserved, connection, unserved_link);
    else
        make_spare(connection);
    return connection;
}

void gateway_received(struct gateway_connection *connection, size_t size)
{
    if (connection->input_ended)
        calls_note_close(connection);
    if (connection->progress & GATEWAY_CLOSE)
        buffer_clear(&connection->input);
    else if (connection->read_by_us)
        connection->read_by_us += size * SLOW_US_PER_BYTE;
    gateway_count_memory(connection);
    gateway_touch(connection);
}

/* The deadline is capped, so that a client cannot earn a long stall by reading quickly at first. */
void gateway_sent(struct gateway_connection *connection, size_t size)
{
    if (connection->write_by_us) {
        connection->write_by_us = MIN(connection->write_by_us + size * SLOW_US_PER_BYTE,
                                      connection->gateway->now_us + SLOW_US);
    }
}

void gateway_request_began(struct gateway_connection *connection)
{
    connection->read_by_us = 0;
}

static bool output_is_full(const struct gateway_connection *connection)
{
    return connection->output.size + connection->unsent >=
           MAX(connection->protocol->output_max, GATEWAY_OUTPUT_MAX);
}

static bool stop_reads_no_more(const struct gateway *gateway)
{
    return gateway->stopping && gateway->now_us >= gateway->stop_us + STOP_READING_US;
}

/* After GATEWAY_CLOSE, input is read and dropped: unread input would make the kernel reset the
 * connection, and the client would lose its last answer. */
bool gateway_wants_input(const struct gateway_connection *connection)
{
    if (connection->input_ended || (connection->progress & GATEWAY_CLOSE))
        return !connection->input_ended;
    if (stop_reads_no_more(connection->gateway) && !(connection->progress & GATEWAY_PARTIAL))
        return false;
    return !(connection->progress & GATEWAY_PAUSED) && !output_is_full(connection);
}

static void advance(struct gateway_connection *connection)
{
    const struct gateway *gateway = connection->gateway;
    unsigned progress = connection->protocol->advance(connection);

    if ((connection->input_ended && !(progress & GATEWAY_WORKING)) ||
        (stop_reads_no_more(gateway) && progress == 0))
        progress = GATEWAY_CLOSE;
    connection->progress = progress;
    connection->active_us = gateway->now_us;
    if (progress & GATEWAY_CLOSE)
        connection->read_by_us = 0;
}

static void set_deadlines(struct gateway_connection *connection)
{
    const uint64_t now_us = connection->gateway->now_us;
    const bool writes = connection->output.size + connection->unsent > 0;
    const bool closes = connection->progress & GATEWAY_CLOSE;
    const bool reads = (connection->progress & GATEWAY_PARTIAL) && gateway_wants_input(connection);

    if (!writes || !connection->write_by_us)
        connection->write_by_us = writes ? now_us + SLOW_US : 0;
    if (closes ? writes : !reads)
        connection->read_by_us = 0;
    else if (!connection->read_by_us)
        connection->read_by_us = now_us + (closes ? LINGER_US : SLOW_US);
    else if (!closes)
        connection->read_by_us = MIN(connection->read_by_us, now_us + SLOW_US);
}

/* Frees a connection's empty buffers, and shrinks an input buffer that an earlier, larger request
 * has left mostly unused. */
static void shrink_buffers(struct gateway_connection *connection)
{
    struct buffer *input = &connection->input;

    if (input->size == 0 || connection->gone) {
        buffer_fini(input);
    } else if (input->capacity > SHRINK_SIZE && input->size < input->capacity / 4) {
        input->data = mem_resize(input->data, input->size, 1);
        input->capacity = input->size;
    }
    if (connection->output.size == 0 || connection->gone)
        buffer_fini(&connection->output);
}

static void attend(struct gateway_connection *connection)
{
    const bool is_open = !connection->gone && !(connection->progress & GATEWAY_CLOSE);
    bool was_full;

    if (is_open && !output_is_full(connection))
        advance(connection);
    was_full = output_is_full(connection);
    if (!connection->gone && !connection->gateway->driver->flush(connection))
        gateway_hang_up(connection);
    if (was_full && !output_is_full(connection))
        gateway_touch(connection);
    set_deadlines(connection);
    if (connection->gone && connection->protocol->orphaned)
        connection->protocol->orphaned(connection);
    shrink_buffers(connection);
    budget_settle(connection);
    if (connection->gone && connection->wait_id &&
        connection->gateway->driver->abandon(connection->tenant, connection->wait_id))
        connection->calls--;
    if (connection->gone && connection->calls == 0)
        connection_free(connection);
}

void gateway_run(struct gateway *gateway)
{
    struct gateway_connection *connection;

    calls_end_due(gateway);
    redis_turns_resume(gateway);
    if (budget_wake_us(gateway) <= gateway->now_us)
        budget_wake(gateway);
    /* Each connection gets one turn, so that none can hold up the loop. */
    for (unsigned left = gateway->connection_count;
         left > 0 && (connection = TAILQ_FIRST(&gateway->due)); left--) {
        TAILQ_REMOVE(&gateway->due, connection, due_link); /* NOLINT(clang-analyzer-unix.Malloc) */
        connection->is_due = false;
        attend(connection);
    }
    redis_claims_run(gateway);
    while ((connection = budget_victim(gateway)))
        evict(connection);
}

/* Whether the connection has missed a deadline, or will within `early_us`. */
static bool is_slow(const struct gateway_connection *connection, uint64_t early_us)
{
    const uint64_t now_us = connection->gateway->now_us + early_us;

    return (connection->read_by_us && now_us > connection->read_by_us) ||
           (connection->write_by_us && now_us > connection->write_by_us);
}

static void sweep(struct gateway_connection *connection, bool pressed)
{
    const struct gateway *gateway = connection->gateway;
    const uint64_t now_us = gateway->now_us;
    const bool idle = connection->progress == 0 && !connection->write_by_us && !connection->is_due;
    /* Even an idle connection can hold much memory, in an open transaction. */
    const bool hoards = pressed && budget_holds_much(connection) &&
                        (is_slow(connection, SLOW_US - PRESSED_SLOW_US) ||
                         (idle && now_us > connection->active_us + PRESSED_SLOW_US));
    const bool overstays = connection->spare && now_us > connection->opened_us + SPARE_US;

    if (hoards || is_slow(connection, 0))
        evict(connection);
    else if (overstays ||
             (gateway->stopping && idle && now_us >= connection->active_us + STOP_IDLE_US))
        gateway_hang_up(connection);
}

void gateway_sweep(struct gateway *gateway)
{
    const bool pressed = budget_is_pressed(gateway);
    struct gateway_connection *connection;

    TAILQ_FOREACH(connection, &gateway->connections, link)
    {
        sweep(connection, pressed);
    }
    budget_wake(gateway);
    tenants_sweep(gateway, false);
}

void gateway_stop(struct gateway *gateway)
{
    struct gateway_connection *connection;

    if (gateway->stopping)
        return;
    gateway->stopping = true;
    gateway->stop_us = gateway->now_us;
    TAILQ_FOREACH(connection, &gateway->connections, link)
    {
        gateway_touch(connection);
    }
}

bool gateway_has_stopped(const struct gateway *gateway)
{
    uint64_t open = 0;

    for (unsigned i = 0; i < GATEWAY_PROTOCOLS; i++)
        open += gateway->counters[i].connections;
    return gateway->stopping && (open == 0 || gateway->now_us >= gateway->stop_us + STOP_US);
}
