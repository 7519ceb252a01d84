/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/log/crc32c.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void test_known_answers(void **)
{
    uint8_t bytes[32];

    /* RFC 3720, B.4. */
    assert_int_equal(crc32c(0, bytes_of_string("123456789")), 0xe3069283);
    memset(bytes, 0, sizeof(bytes));
    assert_int_equal(crc32c(0, bytes_of(bytes, sizeof(bytes))), 0x8a9136aa);
    memset(bytes, 0xff, sizeof(bytes));
    assert_int_equal(crc32c(0, bytes_of(bytes, sizeof(bytes))), 0x62a8ab43);
}

static void test_table_and_instruction_agree_at_every_length_and_split(void **)
{
    uint8_t bytes[67];

    for (size_t i = 0; i < sizeof(bytes); i++)
        bytes[i] = (uint8_t)(i * 37 + 11);
    for (size_t size = 0; size <= sizeof(bytes); size++) {
        uint32_t whole = crc32c(0, bytes_of(bytes, size));

        assert_int_equal(whole, crc32c_table(0, bytes_of(bytes, size)));
        for (size_t at = 0; at <= size; at++) {
            uint32_t first = crc32c(0, bytes_of(bytes, at));

            assert_int_equal(whole, crc32c(first, bytes_of(bytes + at, size - at)));
        }
    }
}

static void test_they_agree_on_input_of_several_blocks(void **)
{
    static uint8_t bytes[13000];

    for (size_t i = 0; i < sizeof(bytes); i++)
        bytes[i] = (uint8_t)(i * i / 7);
    for (size_t size = 3990; size < sizeof(bytes) - 8; size += 5) {
        const struct bytes part = bytes_of(bytes + size % 8, size);

        assert_int_equal(crc32c((uint32_t)size, part), crc32c_table((uint32_t)size, part));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_known_answers),
        cmocka_unit_test(test_table_and_instruction_agree_at_every_length_and_split),
        cmocka_unit_test(test_they_agree_on_input_of_several_blocks),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
