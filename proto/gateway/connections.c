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
    LINGER_US = 2 * SECOND_US, /* for a client to read its last answer and close */
    SMALL_SIZE = 4 << 10,
    /* A stop closes a connection that has been idle so long. A busy one is read a little longer,
     * since its next request may be on its way. */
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
    TAILQ_INIT(&gateway->due);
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
    TAILQ_REMOVE(&gateway->connections, connection, link);
    gateway->connection_count--;
    gateway->memory -= connection->counted;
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

/* Clients without a valid token cannot keep the others out by holding connections. */
static bool make_room(struct gateway *gateway)
{
    struct gateway_connection *oldest = TAILQ_FIRST(&gateway->unserved);

    if (gateway->connection_count < gateway->settings->connections_max)
        return true;
    for (unsigned i = 0; oldest && oldest->calls > 0 && i < 64; i++)
        oldest = TAILQ_NEXT(oldest, unserved_link);
    if (!oldest || oldest->calls > 0 || gateway->now_us < oldest->opened_us + SECOND_US)
        return false;
    evict(oldest);
    connection_free(oldest);
    return true;
}

struct gateway_connection *gateway_accept(struct gateway *gateway, enum gateway_protocol_id id,
                                          void *socket)
{
    struct gateway_connection *connection;

    if (!make_room(gateway)) {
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
    TAILQ_INSERT_TAIL(&gateway->unserved, connection, unserved_link);
    return connection;
}

void gateway_received(struct gateway_connection *connection, size_t size)
{
    if (connection->progress & GATEWAY_CLOSE)
        buffer_clear(&connection->input);
    else if (connection->read_by_us)
        connection->read_by_us += size * SLOW_US_PER_BYTE;
    gateway_touch(connection);
}

/* A client that has read quickly for a while has not earned a longer stall. */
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

bool gateway_has_room(const struct gateway_connection *connection, size_t size)
{
    const size_t others = connection->gateway->memory - connection->counted;

    return size <= SMALL_SIZE || others + size <= GATEWAY_MEMORY_MAX;
}

static bool output_is_full(const struct gateway_connection *connection)
{
    return connection->output.size + connection->unsent >=
           MAX(connection->protocol->output_max, (size_t)GATEWAY_OUTPUT_MAX);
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

/* An idle connection keeps no buffers. */
static void count_memory(struct gateway_connection *connection)
{
    size_t size;

    if (connection->input.size == 0 || connection->gone)
        buffer_fini(&connection->input);
    if (connection->output.size == 0 || connection->gone)
        buffer_fini(&connection->output);
    size = connection->input.size + connection->output.size + connection->unsent + connection->held;
    connection->gateway->memory += size - connection->counted;
    connection->counted = size;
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
    count_memory(connection);
    if (connection->gone && connection->wait_id &&
        connection->gateway->driver->abandon(connection->tenant, connection->wait_id))
        connection->calls--;
    if (connection->gone && connection->calls == 0)
        connection_free(connection);
}

/* The size of an answer is not known beforehand, so gateway_has_room alone is no bound. */
static void evict_largest(struct gateway *gateway)
{
    struct gateway_connection *largest = NULL, *connection;

    TAILQ_FOREACH(connection, &gateway->connections, link)
    {
        if (!largest || connection->counted > largest->counted)
            largest = connection;
    }
    if (largest)
        evict(largest);
}

void gateway_run(struct gateway *gateway)
{
    struct gateway_connection *connection;

    calls_end_due(gateway);
    /* Each has one turn, so that none can hold up the loop. */
    for (unsigned left = gateway->connection_count;
         left > 0 && (connection = TAILQ_FIRST(&gateway->due)); left--) {
        TAILQ_REMOVE(&gateway->due, connection, due_link); /* NOLINT(clang-analyzer-unix.Malloc) */
        connection->is_due = false;
        attend(connection);
        if (gateway->memory > 2 * (size_t)GATEWAY_MEMORY_MAX)
            evict_largest(gateway);
    }
}

static void sweep(struct gateway_connection *connection)
{
    const struct gateway *gateway = connection->gateway;
    const uint64_t now_us = gateway->now_us;
    const bool idle = connection->progress == 0 && !connection->write_by_us && !connection->is_due;

    if ((connection->read_by_us && now_us > connection->read_by_us) ||
        (connection->write_by_us && now_us > connection->write_by_us))
        evict(connection);
    else if (gateway->stopping && idle && now_us >= connection->active_us + STOP_IDLE_US)
        gateway_hang_up(connection);
}

void gateway_sweep(struct gateway *gateway)
{
    struct gateway_connection *connection;

    TAILQ_FOREACH(connection, &gateway->connections, link)
    {
        sweep(connection);
    }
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
