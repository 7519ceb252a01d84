/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes of members, and hints, in whole nodes of two regions with one copy each. */
#include "node/status/status.h"
#include "tests/unit/support/move_fixture.h"

#include <stdio.h>

static const char *regions; /* a letter for each machine */

static void set_region(struct node_config *config)
{
    config->region[0] = regions[config->node_id - node_rig_id(0)];
}

static void init(struct fixture *f, const char *letters)
{
    regions = letters;
    memcpy(key, "k", sizeof("k"));
    node_rig_init(&f->rig, (unsigned)strlen(letters), 1);
    f->rig.configure = set_region;
}

static struct fixture *formed(void **state, const char *letters)
{
    struct fixture *f = *state;

    init(f, letters);
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 3000);
    return f;
}

/* Place 0 is the key's owner in the region, and place 1 its fallback. */
static unsigned machine_at(struct fixture *f, unsigned region, unsigned nth)
{
    const struct layout *layout = epoch_of(f, 0)->from;
    const uint64_t position = ring_position(layout->parameters.ring_seed, text("b"), text(key));
    struct preflist list;

    layout_preflist(layout, region, layout_partition(layout, position), &list);
    return (unsigned)(layout->members[list.member[nth]].id - node_rig_id(0));
}

static void put(struct fixture *f)
{
    assert_accepted(f, node_rig_put(&f->rig, 0, key, text("the value"), NULL));
}

/* --- a new owner --- */

static void relay_tombstone(struct fixture *f, unsigned to, uint64_t stamp)
{
    CLEANUP(buffer_fini) struct buffer payload = {0};
    CLEANUP(buffer_fini) struct buffer object = {0};

    rpc_request_encode(
        &(struct rpc_request){.method = RPC_PUT, .bucket = text("b"), .key = text(key)}, &payload);
    encode_tombstone(&object);
    say(f, 0, to,
        &(struct message){.kind = MESSAGE_RELAY,
                          .id = 7,
                          .cluster_id = epoch_of(f, to)->cluster,
                          .epoch = stamp,
                          .timeout_ms = TIMEOUT_MS_DEFAULT,
                          .payload = buffer_bytes(&payload),
                          .object = buffer_bytes(&object)});
}

static void hear_nothing(struct fixture *f, unsigned machine, bool cut)
{
    for (unsigned i = 0; i < f->rig.count; i++)
        f->rig.cut[i][machine] = cut;
    node_rig_release(&f->rig);
}

/* The write arrives after the former owner has announced the epoch, but before it knows that all
 * have. It waits for the disk until the handover has erased the record. */
static void test_handover_waits_for_a_relayed_write_of_the_epoch_before(void **state)
{
    struct fixture *f = formed(state, "abb");
    const unsigned old = machine_at(f, 1, 0), new = machine_at(f, 1, 1);
    const struct handover *handover = &node_of(f, old)->background.handover;

    put(f);
    drain(f, old);
    RUN_UNTIL(f, epoch_of(f, old)->stage == EPOCH_STABLE && epoch_of(f, old)->changed > 1)
    hear_nothing(f, old, true);
    node_rig_run(&f->rig, 300);
    f->rig.machines[old].reads_stall = true;
    relay_tombstone(f, old, (epoch_of(f, old)->number - 1) << 1 | 1);
    hear_nothing(f, old, false);
    RUN_UNTIL(f, root_of(f, old).count == 0)
    node_rig_run(&f->rig, 1000);
    f->rig.machines[old].reads_stall = false;
    node_rig_release(&f->rig);
    assert_int_equal(root_of(f, old).count, 1);
    RUN_UNTIL(f, handover->done)
    assert_int_equal(root_of(f, old).count, 0);
    assert_int_not_equal(root_of(f, new).count, 0);
}

static bool drop_questions_of(void *context, unsigned from, unsigned, const struct message *message)
{
    return message->kind != MESSAGE_EXCHANGE || from != *(const unsigned *)context;
}

/* The owner refuses two writes, and never compares. Its neighbour compares after each. */
static void test_a_comparison_from_before_a_move_does_not_lower_the_lag(void **state)
{
    struct fixture *f = formed(state, "abb");
    const uint64_t dropped_ms = f->rig.now_ms;
    static unsigned old;

    old = machine_at(f, 1, 0);
    f->rig.filter = drop_questions_of;
    f->rig.filter_context = &old;
    for (unsigned i = 0; i < 2; i++) {
        overload_for_peers(node_of(f, old));
        put(f);
        node_rig_run(&f->rig, 1000);
    }
    assert_int_equal(node_of(f, 0)->env.counters.relay_drops, 2);
    f->rig.no_exchange = true;
    drain(f, old);
    RUN_UNTIL(f, all_in(f, EPOCH_COPYING))
    node_rig_run(&f->rig, 1000);
    assert_int_equal(replica_region_lag_ms(&node_of(f, 0)->replica, 1),
                     node_of(f, 0)->env.now_ms - dropped_ms);
}

/* Until the second region has a write, some node of the first has a lag that covers it, or an
 * unknown one. */
static void assert_lag_covers(struct fixture *f, uint64_t written_ms)
{
    bool covered = false;

    for (unsigned i = 0; regions[i] == 'a'; i++) {
        const struct node *node = node_of(f, i);

        covered |= !regions_lag_is_known(node, 1) ||
                   replica_region_lag_ms(&node->replica, 1) >= node->env.now_ms - written_ms;
    }
    assert_true(covered || root_of(f, 2).count > 0);
}

static bool lag_is_over(struct fixture *f, unsigned machine)
{
    return regions_lag_is_known(node_of(f, machine), 1) &&
           replica_region_lag_ms(&node_of(f, machine)->replica, 1) == 0;
}

static void follow_lag(struct fixture *f, uint64_t written_ms, unsigned ms)
{
    for (unsigned i = 0; i < ms / 10; i++) {
        node_rig_run(&f->rig, 10);
        assert_lag_covers(f, written_ms);
    }
}

static bool refuses_hints;

static bool drop_hints(void *, unsigned, unsigned, const struct message *message)
{
    return !(refuses_hints && message->kind == MESSAGE_APPLY);
}

static void refuse_next_relay(struct fixture *f, unsigned machine)
{
    overload_for_peers(node_of(f, machine));
}

/* The write is refused in the second region, and its only copy is then a hint. */
static uint64_t write_at_fallback(struct fixture *f, unsigned owner, unsigned fallback)
{
    uint64_t written_ms;

    node_rig_kill(&f->rig, owner);
    node_rig_run(&f->rig, 10000);
    refuse_next_relay(f, 2);
    rpc_options_default(&f->options);
    set_quorum(f, RPC_OPTION_PW, 0);
    written_ms = f->rig.now_ms;
    assert_accepted(f, node_rig_put(&f->rig, fallback, key, text("the value"), &f->options));
    assert_int_equal(node_hint_count(node_of(f, fallback)), 1);
    assert_int_equal(root_of(f, 2).count, 0);
    return written_ms;
}

static void assert_lag_follows_a_hint(void **state, bool restarts)
{
    struct fixture *f = formed(state, "aab");
    const unsigned owner = machine_at(f, 0, 0), fallback = machine_at(f, 0, 1);
    const uint64_t written_ms = write_at_fallback(f, owner, fallback);

    refuses_hints = true;
    f->rig.filter = drop_hints;
    node_rig_run(&f->rig, 1000);
    if (restarts) {
        node_rig_kill(&f->rig, fallback);
        node_rig_start(&f->rig, fallback);
    }
    node_rig_start(&f->rig, owner);
    node_rig_run(&f->rig, 3000);
    RUN_UNTIL(f, lag_is_over(f, owner))
    follow_lag(f, written_ms, 1000);
    assert_int_equal(root_of(f, 2).count, 0);
    refuses_hints = false;
    follow_lag(f, written_ms, SOON_MS);
    assert_int_equal(root_of(f, 2).count, 1);
    assert_true(lag_is_over(f, owner) && lag_is_over(f, fallback));
}

static void test_the_lag_is_unknown_until_the_write_of_a_fallback_has_crossed(void **state)
{
    assert_lag_follows_a_hint(state, false);
}

static void test_the_lag_is_unknown_after_a_start_with_hints(void **state)
{
    assert_lag_follows_a_hint(state, true);
}

static void test_the_lag_of_a_new_owner_is_unknown_until_the_region_has_compared(void **state)
{
    struct fixture *f = formed(state, "aab");
    const unsigned old = machine_at(f, 0, 0), new = machine_at(f, 0, 1);
    static unsigned far = 2;

    assert_true(lag_is_over(f, new));
    f->rig.filter = drop_questions_of;
    f->rig.filter_context = &far;
    refuse_next_relay(f, far);
    put(f);
    drain(f, old);
    RUN_UNTIL(f, root_of(f, old).count == 0)
    node_rig_run(&f->rig, 2000);
    assert_int_equal(root_of(f, 2).count, 0);
    assert_false(regions_lag_is_known(node_of(f, new), 1));
    f->rig.filter = NULL;
    node_rig_kill(&f->rig, far); /* it would wait for the swallowed question for ever */
    node_rig_start(&f->rig, far);
    RUN_UNTIL(f, lag_is_over(f, new))
    assert_int_equal(root_of(f, 2).count, 1);
}

/* --- a new region --- */

static void set_region_and_expect_nobody(struct node_config *config)
{
    set_region(config);
    config->expect.count = 0;
}

/* The new region gets writes, but neither finishes copying nor can hand them over. */
static struct fixture *adding_b(void **state)
{
    struct fixture *f = *state;
    CLEANUP(buffer_fini) struct buffer command = {0};

    init(f, "ab");
    f->rig.count = 1;
    node_rig_form(&f->rig);
    f->rig.count = 2;
    f->rig.configure = set_region_and_expect_nobody;
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 3000);
    f->rig.no_exchange = true;
    pack_map(&command, 3);
    pack_str(&command, "action");
    pack_str(&command, "add");
    pack_str(&command, "name");
    pack_str(&command, "b");
    pack_entry_array(&command, "nodes", 1);
    pack_str(&command, node_of(f, 1)->env.config.name);
    assert_accepted(f, node_rig_command(&f->rig, 0, RPC_REGION, buffer_bytes(&command), NULL));
    RUN_UNTIL(f, epoch_of(f, 1) && all_in(f, EPOCH_COPYING))
    node_rig_run(&f->rig, 1000);
    put(f);
    assert_int_equal(root_of(f, 1).count, 1);
    return f;
}

static void test_a_region_that_is_being_added_is_not_searched_for_a_context(void **state)
{
    struct fixture *f = adding_b(state);

    assert_accepted(f, get_with_purged_context(f, 0));
    assert_true(all_in(f, EPOCH_COPYING));
}

static void test_a_region_whose_addition_was_cancelled_is_not_searched(void **state)
{
    struct fixture *f = adding_b(state);

    assert_accepted(f, node_rig_ask(&f->rig, 0, RPC_CANCEL, NULL));
    RUN_UNTIL(f, all_in(f, EPOCH_STABLE))
    assert_accepted(f, get_with_purged_context(f, 0));
    assert_int_equal(epoch_of(f, 0)->from->region_count, 2);
}

static void set_region_and_slow_rate(struct node_config *config)
{
    set_region_and_expect_nobody(config);
    config->wan_rate = 100 << 10;
}

static int64_t epoch_number(struct fixture *f, const char *name)
{
    return node_rig_number(&f->rig, node_rig_status(&f->rig, 0), "epoch", name);
}

static void put_many(struct fixture *f, unsigned count, size_t size)
{
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(key, sizeof(key), "k%u", i);
        assert_accepted(f, node_rig_put(&f->rig, 0, key, bytes_of(f->big, size), NULL));
    }
}

static void test_status_shows_the_bytes_the_rate_and_the_time_of_a_copy(void **state)
{
    struct fixture *f = adding_b(state);
    int64_t all, copies, left_ms;
    uint64_t half_ms;

    node_rig_kill(&f->rig, 1);
    put_many(f, 1500, 1000);
    all = (int64_t)root_of(f, 0).bytes;
    f->rig.configure = set_region_and_slow_rate;
    f->rig.no_exchange = false;
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 1000);
    RUN_UNTIL(f, (int64_t)root_of(f, 1).bytes >= all / 2)
    half_ms = f->rig.now_ms;
    copies = epoch_number(f, "copies");
    left_ms = epoch_number(f, "left_ms");
    assert_in_range(epoch_number(f, "copied"), copies * 35 / 100, copies * 55 / 100);
    assert_in_range(epoch_number(f, "copied_bytes"), all * 35 / 100, all * 55 / 100);
    assert_in_range(epoch_number(f, "copied_bytes") + epoch_number(f, "left_bytes"), all * 99 / 100,
                    all * 101 / 100);
    assert_in_range(epoch_number(f, "bytes_per_s"), 70 << 10, 130 << 10);
    RUN_UNTIL(f, (int64_t)root_of(f, 1).bytes == all)
    assert_in_range(left_ms, (f->rig.now_ms - half_ms) * 2 / 3, (f->rig.now_ms - half_ms) * 3 / 2);
}

static bool count_offers(void *context, unsigned, unsigned, const struct message *message)
{
    const bool offers =
        message->kind == MESSAGE_EXCHANGE && message->payload.data[0] == EXCHANGE_OFFER;

    *(unsigned *)context += offers;
    return !offers;
}

static void test_a_region_that_leaves_offers_many_partitions_in_one_round_trip(void **state)
{
    struct fixture *f = adding_b(state);
    static unsigned offers;

    put_many(f, 200, 10);
    f->rig.no_exchange = false;
    f->rig.filter = count_offers;
    f->rig.filter_context = &offers;
    assert_accepted(f, node_rig_ask(&f->rig, 0, RPC_CANCEL, NULL));
    RUN_UNTIL(f, offers > 0)
    node_rig_run(&f->rig, 1000);
    assert_in_range(offers, MIN(epoch_of(f, 0)->from->parameters.partitions, 64U) * 3 / 4, 64);
}

/* The time that a byte would wait which is sent now. */
static uint64_t longest_queue_ms(const struct node_rig *rig)
{
    uint64_t until_ms = rig->now_ms;

    for (const struct node_rig_link *link = rig->links; link < rig->links + rig->link_count; link++)
        until_ms = MAX(until_ms, MAX(link->busy_until_ms[0], link->busy_until_ms[1]));
    return until_ms - rig->now_ms;
}

/* The keys are written again after the region has left, so it must send all its records. */
static void test_a_region_that_leaves_hands_over_within_the_window(void **state)
{
    enum { KEYS = 400, BYTES_PER_MS = 100 };
    struct fixture *f = adding_b(state);
    static unsigned offers;
    uint64_t queue_ms = 0;

    f->rig.no_exchange = false;
    f->rig.filter = count_offers;
    f->rig.filter_context = &offers;
    put_many(f, KEYS, BIG);
    assert_accepted(f, node_rig_ask(&f->rig, 0, RPC_CANCEL, NULL));
    RUN_UNTIL(f, offers > 0)
    put_many(f, KEYS, 1);
    f->rig.filter = NULL;
    f->rig.bytes_per_ms = BYTES_PER_MS;
    for (unsigned i = 0; i < 12000 && root_of(f, 1).count > 0; i++) {
        node_rig_run(&f->rig, 10);
        queue_ms = MAX(queue_ms, longest_queue_ms(&f->rig));
    }
    assert_int_equal(root_of(f, 1).count, 0);
    assert_in_range(node_of(f, 1)->env.counters.handover_records, KEYS / 2, KEYS * 11 / 10);
    assert_in_range(queue_ms, 1, 1000);
}

/* --- hints --- */

/* In the first `count` regions the only copy is damaged, and the fallback has a hint for it. */
static void assert_hints_replace_damaged_copies(void **state, unsigned count)
{
    struct fixture *f = formed(state, "aabb");

    put(f);
    f->rig.no_exchange = true;
    for (unsigned region = 0; region < count; region++) {
        const unsigned owner = machine_at(f, region, 0);

        damage(f, owner, "the value");
        assert_int_equal(apply(f, owner, machine_at(f, region, 1), 0, node_rig_id(owner)),
                         MESSAGE_DONE);
    }
    for (unsigned region = 0; region < count; region++) {
        RUN_UNTIL(f, node_hint_count(node_of(f, machine_at(f, region, 1))) == 0)
    }
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, key, NULL)), count == 1);
}

static void test_a_hint_is_delivered_to_a_damaged_only_copy(void **state)
{
    assert_hints_replace_damaged_copies(state, 1);
}

static void test_hints_are_delivered_when_the_copies_of_all_regions_are_damaged(void **state)
{
    assert_hints_replace_damaged_copies(state, 2);
}

static void test_a_region_without_weights_is_not_said_to_leave(void **state)
{
    struct fixture *f = formed(state, "ab");
    CLEANUP(buffer_fini) struct buffer weights = {0};

    pack_map(&weights, 1);
    pack_str(&weights, node_of(f, 1)->env.config.name);
    pack_uint(&weights, 0);
    rpc_options_default(&f->options);
    f->options.set |= RPC_OPTION_FORCE;
    f->options.force = true;
    assert_accepted(f,
                    node_rig_command(&f->rig, 0, RPC_WEIGHT, buffer_bytes(&weights), &f->options));
    RUN_UNTIL(f, regions_why_idle(node_of(f, 1)))
    assert_non_null(strstr(regions_why_idle(node_of(f, 1)), "none of its members has a weight"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_handover_waits_for_a_relayed_write_of_the_epoch_before),
        TEST(test_a_comparison_from_before_a_move_does_not_lower_the_lag),
        TEST(test_the_lag_is_unknown_until_the_write_of_a_fallback_has_crossed),
        TEST(test_the_lag_is_unknown_after_a_start_with_hints),
        TEST(test_the_lag_of_a_new_owner_is_unknown_until_the_region_has_compared),
        TEST(test_status_shows_the_bytes_the_rate_and_the_time_of_a_copy),
        TEST(test_a_region_that_leaves_offers_many_partitions_in_one_round_trip),
        TEST(test_a_region_that_leaves_hands_over_within_the_window),
        TEST(test_a_region_that_is_being_added_is_not_searched_for_a_context),
        TEST(test_a_region_whose_addition_was_cancelled_is_not_searched),
        TEST(test_a_hint_is_delivered_to_a_damaged_only_copy),
        TEST(test_hints_are_delivered_when_the_copies_of_all_regions_are_damaged),
        TEST(test_a_region_without_weights_is_not_said_to_leave),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
