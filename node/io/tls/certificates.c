/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/tls/certificates.h"

#include "node/io/clock.h"
#include "node/io/log.h"
#include "node/io/loop/worker.h"
#include "node/io/net/net.h"
#include "proto/metrics/exposition.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <sys/stat.h>

enum { DAY_S = 86400, REFUSAL_SHOWN_S = 3600 };
static const double watch_s = 0.5;

static_assert(TLS_ERROR_SIZE <= NODE_ERROR_SIZE, "an error is passed on whole");

static int64_t now_s(void)
{
    return (int64_t)(clock_wall_ms() / 1000);
}

static bool lacks_name(const struct tls_context *context, const char *host)
{
    return !tls_context_covers(context, host) || tls_context_needs_common_name(context, host);
}

/* The node advertises these names to clients. So they count as names that the certificate must
 * have, even before any client has used them. */
static void note_advertised_name(struct certificates *certificates)
{
    const char *const advertised[] = {certificates->config->internal_host_port,
                                      certificates->config->client_host_port};
    struct tls_served *served = &certificates->served;
    char host[NET_HOST_SIZE];
    uint16_t port;

    certificates->lacked_name[0] = '\0';
    for (unsigned i = 0; i < ARRAY_SIZE(advertised); i++) {
        if (!net_split(advertised[i], host, &port))
            continue;
        tls_names_add(&served->names, served->context, host);
        if (lacks_name(served->context, host))
            (void)snprintf(certificates->lacked_name, sizeof(certificates->lacked_name), "%s",
                           host);
    }
    if (!certificates->lacked_name[0])
        certificates->refused_s = 0;
}

static bool is_address(const char *host)
{
    struct in6_addr ip;

    return inet_pton(AF_INET, host, &ip) == 1 || inet_pton(AF_INET6, host, &ip) == 1;
}

bool certificates_may_be_refused(struct certificates *certificates, const struct tls_stream *stream)
{
    const char *asked = tls_asked_name(stream);
    bool may;

    mutex_lock(&certificates->mutex);
    if (asked)
        may = lacks_name(certificates->served.context, asked);
    else
        may = tls_bad_certificate(stream) || is_address(certificates->lacked_name);
    may = may && certificates->lacked_name[0];
    mutex_unlock(&certificates->mutex);
    return may;
}

void certificates_note_refusal(struct certificates *certificates)
{
    mutex_lock(&certificates->mutex);
    certificates->refused_s = now_s();
    mutex_unlock(&certificates->mutex);
}

void certificates_note_used_name(struct certificates *certificates, const struct tls_stream *stream,
                                 int fd)
{
    mutex_lock(&certificates->mutex);
    tls_names_note(&certificates->served.names, certificates->served.context, stream, fd);
    mutex_unlock(&certificates->mutex);
}

static unsigned read_key_mode(const struct node_config *config)
{
    const char *key = *config->tls_key_file ? config->tls_key_file : config->tls_certificate_file;
    struct stat status;

    return stat(key, &status) == 0 ? status.st_mode : 0;
}

/* A node starts even if clients refuse its certificate, because the other nodes need its copies. */
int certificates_init(struct certificates *certificates, const struct node_config *config,
                      char ret_error[static NODE_ERROR_SIZE])
{
    struct tls_offer offer;
    int r;

    *certificates =
        (struct certificates){.config = config,
                              .served.files = {config->tls_certificate_file, config->tls_key_file,
                                               config->tls_client_ca_file},
                              .wanted = config->tls != TLS_OPTIONAL,
                              .key_mode = read_key_mode(config)};
    r = pthread_mutex_init(&certificates->mutex, NULL);
    assert(r == 0);
    offer = tls_served_read(&certificates->served, ret_error);
    if (!offer.context)
        return NODE_E_CONFIG;
    tls_served_take(&certificates->served, offer, now_s());
    note_advertised_name(certificates);
    return 0;
}

static void warn_of_common_name(const struct tls_context *context, const char *host_port)
{
    char host[NET_HOST_SIZE] = "";
    uint16_t port;

    if (net_split(host_port, host, &port) && tls_context_needs_common_name(context, host)) {
        log_write(LOG_WARNING,
                  "certificate-lacks-name name=%s reason=\"the certificate has this name only as "
                  "its CN, which Go programs ignore\" hint=\"add subjectAltName=DNS:%s\"",
                  host, host);
    }
}

static void warn_of_names(const struct certificates *certificates)
{
    const struct tls_context *context = certificates->served.context;
    char host[NET_HOST_SIZE] = "", address[TLS_NAME_SIZE];
    const bool misnames = tls_context_misnames(context, address);
    uint16_t port;

    warn_of_common_name(context, certificates->config->client_host_port);
    warn_of_common_name(context, certificates->config->internal_host_port);
    if (misnames) {
        log_write(LOG_WARNING,
                  "certificate-lacks-name name=%s reason=\"the certificate has this address as a "
                  "name\" hint=\"" TLS_ADDRESS_HINT "\"",
                  address);
    }
    if (net_split(certificates->config->client_host_port, host, &port) &&
        !tls_context_covers(context, host) && !(misnames && strcmp(address, host) == 0)) {
        log_write(LOG_WARNING,
                  "certificate-lacks-name name=%s reason=\"clients are sent to this name, and "
                  "verify it\" hint=\"add it to the certificate, or set advertise_client\"",
                  host);
    }
    if (net_split(certificates->config->internal_host_port, host, &port) &&
        !tls_context_covers(context, host)) {
        log_write(
            LOG_WARNING,
            "certificate-lacks-name name=%s reason=\"internal clients are sent to this name, and "
            "verify it\" hint=\"add it to the certificate, or set advertise_internal\"",
            host);
    }
}

static void log_in_use(const struct certificates *certificates, const char *event)
{
    const struct node_config *config = certificates->config;
    const unsigned key_mode = read_key_mode(config);

    log_write(LOG_INFO, "%s tls=%s expires=%s client_certificates=%s", event,
              tls_mode_name(config->tls),
              tls_date_of(certificates->served.verdict.ends_first.until_s).text,
              *config->tls_client_ca_file ? "required" : "no");
    warn_of_names(certificates);
    if (key_mode & TLS_KEY_EXPOSED) {
        log_write(LOG_WARNING,
                  "tls-key-exposed mode=%03o hint=\"every user may open the key's file: chmod o=\"",
                  key_mode & 0777U);
    }
}

static int reload(struct certificates *certificates, bool quiet, char *ret_error)
{
    const struct tls_offer offer = tls_served_read(&certificates->served, ret_error);
    bool taken, is_news;

    mutex_lock(&certificates->mutex);
    taken = tls_served_renew(&certificates->served, offer, now_s(), ret_error, &is_news);
    note_advertised_name(certificates);
    mutex_unlock(&certificates->mutex);
    if (taken) {
        log_in_use(certificates, "certificate-loaded");
        return 0;
    }
    if (!quiet || is_news) {
        log_write(LOG_ERROR,
                  "certificate-unusable reason=\"%s\" hint=\"the old certificate stays in use\"",
                  ret_error);
    }
    return NODE_E_CONFIG;
}

int certificates_reload(struct certificates *certificates, char ret_error[static NODE_ERROR_SIZE])
{
    return reload(certificates, false, ret_error);
}

static void on_watch(struct ev_loop *, ev_timer *watcher, int)
{
    struct certificates *certificates = CONTAINER_OF(watcher, struct certificates, watch);
    const enum tls_due due = tls_served_watch(&certificates->served, now_s());
    const unsigned key_mode = read_key_mode(certificates->config);
    char error[NODE_ERROR_SIZE];

    mutex_lock(&certificates->mutex);
    certificates->key_mode = key_mode;
    mutex_unlock(&certificates->mutex);
    if (due != TLS_DUE_NOT)
        (void)reload(certificates, due == TLS_DUE_AGAIN, error);
}

void certificates_start(struct certificates *certificates, struct ev_loop *loop)
{
    log_in_use(certificates, "certificate");
    if (certificates->served.error[0]) {
        log_write(LOG_ERROR, "certificate-unusable reason=\"%s\" hint=\"clients refuse it\"",
                  certificates->served.error);
    }
    ev_timer_init(&certificates->watch, on_watch, watch_s, watch_s);
    ev_timer_start(loop, &certificates->watch);
}

void certificates_stop(struct certificates *certificates, struct ev_loop *loop)
{
    ev_timer_stop(loop, &certificates->watch);
}

struct tls_stream *certificates_accept(struct certificates *certificates, bool anonymous)
{
    struct tls_context *context;
    struct tls_stream *stream;

    mutex_lock(&certificates->mutex);
    context = tls_context_keep(certificates->served.context);
    certificates->wanted |= !anonymous;
    mutex_unlock(&certificates->mutex);
    stream = tls_accept(context, anonymous);
    tls_context_drop(context);
    return stream;
}

void certificates_report(struct certificates *certificates, struct tls_report *report)
{
    const struct tls_period *ending = &certificates->served.verdict.ends_first;

    mutex_lock(&certificates->mutex);
    report->expires_ms = (uint64_t)MAX(ending->until_s, 1) * 1000;
    report->lifetime_ms = (uint64_t)MAX(ending->until_s - ending->from_s, 1) * 1000;
    (void)snprintf(report->error, sizeof(report->error), "%s", certificates->served.error);
    (void)snprintf(report->settings, sizeof(report->settings), "tls_certificate_file%s%s",
                   *certificates->config->tls_key_file ? ", tls_key_file" : "",
                   *certificates->config->tls_client_ca_file ? ", tls_client_ca_file" : "");
    (void)snprintf(report->lacked_name, sizeof(report->lacked_name), "%s",
                   certificates->lacked_name);
    report->key_mode = certificates->key_mode;
    report->name_refused =
        certificates->refused_s > 0 && now_s() < certificates->refused_s + REFUSAL_SHOWN_S;
    /* With `tls = optional` all clients may be plain ones, and those can use the node. */
    if (!certificates->wanted ||
        tls_served_holds(&certificates->served, certificates->served.judged_s, report->refusal))
        report->refusal[0] = '\0';
    mutex_unlock(&certificates->mutex);
}

void certificates_metrics_text(struct certificates *certificates, struct buffer *text)
{
    static const char days[] = "shoal_tls_certificate_days_left";
    const uint64_t now_ms = clock_wall_ms();
    struct tls_report report;
    uint64_t left_ms;

    certificates_report(certificates, &report);
    left_ms = report.expires_ms - MIN(now_ms, report.expires_ms);
    exposition_one(
        text, "shoal_tls_certificate_remaining_seconds", EXPOSITION_GAUGE,
        "Time until the first certificate of the chain in use expires; 0: it has expired.",
        left_ms / 1000);
    exposition_one(text, "shoal_tls_certificate_lifetime_seconds", EXPOSITION_GAUGE,
                   "Whole lifetime of the certificate of the chain in use that expires first.",
                   report.lifetime_ms / 1000);
    exposition_family(text, days, EXPOSITION_GAUGE,
                      "shoal_tls_certificate_remaining_seconds in days, for older dashboards.");
    /* The value is in millionths of a day. The unit for microseconds prints it as a fraction. */
    exposition_sample(text, days, NULL, 0, left_ms * 1000 / DAY_S, EXPOSITION_MICROSECONDS);
    exposition_one(text, "shoal_tls_certificate_unusable", EXPOSITION_GAUGE,
                   "1: the files of the certificate cannot be used; status says why.",
                   report.error[0] != '\0');
}

void certificates_fini(struct certificates *certificates)
{
    if (!certificates->config)
        return;
    tls_served_fini(&certificates->served);
    (void)pthread_mutex_destroy(&certificates->mutex);
    *certificates = (struct certificates){0};
}
