/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends a large message at once, while it is in the processor's cache, instead of copying it into
 * the connection's queue. */
#include "node/io/net/connection.h"

/* Returns how many bytes the socket took. An error is ignored, because the next flush meets it
 * again. */
static size_t send_now(struct connection *connection, struct bytes bytes)
{
    struct transfer transfer = {connection->fd, (void *)bytes.data, bytes.size, 0};
    size_t sent;

    transfer_all(NULL, TRANSFER_SEND, &transfer, 1);
    sent = (size_t)MAX(transfer.result, 0);
    connection->set->traffic.sent_bytes += sent;
    connection->set->traffic.sends++;
    connection->taking |= sent > 0;
    return sent;
}

struct bytes connection_send_large(struct connection *connection, struct bytes bytes)
{
    size_t sent;

    if (!connection->sealed) {
        sent = connection_queued(connection) == 0 ? send_now(connection, bytes) : 0;
        return bytes_of(bytes.data + sent, bytes.size - sent);
    }
    if (output_pending(&connection->output).size > 0 ||
        output_pending(&connection->content).size + bytes.size > SEAL_SIZE)
        return bytes;
    connection_seal(connection);
    if (connection->state == CONNECTION_OPEN)
        connection->set->type->seal(connection, bytes, output_buffer(&connection->output));
    if (connection->state == CONNECTION_OPEN)
        output_sent(&connection->output, send_now(connection, output_pending(&connection->output)));
    return bytes_of(NULL, 0);
}
