/* SPDX-License-Identifier: Apache-2.0 */
#include "repair/coverage.h"

#include "proto/memory.h"

static uint64_t *row_of(const struct coverage *coverage, unsigned partition)
{
    return &coverage->compared_ms[(size_t)partition * coverage->layout->owner_count];
}

static bool owns(const struct coverage *coverage, unsigned partition)
{
    return tree_place(coverage->layout, coverage->self, partition) >= 0;
}

/* Sets a flag of a partition, and keeps the count of such partitions. */
static void set(bool *flag, unsigned *count, bool value)
{
    *count += (unsigned)value - (unsigned)*flag;
    *flag = value;
}

void coverage_init(struct coverage *coverage, const struct layout *layout, struct tree_owner self)
{
    const size_t count = layout->parameters.partitions;

    *coverage = (struct coverage){.layout = layout, .self = self};
    coverage->compared_ms = mem_alloc(count * layout->owner_count * sizeof(uint64_t));
    coverage->partitions = mem_alloc(count * sizeof(*coverage->partitions));
    for (unsigned p = 0; p < count; p++)
        coverage->owned += owns(coverage, p);
}

void coverage_fini(struct coverage *coverage)
{
    mem_free(coverage->compared_ms);
    mem_free(coverage->partitions);
}

void coverage_lose(struct coverage *coverage, unsigned partition)
{
    if (!owns(coverage, partition))
        return;
    set(&coverage->partitions[partition].recovering, &coverage->recovering, true);
    coverage->partitions[partition].spoiled = true;
    memset(row_of(coverage, partition), 0, coverage->layout->owner_count * sizeof(uint64_t));
}

void coverage_away(struct coverage *coverage)
{
    for (unsigned p = 0; p < coverage->layout->parameters.partitions; p++) {
        set(&coverage->partitions[p].stale, &coverage->stale,
            coverage->layout->owner_count > 1 && owns(coverage, p));
        coverage->partitions[p].spoiled = true;
    }
}

void coverage_begin(struct coverage *coverage)
{
    for (unsigned p = 0; p < coverage->layout->parameters.partitions; p++)
        coverage->partitions[p].spoiled = false;
}

void coverage_end(struct coverage *coverage, struct tree_owner other, struct tree_range range,
                  uint64_t begun_ms)
{
    const unsigned last = layout_partition(coverage->layout, tree_last(range));

    assert((int)range.bits <= __builtin_ctz(coverage->layout->parameters.partitions) &&
           begun_ms > 0);
    for (unsigned p = layout_partition(coverage->layout, range.first); p <= last; p++) {
        struct coverage_partition *partition = &coverage->partitions[p];
        const int place = tree_place(coverage->layout, other, p);

        if (place < 0 || partition->spoiled)
            continue;
        row_of(coverage, p)[place] = begun_ms;
        set(&partition->stale, &coverage->stale, false);
        if (partition->recovering && coverage_oldest_ms(coverage, p) > 0)
            set(&partition->recovering, &coverage->recovering, false);
    }
}

uint64_t coverage_oldest_ms(const struct coverage *coverage, unsigned partition)
{
    const int self = tree_place(coverage->layout, coverage->self, partition);
    uint64_t oldest_ms = UINT64_MAX;

    for (int place = 0; self >= 0 && place < (int)coverage->layout->owner_count; place++) {
        if (place != self)
            oldest_ms = MIN(oldest_ms, row_of(coverage, partition)[place]);
    }
    return oldest_ms;
}
