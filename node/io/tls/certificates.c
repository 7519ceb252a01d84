/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/tls/certificates.h"

#include "node/io/clock.h"
#include "node/io/log.h"
#include "node/io/loop/worker.h"
#include "node/io/net/net.h"
#include "node/metrics/exposition.h"
#include "proto/base/hash.h"

#include <stdio.h>
#include <sys/stat.h>
#include <time.h>

enum {
    RETRY_ROUNDS = 10, /* unusable files are read again so rarely: they may become valid */
    DAY_S = 86400,
};
static const double watch_s = 0.5;

static_assert((int)TLS_ERROR_SIZE <= (int)NODE_ERROR_SIZE, "an error is passed on whole");

struct date {
    char text[32];
};

static struct date date_of(int64_t seconds)
{
    const time_t moment = (time_t)seconds;
    struct date date = {"unknown"};
    struct tm parts;

    if (gmtime_r(&moment, &parts))
        (void)strftime(date.text, sizeof(date.text), "%Y-%m-%dT%H:%M:%SZ", &parts);
    return date;
}

/* It follows links, because certbot and Kubernetes replace those. `ret_odd` gets a path that is no
 * regular file, such as a pipe, whose reading could block. */
static uint64_t look_at_files(const struct node_config *config, const char **ret_odd)
{
    const char *const paths[] = {config->tls_certificate_file, config->tls_key_file,
                                 config->tls_client_ca_file};
    uint64_t facts[ARRAY_SIZE(paths)][4] = {0};

    *ret_odd = NULL;
    for (unsigned i = 0; i < ARRAY_SIZE(paths); i++) {
        struct stat status;

        if (stat(paths[i], &status) < 0)
            continue;
        if (!S_ISREG(status.st_mode))
            *ret_odd = paths[i];
        facts[i][0] = status.st_ino;
        facts[i][1] = (uint64_t)status.st_size;
        facts[i][2] = (uint64_t)status.st_ctim.tv_sec;
        facts[i][3] = (uint64_t)status.st_ctim.tv_nsec;
    }
    return digest64(bytes_of(facts, sizeof(facts)));
}

static struct tls_context *read_files(struct certificates *certificates, char *ret_error)
{
    const struct node_config *config = certificates->config;
    const struct tls_files files = {config->tls_certificate_file, config->tls_key_file,
                                    config->tls_client_ca_file};
    const char *odd;

    certificates->read_as = certificates->seen_as = look_at_files(config, &odd);
    if (!odd)
        return tls_context_new(&files, true, ret_error);
    (void)snprintf(ret_error, NODE_ERROR_SIZE, "%s is not a regular file", odd);
    return NULL;
}

static bool is_valid(const struct certificates *certificates, const struct tls_context *context,
                     char *ret_error)
{
    const struct tls_validity validity = tls_context_validity(context);
    const int64_t now_s = (int64_t)(clock_wall_ms() / 1000);
    const bool early = now_s < validity.from_s;

    if (!early && now_s <= validity.until_s)
        return true;
    (void)snprintf(ret_error, NODE_ERROR_SIZE, "the certificate in %.400s %s %s",
                   certificates->config->tls_certificate_file,
                   early ? "is not valid before" : "expired at",
                   date_of(early ? validity.from_s : validity.until_s).text);
    return false;
}

/* Takes the reference. A context of NULL keeps the old one. */
static void publish(struct certificates *certificates, struct tls_context *context,
                    const char *error)
{
    mutex_lock(&certificates->mutex);
    if (context) {
        tls_context_drop(certificates->context);
        certificates->context = context;
        certificates->expires_ms = (uint64_t)MAX(tls_context_validity(context).until_s, 1) * 1000;
    }
    (void)snprintf(certificates->error, sizeof(certificates->error), "%s", error);
    mutex_unlock(&certificates->mutex);
}

/* A node with an expired certificate starts, because the other nodes need its copies. */
int certificates_init(struct certificates *certificates, const struct node_config *config,
                      char ret_error[static NODE_ERROR_SIZE])
{
    char error[NODE_ERROR_SIZE] = "";
    struct tls_context *context;
    int r;

    *certificates = (struct certificates){.config = config};
    r = pthread_mutex_init(&certificates->mutex, NULL);
    assert(r == 0);
    context = read_files(certificates, ret_error);
    if (!context)
        return NODE_E_CONFIG;
    (void)is_valid(certificates, context, error);
    publish(certificates, context, error);
    return 0;
}

static void log_in_use(const struct certificates *certificates, const char *event)
{
    const struct node_config *config = certificates->config;
    const char *key = *config->tls_key_file ? config->tls_key_file : config->tls_certificate_file;
    char host[NET_HOST_SIZE];
    struct stat status;
    uint16_t port;

    log_write(LOG_INFO, "%s tls=%s expires=%s client_certificates=%s", event,
              tls_mode_name(config->tls), date_of((int64_t)(certificates->expires_ms / 1000)).text,
              *config->tls_client_ca_file ? "required" : "no");
    if (net_split(config->client_host_port, host, &port) &&
        !tls_context_covers(certificates->context, host)) {
        log_write(LOG_WARNING,
                  "certificate-lacks-name name=%s reason=\"clients are sent to this name, and "
                  "verify it\" hint=\"add it to the certificate, or set advertise_client\"",
                  host);
    }
    if (stat(key, &status) == 0 && (status.st_mode & S_IRWXO)) {
        log_write(LOG_WARNING,
                  "tls-key-exposed mode=%03o hint=\"every user may open the key's file: chmod o=\"",
                  status.st_mode & 0777U);
    }
}

static int reload(struct certificates *certificates, bool quiet, char *ret_error)
{
    struct tls_context *context = read_files(certificates, ret_error);

    if (context && is_valid(certificates, context, ret_error)) {
        publish(certificates, context, "");
        log_in_use(certificates, "certificate-loaded");
        return 0;
    }
    tls_context_drop(context);
    if (!quiet || strcmp(ret_error, certificates->error) != 0) {
        log_write(LOG_ERROR,
                  "certificate-unusable reason=\"%s\" hint=\"the old certificate stays in use\"",
                  ret_error);
    }
    publish(certificates, NULL, ret_error);
    return NODE_E_CONFIG;
}

int certificates_reload(struct certificates *certificates, char ret_error[static NODE_ERROR_SIZE])
{
    return reload(certificates, false, ret_error);
}

/* Certificate and key are replaced one after the other, so it waits until the files are at rest. */
static void on_watch(struct ev_loop *loop, ev_timer *watcher, int events)
{
    struct certificates *certificates = CONTAINER_OF(watcher, struct certificates, watch);
    const uint64_t before = certificates->seen_as;
    char error[NODE_ERROR_SIZE];
    const char *odd;

    (void)loop;
    (void)events;
    certificates->seen_as = look_at_files(certificates->config, &odd);
    if (certificates->seen_as != before)
        return;
    if (certificates->seen_as != certificates->read_as)
        (void)reload(certificates, false, error);
    else if (++certificates->rounds % RETRY_ROUNDS == 0 &&
             (certificates->error[0] || clock_wall_ms() > certificates->expires_ms + 1000))
        (void)reload(certificates, true, error);
}

void certificates_start(struct certificates *certificates, struct ev_loop *loop)
{
    log_in_use(certificates, "certificate");
    if (certificates->error[0]) {
        log_write(LOG_ERROR, "certificate-unusable reason=\"%s\" hint=\"clients refuse it\"",
                  certificates->error);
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
    context = tls_context_keep(certificates->context);
    mutex_unlock(&certificates->mutex);
    stream = tls_accept(context, anonymous);
    tls_context_drop(context);
    return stream;
}

void certificates_report(struct certificates *certificates, struct tls_report *report)
{
    mutex_lock(&certificates->mutex);
    report->expires_ms = certificates->expires_ms;
    memcpy(report->error, certificates->error, sizeof(report->error));
    mutex_unlock(&certificates->mutex);
}

void certificates_metrics_text(struct certificates *certificates, struct buffer *text)
{
    static const char days[] = "shoal_tls_certificate_days_left";
    const uint64_t now_ms = clock_wall_ms();
    struct tls_report report;

    certificates_report(certificates, &report);
    exposition_family(text, days, EXPOSITION_GAUGE,
                      "Days until the certificate in use expires; 0: it has expired.");
    /* In millionths, which are shown as a fraction. */
    exposition_sample(text, days, NULL, 0,
                      (report.expires_ms - MIN(now_ms, report.expires_ms)) * 1000 / DAY_S,
                      EXPOSITION_MICROSECONDS);
    exposition_one(text, "shoal_tls_certificate_unusable", EXPOSITION_GAUGE,
                   "1: the files of the certificate cannot be used; status says why.",
                   report.error[0] != '\0');
}

void certificates_fini(struct certificates *certificates)
{
    if (!certificates->config)
        return;
    tls_context_drop(certificates->context);
    (void)pthread_mutex_destroy(&certificates->mutex);
    *certificates = (struct certificates){0};
}
