/* SPDX-License-Identifier: Apache-2.0
 *
 * How much work compaction may do in a turn while requests come. */
#include "node/store/private.h"
#include "node/store/upkeep/pace.h"
#include "tests/unit/support/store_rig.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SEGMENT = 1 << 20, BURST = 1 << 20, TURNS = 100 };

static struct rig rig;

/* The budget of a turn in which so many bytes were put. No time passes, so it earns nothing else.
 */
static uint64_t budget_after(uint64_t put_bytes, bool loaded)
{
    store_turn_begin(rig.store, 0, loaded);
    rig.store->compaction.put_bytes += put_bytes;
    store_pace_renew(rig.store);
    return rig.store->compaction.budget;
}

static void test_a_burst_of_puts_is_made_up_for_over_several_turns(void **)
{
    uint64_t at_once, spread;

    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    at_once = budget_after(BURST, false);
    spread = budget_after(BURST, true);
    assert_in_range(spread, 1, at_once / 4);
    for (unsigned i = 0; i < TURNS; i++)
        spread += budget_after(0, true);
    assert_in_range(spread, at_once - store_pace_step(rig.store), at_once);

    /* Puts that go on at this rate get the full budget, or the log would grow without end. */
    for (unsigned i = 0; i < TURNS; i++)
        spread = budget_after(BURST, true);
    assert_in_range(spread, at_once - at_once / 100, at_once);
    rig_fini(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_burst_of_puts_is_made_up_for_over_several_turns),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
