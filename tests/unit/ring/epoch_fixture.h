/* SPDX-License-Identifier: Apache-2.0
 *
 * Epochs for tests. Node i has the id i + 1 and the name "a", "b", and so on. */
#pragma once

#include "ring/epoch.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define TEST(name) cmocka_unit_test(name)

enum { A, B, C, D, E, F, WEIGHT = 100 };

static inline struct epoch *first_epoch(unsigned count, unsigned partitions, unsigned seed)
{
    const struct layout_parameters parameters = {
        .n_max = 3, .partitions = partitions, .ring_seed = {(uint8_t)seed}};
    CLEANUP(layout_freep) struct layout *layout = NULL;
    struct layout_member members[26];

    for (unsigned i = 0; i < count; i++)
        members[i] = (struct layout_member){
            .id = i + 1, .rev = 1, .store_id = 7, .weight = WEIGHT, .name = {(char)('a' + i)}};
    assert_int_equal(layout_new(&parameters, 1, members, count, &layout), 0);
    return epoch_first(layout);
}

/* `other`: the node that is added, or that replaces `node`. */
static inline struct change change_of(enum change_kind kind, unsigned node, unsigned other)
{
    return (struct change){.rev = 1,
                           .kind = kind,
                           .id = node + 1,
                           .value = other + 1,
                           .weight = WEIGHT * other,
                           .name = {(char)('a' + other)},
                           .zone = {(char)(kind == CHANGE_ZONE ? 'a' + other : 0)}};
}
