/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/snapshots.h"

#include "node/clients/top.h"
#include "node/io/clock.h"
#include "node/io/loop/timer.h"
#include "node/status/findings.h"
#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/commit.h"
#include "proto/msgpack/json.h"
#include "proto/msgpack/write.h"

#include <stdio.h>

static bool is_recent(const struct client_port *clients, uint64_t refused_ms)
{
    return refused_ms > 0 && clients->awake_ms < refused_ms + FINDINGS_REFUSAL_MS;
}

static void observe(struct loop_observer *observer, struct loop *loop)
{
    struct snapshot *part = CONTAINER_OF(observer, struct snapshot, observer);
    struct snapshots *snapshots = part->snapshots;
    uint64_t asked = __atomic_load_n(&snapshots->asked, __ATOMIC_ACQUIRE);
    unsigned extras = __atomic_exchange_n(&part->extras, 0, __ATOMIC_RELAXED);
    const char *refusal = client_port_refusal(&loop->clients);

    (void)pthread_mutex_lock(&part->mutex);
    node_metrics(loop->node, &part->metrics);
    io_metrics_take(loop, &part->io);
    part->ready = node_ready(loop->node, part->why);
    if (part->ready && refusal) {
        part->ready = false;
        (void)snprintf(part->why, sizeof(part->why), "%s", refusal);
    }
    part->refusal = refusal;
    part->port_refused = is_recent(&loop->clients, loop->clients.refused_ms);
    part->tls_refused = is_recent(&loop->clients, loop->clients.tls_refused_ms);
    part->lacks = node_lacks(loop->node);
    part->sees_restoration = node_sees_restoration(loop->node);
    part->can_spare = node_can_spare_member(loop->node, part->cannot_spare);
    if (extras & ADMIN_STATUS) {
        buffer_clear(&part->status);
        node_status(loop->node, &part->status);
    }
    if (extras & ADMIN_DASHBOARD) {
        buffer_clear(&part->top_samples);
        node_top_samples(loop->node, &part->top_samples);
        buffer_clear(&part->ring);
        node_ring(loop->node, &part->ring);
        buffer_clear(&part->figures);
        node_figures(loop->node, &part->figures);
    }
    (void)pthread_mutex_unlock(&part->mutex);
    __atomic_store_n(&part->given, asked, __ATOMIC_RELEASE);
    ev_async_send(snapshots->threads->control_loop.ev, &snapshots->told);
}

static void tell_loop(const struct snapshots *snapshots, unsigned loop, enum note_kind kind,
                      struct bytes bytes)
{
    const struct note note = {.kind = kind};
    CLEANUP(buffer_fini) struct buffer told = {0};

    buffer_append(&told, &note, sizeof(note));
    buffer_append(&told, bytes.data, bytes.size);
    mailbox_post(
        snapshots->threads->post.boxes[MACHINE_LOOP + loop],
        &(struct mail){.kind = MAIL_NOTE, .from = MACHINE_CONTROL, .bytes = buffer_bytes(&told)});
}

static uint64_t ask(struct admin_source *source, unsigned extras)
{
    struct snapshots *snapshots = CONTAINER_OF(source, struct snapshots, source);
    uint64_t asked;

    if (extras & ADMIN_DASHBOARD)
        tell_loop(snapshots, 0, NOTE_WATCHED, bytes_of(NULL, 0));
    for (unsigned i = 0; i < snapshots->count; i++)
        (void)__atomic_fetch_or(&snapshots->parts[i]->extras, extras, __ATOMIC_RELAXED);
    asked = __atomic_add_fetch(&snapshots->asked, 1, __ATOMIC_RELEASE);
    for (unsigned i = 0; i < snapshots->count; i++) {
        mailbox_post(snapshots->threads->post.boxes[MACHINE_LOOP + i],
                     &(struct mail){.kind = MAIL_OBSERVE});
    }
    return asked;
}

/* The caller frees the result. */
static struct metrics *sum_parts(const struct snapshots *snapshots, struct io_metrics *ret_io)
{
    struct metrics *sum = mem_alloc(sizeof(*sum));

    assert(snapshots->count > 0);
    for (unsigned i = 0; i < snapshots->count; i++) {
        struct snapshot *part = snapshots->parts[i];

        (void)pthread_mutex_lock(&part->mutex);
        if (i == 0) {
            *sum = part->metrics;
            *ret_io = part->io;
        } else {
            metrics_add(sum, &part->metrics);
            io_metrics_add(ret_io, &part->io);
        }
        (void)pthread_mutex_unlock(&part->mutex);
    }
    return sum;
}

static void on_timeline_step(struct ev_loop *, ev_timer *watcher, int)
{
    struct snapshots *snapshots = CONTAINER_OF(watcher, struct snapshots, timeline_step);

    snapshots->timeline_awaits = ask(&snapshots->source, 0);
}

/* Returns how long ago the loop finished its last turn, or 0 if that is less than
 * SHOWN_STILL_MS. */
static uint64_t stalled_ms(const struct snapshots *snapshots, unsigned loop)
{
    uint64_t turned_us = loop_last_turn_us(&snapshots->threads->all[loop]->loop),
             now_us = clock_us();
    uint64_t still_ms = (now_us - MIN(turned_us, now_us)) / 1000;

    return turned_us == 0 || still_ms < SHOWN_STILL_MS ? 0 : still_ms;
}

/* Whether the loop takes requests. The last snapshot of a stalled loop does not count. */
static bool is_ready(const struct snapshots *snapshots, unsigned loop,
                     char ret_why[static NODE_ERROR_SIZE])
{
    const struct snapshot *part = snapshots->parts[loop];
    const uint64_t still_ms = stalled_ms(snapshots, loop);

    if (still_ms == 0) {
        memcpy(ret_why, part->why, sizeof(part->why));
        return part->ready;
    }
    (void)snprintf(ret_why, NODE_ERROR_SIZE,
                   "it has stood still for %u s and answers nobody: loop %u waits for the disk, or "
                   "hangs",
                   (unsigned)(still_ms / 1000), loop);
    return false;
}

static bool show_ready(struct admin_source *source, char ret_why[static NODE_ERROR_SIZE])
{
    const struct snapshots *snapshots = CONTAINER_OF(source, struct snapshots, source);
    bool ready = true;

    ret_why[0] = '\0';
    for (unsigned i = 0; i < snapshots->count && ready; i++) {
        struct snapshot *part = snapshots->parts[i];

        (void)pthread_mutex_lock(&part->mutex);
        ready = is_ready(snapshots, i, ret_why);
        (void)pthread_mutex_unlock(&part->mutex);
    }
    return ready;
}

/* Sends this node's figures to the loops, which pass them on to other members. It also sends the
 * driver's findings, which the loops need to judge the node's status. */
static void tell_figures(const struct snapshots *snapshots)
{
    const uint64_t *gauges = snapshots->figures->gauges;
    struct driver_findings findings = {.move_still_ms = gauges[GAUGE_MOVE_STILL_MS],
                                       .hints_still_ms = gauges[GAUGE_HINTS_STILL_MS]};
    CLEANUP(buffer_fini) struct buffer told = {0};

    for (unsigned i = 0; i < snapshots->count; i++) {
        struct snapshot *part = snapshots->parts[i];

        (void)pthread_mutex_lock(&part->mutex);
        if (part->refusal)
            (void)snprintf(findings.refusal, sizeof(findings.refusal), "%s", part->refusal);
        findings.port_refused |= part->port_refused;
        findings.tls_refused |= part->tls_refused;
        (void)pthread_mutex_unlock(&part->mutex);
    }
    buffer_append(&told, &findings, sizeof(findings));
    figures_encode(snapshots->figures, &told);
    for (unsigned i = 0; i < snapshots->count && told.size > sizeof(findings); i++)
        tell_loop(snapshots, i, NOTE_FIGURES, buffer_bytes(&told));
}

/* Adds a point to the timeline. The timer for the next point starts only now, so that requests for
 * snapshots do not pile up at a stalled loop. */
static void extend_timeline(struct snapshots *snapshots, struct ev_loop *loop)
{
    struct io_metrics io;
    CLEANUP(mem_freep) struct metrics *sum = sum_parts(snapshots, &io);
    const uint64_t now_ms = clock_us() / 1000;
    const struct figures_host host = {.disk_bytes = io.disk.total_bytes,
                                      .disk_free_bytes = io.disk.free_bytes,
                                      .cpu_us = clock_cpu_us()};

    figures_add(snapshots->figures, sum, &host, now_ms);
    events_record_changes(snapshots->events, sum, now_ms);
    tell_figures(snapshots);
    snapshots->timeline_awaits = 0;
    timer_start(loop, &snapshots->timeline_step, (double)TIMELINE_STEP_MS / 1e3);
}

static void on_snapshot_taken(struct ev_loop *loop, ev_async *watcher, int)
{
    struct snapshots *snapshots = CONTAINER_OF(watcher, struct snapshots, told);
    uint64_t all = UINT64_MAX;

    for (unsigned i = 0; i < snapshots->count; i++)
        all = MIN(all, __atomic_load_n(&snapshots->parts[i]->given, __ATOMIC_ACQUIRE));
    if (snapshots->timeline_awaits > 0 && snapshots->timeline_awaits <= all)
        extend_timeline(snapshots, loop);
    if (snapshots->source.admin)
        admin_snapshot_ready(snapshots->source.admin, all);
}

static bool has_own_data(struct admin_source *source, char ret_why[static NODE_ERROR_SIZE])
{
    const struct snapshots *snapshots = CONTAINER_OF(source, struct snapshots, source);
    const char *lacks = NULL;

    if (!show_ready(source, ret_why))
        return false;
    for (unsigned i = 0; i < snapshots->count && !lacks; i++) {
        struct snapshot *part = snapshots->parts[i];

        (void)pthread_mutex_lock(&part->mutex);
        lacks = part->lacks;
        (void)pthread_mutex_unlock(&part->mutex);
    }
    (void)snprintf(ret_why, NODE_ERROR_SIZE, "%s", lacks ? lacks : "");
    return !lacks;
}

static bool show_caught_up(struct admin_source *source, char ret_why[static NODE_ERROR_SIZE])
{
    struct snapshot *part = CONTAINER_OF(source, struct snapshots, source)->parts[0];
    bool has_data, restores, can_spare;

    if (!show_ready(source, ret_why))
        return false;
    has_data = has_own_data(source, ret_why);
    (void)pthread_mutex_lock(&part->mutex);
    restores = part->sees_restoration;
    can_spare = part->can_spare;
    /* An absent or unfit member is often why this node lacks data, so report that instead. */
    if (!can_spare)
        memcpy(ret_why, part->cannot_spare, sizeof(part->cannot_spare));
    (void)pthread_mutex_unlock(&part->mutex);
    if (has_data && restores) {
        (void)snprintf(ret_why, NODE_ERROR_SIZE,
                       "the cluster is restoring a member's replicas; `shoal status` shows whose");
    }
    return has_data && !restores && can_spare;
}

/* A restart within the process makes new snapshots, so the node must then catch up again. */
static bool show_warmed_up(struct admin_source *source, char ret_why[static NODE_ERROR_SIZE])
{
    struct snapshots *snapshots = CONTAINER_OF(source, struct snapshots, source);

    if (snapshots->warmed_up)
        return show_ready(source, ret_why);
    snapshots->warmed_up = has_own_data(source, ret_why);
    return snapshots->warmed_up;
}

static void show_metrics(struct admin_source *source, struct buffer *text)
{
    const struct snapshots *snapshots = CONTAINER_OF(source, struct snapshots, source);
    struct io_metrics io = {0};
    CLEANUP(mem_freep) struct metrics *sum = sum_parts(snapshots, &io);
    char why[NODE_ERROR_SIZE];

    sum->commit = source_commit;
    sum->ready = show_ready(source, why);
    control_metrics(snapshots->threads->control, sum);
    io_metrics_take_gossip(&snapshots->threads->control_loop, &io);
    metrics_text(sum, text);
    io_metrics_text(&io, text);
    if (source->admin->certificates)
        certificates_metrics_text(source->admin->certificates, text);
    process_metrics_text(text);
}

static int append(const char *data, size_t size, void *text)
{
    buffer_append(text, data, size);
    return 0;
}

static void append_json(const struct buffer *packed, size_t flags, struct buffer *json)
{
    json_t *value = packed_json(buffer_bytes(packed));

    (void)json_dump_callback(value, append, json, flags);
    text_append(json, "\n");
    json_decref(value);
}

static void append_locked(struct snapshot *part, const struct buffer *field, struct buffer *to)
{
    (void)pthread_mutex_lock(&part->mutex);
    buffer_append(to, field->data, field->size);
    (void)pthread_mutex_unlock(&part->mutex);
}

static void show_status(struct admin_source *source, struct buffer *json)
{
    const struct snapshots *snapshots = CONTAINER_OF(source, struct snapshots, source);
    CLEANUP(buffer_fini) struct buffer packed = {0};

    append_locked(snapshots->parts[0], &snapshots->parts[0]->status, &packed);
    append_json(&packed, JSON_INDENT(2), json);
}

/* Packs three entries into the caller's map. The first loop gathers the figures. */
static void pack_cluster(struct snapshots *snapshots, uint64_t now_ms, struct buffer *packed)
{
    CLEANUP(buffer_fini) struct buffer figures = {0};

    if (!snapshots->cluster)
        snapshots->cluster = mem_alloc(sizeof(*snapshots->cluster));
    append_locked(snapshots->parts[0], &snapshots->parts[0]->figures, &figures);
    cluster_figures_take(snapshots->cluster, buffer_bytes(&figures), now_ms);
    pack_str(packed, "cluster");
    cluster_figures_pack(snapshots->cluster, now_ms, packed);
    pack_str(packed, "events");
    events_pack(snapshots->events, now_ms, packed);
    pack_str(packed, "ring");
    pack_array(packed, snapshots->count);
    for (unsigned i = 0; i < snapshots->count; i++)
        append_locked(snapshots->parts[i], &snapshots->parts[i]->ring, packed);
}

/* Appends the dashboard's JSON, which dashboard/types.d.ts describes. */
static void show_dashboard(struct admin_source *source, struct buffer *json)
{
    struct snapshots *snapshots = CONTAINER_OF(source, struct snapshots, source);
    const struct top_viewer viewer = {.names = source->admin->config->admin_shows_names};
    const uint64_t now_ms = clock_us() / 1000;
    CLEANUP(buffer_fini) struct buffer packed = {0}, samples = {0};
    struct io_metrics io = {0};
    char why[NODE_ERROR_SIZE];
    bool stalled = false;

    mem_free(sum_parts(snapshots, &io));
    for (unsigned i = 0; i < snapshots->count; i++) {
        append_locked(snapshots->parts[i], &snapshots->parts[i]->top_samples, &samples);
        stalled |= stalled_ms(snapshots, i) > 0;
    }
    pack_map(&packed, 12);
    pack_entry_bool(&packed, "stalled", stalled);
    pack_cluster(snapshots, now_ms, &packed);
    pack_str(&packed, "status");
    append_locked(snapshots->parts[0], &snapshots->parts[0]->status, &packed);
    pack_str(&packed, "not_ready");
    pack_text(&packed, show_ready(source, why) ? "" : why);
    pack_entry_uint(&packed, "disk_bytes", io.disk.total_bytes);
    pack_entry_uint(&packed, "disk_free_bytes", io.disk.free_bytes);
    pack_str(&packed, "history");
    timeline_pack(&snapshots->figures->timeline, now_ms, &packed);
    pack_str(&packed, "day");
    timeline_pack(&snapshots->figures->day, now_ms, &packed);
    pack_str(&packed, "shows_names");
    pack_bool(&packed, viewer.names);
    pack_str(&packed, "top");
    top_pack(buffer_bytes(&samples), viewer, &packed);
    append_json(&packed, JSON_COMPACT, json);
}

void snapshots_init(struct snapshots *snapshots, struct threads *threads)
{
    *snapshots = (struct snapshots){.source = {.ask = ask,
                                               .metrics = show_metrics,
                                               .ready = show_ready,
                                               .caught_up = show_caught_up,
                                               .warmed_up = show_warmed_up,
                                               .status = show_status,
                                               .dashboard = show_dashboard},
                                    .threads = threads,
                                    .figures = mem_alloc(sizeof(struct figures)),
                                    .events = mem_alloc(sizeof(struct events)),
                                    .count = threads->count};
    for (unsigned i = 0; i < snapshots->count; i++) {
        struct snapshot *part = mem_alloc(sizeof(*part));
        int r = pthread_mutex_init(&part->mutex, NULL);

        assert(r == 0);
        part->snapshots = snapshots;
        part->observer.observe = observe;
        (void)snprintf(part->why, sizeof(part->why), "it is starting");
        pack_map(&part->status, 0);
        pack_nil(&part->ring);
        threads->all[i]->loop.observer = &part->observer;
        snapshots->parts[i] = part;
    }
    ev_init(&snapshots->timeline_step, on_timeline_step);
    ev_async_init(&snapshots->told, on_snapshot_taken);
    ev_async_start(threads->control_loop.ev, &snapshots->told);
    extend_timeline(snapshots, threads->control_loop.ev);
}

void snapshots_set_admin_address(struct snapshots *snapshots, const struct address *address)
{
    address_text(address, snapshots->figures->admin);
}

void snapshots_fini(struct snapshots *snapshots)
{
    ev_timer_stop(snapshots->threads->control_loop.ev, &snapshots->timeline_step);
    mem_free(snapshots->figures);
    mem_free(snapshots->events);
    mem_free(snapshots->cluster);
    ev_async_stop(snapshots->threads->control_loop.ev, &snapshots->told);
    for (unsigned i = 0; i < snapshots->count; i++) {
        buffer_fini(&snapshots->parts[i]->status);
        buffer_fini(&snapshots->parts[i]->top_samples);
        buffer_fini(&snapshots->parts[i]->ring);
        buffer_fini(&snapshots->parts[i]->figures);
        (void)pthread_mutex_destroy(&snapshots->parts[i]->mutex);
        mem_free(snapshots->parts[i]);
    }
    *snapshots = (struct snapshots){0};
}
