/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/checkers/scans.h"

#include "node/machine.h"
#include "node/store/private.h"
#include "proto/client/shoal_scan.h"
#include "tests/sim/checkers/parts.h"

enum { OPS_CHECKED = 600, SHOWN_MAX = 256 }; /* the latest ones; values of a key */

struct seen {
    bool listed;
    unsigned count, values[SHOWN_MAX];
};

static bool is_in_range(const struct rpc_options *options, struct bytes key)
{
    const struct bytes prefix = options->prefix;

    return bytes_equal(prefix, bytes_of(key.data, MIN(key.size, prefix.size))) &&
           bytes_compare(key, options->after) > 0 &&
           (options->before.size == 0 || bytes_compare(key, options->before) < 0);
}

static bool precedes(const struct rpc_options *options, struct bytes first, struct bytes second)
{
    return (options->reverse ? bytes_compare(second, first) : bytes_compare(first, second)) < 0;
}

static bool was_purged(const struct ledger *ledger, unsigned key, unsigned value)
{
    return ledger_dots_covered(ledger, &ledger->key[key].purged, value) > 0;
}

static void check_write(struct checker *checker, const struct op *read, const struct op *write,
                        bool listed)
{
    const struct ledger *ledger = &checker->ledger;

    checker->overlaps_checked++;
    if (write->kind == OP_PUT && !write->lww && !ledger_may_be_gone(ledger, write->value) &&
        !(read->head ? listed : ledger_shows(read, write->value))) {
        checker_broken(checker, 8, (int)read->key,
                       "a scan of %u owners by client %u lacks value %u", read->needed,
                       read->client, write->value);
    }
    for (unsigned i = 0; write->has_context && i < read->shown_count; i++) {
        const unsigned value = read->shown[i];

        if (ledger->values[value].mint_count == 1 && !was_purged(ledger, read->key, value) &&
            ledger_dots_covered(ledger, &write->context.clock, value) > 0) {
            checker_broken(checker, 2, (int)read->key,
                           "a scan of %u owners by client %u shows value %u, which was replaced",
                           read->needed, read->client, value);
        }
    }
}

static void check_key(struct checker *checker, struct op read, unsigned key, struct seen *seen)
{
    const struct ledger *ledger = &checker->ledger;

    read.key = key;
    read.shown = seen->values;
    read.shown_count = seen->count;
    if (!checker_shown(checker, &read) || !checker_discount_outsiders(checker, &read))
        return;
    for (unsigned i = 0; i < seen->count && read.begin_us > ledger->key[key].purged_us; i++)
        checker_not_purged(checker, key, seen->values[i], NULL);
    for (unsigned i = ledger->op_count - MIN(ledger->op_count, (unsigned)OPS_CHECKED);
         i < ledger->op_count && !checker->failed; i++) {
        const struct op *write = &ledger->ops[i];

        if (checker_overlaps(checker, write, &read))
            check_write(checker, &read, write, seen->listed);
    }
}

/* False: the page has a key or a value that it must not have. */
static bool take_page(const struct checker *checker, const struct rpc_request *request,
                      struct shoal_scan_page page, struct seen *ret_seen)
{
    const struct rpc_options *options = &request->options;
    const struct bytes cursor = bytes_of(page.cursor, page.cursor_size);
    struct bytes former = {0};

    for (struct shoal_entry entry; shoal_page_next(&page.keys, &entry);) {
        const struct bytes name = bytes_of(entry.key.data, entry.key.size);
        const int key = ledger_key_find(request->bucket, name);

        if (key < 0 || !is_in_range(options, name) ||
            (former.size > 0 && !precedes(options, former, name)) ||
            (cursor.size > 0 && precedes(options, cursor, name)))
            return false;
        former = name;
        ret_seen[key].listed = true;
        for (struct shoal_value value;
             ret_seen[key].count < SHOWN_MAX && shoal_entry_next(&entry, &value);) {
            const unsigned number =
                ledger_value_find(&checker->ledger, bytes_of(value.bytes.data, value.bytes.size));

            if (number == 0)
                return false;
            ret_seen[key].values[ret_seen[key].count++] = number;
        }
    }
    return page.keys.count <= options->limit;
}

void checker_scanned(struct checker *checker, const struct op *scan,
                     const struct rpc_request *request, const struct shoal_reply *reply)
{
    struct seen seen[LEDGER_KEYS] = {0};
    struct shoal_scan_page page;
    struct op read = *scan;

    if (!shoal_scan_open(reply, &page) || !take_page(checker, request, page, seen)) {
        checker_broken(checker, 4, (int)scan->key,
                       "a scan by client %u has keys out of order or out of its range, or a value "
                       "that nobody put",
                       scan->client);
        return;
    }
    read.owners = (int)read.needed;
    if (checker->sites.count > 0)
        read.reach.at[read.reach.site].owners =
            (uint8_t)reach_needs(&read.reach, read.reach.site).all;
    read.head = !request->options.return_body;
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        const struct bytes name = ledger_key_bytes(key);

        if (bytes_equal(ledger_bucket(key), request->bucket) &&
            is_in_range(&request->options, name) &&
            (page.cursor_size == 0 ||
             !precedes(&request->options, bytes_of(page.cursor, page.cursor_size), name)))
            check_key(checker, read, key, &seen[key]);
    }
}

static const char *index_fault(const struct replica *replica, const struct sorted_index *index,
                               struct bytes name)
{
    const struct store_key key = sorted_key(replica, index, name);
    const struct entry *entry = store_state_find(replica->store, &key);
    struct names_cursor cursor = names_seek(&index->set.names, name);
    struct bytes found;

    if (!entry || !index->complete[key.partition])
        return NULL;
    if (!names_step(&index->set.names, &cursor, false, &found) || !bytes_equal(found, name))
        return "lacks";
    if (names_passed_deleted(&index->set.names, cursor) &&
        !(entry->flags & (ENTRY_DELETED | ENTRY_UNREADABLE)))
        return "hides";
    return NULL;
}

static void check_index(struct checker *checker, const struct node *node,
                        const struct sorted_index *index)
{
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        const char *fault = bytes_equal(ledger_bucket(key), index->set.bucket)
                                ? index_fault(&node->replica, index, ledger_key_bytes(key))
                                : NULL;

        if (fault) {
            checker_broken(checker, 8, (int)key, "the sorted index of %s %s a key of its store",
                           node->env.config.name, fault);
        }
    }
}

void checker_sorted_indexes(struct checker *checker, const struct node *node)
{
    const struct sorted_indexes *sorted = &node->replica.sorted;

    for (unsigned i = 0; i < sorted->sets.count && node->cluster.layout; i++)
        if (sorted_at(sorted, i)->state == SORTED_READY)
            check_index(checker, node, sorted_at(sorted, i));
}
