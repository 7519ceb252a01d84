/* SPDX-License-Identifier: Apache-2.0
 *
 * Holds each index that is ready against the records of its loop, because other owners and the gets
 * of a query hide most errors of one index. It does so whenever an index has been built or loaded,
 * and then now and then. So a loaded index must equal one that is built anew.
 *
 * Entries without a record are allowed, since purges and moves leave them to a sweep. */
#include "node/machine.h"
#include "node/store/private.h"
#include "proto/model/terms.h"
#include "tests/sim/checkers/loaded_terms.h"
#include "tests/sim/world/cluster.h"

enum { COMPARE_US = 200000, COMPARE_WHILE_HEALING_US = 5000000 };

static bool is_queried(const struct sorted_index *index)
{
    return index->state == SORTED_READY && sorted_is_secondary(index);
}

/* Marks the terms under which the index has the key. Returns false if it has the key under another
 * one. */
static bool mark_terms(const struct sorted_index *index, struct bytes key, struct term *terms,
                       size_t count)
{
    struct names_cursor cursor = names_seek(&index->set.names, bytes_of(NULL, 0));

    for (struct bytes name;
         names_step(&index->set.names, &cursor, false, &name) && name.data[0] < TERM_LIMIT;) {
        const struct bytes term = bytes_of(name.data, term_size_in(name));
        bool is_known = !bytes_equal(bytes_of(name.data + term.size, name.size - term.size), key);

        for (size_t i = 0, end = is_known ? 0 : count; i < end; i++) {
            terms[i].marked |= bytes_equal(term_bytes(&terms[i]), term);
            is_known |= bytes_equal(term_bytes(&terms[i]), term);
        }
        if (!is_known)
            return false;
    }
    return true;
}

static const char *index_fault(const struct sorted_index *index, struct bytes key,
                               struct bytes record)
{
    CLEANUP(object_fini) struct object scratch = {0};
    CLEANUP(buffer_fini) struct buffer found = {0};
    struct term *terms;
    size_t count;

    terms_of_record(index->set.name.fields, record, &scratch, &found);
    terms = (struct term *)found.data;
    count = found.size / sizeof(*terms);
    if (!mark_terms(index, key, terms, count))
        return "has a term that its record lacks";
    for (size_t i = 0; i < count; i++)
        if (!terms[i].marked)
            return "lacks a term of its record";
    return NULL;
}

static void compare_key(struct sim_cluster *cluster, const struct driver_part *part,
                        unsigned number)
{
    const struct replica *replica = &part->node->replica;
    const bool is_register = number >= LEDGER_KEYS;
    const unsigned key = is_register ? register_names[number - LEDGER_KEYS] : number;
    struct store_key at = cluster_store_key(cluster, number);
    struct log_record record;

    store_set_fingerprint(replica->store, &at);
    if (!cluster_peek(part,
                      &(struct merkle_item){.position = at.position, .fingerprint = at.fingerprint},
                      &record) ||
        record.record.object.size == 0)
        return;
    for (unsigned i = 0; i < replica->sorted.sets.count; i++) {
        const struct sorted_index *index = sorted_at(&replica->sorted, i);
        const char *fault;

        if (!is_queried(index) || index->set.name.registers != is_register ||
            !bytes_equal(index->set.name.bucket, ledger_bucket(key)) ||
            !index->complete[at.partition])
            continue;
        cluster->queries.counts.compared++;
        fault = index_fault(index, ledger_key_bytes(key), record.record.object);
        if (fault) {
            checker_broken(&cluster->checker, QUERIES_PROMISE, is_register ? -1 : (int)key,
                           "for the %s %s, an index of node %u %s",
                           is_register ? "register" : "key", ledger_key_name(key),
                           part->machine->index, fault);
        }
    }
}

void queries_compare_indexes(struct sim_cluster *cluster, const struct driver_part *part)
{
    unsigned compared = 0;
    const char *fault = loaded_terms_check(part->node->replica.store, &part->disk, &compared);

    if (fault) {
        checker_broken(&cluster->checker, QUERIES_PROMISE, -1, "on node %u, %s",
                       part->machine->index, fault);
    }
    for (unsigned number = 0; number < LEDGER_KEYS + REGISTER_KEYS; number++)
        compare_key(cluster, part, number);
}

void queries_stepped(struct sim_cluster *cluster, const struct driver_part *part)
{
    const struct sorted_indexes *sorted = &part->node->replica.sorted;
    struct index_comparison *last =
        &cluster->queries.compared[part->machine->index][part->node->env.config.loop];
    const uint64_t pause_us = cluster->queries.drawing ? COMPARE_US : COMPARE_WHILE_HEALING_US;
    unsigned ready = 0;

    if (!cluster->options.queries)
        return;
    for (unsigned i = 0; part->node->cluster.layout && i < sorted->sets.count; i++)
        ready += is_queried(sorted_at(sorted, i));
    if (ready > last->ready || (ready > 0 && cluster->heap.now_us > last->at_us + pause_us)) {
        queries_compare_indexes(cluster, part);
        last->at_us = cluster->heap.now_us;
    }
    last->ready = ready;
}
