/* SPDX-License-Identifier: Apache-2.0
 *
 * The memory budget, which both protocols share. A protocol asks gateway_has_room before it keeps
 * anything large, and waits if the answer is no. The budget is filled in tiers:
 *
 *     up to 3/4     large requests and answers; each connection leaves a quarter of what it finds
 *     up to 15/16   one connection that needs more before it can give back what it holds
 *     up to 31/32   small requests and answers
 *     the rest      tiny ones, such as /healthz, which never wait
 *
 * Some memory cannot be asked for beforehand, such as the answer to a write. If that takes the
 * gateway past its budget, the connection that holds most is closed. */
#include "proto/gateway/driver.h"

enum {
    PROGRAM_SIZE = 16 << 20, /* code, libraries and Lua */
    TINY_SIZE = 16 << 10,
    SMALL_SIZE = 256 << 10,
    CONNECTION_SIZE = 1 << 10,
    TLS_SIZE = 24 << 10, /* OpenSSL's state of one connection */
    ANSWER_SIZE_MAX = 64 << 20,
    RETRY_US = 5 * 1000, /* waiting connections retry at most this often */
    /* After a wait this long, slow clients that hold much memory are closed sooner. */
    PRESSURE_US = 1000 * 1000,
    WAIT_US = 30 * 1000 * 1000,
};

size_t gateway_budget(const struct gateway_settings *settings)
{
    return (size_t)(settings->memory_mib ? settings->memory_mib : GATEWAY_MEMORY_MIB_DEFAULT) << 20;
}

static size_t usable(const struct gateway *gateway)
{
    return gateway_budget(gateway->settings) - PROGRAM_SIZE;
}

static size_t connection_size(const struct gateway_settings *settings)
{
    return CONNECTION_SIZE + (settings->certificate_file ? TLS_SIZE : 0);
}

uint64_t gateway_connections_in_budget(const struct gateway_settings *settings)
{
    return gateway_budget(settings) / 2 / connection_size(settings);
}

size_t gateway_memory_used(const struct gateway *gateway)
{
    return gateway->memory + gateway->handle_memory +
           gateway->connection_count * connection_size(gateway->settings);
}

bool gateway_memory_is_tight(const struct gateway *gateway)
{
    return gateway_memory_used(gateway) > usable(gateway) / 2;
}

size_t gateway_room_max(const struct gateway *gateway)
{
    return usable(gateway) / 2;
}

size_t gateway_answer_max(const struct gateway *gateway)
{
    return MIN(gateway_budget(gateway->settings) / 8, ANSWER_SIZE_MAX);
}

void gateway_count_memory(struct gateway_connection *connection)
{
    /* The unused capacity of the input buffer counts too, up to SMALL_SIZE, because it is usually
     * memory that was used before, and so is resident. */
    const size_t input = MIN(connection->input.capacity, connection->input.size + SMALL_SIZE);
    const size_t size = input + connection->output.size + connection->unsent + connection->held;

    connection->gateway->memory += size - connection->counted;
    connection->counted = size;
}

/* --- waiting --- */

static void stop_waiting(struct gateway_connection *connection)
{
    if (connection->wanted)
        TAILQ_REMOVE(&connection->gateway->waiting, connection, waiting_link);
    connection->wanted = 0;
}

static void start_waiting(struct gateway_connection *connection, size_t wanted)
{
    struct gateway *gateway = connection->gateway;

    if (!connection->wanted) {
        TAILQ_INSERT_TAIL(&gateway->waiting, connection, waiting_link);
        connection->waiting_since_us = gateway->now_us;
        connection->counters->memory_waits++;
    }
    connection->wanted = wanted;
    connection->still_waits = true;
    gateway->refused_at = MAX(gateway->refused_at, gateway_memory_used(gateway));
}

bool gateway_has_waited_too_long(const struct gateway_connection *connection)
{
    return connection->wanted &&
           connection->gateway->now_us >= connection->waiting_since_us + WAIT_US;
}

uint64_t budget_wake_us(const struct gateway *gateway)
{
    return !TAILQ_EMPTY(&gateway->waiting) && gateway_memory_used(gateway) < gateway->refused_at
               ? gateway->retried_us + RETRY_US
               : UINT64_MAX;
}

void budget_wake(struct gateway *gateway)
{
    struct gateway_connection *connection;

    gateway->retried_us = gateway->now_us;
    gateway->refused_at = 0;
    TAILQ_FOREACH(connection, &gateway->waiting, waiting_link)
    {
        gateway_touch(connection);
    }
}

/* A client that does not read its answers has caused its own wait, so that wait does not count. */
bool budget_is_pressed(const struct gateway *gateway)
{
    const struct gateway_connection *connection;

    TAILQ_FOREACH(connection, &gateway->waiting, waiting_link)
    {
        if (connection->unsent == 0)
            return gateway->now_us >= connection->waiting_since_us + PRESSURE_US;
    }
    return false;
}

bool budget_holds_much(const struct gateway_connection *connection)
{
    return connection->counted > SMALL_SIZE;
}

/* --- granting --- */

/* A connection must leave a quarter of the room that the other connections leave free. `wanted` is
 * what it holds plus four times what it asks for, so that rule means that `wanted` is at most three
 * times the free room. Also, a connection that wants at least as much as the first in the queue may
 * not overtake it. */
static bool fits_as_large(const struct gateway_connection *connection, size_t wanted)
{
    const struct gateway *gateway = connection->gateway;
    const struct gateway_connection *first = TAILQ_FIRST(&gateway->waiting);

    if (first && first != connection && first->wanted <= wanted && first->unsent == 0)
        return false;
    return 3 * gateway_memory_used(gateway) + wanted <= 3 * (usable(gateway) / 4 * 3);
}

/* Connections that each hold a part of what they need could wait for each other for ever. So one at
 * a time may go past the limit, until it has an answer to send. */
static bool may_overdraw(struct gateway_connection *connection, size_t more)
{
    struct gateway *gateway = connection->gateway;

    if ((gateway->overdrawn && gateway->overdrawn != connection) ||
        connection->output.size + connection->unsent >= GATEWAY_OUTPUT_MAX ||
        gateway_memory_used(gateway) + more > usable(gateway) / 16 * 15)
        return false;
    gateway->overdrawn = connection;
    return true;
}

bool gateway_has_room(struct gateway_connection *connection, size_t more, enum gateway_need need)
{
    struct gateway *gateway = connection->gateway;
    size_t wanted;

    gateway_count_memory(connection);
    if (connection->counted + more <= TINY_SIZE)
        return true;
    if (more > SMALL_SIZE && gateway->driver->measure)
        gateway->driver->measure(gateway);
    wanted = connection->counted + 4 * more;
    if ((connection->counted + more <= SMALL_SIZE &&
         gateway_memory_used(gateway) + more <= usable(gateway) / 32 * 31) ||
        fits_as_large(connection, wanted) ||
        (need == GATEWAY_TO_FINISH && may_overdraw(connection, more))) {
        /* The connection may have been waiting for something larger, such as other values of the
         * same MGET. It gets a turn, so that it can ask for that again. */
        if (connection->wanted)
            gateway_touch(connection);
        stop_waiting(connection);
        return true;
    }
    start_waiting(connection, wanted);
    return false;
}

void budget_settle(struct gateway_connection *connection)
{
    gateway_count_memory(connection);
    if (!connection->still_waits)
        stop_waiting(connection);
    connection->still_waits = false;
    if (connection->gateway->overdrawn == connection &&
        (connection->unsent > 0 || !budget_holds_much(connection)))
        connection->gateway->overdrawn = NULL;
}

void budget_leave(struct gateway_connection *connection)
{
    struct gateway *gateway = connection->gateway;

    stop_waiting(connection);
    if (gateway->overdrawn == connection)
        gateway->overdrawn = NULL;
    gateway->memory -= connection->counted;
}

/* Returns the connection to close, or NULL. Closed connections count as freed, because their memory
 * soon will be. A connection that holds little is spared, unless there are so many that even this
 * is too much. */
struct gateway_connection *budget_victim(const struct gateway *gateway)
{
    struct gateway_connection *largest = NULL, *connection;
    size_t leaving = 0, little;

    if (gateway_memory_used(gateway) <= usable(gateway))
        return NULL;
    little = MIN(TINY_SIZE, usable(gateway) / 2 / MAX(gateway->connection_count, 1U));
    TAILQ_FOREACH(connection, &gateway->connections, link)
    {
        if (connection->gone)
            leaving += connection->counted;
        else if (connection->counted > (largest ? largest->counted : little))
            largest = connection;
    }
    return gateway_memory_used(gateway) - leaving > usable(gateway) ? largest : NULL;
}
