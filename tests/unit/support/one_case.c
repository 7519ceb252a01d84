/* SPDX-License-Identifier: Apache-2.0
 *
 * Part of every unit test: with TESTS_CASE set, it runs only the functions that match this pattern.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

static __attribute__((constructor)) void choose_case(void)
{
    const char *pattern = getenv("TESTS_CASE");

    if (pattern && *pattern != '\0')
        cmocka_set_test_filter(pattern);
}
