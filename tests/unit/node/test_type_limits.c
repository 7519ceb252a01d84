/* SPDX-License-Identifier: Apache-2.0
 *
 * Maps at their limits, busy maps, keys that expire as a whole, and outdated coordinators. */
#include "node/machine.h"
#include "node/store/private.h"
#include "tests/unit/support/node_fixture.h"

#include <stdio.h>

enum { EPOCH_MS = 1000, ITEMS_MAX = 8, REMOVED_MAX = 4 * ITEMS_MAX, NONE = -1 };

static void configure(struct node_config *config)
{
    config->epoch_ms = config->purge_delay_ms = EPOCH_MS;
    config->seed = config->run; /* members tell a restart by a number that is drawn from it */
    config->type_items_max = config->siblings_max = ITEMS_MAX;
    config->context_bytes_max = 200;
}

static struct fixture *begin(void **state)
{
    struct fixture *f = *state;

    node_rig_init(&f->rig, 3, 3);
    f->rig.configure = configure;
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 2000);
    return f;
}

static uint32_t end_turn(struct fixture *f, unsigned machine, uint32_t request)
{
    node_rig_feed(&f->rig, machine, &(struct event){.kind = EVENT_TICK});
    node_rig_run(&f->rig, 20);
    return request;
}

static void pack_name(struct buffer *buffer, int field)
{
    char name[16];

    (void)snprintf(name, sizeof(name), "%d", field);
    pack_str(buffer, name);
}

/* Adds 1 to one counter of the map, and removes another. */
static uint32_t change(struct fixture *f, unsigned machine, int added, int removed)
{
    CLEANUP(buffer_fini) struct buffer parts = {0};
    CLEANUP(buffer_fini) struct buffer bytes = {0};

    pack_map(&parts, 2);
    pack_entry_map(&parts, "add", 1);
    pack_name(&parts, added);
    pack_int(&parts, 1);
    pack_entry_array(&parts, "remove", removed != NONE);
    if (removed != NONE)
        pack_name(&parts, removed);
    rpc_request_encode(&(struct rpc_request){.id = ++f->rig.requests,
                                             .method = RPC_CHANGE,
                                             .change.type = DATA_MAP,
                                             .bucket = text("b"),
                                             .key = text("k"),
                                             .value = buffer_bytes(&parts),
                                             .options = f->options},
                       &bytes);
    node_rig_step(&f->rig, machine,
                  &(struct event){.kind = EVENT_CLIENT_BYTES,
                                  .from = NODE_RIG_CLIENT,
                                  .bytes = buffer_bytes(&bytes)});
    return end_turn(f, machine, f->rig.requests);
}

/* The number of fields after an increment. */
static int64_t add(struct fixture *f, unsigned machine, int field)
{
    const uint32_t request = change(f, machine, field, NONE);

    assert_string_equal(code(f, request), "");
    return node_rig_number(&f->rig, request, "size", NULL);
}

static struct replica *replica(struct fixture *f, unsigned machine)
{
    return &f->rig.machines[machine].node->replica;
}

static size_t stored_size(struct fixture *f, unsigned machine)
{
    const struct cluster *cluster = replica(f, machine)->cluster;
    struct key_preflist preflist;
    struct store_key key;

    cluster_preflist(cluster, cluster->epoch, text("b"), text("k"), &preflist);
    key = replica_key(&preflist, text("b"), text("k"));
    return store_size(replica(f, machine)->store, &key);
}

static uint32_t delete_what_was_read(struct fixture *f, uint32_t read)
{
    struct rpc_options options;

    rpc_options_default(&options);
    options.set = RPC_OPTION_CONTEXT;
    options.context = node_rig_context(&f->rig, read);
    assert_non_null(options.context.data);
    return end_turn(f, 1, node_rig_delete(&f->rig, 1, "k", &options));
}

static uint32_t get(struct fixture *f)
{
    return end_turn(f, 0, node_rig_get(&f->rig, 0, "k", NULL));
}

static void test_an_abridged_context_deletes_all_or_fails(void **state)
{
    struct fixture *f = begin(state);
    uint32_t read;

    for (int field = 0; field < ITEMS_MAX; field++)
        (void)add(f, 0, field);
    read = get(f);
    assert_in_range(node_rig_context(&f->rig, read).size, 1, 200);
    (void)add(f, 0, 0);
    assert_string_equal(code(f, delete_what_was_read(f, read)), "context_expired");
    assert_int_equal(add(f, 1, 0), ITEMS_MAX);
    read = get(f);
    assert_int_equal(node_rig_number(&f->rig, delete_what_was_read(f, read), "siblings", NULL), 0);
    assert_string_equal(code(f, delete_what_was_read(f, read)), "");
}

static void test_expired_values_and_counters_leave_room_at_once(void **state)
{
    struct fixture *f = begin(state);

    f->options.set |= RPC_OPTION_TTL_MS;
    f->options.ttl_ms = 10;
    for (int i = 0; i < 3 * ITEMS_MAX; i++) {
        assert_int_equal(add(f, 0, i), 1);
        assert_string_equal(
            code(f, end_turn(f, 0, node_rig_put(&f->rig, 0, "plain", text("v"), &f->options))), "");
    }
    assert_in_range(stored_size(f, 0), 1, 100 * ITEMS_MAX);
}

static void test_a_busy_map_is_bounded_while_a_member_is_away_and_sheds_afterwards(void **state)
{
    struct fixture *f = begin(state);
    int field = 0;

    node_rig_kill(&f->rig, 2);
    for (; field <= REMOVED_MAX; field++)
        assert_string_equal(code(f, change(f, 0, field, field - 1)), "");
    node_rig_run(&f->rig, 10 * EPOCH_MS);
    assert_string_equal(code(f, change(f, 0, field, NONE)), "too_large");
    node_rig_start(&f->rig, 2);
    for (unsigned i = 0; i < 300 && stored_size(f, 2) - 1 > 500; i++) {
        assert_int_equal(add(f, 0, field - 1), 1);
        node_rig_run(&f->rig, EPOCH_MS / 4);
    }
    assert_in_range(stored_size(f, 2), 1, 500);
    assert_int_equal(replica(f, 0)->env->counters.stripped, 0);
}

/* The last owner gets no write, fetches none, and its horizon stands still. */
static bool keeps_last_behind(void *, unsigned from, unsigned to, const struct message *message)
{
    if (from == 2)
        return message->kind != MESSAGE_PURGE && message->kind != MESSAGE_EXCHANGE;
    return to != 2 || message->kind != MESSAGE_APPLY;
}

/* The object's values are gone with the request, but its flags are still there. */
static unsigned removed_in_last_write(struct fixture *f, unsigned machine)
{
    const struct object *object = &f->rig.machines[machine].node->requests.changed;
    unsigned count = 0;

    for (unsigned i = 0; i < object->version_count; i++)
        count += (object->versions[i].flags & VERSION_DELETED) != 0;
    return count;
}

static void test_a_counter_is_not_shed_while_an_owner_lacks_its_reset(void **state)
{
    struct fixture *f = begin(state);

    for (int field = 0; field < 3; field++)
        (void)add(f, 0, field);
    f->rig.filter = keeps_last_behind;
    f->options.set |= RPC_OPTION_TIMEOUT_MS; /* an epoch waits for the writes under way */
    f->options.timeout_ms = 100;
    (void)change(f, 0, 0, 1);
    (void)change(f, 0, 0, 2);
    for (unsigned i = 0; i < 200 && replica(f, 0)->horizon.epoch < 10; i++) {
        (void)add(f, 0, 0);
        node_rig_run(&f->rig, EPOCH_MS / 2);
    }
    assert_true(replica(f, 0)->horizon.epoch >= 10);
    assert_int_equal(add(f, 0, 0), 1);
    assert_int_equal(removed_in_last_write(f, 0), 2);
}

static void test_a_key_expires_after_its_last_change(void **state)
{
    struct fixture *f = begin(state);

    f->options.set |= RPC_OPTION_KEY_TTL_MS;
    f->options.key_ttl_ms = 1000;
    (void)add(f, 0, 0);
    assert_true(replica(f, 1)->files.features & feature_bit(FEATURE_KEY_TTL));
    rpc_options_default(&f->options);
    for (int field = 1; field < 4; field++) {
        node_rig_run(&f->rig, 700);
        assert_int_equal(add(f, (unsigned)field % 3, field), field + 1);
    }
    node_rig_run(&f->rig, 1000);
    assert_int_equal(add(f, 0, 0), 1);
    node_rig_run(&f->rig, 1000);
    assert_int_equal(add(f, 0, 1), 2); /* the new key has no lifetime */

    f->options.set |= RPC_OPTION_KEY_TTL_MS;
    f->options.key_ttl_ms = 1000;
    (void)add(f, 0, 0);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 30 * EPOCH_MS);
    assert_int_equal(replica(f, 0)->store->candidates.expired.count, 0); /* nothing to reclaim */
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 30 * EPOCH_MS);
    assert_int_equal(stored_size(f, 0) + stored_size(f, 1) + stored_size(f, 2), 0);
}

static void test_an_owner_that_missed_the_renewal_keeps_the_items(void **state)
{
    struct fixture *f = begin(state);

    f->options.set |= RPC_OPTION_KEY_TTL_MS;
    f->options.key_ttl_ms = 1000;
    (void)add(f, 0, 0);
    f->rig.filter = keeps_last_behind;
    node_rig_run(&f->rig, 700);
    (void)add(f, 0, 1);
    node_rig_run(&f->rig, 700);
    assert_int_equal(add(f, 2, 2), 3);
}

static bool loses_reads(void *, unsigned, unsigned, const struct message *message)
{
    return message->kind != MESSAGE_READ;
}

static void test_a_lone_owner_that_missed_the_renewal_drops_nothing(void **state)
{
    struct fixture *f = begin(state);
    uint32_t request;

    f->options.set |= RPC_OPTION_KEY_TTL_MS;
    f->options.key_ttl_ms = 2000;
    (void)add(f, 0, 0);
    f->rig.no_exchange = true;
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 1800);
    f->options.key_ttl_ms = 600000;
    (void)add(f, 0, 1);
    node_rig_kill(&f->rig, 0);
    node_rig_kill(&f->rig, 1);
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 3000);
    f->options.set |= RPC_OPTION_R | RPC_OPTION_W | RPC_OPTION_PW;
    f->options.r = f->options.w = 1;
    f->options.pw = 0;
    request = change(f, 2, 2, NONE);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, request), "incomplete");
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 3000);
    assert_int_equal(add(f, 2, 2), 3);
}

static void test_an_outdated_coordinator_reads_before_it_counts(void **state)
{
    struct fixture *f = begin(state);
    uint32_t request;

    f->rig.no_exchange = true;
    node_rig_kill(&f->rig, 2);
    (void)add(f, 0, 0);
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 500);
    assert_int_equal(add(f, 2, 1), 2);

    votes_note(replica(f, 2), (struct repair_event){.kind = REPAIR_LOST_ALL});
    replica(f, 2)->votes.catching_up = true;
    f->rig.filter = loses_reads;
    request = change(f, 2, 2, NONE);
    node_rig_run(&f->rig, TIMEOUT_MS_DEFAULT);
    assert_string_equal(code(f, request), "unavailable");
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_an_abridged_context_deletes_all_or_fails),
        TEST(test_expired_values_and_counters_leave_room_at_once),
        TEST(test_a_busy_map_is_bounded_while_a_member_is_away_and_sheds_afterwards),
        TEST(test_a_counter_is_not_shed_while_an_owner_lacks_its_reset),
        TEST(test_a_key_expires_after_its_last_change),
        TEST(test_an_owner_that_missed_the_renewal_keeps_the_items),
        TEST(test_a_lone_owner_that_missed_the_renewal_drops_nothing),
        TEST(test_an_outdated_coordinator_reads_before_it_counts),
    };

    return hash_start() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
