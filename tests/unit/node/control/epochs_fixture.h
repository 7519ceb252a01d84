/* SPDX-License-Identifier: Apache-2.0
 *
 * Shared by the tests of epochs between controls. Machine A is called n0, B n1, and so on. */
#pragma once

#include "proto/base/bits.h"
#include "tests/unit/node/control/control_fixture.h"

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

enum { A, B, C, D, E, F, SHELF };
enum {
    ABC = AT(A) | AT(B) | AT(C),
    SOON_MS = 400,
    DEAD_MS = 10000, /* gossip has noticed a death, or a return */
};

static inline struct control_rig *form(void **state, unsigned members)
{
    control_rig_form(*state, members);
    return *state;
}

static inline void start(struct control_rig *rig, unsigned index)
{
    control_rig_start(rig, index, ABC);
    control_rig_run(rig, SOON_MS);
}

static inline void lose(struct control_rig *rig, unsigned index)
{
    control_rig_kill(rig, index);
    control_rig_run(rig, DEAD_MS);
}

static inline void ask(struct control_rig *rig, enum rpc_method method, const char *words,
                       uint32_t options)
{
    assert_int_equal(control_rig_ask(rig, A, method, words, options), RPC_OK);
    control_rig_run(rig, SOON_MS);
}

static inline void assert_refused(struct control_rig *rig, enum rpc_method method,
                                  const char *words, const char *why)
{
    assert_int_equal(control_rig_ask(rig, A, method, words, 0), RPC_REFUSED);
    assert_non_null(memmem(rig->answer.data, rig->answer.size, why, strlen(why)));
}

/* Exactly these machines are members. They serve in one stable epoch, and nothing is pending. */
static inline bool is_settled(const struct control_rig *rig, uint64_t machines)
{
    const struct epoch *epoch = rig->machines[BITS_FIRST(machines)].epoch;

    for (unsigned i = 0; i < SHELF; i++) {
        const struct control_rig_machine *machine = &rig->machines[i];

        if (machines & AT(i) && (!machine->serving || machine->epoch->digest != epoch->digest ||
                                 machine->all_announced != epoch->number ||
                                 machine->progress.count > 0 || machine->progress.wanted > 0))
            return false;
    }
    return epoch->stage == EPOCH_STABLE && !epoch_has_queued_changes(epoch) &&
           epoch->from->member_count == BITS_COUNT(machines);
}

static inline uint64_t number_at(const struct control_rig *rig, unsigned index)
{
    return rig->machines[index].epoch->number;
}
