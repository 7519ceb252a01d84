/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/support/node_rig.h"

#include "node/machine.h"
#include "proto/base/memory.h"
#include "tests/unit/support/node_rig_network.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    PARTITIONS = 64,
    FORM_MS = 20000,
    SPACE_BYTES = 1 << 30,
};

static const char *const names[NODE_RIG_NODES] = {"alpha", "beta", "gamma", "delta", "epsilon",
                                                  "zeta",  "eta",  "theta", "iota"};

/* --- effects --------------------------------------------------------------------------------- */

static void take_line(struct node_rig *rig, unsigned index, struct bytes line)
{
    struct node_rig_machine *machine = &rig->machines[index];
    const char *text = (const char *)line.data;
    int size = (int)line.size;

    if (getenv("NODE_RIG_LOG"))
        printf("%6llu %s %.*s\n", (unsigned long long)rig->now_ms, names[index], size, text);
    if (size > 15 && memcmp(text, "request-refused", 15) == 0)
        (void)snprintf(machine->refused_line, sizeof(machine->refused_line), "%.*s", size, text);
    machine->state_lines += size > 7 && memcmp(text, "member ", 7) == 0;
    machine->conflicts += size > 16 && memcmp(text, "forming conflict", 16) == 0;
    if (size < 12 || memcmp(text, "request-slow", 12) != 0)
        return;
    machine->slow_lines++;
    (void)snprintf(machine->slow_line, sizeof(machine->slow_line), "%.*s", size, text);
}

static void write_and_sync(struct node_rig_machine *machine, const struct effect *effect,
                           struct bytes bytes)
{
    disk_write(&machine->disk, effect->file, effect->offset, bytes);
    disk_sync(&machine->disk, disk_mark(&machine->disk));
    machine->written = MAX(machine->written, effect->write);
}

/* The bytes are a view of the disk. */
static struct event read_result(const struct node_rig_machine *machine, const struct effect *effect)
{
    struct event event = {.kind = EVENT_DISK_READ, .from = effect->to};

    if (machine->reads_fail)
        event.error = EIO;
    else if (!disk_read(&machine->disk, effect->file, effect->offset, effect->size, &event.bytes))
        event.error = ENOENT;
    return event;
}

/* Drops the held effects, except for reads. */
static void fail_disk(struct node_rig_machine *machine)
{
    for (struct node_rig_item *item = TAILQ_FIRST(&machine->held), *next; item; item = next) {
        next = TAILQ_NEXT(item, next);
        if (item->effect.kind == EFFECT_DISK_READ)
            continue;
        TAILQ_REMOVE(&machine->held, item, next);
        rig_item_free(item);
    }
}

static void carry_out(struct node_rig *rig, unsigned index, const struct effect *effect,
                      struct bytes bytes)
{
    struct node_rig_machine *machine = &rig->machines[index];

    switch (effect->kind) {
    case EFFECT_CLIENT_SEND:
        rig->answered(rig, bytes);
        break;
    case EFFECT_CLIENT_CLOSE:
        machine->client_closed = true;
        break;
    case EFFECT_CLIENT_PAUSE:
    case EFFECT_CLIENT_RESUME:
        machine->client_paused = effect->kind == EFFECT_CLIENT_PAUSE;
        break;
    case EFFECT_LINK_OPEN:
        rig_dial(rig, index, effect);
        break;
    case EFFECT_LINK_SEND:
        rig_send_frame(rig, index, effect, bytes);
        break;
    case EFFECT_LINK_CLOSE:
        rig_link_close(rig, &rig->links[effect->to - 1],
                       rig->links[effect->to - 1].ends[0] != index);
        break;
    case EFFECT_DATAGRAM:
        rig_send_datagram(rig, index, effect, bytes);
        break;
    case EFFECT_DISK_WRITE:
        write_and_sync(machine, effect, bytes);
        break;
    case EFFECT_DISK_READ:
        rig_enqueue(&machine->inbox, read_result(machine, effect));
        break;
    case EFFECT_DISK_INSPECT:
        rig_enqueue(&machine->inbox, (struct event){.kind = EVENT_DISK_READ, .from = effect->to});
        break;
    case EFFECT_DISK_UNLINK:
        disk_unlink(&machine->disk, effect->file);
        break;
    case EFFECT_DISK_FAILED:
        fail_disk(machine);
        break;
    case EFFECT_FILE_REPLACE:
        if (machine->replaces_fail > 0)
            machine->replaces_fail--;
        else
            disk_replace(&machine->disk, (enum node_file)effect->file, bytes);
        break;
    case EFFECT_LOG:
        take_line(rig, index, bytes);
        break;
    case EFFECT_RELOAD:
        machine->reload = effect->offset;
        break;
    case EFFECT_STOPPED:
        machine->stopped = true;
        break;
    case EFFECT_CLIENT_KNOWN: /* no client is turned away */
    case EFFECT_LINK_AES:     /* nothing is sealed */
    case EFFECT_DISK_SYNC:    /* every write is synced */
    case EFFECT_TELL:         /* whole_step has delivered the note */
        break;
    }
}

void node_rig_flush(struct node_rig *rig, unsigned index)
{
    struct effects *effects = &rig->machines[index].effects;

    rig_queue_clear(&rig->machines[index].inbox);
    for (unsigned i = 0; i < effects->count; i++)
        carry_out(rig, index, &effects->at[i], effect_bytes(effects, &effects->at[i]));
    effects_clear(effects);
}

/* --- turns of one event ---------------------------------------------------------------------- */

static bool awaits_disk(const struct node_rig_machine *machine, struct after after)
{
    return after.write > machine->written ||
           (after.synced && machine->unsynced != 0 && after.write >= machine->unsynced);
}

static void take_effects(struct node_rig *rig, unsigned index)
{
    struct node_rig_machine *machine = &rig->machines[index];

    for (unsigned i = 0; i < machine->effects.count; i++) {
        const struct effect *effect = &machine->effects.at[i];
        struct bytes bytes = effect_bytes(&machine->effects, effect);

        if (effect->kind == EFFECT_DISK_READ || effect->kind == EFFECT_DISK_WRITE ||
            awaits_disk(machine, effect->after)) {
            struct node_rig_item *held =
                rig_enqueue(&machine->held, (struct event){.bytes = bytes});

            held->effect = *effect;
            held->at_ms = rig->now_ms;
        } else {
            carry_out(rig, index, effect, bytes);
        }
    }
    effects_clear(&machine->effects);
}

void node_rig_step(struct node_rig *rig, unsigned index, struct event *event)
{
    event->now_ms = rig->now_ms;
    event->now_us = rig->now_ms * 1000;
    event->wall_ms = node_rig_wall_ms(rig);
    event->answers_pile_up = rig->machines[index].answers_pile_up;
    whole_step(&rig->machines[index].whole, event, &rig->machines[index].effects);
}

static void step(struct node_rig *rig, unsigned index, struct event *event)
{
    event->busy_us = rig->machines[index].busy_us;
    node_rig_step(rig, index, event);
    take_effects(rig, index);
    node_rig_step(rig, index, &(struct event){.kind = EVENT_TURN_END});
    take_effects(rig, index);
}

static void do_write(struct node_rig *rig, unsigned index, const struct node_rig_item *held)
{
    struct node_rig_machine *machine = &rig->machines[index];
    struct event event = {.kind = EVENT_WRITTEN, .write = held->effect.write};

    if (machine->writes_fail > 0) {
        machine->writes_fail--;
        event.kind = EVENT_WRITE_FAILED;
        event.error = EIO;
        step(rig, index, &event);
        return;
    }
    write_and_sync(machine, &held->effect, held->event.bytes);
    if (machine->syncs_stall && machine->unsynced == 0)
        machine->unsynced = event.write;
    step(rig, index, &event);
    if (machine->syncs_stall)
        return;
    event.kind = machine->syncs_fail > 0 ? EVENT_SYNC_FAILED : EVENT_SYNCED;
    event.error = machine->syncs_fail > 0 ? EIO : 0;
    machine->syncs_fail -= machine->syncs_fail > 0;
    step(rig, index, &event);
}

static void do_read(struct node_rig *rig, unsigned index, const struct node_rig_item *held)
{
    struct event event = read_result(&rig->machines[index], &held->effect);
    CLEANUP(mem_freep) uint8_t *copy = mem_copy(event.bytes.data, event.bytes.size);

    event.bytes.data = copy; /* so that a sanitizer sees its end */
    event.took_us = (rig->now_ms - held->at_ms) * 1000;
    step(rig, index, &event);
    rig->machines[index].reads_done++;
}

/* Carries out one effect that need not wait any more; false: there is none. */
static bool release_one(struct node_rig *rig, unsigned index)
{
    struct node_rig_machine *machine = &rig->machines[index];
    struct node_rig_item *held;

    if (machine->unsynced != 0 && !machine->syncs_stall) {
        machine->unsynced = 0;
        step(rig, index, &(struct event){.kind = EVENT_SYNCED, .write = machine->written});
        return true;
    }
    for (held = TAILQ_FIRST(&machine->held); held; held = TAILQ_NEXT(held, next)) {
        if (held->effect.kind == EFFECT_DISK_WRITE  ? !machine->writes_stall
            : held->effect.kind == EFFECT_DISK_READ ? !machine->reads_stall
                                                    : !awaits_disk(machine, held->effect.after))
            break;
    }
    if (!held)
        return false;
    TAILQ_REMOVE(&machine->held, held, next);
    if (held->effect.kind == EFFECT_DISK_WRITE)
        do_write(rig, index, held);
    else if (held->effect.kind == EFFECT_DISK_READ)
        do_read(rig, index, held);
    else
        carry_out(rig, index, &held->effect, held->event.bytes);
    rig_item_free(held);
    return true;
}

/* --- time ------------------------------------------------------------------------------------ */

static bool settle_one(struct node_rig *rig, unsigned index)
{
    struct node_rig_machine *machine = &rig->machines[index];
    struct node_rig_item *item;

    if (!machine->node || machine->frozen)
        return false;
    if (release_one(rig, index))
        return true;
    if (TAILQ_EMPTY(&machine->inbox))
        return false;
    item = rig_dequeue(&machine->inbox);
    step(rig, index, &item->event);
    rig_item_free(item);
    return true;
}

static void settle(struct node_rig *rig)
{
    bool more = true;

    while (more) {
        more = false;
        for (unsigned i = 0; i < rig->count; i++)
            while (settle_one(rig, i))
                more = true;
    }
}

void node_rig_release(struct node_rig *rig)
{
    rig_links_release(rig);
    settle(rig);
}

void node_rig_feed(struct node_rig *rig, unsigned machine, struct event *event)
{
    step(rig, machine, event);
    settle(rig);
}

void node_rig_run(struct node_rig *rig, uint64_t ms)
{
    for (uint64_t end_ms = rig->now_ms + ms; rig->now_ms < end_ms;) {
        rig->now_ms++;
        if (rig->bytes_per_ms || rig->delay_ms)
            node_rig_release(rig);
        rig_check_dials(rig);
        for (unsigned i = 0; i < rig->count; i++) {
            struct event tick = {.kind = EVENT_TICK};

            if (rig->machines[i].node && !rig->machines[i].frozen &&
                whole_wake_ms(&rig->machines[i].whole) <= rig->now_ms)
                step(rig, i, &tick);
        }
        settle(rig);
    }
}

/* --- life ------------------------------------------------------------------------------------ */

static void init_machine(struct node_rig *rig, unsigned index)
{
    assert(index < NODE_RIG_NODES);
    disk_init(&rig->machines[index].disk, index + 1);
    TAILQ_INIT(&rig->machines[index].inbox);
    TAILQ_INIT(&rig->machines[index].held);
}

void node_rig_init(struct node_rig *rig, unsigned count, unsigned n_max)
{
    memset(rig, 0, sizeof(*rig));
    rig->count = count;
    rig->n_max = n_max;
    rig->now_ms = 1000;
    rig->answered = node_rig_take;
    for (unsigned i = 0; i < count; i++)
        init_machine(rig, i);
}

void node_rig_add(struct node_rig *rig)
{
    init_machine(rig, rig->count++);
    node_rig_start(rig, rig->count - 1);
}

void node_rig_fini(struct node_rig *rig)
{
    for (unsigned i = 0; i < rig->count; i++) {
        node_rig_kill(rig, i);
        disk_fini(&rig->machines[i].disk);
    }
    for (unsigned i = 0; i < rig->link_count; i++) {
        rig_queue_clear(&rig->links[i].waiting[0]);
        rig_queue_clear(&rig->links[i].waiting[1]);
    }
    for (unsigned i = 0; i < NODE_RIG_ANSWERS; i++)
        buffer_fini(&rig->answers[i].bytes);
}

void node_rig_kill(struct node_rig *rig, unsigned index)
{
    struct node_rig_machine *machine = &rig->machines[index];

    if (!machine->node)
        return;
    for (unsigned i = 0; i < rig->link_count; i++) {
        for (unsigned end = 0; end < 2; end++)
            if (rig->links[i].ends[end] == index)
                rig_link_close(rig, &rig->links[i], end);
    }
    whole_free(&machine->whole);
    machine->node = NULL;
    effects_fini(&machine->effects);
    rig_queue_clear(&machine->held);
    rig_queue_clear(&machine->inbox);
}

void node_rig_start(struct node_rig *rig, unsigned index)
{
    struct node_rig_machine *machine = &rig->machines[index];
    struct address seeds[NODE_RIG_NODES];
    struct store_segment segments[DISK_FILES_MAX];
    struct node_config config = {
        .node_id = node_rig_id(index),
        .weight = 1,
        .node_address = rig_address_of(index),
        .cluster_name = "rig",
        .partitions = PARTITIONS,
        .n_max = rig->n_max,
        .expect.count = machine->alone ? 0 : rig->count,
        .has_seeds = !machine->alone,
        .inflight_bytes_max = machine->inflight_bytes_max,
        .slow_request_ms = machine->slow_request_ms,
        .admin_shows_names = machine->admin_shows_names,
        .memory_max = machine->memory_max,
        .bucket_count = machine->bucket ? 1 : 0,
        .buckets = machine->bucket,
        .store = {.segment_bytes = 1 << 22},
        .run = rig->now_ms * 16 + index + 1,
        .seed = index + 1,
        .new_store_id = 77 + index + 100 * machine->wipes,
        .boot_id = "boot",
        .cluster_file = disk_small(&machine->disk, NODE_FILE_CLUSTER),
        .format_file = disk_small(&machine->disk, NODE_FILE_FORMAT),
        .state_file = disk_small(&machine->disk, NODE_FILE_STATE),
    };
    struct event start = {.kind = EVENT_START};
    struct event space = {
        .kind = EVENT_DISK_SPACE, .free_bytes = SPACE_BYTES, .total_bytes = SPACE_BYTES};
    struct event from_seeds = {.kind = EVENT_SEEDS,
                               .bytes = bytes_of(seeds, config.expect.count * sizeof(seeds[0]))};
    struct event client = {.kind = EVENT_CLIENT_OPEN, .from = NODE_RIG_CLIENT};
    char error[NODE_ERROR_SIZE];
    int r;

    memset(seeds, 0, sizeof(seeds));
    for (unsigned i = 0; i < rig->count; i++) {
        config.expect.at[i] = names[i];
        seeds[i] = rig_address_of(i);
    }
    (void)snprintf(config.name, sizeof(config.name), "%s", names[index]);
    if (rig->auth_file)
        config.auth_file = bytes_of_string(rig->auth_file);
    config.segment_count = disk_segments(&machine->disk, segments);
    config.segments = segments;
    if (rig->configure)
        rig->configure(&config);
    r = whole_new(&config, &machine->whole, error);
    assert(r == 0);
    machine->node = machine->whole.node;
    machine->written = machine->unsynced = 0;
    machine->stopped = machine->frozen = false;
    step(rig, index, &start);
    step(rig, index, &space);
    step(rig, index, &from_seeds);
    step(rig, index, &client);
}

static bool all_ready(struct node_rig *rig)
{
    unsigned links = 0;

    for (unsigned i = 0; i < rig->count; i++)
        if (rig->machines[i].node->env.phase != NODE_SERVING)
            return false;
    for (unsigned i = 0; i < rig->link_count; i++)
        links += rig->links[i].up[0] && rig->links[i].up[1];
    return links >= 2 * rig->count * (rig->count - 1);
}

void node_rig_form(struct node_rig *rig)
{
    for (unsigned i = 0; i < rig->count; i++)
        node_rig_start(rig, i);
    for (unsigned i = 0; i < FORM_MS && !all_ready(rig); i++)
        node_rig_run(rig, 1);
    assert(all_ready(rig));
    node_rig_run(rig, 100);
}
