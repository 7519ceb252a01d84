/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and their limits: in size, in number, in time. */
#include "node/env/settings.h"
#include "node/machine.h"
#include "proto/base/memory.h"
#include "tests/unit/support/node_fixture.h"

#include <stdio.h>

static const unsigned owners[] = {0, 1};

/* Has machine `to` hold a tombstone that VERSION_VECTOR_ENTRIES_MAX others wrote, from `first` on.
 */
static void crowd(struct fixture *f, unsigned to, const char *key, uint64_t first)
{
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct object object = {0};
    struct message message = {.kind = MESSAGE_APPLY,
                              .cluster_id = f->rig.machines[to].node->cluster.layout->digest,
                              .bucket = text("b"),
                              .key = text(key)};

    for (unsigned i = 0; i < VERSION_VECTOR_ENTRIES_MAX; i++)
        version_vector_add(&object.clock, (struct dot){{.run = first + i, .e = 1}, 1});
    object_encode(&object, &encoded);
    object_fini(&object);
    message.object = buffer_bytes(&encoded);
    say(f, 1 - to, to, &message);
    node_rig_run(&f->rig, 50);
}

static void test_owners_that_hold_too_much_together_are_told_of_and_live(void **state)
{
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    node_rig_init(&f->rig, 2, 2);
    f->rig.machines[0].slow_request_ms = 1;
    node_rig_form(&f->rig);
    node_rig_key(&f->rig, owners, 2, 0, key);
    crowd(f, 0, key, 1);
    crowd(f, 1, key, 2);
    f->options.set = RPC_OPTION_EXPLAIN;
    f->options.explain = true;
    f->rig.cut[1][0] = true; /* so that it is slow, and logged */
    request = node_rig_get(&f->rig, 0, key, &f->options);
    node_rig_run(&f->rig, 10);
    f->rig.cut[1][0] = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 10);
    assert_string_equal(code(f, request), "too_large");
    assert_int_equal(f->rig.machines[0].slow_lines, 1);
    request = node_rig_delete(&f->rig, 0, key, NULL);
    assert_string_equal(code(f, request), "too_large");
    assert_int_equal(node_rig_number(&f->rig, request, "may_apply", NULL), 0);
    f->options.set = RPC_OPTION_OVERWRITE;
    f->options.overwrite = true;
    request = node_rig_put(&f->rig, 0, key, text("v"), &f->options);
    assert_string_equal(code(f, request), "too_large");
    assert_int_equal(node_rig_number(&f->rig, request, "may_apply", NULL), 0);
}

/* The replica checks the deadline, too. */
static void test_a_read_whose_time_is_over_is_not_answered_with_an_object(void **state)
{
    static const unsigned owner[] = {1};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form(f, 2, 1);
    node_rig_key(&f->rig, owner, 1, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, key, text("v"), NULL)), "");
    node_rig_run(&f->rig, 500); /* it is on disk only */
    f->options.set = RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = 100;
    for (unsigned late = 0; late < 2; late++) {
        f->rig.machines[1].reads_stall = true;
        (void)node_rig_get(&f->rig, 0, key, &f->options);
        node_rig_run(&f->rig, late ? 110 : 50);
        f->rig.machines[1].reads_stall = false;
        node_rig_release(&f->rig);
        node_rig_run(&f->rig, 10);
        assert_int_equal(f->rig.last[MESSAGE_READ_REPLY].outcome,
                         late ? MESSAGE_OVERLOADED : MESSAGE_DONE);
    }
}

/* Each takes longer than all before it, so that each would like to be hedged. */
static void get_slowly(struct fixture *f, const char *key, unsigned *took_ms)
{
    uint32_t get;

    for (unsigned m = 1; m < 4; m++)
        f->rig.cut[m][0] = true;
    get = node_rig_get(&f->rig, 0, key, &f->options);
    node_rig_run(&f->rig, *took_ms += 2);
    for (unsigned m = 1; m < 4; m++)
        f->rig.cut[m][0] = false;
    node_rig_release(&f->rig);
    assert_string_equal(code(f, get), "");
}

/* Returns how many of 300 gets with `r: 1` have asked the other two owners as well. */
static unsigned count_checks(struct fixture *f, uint32_t read_repair_chance)
{
    f->rig.machines[0].node->env.config.read_repair_chance = read_repair_chance;
    f->rig.frames[MESSAGE_READ] = 0;
    set_quorum(f, RPC_OPTION_R, 1);
    for (unsigned i = 0; i < 300; i++)
        (void)node_rig_get(&f->rig, 0, "k", &f->options);
    node_rig_run(&f->rig, 10);
    return f->rig.frames[MESSAGE_READ] / 2;
}

static void test_a_busy_node_asks_all_owners_for_200_gets_a_second(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    node_rig_run(&f->rig, 50);
    assert_int_equal(count_checks(f, PER_MILLION / 10 * 9), 200);
    assert_int_equal(count_checks(f, PER_MILLION), 300);
    node_rig_run(&f->rig, 1000);
    assert_in_range(count_checks(f, PER_MILLION / 10), 10, 60);
}

static void test_three_gets_of_a_hundred_are_hedged(void **state)
{
    static const unsigned others[] = {1, 2, 3};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    unsigned took_ms = 10;
    uint32_t status;

    form(f, 4, 3);
    node_rig_key(&f->rig, others, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, key, text("v"), NULL)), "");
    node_rig_run(&f->rig, 50);
    f->rig.frames[MESSAGE_READ] = 0;
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    for (unsigned i = 0; i < 40; i++) /* nobody is left whom a hedge could ask: it costs nothing */
        get_slowly(f, key, &took_ms);
    assert_int_equal(f->rig.frames[MESSAGE_READ], 40 * 3);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_MAJORITY);
    for (unsigned i = 0; i < 70; i++)
        get_slowly(f, key, &took_ms);
    assert_int_equal(f->rig.frames[MESSAGE_READ], 40 * 3 + 70 * 2 + 3);
    status = node_rig_status(&f->rig, 0);
    assert_int_equal(node_rig_number(&f->rig, status, "counters", "hedges"), 3);
}

static void test_the_read_before_a_write_is_hedged_too(void **state)
{
    static const unsigned three[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    form(f, 3, 3);
    node_rig_key(&f->rig, three, 3, 0, key);
    for (unsigned i = 0; i < 100; i++) /* which may be hedged thrice */
        assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, NULL)), "");
    for (unsigned slow = 1; slow < 3; slow++) { /* one of the two is asked first */
        f->options.overwrite = true;
        f->options.set = RPC_OPTION_OVERWRITE;
        f->rig.cut[slow][0] = true;
        request = node_rig_put(&f->rig, 0, key, text("v"), &f->options);
        node_rig_run(&f->rig, 50);
        assert_string_equal(code(f, request), "");
        request = node_rig_delete(&f->rig, 0, key, NULL);
        node_rig_run(&f->rig, 50);
        assert_string_equal(code(f, request), "");
        f->rig.cut[slow][0] = false;
        node_rig_release(&f->rig);
    }
}

/* How many requests a client may send before it is not read from any more. */
static unsigned taken(struct fixture *f, bool puts, unsigned max)
{
    char key[NODE_RIG_KEY_SIZE];
    unsigned count = 0;

    while (count < max && !f->rig.machines[0].client_paused) {
        (void)snprintf(key, sizeof(key), "%u", count++);
        if (puts)
            (void)node_rig_put(&f->rig, 0, key, text("v"), &f->options);
        else
            (void)node_rig_get(&f->rig, 0, "0", &f->options);
    }
    return count;
}

static void test_a_new_client_may_have_many_puts_and_few_gets_under_way(void **state)
{
    struct fixture *f = *state;
    unsigned few;

    form(f, 1, 1);
    f->rig.machines[0].writes_stall = true;
    f->options.set = RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = 100;
    assert_int_equal(taken(f, true, 1000), 1000);
    f->rig.machines[0].writes_stall = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 500); /* they are on disk only */
    f->rig.machines[0].reads_stall = true;
    few = taken(f, false, 1000);
    assert_in_range(few, 4, 8);
    node_rig_run(&f->rig, 110); /* failures are no large answers */
    assert_false(f->rig.machines[0].client_paused);
    assert_in_range(taken(f, false, 1000), 50, 200);
    node_rig_run(&f->rig, 110);
    f->rig.machines[0].reads_stall = false;
    node_rig_release(&f->rig);
}

static void test_a_slow_disk_leaves_reads_to_others(void **state)
{
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t gets[2];

    form(f, 2, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    node_rig_run(&f->rig, 500); /* it is on disk only */
    set_quorum(f, RPC_OPTION_R, 1);
    for (unsigned i = 0; i < ARRAY_SIZE(gets); i++) {
        f->rig.machines[0].reads_stall = true;
        gets[i] = node_rig_get(&f->rig, 0, key, &f->options);
        assert_string_equal(code(f, gets[i]), "no answer");
        if (i > 0) /* it waits for the disk, which took long before */
            assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, &f->options)), "");
        node_rig_run(&f->rig, 20);
        f->rig.machines[0].reads_stall = false;
        node_rig_release(&f->rig);
        assert_string_equal(code(f, gets[i]), "");
    }
}

static void test_gets_stay_here_once_records_come_from_memory_again(void **state)
{
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    unsigned asked;

    form(f, 2, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    node_rig_run(&f->rig, 500); /* it is on disk only */
    set_quorum(f, RPC_OPTION_R, 1);
    f->rig.machines[0].reads_stall = true;
    (void)node_rig_get(&f->rig, 0, key, &f->options);
    node_rig_run(&f->rig, 20);
    f->rig.machines[0].reads_stall = false;
    node_rig_release(&f->rig);
    for (unsigned i = 0; i < 100; i++)
        assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, &f->options)), "");
    asked = f->rig.frames[MESSAGE_READ];
    f->rig.machines[0].reads_stall = true; /* so that they are under way together */
    for (unsigned i = 0; i < 4; i++)
        (void)node_rig_get(&f->rig, 0, key, &f->options);
    assert_int_equal(f->rig.frames[MESSAGE_READ], asked);
}

static void test_a_large_own_copy_outlasts_the_wait_for_another_owner(void **state)
{
    static uint8_t values[2][20000];
    struct fixture *f = *state;
    char keys[2][NODE_RIG_KEY_SIZE];
    uint32_t gets[2];

    form(f, 2, 2);
    for (unsigned i = 0; i < 2; i++) {
        memset(values[i], 'a' + (int)i, sizeof(values[i]));
        node_rig_key(&f->rig, owners, 2, i, keys[i]);
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, keys[i],
                                                 bytes_of(values[i], sizeof(values[i])), NULL)),
                            "");
    }
    f->rig.cut[1][0] = true;
    for (unsigned i = 0; i < 2; i++)
        gets[i] = node_rig_get(&f->rig, 0, keys[i], NULL);
    f->rig.cut[1][0] = false;
    node_rig_release(&f->rig);
    for (unsigned i = 0; i < 2; i++) {
        const struct buffer *answer = &f->rig.answers[gets[i]].bytes;

        assert_non_null(memmem(answer->data, answer->size, values[i], sizeof(values[i])));
    }
    assert_int_equal(f->rig.frames[MESSAGE_READ], 2); /* the hashes were equal */
}

static void test_writes_of_one_key_change_its_record_one_after_the_other(void **state)
{
    struct fixture *f = *state;
    uint32_t puts[3];

    form(f, 1, 1);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    node_rig_run(&f->rig, 500); /* it is on disk only */
    f->rig.machines[0].reads_stall = true;
    for (unsigned i = 0; i < ARRAY_SIZE(puts); i++)
        puts[i] = node_rig_put(&f->rig, 0, "k", text("v"), NULL);
    f->rig.machines[0].reads_stall = false;
    node_rig_release(&f->rig);
    for (unsigned i = 0; i < ARRAY_SIZE(puts); i++)
        assert_string_equal(code(f, puts[i]), "");
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, "k", NULL)), 4);
}

/* Puts of one key that come in one turn, the last of them under this number. */
static void put_together(struct fixture *f, const char *key, struct bytes value, uint32_t count,
                         uint32_t last)
{
    struct rpc_request put = {
        .method = RPC_PUT, .bucket = text("b"), .key = text(key), .value = value};
    struct event event = {.kind = EVENT_CLIENT_BYTES, .from = NODE_RIG_CLIENT};
    CLEANUP(buffer_fini) struct buffer raw = {0};

    put.options = f->options;
    for (put.id = last + 1 - count; put.id <= last; put.id++) {
        buffer_clear(&raw);
        rpc_request_encode(&put, &raw);
        event.bytes = buffer_bytes(&raw);
        node_rig_step(&f->rig, 0, &event);
    }
}

/* As on a slow line, or from a machine that is starved. */
static void test_who_is_sending_a_large_answer_is_not_silent(void **state)
{
    static const unsigned owner[] = {1};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t get;

    form(f, 2, 1);
    node_rig_key(&f->rig, owner, 1, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, key, text("v"), NULL)), "");
    f->rig.machines[1].frozen = true;
    get = node_rig_get(&f->rig, 0, key, NULL);
    for (unsigned tenths = 0; tenths < 30; tenths++) {
        for (unsigned i = 0; i < f->rig.link_count; i++) {
            struct event more = {.kind = EVENT_LINK_BYTES, .from = i + 1};

            if (f->rig.links[i].ends[0] == 0 && f->rig.links[i].up[0])
                node_rig_feed(&f->rig, 0, &more);
        }
        node_rig_run(&f->rig, 100);
        assert_string_equal(code(f, get), "no answer");
    }
    f->rig.machines[1].frozen = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, get), "");
}

static void test_a_turn_may_bring_any_number_of_writes_of_one_key(void **state)
{
    enum { COUNT = 1500, LAST = NODE_RIG_ANSWERS - 1 };
    struct fixture *f = *state;

    form(f, 1, 1);
    f->options.set = RPC_OPTION_LWW;
    f->options.lww = true;
    put_together(f, "k", text(""), COUNT, LAST);
    node_rig_run(&f->rig, 50);
    for (uint32_t put = LAST + 1 - COUNT; put <= LAST; put++)
        assert_string_equal(code(f, put), "");
}

/* A turn reads only a few large records, so these gets would take many turns. */
static void test_gets_that_have_timed_out_are_not_read_any_more(void **state)
{
    enum { COUNT = 100, VALUE = 512 << 10, LAST = NODE_RIG_ANSWERS - 1 };
    struct fixture *f = *state;
    struct rpc_request get = {.method = RPC_GET, .bucket = text("b"), .key = text("k")};
    CLEANUP(buffer_fini) struct buffer value = {0}, raw = {0};
    const struct node *node;

    form(f, 1, 1);
    node = f->rig.machines[0].node;
    buffer_reserve(&value, VALUE);
    memset(value.data, 'v', VALUE);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", bytes_of(value.data, VALUE), NULL)),
                        "");
    get.options = f->options;
    for (get.id = LAST + 1 - COUNT; get.id <= LAST; get.id++) {
        buffer_clear(&raw);
        rpc_request_encode(&get, &raw);
        node_rig_step(&f->rig, 0,
                      &(struct event){.kind = EVENT_CLIENT_BYTES,
                                      .from = NODE_RIG_CLIENT,
                                      .bytes = buffer_bytes(&raw)});
    }
    node_rig_step(&f->rig, 0, &(struct event){.kind = EVENT_TURN_END});
    assert_true(node->replica.large.count > COUNT / 2);
    f->rig.now_ms += get.options.timeout_ms;
    for (unsigned turns = 0; turns < 2; turns++) {
        node_rig_step(&f->rig, 0, &(struct event){.kind = EVENT_TICK});
        node_rig_step(&f->rig, 0, &(struct event){.kind = EVENT_TURN_END});
    }
    assert_int_equal(node->replica.large.count, 0);
    node_rig_run(&f->rig, 50);
    assert_string_equal(code(f, LAST), "timeout");
    assert_int_equal(node->requests.count, 0);
}

/* Each write of the key reads and writes all its siblings. */
static void test_writes_of_a_large_record_leave_the_turn_to_others(void **state)
{
    enum { COUNT = 10, VALUE = 512 << 10, TURN_MAX = 20 * VALUE, LAST = NODE_RIG_ANSWERS - 1 };
    struct fixture *f = *state;
    struct effects *effects = &f->rig.machines[0].effects;
    struct event turn_end = {.kind = EVENT_TURN_END};
    CLEANUP(buffer_fini) struct buffer value = {0};
    size_t written = 0;
    bool other = false;

    form(f, 1, 1);
    buffer_reserve(&value, VALUE);
    memset(value.data, 'v', VALUE);
    put_together(f, "k", bytes_of(value.data, VALUE), COUNT, LAST - 1);
    put_together(f, "other", text("comes last"), 1, LAST);
    node_rig_step(&f->rig, 0, &turn_end);
    for (unsigned i = 0; i < effects->count; i++) {
        struct bytes bytes = effect_bytes(effects, &effects->at[i]);

        if (effects->at[i].kind != EFFECT_DISK_WRITE)
            continue;
        written += bytes.size;
        other |= memmem(bytes.data, bytes.size, "comes last", strlen("comes last")) != NULL;
    }
    assert_true(other);
    assert_in_range(written, VALUE, TURN_MAX);
    assert_true(node_has_work(f->rig.machines[0].node));
    node_rig_run(&f->rig, 500);
    for (uint32_t put = LAST - COUNT; put <= LAST; put++)
        assert_string_equal(code(f, put), "");
    assert_false(node_has_work(f->rig.machines[0].node));
}

/* Else one link would have to hold them all, and whatever else goes there would wait. */
static void test_large_answers_to_a_peer_leave_one_after_the_other(void **state)
{
    enum { VALUE = 1 << 20, GETS = 20 };
    static const unsigned owner[] = {1};
    struct fixture *f = *state;
    const unsigned *sent = &f->rig.frames[MESSAGE_READ_REPLY];
    char large[NODE_RIG_KEY_SIZE], small[NODE_RIG_KEY_SIZE];
    CLEANUP(mem_freep) uint8_t *value = mem_alloc(VALUE);
    uint32_t gets[GETS];
    unsigned before;

    form(f, 2, 1);
    node_rig_key(&f->rig, owner, 1, 0, large);
    node_rig_key(&f->rig, owner, 1, 1, small);
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, large, bytes_of(value, VALUE), NULL)), "");
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, small, text("v"), NULL)), "");
    f->rig.cut[1][0] = true;
    for (unsigned i = 0; i < GETS; i++)
        gets[i] = node_rig_get(&f->rig, 0, large, &f->options);
    node_rig_run(&f->rig, 50);
    assert_in_range(*sent, 1, 5);
    before = *sent;
    (void)node_rig_get(&f->rig, 0, small, &f->options);
    assert_int_equal(*sent, before + 1);
    f->rig.cut[1][0] = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 50);
    for (unsigned i = 0; i < GETS; i++)
        assert_string_equal(code(f, gets[i]), "");
    assert_int_equal(*sent, GETS + 1);
}

static void test_reads_that_wait_for_a_link_end_with_their_time_or_the_link(void **state)
{
    enum { VALUE = 1 << 20, GETS = 20 };
    static const unsigned owner[] = {1};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    CLEANUP(mem_freep) uint8_t *value = mem_alloc(VALUE);

    form(f, 2, 1);
    node_rig_key(&f->rig, owner, 1, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, key, bytes_of(value, VALUE), NULL)), "");
    f->options.set = RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = 100;
    for (unsigned i = 0; i < 3; i++) {
        f->rig.cut[1][0] = true;
        for (unsigned get = 0; get < GETS; get++)
            (void)node_rig_get(&f->rig, 0, key, &f->options);
        if (i == 1)
            node_rig_kill(&f->rig, 0);
        node_rig_run(&f->rig, 110);
        if (i == 1)
            node_rig_start(&f->rig, 0);
        f->rig.cut[1][0] = false;
        node_rig_release(&f->rig);
        node_rig_run(&f->rig, 2000);
        if (i == 0)
            assert_int_equal(f->rig.last[MESSAGE_READ_REPLY].outcome, MESSAGE_OVERLOADED);
        assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, NULL)), "");
    }
}

static void test_a_fallback_that_has_fallen_silent_meanwhile_is_not_awaited(void **state)
{
    static const unsigned with_fallback[] = {0, 1, 3}, all_owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t put, get;

    form(f, 4, 3);
    node_rig_key(&f->rig, with_fallback, 3, 0, key);
    f->rig.cut[3][0] = true;
    (void)node_rig_put(&f->rig, 0, key, text("v"), NULL);
    node_rig_run(&f->rig, 500); /* in half a second more, the fallback counts as silent */
    f->rig.cut[1][0] = f->rig.cut[2][0] = true;
    node_rig_key(&f->rig, all_owners, 3, 0, key);
    put = node_rig_put(&f->rig, 0, key, text("v"), NULL);
    get = node_rig_get(&f->rig, 0, key, NULL);
    node_rig_run(&f->rig, 1300);
    assert_string_equal(code(f, put), "unavailable");
    assert_string_equal(code(f, get), "unavailable");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_owners_that_hold_too_much_together_are_told_of_and_live),
        TEST(test_a_read_whose_time_is_over_is_not_answered_with_an_object),
        TEST(test_a_busy_node_asks_all_owners_for_200_gets_a_second),
        TEST(test_three_gets_of_a_hundred_are_hedged),
        TEST(test_the_read_before_a_write_is_hedged_too),
        TEST(test_a_slow_disk_leaves_reads_to_others),
        TEST(test_gets_stay_here_once_records_come_from_memory_again),
        TEST(test_a_large_own_copy_outlasts_the_wait_for_another_owner),
        TEST(test_writes_of_one_key_change_its_record_one_after_the_other),
        TEST(test_gets_that_have_timed_out_are_not_read_any_more),
        TEST(test_writes_of_a_large_record_leave_the_turn_to_others),
        TEST(test_large_answers_to_a_peer_leave_one_after_the_other),
        TEST(test_reads_that_wait_for_a_link_end_with_their_time_or_the_link),
        TEST(test_who_is_sending_a_large_answer_is_not_silent),
        TEST(test_a_turn_may_bring_any_number_of_writes_of_one_key),
        TEST(test_a_new_client_may_have_many_puts_and_few_gets_under_way),
        TEST(test_a_fallback_that_has_fallen_silent_meanwhile_is_not_awaited),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
