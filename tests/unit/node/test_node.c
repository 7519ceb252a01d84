/* SPDX-License-Identifier: Apache-2.0 */
#include "node/machine.h"
#include "proto/model/context_token.h"
#include "tests/unit/support/node_fixture.h"

#include <stdio.h>

static void test_a_put_through_one_node_is_read_through_another(void **state)
{
    struct fixture *f = *state;
    uint32_t put, get;

    form(f, 3, 3);
    put = node_rig_put(&f->rig, 0, "k", text("v"), NULL);
    assert_string_equal(code(f, put), "");
    get = node_rig_get(&f->rig, 2, "k", NULL);
    assert_string_equal(code(f, get), "");
    assert_int_equal(node_rig_values(&f->rig, get), 1);
    assert_int_equal(node_rig_number(&f->rig, get, "answers", "owners"), 2);
}

static void test_a_retry_on_an_idle_node_is_answered_at_once(void **state)
{
    struct fixture *f = *state;
    uint32_t put;

    form(f, 1, 1);
    name_request(f, 1);
    put = node_rig_put(&f->rig, 0, "k", text("v"), &f->options);
    assert_string_equal(code(f, put), "");
    set_retry(f);
    node_rig_run(&f->rig, 1000);
    put = node_rig_put(&f->rig, 0, "k", text("v"), &f->options);
    assert_string_equal(code(f, put), "");
    assert_int_equal(node_rig_number(&f->rig, put, "siblings", NULL), 1);
}

static void test_a_refused_put_is_no_success_when_repeated(void **state)
{
    struct fixture *f = *state;
    uint32_t put, get;

    form(f, 1, 1);
    for (unsigned i = 0; i < 100; i++)
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    name_request(f, 1);
    put = node_rig_put(&f->rig, 0, "k", text("v"), &f->options);
    assert_string_equal(code(f, put), "too_many_siblings");
    set_retry(f);
    put = node_rig_put(&f->rig, 0, "k", text("v"), &f->options);
    assert_string_equal(code(f, put), "too_many_siblings");
    get = node_rig_get(&f->rig, 0, "k", NULL);
    assert_int_equal(node_rig_values(&f->rig, get), 100);
}

static void test_a_frozen_owner_of_a_large_object_delays_a_get_by_a_second(void **state)
{
    static const unsigned owners[] = {1, 2, 3};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t put, get;

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 1, 0, key);
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ALL);
    put = node_rig_put(&f->rig, 0, key, bytes_of(f->big, BIG), &f->options);
    node_rig_run(&f->rig, 10);
    assert_string_equal(code(f, put), "");
    for (unsigned i = 1; i < 4; i++) {
        node_rig_run(&f->rig, 2000);
        f->rig.machines[i].frozen = true;
        get = node_rig_get(&f->rig, 0, key, NULL);
        node_rig_run(&f->rig, 1500);
        assert_string_equal(code(f, get), "");
        assert_int_equal(node_rig_values(&f->rig, get), 1);
        f->rig.machines[i].frozen = false;
        node_rig_release(&f->rig);
    }
}

/* A fallback replaces a silent owner after one second and one tick, and not before. Later
 * requests do not wait for that owner. */
static void test_a_silent_owner_is_routed_around_after_a_second(void **state)
{
    enum { SILENCE_MS = 1000, TICK_MS = 50, LAN_MS = 20 };
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint64_t begun_ms;
    uint32_t put;

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ALL);
    node_rig_run(&f->rig, 2000);
    f->rig.machines[1].frozen = true;
    for (unsigned salt = 0; salt < 2; salt++) {
        begun_ms = f->rig.now_ms;
        put = node_rig_put(&f->rig, 0, key, text("v"), &f->options);
        node_rig_run(&f->rig, SILENCE_MS - TICK_MS - LAN_MS);
        assert_string_equal(code(f, put), salt == 0 ? "no answer" : "");
        node_rig_run(&f->rig, 2 * (TICK_MS + LAN_MS));
        assert_string_equal(code(f, put), "");
        assert_int_equal(node_rig_number(&f->rig, put, "acks", "owners"), 2);
        assert_int_equal(node_rig_number(&f->rig, put, "acks", "fallbacks"), 1);
        assert_true(salt == 0 || f->rig.answers[put].at_ms <= begun_ms + LAN_MS);
    }
    f->rig.machines[1].frozen = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 2000);
    put = node_rig_put(&f->rig, 0, key, text("w"), &f->options);
    node_rig_run(&f->rig, LAN_MS);
    assert_int_equal(node_rig_number(&f->rig, put, "acks", "owners"), 3);
}

/* Counts what the first machine is asked to coordinate. */
static bool count_forwards(void *context, unsigned, unsigned to, const struct message *message)
{
    *(unsigned *)context += to == 0 && message->kind == MESSAGE_FORWARD;
    return true;
}

static void test_who_owes_an_answer_for_long_is_handed_nothing_more(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    unsigned forwards = 0;

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    f->rig.filter = count_forwards;
    f->rig.filter_context = &forwards;
    f->rig.machines[0].frozen = true;
    (void)node_rig_put(&f->rig, 3, key, text("v"), NULL);
    assert_int_equal(forwards, 1);
    node_rig_run(&f->rig, 100); /* nobody believes it down yet */
    f->rig.cut[1][3] = f->rig.cut[2][3] = true;
    for (unsigned i = 0; i < 20; i++) /* soon the others owe more than it does */
        (void)node_rig_put(&f->rig, 3, key, text("v"), NULL);
    assert_int_equal(forwards, 1);
}

/* Swallows answers to forwarded requests of one machine. */
static bool lose_forwarded(void *context, unsigned from, unsigned, const struct message *message)
{
    return message->kind != MESSAGE_FORWARDED || from != *(unsigned *)context;
}

static void test_a_put_whose_coordinator_hangs_is_repeated_as_a_retry(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t put, get;

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    f->rig.machines[0].frozen = true;
    put = node_rig_put(&f->rig, 3, key, text("v"), NULL);
    node_rig_run(&f->rig, 2500); /* a second each for two nodes to notice */
    assert_string_equal(code(f, put), "");
    f->rig.machines[0].frozen = false; /* it does it too, late */
    node_rig_run(&f->rig, 1000);
    assert_true(f->rig.frames[MESSAGE_FORWARD] >= 2);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    get = node_rig_get(&f->rig, 3, key, &f->options);
    assert_int_equal(node_rig_values(&f->rig, get), 1);
}

/* The first attempt arrives after the value was deleted. */
static void test_a_late_first_attempt_undoes_no_delete(void **state)
{
    static const unsigned owners[] = {0, 1, 3};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t put, get, gone;

    form(f, 4, 2);
    node_rig_key(&f->rig, owners, 3, 0, key);
    f->rig.machines[0].frozen = f->rig.machines[1].frozen = true;
    set_quorum(f, RPC_OPTION_PW, 0);
    set_quorum(f, RPC_OPTION_W, 1);
    put = node_rig_put(&f->rig, 3, key, text("v"), &f->options); /* a fallback */
    node_rig_run(&f->rig, 4000);
    assert_string_equal(code(f, put), "");
    f->rig.machines[1].frozen = false;
    node_rig_run(&f->rig, 2000); /* handed off */
    rpc_options_default(&f->options);
    set_quorum(f, RPC_OPTION_R, 1);
    get = node_rig_get(&f->rig, 1, key, &f->options);
    node_rig_run(&f->rig, 100);
    assert_int_equal(node_rig_values(&f->rig, get), 1);
    rpc_options_default(&f->options);
    f->options.set = RPC_OPTION_CONTEXT;
    f->options.context = node_rig_context(&f->rig, get);
    gone = node_rig_delete(&f->rig, 1, key, &f->options);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, gone), "");
    f->rig.machines[0].frozen = false;
    node_rig_run(&f->rig, 3000);
    rpc_options_default(&f->options);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    get = node_rig_get(&f->rig, 1, key, &f->options);
    assert_string_equal(code(f, get), "");
    assert_int_equal(node_rig_values(&f->rig, get), 0);
}

static void test_a_lost_delete_without_a_context_is_unknown(void **state)
{
    static unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t gone;

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    f->rig.filter = lose_forwarded;
    f->rig.filter_context = &owners[0];
    for (unsigned i = 0; i < 3; i++)
        owners[i] = i;
    gone = node_rig_delete(&f->rig, 3, key, NULL);
    node_rig_run(&f->rig, 5100);
    assert_string_equal(code(f, gone), "unknown");
    assert_int_equal(node_rig_number(&f->rig, gone, "may_apply", NULL), 1);
    assert_int_equal(f->rig.frames[MESSAGE_FORWARD], 1);
}

static void test_a_node_that_is_cut_off_says_so_and_not_that_all_others_are_down(void **state)
{
    struct fixture *f = *state;
    struct buffer *answer;
    uint32_t request;

    form(f, 3, 3);
    for (unsigned cut = 0; cut < 2; cut++) { /* first they are down, and their machines say so */
        for (unsigned i = 1; i < 3; i++) {
            f->rig.cut[0][i] = f->rig.cut[i][0] = cut;
            f->rig.machines[i].refuses = !cut;
            if (!cut)
                node_rig_kill(&f->rig, i);
        }
        (void)node_rig_get(&f->rig, 0, "k", NULL); /* it finds out */
        node_rig_run(&f->rig, cut ? 5000 : 60000);
        request = node_rig_get(&f->rig, 0, "k", NULL);
        assert_string_equal(code(f, request), "unavailable");
        answer = &f->rig.answers[request].bytes;
        assert_int_equal(memmem(answer->data, answer->size, "cut off", 7) != NULL, cut);
        request = node_rig_status(&f->rig, 0);
        assert_int_equal(node_rig_number(&f->rig, request, "alone", NULL), cut);
        for (unsigned i = 1; i < 3 && !cut; i++)
            node_rig_start(&f->rig, i);
        node_rig_run(&f->rig, 2000);
    }
}

static void test_a_failure_names_the_quorum_that_was_not_met(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t put;

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    set_quorum(f, RPC_OPTION_PW, 3);
    put = node_rig_put(&f->rig, 0, key, text("v"), &f->options);
    assert_string_equal(code(f, put), "unavailable");
    assert_int_equal(node_rig_number(&f->rig, put, "needed", NULL), 3);
    assert_int_equal(node_rig_number(&f->rig, put, "got", NULL), 2); /* owners that can take it */
    assert_int_equal(node_rig_number(&f->rig, put, "may_apply", NULL), 0);
}

static void test_a_deleted_version_is_no_sibling(void **state)
{
    struct fixture *f = *state;
    uint32_t gone;

    form(f, 1, 1);
    f->options.set = RPC_OPTION_LWW;
    f->options.lww = true;
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), &f->options)), "");
    gone = node_rig_delete(&f->rig, 0, "k", &f->options);
    assert_string_equal(code(f, gone), "");
    assert_int_equal(node_rig_number(&f->rig, gone, "siblings", NULL), 0);
}

/* As above; the late attempt has the latest timestamp of all. */
static void test_a_late_delete_as_last_write_hides_no_later_put(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    f->options.set = RPC_OPTION_LWW;
    f->options.lww = true;
    f->rig.machines[0].frozen = true;
    request = node_rig_delete(&f->rig, 3, key, &f->options);
    node_rig_run(&f->rig, 2500);
    assert_string_equal(code(f, request), "");
    request = node_rig_put(&f->rig, 3, key, text("v"), &f->options);
    node_rig_run(&f->rig, 1000);
    assert_string_equal(code(f, request), "");
    f->rig.machines[0].frozen = false;
    node_rig_run(&f->rig, 3000);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    request = node_rig_get(&f->rig, 3, key, &f->options);
    assert_int_equal(node_rig_values(&f->rig, request), 1);
}

/* Swallows what one machine is asked to keep for itself, by a peer that hands it back. */
static bool lose_handoffs(void *context, unsigned, unsigned, const struct message *message)
{
    unsigned *left = context;

    if (message->kind != MESSAGE_APPLY || !(message->flags & MESSAGE_HANDOFF) || *left == 0)
        return true;
    (*left)--;
    return false;
}

static void test_copies_whose_delivery_got_lost_are_delivered_again(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    unsigned lost = 20;
    char key[NODE_RIG_KEY_SIZE];

    form(f, 4, 3);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    for (unsigned i = 0; i < 40; i++) {
        node_rig_key(&f->rig, owners, 3, i, key);
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    }
    assert_int_equal(node_hint_count(f->rig.machines[3].node), 40);
    f->rig.filter = lose_handoffs;
    f->rig.filter_context = &lost;
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 30000);
    assert_int_equal(lost, 0);
    assert_int_equal(node_hint_count(f->rig.machines[3].node), 0);
}

/* Packets are lost for a while, but nobody is declared dead: TCP would wait long to repeat. */
static void test_a_link_on_which_nothing_is_heard_is_dialled_again(void **state)
{
    struct fixture *f = *state;
    unsigned links;
    uint32_t put;

    form(f, 3, 3);
    links = f->rig.link_count;
    f->rig.cut[1][0] = true;
    put = node_rig_put(&f->rig, 0, "k", text("v"), NULL);
    assert_string_equal(code(f, put), "");
    node_rig_run(&f->rig, 12000);
    f->rig.cut[1][0] = false;
    node_rig_run(&f->rig, 4000);
    assert_true(f->rig.link_count > links);
    set_quorum(f, RPC_OPTION_W, 3);
    put = node_rig_put(&f->rig, 0, "k", text("v"), &f->options);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, put), "");
}

static void test_nothing_is_queued_without_bound_for_a_node_that_hangs(void **state)
{
    static uint8_t value[1 << 20];
    struct fixture *f = *state;

    form(f, 2, 2);
    f->rig.machines[1].frozen = true;
    memset(f->rig.frames, 0, sizeof(f->rig.frames));
    for (unsigned i = 0; i < 60; i++) {
        char key[] = {'k', (char)('0' + i), 0};

        (void)node_rig_put(&f->rig, 0, key, bytes_of(value, sizeof(value)), NULL);
    }
    assert_in_range(f->rig.frames[MESSAGE_APPLY], 40, 48);
}

static void test_a_get_is_hedged_after_its_peers_p95(void **state)
{
    static const unsigned owners[] = {1, 2, 3};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    unsigned reads;
    uint32_t get;

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, key, text("v"), NULL)), "");
    for (unsigned i = 0; i < 40; i++) { /* they take 40 ms */
        for (unsigned m = 1; m < 4; m++)
            f->rig.cut[m][0] = true;
        get = node_rig_get(&f->rig, 0, key, NULL);
        node_rig_run(&f->rig, 40);
        for (unsigned m = 1; m < 4; m++)
            f->rig.cut[m][0] = false;
        node_rig_release(&f->rig);
        assert_string_equal(code(f, get), "");
    }
    for (unsigned m = 1; m < 4; m++)
        f->rig.cut[m][0] = true;
    reads = f->rig.frames[MESSAGE_READ];
    (void)node_rig_get(&f->rig, 0, key, NULL);
    node_rig_run(&f->rig, 20);
    assert_int_equal(f->rig.frames[MESSAGE_READ], reads + 2);
    node_rig_run(&f->rig, 180);
    assert_int_equal(f->rig.frames[MESSAGE_READ], reads + 3);
}

/* A put gets a context only if the key has no other value, not even one that has expired. */
static void test_expired_values_go_after_a_minute_or_at_the_limit(void **state)
{
    struct fixture *f = *state;
    uint32_t request;

    form(f, 1, 1);
    f->options.set = RPC_OPTION_TTL_MS;
    f->options.ttl_ms = 1;
    for (unsigned i = 0; i < 100; i++)
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), &f->options)), "");
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), &f->options)), "");
    node_rig_run(&f->rig, 59000);
    request = node_rig_put(&f->rig, 0, "k", text("v"), &f->options);
    assert_null(node_rig_context(&f->rig, request).data);
    node_rig_run(&f->rig, 61000);
    request = node_rig_put(&f->rig, 0, "k", text("w"), NULL);
    assert_string_equal(code(f, request), "");
    assert_int_equal(node_rig_number(&f->rig, request, "siblings", NULL), 1);
    assert_non_null(node_rig_context(&f->rig, request).data);
}

/* The coordinator need not know the values that the context covers. */
static void test_a_last_write_is_above_what_its_context_covers(void **state)
{
    static const struct actor elsewhere = {.run = 5, .e = 1};
    struct fixture *f = *state;
    CLEANUP(context_fini) struct context context = {0};
    CLEANUP(buffer_fini) struct buffer token = {0};
    struct cluster_keys keys;
    uint64_t wall_ms, stamp;
    uint32_t request;

    form(f, 1, 1);
    cluster_keys_derive(&keys, text("rig"), NULL);
    wall_ms = UINT64_C(1700000000000) + f->rig.now_ms;
    f->options.set = RPC_OPTION_LWW | RPC_OPTION_CONTEXT;
    f->options.lww = true;
    version_vector_add(&context.clock, (struct dot){.actor = elsewhere, .counter = 1});
    context.stamp = stamp = (wall_ms + 400) << 16;
    context_token_encode(&keys, text("b"), text("k"), &context, &token);
    f->options.context = buffer_bytes(&token);
    request = node_rig_put(&f->rig, 0, "k", text("v"), &f->options);
    assert_string_equal(code(f, request), "");
    assert_int_equal(context_token_decode(&keys, text("b"), text("k"),
                                          node_rig_context(&f->rig, request), &context),
                     0);
    assert_true(context.stamp > stamp);

    context.stamp = stamp = (wall_ms + 3600000) << 16;
    buffer_clear(&token);
    context_token_encode(&keys, text("b"), text("k"), &context, &token);
    f->options.context = buffer_bytes(&token);
    request = node_rig_put(&f->rig, 0, "k", text("w"), &f->options);
    assert_string_equal(code(f, request), "");
    assert_int_equal(node_rig_number(&f->rig, request, "timestamp_us", NULL),
                     (stamp >> 16) * 1000 + 1);
}

static void test_defaults_of_a_bucket_give_way_to_n(void **state)
{
    static const struct node_bucket bucket = {
        .name = "b", .options = {.set = RPC_OPTION_R | RPC_OPTION_W, .r = 3, .w = 3}};
    struct fixture *f = *state;

    node_rig_init(&f->rig, 3, 3);
    for (unsigned i = 0; i < 3; i++)
        f->rig.machines[i].bucket = &bucket;
    node_rig_form(&f->rig);
    f->options.set = RPC_OPTION_N;
    f->options.n = 2;
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), &f->options)), "");
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, "k", &f->options)), "");
    set_quorum(f, RPC_OPTION_W, 3); /* what the request says itself does not */
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), &f->options)),
                        "bad_request");
}

static void test_status_names_nodes_whose_buckets_have_other_defaults(void **state)
{
    static const struct node_bucket bucket = {.name = "b",
                                              .options = {.set = RPC_OPTION_R, .r = 1}};
    static const char said[] = "differs\x91\246bucket";
    struct fixture *f = *state;
    struct bytes status, found;
    uint32_t request;

    node_rig_init(&f->rig, 3, 3);
    f->rig.machines[2].bucket = &bucket;
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 1000);
    request = node_rig_status(&f->rig, 0);
    assert_string_equal(code(f, request), "");
    status = buffer_bytes(&f->rig.answers[request].bytes);
    found.data = memmem(status.data, status.size, said, sizeof(said) - 1);
    assert_non_null(found.data); /* of one member only */
    found.size = status.size - (size_t)(found.data - status.data) - 1;
    assert_null(memmem(found.data + 1, found.size, said, sizeof(said) - 1));
}

/* The others get what it sends, and nothing they send arrives. */
static void test_status_names_a_member_that_could_not_say_who_it_is(void **state)
{
    static const char said[] = "\244name\245gamma";
    struct fixture *f = *state;
    uint32_t request;

    form(f, 3, 3);
    for (unsigned i = 0; i < 3; i++)
        node_rig_kill(&f->rig, i);
    f->rig.cut[0][2] = f->rig.cut[1][2] = true;
    for (unsigned i = 0; i < 3; i++)
        node_rig_start(&f->rig, i);
    node_rig_run(&f->rig, 6000);
    request = node_rig_status(&f->rig, 0);
    assert_string_equal(code(f, request), "");
    assert_non_null(memmem(f->rig.answers[request].bytes.data, f->rig.answers[request].bytes.size,
                           said, sizeof(said) - 1));
}

static void test_a_refusal_is_logged_where_the_client_is(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    const char *line = f->rig.machines[3].refused_line;

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    f->options.set = RPC_OPTION_CONTEXT;
    f->options.context = text("this is no context that the cluster gave");
    assert_string_equal(code(f, node_rig_put(&f->rig, 3, key, text("v"), &f->options)),
                        "bad_request");
    assert_int_equal(f->rig.frames[MESSAGE_FORWARD], 1);
    assert_non_null(strstr(line, "request-refused code=bad_request client="));
    assert_null(strstr(line, "client=peer"));
    assert_non_null(strstr(line, "reason=\"`context` is not one that this cluster gave out"));
    for (unsigned i = 0; i < 3; i++)
        assert_string_equal(f->rig.machines[i].refused_line, "");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_put_through_one_node_is_read_through_another),
        TEST(test_a_retry_on_an_idle_node_is_answered_at_once),
        TEST(test_a_refused_put_is_no_success_when_repeated),
        TEST(test_a_frozen_owner_of_a_large_object_delays_a_get_by_a_second),
        TEST(test_a_silent_owner_is_routed_around_after_a_second),
        TEST(test_who_owes_an_answer_for_long_is_handed_nothing_more),
        TEST(test_a_put_whose_coordinator_hangs_is_repeated_as_a_retry),
        TEST(test_a_late_first_attempt_undoes_no_delete),
        TEST(test_a_lost_delete_without_a_context_is_unknown),
        TEST(test_a_node_that_is_cut_off_says_so_and_not_that_all_others_are_down),
        TEST(test_a_failure_names_the_quorum_that_was_not_met),
        TEST(test_a_deleted_version_is_no_sibling),
        TEST(test_a_late_delete_as_last_write_hides_no_later_put),
        TEST(test_copies_whose_delivery_got_lost_are_delivered_again),
        TEST(test_a_link_on_which_nothing_is_heard_is_dialled_again),
        TEST(test_nothing_is_queued_without_bound_for_a_node_that_hangs),
        TEST(test_a_get_is_hedged_after_its_peers_p95),
        TEST(test_expired_values_go_after_a_minute_or_at_the_limit),
        TEST(test_a_last_write_is_above_what_its_context_covers),
        TEST(test_defaults_of_a_bucket_give_way_to_n),
        TEST(test_status_names_nodes_whose_buckets_have_other_defaults),
        TEST(test_status_names_a_member_that_could_not_say_who_it_is),
        TEST(test_a_refusal_is_logged_where_the_client_is),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
