/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/tls/certificates.h"

#include "node/io/clock.h"
#include "node/io/log.h"
#include "node/io/loop/worker.h"
#include "node/io/net/net.h"
#include "proto/metrics/exposition.h"

#include <stdio.h>
#include <sys/stat.h>

enum {
    RETRY_ROUNDS = 10, /* unusable files are read again so rarely: they may become valid */
    DAY_S = 86400,
};
static const double watch_s = 0.5;

static_assert((int)TLS_ERROR_SIZE <= (int)NODE_ERROR_SIZE, "an error is passed on whole");

static struct tls_files files_of(const struct node_config *config)
{
    return (struct tls_files){config->tls_certificate_file, config->tls_key_file,
                              config->tls_client_ca_file};
}

static struct tls_context *read_files(struct certificates *certificates, char *ret_error)
{
    const struct tls_files files = files_of(certificates->config);
    const char *odd;

    certificates->read_as = certificates->seen_as = tls_files_stamp(&files, true, &odd);
    if (!odd)
        return tls_context_new(&files, true, ret_error);
    (void)snprintf(ret_error, NODE_ERROR_SIZE, "%s is not a regular file", odd);
    return NULL;
}

/* Whether clients accept the certificate now. Its names are not checked here. */
static bool is_valid(const struct node_config *config, const struct tls_verdict *verdict,
                     char *ret_error)
{
    const struct tls_files files = files_of(config);

    return tls_verdict_holds(verdict, &files, (int64_t)(clock_wall_ms() / 1000), ret_error);
}

/* Takes the reference. A context of NULL keeps the old one. */
static void publish(struct certificates *certificates, struct tls_context *context,
                    const struct tls_verdict *verdict, const char *error)
{
    char refusal[NODE_ERROR_SIZE] = "", host[NET_HOST_SIZE];
    uint16_t port;

    (void)is_valid(certificates->config, context ? verdict : &certificates->verdict, refusal);
    mutex_lock(&certificates->mutex);
    if (context) {
        tls_context_drop(certificates->context);
        certificates->context = context;
        certificates->verdict = *verdict;
        tls_names_forget(&certificates->names, context);
        if (net_split(certificates->config->client_host_port, host, &port))
            tls_names_add(&certificates->names, context, host);
    }
    (void)snprintf(certificates->error, sizeof(certificates->error), "%s", error);
    memcpy(certificates->refusal, refusal, sizeof(refusal));
    mutex_unlock(&certificates->mutex);
}

void certificates_reached(struct certificates *certificates, const struct tls_stream *stream,
                          int fd)
{
    mutex_lock(&certificates->mutex);
    tls_names_note(&certificates->names, certificates->context, stream, fd);
    mutex_unlock(&certificates->mutex);
}

/* Once clients refuse the certificate in use, one that serves some of them is better. */
static bool keeps_names(struct certificates *certificates, const struct tls_context *context,
                        char *ret_error)
{
    const struct tls_files files = files_of(certificates->config);
    bool kept;

    if (!is_valid(certificates->config, &certificates->verdict, ret_error))
        return true;
    mutex_lock(&certificates->mutex);
    kept = tls_names_kept(&certificates->names, context, &files, ret_error);
    mutex_unlock(&certificates->mutex);
    return kept;
}

/* A node starts even if clients refuse its certificate, because the other nodes need its copies. */
int certificates_init(struct certificates *certificates, const struct node_config *config,
                      char ret_error[static NODE_ERROR_SIZE])
{
    char error[NODE_ERROR_SIZE] = "";
    struct tls_context *context;
    struct tls_verdict verdict;
    int r;

    *certificates = (struct certificates){.config = config, .wanted = config->tls != TLS_OPTIONAL};
    r = pthread_mutex_init(&certificates->mutex, NULL);
    assert(r == 0);
    context = read_files(certificates, ret_error);
    if (!context)
        return NODE_E_CONFIG;
    verdict = tls_context_judge(context);
    (void)is_valid(config, &verdict, error);
    publish(certificates, context, &verdict, error);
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
              tls_mode_name(config->tls),
              tls_date_of(certificates->verdict.ends_first.until_s).text,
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
    const struct tls_verdict verdict =
        context ? tls_context_judge(context) : (struct tls_verdict){0};

    if (context && is_valid(certificates->config, &verdict, ret_error) &&
        keeps_names(certificates, context, ret_error)) {
        publish(certificates, context, &verdict, "");
        log_in_use(certificates, "certificate-loaded");
        return 0;
    }
    tls_context_drop(context);
    if (!quiet || strcmp(ret_error, certificates->error) != 0) {
        log_write(LOG_ERROR,
                  "certificate-unusable reason=\"%s\" hint=\"the old certificate stays in use\"",
                  ret_error);
    }
    publish(certificates, NULL, NULL, ret_error);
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
    const struct tls_files files = files_of(certificates->config);
    const uint64_t before = certificates->seen_as;
    char error[NODE_ERROR_SIZE];
    const bool valid = is_valid(certificates->config, &certificates->verdict, error);
    const char *odd;

    (void)loop;
    (void)events;
    certificates->seen_as = tls_files_stamp(&files, true, &odd);
    if (certificates->seen_as != before)
        return;
    if (certificates->seen_as != certificates->read_as)
        (void)reload(certificates, false, error);
    else if (valid != !certificates->refusal[0] ||
             (++certificates->rounds % RETRY_ROUNDS == 0 && certificates->error[0]))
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
    certificates->wanted |= !anonymous;
    mutex_unlock(&certificates->mutex);
    stream = tls_accept(context, anonymous);
    tls_context_drop(context);
    return stream;
}

void certificates_report(struct certificates *certificates, struct tls_report *report)
{
    const struct tls_period *ending = &certificates->verdict.ends_first;

    mutex_lock(&certificates->mutex);
    report->expires_ms = (uint64_t)MAX(ending->until_s, 1) * 1000;
    report->lifetime_ms = (uint64_t)MAX(ending->until_s - ending->from_s, 1) * 1000;
    memcpy(report->error, certificates->error, sizeof(report->error));
    /* With `tls = optional` all clients may be plain ones, and those can use the node. */
    (void)snprintf(report->refusal, sizeof(report->refusal), "%s",
                   certificates->wanted ? certificates->refusal : "");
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
                   "Time from the beginning to the end of that certificate.",
                   report.lifetime_ms / 1000);
    exposition_family(text, days, EXPOSITION_GAUGE,
                      "shoal_tls_certificate_remaining_seconds in days, for older dashboards.");
    /* In millionths, which are shown as a fraction. */
    exposition_sample(text, days, NULL, 0, left_ms * 1000 / DAY_S, EXPOSITION_MICROSECONDS);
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
