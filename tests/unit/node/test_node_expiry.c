/* SPDX-License-Identifier: Apache-2.0
 *
 * What a node does with one record whose value has expired. */
#include "tests/unit/node/machine_fixture.h"

static const struct dot dot = {{1, 1}, 1};

static struct store_key key_of(struct fixture *f)
{
    const struct cluster *cluster = &node_of(f, 0)->cluster;
    struct key_preflist preflist;

    cluster_preflist(cluster, cluster->epoch, text("b"), text("k"), &preflist);
    return replica_key(&preflist, text("b"), text("k"));
}

static void make_last_write(struct object *object)
{
    const struct version version = {.dot = dot,
                                    .request_id = {{1, 2, 3, 4, 5, 6, 7}},
                                    .flags = VERSION_LWW,
                                    .stamp = 1,
                                    .expires_ms = 1,
                                    .value = text("expired")};

    assert_true(object_put(object, NULL, &version));
}

/* Whether node 0 writes anything when it has `local`, and a peer sends `incoming`. */
static bool merge_changes(struct fixture *f, const struct object *local,
                          const struct object *incoming)
{
    CLEANUP(buffer_fini) struct buffer local_bytes = {0}, incoming_bytes = {0};
    struct store_record found = {.key = key_of(f)};
    struct replica_merge merge = {.key = &found.key};

    object_encode(local, &local_bytes);
    object_encode(incoming, &incoming_bytes);
    found.object = buffer_bytes(&local_bytes);
    merge.object = buffer_bytes(&incoming_bytes);
    assert_int_equal(replica_merge(&node_of(f, 0)->replica, &merge, &found), 0);
    return merge.changed;
}

static void test_a_merge_supersedes_the_value_that_an_older_node_kept(void **state)
{
    struct fixture *f = *state;
    CLEANUP(object_fini) struct object whole = {0}, emptied = {0};

    form(f, 1, 1);
    make_last_write(&whole);
    make_last_write(&emptied);
    assert_true(object_reclaim(&emptied, 1));
    assert_false(merge_changes(f, &emptied, &whole));
    object_bury(&whole, &emptied.dead[0]);
    assert_true(merge_changes(f, &emptied, &whole));
    assert_int_equal(node_of(f, 0)->replica.local.dead_count, 2);
    assert_int_equal(object_value_bytes(&node_of(f, 0)->replica.local), 0);
}

static void test_a_record_that_was_erased_during_its_read_is_not_written_again(void **state)
{
    struct fixture *f = *state;
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    struct store_record found;

    form(f, 1, 1);
    make_last_write(&object);
    object_encode(&object, &bytes);
    found = (struct store_record){.key = key_of(f), .object = buffer_bytes(&bytes)};
    assert_int_equal(replica_reclaim(&node_of(f, 0)->replica, &found, 1), STORE_E_ABSENT);
    assert_int_equal(root_of(f, 0).count, 0);
    assert_int_equal(replica_write(&node_of(f, 0)->replica, &found), 0);
    assert_int_equal(replica_reclaim(&node_of(f, 0)->replica, &found, 1), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_merge_supersedes_the_value_that_an_older_node_kept),
        TEST(test_a_record_that_was_erased_during_its_read_is_not_written_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
