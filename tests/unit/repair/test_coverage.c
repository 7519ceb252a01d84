/* SPDX-License-Identifier: Apache-2.0
 *
 * When a partition is untrusted, and when that ends. */
#include "repair/coverage.h"
#include "tests/unit/proto/object_steps.h"

enum { OWNERS = 3, PARTITIONS = 64 };

static const struct merkle_owner self = {0, 0, 1};

static struct layout *layout_with(uint32_t own_weight)
{
    const struct layout_member members[OWNERS] = {{.id = 1, .weight = own_weight, .name = "a"},
                                                  {.id = 2, .weight = 1, .name = "b"},
                                                  {.id = 3, .weight = 1, .name = "c"}};
    const struct layout_parameters parameters = {.n_max = OWNERS, .partitions = PARTITIONS};
    struct layout *layout;

    assert_int_equal(layout_new(&parameters, 1, members, OWNERS, &layout), 0);
    return layout;
}

static void compare(struct coverage *coverage, unsigned member)
{
    coverage_begin(coverage, coverage->far[member]);
    coverage_end(coverage, (struct merkle_owner){member, 0, 1}, (struct merkle_range){0}, 1);
}

static void test_a_doubt_ends_with_new_comparisons_with_all_owners(void **)
{
    struct layout *layout = layout_with(1);
    struct coverage coverage;

    coverage_init(&coverage, layout, self);
    compare(&coverage, 2);
    coverage_distrust(&coverage, 0);
    compare(&coverage, 1);
    assert_int_equal(coverage.untrusted, 1);
    assert_int_equal(coverage.recovering, 0);
    compare(&coverage, 2);
    assert_int_equal(coverage.untrusted, 0);
    coverage_fini(&coverage);
    layout_free(layout);
}

/* A restored node learns that the switch was agreed on while it is still copying. */
static void test_a_partition_that_was_not_copied_before_the_switch_is_doubted(void **)
{
    struct layout *from = layout_with(0), *to = layout_with(1);
    struct coverage copying, switching, stable;

    coverage_init(&copying, to, self);
    coverage_expect(&copying, from);
    assert_int_equal(copying.untrusted, 0);
    coverage_init(&switching, to, self);
    coverage_inherit(&switching, &copying, false);
    assert_int_equal(switching.untrusted, PARTITIONS);
    coverage_init(&stable, to, self);
    coverage_inherit(&stable, &switching, false);
    assert_int_equal(stable.untrusted, PARTITIONS);
    coverage_fini(&copying);
    coverage_fini(&switching);
    coverage_fini(&stable);
    layout_free(from);
    layout_free(to);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_doubt_ends_with_new_comparisons_with_all_owners),
        cmocka_unit_test(test_a_partition_that_was_not_copied_before_the_switch_is_doubted),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
