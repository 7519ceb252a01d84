/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives each test an empty control_rig. */
#pragma once

#include "tests/unit/support/control_rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define AT(machine) (UINT64_C(1) << (machine))

static inline int setup(void **state)
{
    *state = test_calloc(1, sizeof(struct control_rig));
    return 0;
}

static inline int teardown(void **state)
{
    control_rig_fini(*state);
    test_free(*state);
    return 0;
}
