/* SPDX-License-Identifier: Apache-2.0
 *
 * What loops do while owners change. Four nodes, three copies: OLD gets the weight 0, so that one
 * key moves from A, B and OLD to A, B and NEW. */
#include "node/status/status.h"
#include "node/store/private.h"
#include "tests/unit/support/move_fixture.h"

#include <stdio.h>

enum { A, B, NEW, OLD };

static struct fixture *formed(void **state)
{
    struct fixture *f = *state;

    form(f, 4, 3);
    node_rig_key(&f->rig, (const unsigned[]){A, B, OLD}, 3, 0, key);
    return f;
}

/* `context`: the machines, by bit, that get no writes. */
static bool drop_applies(void *context, unsigned, unsigned to, const struct message *message)
{
    return message->kind != MESSAGE_APPLY || !(*(unsigned *)context >> to & 1);
}

static void starve(struct fixture *f, unsigned machines)
{
    static unsigned starved;

    starved = machines;
    f->rig.filter = drop_applies;
    f->rig.filter_context = &starved;
}

static const char *put(struct fixture *f, unsigned machine)
{
    const uint32_t request = node_rig_put(&f->rig, machine, key, text("v"), &f->options);

    RUN_UNTIL(f, node_rig_code(&f->rig, request))
    return code(f, request);
}

static void assert_moved(struct fixture *f, uint64_t keys)
{
    RUN_UNTIL(f, all_in(f, EPOCH_STABLE) && node_of(f, OLD)->background.handover.done)
    assert_int_equal(root_of(f, OLD).count, 0);
    for (unsigned i = A; i <= NEW; i++) {
        assert_int_equal(root_of(f, i).count, keys);
        assert_int_equal(root_of(f, i).hash, root_of(f, A).hash);
    }
}

static void test_each_record_moves_once(void **state)
{
    enum { KEYS = 200 };
    struct fixture *f = formed(state);
    uint64_t held, fetched = 0;

    for (unsigned i = 0; i < KEYS; i++) {
        (void)snprintf(key, sizeof(key), "%u", i);
        assert_string_equal(put(f, A), "");
    }
    held = root_of(f, OLD).count;
    drain(f, OLD);
    assert_moved(f, KEYS);
    for (unsigned i = A; i <= NEW; i++)
        fetched += node_of(f, i)->env.counters.repair_records;
    assert_int_equal(fetched, held);
    assert_int_equal(node_of(f, OLD)->env.counters.handover_records, 0);
}

static bool misses_id(struct fixture *f, unsigned machine, const struct request_id *id)
{
    const struct node *node = node_of(f, machine);
    struct key_preflist preflist;
    struct store_key stored;

    cluster_preflist(&node->cluster, node->cluster.epoch, text("b"), text(key), &preflist);
    stored = replica_key(&preflist, text("b"), text(key));
    return replica_missed_id(&node->replica, &stored, id);
}

static void test_only_a_new_owner_cannot_speak_for_an_id_from_before_the_move(void **state)
{
    struct fixture *f = formed(state);
    struct request_id id = {0};

    node_rig_run(&f->rig, 1000);
    request_id_stamp(&id, node_rig_wall_ms(&f->rig));
    node_rig_run(&f->rig, 1000);
    drain(f, OLD);
    assert_moved(f, 0);
    assert_true(misses_id(f, NEW, &id));
    assert_false(misses_id(f, A, &id));
    node_rig_run(&f->rig, 1000);
    request_id_stamp(&id, node_rig_wall_ms(&f->rig));
    node_rig_run(&f->rig, 10000);
    assert_false(misses_id(f, NEW, &id));
}

static bool drop_records(void *, unsigned, unsigned, const struct message *message)
{
    return message->kind != MESSAGE_APPLY && message->kind != MESSAGE_EXCHANGE;
}

/* The new owner is cut off while it copies. So only the old one stores a put, and then the writes
 * that replace it and push its id out of the key. */
static void test_a_replaced_put_is_not_repeated_after_all_its_owners_have_left(void **state)
{
    enum { FIRST, SECOND };
    struct fixture *f = *state;
    struct request_id first;

    form(f, 2, 1);
    node_rig_key(&f->rig, (const unsigned[]){FIRST}, 1, 0, key);
    assert_string_equal(put(f, FIRST), "");
    f->rig.filter = drop_records;
    drain(f, FIRST);
    RUN_UNTIL(f, all_in(f, EPOCH_COPYING) && cluster_settled(&node_of(f, SECOND)->cluster))
    node_rig_run(&f->rig, 100);
    f->options.set |= RPC_OPTION_OVERWRITE | RPC_OPTION_TIMEOUT_MS;
    f->options.overwrite = true;
    f->options.timeout_ms = 100;
    for (unsigned i = 0; i < REQUEST_TRACES_MAX + 2; i++) {
        name_request(f, (uint8_t)(i + 1));
        request_id_stamp(&f->options.request_id, node_rig_wall_ms(&f->rig));
        if (i == 0)
            first = f->options.request_id;
        assert_string_equal(put(f, FIRST), "timeout");
    }
    f->rig.filter = NULL;
    RUN_UNTIL(f, all_in(f, EPOCH_STABLE))
    f->options.request_id = first;
    set_retry(f);
    assert_string_equal(put(f, SECOND), "unknown");
}

static bool drop_offers_to_b(void *context, unsigned, unsigned to, const struct message *message)
{
    const bool dropped =
        to == B && message->kind == MESSAGE_EXCHANGE && message->payload.data[0] == EXCHANGE_OFFER;

    *(unsigned *)context += dropped;
    return !dropped;
}

static void test_several_offers_are_under_way_and_lost_ones_are_repeated(void **state)
{
    enum { KEYS = 200 };
    struct fixture *f = formed(state);
    static unsigned offers;

    for (unsigned i = 0; i < KEYS; i++) {
        (void)snprintf(key, sizeof(key), "%u", i);
        assert_string_equal(put(f, A), "");
    }
    f->rig.filter = drop_offers_to_b;
    f->rig.filter_context = &offers;
    drain(f, OLD);
    RUN_UNTIL(f, offers > 0)
    node_rig_run(&f->rig, 100);
    assert_int_equal(offers, HANDOVER_PORTIONS_NEAR);
    f->rig.filter = NULL;
    node_rig_kill(&f->rig, B);
    node_rig_start(&f->rig, B);
    assert_moved(f, KEYS);
    assert_int_equal(node_of(f, OLD)->env.counters.handover_records, 0);
}

static void test_a_record_that_changed_after_the_switch_is_sent_to_one_owner(void **state)
{
    struct fixture *f = formed(state);
    unsigned applies;

    assert_string_equal(put(f, A), "");
    drain(f, OLD);
    RUN_UNTIL(f, all_in(f, EPOCH_STABLE))
    assert_string_equal(put(f, A), "");
    applies = f->rig.frames[MESSAGE_APPLY];
    assert_moved(f, 1);
    assert_int_equal(f->rig.frames[MESSAGE_APPLY] - applies, 1);
}

static void test_the_planned_time_follows_the_budget(void **state)
{
    static const uint8_t value[128 << 10];
    const struct rpc_options plan = {.set = RPC_OPTION_PLAN, .plan = true};
    CLEANUP(buffer_fini) struct buffer names = {0};
    struct fixture *f = formed(state);
    uint32_t request;

    for (unsigned i = 0; i < 48; i++) {
        (void)snprintf(key, sizeof(key), "%u", i);
        (void)node_rig_put(&f->rig, A, key, bytes_of(value, sizeof(value)), NULL);
    }
    node_rig_run(&f->rig, 1000);
    pack_array(&names, 1);
    pack_str(&names, node_of(f, OLD)->env.config.name);
    request = node_rig_command(&f->rig, A, RPC_REMOVE, buffer_bytes(&names), &plan);
    assert_int_equal(node_rig_number(&f->rig, request, "seconds", NULL), 1);
    node_of(f, A)->env.budget.bytes_per_s = 1 << 20;
    request = node_rig_command(&f->rig, A, RPC_REMOVE, buffer_bytes(&names), &plan);
    assert_in_range(node_rig_number(&f->rig, request, "seconds", NULL), 2, 3);
}

static void test_a_write_must_hold_in_the_old_and_the_new_owners(void **state)
{
    struct fixture *f = formed(state);

    f->rig.no_exchange = true;
    f->options.set = RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = 200;
    drain(f, OLD);
    RUN_UNTIL(f, all_in(f, EPOCH_COPYING))
    starve(f, 1 << B | 1 << NEW);
    assert_string_equal(put(f, A), "timeout");
    starve(f, 1 << B | 1 << OLD);
    assert_string_equal(put(f, A), "timeout");
    starve(f, 1 << B);
    assert_string_equal(put(f, A), "");
    starve(f, 1 << OLD | 1 << NEW);
    assert_string_equal(put(f, A), "");
    node_rig_run(&f->rig, 2000);
    assert_true(all_in(f, EPOCH_COPYING)); /* the new owners have not compared */
}

static void test_an_old_owner_stands_in_for_a_new_one_that_is_down(void **state)
{
    struct fixture *f = formed(state);

    f->rig.no_exchange = true;
    drain(f, OLD);
    RUN_UNTIL(f, all_in(f, EPOCH_COPYING))
    node_rig_kill(&f->rig, NEW);
    f->options.set = RPC_OPTION_W;
    f->options.w = f->options.pw = 3;
    assert_string_equal(put(f, A), "");
    f->options.set = RPC_OPTION_W | RPC_OPTION_PW;
    assert_string_equal(put(f, A), "unavailable");
    f->options.set = RPC_OPTION_W | RPC_OPTION_SLOPPY;
    f->options.sloppy = false;
    assert_string_equal(put(f, A), "unavailable");
}

static void test_copying_counts_only_after_older_requests_have_ended(void **state)
{
    struct fixture *f = formed(state);
    uint32_t slow;

    starve(f, 1 << B | 1 << OLD | 1 << NEW);
    f->options.set = RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = 3000;
    slow = node_rig_put(&f->rig, A, key, text("v"), &f->options);
    drain(f, OLD);
    node_rig_run(&f->rig, 2000);
    assert_string_equal(code(f, slow), "no answer");
    assert_true(all_in(f, EPOCH_COPYING));
    assert_false(node_of(f, NEW)->cluster.all_announced);
    f->rig.no_exchange = true;
    RUN_UNTIL(f, node_of(f, NEW)->cluster.all_announced)
    node_rig_run(&f->rig, 500);
    assert_false(repair_copied(node_of(f, NEW)->replica.votes.repair));
}

static void test_a_former_owner_keeps_a_record_until_all_owners_have_it(void **state)
{
    struct fixture *f = formed(state);

    drain(f, OLD);
    RUN_UNTIL(f, epoch_of(f, OLD)->stage == EPOCH_STABLE && epoch_of(f, OLD)->changed > 1)
    assert_int_equal(apply(f, A, OLD, (epoch_of(f, OLD)->number - 1) << 1 | 1, 0), MESSAGE_DONE);
    starve(f, 1 << NEW);
    node_rig_run(&f->rig, 2000);
    assert_int_equal(root_of(f, OLD).count, 1);
    assert_int_equal(root_of(f, A).count, 1);
    node_rig_kill(&f->rig, NEW);
    node_rig_run(&f->rig, 1000);
    assert_int_equal(root_of(f, OLD).count, 1);
    starve(f, 0);
    node_rig_start(&f->rig, NEW);
    assert_moved(f, 1);
}

static void test_a_former_owner_pauses_while_a_record_is_unconfirmed(void **state)
{
    struct fixture *f = formed(state);
    struct replica *replica = &node_of(f, OLD)->replica;
    struct entry *entry;
    uint64_t reads;

    drain(f, OLD);
    RUN_UNTIL(f, epoch_of(f, OLD)->stage == EPOCH_STABLE && epoch_of(f, OLD)->changed > 1)
    assert_int_equal(apply(f, A, OLD, (epoch_of(f, OLD)->number - 1) << 1 | 1, 0), MESSAGE_DONE);
    entry = store_index_next(&replica->store->index, &(struct index_cursor){0});
    assert_non_null(entry);
    entry->flags |= ENTRY_UNCONFIRMED;
    reads = replica->next_tag;
    node_rig_run(&f->rig, 2000);
    assert_in_range(replica->next_tag - reads, 1, 5);
    entry->flags ^= ENTRY_UNCONFIRMED;
    assert_moved(f, 1);
}

static void test_a_hint_for_a_former_owner_goes_to_all_owners(void **state)
{
    struct fixture *f = formed(state);

    starve(f, 1 << OLD);
    assert_int_equal(apply(f, A, NEW, 0, node_rig_id(OLD)), MESSAGE_DONE);
    drain(f, OLD);
    RUN_UNTIL(f, all_in(f, EPOCH_STABLE))
    f->rig.no_exchange = true;
    RUN_UNTIL(f, node_hint_count(node_of(f, NEW)) == 0)
    assert_moved(f, 1); /* its keeper is one of them */
}

/* B shows only its record, so nobody can tell what the hint holds. */
static void test_a_search_for_a_context_waits_for_a_hint_beside_a_record(void **state)
{
    struct fixture *f = formed(state);
    uint32_t request;

    assert_string_equal(put(f, A), "");
    assert_int_equal(apply(f, A, B, 0, node_rig_id(OLD)), MESSAGE_DONE);
    request = get_with_purged_context(f, A);
    assert_string_equal(code(f, request), "no answer");
    RUN_UNTIL(f, node_rig_code(&f->rig, request))
    assert_int_equal(node_rig_values(&f->rig, request), 1);
    assert_int_equal(node_hint_count(node_of(f, B)), 0);
}

static void test_a_request_of_an_old_epoch_is_refused(void **state)
{
    struct fixture *f = formed(state);
    uint64_t number;

    drain(f, OLD);
    RUN_UNTIL(f, epoch_of(f, B)->stage == EPOCH_SWITCHING)
    number = epoch_of(f, B)->number;
    assert_int_equal(apply(f, A, B, (number - 2) << 1, 0), MESSAGE_STALE);
    assert_int_equal(root_of(f, B).count, 0);
    assert_int_equal(apply(f, A, B, (number - 1) << 1 | 1, 0), MESSAGE_DONE);
}

static void test_a_request_waits_for_its_epoch_only_if_owners_change(void **state)
{
    struct fixture *f = formed(state);

    assert_int_equal(apply(f, A, B, 2 << 1, 0), MESSAGE_DONE);
    assert_int_equal(apply(f, A, NEW, 2 << 1 | 1, 0), -1);
    RUN_UNTIL(f, f->rig.last[MESSAGE_APPLIED].id == 7)
    assert_int_equal(f->rig.last[MESSAGE_APPLIED].outcome, MESSAGE_STALE); /* it never came */
    f->rig.no_exchange = true;
    assert_int_equal(apply(f, A, NEW, 2 << 1 | 1, 0), -1);
    drain(f, OLD);
    RUN_UNTIL(f, root_of(f, NEW).count == 1)
}

static void test_a_request_of_a_far_peer_waits_longer_for_its_epoch(void **state)
{
    struct fixture *f = formed(state);
    const uint64_t sent_ms = f->rig.now_ms;

    peer_of(&node_of(f, NEW)->peers, node_rig_id(A))->round_trip =
        (struct round_trip){.ms = 150, .samples = ROUND_TRIP_SAMPLES_MIN};
    assert_int_equal(apply(f, A, NEW, 2 << 1 | 1, 0), -1);
    RUN_UNTIL(f, f->rig.last[MESSAGE_APPLIED].id == 7)
    assert_in_range(f->rig.now_ms - sent_ms, 500 + 4 * 150, 1300);
}

static void test_a_node_that_is_being_removed_counts_for_nothing(void **state)
{
    struct fixture *f = formed(state);
    CLEANUP(buffer_fini) struct buffer names = {0};
    const struct rpc_options lost = {
        .set = RPC_OPTION_LOST | RPC_OPTION_FORCE, .lost = true, .force = true};
    uint32_t request;

    set_quorum(f, RPC_OPTION_PW, 2);
    f->rig.machines[B].frozen = true; /* so the epoch does not end */
    f->rig.machines[OLD].writes_stall = true;
    request = node_rig_put(&f->rig, A, key, text("v"), &f->options);
    pack_array(&names, 1);
    pack_str(&names, node_of(f, OLD)->env.config.name);
    assert_string_equal(
        code(f, node_rig_command(&f->rig, A, RPC_REMOVE, buffer_bytes(&names), &lost)), "");
    f->rig.machines[OLD].writes_stall = false;
    node_rig_release(&f->rig);
    assert_string_equal(code(f, request), "no answer");
    assert_int_equal(apply(f, OLD, A, 0, 0), MESSAGE_STALE);
    assert_string_not_equal(put(f, A), "");
}

static void test_a_leaving_node_completes_its_requests_and_refuses_new_ones(void **state)
{
    CLEANUP(buffer_fini) struct buffer names = {0};
    struct fixture *f = formed(state);
    uint32_t request;

    assert_string_equal(put(f, A), "");
    pack_array(&names, 1);
    pack_str(&names, node_of(f, OLD)->env.config.name);
    (void)node_rig_command(&f->rig, A, RPC_REMOVE, buffer_bytes(&names), NULL);
    RUN_UNTIL(f, all_in(f, EPOCH_STABLE))
    for (unsigned i = A; i <= NEW; i++)
        f->rig.machines[i].reads_stall = true;
    request = node_rig_get(&f->rig, OLD, key, NULL);
    RUN_UNTIL(f, node_of(f, OLD)->requests.leaving)
    assert_string_equal(put(f, OLD), "not_ready");
    node_rig_run(&f->rig, 200);
    for (unsigned i = A; i <= NEW; i++)
        f->rig.machines[i].reads_stall = false;
    node_rig_release(&f->rig);
    assert_int_equal(node_rig_values(&f->rig, request), 1);
    RUN_UNTIL(f, node_of(f, OLD)->cluster.is_out)
}

static void test_a_removed_node_says_so_and_is_not_dialled(void **state)
{
    CLEANUP(buffer_fini) struct buffer names = {0};
    struct fixture *f = formed(state);

    pack_array(&names, 1);
    pack_str(&names, node_of(f, OLD)->env.config.name);
    (void)node_rig_command(&f->rig, A, RPC_REMOVE, buffer_bytes(&names), NULL);
    RUN_UNTIL(f, node_of(f, OLD)->cluster.is_out)
    node_rig_run(&f->rig, 1000);
    node_rig_kill(&f->rig, OLD);
    node_rig_start(&f->rig, OLD);
    node_rig_run(&f->rig, 3000);
    assert_string_equal(observe_state(node_of(f, OLD)), "removed");
    assert_int_equal(f->rig.frames[MESSAGE_REFUSED], 0);
}

/* Otherwise the comparison would count, and reads would switch to a copy that is unreadable. */
static void test_a_new_owner_replaces_a_damaged_record_while_an_owner_is_away(void **state)
{
    struct fixture *f = formed(state);
    struct store_status status;

    f->rig.no_exchange = true;
    drain(f, OLD);
    RUN_UNTIL(f, all_in(f, EPOCH_COPYING) && node_of(f, NEW)->cluster.all_announced)
    assert_string_equal(code(f, node_rig_put(&f->rig, A, key, text("fragile"), NULL)), "");
    node_rig_run(&f->rig, 200);
    node_rig_kill(&f->rig, B);
    damage(f, NEW, "fragile");
    (void)apply(f, A, NEW, epoch_of(f, NEW)->number << 1 | 1, 0); /* finds the damage */
    store_status(node_of(f, NEW)->replica.store, &status);
    assert_int_equal(status.unreadable, 1);
    f->rig.no_exchange = false;
    RUN_UNTIL(f, root_of(f, NEW).hash == root_of(f, A).hash)
}

static void test_a_hint_without_room_for_its_owner_is_refused(void **state)
{
    struct fixture *f = formed(state);
    struct replica *replica = &node_of(f, NEW)->replica;
    CLEANUP(buffer_fini) struct buffer empty = {0};
    struct store_record hint = {.target_count = STORE_TARGETS_MAX};
    struct key_preflist preflist;

    cluster_preflist(replica->cluster, epoch_of(f, NEW), text("b"), text(key), &preflist);
    hint.key = replica_key(&preflist, text("b"), text(key));
    object_encode(&(struct object){0}, &empty);
    hint.object = buffer_bytes(&empty);
    for (unsigned i = 0; i < STORE_TARGETS_MAX; i++)
        hint.targets[i] = node_rig_id(OLD + i); /* as if the others were former owners */
    assert_int_equal(replica_write(replica, &hint), 0);
    starve(f, 1 << OLD);
    assert_int_equal(apply(f, A, NEW, 0, node_rig_id(B)), MESSAGE_OVERLOADED);
    assert_int_equal(apply(f, A, NEW, 0, node_rig_id(OLD)), MESSAGE_DONE);
}

static void test_a_late_retry_from_before_a_move_is_not_applied(void **state)
{
    struct fixture *f = formed(state);

    drain(f, OLD);
    assert_moved(f, 0); /* enough epochs have passed for a purge */
    name_request(f, 1);
    set_retry(f);
    request_id_stamp(&f->options.request_id, node_rig_wall_ms(&f->rig) - 61000);
    assert_string_equal(put(f, A), "unknown");
    request_id_stamp(&f->options.request_id, node_rig_wall_ms(&f->rig) - 59000);
    assert_string_equal(put(f, A), "");
}

/* Otherwise, as an owner once more, it would take a retry that it lacks for a replaced one. */
static void test_a_former_owner_forgets_the_ids_of_what_it_handed_over(void **state)
{
    struct fixture *f = formed(state);
    struct recent *leaving = node_of(f, OLD)->replica.recent;
    struct recent *staying = node_of(f, B)->replica.recent;
    const struct recent_put taken = {.id.bytes = {1}};
    struct key_preflist preflist;

    cluster_preflist(&node_of(f, A)->cluster, epoch_of(f, A), text("b"), text(key), &preflist);
    assert_string_equal(put(f, A), "");
    recent_add(leaving, preflist.position, &taken, f->rig.now_ms);
    recent_add(staying, preflist.position, &taken, f->rig.now_ms);
    drain(f, OLD);
    assert_moved(f, 1);
    assert_true(recent_has(staying, preflist.position, &taken.id));
    assert_false(recent_has(leaving, preflist.position, &taken.id));
    recent_add(leaving, preflist.position, &taken, f->rig.now_ms);
    assert_true(recent_has(leaving, preflist.position, &taken.id));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_each_record_moves_once),
        TEST(test_only_a_new_owner_cannot_speak_for_an_id_from_before_the_move),
        TEST(test_a_replaced_put_is_not_repeated_after_all_its_owners_have_left),
        TEST(test_several_offers_are_under_way_and_lost_ones_are_repeated),
        TEST(test_a_record_that_changed_after_the_switch_is_sent_to_one_owner),
        TEST(test_a_late_retry_from_before_a_move_is_not_applied),
        TEST(test_a_former_owner_forgets_the_ids_of_what_it_handed_over),
        TEST(test_a_write_must_hold_in_the_old_and_the_new_owners),
        TEST(test_an_old_owner_stands_in_for_a_new_one_that_is_down),
        TEST(test_copying_counts_only_after_older_requests_have_ended),
        TEST(test_a_former_owner_keeps_a_record_until_all_owners_have_it),
        TEST(test_a_former_owner_pauses_while_a_record_is_unconfirmed),
        TEST(test_a_hint_for_a_former_owner_goes_to_all_owners),
        TEST(test_a_hint_without_room_for_its_owner_is_refused),
        TEST(test_a_search_for_a_context_waits_for_a_hint_beside_a_record),
        TEST(test_a_request_of_an_old_epoch_is_refused),
        TEST(test_a_request_waits_for_its_epoch_only_if_owners_change),
        TEST(test_a_request_of_a_far_peer_waits_longer_for_its_epoch),
        TEST(test_a_node_that_is_being_removed_counts_for_nothing),
        TEST(test_a_leaving_node_completes_its_requests_and_refuses_new_ones),
        TEST(test_a_removed_node_says_so_and_is_not_dialled),
        TEST(test_a_new_owner_replaces_a_damaged_record_while_an_owner_is_away),
        TEST(test_the_planned_time_follows_the_budget),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
