/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/snapshots.h"

#include "node/io/clock.h"
#include "proto/memory.h"
#include "proto/pack.h"
#include "proto/packed_json.h"

#include <stdio.h>

static void observe(struct loop_observer *observer, struct loop *loop)
{
    struct snapshot *part = CONTAINER_OF(observer, struct snapshot, observer);
    struct snapshots *snapshots = part->snapshots;
    uint64_t asked = __atomic_load_n(&snapshots->asked, __ATOMIC_ACQUIRE);

    (void)pthread_mutex_lock(&part->mutex);
    node_metrics(loop->node, &part->metrics);
    io_metrics_take(loop, &part->io);
    part->ready = node_ready(loop->node, part->why);
    buffer_clear(&part->status);
    node_status(loop->node, &part->status);
    (void)pthread_mutex_unlock(&part->mutex);
    __atomic_store_n(&part->given, asked, __ATOMIC_RELEASE);
    ev_async_send(snapshots->threads->control_loop.ev, &snapshots->told);
}

static uint64_t ask(struct admin_source *source)
{
    struct snapshots *snapshots = CONTAINER_OF(source, struct snapshots, source);
    uint64_t asked = __atomic_add_fetch(&snapshots->asked, 1, __ATOMIC_RELEASE);

    for (unsigned i = 0; i < snapshots->count; i++)
        mailbox_post(snapshots->threads->post.boxes[MACHINE_LOOP + i],
                     &(struct mail){.kind = MAIL_OBSERVE});
    return asked;
}

static void on_told(struct ev_loop *loop, ev_async *watcher, int events)
{
    struct snapshots *snapshots = CONTAINER_OF(watcher, struct snapshots, told);
    uint64_t all = UINT64_MAX;

    (void)loop;
    (void)events;
    for (unsigned i = 0; i < snapshots->count; i++)
        all = MIN(all, __atomic_load_n(&snapshots->parts[i]->given, __ATOMIC_ACQUIRE));
    admin_told(snapshots->source.admin, all);
}

/* Whether the loop takes requests: what it gave last says nothing of one that stands still. */
static bool is_ready(const struct snapshots *snapshots, unsigned loop,
                     char ret_why[static NODE_ERROR_SIZE])
{
    const struct snapshot *part = snapshots->parts[loop];
    uint64_t turned_us = loop_turned_us(&snapshots->threads->all[loop]->loop), now_us = clock_us();
    uint64_t still_ms = (now_us - MIN(turned_us, now_us)) / 1000;

    if (turned_us == 0 || still_ms < SHOWN_STILL_MS) {
        memcpy(ret_why, part->why, sizeof(part->why));
        return part->ready;
    }
    (void)snprintf(ret_why, NODE_ERROR_SIZE,
                   "it has stood still for %u s and answers nobody: loop %u waits for the disk, or "
                   "hangs",
                   (unsigned)(still_ms / 1000), loop);
    return false;
}

static void show_metrics(struct admin_source *source, struct buffer *text)
{
    const struct snapshots *snapshots = CONTAINER_OF(source, struct snapshots, source);
    CLEANUP(mem_freep) struct metrics *sum = mem_alloc(sizeof(*sum));
    struct io_metrics io = {0};
    char why[NODE_ERROR_SIZE];
    bool ready = true;

    for (unsigned i = 0; i < snapshots->count; i++) {
        struct snapshot *part = snapshots->parts[i];

        (void)pthread_mutex_lock(&part->mutex);
        if (i == 0)
            *sum = part->metrics;
        else
            metrics_add(sum, &part->metrics);
        if (i == 0)
            io = part->io;
        else
            io_metrics_add(&io, &part->io);
        ready = is_ready(snapshots, i, why) && ready;
        (void)pthread_mutex_unlock(&part->mutex);
    }
    sum->ready = ready;
    control_metrics(snapshots->threads->control, sum);
    io_metrics_take_gossip(&snapshots->threads->control_loop, &io);
    metrics_text(sum, text);
    io_metrics_text(&io, text);
    process_metrics_text(text);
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

static int append(const char *data, size_t size, void *text)
{
    buffer_append(text, data, size);
    return 0;
}

static void show_status(struct admin_source *source, struct buffer *json)
{
    const struct snapshots *snapshots = CONTAINER_OF(source, struct snapshots, source);
    struct snapshot *part = snapshots->parts[0];
    CLEANUP(buffer_fini) struct buffer packed = {0};
    json_t *status;

    (void)pthread_mutex_lock(&part->mutex);
    buffer_append(&packed, part->status.data, part->status.size);
    (void)pthread_mutex_unlock(&part->mutex);
    status = packed_json(buffer_bytes(&packed));
    (void)json_dump_callback(status, append, json, JSON_INDENT(2));
    buffer_append(json, "\n", 1);
    json_decref(status);
}

void snapshots_init(struct snapshots *snapshots, struct threads *threads)
{
    *snapshots = (struct snapshots){
        .source = {.ask = ask, .metrics = show_metrics, .ready = show_ready, .status = show_status},
        .threads = threads,
        .count = threads->count};
    for (unsigned i = 0; i < snapshots->count; i++) {
        struct snapshot *part = mem_alloc(sizeof(*part));
        int r = pthread_mutex_init(&part->mutex, NULL);

        assert(r == 0);
        part->snapshots = snapshots;
        part->observer.observe = observe;
        (void)snprintf(part->why, sizeof(part->why), "it is starting");
        pack_map(&part->status, 0);
        threads->all[i]->loop.observer = &part->observer;
        snapshots->parts[i] = part;
    }
    ev_async_init(&snapshots->told, on_told);
    ev_async_start(threads->control_loop.ev, &snapshots->told);
}

void snapshots_fini(struct snapshots *snapshots)
{
    ev_async_stop(snapshots->threads->control_loop.ev, &snapshots->told);
    for (unsigned i = 0; i < snapshots->count; i++) {
        buffer_fini(&snapshots->parts[i]->status);
        (void)pthread_mutex_destroy(&snapshots->parts[i]->mutex);
        mem_free(snapshots->parts[i]);
    }
    *snapshots = (struct snapshots){0};
}
