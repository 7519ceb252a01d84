/* SPDX-License-Identifier: Apache-2.0
 *
 * The two links that a node dials to each peer: large copies come home on a slow network, and
 * nobody else waits for them. */
#include "node/machine.h"
#include "repair/hinted_handoff.h"
#include "tests/unit/support/node_fixture.h"

enum {
    COPIES = 16,
    COPY_SIZE = 256 << 10,
    BYTES_PER_MS = 256, /* a second for each copy */
    LAN_MS = 20,
    MIB = 1 << 20,
    AWAY = 2,   /* the node for which copies are kept, ... */
    KEEPER = 3, /* ... and who keeps them */
};

static const unsigned owners[] = {0, 1, AWAY}, others[] = {KEEPER, AWAY, 1};

struct seen {
    unsigned handoffs;
    bool loses_apply; /* the next one for a client */
};

static bool watch(void *context, unsigned from, unsigned to, const struct message *message)
{
    struct seen *seen = context;
    bool handoff = message->flags & MESSAGE_HANDOFF;

    if (message->kind != MESSAGE_APPLY || from != KEEPER || to != AWAY)
        return true;
    seen->handoffs += handoff;
    if (handoff || !seen->loses_apply)
        return true;
    seen->loses_apply = false;
    return false;
}

static uint64_t kept(const struct fixture *f)
{
    return node_hint_count(f->rig.machines[KEEPER].node);
}

/* Large values are written while their owner is away; it is back, and the first is on its way. */
static void let_copies_come_home(struct fixture *f, struct seen *seen)
{
    static uint8_t value[COPY_SIZE];
    char key[NODE_RIG_KEY_SIZE];

    form(f, 4, 3);
    node_rig_kill(&f->rig, AWAY);
    node_rig_run(&f->rig, 100);
    for (unsigned i = 0; i < COPIES; i++) {
        node_rig_key(&f->rig, owners, 3, i, key);
        assert_string_equal(
            code(f, node_rig_put(&f->rig, 0, key, bytes_of(value, COPY_SIZE), NULL)), "");
    }
    assert_int_equal(kept(f), COPIES);
    f->rig.filter = watch;
    f->rig.filter_context = seen;
    f->rig.bytes_per_ms = BYTES_PER_MS;
    node_rig_start(&f->rig, AWAY);
    for (unsigned i = 0; i < 5000 && seen->handoffs == 0; i++)
        node_rig_run(&f->rig, 1);
    assert_true(seen->handoffs > 0);
}

static void run_until_home(struct fixture *f)
{
    for (unsigned i = 0; i < 60 && kept(f) > 0; i++)
        node_rig_run(&f->rig, 1000);
    assert_int_equal(kept(f), 0);
}

/* By the keeper, with an ack of the node that is back: at once. */
static void put_at_once(struct fixture *f)
{
    char key[NODE_RIG_KEY_SIZE];
    uint32_t put;

    node_rig_key(&f->rig, others, 3, 0, key);
    f->options.set = RPC_OPTION_OVERWRITE;
    f->options.overwrite = true;
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ALL);
    put = node_rig_put(&f->rig, KEEPER, key, text("v"), &f->options);
    node_rig_run(&f->rig, LAN_MS);
    assert_string_equal(code(f, put), "");
    assert_int_equal(node_rig_number(&f->rig, put, "acks", "owners"), 3);
}

/* A node that was away for a minute has missed tens of thousands. */
static void test_a_thousand_small_copies_come_home_without_waiting_for_ticks(void **state)
{
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form(f, 4, 3);
    node_rig_kill(&f->rig, AWAY);
    node_rig_run(&f->rig, 100);
    for (unsigned i = 0; i < 1000; i++) {
        node_rig_key(&f->rig, owners, 3, i, key);
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    }
    assert_int_equal(kept(f), 1000);
    node_rig_run(&f->rig, 1000); /* the keeper is idle again */
    node_rig_start(&f->rig, AWAY);
    for (unsigned i = 0; i < 5000 && kept(f) == 1000; i++)
        node_rig_run(&f->rig, 1);
    node_rig_run(&f->rig, 5);
    assert_int_equal(kept(f), 0);
}

static void test_requests_do_not_wait_for_large_copies(void **state)
{
    struct fixture *f = *state;
    struct seen seen = {0};

    let_copies_come_home(f, &seen);
    for (unsigned i = 0; i < 10; i++) {
        put_at_once(f);
        node_rig_run(&f->rig, 200);
    }
    assert_true(kept(f) > 0);
    run_until_home(f);
}

/* Who owes an answer and says nothing is pinged: it must be heard within a second. */
static void test_pings_do_not_wait_for_large_copies(void **state)
{
    struct fixture *f = *state;
    struct seen seen = {0};
    char key[NODE_RIG_KEY_SIZE];

    let_copies_come_home(f, &seen);
    seen.loses_apply = true;
    node_rig_key(&f->rig, others, 3, 1, key);
    (void)node_rig_put(&f->rig, KEEPER, key, text("v"), NULL);
    assert_false(seen.loses_apply);
    node_rig_run(&f->rig, 3000);
    assert_true(kept(f) > 0);
    put_at_once(f);
}

static void test_a_copy_that_takes_long_to_send_is_sent_once(void **state)
{
    struct fixture *f = *state;
    struct seen seen = {0};

    let_copies_come_home(f, &seen);
    run_until_home(f);
    assert_int_equal(seen.handoffs, COPIES);
}

/* From the keeper to the node that is back; odd lanes are for bulk. */
static struct node_rig_link *find_link(struct fixture *f, unsigned lane)
{
    for (unsigned i = 0; i < f->rig.link_count; i++) {
        struct node_rig_link *link = &f->rig.links[i];

        if (link->ends[0] == KEEPER && link->ends[1] == AWAY && link->up[0] && link->up[1] &&
            link->lane == lane)
            return link;
    }
    return NULL;
}

static void break_link(struct fixture *f, struct node_rig_link *link)
{
    assert_non_null(link);
    link->up[0] = link->up[1] = false;
    for (unsigned end = 0; end < 2; end++) {
        struct event down = {.kind = EVENT_LINK_DOWN,
                             .from = (uint64_t)(link - f->rig.links) + 1,
                             .peer = end ? 0 : link->peer,
                             .lane = end ? 0 : link->lane};

        node_rig_feed(&f->rig, link->ends[end], &down);
    }
}

static void test_a_peer_whose_bulk_link_breaks_is_not_down(void **state)
{
    struct fixture *f = *state;
    struct seen seen = {0};

    let_copies_come_home(f, &seen);
    break_link(f, find_link(f, 1));
    node_rig_run(&f->rig, 1);
    put_at_once(f);
    run_until_home(f);
}

static void test_a_bulk_link_does_not_outlive_the_other(void **state)
{
    struct fixture *f = *state;
    struct seen seen = {0};
    struct node_rig_link *bulk;

    let_copies_come_home(f, &seen);
    bulk = find_link(f, 1);
    break_link(f, find_link(f, 0));
    node_rig_run(&f->rig, 500);
    assert_false(bulk->up[0]);
    assert_non_null(find_link(f, 0));
    assert_non_null(find_link(f, 1));
    run_until_home(f);
}

/* Returns the bulk link to a peer that has stood still for a minute. */
static struct node_rig_link *pause_peer(struct fixture *f)
{
    struct node_rig_link *bulk;

    form(f, 4, 3);
    bulk = find_link(f, 1);
    f->rig.machines[AWAY].frozen = true;
    node_rig_run(&f->rig, 60000);
    assert_null(find_link(f, 0));
    assert_true(bulk->up[0]);
    return bulk;
}

static void test_a_paused_peer_keeps_its_bulk_link_for_70_seconds(void **state)
{
    struct fixture *f = *state;
    struct node_rig_link *bulk = pause_peer(f);

    f->rig.machines[AWAY].frozen = false;
    node_rig_run(&f->rig, 5000);
    assert_non_null(find_link(f, 0));
    assert_true(bulk->up[0]);
    f->rig.machines[AWAY].frozen = true;
    node_rig_run(&f->rig, 71000);
    assert_false(bulk->up[0]);
}

static void test_a_bulk_link_that_stays_silent_after_the_pause_is_replaced(void **state)
{
    struct fixture *f = *state;
    struct node_rig_link *bulk = pause_peer(f);

    bulk->up[1] = false; /* nothing arrives any more */
    f->rig.machines[AWAY].frozen = false;
    node_rig_run(&f->rig, 5000);
    assert_false(bulk->up[0]);
    assert_non_null(find_link(f, 1));
}

static void test_a_bulk_link_that_only_the_peer_has_closed_is_replaced(void **state)
{
    struct fixture *f = *state;
    struct node_rig_link *bulk;

    form(f, 4, 3);
    bulk = find_link(f, 1);
    bulk->up[1] = false;
    node_rig_run(&f->rig, 25000 /* the next comparison, and two timeouts */);
    assert_false(bulk->up[0]);
    assert_non_null(find_link(f, 1));
}

static void test_a_peer_with_another_number_of_loops_was_not_just_paused(void **state)
{
    struct fixture *f = *state;
    CLEANUP(effects_fini) struct effects effects = {0};
    struct cluster_member member;
    struct node *node;

    (void)pause_peer(f);
    node = f->rig.machines[KEEPER].node;
    member = *cluster_find(&node->cluster, f->rig.machines[AWAY].node->env.config.node_id);
    member.meta.loops = 2;
    node->env.effects = &effects;
    peers_member(&node->peers, &member);
    receive_peer(node);
    node->env.effects = NULL;
    assert_int_equal(peer_find(&node->peers, member.id, 0)->bulk.link, 0);
}

static void test_a_distant_peer_gets_a_link_again_after_its_pause(void **state)
{
    struct fixture *f = *state;
    struct node_rig_link *link;

    (void)pause_peer(f);
    f->rig.bytes_per_ms = 1; /* hellos take longer than a tick */
    f->rig.machines[AWAY].frozen = false;
    node_rig_run(&f->rig, 5000);
    link = find_link(f, 0);
    assert_non_null(link);
    node_rig_run(&f->rig, 1000);
    assert_true(link->up[0]);
}

/* Adds so many MiB to what the keeper alone has, for all owners. */
static void put_siblings(struct fixture *f, const char *key, unsigned count)
{
    static uint8_t value[MIB];

    f->options.set = 0;
    set_quorum(f, RPC_OPTION_W, 1);
    set_quorum(f, RPC_OPTION_PW, 0);
    for (unsigned i = 0; i < count; i++) {
        uint32_t put = node_rig_put(&f->rig, KEEPER, key, bytes_of(value, MIB), &f->options);

        node_rig_run(&f->rig, 1);
        assert_string_equal(code(f, put), "");
    }
}

/* 11 MiB at 1 Mbit/s, all of which is begun at once. */
static void test_a_link_lives_as_long_as_what_it_carries_may_take(void **state)
{
    struct fixture *f = *state;
    char keys[2][NODE_RIG_KEY_SIZE];
    struct node_rig_link *bulk;

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, keys[0]);
    node_rig_key(&f->rig, owners, 3, 1, keys[1]);
    for (unsigned i = 0; i < KEEPER; i++)
        node_rig_kill(&f->rig, i);
    node_rig_run(&f->rig, 100);
    put_siblings(f, keys[0], 8);
    put_siblings(f, keys[1], 3);
    f->rig.bytes_per_ms = SLOWEST_BYTES_PER_MS;
    node_rig_start(&f->rig, AWAY);
    node_rig_run(&f->rig, 5000);
    bulk = find_link(f, 1);
    assert_non_null(bulk);
    assert_int_equal(f->rig.frames[MESSAGE_APPLY], 2); /* the smaller one went first */
    node_rig_run(&f->rig, 75000);
    assert_int_equal(f->rig.frames[MESSAGE_APPLY], 2);
    assert_int_equal(f->rig.frames[MESSAGE_APPLIED], 1);
    assert_ptr_equal(find_link(f, 1), bulk);
    node_rig_run(&f->rig, 20000);
    assert_int_equal(f->rig.frames[MESSAGE_APPLY], 2);
    assert_int_equal(f->rig.frames[MESSAGE_APPLIED], 2);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_thousand_small_copies_come_home_without_waiting_for_ticks),
        TEST(test_requests_do_not_wait_for_large_copies),
        TEST(test_pings_do_not_wait_for_large_copies),
        TEST(test_a_copy_that_takes_long_to_send_is_sent_once),
        TEST(test_a_peer_whose_bulk_link_breaks_is_not_down),
        TEST(test_a_bulk_link_does_not_outlive_the_other),
        TEST(test_a_paused_peer_keeps_its_bulk_link_for_70_seconds),
        TEST(test_a_bulk_link_that_stays_silent_after_the_pause_is_replaced),
        TEST(test_a_bulk_link_that_only_the_peer_has_closed_is_replaced),
        TEST(test_a_peer_with_another_number_of_loops_was_not_just_paused),
        TEST(test_a_distant_peer_gets_a_link_again_after_its_pause),
        TEST(test_a_link_lives_as_long_as_what_it_carries_may_take),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
