/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/checkers/scans.h"

#include "node/machine.h"
#include "node/store/private.h"
#include "proto/client/shoal_scan.h"
#include "tests/sim/checkers/parts.h"

enum { OPS_CHECKED = 600 }; /* the latest ones */

static bool is_in_range(const struct rpc_options *options, struct bytes key)
{
    const struct bytes prefix = options->prefix;

    return bytes_equal(prefix, bytes_of(key.data, MIN(key.size, prefix.size))) &&
           bytes_compare(key, options->after) > 0 &&
           (options->before.size == 0 || bytes_compare(key, options->before) < 0);
}

bool request_names_key(const struct rpc_request *request, unsigned key)
{
    return (request->bucket.size == 0 || bytes_equal(ledger_bucket(key), request->bucket)) &&
           is_in_range(&request->options, ledger_key_bytes(key));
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
                       "a scan or listing of %u owners by client %u lacks value %u", read->needed,
                       read->client, write->value);
    }
    for (unsigned i = 0; write->has_context && i < read->shown_count; i++) {
        const unsigned value = read->shown[i];

        if (ledger->values[value].mint_count == 1 && !was_purged(ledger, read->key, value) &&
            ledger_dots_covered(ledger, &write->context.clock, value) > 0) {
            checker_broken(
                checker, 2, (int)read->key,
                "a scan or listing of %u owners by client %u shows value %u, which was replaced",
                read->needed, read->client, value);
        }
    }
}

static void check_key(struct checker *checker, struct op read, unsigned key, struct seen_key *seen)
{
    const struct ledger *ledger = &checker->ledger;

    read.key = key;
    read.shown = seen->values;
    read.shown_count = seen->count;
    if (!checker_shown(checker, &read) || !checker_discount_outsiders(checker, &read))
        return;
    for (unsigned i = 0; i < seen->count && read.begin_us > ledger->key[key].purged_us; i++)
        checker_not_purged(checker, key, seen->values[i], NULL);
    for (unsigned i = ledger->op_count - MIN(ledger->op_count, OPS_CHECKED);
         i < ledger->op_count && !checker->failed; i++) {
        const struct op *write = &ledger->ops[i];

        if (checker_overlaps(checker, write, &read))
            check_write(checker, &read, write, seen->listed);
    }
}

/* False: the entry has a value that nobody put. */
static bool take_values(const struct checker *checker, struct shoal_entry *entry,
                        struct seen_key *seen)
{
    seen->listed = true;
    for (struct shoal_value value;
         seen->count < SEEN_VALUES_MAX && shoal_entry_next(entry, &value);) {
        const unsigned number =
            ledger_value_find(&checker->ledger, bytes_of(value.bytes.data, value.bytes.size));

        if (number == 0)
            return false;
        seen->values[seen->count++] = number;
    }
    return true;
}

void checker_assume_quorum(const struct checker *checker, struct op *read)
{
    read->owners = (int)read->needed;
    if (checker->sites.count > 0)
        read->reach.at[read->reach.site].owners =
            (uint8_t)reach_needs(&read->reach, read->reach.site).all;
}

/* False: the page has a key or a value that it must not have. */
static bool take_page(const struct checker *checker, const struct rpc_request *request,
                      struct shoal_scan_page page, struct seen_key *ret_seen)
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
        if (!take_values(checker, &entry, &ret_seen[key]))
            return false;
    }
    return page.keys.count <= options->limit;
}

void checker_scanned(struct checker *checker, const struct op *scan,
                     const struct rpc_request *request, const struct shoal_reply *reply)
{
    struct seen_key seen[LEDGER_KEYS] = {0};
    struct shoal_scan_page page;
    struct op read = *scan;

    if (!shoal_scan_open(reply, &page) || !take_page(checker, request, page, seen)) {
        checker_broken(checker, 4, (int)scan->key,
                       "a scan by client %u has keys out of order or out of its range, or a value "
                       "that nobody put",
                       scan->client);
        return;
    }
    checker_assume_quorum(checker, &read);
    read.head = !request->options.return_body;
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        const struct bytes name = ledger_key_bytes(key);

        if (request_names_key(request, key) &&
            (page.cursor_size == 0 ||
             !precedes(&request->options, bytes_of(page.cursor, page.cursor_size), name)))
            check_key(checker, read, key, &seen[key]);
    }
}

/* A listing of all buckets also shows the keys of other simulated clients, which are skipped. */
bool checker_take_listed(const struct checker *checker, const struct rpc_request *request,
                         struct shoal_page page, struct seen_key seen[static LEDGER_KEYS])
{
    for (struct shoal_entry entry; shoal_page_next(&page, &entry);) {
        const int key = ledger_key_find(bytes_of(entry.bucket.data, entry.bucket.size),
                                        bytes_of(entry.key.data, entry.key.size));

        if (key < 0 && request->bucket.size == 0)
            continue;
        if (key < 0 || !request_names_key(request, (unsigned)key) || seen[key].listed ||
            !take_values(checker, &entry, &seen[key]))
            return false;
    }
    return true;
}

void checker_listed(struct checker *checker, struct op read, const struct rpc_request *request,
                    struct seen_key seen[static LEDGER_KEYS])
{
    checker_assume_quorum(checker, &read);
    read.head = !request->options.return_body;
    checker->listings_checked++;
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        if (request_names_key(request, key))
            check_key(checker, read, key, &seen[key]);
    }
}

/* A value that was stored twice, expires, or is ordered by time may be gone without its dot being
 * covered, so the delete's context leaves those out. */
void checker_confirm_drop(struct checker *checker, struct op read, struct op *removal)
{
    struct ledger *ledger = &checker->ledger;

    checker_assume_quorum(checker, &read);
    read.key = removal->key;
    if (!checker_discount_outsiders(checker, &read))
        return;
    for (unsigned i = ledger->op_count - MIN(ledger->op_count, OPS_CHECKED); i < ledger->op_count;
         i++) {
        const struct op *put = &ledger->ops[i];
        const struct value *value = &ledger->values[put->value];

        if (put->kind == OP_PUT && value->mint_count == 1 && !put->expires && !put->lww &&
            checker_overlaps(checker, put, &read))
            version_vector_add(&removal->context.clock, value->mints[0].dot);
    }
    removal->state = OP_DONE;
    removal->owners = (int)MIN(removal->needed, removal->needed_owners);
    removal->needed = removal->needed_owners = (unsigned)removal->owners;
    removal->has_context = removal->context.clock.count > 0;
    checker->bucket_drops_checked += removal->has_context;
}

static const char *index_fault(const struct replica *replica, const struct sorted_index *index,
                               struct bytes name)
{
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    const struct store_key key = sorted_key(replica, index, name, room);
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
        const char *fault = bytes_equal(ledger_bucket(key), index->set.name.bucket)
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

    for (unsigned i = 0; i < sorted->sets.count && node->cluster.layout; i++) {
        if (sorted_at(sorted, i)->state == SORTED_READY &&
            !sorted_is_secondary(sorted_at(sorted, i)))
            check_index(checker, node, sorted_at(sorted, i));
    }
}
