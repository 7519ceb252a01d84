/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/partition.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void test_the_highest_bits_name_the_partition(void **)
{
    const uint64_t position = UINT64_C(0xabcdef0123456789);

    assert_int_equal(partition_bits(256), 8);
    assert_int_equal(partition_mask(256), UINT64_C(0x00ffffffffffffff));
    assert_int_equal(partition_of(position, 256), 0xab);
    assert_int_equal(partition_start(0xab, 256), UINT64_C(0xab00000000000000));
    assert_int_equal(partition_last(position, 256), UINT64_C(0xabffffffffffffff));
}

static void test_the_partitions_cover_the_ring_without_a_gap(void **)
{
    for (unsigned partitions = 1; partitions <= 1U << 16; partitions *= 2) {
        uint64_t next = 0;

        for (unsigned p = 0; p < partitions; p++) {
            const uint64_t last = partition_last(next, partitions);

            assert_int_equal(partition_start(p, partitions), next);
            assert_int_equal(partition_of(next, partitions), p);
            assert_int_equal(partition_of(last, partitions), p);
            next = last + 1;
        }
        assert_int_equal(next, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_highest_bits_name_the_partition),
        cmocka_unit_test(test_the_partitions_cover_the_ring_without_a_gap),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
