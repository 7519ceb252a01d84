/* SPDX-License-Identifier: Apache-2.0 */
#include "node/node.h"

#include "node/machine.h"
#include "proto/memory.h"
#include "ring/formation.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    DRAIN_MS = 5000, /* how long a stopping node waits for its requests */
    END_MS = 1000,   /* and then, that it left, for a last sync */
    NOTE_MS = 10000, /* between two attempts to write to a disk that failed */
};

int node_new(const struct node_config *config, struct node **ret_node,
             char ret_error[static NODE_ERROR_SIZE])
{
    struct node *node = mem_alloc(sizeof(*node));
    int r;

    assert(config->node_id != 0);
    assert(config->expect_count <= NODE_EXPECT_MAX);
    assert(config->loops <= LOOPS_MAX && config->loop < MAX(config->loops, 1U));
    node_config_copy(&node->config, config);
    node->overload.least = node->config.client_requests_max * 5 / 4; /* of one client, and others */
    node->prng.state = config->seed;
    node->run = config->run;
    node->self_member = -1;
    formation_expect(config->expect, config->expect_count, &node->expect);
    cluster_keys_derive(&node->keys, bytes_of_string(node->config.cluster_name),
                        node->config.cluster_key);
    node->recent = recent_new(node->keys.tree_key);
    r = membership_load(node, ret_error);
    if (r == 0 && config->auth_file.data && !authorize_load(node, config->auth_file)) {
        (void)snprintf(ret_error, NODE_ERROR_SIZE,
                       "client_auth_file holds no tokens, or a line "
                       "that is none");
        r = NODE_E_CONFIG;
    }
    node->config.auth_file = bytes_of(NULL, 0);
    node->config.cluster_file = node->config.state_file = bytes_of(NULL, 0);
    if (r != 0) {
        node_free(node);
        return r;
    }
    *ret_node = node;
    return 0;
}

void node_free(struct node *node)
{
    if (!node)
        return;
    replica_fini(node); /* before requests_fini: requests own some of the operations it walks */
    requests_fini(node);
    repair_driver_fini(node);
    buffer_fini(&node->survey.behind);
    peers_fini(node);
    membership_fini(node);
    store_free(node->store);
    recent_free(node->recent);
    auth_fini(&node->auth);
    timers_fini(&node->timers);
    buffer_fini(&node->expect);
    buffer_fini(&node->scratch);
    buffer_fini(&node->news);
    buffer_fini(&node->answer);
    object_fini(&node->local);
    object_fini(&node->incoming);
    object_fini(&node->changed);
    context_fini(&node->shown);
    context_fini(&node->replaced);
    node_config_fini(&node->config);
    mem_free(node);
}

/* --- store ----------------------------------------------------------------------------------- */

/* Takes over what the store reached: written, synced, open, failed. */
static void follow_store(struct node *node)
{
    struct store_status status;

    store_status(node->store, &status);
    node->written = status.written;
    node->synced = status.synced;
    node->disk_stalled = store_stalled(node->store);
    if (status.failed && !node->disk_failed) {
        node->disk_failed = true;
        effects_log(
            node->effects, LOG_ERROR,
            "disk-failed hint=\"this node writes nothing any more; remove the cause and start it "
            "again; if the disk is broken, replace it and start on an empty store\"");
        if (node->sync_in_doubt) /* what was acked as written may be gone when it starts again */
            history_note_lost(node);
        requests_close_clients(node);
        peers_close_all(node);
    }
    if (status.opened && node->phase == NODE_OPENING)
        replica_opened(node);
    if (!node->log_noted && status.log_end.segment > node->log_end.segment &&
        node->phase != NODE_STOPPED) {
        node->log_noted = true;
        node->crash_unnoted = false;
        membership_persist_state(node, false);
    }
    requests_durable(node);
}

static void step_store(struct node *node, const struct event *event)
{
    struct store_result result;

    if (event->kind == EVENT_SYNC_FAILED || event->kind == EVENT_SYNCED)
        node->sync_in_doubt = event->kind == EVENT_SYNC_FAILED;
    if (store_step(node->store, event, node->effects, &result)) {
        if (event->took_us > 0)
            latency_add(&node->disk_latency, event->took_us);
        replica_read_done(node, &result);
    }
    if (event->kind == EVENT_DISK_READ && node->phase != NODE_OPENING)
        requests_durable(node); /* that is all a read changes: what it wrote may be there already */
    else
        follow_store(node);
}

/* --- life ------------------------------------------------------------------------------------ */

static void start(struct node *node)
{
    node->started_ms = node->now_ms;
    siblings_init(node);
    membership_hello(node);
}

/* The incarnation is known: the store is opened under it. */
void node_open_store(struct node *node, const struct note *note)
{
    struct store_options options = node->config.store;

    membership_begin(node, note);
    options.partitions = node->config.partitions;
    options.loops = node->config.loops;
    options.store_id = node->store_id;
    options.machine_crashed = node->machine_crashed;
    options.log_end = node->log_end;
    node->store =
        store_new(&options, node->config.segments, node->config.segment_count, node->effects);
    membership_tell(node);
    if (node->total_bytes > 0)
        store_set_space(node->store, node->free_bytes, node->total_bytes);
    follow_store(node); /* a store without segments is open at once */
}

static bool idle(const struct node *node)
{
    return node->request_count == 0 && node->reads.count == 0 && node->starting.count == 0 &&
           node->large.count == 0 && node->unsent == 0 &&
           (node->synced >= node->appended || node->disk_failed);
}

void node_drain(struct node *node)
{
    if (node->phase >= NODE_STOPPING)
        return;
    node->stop_when_open = node->phase == NODE_OPENING;
    node->phase = NODE_STOPPING;
    node->stopping_until_ms = node->now_ms + DRAIN_MS;
    effects_log(node->effects, LOG_INFO, "stopping loop=%u requests=%u", node->config.loop,
                node->request_count);
}

/* Once no request is under way, or after DRAIN_MS: a last checkpoint, so that the next start need
 * not read the log. */
static void check_drained(struct node *node)
{
    bool late = node->now_ms >= node->stopping_until_ms;

    if (node->phase != NODE_STOPPING || node->drained || (!idle(node) && !late))
        return;
    if (node->store && !store_stop(node->store))
        return;
    node->drained = true;
    membership_tell(node);
}

/* Peers may still have written until they heard that this node leaves. */
static void check_ended(struct node *node)
{
    bool synced = node->synced >= node->appended, clean = synced && !node->disk_failed;

    if (!node->ending || node->phase == NODE_STOPPED ||
        (!clean && !node->disk_failed && node->now_ms < node->stopping_until_ms))
        return;
    node->phase = NODE_STOPPED;
    node->stopped_clean = clean;
    if (!node->stop_when_open && node->store)
        membership_persist_state(node, clean);
    membership_tell(node);
    effects_add(node->effects, &(struct effect){.kind = EFFECT_STOPPED}, bytes_of(NULL, 0));
}

static void tick(struct node *node)
{
    const uint64_t gap_ms = node->now_ms - node->ticked_ms;

    requests_wake(node);
    repair_driver_wake(node);
    if (node->now_ms >= handoff_wake_ms(node))
        handoff_wake(node);
    if (node->now_ms < peers_wake_ms(node))
        return;
    peers_tick(node);
    budget_tick(&node->budget, node->now_ms,
                node->counters.gets + node->counters.puts + node->counters.deletes +
                    node->peer_requests);
    authorize_tick(node);
    if (node->store) {
        store_tick(node->store, node->now_ms, node->effects);
        handoff_tick(node);
        repair_driver_tick(node, gap_ms);
        background_scrub(node);
        survey_tick(node);
    }
    membership_tick(node);
    if (node->disk_failed && node->lost_history && node->now_ms >= node->note_ms + NOTE_MS)
        history_note_lost(node);
    check_drained(node);
    check_ended(node);
}

void node_close_store(struct node *node)
{
    node->ending = true;
    node->stopping_until_ms = node->now_ms + END_MS;
    check_ended(node);
}

/* What is read from memory is answered, and written, in this turn. */
static void end_turn(struct node *node, bool again)
{
    if (node->store && !again)
        replica_turn_begin(node);
    do {
        replica_start(node, true);
        requests_begin_queued(node);
    } while (node->starting.count > 0);
    if (node->store)
        store_turn_end(node->store, again, node->effects);
}

static void dispatch(struct node *node, const struct event *event)
{
    switch (event->kind) {
    case EVENT_START:
        start(node);
        break;
    case EVENT_TICK:
        tick(node);
        break;
    case EVENT_CLIENT_OPEN:
        requests_client_open(node, event);
        break;
    case EVENT_CLIENT_BYTES:
        requests_client_bytes(node, event);
        break;
    case EVENT_CLIENT_REFUSED:
        receive_client_garbage(node, event);
        break;
    case EVENT_CLIENT_FINISHED:
        requests_client_finished(node, event);
        break;
    case EVENT_CLIENT_CLOSED:
        requests_client_closed(node, event);
        break;
    case EVENT_LINK_UP:
        peers_link_up(node, event);
        break;
    case EVENT_LINK_BYTES:
        peers_link_bytes(node, event);
        break;
    case EVENT_LINK_DOWN:
        peers_link_down(node, event);
        break;
    case EVENT_LINK_SENT:
        replica_link_sent(node, event);
        break;
    case EVENT_WRITTEN:
    case EVENT_SYNCED:
    case EVENT_WRITE_FAILED:
    case EVENT_SYNC_FAILED:
    case EVENT_DISK_READ:
        step_store(node, event);
        break;
    case EVENT_DISK_SPACE:
        replica_disk_space(node, event);
        break;
    case EVENT_KEYS:
    case EVENT_TOKENS:
    case EVENT_RELOADED:
        reload_event(node, event);
        break;
    case EVENT_TOLD:
        receive_control(node, event);
        break;
    case EVENT_TURN_END:
    case EVENT_DATAGRAM:
    case EVENT_REFUSED:
    case EVENT_SEEDS:
    case EVENT_STOP:
        assert(false); /* node_step's; the control's */
        break;
    }
}

void node_step(struct node *node, const struct event *event, struct effects *effects)
{
    assert(node->started_ms || event->kind == EVENT_START);
    node->effects = effects;
    node->now_ms = event->now_ms;
    node->now_us = event->now_us;
    node->wall_ms = event->wall_ms;
    node->wall_us = event->wall_ms * 1000 + event->wall_extra_us;
    node->busy_us = event->busy_us;
    if (event->kind == EVENT_TURN_END) {
        end_turn(node, event->again);
    } else {
        dispatch(node, event);
        replica_start(node, false);
        requests_begin_queued(node);
    }
    node->effects = NULL;
}

uint64_t node_wake_ms(const struct node *node)
{
    uint64_t wake_ms = MIN(timers_next_ms(&node->timers), peers_wake_ms(node));

    return MIN(wake_ms, MIN(repair_driver_wake_ms(node), handoff_wake_ms(node)));
}

bool node_has_work(const struct node *node)
{
    return node->store && (node->large.count > 0 || store_has_work(node->store));
}

bool node_refuses(const struct node *node)
{
    return overload_refused_lately(&node->overload, node->now_us);
}

const struct layout *node_layout(const struct node *node)
{
    return node->layout;
}

bool node_serving(const struct node *node)
{
    return node->phase == NODE_SERVING;
}

uint64_t node_hint_count(const struct node *node)
{
    return node->store ? store_hints_count(node->store, 0) : 0;
}

uint64_t node_id(const struct node *node)
{
    return node->config.node_id;
}

void membership_hello(struct node *node)
{
    const struct note note = {.kind = NOTE_HELLO,
                              .flags = node->has_state ? NOTE_HAS_STATE : 0,
                              .incarnation = node->incarnation,
                              .store_id = node->store_id};

    note_tell(node->effects, MACHINE_CONTROL, &note, bytes_of(NULL, 0), (struct after){0});
}

void membership_tell(struct node *node)
{
    const struct note note = {
        .kind = NOTE_FACTS,
        .flags = (node->store ? NOTE_BEGUN : 0) | (node->has_state ? NOTE_HAS_STATE : 0) |
                 (node->phase != NODE_OPENING ? NOTE_OPEN : 0) |
                 (node->catching_up ? NOTE_CATCHING_UP : 0) | (node->drained ? NOTE_DRAINED : 0) |
                 (node->phase == NODE_STOPPED ? NOTE_ENDED : 0) |
                 (node->stopped_clean ? NOTE_CLEAN : 0),
        .tokens_digest = member_tokens_digest(&node->auth),
        .store_id = node->store_id};

    note_tell(node->effects, MACHINE_CONTROL, &note, bytes_of(NULL, 0), (struct after){0});
}
