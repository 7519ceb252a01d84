/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/admin.h"

#include "node/io/clock.h"
#include "node/io/log.h"
#include "node/io/loop/timer.h"
#include "node/io/net/net.h"
#include "node/io/net/stream.h"
#include "proto/base/text.h"
#include "proto/metrics/exposition.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

enum { READ_SIZE = 4096 };
static const double exchange_s = 5., patience_s = (double)ADMIN_WAIT_MS / 1e3;

static const char plain[] = "text/plain; charset=utf-8";

static void close_connection(struct admin_connection *connection)
{
    struct ev_loop *loop = connection->admin->loop;

    if (connection->fd < 0)
        return;
    ev_io_stop(loop, &connection->reader);
    ev_io_stop(loop, &connection->writer);
    ev_timer_stop(loop, &connection->deadline);
    ev_timer_stop(loop, &connection->patience);
    (void)close(connection->fd);
    connection->fd = -1;
    tls_free(TAKE(connection->tls));
    buffer_fini(&connection->input);
    buffer_fini(&connection->output);
}

/* --- answers --- */

static void add_line(struct buffer *body, const char *line)
{
    text_append(body, line);
    text_append(body, "\n");
}

/* Fills in the body and its type. */
static enum http_status render_path(struct admin_source *source, struct bytes path,
                                    struct buffer *body, const char **ret_type)
{
    char why[NODE_ERROR_SIZE];

    *ret_type = plain;
    if (bytes_equal(path, bytes_of_string("/"))) {
        *ret_type = "text/html; charset=utf-8";
        buffer_append(body, admin_page.data, admin_page.size);
        return HTTP_OK;
    }
    if (bytes_equal(path, bytes_of_string("/dashboard.json"))) {
        *ret_type = "application/json";
        source->dashboard(source, body);
        return HTTP_OK;
    }
    if (bytes_equal(path, bytes_of_string("/metrics"))) {
        *ret_type = EXPOSITION_CONTENT_TYPE;
        source->metrics(source, body);
        return HTTP_OK;
    }
    if (bytes_equal(path, bytes_of_string("/status"))) {
        *ret_type = "application/json";
        source->status(source, body);
        return HTTP_OK;
    }
    if (bytes_equal(path, bytes_of_string("/healthz"))) {
        add_line(body, "ok");
        return HTTP_OK;
    }
    if (bytes_equal(path, bytes_of_string("/readyz"))) {
        bool ready = source->ready(source, why);

        add_line(body, ready ? "ready" : why);
        return ready ? HTTP_OK : HTTP_UNAVAILABLE;
    }
    if (bytes_equal(path, bytes_of_string("/caught-up"))) {
        bool caught_up = source->caught_up(source, why);

        add_line(body, caught_up ? "caught up" : why);
        return caught_up ? HTTP_OK : HTTP_UNAVAILABLE;
    }
    if (bytes_equal(path, bytes_of_string("/warmed-up"))) {
        bool warmed_up = source->warmed_up(source, why);

        add_line(body, warmed_up ? "warmed up" : why);
        return warmed_up ? HTTP_OK : HTTP_UNAVAILABLE;
    }
    add_line(body, "there are /, /metrics, /healthz, /readyz, /warmed-up, /caught-up and /status");
    return HTTP_NOT_FOUND;
}

/* Returns why the rules for TLS deny this page to the client, or NULL if they allow it. */
static const char *tls_refusal(const struct admin_connection *connection)
{
    static const char *const probes[] = {"/healthz", "/readyz", "/warmed-up", "/caught-up"};
    const struct admin *admin = connection->admin;

    for (unsigned i = 0; i < ARRAY_SIZE(probes); i++) {
        if (bytes_equal(connection->request.path, bytes_of_string(probes[i])))
            return NULL;
    }
    if (connection->tls)
        return tls_is_anonymous(connection->tls) ? "this page requires a client certificate" : NULL;
    if (admin->certificates && admin->config->tls == TLS_REQUIRED)
        return "this page requires TLS: use https://";
    return NULL;
}

static void append_answer(struct admin_connection *connection, const struct http_answer *answer)
{
    CLEANUP(buffer_fini) struct buffer text = {0};

    http_answer_append(answer, connection->tls ? &text : &connection->output);
    if (connection->tls && tls_seal(connection->tls, buffer_bytes(&text), &connection->output) == 0)
        tls_close(connection->tls, &connection->output);
}

/* Queues the answer. With HTTP_OK its body is the requested page, and otherwise an explanation of
 * the error. */
static void send_response(struct admin_connection *connection, enum http_status status)
{
    CLEANUP(buffer_fini) struct buffer body = {0};
    struct http_answer answer = {.type = plain, .now_s = clock_wall_ms() / 1000};

    if (status == HTTP_OK) {
        answer.status =
            render_path(connection->admin->source, connection->request.path, &body, &answer.type);
        answer.head = connection->request.head;
    } else {
        answer.status = status;
        add_line(&body, http_status_text(status));
        if (status == HTTP_FORBIDDEN && tls_refusal(connection))
            add_line(&body, tls_refusal(connection));
        else if (!connection->tls && tls_begins(buffer_bytes(&connection->input)))
            add_line(&body, measure_found_tls);
        else if (proxy_header_begins(buffer_bytes(&connection->input)))
            add_line(&body, measure_found_proxy);
        else if (status == HTTP_FORBIDDEN)
            add_line(&body, "use an IP address, or add this host name to the setting admin_host");
    }
    answer.body = buffer_bytes(&body);
    append_answer(connection, &answer);
}

/* --- the exchange --- */

/* Closing with input unread would reset the connection, and could destroy the answer on its way. */
static void end_response(struct admin_connection *connection)
{
    ev_io_stop(connection->admin->loop, &connection->writer);
    connection->finished = true;
    if (shutdown(connection->fd, SHUT_WR) < 0 || !ev_is_active(&connection->reader))
        close_connection(connection);
}

static void flush_response(struct admin_connection *connection)
{
    const struct buffer *output = &connection->output;
    ssize_t sent = send(connection->fd, output->data + connection->sent,
                        output->size - connection->sent, MSG_NOSIGNAL | MSG_DONTWAIT);

    if (sent < 0 && errno != EAGAIN && errno != EINTR) {
        close_connection(connection);
        return;
    }
    connection->sent += (size_t)MAX(sent, 0);
    if (connection->sent < output->size)
        ev_io_start(connection->admin->loop, &connection->writer);
    else if (connection->asked && connection->awaited == 0)
        end_response(connection);
    else
        /* Only a message of the handshake was sent. */
        ev_io_stop(connection->admin->loop, &connection->writer);
}

static void on_writable(struct ev_loop *, ev_io *watcher, int)
{
    flush_response(CONTAINER_OF(watcher, struct admin_connection, writer));
}

static void show_snapshot(struct admin_connection *connection)
{
    ev_timer_stop(connection->admin->loop, &connection->patience);
    connection->awaited = 0;
    send_response(connection, HTTP_OK);
    flush_response(connection);
}

static void on_snapshot_timeout(struct ev_loop *, ev_timer *watcher, int)
{
    show_snapshot(CONTAINER_OF(watcher, struct admin_connection, patience));
}

void admin_snapshot_ready(struct admin *admin, uint64_t snapshot)
{
    for (unsigned i = 0; i < ADMIN_CONNECTIONS_MAX; i++) {
        struct admin_connection *connection = &admin->connections[i];

        if (connection->fd >= 0 && connection->awaited > 0 && connection->awaited <= snapshot)
            show_snapshot(connection);
    }
}

/* /healthz only says that the process lives, so it needs no snapshot. */
static bool request_snapshot(struct admin_connection *connection)
{
    struct admin_source *source = connection->admin->source;
    const struct bytes path = connection->request.path;

    if (bytes_equal(path, bytes_of_string("/dashboard.json")))
        connection->awaited = source->ask(source, ADMIN_STATUS | ADMIN_DASHBOARD);
    else if (!bytes_equal(path, bytes_of_string("/healthz")))
        connection->awaited = source->ask(source, ADMIN_STATUS);
    return connection->awaited > 0;
}

static bool check_host(const struct admin_connection *connection)
{
    const struct admin *admin = connection->admin;
    CLEANUP(buffer_fini) struct buffer host = {0};
    char address[ADDRESS_TEXT_SIZE];

    if (admin_host_allowed(admin->config, admin->loopback, &connection->request))
        return true;
    address_text(&connection->address, address);
    effects_escape(&host, connection->request.host);
    log_write(LOG_WARNING, "access-denied code=admin_host client=%s host=\"%.*s\"", address,
              (int)host.size, (const char *)host.data);
    return false;
}

static void take_request(struct admin_connection *connection, struct bytes arrived)
{
    enum http_status status = HTTP_OK;
    int r;

    buffer_append(&connection->input, arrived.data, arrived.size);
    r = http_parse(buffer_bytes(&connection->input), &connection->request, &status);
    if (proxy_header_begins(buffer_bytes(&connection->input))) {
        char address[ADDRESS_TEXT_SIZE];

        address_text(&connection->address, address);
        log_write(LOG_WARNING, "admin-refused code=proxy client=%s reason=\"%s\"", address,
                  measure_found_proxy);
        status = HTTP_BAD_REQUEST;
        r = HTTP_E_REFUSED;
    }
    if (r == HTTP_E_MORE)
        return;
    connection->asked = true;
    if (r == 0 && (tls_refusal(connection) || !check_host(connection))) {
        status = HTTP_FORBIDDEN;
    } else if (r == 0 && request_snapshot(connection)) {
        timer_start(connection->admin->loop, &connection->patience, patience_s);
        return;
    }
    send_response(connection, status);
    flush_response(connection);
}

static void take_records(struct admin_connection *connection, struct bytes arrived)
{
    CLEANUP(buffer_fini) struct buffer content = {0};
    int r = connection->shaken ? 0 : tls_handshake(connection->tls, &arrived, &connection->output);

    if (r == 0 && !connection->shaken)
        certificates_note_used_name(connection->admin->certificates, connection->tls,
                                    connection->fd);
    connection->shaken = r == 0;
    if (r == 0)
        r = tls_open(connection->tls, arrived, &content, &connection->output);
    if (r == TLS_E_FAILED) {
        char address[ADDRESS_TEXT_SIZE];

        address_text(&connection->address, address);
        log_write(LOG_WARNING, "admin-refused code=tls client=%s reason=\"it %s\"", address,
                  tls_failure(connection->tls));
        buffer_reserve(&connection->output, 1);
        connection->asked = true; /* the alert is its answer */
    }
    if (connection->sent < connection->output.size || connection->asked)
        flush_response(connection);
    if (connection->fd >= 0 && !connection->asked && content.size > 0)
        take_request(connection, buffer_bytes(&content));
}

static void take_bytes(struct admin_connection *connection, struct bytes arrived)
{
    struct certificates *certificates = connection->admin->certificates;
    const bool begins_tls = !connection->heard && certificates && tls_begins(arrived);

    connection->heard = true;
    if (begins_tls)
        connection->tls = certificates_accept(certificates, true);
    if (connection->tls)
        take_records(connection, arrived);
    else if (begins_tls)
        close_connection(connection); /* there is no memory */
    else
        take_request(connection, arrived);
}

static void on_readable(struct ev_loop *loop, ev_io *watcher, int)
{
    struct admin_connection *connection = CONTAINER_OF(watcher, struct admin_connection, reader);
    uint8_t bytes[READ_SIZE];
    ssize_t got = recv(connection->fd, bytes, sizeof(bytes), MSG_DONTWAIT);

    if (got < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    if (got < 0 || (got == 0 && (connection->finished || !connection->asked)))
        close_connection(connection);
    else if (got == 0)
        ev_io_stop(loop, &connection->reader); /* the client may still read its answer */
    else if (!connection->asked)
        take_bytes(connection, bytes_of(bytes, (size_t)got));
}

static void on_deadline(struct ev_loop *, ev_timer *watcher, int)
{
    close_connection(CONTAINER_OF(watcher, struct admin_connection, deadline));
}

/* --- connections --- */

/* Returns a free slot. If there is none, it closes the oldest connection and returns that slot. */
static struct admin_connection *find_slot(struct admin *admin)
{
    struct admin_connection *oldest = &admin->connections[0];

    for (unsigned i = 0; i < ADMIN_CONNECTIONS_MAX; i++) {
        struct admin_connection *each = &admin->connections[i];

        if (each->fd < 0)
            return each;
        if (each->number < oldest->number)
            oldest = each;
    }
    close_connection(oldest);
    return oldest;
}

static void on_accept(struct listener *listener, int fd, const struct address *address)
{
    struct admin *admin = CONTAINER_OF(listener, struct admin, listener);
    struct admin_connection *connection = find_slot(admin);

    *connection = (struct admin_connection){
        .admin = admin, .fd = fd, .address = *address, .number = admin->accepted++};
    net_tune(fd);
    ev_io_init(&connection->reader, on_readable, fd, EV_READ);
    ev_io_init(&connection->writer, on_writable, fd, EV_WRITE);
    ev_init(&connection->deadline, on_deadline);
    ev_init(&connection->patience, on_snapshot_timeout);
    ev_io_start(admin->loop, &connection->reader);
    timer_start(admin->loop, &connection->deadline, exchange_s);
}

int admin_init(struct admin *admin, const struct address *address, const struct node_config *config,
               struct ev_loop *loop, struct admin_source *source)
{
    *admin = (struct admin){
        .loop = loop, .source = source, .config = config, .loopback = address_is_loopback(address)};
    source->admin = admin;
    for (unsigned i = 0; i < ADMIN_CONNECTIONS_MAX; i++)
        admin->connections[i] = (struct admin_connection){.admin = admin, .fd = -1};
    return listener_init(&admin->listener, "admin", address, loop);
}

void admin_start(struct admin *admin)
{
    admin->listener.on_accept = on_accept;
    listener_start(&admin->listener);
}

void admin_fini(struct admin *admin)
{
    listener_stop(&admin->listener);
    for (unsigned i = 0; i < ADMIN_CONNECTIONS_MAX; i++)
        close_connection(&admin->connections[i]);
}
