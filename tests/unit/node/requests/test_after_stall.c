/* SPDX-License-Identifier: Apache-2.0
 *
 * A node that has stalled asks the others for the time. Requests wait for that in their order. */
#include "tests/unit/node/regions/region_fixture.h"

enum { PUTS = 20 };

static uint32_t put_last_write(struct fixture *f, const char *key)
{
    rpc_options_default(&f->options);
    f->options.set = RPC_OPTION_LWW;
    f->options.lww = true;
    return node_rig_put(&f->rig, 0, key, bytes_of_string("value"), &f->options);
}

static void freeze_peers(struct fixture *f, bool frozen)
{
    f->rig.machines[1].frozen = f->rig.machines[2].frozen = frozen;
    node_rig_release(&f->rig);
}

/* The last put arrives when the time is known again, but before the others' timers have fired. */
static void test_writes_that_wait_for_the_time_keep_their_order(void **state)
{
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t puts[PUTS];

    node_rig_init(&f->rig, 3, 3);
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 3000);
    node_rig_key(&f->rig, (const unsigned[]){0, 1, 2}, 3, 0, key);
    f->rig.machines[0].frozen = true;
    node_rig_run(&f->rig, 1200);
    freeze_peers(f, true);
    f->rig.machines[0].frozen = false;
    node_rig_release(&f->rig);
    for (unsigned i = 0; i < PUTS - 1; i++)
        puts[i] = put_last_write(f, key);
    node_rig_run(&f->rig, 25);
    freeze_peers(f, false);
    assert_null(node_rig_code(&f->rig, puts[0]));
    puts[PUTS - 1] = put_last_write(f, key);
    node_rig_run(&f->rig, 100);
    for (unsigned i = 1; i < PUTS; i++) {
        assert_true(node_rig_number(&f->rig, puts[i], "timestamp_us", NULL) >
                    node_rig_number(&f->rig, puts[i - 1], "timestamp_us", NULL));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_writes_that_wait_for_the_time_keep_their_order, setup,
                                        teardown),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
