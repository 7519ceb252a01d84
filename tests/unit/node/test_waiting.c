/* SPDX-License-Identifier: Apache-2.0
 *
 * A get that waits for a change is not held up by the others for long. */
#include "tests/unit/support/node_fixture.h"

static uint32_t wait_for(struct fixture *f, const char *key)
{
    f->options.set |= RPC_OPTION_WAIT_MS;
    return node_rig_get(&f->rig, 0, key, &f->options);
}

static void test_slow_reads_do_not_block_other_keys(void **state)
{
    struct fixture *f = *state;
    uint32_t slow = 0, quick;

    form(f, 3, 3);
    f->rig.machines[2].frozen = true;
    set_quorum(f, RPC_OPTION_R, 3);
    for (char key[] = "a"; key[0] <= 'h'; key[0]++)
        slow = wait_for(f, key);
    set_quorum(f, RPC_OPTION_R, 1);
    quick = wait_for(f, "quick");
    node_rig_run(&f->rig, 150);
    assert_string_equal(code(f, slow), "no answer");
    assert_string_equal(code(f, quick), "");
}

static void test_only_much_data_waits_while_answers_pile_up(void **state)
{
    static const uint8_t value[40000];
    struct fixture *f = *state;
    uint32_t large, small;

    form(f, 1, 1);
    (void)node_rig_put(&f->rig, 0, "large", bytes_of(value, sizeof(value)), NULL);
    node_rig_run(&f->rig, 100);
    f->rig.machines[0].answers_pile_up = true;
    large = wait_for(f, "large");
    node_rig_run(&f->rig, 10);
    small = wait_for(f, "absent");
    node_rig_run(&f->rig, 150);
    assert_string_equal(code(f, small), "");
    assert_string_equal(code(f, large), "no answer");
    f->rig.machines[0].answers_pile_up = false;
    node_rig_run(&f->rig, 20);
    assert_string_equal(code(f, large), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_slow_reads_do_not_block_other_keys, setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_much_data_waits_while_answers_pile_up, setup,
                                        teardown),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
