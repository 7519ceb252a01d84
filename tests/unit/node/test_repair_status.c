/* SPDX-License-Identifier: Apache-2.0
 *
 * What nodes report about their replicas, and the method `repair`. */
#include "proto/msgpack/tree.h"
#include "tests/unit/node/machine_fixture.h"

#include <stdio.h>

enum { KEYS = 40, SOON_MS = 3000 };

/* A number of the machine's report, as machine 0 shows it; -1: there is no report. */
static int64_t shown(struct fixture *f, unsigned machine, const char *key)
{
    CLEANUP(buffer_fini) struct buffer packed = {0};
    CLEANUP(unpacked_fini) struct unpacked unpacked = {0};
    const msgpack_object *report;

    pack_map(&packed, 3);
    repair_status_pack_member(&node_of(f, 0)->background, node_rig_id(machine), &packed);
    assert_true(unpack(&unpacked, buffer_bytes(&packed), &scan_answer));
    report = unpack_find(&unpacked.root, "repair");
    return report->type == MSGPACK_OBJECT_NIL ? -1 : (int64_t)unpack_find(report, key)->via.u64;
}

static struct fixture *filled(void **state, unsigned nodes, unsigned n_max)
{
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form(f, nodes, n_max);
    for (unsigned i = 0; i < KEYS; i++) {
        (void)snprintf(key, sizeof(key), "k%u", i);
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    }
    node_rig_run(&f->rig, SOON_MS);
    return f;
}

static void restart(struct fixture *f, unsigned machine, bool wiped)
{
    node_rig_kill(&f->rig, machine);
    node_rig_run(&f->rig, 100);
    if (wiped)
        disk_wipe(&f->rig.machines[machine].disk);
    f->rig.machines[machine].wipes += wiped;
    node_rig_start(&f->rig, machine);
    node_rig_run(&f->rig, SOON_MS);
}

static void demand(struct fixture *f)
{
    assert_string_equal(code(f, node_rig_ask(&f->rig, 0, RPC_REPAIR, NULL)), "");
}

static void assert_keys(struct fixture *f, uint64_t degraded, uint64_t below_quorum)
{
    for (unsigned i = 0; i < f->rig.count; i++) {
        if (node_of(f, i)) {
            degraded -= node_of(f, i)->background.reporting.own.copies.keys_degraded;
            below_quorum -= node_of(f, i)->background.reporting.own.copies.keys_below_quorum;
        }
    }
    assert_int_equal(degraded, 0);
    assert_int_equal(below_quorum, 0);
}

static void test_each_key_with_too_few_copies_is_counted_once(void **state)
{
    struct fixture *f = filled(state, 3, 3);

    assert_keys(f, 0, 0);
    f->rig.no_exchange = true;
    restart(f, 2, true);
    assert_keys(f, KEYS, 0);
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, SOON_MS);
    assert_keys(f, KEYS, KEYS);
    assert_int_equal(shown(f, 1, "behind"), -1);
    assert_int_equal(shown(f, 2, "recovering"), shown(f, 0, "partitions"));
    assert_in_range(shown(f, 2, "behind_ms"), SOON_MS, 2 * SOON_MS);
    assert_in_range(shown(f, 0, "oldest_comparison_ms"), 2 * SOON_MS, 4 * SOON_MS);
}

static void test_copies_are_counted_by_partition(void **state)
{
    struct fixture *f = filled(state, 4, 3);
    const int64_t owned = shown(f, 3, "partitions");

    node_rig_kill(&f->rig, 3);
    restart(f, 2, true); /* it recovers the partitions that machine 3 does not own */
    node_rig_run(&f->rig, SOON_MS);
    assert_in_range(shown(f, 2, "behind"), 1, shown(f, 2, "partitions") - 1);
    assert_int_equal(node_of(f, 0)->background.reporting.own.copies.partitions_degraded, owned);
    assert_int_equal(node_of(f, 0)->background.reporting.own.copies.partitions_below_quorum,
                     shown(f, 2, "behind"));
    node_rig_start(&f->rig, 3);
    node_rig_run(&f->rig, SOON_MS + 2000);
    assert_int_equal(node_of(f, 0)->background.reporting.own.copies.partitions_degraded, 0);
}

static void test_a_disk_too_full_for_copies_degrades_its_partitions(void **state)
{
    struct fixture *f = filled(state, 3, 3);
    const uint64_t percent = UINT64_C(1) << 30;

    store_set_space(node_of(f, 2)->replica.store, 0, 100 * percent);
    node_rig_run(&f->rig, 10000 + SOON_MS); /* members report every 10 s */
    assert_int_equal(shown(f, 2, "stalled_loops"), 1);
    assert_keys(f, KEYS, 0);
    store_set_space(node_of(f, 2)->replica.store, 4 * percent, 100 * percent);
    node_rig_run(&f->rig, SOON_MS);
    assert_int_equal(shown(f, 2, "stalled_loops"), 0);
    assert_keys(f, 0, 0);
}

static void test_the_degraded_count_follows_a_report_at_once(void **state)
{
    struct fixture *f = filled(state, 3, 3);

    for (unsigned phase_ms = 0; phase_ms < 1000; phase_ms += 250) {
        node_rig_kill(&f->rig, 2);
        node_rig_run(&f->rig, SOON_MS + phase_ms);
        assert_true(node_of(f, 0)->background.reporting.own.copies.partitions_degraded > 0);
        node_rig_start(&f->rig, 2);
        for (unsigned ms = 0; shown(f, 2, "behind") != 0; ms += 10) {
            assert_true(ms < 2 * SOON_MS);
            node_rig_run(&f->rig, 10);
        }
        node_rig_run(&f->rig, 60); /* one tick */
        assert_int_equal(node_of(f, 0)->background.reporting.own.copies.partitions_degraded, 0);
    }
}

static void test_a_repair_is_not_done_before_all_have_compared(void **state)
{
    struct fixture *f = filled(state, 3, 3);

    f->rig.no_exchange = true;
    demand(f);
    for (unsigned ms = 0; ms < 1000; ms += 10) {
        for (unsigned i = 0; i < 3; i++)
            assert_true(shown(f, i, "uncompared") > 0);
        node_rig_run(&f->rig, 10);
    }
    restart(f, 1, false);
    assert_true(shown(f, 1, "uncompared") > 0);
    f->rig.no_exchange = false;
    node_rig_run(&f->rig, 16000);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(shown(f, i, "uncompared"), 0);
}

static void test_a_repair_is_quick_and_leaves_no_chatter(void **state)
{
    struct fixture *f = filled(state, 3, 3);

    demand(f);
    node_rig_run(&f->rig, 800);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(shown(f, i, "uncompared"), 0);
    f->rig.frames[MESSAGE_PING] = 0;
    node_rig_run(&f->rig, 20000);
    assert_in_range(f->rig.frames[MESSAGE_PING], 6, 12); /* six links, every 10 s */
}

static void test_the_report_counts_what_an_awaited_member_fetches(void **state)
{
    struct fixture *f = filled(state, 3, 3);

    demand(f);
    restart(f, 2, true);
    assert_int_equal(shown(f, 2, "fetched"), KEYS);
    demand(f);
    node_rig_run(&f->rig, SOON_MS);
    assert_int_equal(shown(f, 2, "fetched"), 0);
}

static void test_a_peer_without_shared_partitions_is_not_asked_last_for_ever(void **state)
{
    struct fixture *f = filled(state, 2, 1);

    restart(f, 1, false);
    assert_false(peer_of(&node_of(f, 0)->peers, node_rig_id(1))->behind);
}

static void test_a_report_may_have_later_fields_but_not_be_cut(void **)
{
    static const uint8_t later[] = {2, 0x80, [2] = 7, [10] = 9, [18] = 1, 0, 0x55, 0xff};
    const struct repair_report expected = {.of = {[REPORT_BEHIND] = 7, [REPORT_LEFT_MS] = 9}};
    struct repair_report report;
    struct report_parts parts;

    assert_true(repair_report_decode(bytes_of(later, sizeof(later)), &report, &parts));
    assert_memory_equal(&report, &expected, sizeof(report));
    assert_true(bytes_equal(parts.behind, text("\x55")));
    for (size_t size = 0; size < sizeof(later) - 1; size++)
        assert_false(repair_report_decode(bytes_of(later, size), &report, &parts));
}

static void test_a_tally_may_have_later_fields_but_not_be_cut(void **)
{
    const struct repair_tally sent = {.of = {1, 0, UINT64_MAX, 300}};
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct repair_tally tally;

    repair_tally_encode(sent, &encoded);
    for (size_t size = 0; size < encoded.size; size++)
        assert_false(repair_tally_decode(bytes_of(encoded.data, size), &tally));
    buffer_append_u16(&encoded, 7);
    assert_true(repair_tally_decode(buffer_bytes(&encoded), &tally));
    assert_memory_equal(&tally, &sent, sizeof(sent));
}

static bool note_largest_pong(void *context, unsigned, unsigned, const struct message *message)
{
    size_t *largest = context;

    if (message->kind == MESSAGE_PONG)
        *largest = MAX(*largest, message->payload.size + message->tally.size);
    return true;
}

/* A late peer is pinged three times a second, so pongs take a large share of a narrow link. */
static void test_a_healthy_pong_has_no_empty_parts(void **state)
{
    enum { REPORT_SIZE = 20 }; /* the mask, the partitions, the oldest comparison, and a size */
    struct fixture *f = filled(state, 3, 3);
    size_t largest = 0;

    f->rig.filter = note_largest_pong;
    f->rig.filter_context = &largest;
    node_rig_run(&f->rig, 20000);
    f->rig.filter = NULL;
    f->rig.filter_context = NULL;
    assert_int_equal(largest, REPORT_SIZE + TALLY_FIELDS);
}

static bool count_tallies(void *context, unsigned from, unsigned to, const struct message *message)
{
    unsigned *tallies = context;

    *tallies += from == 1 && to == 0 && message->tally.size > 0;
    return true;
}

/* Machine 0 pings machine 1 as often as it may, as it does with a late peer. */
static void ping_often(struct fixture *f, unsigned ms)
{
    for (unsigned i = 0; i < ms / 100; i++) {
        peer_of(&node_of(f, 0)->peers, node_rig_id(1))->slowness.suspected = true;
        node_rig_run(&f->rig, 100);
    }
}

static uint64_t tally_age_ms(struct fixture *f)
{
    struct repair_tally tally;
    uint64_t age_ms = 0;

    assert_true(repair_status_tally(&node_of(f, 0)->background, node_rig_id(1), &tally, &age_ms));
    return age_ms;
}

static void ask_status(struct fixture *f)
{
    assert_string_equal(code(f, node_rig_ask(&f->rig, 0, RPC_STATUS, NULL)), "");
}

static void test_frequent_pongs_seldom_have_a_tally(void **state)
{
    struct fixture *f = filled(state, 3, 3);
    unsigned tallies = 0;

    f->rig.filter = count_tallies;
    f->rig.filter_context = &tallies;
    f->rig.frames[MESSAGE_PONG] = 0;
    ping_often(f, 20000);
    f->rig.filter = NULL;
    f->rig.filter_context = NULL;
    assert_true(f->rig.frames[MESSAGE_PONG] > 50);
    assert_in_range(tallies, 3, 4);
}

static void test_a_status_renews_the_tally_although_other_pings_take_every_turn(void **state)
{
    struct fixture *f = filled(state, 3, 3);

    for (unsigned round = 0; round < 6; round++) {
        ping_often(f, 1600);
        ask_status(f);
        ping_often(f, 400);
        assert_in_range(tally_age_ms(f), 0, 400);
    }
}

static void test_a_new_link_brings_a_tally_at_once(void **state)
{
    struct fixture *f = filled(state, 3, 3);

    ask_status(f);
    node_rig_run(&f->rig, 400);
    restart(f, 1, false);
    assert_in_range(tally_age_ms(f), 0, SOON_MS);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_each_key_with_too_few_copies_is_counted_once),
        TEST(test_copies_are_counted_by_partition),
        TEST(test_a_disk_too_full_for_copies_degrades_its_partitions),
        TEST(test_the_degraded_count_follows_a_report_at_once),
        TEST(test_a_repair_is_not_done_before_all_have_compared),
        TEST(test_a_repair_is_quick_and_leaves_no_chatter),
        TEST(test_the_report_counts_what_an_awaited_member_fetches),
        TEST(test_a_peer_without_shared_partitions_is_not_asked_last_for_ever),
        cmocka_unit_test(test_a_report_may_have_later_fields_but_not_be_cut),
        cmocka_unit_test(test_a_tally_may_have_later_fields_but_not_be_cut),
        TEST(test_a_healthy_pong_has_no_empty_parts),
        TEST(test_frequent_pongs_seldom_have_a_tally),
        TEST(test_a_status_renews_the_tally_although_other_pings_take_every_turn),
        TEST(test_a_new_link_brings_a_tally_at_once),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
