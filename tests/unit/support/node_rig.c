/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/support/node_rig.h"

#include "proto/base/memory.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    PORT = 7000,
    PARTITIONS = 64,
    DIAL_MS = 1000,
    FORM_MS = 20000,
    SPACE_BYTES = 1 << 30,
};

static const char *const names[NODE_RIG_NODES] = {"alpha", "beta", "gamma", "delta"};

struct node_rig_item {
    struct event event;
    uint8_t *bytes;
    uint64_t due_ms; /* at the other end of a slow link */
    struct node_rig_item *next;
};

struct node_rig_held {
    struct effect effect;
    uint8_t *bytes;
    uint64_t since_ms;
    struct node_rig_held *next;
};

static struct address address_of(unsigned machine)
{
    return address_ipv4(0x0a000001U + machine, PORT);
}

static unsigned machine_at(const struct address *address)
{
    unsigned machine = 0;

    for (struct address at = address_of(0); !address_equal(address, &at); at = address_of(machine))
        machine++;
    assert(machine < NODE_RIG_NODES);
    return machine;
}

/* --- queues ---------------------------------------------------------------------------------- */

static struct node_rig_item *item_new(const struct event *event)
{
    struct node_rig_item *item = mem_alloc(sizeof(*item));

    item->event = *event;
    item->bytes = mem_copy(event->bytes.data, event->bytes.size);
    item->event.bytes = bytes_of(item->bytes, event->bytes.size);
    return item;
}

static void items_free(struct node_rig_item *item)
{
    while (item) {
        struct node_rig_item *next = item->next;

        mem_free(item->bytes);
        mem_free(item);
        item = next;
    }
}

static void deliver(struct node_rig *rig, unsigned machine, const struct event *event)
{
    struct node_rig_machine *to = &rig->machines[machine];

    if (!to->node)
        return;
    *to->inbox_end = item_new(event);
    to->inbox_end = &(*to->inbox_end)->next;
}

static void arrive(struct node_rig *rig, const struct node_rig_link *link, unsigned end,
                   const struct event *event)
{
    struct event sent = {.kind = EVENT_LINK_SENT, .from = event->from, .write = event->write};

    deliver(rig, link->ends[end], event);
    if (sent.write > 0)
        deliver(rig, link->ends[!end], &sent);
}

/* Towards one end of a link: waits while that direction is cut, or has not carried it yet. */
static void deliver_on(struct node_rig *rig, struct node_rig_link *link, unsigned end,
                       const struct event *event)
{
    bool cut = rig->cut[link->ends[!end]][link->ends[end]];
    uint64_t due_ms = MAX(rig->now_ms, link->busy_until_ms[end]);

    if (rig->bytes_per_ms)
        due_ms += event->bytes.size / rig->bytes_per_ms;
    link->busy_until_ms[end] = due_ms;
    if (!cut && !link->waiting[end] && due_ms <= rig->now_ms) {
        arrive(rig, link, end, event);
        return;
    }
    *link->waiting_end[end] = item_new(event);
    (*link->waiting_end[end])->due_ms = due_ms;
    link->waiting_end[end] = &(*link->waiting_end[end])->next;
}

static void link_release(struct node_rig *rig, struct node_rig_link *link, unsigned end)
{
    struct node_rig_item *item;

    if (rig->cut[link->ends[!end]][link->ends[end]])
        return;
    while ((item = link->waiting[end]) && item->due_ms <= rig->now_ms) {
        link->waiting[end] = item->next;
        item->next = NULL;
        arrive(rig, link, end, &item->event);
        items_free(item);
    }
    if (!item)
        link->waiting_end[end] = &link->waiting[end];
}

static void link_close(struct node_rig *rig, struct node_rig_link *link, unsigned end)
{
    struct event down = {.kind = EVENT_LINK_DOWN, .from = (uint64_t)(link - rig->links) + 1};

    if (!link->up[end])
        return;
    link->up[end] = false;
    down.address = address_of(link->ends[end]);
    down.peer = end ? link->peer : 0; /* for the other one */
    down.lane = end ? link->lane : 0;
    if (link->up[!end])
        deliver_on(rig, link, !end, &down);
    link->up[!end] = false;
}

/* --- effects --------------------------------------------------------------------------------- */

static void dialled(struct node_rig *rig, struct node_rig_link *link)
{
    struct event up = {.kind = EVENT_LINK_UP, .from = (uint64_t)(link - rig->links) + 1};

    link->dial_ms = 0;
    link->up[0] = link->up[1] = true;
    up.address = address_of(link->ends[0]);
    deliver(rig, link->ends[1], &up);
    up.peer = link->peer;
    up.lane = link->lane;
    up.address = address_of(link->ends[1]);
    deliver(rig, link->ends[0], &up);
}

static void dial(struct node_rig *rig, unsigned machine, const struct effect *effect)
{
    struct node_rig_link *link = &rig->links[rig->link_count++];

    assert(rig->link_count < NODE_RIG_LINKS);
    *link = (struct node_rig_link){.ends = {machine, machine_at(&effect->address)},
                                   .peer = effect->to,
                                   .lane = effect->lane,
                                   .dial_ms = rig->now_ms};
    link->waiting_end[0] = &link->waiting[0];
    link->waiting_end[1] = &link->waiting[1];
    if (!rig->cut[link->ends[0]][link->ends[1]] && !rig->cut[link->ends[1]][link->ends[0]] &&
        rig->machines[link->ends[1]].node)
        dialled(rig, link);
}

static void check_dials(struct node_rig *rig)
{
    for (unsigned i = 0; i < rig->link_count; i++) {
        struct node_rig_link *link = &rig->links[i];
        struct event down = {.kind = EVENT_LINK_DOWN, .peer = link->peer, .lane = link->lane};

        if (link->dial_ms == 0 || rig->now_ms < link->dial_ms + DIAL_MS)
            continue;
        link->dial_ms = 0;
        down.address = address_of(link->ends[1]);
        deliver(rig, link->ends[0], &down);
    }
}

static void send_frame(struct node_rig *rig, unsigned machine, const struct effect *effect,
                       struct bytes content)
{
    struct node_rig_link *link = &rig->links[effect->to - 1];
    struct event event = {
        .kind = EVENT_LINK_BYTES, .from = effect->to, .write = effect->size, .bytes = content};
    unsigned to = link->ends[0] == machine ? 1 : 0;
    struct message message;

    assert(effect->to >= 1 && effect->to <= rig->link_count);
    assert(message_decode(content, &message));
    rig->frames[message.kind]++;
    rig->last[message.kind] = message;
    if (rig->filter && !rig->filter(rig->filter_context, machine, link->ends[to], &message))
        return;
    if (link->up[to] && !(rig->no_exchange && message.kind == MESSAGE_EXCHANGE))
        deliver_on(rig, link, to, &event);
}

static void take_line(struct node_rig *rig, unsigned index, struct bytes line)
{
    struct node_rig_machine *machine = &rig->machines[index];
    const char *text = (const char *)line.data;
    int size = (int)line.size;

    if (getenv("NODE_RIG_LOG"))
        printf("%6llu %s %.*s\n", (unsigned long long)rig->now_ms, names[index], size, text);
    if (size > 15 && memcmp(text, "request-refused", 15) == 0)
        (void)snprintf(machine->refused_line, sizeof(machine->refused_line), "%.*s", size, text);
    machine->conflicts += size > 16 && memcmp(text, "forming conflict", 16) == 0;
    if (size < 12 || memcmp(text, "request-slow", 12) != 0)
        return;
    machine->slow_lines++;
    (void)snprintf(machine->slow_line, sizeof(machine->slow_line), "%.*s", size, text);
}

static void carry_out(struct node_rig *rig, unsigned index, const struct effect *effect,
                      struct bytes bytes)
{
    struct node_rig_machine *machine = &rig->machines[index];
    struct event datagram = {.kind = EVENT_DATAGRAM, .address = address_of(index), .bytes = bytes};
    unsigned to;

    if (effect->kind == EFFECT_CLIENT_SEND) {
        node_rig_take(rig, bytes);
    } else if (effect->kind == EFFECT_LINK_OPEN) {
        dial(rig, index, effect);
    } else if (effect->kind == EFFECT_LINK_SEND) {
        send_frame(rig, index, effect, bytes);
    } else if (effect->kind == EFFECT_LINK_CLOSE) {
        link_close(rig, &rig->links[effect->to - 1],
                   rig->links[effect->to - 1].ends[0] == index ? 0 : 1);
    } else if (effect->kind == EFFECT_DATAGRAM) {
        to = machine_at(&effect->address);
        if (!rig->cut[index][to] && to != index)
            deliver(rig, to, &datagram);
    } else if (effect->kind == EFFECT_DISK_UNLINK) {
        disk_unlink(&machine->disk, effect->file);
    } else if (effect->kind == EFFECT_CLIENT_CLOSE) {
        machine->client_closed = true;
    } else if (effect->kind == EFFECT_CLIENT_PAUSE || effect->kind == EFFECT_CLIENT_RESUME) {
        machine->client_paused = effect->kind == EFFECT_CLIENT_PAUSE;
    } else if (effect->kind == EFFECT_RELOAD) {
        machine->reload = effect->offset;
    } else if (effect->kind == EFFECT_STOPPED) {
        machine->stopped = true;
    } else if (effect->kind == EFFECT_LOG) {
        take_line(rig, index, bytes);
    }
}

static void hold(struct node_rig_machine *machine, const struct effect *effect, struct bytes bytes,
                 uint64_t now_ms)
{
    struct node_rig_held **end = &machine->held;

    while (*end)
        end = &(*end)->next;
    *end = mem_alloc(sizeof(**end));
    (*end)->effect = *effect;
    (*end)->effect.bytes_size = bytes.size;
    (*end)->bytes = mem_copy(bytes.data, bytes.size);
    (*end)->since_ms = now_ms;
}

static void drop_held(struct node_rig_machine *machine, bool reads_too)
{
    struct node_rig_held **link = &machine->held;

    while (*link) {
        struct node_rig_held *held = *link;

        if (!reads_too && held->effect.kind == EFFECT_DISK_READ) {
            link = &held->next;
            continue;
        }
        *link = held->next;
        mem_free(held->bytes);
        mem_free(held);
    }
}

static void take_effects(struct node_rig *rig, unsigned index)
{
    struct node_rig_machine *machine = &rig->machines[index];

    for (unsigned i = 0; i < machine->effects.count; i++) {
        const struct effect *effect = &machine->effects.at[i];
        struct bytes bytes = effect_bytes(&machine->effects, effect);
        bool disk = effect->kind == EFFECT_DISK_READ || effect->kind == EFFECT_DISK_WRITE;

        if (effect->kind == EFFECT_FILE_REPLACE && machine->replaces_fail > 0)
            machine->replaces_fail--;
        else if (effect->kind == EFFECT_FILE_REPLACE)
            disk_replace(&machine->disk, (enum node_file)effect->file, bytes);
        else if (effect->kind == EFFECT_DISK_FAILED)
            drop_held(machine, false);
        else if (disk || effect->after.write > machine->written)
            hold(machine, effect, bytes, rig->now_ms);
        else
            carry_out(rig, index, effect, bytes);
    }
    effects_clear(&machine->effects);
}

static void step(struct node_rig *rig, unsigned index, struct event *event)
{
    struct node_rig_machine *machine = &rig->machines[index];
    struct event turn_end = {.kind = EVENT_TURN_END};

    event->now_ms = turn_end.now_ms = rig->now_ms;
    event->now_us = turn_end.now_us = rig->now_ms * 1000;
    event->wall_ms = turn_end.wall_ms = node_rig_wall_ms(rig);
    event->busy_us = machine->busy_us;
    whole_step(&machine->whole, event, &machine->effects);
    take_effects(rig, index);
    whole_step(&machine->whole, &turn_end, &machine->effects);
    take_effects(rig, index);
}

/* --- the disk -------------------------------------------------------------------------------- */

static void do_write(struct node_rig *rig, unsigned index, const struct node_rig_held *held)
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
    disk_write(&machine->disk, held->effect.file, held->effect.offset,
               bytes_of(held->bytes, held->effect.bytes_size));
    disk_sync(&machine->disk, disk_mark(&machine->disk));
    machine->written = machine->synced = MAX(machine->written, held->effect.write);
    step(rig, index, &event);
    event.kind = machine->syncs_fail > 0 ? EVENT_SYNC_FAILED : EVENT_SYNCED;
    event.error = machine->syncs_fail > 0 ? EIO : 0;
    machine->syncs_fail -= machine->syncs_fail > 0;
    step(rig, index, &event);
}

static void do_read(struct node_rig *rig, unsigned index, const struct node_rig_held *held)
{
    struct event event = {.kind = EVENT_DISK_READ,
                          .from = held->effect.to,
                          .took_us = (rig->now_ms - held->since_ms) * 1000};
    CLEANUP(mem_freep) uint8_t *copy = NULL;

    if (rig->machines[index].reads_fail) {
        event.error = EIO;
    } else if (disk_read(&rig->machines[index].disk, held->effect.file, held->effect.offset,
                         held->effect.size, &event.bytes)) {
        copy = mem_copy(event.bytes.data, event.bytes.size);
        event.bytes.data = copy;
    } else {
        event.error = ENOENT;
    }
    step(rig, index, &event);
}

/* Carries out one effect that need not wait any more; false: there is none. */
static bool release_one(struct node_rig *rig, unsigned index)
{
    struct node_rig_machine *machine = &rig->machines[index];
    struct node_rig_held **link = &machine->held;
    struct node_rig_held *held;
    bool write_before = false;

    for (; (held = *link); link = &held->next) {
        bool is_write = held->effect.kind == EFFECT_DISK_WRITE;
        bool is_read = held->effect.kind == EFFECT_DISK_READ;
        bool ready = is_write  ? !machine->writes_stall && !write_before
                     : is_read ? !machine->reads_stall
                               : held->effect.after.write <= machine->written;

        if (ready)
            break;
        write_before |= is_write;
    }
    if (!held)
        return false;
    *link = held->next;
    if (held->effect.kind == EFFECT_DISK_WRITE)
        do_write(rig, index, held);
    else if (held->effect.kind == EFFECT_DISK_READ)
        do_read(rig, index, held);
    else
        carry_out(rig, index, &held->effect, bytes_of(held->bytes, held->effect.bytes_size));
    mem_free(held->bytes);
    mem_free(held);
    return true;
}

/* --- time ------------------------------------------------------------------------------------ */

static bool settle_one(struct node_rig *rig, unsigned index)
{
    struct node_rig_machine *machine = &rig->machines[index];
    struct node_rig_item *item = machine->inbox;

    if (!machine->node || machine->frozen)
        return false;
    if (release_one(rig, index))
        return true;
    if (!item)
        return false;
    machine->inbox = item->next;
    if (!machine->inbox)
        machine->inbox_end = &machine->inbox;
    item->next = NULL;
    step(rig, index, &item->event);
    items_free(item);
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
    for (unsigned i = 0; i < rig->link_count; i++) {
        link_release(rig, &rig->links[i], 0);
        link_release(rig, &rig->links[i], 1);
    }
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
        if (rig->bytes_per_ms)
            node_rig_release(rig);
        check_dials(rig);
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

void node_rig_init(struct node_rig *rig, unsigned count, unsigned n_max)
{
    assert(count <= NODE_RIG_NODES);
    memset(rig, 0, sizeof(*rig));
    rig->count = count;
    rig->n_max = n_max;
    rig->now_ms = 1000;
    for (unsigned i = 0; i < count; i++) {
        disk_init(&rig->machines[i].disk, i + 1);
        rig->machines[i].inbox_end = &rig->machines[i].inbox;
    }
}

void node_rig_fini(struct node_rig *rig)
{
    for (unsigned i = 0; i < rig->count; i++) {
        node_rig_kill(rig, i);
        disk_fini(&rig->machines[i].disk);
    }
    for (unsigned i = 0; i < rig->link_count; i++) {
        items_free(rig->links[i].waiting[0]);
        items_free(rig->links[i].waiting[1]);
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
                link_close(rig, &rig->links[i], end);
    }
    whole_free(&machine->whole);
    machine->node = NULL;
    effects_fini(&machine->effects);
    drop_held(machine, true);
    items_free(machine->inbox);
    machine->inbox = NULL;
    machine->inbox_end = &machine->inbox;
}

void node_rig_start(struct node_rig *rig, unsigned index)
{
    struct node_rig_machine *machine = &rig->machines[index];
    struct address seeds[NODE_RIG_NODES];
    struct store_segment segments[DISK_FILES_MAX];
    struct node_config config = {
        .node_id = node_rig_id(index),
        .weight = 1,
        .node_address = address_of(index),
        .cluster_name = "rig",
        .partitions = PARTITIONS,
        .n_max = rig->n_max,
        .expect.count = machine->alone ? 0 : rig->count,
        .has_seeds = !machine->alone,
        .inflight_bytes_max = machine->inflight_bytes_max,
        .slow_request_ms = machine->slow_request_ms,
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
        seeds[i] = address_of(i);
    }
    (void)snprintf(config.name, sizeof(config.name), "%s", names[index]);
    if (rig->auth_file)
        config.auth_file = bytes_of_string(rig->auth_file);
    config.segment_count = disk_segments(&machine->disk, segments);
    config.segments = segments;
    r = whole_new(&config, &machine->whole, error);
    assert(r == 0);
    machine->node = machine->whole.node;
    machine->written = machine->synced = 0;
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
        if (!node_serving(rig->machines[i].node))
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
