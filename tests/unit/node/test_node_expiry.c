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
        TEST(test_a_record_that_was_erased_during_its_read_is_not_written_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
