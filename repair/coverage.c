/* SPDX-License-Identifier: Apache-2.0 */
#include "repair/coverage.h"

#include "proto/base/memory.h"
#include "proto/base/partition.h"

static uint64_t *row_of(const struct coverage *coverage, unsigned partition)
{
    assert(partition < coverage->layout->parameters.partitions);
    return &coverage->compared_ms[(size_t)partition * coverage->layout->owner_count];
}

static bool owns(const struct coverage *coverage, unsigned partition)
{
    return merkle_owner_index(coverage->layout, coverage->self, partition) >= 0;
}

static uint64_t oldest_ms_of(const struct coverage *coverage, unsigned partition, bool far_too)
{
    const int self = merkle_owner_index(coverage->layout, coverage->self, partition);
    const uint16_t *owners =
        &coverage->layout->owners[(size_t)partition * coverage->layout->owner_count];
    uint64_t oldest_ms = UINT64_MAX;

    for (int owner_index = 0; self >= 0 && owner_index < (int)coverage->layout->owner_count;
         owner_index++) {
        if (owner_index != self && owners[owner_index] != MERKLE_NO_OWNER &&
            (far_too || !coverage->far[owners[owner_index]]))
            oldest_ms = MIN(oldest_ms, row_of(coverage, partition)[owner_index]);
    }
    return oldest_ms;
}

static bool is_alone_in_region(const struct coverage *coverage, unsigned partition)
{
    return oldest_ms_of(coverage, partition, false) == UINT64_MAX;
}

static void set_flag(bool *flag, unsigned *count, bool value)
{
    assert(!*flag || *count > 0);
    *count += (unsigned)value - (unsigned)*flag;
    *flag = value;
}

void coverage_init(struct coverage *coverage, const struct layout *layout, struct merkle_owner self)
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

void coverage_spoil(struct coverage *coverage, unsigned partition)
{
    coverage->partitions[partition].spoiled[false] = true;
    coverage->partitions[partition].spoiled[true] = true;
}

static void forget_comparisons(struct coverage *coverage, unsigned partition)
{
    coverage_spoil(coverage, partition);
    memset(row_of(coverage, partition), 0, coverage->layout->owner_count * sizeof(uint64_t));
}

void coverage_distrust(struct coverage *coverage, unsigned partition)
{
    if (coverage_oldest_ms(coverage, partition) == UINT64_MAX)
        return;
    set_flag(&coverage->partitions[partition].untrusted, &coverage->untrusted, true);
    forget_comparisons(coverage, partition);
}

void coverage_lose(struct coverage *coverage, unsigned partition)
{
    if (!owns(coverage, partition))
        return;
    set_flag(&coverage->partitions[partition].recovering, &coverage->recovering, true);
    forget_comparisons(coverage, partition);
    coverage_distrust(coverage, partition);
}

void coverage_away(struct coverage *coverage)
{
    for (unsigned p = 0; p < coverage->layout->parameters.partitions; p++) {
        set_flag(&coverage->partitions[p].stale, &coverage->stale,
                 !is_alone_in_region(coverage, p));
        coverage->partitions[p].spoiled[false] = true;
    }
}

static void complete(struct coverage *coverage, struct coverage_partition *partition)
{
    assert(!coverage->unsettled); /* before that, writes may still bypass this owner */
    if (partition->untrusted && coverage->appended)
        partition->fetched = *coverage->appended;
    set_flag(&partition->untrusted, &coverage->untrusted, false);
    set_flag(&partition->recovering, &coverage->recovering, false);
    set_flag(&partition->uncopied, &coverage->uncopied, false);
}

/* A partition may still have the flag `uncopied` when the stage of copying has ended. That happens
 * only if this node reported the partition complete, and then restarted. Its store may then be an
 * older copy, so the partition becomes untrusted. */
void coverage_inherit(struct coverage *coverage, const struct coverage *former, bool copying)
{
    assert(coverage->layout->parameters.partitions == former->layout->parameters.partitions);
    for (unsigned p = 0; p < coverage->layout->parameters.partitions; p++) {
        const bool alone = is_alone_in_region(coverage, p);

        if (former->partitions[p].recovering)
            coverage_lose(coverage, p);
        if (former->partitions[p].untrusted || (former->partitions[p].uncopied && !copying))
            coverage_distrust(coverage, p);
        coverage->partitions[p].fetched = former->partitions[p].fetched;
        set_flag(&coverage->partitions[p].stale, &coverage->stale,
                 former->partitions[p].stale && !alone);
    }
}

/* A partition whose other owners were all removed has nothing to copy. */
void coverage_expect(struct coverage *coverage, const struct layout *from)
{
    for (unsigned p = 0; p < coverage->layout->parameters.partitions; p++) {
        if ((!from || merkle_owner_index(from, coverage->self, p) < 0) &&
            coverage_oldest_ms(coverage, p) == 0)
            set_flag(&coverage->partitions[p].uncopied, &coverage->uncopied, true);
    }
    coverage->incoming = coverage->uncopied;
    assert(coverage->incoming <= coverage->owned);
}

bool coverage_settle(struct coverage *coverage)
{
    if (!coverage->unsettled)
        return false;
    coverage->unsettled = false;
    for (unsigned p = 0; p < coverage->layout->parameters.partitions; p++)
        forget_comparisons(coverage, p);
    return true;
}

void coverage_begin(struct coverage *coverage, bool far)
{
    assert(coverage->recovering <= coverage->owned);
    coverage->loss_is_shared &= coverage->recovering > 0;
    for (unsigned p = 0; p < coverage->layout->parameters.partitions; p++)
        coverage->partitions[p].spoiled[far] = false;
}

/* Whether comparisons within this region suffice to restore the partition's vote. A replaced disk
 * then need not wait for a region that is cut off. */
static bool has_recovered_in_region(const struct coverage *coverage, unsigned partition)
{
    return coverage->region_suffices && !coverage->loss_is_shared && !coverage->unsettled &&
           oldest_ms_of(coverage, partition, false) > 0;
}

void coverage_end(struct coverage *coverage, struct merkle_owner other, struct merkle_range range,
                  uint64_t begun_ms)
{
    const unsigned last = layout_partition(coverage->layout, merkle_last(range));
    const bool far = coverage->far[other.member];

    assert(range.bits <= partition_bits(coverage->layout->parameters.partitions) && begun_ms > 0);
    for (unsigned p = layout_partition(coverage->layout, range.first); p <= last; p++) {
        struct coverage_partition *partition = &coverage->partitions[p];
        const int owner_index = merkle_owner_index(coverage->layout, other, p);

        if (owner_index < 0 || partition->spoiled[far])
            continue;
        row_of(coverage, p)[owner_index] = begun_ms;
        if (!far)
            set_flag(&partition->stale, &coverage->stale, false);
        if (partition->recovering && has_recovered_in_region(coverage, p))
            set_flag(&partition->recovering, &coverage->recovering, false);
        if ((partition->recovering || partition->untrusted || partition->uncopied) &&
            !coverage->unsettled && coverage_oldest_ms(coverage, p) > 0)
            complete(coverage, partition);
    }
}

uint64_t coverage_oldest_ms(const struct coverage *coverage, unsigned partition)
{
    return oldest_ms_of(coverage, partition, true);
}

static uint64_t latest_ms_in(const struct coverage *coverage, unsigned partition, unsigned region)
{
    const unsigned count = coverage->layout->owner_count;
    const uint16_t *owners = &coverage->layout->owners[(size_t)partition * count];
    uint64_t latest_ms = 0;

    for (unsigned owner_index = 0; owner_index < count; owner_index++) {
        if (owners[owner_index] != MERKLE_NO_OWNER &&
            coverage->region[owners[owner_index]] == region)
            latest_ms = MAX(latest_ms, row_of(coverage, partition)[owner_index]);
    }
    return latest_ms;
}

bool coverage_has_region(const struct coverage *coverage, struct merkle_owner other,
                         uint64_t since_ms)
{
    for (unsigned p = 0; p < coverage->layout->parameters.partitions; p++) {
        if (merkle_owner_index(coverage->layout, other, p) >= 0 && owns(coverage, p) &&
            latest_ms_in(coverage, p, coverage->region[other.member]) < since_ms)
            return false;
    }
    return true;
}

uint64_t coverage_oldest_with_ms(const struct coverage *coverage, struct merkle_owner other)
{
    uint64_t oldest_ms = UINT64_MAX;

    for (unsigned p = 0; p < coverage->layout->parameters.partitions; p++) {
        const int owner_index = merkle_owner_index(coverage->layout, other, p);

        if (owner_index >= 0 && owns(coverage, p))
            oldest_ms = MIN(oldest_ms, row_of(coverage, p)[owner_index]);
    }
    return oldest_ms;
}
