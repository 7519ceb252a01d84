/* SPDX-License-Identifier: Apache-2.0
 *
 * How long the controls of a cluster take to agree on a change that moves no data: one member gets
 * a zone, and has no weight. The time is virtual, and syncs take none.
 *
 *     bench_agree [NODES] */
#include "proto/base/memory.h"
#include "tests/unit/support/control_rig.h"

#include <stdio.h>
#include <stdlib.h>

enum { REQUIRED_MS = 5000, SETTLE_MS = 2000 };

/* Until every node knows that all have announced the next epoch. */
static unsigned time_change(struct control_rig *rig, const char *words)
{
    uint64_t next = rig->machines[0].epoch->number + 1;
    unsigned ms = 0;

    if (control_rig_ask(rig, 0, RPC_ZONE, words, 0) != RPC_OK)
        abort();
    for (unsigned i = 0; i < rig->members; i++)
        for (; rig->machines[i].all_announced < next && ms <= REQUIRED_MS; ms++)
            control_rig_run(rig, 1);
    assert(rig->machines[0].epoch->stage == EPOCH_STABLE);
    return ms;
}

int main(int count, char **values)
{
    static const struct {
        unsigned lost_percent;
        const char *words;
    } rows[] = {{0, "n1 a"}, {1, "n1 b"}, {5, "n1 c"}};
    CLEANUP(mem_freep) struct control_rig *rig = mem_alloc(sizeof(*rig));
    unsigned long nodes = count > 1 ? strtoul(values[1], NULL, 10) : LAYOUT_MEMBERS_MAX;
    bool passed;

    if (hash_start() < 0 || nodes < 4 || nodes > LAYOUT_MEMBERS_MAX) {
        (void)fprintf(stderr, "usage: bench_agree [NODES], from 4 to %d\n", LAYOUT_MEMBERS_MAX);
        return 2;
    }
    control_rig_form(rig, (unsigned)nodes);
    passed = control_rig_ask(rig, 0, RPC_WEIGHT, "n1 0", 0) == RPC_OK;
    for (unsigned i = 0; i < ARRAY_SIZE(rows) && passed; i++) {
        unsigned ms;

        control_rig_run(rig, SETTLE_MS);
        rig->lost_percent = rows[i].lost_percent;
        rig->messages = 0;
        ms = time_change(rig, rows[i].words);
        printf("%lu nodes, %u %% of datagrams lost: %u ms, %llu datagrams a node\n", nodes,
               rig->lost_percent, ms, (unsigned long long)(rig->messages / nodes));
        passed = ms <= REQUIRED_MS;
    }
    control_rig_fini(rig);
    return passed ? 0 : 1;
}
