/* SPDX-License-Identifier: Apache-2.0
 *
 * One node of three loops: its control and a machine for each, without a driver. Notes arrive in
 * their order; the test may keep some from a loop. */
#include "node/control/control.h"
#include "node/machine.h"
#include "node/replica/private.h"
#include "node/status/status.h"
#include "node/store/private.h"
#include "node/store/state_file.h"
#include "proto/base/memory.h"
#include "proto/msgpack/tree.h"
#include "tests/sim/world/disk.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

enum { LOOPS = 3, MACHINES = LOOPS + 1, QUEUE = 256, ANSWERS = 64, CLIENT = 1, PARTITIONS = 16 };

struct queued {
    unsigned machine;
    struct event event;
    uint8_t *bytes;
};

struct fixture {
    struct control *control;
    struct node *nodes[LOOPS];
    struct disk disks[LOOPS];
    uint64_t now_ms;
    struct queued queue[QUEUE];
    unsigned first, count;
    struct rpc_options options;
    struct buffer answers[ANSWERS];
    uint32_t requests;
    enum note_kind kept_from_one; /* notes of this kind do not reach loop 1 */
    unsigned forwards[MACHINES][MACHINES], hops, statuses; /* notes between loops */
    uint64_t begun_incarnation;
    unsigned link_sends, link_closes;
    enum message_outcome forwarded;          /* the last that went out on a link */
    uint64_t memory_max, unsynced_bytes_max; /* of each loop */
    bool syncs_hang;
    unsigned keys; /* how many names key_of_loop has tried */
};

static void enqueue(struct fixture *f, unsigned machine, const struct event *event)
{
    struct queued *queued = &f->queue[(f->first + f->count++) % QUEUE];

    assert_true(f->count < QUEUE);
    *queued = (struct queued){machine, *event, mem_copy(event->bytes.data, event->bytes.size)};
    queued->event.bytes.data = queued->bytes;
}

static void take_note(struct fixture *f, unsigned from, unsigned to, struct bytes bytes)
{
    const struct event told = {.kind = EVENT_TOLD, .from = from, .bytes = bytes};
    struct message message;
    struct bytes content;
    struct note note;

    note_read(bytes, &note, &content);
    if (note.kind == NOTE_FRAME) {
        assert_true(message_decode(content, &message));
        f->forwards[from][to] += message.kind == MESSAGE_FORWARD;
        f->hops += message.kind == MESSAGE_FORWARD && message.flags & MESSAGE_HOP;
    }
    f->statuses += note.kind == NOTE_LOOP_STATUS;
    if (note.kind == NOTE_BEGIN)
        f->begun_incarnation = note.incarnation;
    if (to == MACHINE_LOOP + 1 && note.kind == f->kept_from_one)
        return;
    enqueue(f, to, &told);
}

static void take_answer(struct fixture *f, struct bytes bytes)
{
    struct rpc_response response;

    assert_int_equal(rpc_response_decode(bytes, &response), 0);
    assert_true(response.id < ANSWERS);
    assert_int_equal(f->answers[response.id].size, 0); /* once */
    buffer_append(&f->answers[response.id], bytes.data, bytes.size);
}

static void carry_out(struct fixture *f, unsigned machine, const struct effect *effect,
                      struct bytes bytes)
{
    struct event written = {.kind = EVENT_WRITTEN, .write = effect->write};
    struct event read = {.kind = EVENT_DISK_READ, .from = effect->to};
    struct message message;

    if (effect->kind == EFFECT_TELL) {
        take_note(f, machine, (unsigned)effect->to, bytes);
    } else if (effect->kind == EFFECT_CLIENT_SEND) {
        take_answer(f, bytes);
    } else if (effect->kind == EFFECT_DISK_WRITE) {
        disk_write(&f->disks[machine - MACHINE_LOOP], effect->file, effect->offset, bytes);
        enqueue(f, machine, &written);
        written.kind = EVENT_SYNCED;
        if (!f->syncs_hang)
            enqueue(f, machine, &written);
    } else if (effect->kind == EFFECT_DISK_READ) {
        assert_true(disk_read(&f->disks[machine - MACHINE_LOOP], effect->file, effect->offset,
                              effect->size, &read.bytes));
        enqueue(f, machine, &read);
    } else if (effect->kind == EFFECT_LINK_SEND) {
        assert_true(message_decode(bytes, &message));
        f->forwarded = message.outcome;
        f->link_sends++;
    } else if (effect->kind == EFFECT_LINK_CLOSE) {
        f->link_closes++;
    }
}

static void take_effects(struct fixture *f, unsigned machine, struct effects *effects)
{
    for (unsigned i = 0; i < effects->count; i++)
        carry_out(f, machine, &effects->at[i], effect_bytes(effects, &effects->at[i]));
    effects_fini(effects);
    *effects = (struct effects){0};
}

static void step(struct fixture *f, unsigned machine, struct event *event)
{
    struct effects effects = {0};

    event->now_ms = f->now_ms;
    event->now_us = f->now_ms * 1000;
    event->wall_ms = UINT64_C(1700000000000) + f->now_ms;
    if (machine == MACHINE_CONTROL) {
        control_step(f->control, event, &effects);
    } else {
        struct event end = *event;

        node_step(f->nodes[machine - MACHINE_LOOP], event, &effects);
        end.kind = EVENT_TURN_END;
        node_step(f->nodes[machine - MACHINE_LOOP], &end, &effects);
    }
    take_effects(f, machine, &effects);
}

static void settle(struct fixture *f)
{
    while (f->count > 0) {
        struct queued queued = f->queue[f->first];

        f->first = (f->first + 1) % QUEUE;
        f->count--;
        step(f, queued.machine, &queued.event);
        mem_free(queued.bytes);
    }
}

static void feed(struct fixture *f, unsigned machine, struct event event)
{
    step(f, machine, &event);
    settle(f);
}

static void run(struct fixture *f, uint64_t ms)
{
    for (uint64_t end_ms = f->now_ms + ms; f->now_ms < end_ms; f->now_ms += 10)
        for (unsigned i = 0; i < MACHINES; i++)
            feed(f, i, (struct event){.kind = EVENT_TICK});
}

/* --- life ------------------------------------------------------------------------------------ */

static int setup(void **state)
{
    struct fixture *f = test_calloc(1, sizeof(*f));

    rpc_options_default(&f->options);
    f->now_ms = 1000;
    *state = f;
    return 0;
}

/* Loop i begins with states[i], unless its store_id is 0; NULL: none has a state. Nothing is done
 * yet. */
static void make(struct fixture *f, const struct state_file *states)
{
    struct node_config config = {.node_id = 7,
                                 .name = "alpha",
                                 .weight = 1,
                                 .node_address = address_ipv4(0x0a000001U, 7000),
                                 .loops = LOOPS,
                                 .loop_port_step = 1,
                                 .cluster_name = "loops",
                                 .partitions = PARTITIONS,
                                 .n_max = 1,
                                 .memory_max = f->memory_max,
                                 .store.unsynced_bytes_max = f->unsynced_bytes_max,
                                 .new_store_id = 77,
                                 .boot_id = "boot",
                                 .run = 1,
                                 .seed = 1};
    struct buffer files[LOOPS] = {0};
    struct bytes bytes[LOOPS] = {0};
    char error[NODE_ERROR_SIZE];

    for (unsigned i = 0; i < LOOPS && states; i++) {
        if (states[i].store_id == 0)
            continue;
        state_file_encode(&states[i], &files[i]);
        small_file_end(&files[i]);
        bytes[i] = buffer_bytes(&files[i]);
    }
    assert_int_equal(control_new(&config, bytes, &f->control, error), 0);
    for (unsigned i = 0; i < LOOPS; i++) {
        disk_init(&f->disks[i], i + 1);
        config.loop = i;
        config.run = i + 1;
        config.state_file = bytes[i];
        assert_int_equal(node_new(&config, &f->nodes[i], error), 0);
        buffer_fini(&files[i]);
    }
}

/* Each says hello, and no more. */
static void start(struct fixture *f)
{
    struct event event = {.kind = EVENT_START};

    for (unsigned i = 0; i < MACHINES; i++)
        step(f, i, &event);
}

static void serve(struct fixture *f)
{
    start(f);
    settle(f);
    for (unsigned i = 0; i < LOOPS; i++)
        feed(f, MACHINE_LOOP + i, (struct event){.kind = EVENT_CLIENT_OPEN, .from = CLIENT});
    run(f, 1000);
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i < f->count; i++)
        mem_free(f->queue[(f->first + i) % QUEUE].bytes);
    for (unsigned i = 0; i < LOOPS; i++) {
        node_free(f->nodes[i]);
        disk_fini(&f->disks[i]);
    }
    control_free(f->control);
    for (unsigned i = 0; i < ANSWERS; i++)
        buffer_fini(&f->answers[i]);
    test_free(f);
    return 0;
}

/* --- requests -------------------------------------------------------------------------------- */

static void key_of_loop(struct fixture *f, unsigned loop, char ret_key[static 16])
{
    const struct layout *layout = f->nodes[0]->cluster.layout;
    uint64_t position;

    for (;;) {
        (void)snprintf(ret_key, 16, "k%u", f->keys++);
        position = ring_position(layout->parameters.ring_seed, bytes_of_string("b"),
                                 bytes_of_string(ret_key));
        if (layout_partition(layout, position) % LOOPS == loop)
            return;
    }
}

static uint32_t ask(struct fixture *f, unsigned loop, enum rpc_method method, const char *key)
{
    struct rpc_request request = {.id = ++f->requests,
                                  .method = method,
                                  .bucket = bytes_of_string("b"),
                                  .key = bytes_of_string(key),
                                  .options = f->options};
    CLEANUP(buffer_fini) struct buffer bytes = {0};

    if (method == RPC_PUT)
        request.value = bytes_of_string("value");
    rpc_request_encode(&request, &bytes);
    memset(f->forwards, 0, sizeof(f->forwards));
    f->hops = 0;
    feed(f, MACHINE_LOOP + loop,
         (struct event){.kind = EVENT_CLIENT_BYTES, .from = CLIENT, .bytes = buffer_bytes(&bytes)});
    return request.id;
}

static void assert_answer(const struct fixture *f, uint32_t request, const char *code)
{
    struct rpc_response response = {0};

    assert_int_equal(rpc_response_decode(buffer_bytes(&f->answers[request]), &response), 0);
    assert_string_equal(response.failed ? rpc_error_text(rpc_error_of(response.code)) : "", code);
}

/* A number of the result's map, or of a map in it. */
static uint64_t number(const struct fixture *f, uint32_t request, const char *key,
                       const char *inner)
{
    CLEANUP(unpacked_fini) struct unpacked unpacked = {0};
    struct rpc_response response = {0};
    const msgpack_object *at;

    assert_int_equal(rpc_response_decode(buffer_bytes(&f->answers[request]), &response), 0);
    assert_true(unpack(&unpacked, response.result, &scan_answer));
    at = unpack_find(&unpacked.root, key);
    if (at && inner)
        at = unpack_find(at, inner);
    return at && at->type == MSGPACK_OBJECT_POSITIVE_INTEGER ? at->via.u64 : UINT64_MAX;
}

/* --- tests ----------------------------------------------------------------------------------- */

static void assert_hopped(const struct fixture *f, unsigned from, unsigned to)
{
    for (unsigned i = 0; i < LOOPS; i++) {
        for (unsigned j = 0; j < LOOPS; j++)
            assert_int_equal(f->forwards[MACHINE_LOOP + i][MACHINE_LOOP + j],
                             from != to && i == from && j == to);
    }
    assert_int_equal(f->hops, from != to);
}

static void test_a_request_is_handed_once_to_the_loop_of_its_key(void **state)
{
    static const enum rpc_method methods[] = {RPC_PUT, RPC_GET, RPC_DELETE};
    struct fixture *f = *state;
    char key[16];

    make(f, NULL);
    serve(f);
    for (unsigned i = 0; i < LOOPS * LOOPS * ARRAY_SIZE(methods); i++) {
        unsigned asked = i % LOOPS, owner = i / LOOPS % LOOPS;
        enum rpc_method method = methods[i / LOOPS / LOOPS];
        uint32_t request;

        key_of_loop(f, owner, key);
        request = ask(f, asked, method, key);
        assert_answer(f, request, "");
        assert_hopped(f, asked, owner);
    }
}

static void test_a_loop_that_is_not_ready_says_so(void **state)
{
    struct fixture *f = *state;
    char key[16];

    f->kept_from_one = NOTE_STATE;
    make(f, NULL);
    serve(f);
    key_of_loop(f, 1, key);
    assert_answer(f, ask(f, 0, RPC_GET, key), "not_ready");
    assert_hopped(f, 0, 1);
    key_of_loop(f, 2, key);
    assert_answer(f, ask(f, 0, RPC_PUT, key), "");
}

/* What a peer hands on has to come to the right loop: it is not handed on again, whatever flags it
 * has. */
static void test_a_peers_request_never_hops(void **state)
{
    struct fixture *f = *state;
    const uint64_t link = 5;
    struct rpc_request request = {
        .method = RPC_PUT, .bucket = bytes_of_string("b"), .value = bytes_of_string("v")};
    char key[16];

    make(f, NULL);
    serve(f);
    request.options = f->options;
    key_of_loop(f, 1, key);
    request.key = bytes_of_string(key);
    for (unsigned i = 0; i < 4; i++) {
        CLEANUP(buffer_fini) struct buffer bytes = {0};
        unsigned loop = i / 2; /* the second one is that of the key */
        struct message message = {.kind = MESSAGE_FORWARD,
                                  .flags = i % 2 ? MESSAGE_HOP : 0,
                                  .cluster_id = f->nodes[0]->cluster.layout->digest,
                                  .timeout_ms = 1000};
        struct effects effects = {0};

        rpc_request_encode(&request, &bytes);
        message.payload = buffer_bytes(&bytes);
        f->forwarded = MESSAGE_OVERLOADED;
        f->nodes[loop]->env.effects = &effects;
        requests_begin_forwarded(&f->nodes[loop]->requests, link, &message);
        f->nodes[loop]->env.effects = NULL;
        take_effects(f, MACHINE_LOOP + loop, &effects);
        run(f, 20);
        assert_int_equal(f->forwarded, loop == 1 ? MESSAGE_DONE : MESSAGE_NOT_READY);
        assert_int_equal(f->hops, 0);
    }
    assert_int_equal(f->link_sends, 4);
}

static void test_every_loop_tells_the_sum_of_all(void **state)
{
    struct fixture *f = *state;
    uint32_t request;
    char key[16];
    unsigned told;

    make(f, NULL);
    serve(f);
    for (unsigned i = 0; i < LOOPS; i++) {
        key_of_loop(f, i, key);
        assert_answer(f, ask(f, 0, RPC_PUT, key), "");
        assert_answer(f, ask(f, 1, RPC_GET, key), "");
    }
    run(f, 200);
    for (unsigned i = 0; i < LOOPS; i++) {
        request = ask(f, i, RPC_STATUS, "");
        assert_int_equal(number(f, request, "keys", NULL), LOOPS);
        assert_int_equal(number(f, request, "counters", "puts"), LOOPS);
        assert_int_equal(number(f, request, "counters", "gets"), LOOPS);
        assert_int_equal(number(f, request, "requests", NULL), 0);
    }
    told = f->statuses;
    run(f, 1000); /* nothing new, nothing told */
    assert_int_equal(f->statuses, told);
    f->nodes[2]->replica.files.machine_crashed = true;
    run(f, 100);
    assert_int_equal(f->statuses, told + LOOPS - 1);
}

static void test_no_link_before_the_incarnation_is_known(void **state)
{
    static const struct state_file states[LOOPS] = {
        {.store_id = 77, .incarnation = UINT64_C(5) << 20, .boot_id = "boot"},
        {.store_id = 77, .incarnation = UINT64_C(9) << 20, .boot_id = "boot"},
        {.store_id = 77, .incarnation = UINT64_C(5) << 20, .boot_id = "boot"}};
    struct fixture *f = *state;
    struct event up = {.kind = EVENT_LINK_UP, .from = 5, .address = address_ipv4(1, 1)};

    make(f, states);
    start(f);
    for (unsigned i = 0; i < LOOPS; i++)
        step(f, MACHINE_LOOP + i, &up);
    assert_int_equal(f->link_closes, LOOPS);
    settle(f);
    assert_true(f->begun_incarnation > UINT64_C(9) << 20);
    for (unsigned i = 0; i < LOOPS; i++) {
        assert_int_equal(f->nodes[i]->env.incarnation, f->begun_incarnation);
        step(f, MACHINE_LOOP + i, &up);
    }
    assert_int_equal(f->link_closes, LOOPS);
    assert_int_equal(f->link_sends, 0);
}

/* One part was wiped, and the file `cluster` is lost: what the others hold must be found. */
static void test_the_layout_is_that_of_any_part_that_served(void **state)
{
    const struct layout_parameters parameters = {
        .n_max = 1, .partitions = PARTITIONS, .ring_seed = "another"};
    const struct layout_member self = {.id = 7, .store_id = 77, .weight = 1, .name = "alpha"};
    CLEANUP(layout_freep) struct layout *served = NULL;
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct state_file states[LOOPS] = {[1] = {.store_id = 77, .boot_id = "boot"}};
    struct fixture *f = *state;

    assert_int_equal(layout_new(&parameters, 1, &self, 1, &served), 0);
    layout_encode(served, &encoded);
    states[1].layout = buffer_bytes(&encoded);
    make(f, states);
    serve(f);
    for (unsigned i = 0; i < LOOPS; i++)
        assert_int_equal(f->nodes[i]->cluster.layout->digest, served->digest);
}

/* --- shared limits --------------------------------------------------------------------------- */

enum { MIB = 1 << 20, PUTS_MAX = 50000 };

/* Puts new keys of this loop until one fails with `code`, and returns how many were stored. */
static unsigned fill(struct fixture *f, unsigned loop, const char *code)
{
    struct rpc_response response = {0};
    unsigned count = 0;
    char key[16];

    for (; !response.failed && count < PUTS_MAX; count++) {
        f->requests = 0;
        buffer_clear(&f->answers[1]);
        key_of_loop(f, loop, key);
        (void)ask(f, loop, RPC_PUT, key);
        assert_int_equal(rpc_response_decode(buffer_bytes(&f->answers[1]), &response), 0);
    }
    assert_answer(f, 1, code);
    run(f, 150);
    return count - 1;
}

static struct capacity_memory reported_memory(struct fixture *f)
{
    struct capacity sum = {0};

    for (unsigned i = 0; i < LOOPS; i++) {
        feed(f, MACHINE_LOOP + i,
             (struct event){.kind = EVENT_DISK_SPACE,
                            .free_bytes = UINT64_C(1) << 40,
                            .total_bytes = UINT64_C(1) << 40});
        capacity_add(&sum, &f->nodes[i]->capacity);
    }
    return sum.memory;
}

/* Starts a node with 100 MiB for the keys of each loop. Returns loop 1, which believes from now on
 * that loop 0 has this status. */
static struct node *serve_beside(struct fixture *f, const struct loop_status *status)
{
    f->memory_max = 156 * MIB;
    f->kept_from_one = NOTE_LOOP_STATUS;
    make(f, NULL);
    serve(f);
    loops_take_status(f->nodes[1], 0, bytes_of(status, sizeof(*status)));
    run(f, 100);
    return f->nodes[1];
}

static void test_one_loop_may_take_the_memory_of_all_but_no_more(void **state)
{
    const uint64_t limit = LOOPS * MIB / 5 * 2;
    struct fixture *f = *state;
    struct capacity_memory reported;
    uint64_t used = 0;

    f->memory_max = MIB;
    make(f, NULL);
    serve(f);
    (void)fill(f, 2, "memory_full");
    assert_int_equal(fill(f, 0, "memory_full"), 0);
    for (unsigned i = 0; i < LOOPS; i++)
        used += replica_key_memory(&f->nodes[i]->replica);
    assert_in_range(used, limit, limit + limit / 100);
    assert_true(number(f, ask(f, 1, RPC_STATUS, ""), "memory_bytes", NULL) >= LOOPS * MIB);
    reported = reported_memory(f);
    assert_in_range(reported.used_bytes - reported.limit_bytes, 1, limit / 100);
}

static void test_the_buffers_of_an_empty_loop_yield_to_the_keys_of_others(void **state)
{
    const struct loop_status other = {
        .shared = {.key_memory = 200 * MIB, .sorted_memory = 70 * MIB}};

    assert_in_range(serve_beside(*state, &other)->env.limits.room, 56 * MIB, 66 * MIB);
}

static void test_tls_at_another_loop_takes_memory_from_the_keys(void **state)
{
    const struct loop_status other = {.shared = {.key_memory = 290 * MIB, .tls_memory = 10 * MIB}};

    (void)serve_beside(*state, &other);
    assert_int_equal(fill(*state, 1, "memory_full"), 0);
}

static void test_a_build_in_another_loop_displaces_no_sorted_index(void **state)
{
    const struct loop_status other = {.shared.sorted_memory = 300 * MIB};

    assert_in_range(shared_limit_for_sorting(&serve_beside(*state, &other)->replica), 99 * MIB,
                    101 * MIB);
}

static void test_a_loop_with_few_keys_may_sort_in_its_equal_share_while_that_is_unused(void **state)
{
    struct loop_status other = {.shared = {.keys = 1500000, .key_memory = 90 * MIB}};
    struct node *node = serve_beside(*state, &other);

    assert_int_equal(shared_limit_for_sorting(&node->replica), 100 * MIB);
    assert_in_range(node->replica.store->notices.key_bytes_max, MIB, 20 * MIB);
    other.shared.sorted_memory = 170 * MIB;
    loops_take_status(node, 0, bytes_of(&other, sizeof(other)));
    assert_in_range(shared_limit_for_sorting(&node->replica), 39 * MIB, 40 * MIB);
}

/* A scan at another loop could take borrowed memory back. */
static void test_a_secondary_index_borrows_no_memory_from_other_loops(void **state)
{
    const struct loop_status other = {.shared = {.keys = 1500000, .key_memory = 90 * MIB}};
    struct replica *replica = &serve_beside(*state, &other)->replica;
    CLEANUP(buffer_fini) struct buffer fields = {0};
    struct sorted_index *index;
    uint8_t entry[KEY_SIZE_MAX] = {0};

    assert_null(index_fields_add(&fields, bytes_of_string("n")));
    index = sorted_find_or_add(
        replica, (struct sorted_name){bytes_of_string("b"), false, buffer_bytes(&fields)});
    for (uint64_t i = 0; sorted_memory(&replica->sorted) < 20 * MIB; i++) {
        bytes_store_big64(entry, i);
        sorted_set_put(&replica->sorted.sets, &index->set, bytes_of(entry, sizeof(entry)), false);
    }
    run(*state, 100);
    assert_int_equal(index->state, SORTED_TOO_LARGE);
}

static void test_a_secondary_index_is_ready_only_if_all_loops_have_it(void **state)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};
    struct fixture *f = *state;
    struct sorted_index *indexes[LOOPS][2];

    make(f, NULL);
    serve(f);
    assert_null(index_fields_add(&fields, bytes_of_string("n")));
    for (unsigned i = 0; i < 2 * LOOPS; i++) {
        const struct sorted_name name = {bytes_of_string("b"), i % 2, buffer_bytes(&fields)};

        indexes[i / 2][i % 2] = sorted_find_or_add(&f->nodes[i / 2]->replica, name);
        indexes[i / 2][i % 2]->declared = INDEXES_MAX;
    }
    for (unsigned ready = 0; ready < 2; ready++) {
        indexes[2][1]->state = ready ? SORTED_READY : SORTED_BUILDING;
        run(f, 100);
        for (unsigned i = 0; i < LOOPS; i++) {
            assert_true(secondary_is_ready(&f->nodes[i]->replica, indexes[i][0]->set.name));
            assert_int_equal(secondary_is_ready(&f->nodes[i]->replica, indexes[i][1]->set.name),
                             ready);
        }
    }
}

static void test_a_move_may_overdraw_for_the_tombstones_of_another_loop(void **state)
{
    const struct loop_status other = {
        .shared = {.keys = 6000000, .dead_keys = 3000000, .key_memory = 310 * MIB}};
    const struct node *node = serve_beside(*state, &other);
    struct epoch moving = *node->cluster.epoch;
    struct cluster cluster = {.epoch = &moving};
    struct replica replica = node->replica;

    moving.stage = EPOCH_COPYING;
    replica.cluster = &cluster;
    assert_true(replica_memory_is_full(&replica));
    assert_true(headroom_takes_handoff(&replica, &(struct store_key){.space = STORE_OWN}));
}

/* A member is given up early if this time is short, so it must not be too short either. */
static void test_the_forecast_counts_the_room_and_the_new_keys_of_all_loops(void **state)
{
    enum { HOUR_MS = 3600 * 1000 };
    const struct loop_status other = {
        .purge_blocker = 9,
        .shared = {
            .keys = 4000000, .dead_keys = 3000000, .key_memory = 240 * MIB, .daily_keys = MIB}};

    assert_in_range(forecast_of(serve_beside(*state, &other)).threat_ms, 23 * HOUR_MS,
                    24 * HOUR_MS);
}

static void test_a_loop_borrows_unsynced_bytes_and_the_others_keep_their_share(void **state)
{
    enum { SHARE = 1 << 16 };
    struct fixture *f = *state;
    char words[64];

    f->unsynced_bytes_max = SHARE;
    make(f, NULL);
    serve(f);
    f->syncs_hang = true;
    for (unsigned i = 0; i < 2; i++) {
        const uint64_t limit = i == 0 ? LOOPS * SHARE : SHARE;

        (void)fill(f, i, "overloaded");
        assert_in_range(store_unsynced_bytes(f->nodes[i]->replica.store), limit - SHARE / 8,
                        limit + SHARE / 8);
    }
    (void)snprintf(words, sizeof(words), "%d bytes for all loops", LOOPS * SHARE);
    assert_non_null(
        memmem(buffer_bytes(&f->answers[1]).data, f->answers[1].size, words, strlen(words)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_a_request_is_handed_once_to_the_loop_of_its_key),
        TEST(test_a_loop_that_is_not_ready_says_so),
        TEST(test_a_peers_request_never_hops),
        TEST(test_every_loop_tells_the_sum_of_all),
        TEST(test_no_link_before_the_incarnation_is_known),
        TEST(test_the_layout_is_that_of_any_part_that_served),
        TEST(test_one_loop_may_take_the_memory_of_all_but_no_more),
        TEST(test_the_buffers_of_an_empty_loop_yield_to_the_keys_of_others),
        TEST(test_tls_at_another_loop_takes_memory_from_the_keys),
        TEST(test_a_build_in_another_loop_displaces_no_sorted_index),
        TEST(test_a_secondary_index_borrows_no_memory_from_other_loops),
        TEST(test_a_secondary_index_is_ready_only_if_all_loops_have_it),
        TEST(test_a_loop_with_few_keys_may_sort_in_its_equal_share_while_that_is_unused),
        TEST(test_a_move_may_overdraw_for_the_tombstones_of_another_loop),
        TEST(test_the_forecast_counts_the_room_and_the_new_keys_of_all_loops),
        TEST(test_a_loop_borrows_unsynced_bytes_and_the_others_keep_their_share),
#undef TEST
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
