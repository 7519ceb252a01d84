/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/answers/wanted.h"
#include "proto/client/shoal_types.h"
#include "proto/wire/changes.h"
#include "proto/wire/rpc_whole.h"
#include "tests/sim/checkers/inspect.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

enum {
    TIMEOUT_MS = 500,
    LATE_US = 1600000,
    PAUSE_US_MAX = 20000,
    ATTEMPTS_AT_END = 50,
    NAME_SIZE = 16,
    PARTS_OF_KEY = 3,
    COUNT = 7,
};

static const char bucket[] = "restored";

bool backups_have_key(const struct store_key *at)
{
    return bytes_equal(at->bucket, bytes_of_string(bucket));
}

static void broken(struct sim_cluster *cluster, const char *what)
{
    checker_broken(&cluster->checker, 22, -1, "backups, partition %u: %s",
                   cluster->backups.partition, what);
}

/* --- requests --- */

static void hang_up(struct sim_cluster *cluster)
{
    if (cluster->backups.stream != 0)
        network_close(&cluster->network, cluster->backups.stream, BACKUPS_ENDPOINT);
    cluster->backups.stream = 0;
    buffer_clear(&cluster->backups.input);
}

/* The event is dropped if the client has gone on by then. */
static void plan(struct sim_cluster *cluster, uint64_t after_us)
{
    heap_push_at(&cluster->heap, cluster->heap.now_us + 1 + after_us, CLUSTER_BACKUPS_KIND,
                 BACKUPS_ENDPOINT, ++cluster->backups.serial);
}

static void rest(struct sim_cluster *cluster)
{
    cluster->backups.step = BACKUPS_IDLE;
    plan(cluster, prng_below(&cluster->backups.prng, PAUSE_US_MAX));
}

static void send_request(struct sim_cluster *cluster, struct rpc_request request)
{
    struct sim_backups *backups = &cluster->backups;
    CLEANUP(buffer_fini) struct buffer message = {0};

    if (backups->stream == 0 || prng_below(&backups->prng, 4) == 0) {
        const unsigned node = driver_pick(&backups->prng, cluster->workload.targets);

        hang_up(cluster);
        backups->stream = driver_connect(
            &cluster->driver, BACKUPS_ENDPOINT, node,
            (unsigned)prng_below(&backups->prng, cluster->driver.machines[node].loops));
    }
    plan(cluster, LATE_US);
    request.id = backups->serial;
    request.options.set |= RPC_OPTION_TIMEOUT_MS;
    request.options.timeout_ms = TIMEOUT_MS;
    rpc_request_encode(&request, &message);
    network_write(&cluster->network, backups->stream, BACKUPS_ENDPOINT, buffer_bytes(&message));
}

static uint64_t last_of(unsigned partition)
{
    return (uint64_t)partition << 60 | UINT64_MAX / BACKUPS_PARTITIONS;
}

static void ask_changes(struct sim_cluster *cluster)
{
    struct sim_backups *backups = &cluster->backups;
    struct reader saved = {.rest = buffer_bytes(&backups->saved[backups->partition])};
    CLEANUP(buffer_fini) struct buffer range = {0};
    CLEANUP(buffer_fini) struct buffer packed = {0};
    uint8_t sum[8] = {0};

    for (struct changes_record record; changes_record_next(&saved, &record);)
        bytes_store64(sum, bytes_load64(sum) + record.hash);
    changes_range_append(&range,
                         (struct changes_range){backups->from, last_of(backups->partition)});
    pack_array(&packed, 4 + cluster->options.groups);
    pack_array(&packed, 0);
    pack_bin(&packed, buffer_bytes(&range));
    pack_bin(&packed, bytes_of(sum, backups->step == BACKUPS_COMPARE ? sizeof(sum) : 0));
    pack_bool(&packed, true);
    if (cluster->options.groups)
        pack_uint(&packed, GROUPED_BUCKETS_MAX);
    send_request(cluster,
                 (struct rpc_request){.method = RPC_CHANGES, .value = buffer_bytes(&packed)});
}

static void begin_partition(struct sim_cluster *cluster, unsigned partition, bool compares)
{
    struct sim_backups *backups = &cluster->backups;

    backups->step = compares ? BACKUPS_COMPARE : BACKUPS_READ;
    backups->partition = partition;
    backups->updated = false;
    backups->from = (uint64_t)partition << 60;
    buffer_clear(&backups->read);
    ask_changes(cluster);
}

/* The keys are siblings, sets and counters in turn. The name of one is its number. */
static void restore_next(struct sim_cluster *cluster)
{
    static const char *const parts[PARTS_OF_KEY] = {"part-a", "part-b", "part-c"};
    struct sim_backups *backups = &cluster->backups;
    const unsigned key = backups->restored;
    CLEANUP(buffer_fini) struct buffer whole = {0};
    char name[NAME_SIZE];

    for (unsigned i = 0; i < PARTS_OF_KEY && key % 3 == 0; i++)
        rpc_whole_pack(&(struct item){.value = bytes_of_string(parts[i])}, &whole);
    for (unsigned i = 0; i < PARTS_OF_KEY && key % 3 == 1; i++)
        rpc_whole_pack(&(struct item){ITEM_ELEMENT, .name = bytes_of_string(parts[i])}, &whole);
    if (key % 3 == 2)
        rpc_whole_pack(&(struct item){ITEM_COUNTER, .count = COUNT}, &whole);
    (void)snprintf(name, sizeof(name), "%u", key);
    backups->step = BACKUPS_RESTORE;
    backups->attempts[key]++;
    send_request(cluster,
                 (struct rpc_request){.method = RPC_PUT,
                                      .bucket = bytes_of_string(bucket),
                                      .key = bytes_of_string(name),
                                      .value = buffer_bytes(&whole),
                                      .options = {.set = RPC_OPTION_WHOLE, .whole = true}});
}

void backups_start(struct sim_cluster *cluster)
{
    if (!cluster->options.backups)
        return;
    assert(cluster->partitions == BACKUPS_PARTITIONS);
    cluster->backups.prng.state = cluster->options.seed ^ UINT64_C(0x6261636b75700000);
    cluster->backups.drawing = true;
    rest(cluster);
}

void backups_event(struct sim_cluster *cluster, const struct heap_event *event)
{
    struct sim_backups *backups = &cluster->backups;

    if (event->number != backups->serial)
        return;
    if (backups->step != BACKUPS_IDLE) {
        hang_up(cluster);
        rest(cluster);
    } else if (backups->drawing && backups->restored < WHOLE_KEYS &&
               prng_below(&backups->prng, 6) == 0) {
        restore_next(cluster);
    } else if (backups->drawing) {
        begin_partition(cluster, (backups->partition + 1) % BACKUPS_PARTITIONS, true);
    }
}

/* --- answers --- */

static bool contains(struct bytes bytes, const char *text)
{
    return bytes.size > 0 && memmem(bytes.data, bytes.size, text, strlen(text));
}

/* False: the record has no entry, or only the names of a damaged key. */
static bool open_entry(const struct changes_record *record, struct shoal_entry *ret_entry,
                       struct shoal_typed *ret_typed)
{
    struct shoal_page page = {.rest = shoal_view(record->entry.data, record->entry.size)};

    return record->entry.size > 0 && !(record->flags & CHANGES_DAMAGED) &&
           shoal_page_next_typed(&page, ret_entry, ret_typed);
}

/* Returns whether it is a key that was put with `whole`. A counter may count twice if an attempt
 * could not see the one before (client-protocol.md, "Whole keys"). */
static bool check_whole(struct sim_cluster *cluster, const struct changes_record *record)
{
    struct shoal_entry entry;
    struct shoal_typed typed;
    struct shoal_item item;
    unsigned key = 0;

    if (!open_entry(record, &entry, &typed) ||
        !bytes_equal(bytes_of(entry.bucket.data, entry.bucket.size), bytes_of_string(bucket)))
        return false;
    for (size_t i = 0; i < entry.key.size; i++)
        key = key * 10 + (unsigned)(((const char *)entry.key.data)[i] - '0');
    assert(key < WHOLE_KEYS);
    if (key % 3 != 2 && !(contains(record->entry, "part-a") && contains(record->entry, "part-b") &&
                          contains(record->entry, "part-c")))
        broken(cluster, "a whole key shows only some of its parts");
    if (key % 3 == 2 && !(shoal_typed_next(&typed, &item) && item.count % COUNT == 0 &&
                          item.count > 0 && item.count / COUNT <= cluster->backups.attempts[key]))
        broken(cluster, "a whole counter has another count");
    return true;
}

static void take_records(struct sim_cluster *cluster, uint64_t last, struct bytes records)
{
    struct sim_backups *backups = &cluster->backups;
    struct reader reader = {.rest = records};

    for (struct changes_record record; changes_record_next(&reader, &record);) {
        if (record.position < backups->from || record.position > last)
            broken(cluster, "a record is out of order, or outside its range");
        backups->from = record.position;
        (void)check_whole(cluster, &record);
    }
    if (reader.failed || last < backups->from)
        broken(cluster, "an answer is malformed");
    buffer_append(&backups->read, records.data, records.size);
    if (last < last_of(backups->partition)) {
        backups->from = last + 1;
        ask_changes(cluster);
        return;
    }
    buffer_clear(&backups->saved[backups->partition]);
    buffer_append(&backups->saved[backups->partition], backups->read.data, backups->read.size);
    backups->updated = true;
    rest(cluster);
}

static void take_answer(struct sim_cluster *cluster, const struct rpc_response *response)
{
    enum { DIFFERS, LAST, RECORDS };
    struct wanted keys[] = {{.name = "differs", .type = PACKED_BIN},
                            {.name = "last", .type = PACKED_UINT},
                            {.name = "records", .type = PACKED_BIN}};
    struct shoal_bytes result = shoal_view(response->result.data, response->result.size);
    struct sim_backups *backups = &cluster->backups;

    if (response->failed || backups->step == BACKUPS_RESTORE) {
        /* A conflict says that an earlier attempt has arrived. */
        backups->restored +=
            backups->step == BACKUPS_RESTORE &&
            (!response->failed || bytes_equal(response->code, bytes_of_string("conflict")));
        rest(cluster);
    } else if (!wanted_read(&result, keys, ARRAY_SIZE(keys)) ||
               !(backups->step == BACKUPS_READ ? keys[LAST].found
                                               : keys[DIFFERS].value.bytes.size == 1)) {
        broken(cluster, "an answer is malformed");
    } else if (backups->step == BACKUPS_READ) {
        take_records(cluster, keys[LAST].value.number, keys[RECORDS].value.bytes);
    } else if (keys[DIFFERS].value.bytes.data[0]) {
        backups->changed++;
        begin_partition(cluster, backups->partition, false);
    } else {
        backups->unchanged++;
        backups->updated = true;
        rest(cluster);
    }
}

void backups_network(struct sim_cluster *cluster, const struct network_event *event)
{
    struct sim_backups *backups = &cluster->backups;
    CLEANUP(buffer_fini) struct buffer answer = {0};
    struct rpc_response response;
    size_t size;

    if (event->stream != backups->stream || event->kind == NETWORK_CONNECTED)
        return;
    if (event->kind != NETWORK_BYTES) {
        hang_up(cluster);
        rest(cluster);
        return;
    }
    buffer_append(&backups->input, event->bytes.data, event->bytes.size);
    if (message_size(buffer_bytes(&backups->input), &scan_answer, &size, NULL) != 0)
        return;
    buffer_append(&answer, backups->input.data, size); /* the next request may hang up */
    buffer_consume(&backups->input, size);
    if (rpc_response_decode(buffer_bytes(&answer), &response) != 0)
        broken(cluster, "an answer is malformed");
    else if (backups->step != BACKUPS_IDLE && response.id == backups->serial)
        take_answer(cluster, &response);
}

/* --- the end --- */

static bool update(struct sim_cluster *cluster, unsigned partition, bool compares)
{
    for (unsigned attempt = 0; attempt < ATTEMPTS_AT_END; attempt++) {
        begin_partition(cluster, partition, compares);
        while (cluster->backups.step != BACKUPS_IDLE)
            if (!cluster_run(cluster, MAX(heap_next_us(&cluster->heap), cluster->heap.now_us + 1)))
                return false;
        if (cluster->backups.updated)
            return true;
        if (!cluster_run(cluster, cluster->heap.now_us + LATE_US / 8))
            return false;
    }
    broken(cluster, "a quiet cluster does not answer");
    return false;
}

static struct bytes entry_at(struct bytes records, uint64_t position)
{
    struct reader reader = {.rest = records};

    for (struct changes_record record; changes_record_next(&reader, &record);)
        if (record.position == position)
            return record.entry;
    return bytes_of(NULL, 0);
}

/* The full backup is the later one. It may only lack what has expired since, and the deleted
 * registers that were purged. Returns the number of its whole keys. */
static unsigned compare(struct sim_cluster *cluster, struct bytes incremental, struct bytes full)
{
    struct changes_record record;
    unsigned whole = 0;

    for (struct reader reader = {.rest = full}; changes_record_next(&reader, &record);) {
        whole += check_whole(cluster, &record);
        if (record.entry.size > 0 && entry_at(incremental, record.position).size == 0)
            broken(cluster, "the incremental backup lacks a key");
    }
    for (struct reader reader = {.rest = incremental}; changes_record_next(&reader, &record);) {
        const struct bytes later = entry_at(full, record.position);

        if (!bytes_equal(record.entry, later) && !contains(record.entry, "expires_ms") &&
            !(later.size == 0 && contains(record.entry, "\xa5value\xc0")))
            broken(cluster, "the incremental backup has an outdated key");
    }
    return whole;
}

/* The keys of the strict class neither expire nor have a last write that wins. */
static bool equals_get(struct sim_cluster *cluster, unsigned key)
{
    const uint64_t position = sim_position(cluster, ledger_bucket(key), ledger_key_bytes(key));
    const struct buffer *saved = &cluster->backups.saved[position >> 60];
    const struct changes_record record = {.entry = entry_at(buffer_bytes(saved), position)};
    struct workload_order order = {
        .node = driver_pick(&cluster->backups.prng, cluster->workload.targets),
        .key = key,
        .request.method = RPC_GET};
    struct shoal_entry entry;
    struct shoal_typed typed;
    unsigned count = 0, shown = 0;
    const struct op *op;

    rpc_options_default(&order.request.options);
    op = cluster_call(cluster, &order);
    if (!op || op->state != OP_DONE)
        return op != NULL;
    if (open_entry(&record, &entry, &typed)) {
        for (struct shoal_value value; shoal_entry_next(&entry, &value); count++) {
            shown +=
                ledger_shows(op, ledger_value_find(&cluster->checker.ledger,
                                                   bytes_of(value.bytes.data, value.bytes.size)));
        }
    }
    if (count != op->shown_count || shown != count)
        checker_broken(&cluster->checker, 22, (int)key, "a backup has other values than a get");
    return !cluster->checker.failed;
}

bool backups_end(struct sim_cluster *cluster)
{
    struct sim_backups *backups = &cluster->backups;
    unsigned whole = 0;

    if (!cluster->options.backups)
        return true;
    for (unsigned partition = 0; partition < BACKUPS_PARTITIONS; partition++) {
        CLEANUP(buffer_fini) struct buffer incremental = {0};

        if (!update(cluster, partition, true))
            return false;
        buffer_append(&incremental, backups->saved[partition].data, backups->saved[partition].size);
        if (!update(cluster, partition, false))
            return false;
        whole +=
            compare(cluster, buffer_bytes(&incremental), buffer_bytes(&backups->saved[partition]));
    }
    hang_up(cluster);
    if (whole < backups->restored && !excused(EXCUSE_COPIES_LOST, cluster->checker.any_lost))
        broken(cluster, "a whole key is absent although its put was acknowledged");
    for (unsigned key = 0; key < LEDGER_KEYS && !cluster->checker.failed; key++)
        if (ledger_class(key) == KEY_STRICT && !equals_get(cluster, key))
            return false;
    return !cluster->checker.failed;
}

struct merkle_sum backups_read_disk(const struct sim_cluster *cluster, unsigned partition,
                                    struct inspection *inspection)
{
    struct merkle_sum sum = {0};

    for (unsigned key = 0; key < WHOLE_KEYS && cluster->backups.attempts[key] > 0; key++) {
        struct store_key at = {
            .space = STORE_OWN, .bucket = bytes_of_string(bucket), .partition = partition};
        CLEANUP(buffer_fini) struct buffer object = {0};
        char name[NAME_SIZE];

        (void)snprintf(name, sizeof(name), "%u", key);
        at.key = bytes_of_string(name);
        at.position = sim_position(cluster, at.bucket, at.key);
        if (at.position >> 60 == partition && inspection_read(inspection, &at, &object) == 0) {
            merkle_sum_add(
                &sum, (struct merkle_sum){.hash = merkle_hash(at.position, buffer_bytes(&object)),
                                          .count = 1});
        }
    }
    return sum;
}

void backups_stop(struct sim_cluster *cluster)
{
    cluster->backups.drawing = false;
}

void backups_fini(struct sim_backups *backups)
{
    buffer_fini(&backups->input);
    buffer_fini(&backups->read);
    for (unsigned i = 0; i < BACKUPS_PARTITIONS; i++)
        buffer_fini(&backups->saved[i]);
}
