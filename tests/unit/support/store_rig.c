/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/support/store_rig.h"

#include "proto/base/memory.h"

#include <errno.h>
#include <stdio.h>

enum {
    STORE_ID = 0x5107e1d,
    WAITS_MAX = 100, /* for a disk that refuses to read */
};

void rig_init(struct rig *rig, uint64_t segment_bytes)
{
    *rig = (struct rig){
        .options = {.segment_bytes = segment_bytes,
                    .checkpoint_bytes = segment_bytes,
                    .partitions = RIG_PARTITIONS,
                    .store_id = STORE_ID},
        .next_version = 1,
        .key_count = RIG_KEYS,
    };
    disk_init(&rig->disk, 1);
    for (unsigned space = 0; space < 2; space++) {
        for (unsigned key = 0; key < RIG_KEYS; key++)
            rig->keys[space][key].count = 1;
    }
}

void rig_fini(struct rig *rig)
{
    store_free(rig->store);
    disk_fini(&rig->disk);
    effects_fini(&rig->effects);
    buffer_fini(&rig->read);
}

/* --- The driver --- */

static bool faulty(const struct rig *rig, unsigned number, unsigned fail)
{
    return fail != 0 && number >= fail && number < fail + MAX(rig->fail_count, 1U);
}

/* True: the process lives on to carry out one more step. */
static bool step(struct rig *rig)
{
    if (rig->dead)
        return false;
    rig->steps++;
    if (rig->dies_at == rig->steps)
        rig->dead = true;
    return !rig->dead;
}

static void feed(struct rig *rig, struct event *event)
{
    struct store_result result;

    event->now_ms = rig->now_ms;
    if (!store_step(rig->store, event, &rig->effects, &result))
        return;
    assert(result.tag == 1);
    rig->record = result.record;
    rig->outcome = result.outcome;
    buffer_clear(&rig->read);
    if (result.outcome == 0)
        buffer_append(&rig->read, result.record.object.data, result.record.object.size);
}

/* False: it failed, and with it the writes behind it. */
static bool carry_out_write(struct rig *rig, const struct effect *effect, struct bytes bytes)
{
    bool failed = faulty(rig, ++rig->writes, rig->fail_write);
    struct event event = {.kind = EVENT_WRITTEN, .write = effect->write};

    assert(!rig->disk_failed);
    if (rig->dead)
        return true;
    if (!step(rig)) {
        if (rig->dies_with > 0)
            disk_write(&rig->disk, effect->file, effect->offset,
                       bytes_of(bytes.data, MIN(rig->dies_with, bytes.size)));
        return true;
    }
    if (failed) {
        /* Some of it may have been written all the same. */
        disk_write(&rig->disk, effect->file, effect->offset, bytes_of(bytes.data, bytes.size / 2));
        rig->repeating |= !rig->full;
        event.kind = EVENT_WRITE_FAILED;
        event.error = rig->full ? ENOSPC : EIO;
    } else {
        if (bytes.size > 0)
            disk_write(&rig->disk, effect->file, effect->offset, bytes);
        rig->written = effect->write;
    }
    feed(rig, &event);
    return !failed;
}

static void carry_out_read(struct rig *rig, const struct effect *effect)
{
    struct event event = {.kind = EVENT_DISK_READ, .from = effect->to};

    if (rig->dead)
        return;
    if (faulty(rig, ++rig->reads, rig->fail_read))
        event.error = EIO;
    else if (!disk_read(&rig->disk, effect->file, effect->offset, effect->size, &event.bytes))
        event.error = ENOENT;
    rig->log_bytes_read += effect->file < STORE_CHECKPOINT ? event.bytes.size : 0;
    feed(rig, &event);
}

static void unlink_due(struct rig *rig)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < rig->unlink_count; i++) {
        if (rig->unlinks_after[i] <= rig->synced && step(rig)) {
            disk_unlink(&rig->disk, rig->unlinks[i]);
        } else {
            rig->unlinks[kept] = rig->unlinks[i];
            rig->unlinks_after[kept++] = rig->unlinks_after[i];
        }
    }
    rig->unlink_count = kept;
}

static void add_unlink(struct rig *rig, const struct effect *effect)
{
    assert(rig->unlink_count < RIG_UNLINKS_MAX);
    assert(effect->after.write == 0 || effect->after.synced);
    rig->unlinks[rig->unlink_count] = effect->file;
    rig->unlinks_after[rig->unlink_count++] = effect->after.write;
}

/* Carries out what the store wants until it wants nothing. */
static void pump(struct rig *rig)
{
    while (rig->effects.count > 0) {
        struct effects list = rig->effects;
        bool failed = false;

        rig->effects = (struct effects){0};
        for (unsigned i = 0; i < list.count; i++) {
            const struct effect *effect = &list.at[i];
            struct bytes bytes = effect_bytes(&list, effect);

            if (effect->kind == EFFECT_DISK_WRITE && !failed)
                failed = !carry_out_write(rig, effect, bytes);
            else if (effect->kind == EFFECT_DISK_READ)
                carry_out_read(rig, effect);
            else if (effect->kind == EFFECT_DISK_INSPECT && !rig->dead)
                feed(rig, &(struct event){.kind = EVENT_DISK_READ, .from = effect->to});
            else if (effect->kind == EFFECT_DISK_UNLINK)
                add_unlink(rig, effect);
            else if (effect->kind == EFFECT_DISK_FAILED)
                rig->gave_up++;
            rig->disk_failed = rig->gave_up > 0;
            rig->holes |= rig->disk_failed;
        }
        effects_fini(&list);
        if (rig->disk_failed)
            rig->unlink_count = 0;
        unlink_due(rig);
    }
}

void rig_pass(struct rig *rig, uint64_t ms)
{
    rig->now_ms += ms;
    store_tick(rig->store, rig->now_ms, &rig->effects);
    pump(rig);
}

static bool is_open(const struct rig *rig)
{
    struct store_status status;

    store_status(rig->store, &status);
    return status.opened;
}

static uint64_t position_of(const struct rig *rig, unsigned key)
{
    return rig->position ? rig->position(key) : key * UINT64_C(0x9e3779b97f4a7c15);
}

/* The stored sums against the index, wherever a key of the rig can lie. */
static bool tree_adds_up(const struct rig *rig)
{
    const struct merkle_source tree = store_merkle_source(rig->store);
    struct merkle_item items[RIG_KEYS];

    for (unsigned key = 0; key < rig->key_count; key++) {
        const struct merkle_range leaf =
            merkle_part((struct merkle_range){0}, MERKLE_STORED_BITS,
                        position_of(rig, key) >> (64 - MERKLE_STORED_BITS));
        const unsigned count = tree.items(tree.context, leaf, items, RIG_KEYS);
        struct merkle_sum stored = tree.sum(tree.context, leaf), added = {0};

        for (unsigned i = 0; i < count; i++)
            merkle_sum_add(&added, (struct merkle_sum){items[i].hash, 1, items[i].size});
        if (count < RIG_KEYS && memcmp(&stored, &added, sizeof(added)) != 0)
            return false;
    }
    return true;
}

void rig_open(struct rig *rig)
{
    struct store_segment segments[DISK_FILES_MAX];
    unsigned count;

    assert(!rig->store);
    disk_sync(&rig->disk, disk_mark(&rig->disk));
    count = disk_segments(&rig->disk, segments);
    rig->dead = rig->disk_failed = rig->doubt = rig->repeating = false;
    rig->dies_at = rig->steps = rig->gave_up = 0;
    rig->written = rig->synced = 0;
    rig->store = store_new(&rig->options, segments, count, &rig->effects);
    pump(rig);
    for (unsigned i = 0; i < WAITS_MAX && !is_open(rig) && !rig->dead; i++)
        rig_pass(rig, 1000);
    assert(!is_open(rig) || tree_adds_up(rig));
}

void rig_end(struct rig *rig, enum rig_crash crash)
{
    store_free(rig->store);
    rig->store = NULL;
    effects_clear(&rig->effects);
    rig->unlink_count = 0;
    for (unsigned i = 0; i < 2 * RIG_KEYS; i++) {
        struct rig_key *key = &rig->keys[i / RIG_KEYS][i % RIG_KEYS];
        uint64_t durable = crash == RIG_KILL && !rig->doubt ? rig->written : rig->synced;
        unsigned first = 0;

        for (unsigned s = 0; s < key->count; s++) {
            if (key->at[s].write <= durable)
                first = s;
        }
        key->count -= first;
        memmove(key->at, key->at + first, key->count * sizeof(key->at[0]));
        for (unsigned s = 0; s < key->count; s++)
            key->at[s].write = s == 0 ? 0 : UINT64_MAX;
    }
    rig->holes |= rig->repeating;
    rig->options.machine_crashed =
        crash != RIG_KILL || (rig->options.machine_crashed && rig->synced == 0);
    if (crash == RIG_KILL && rig->doubt) {
        /* The pages whose sync failed are clean to the system, which may forget them. */
        disk_power_loss_in_order(&rig->disk, disk_mark(&rig->disk), 0);
    } else if (crash == RIG_POWER_LOSS_IN_ORDER) {
        uint64_t kept = prng_below(&rig->disk.prng, disk_mark(&rig->disk) + UINT64_C(1));

        disk_power_loss_in_order(&rig->disk, (unsigned)kept, prng_below(&rig->disk.prng, 500));
    } else if (crash == RIG_POWER_LOSS) {
        disk_power_loss(&rig->disk);
    } else if (crash == RIG_POWER_LOSS_OF_ONE) {
        uint64_t lost = prng_below(&rig->disk.prng, disk_mark(&rig->disk) + UINT64_C(1));

        disk_power_loss_of_one(&rig->disk, (unsigned)lost);
    }
}

void rig_lose_write(struct rig *rig, unsigned index)
{
    assert(index < disk_mark(&rig->disk));
    rig->written = rig->synced;
    rig_end(rig, RIG_KILL);
    disk_power_loss_of_one(&rig->disk, index);
    rig->options.machine_crashed = true;
}

static void end_turn(struct rig *rig, bool again)
{
    if (rig->dead)
        return;
    store_turn_end(rig->store, again, &rig->effects);
    pump(rig);
}

void rig_turn(struct rig *rig)
{
    end_turn(rig, false);
}

void rig_turn_again(struct rig *rig)
{
    end_turn(rig, true);
}

void rig_note_log_end(struct rig *rig)
{
    struct store_status status;

    store_status(rig->store, &status);
    rig->options.log_end = status.log_end;
}

void rig_sync(struct rig *rig)
{
    struct event event = {.kind = EVENT_SYNCED, .write = rig->written};

    if (rig->dead || rig->disk_failed || rig->written == rig->synced || !step(rig))
        return;
    if (faulty(rig, ++rig->syncs, rig->fail_sync)) {
        disk_sync_failed(&rig->disk, disk_mark(&rig->disk));
        event.kind = EVENT_SYNC_FAILED;
        event.error = EIO;
        rig->doubt = rig->repeating = true;
    } else {
        rig->doubt = rig->repeating = false;
        disk_sync(&rig->disk, disk_mark(&rig->disk));
        rig->synced = rig->written;
    }
    feed(rig, &event);
    if (rig->syncs % 3 == 0)
        rig_note_log_end(rig);
    unlink_due(rig);
    pump(rig);
}

void rig_settle(struct rig *rig, unsigned turns)
{
    unsigned before;

    do {
        before = rig->steps + rig->reads;
        rig_turn(rig);
        rig_sync(rig);
    } while ((rig->steps + rig->reads != before || store_has_work(rig->store)) && !rig->dead &&
             --turns > 0);
}

uint64_t rig_scrub_step(struct rig *rig, uint64_t bytes)
{
    const unsigned before = rig->effects.count;

    store_scrub(rig->store, bytes, rig->now_ms + 1, &rig->effects);
    return rig->effects.count > before ? rig->effects.at[before].size : 0;
}

void rig_scrub(struct rig *rig, uint64_t bytes)
{
    struct store_status before, now;

    store_status(rig->store, &before);
    do {
        uint64_t asked = rig_scrub_step(rig, bytes);

        assert(asked <= bytes);
        rig_pass(rig, asked > 0 ? 1 : 1000);
        store_status(rig->store, &now);
    } while (now.scrubs == before.scrubs);
}

void rig_stop(struct rig *rig)
{
    while (!rig->dead && !store_stop(rig->store)) {
        rig_turn(rig);
        rig_sync(rig);
    }
    rig_settle(rig, 5);
}

/* --- The model --- */

struct store_key rig_key(const struct rig *rig, enum store_space space, unsigned key,
                         char name[static 16])
{
    int size = snprintf(name, 16, "key-%u", key);

    return (struct store_key){.space = space,
                              .partition = key % RIG_PARTITIONS,
                              .position = position_of(rig, key),
                              .bucket = bytes_of_string("b"),
                              .key = bytes_of(name, (size_t)size)};
}

static void note(struct rig *rig, enum store_space space, unsigned key, uint64_t write,
                 uint32_t version)
{
    struct rig_key *history = &rig->keys[space][key];

    if (history->count == RIG_HISTORY) {
        /* Old states are certain to be over only once something newer is durable: the caller syncs
         * often enough. */
        unsigned drop = RIG_HISTORY / 2;

        assert(history->at[drop].write <= rig->synced);
        history->count -= drop;
        memmove(history->at, history->at + drop, history->count * sizeof(history->at[0]));
    }
    history->at[history->count++] = (struct rig_state){.write = write, .version = version};
}

/* An object tells its key and version, and each of its bytes follows from them. */
static uint8_t object_byte(const struct rig *rig, unsigned key, uint32_t version, size_t index)
{
    if (index < 4)
        return (uint8_t)(version >> (8 * index));
    return (uint8_t)((key * 31 + version * 7 + index) % (rig->text ? 29 : 256));
}

int rig_put(struct rig *rig, enum store_space space, unsigned key, size_t size)
{
    static uint8_t object[RIG_OBJECT_SIZE_MAX];
    char name[16];
    uint32_t version = rig->next_version++;
    struct store_record record = {.key = rig_key(rig, space, key, name)};
    uint64_t write;
    int r;

    assert(size >= 4 && size <= sizeof(object));
    assert(key < rig->key_count);
    if (rig->dead)
        return 0;
    for (size_t i = 0; i < size; i++)
        object[i] = object_byte(rig, key, version, i);
    record.object = bytes_of(object, size);
    record.mint = (struct actor){.run = version, .e = key + 1};
    if (space == STORE_HINT) {
        record.target_count = 1 + key % 3;
        for (unsigned i = 0; i < record.target_count; i++)
            record.targets[i] = 100 + i;
    }
    r = store_put(rig->store, &record, &write);
    if (r == 0)
        note(rig, space, key, write, version);
    return r;
}

int rig_erase(struct rig *rig, enum store_space space, unsigned key)
{
    char name[16];
    struct store_key store_key = rig_key(rig, space, key, name);
    uint64_t write;
    int r;

    if (rig->dead)
        return 0;
    r = rig_remove(rig, &store_key, &write);
    if (r == 0 && write != 0)
        note(rig, space, key, write, 0);
    return r;
}

/* The version, or UINT32_MAX: not what was put under this key. */
static uint32_t recognise(const struct rig *rig, unsigned key)
{
    uint32_t version = 0;
    bool kept = rig->record.key.space == STORE_HINT;

    if (rig->read.size < 4)
        return UINT32_MAX;
    for (unsigned i = 0; i < 4; i++)
        version |= (uint32_t)rig->read.data[i] << (8 * i);
    for (size_t i = 0; i < rig->read.size; i++) {
        if (rig->read.data[i] != object_byte(rig, key, version, i))
            return UINT32_MAX;
    }
    if (rig->record.mint.run != version || rig->record.mint.e != key + 1 ||
        rig->record.key.partition != key % RIG_PARTITIONS ||
        rig->record.target_count != (kept ? 1 + key % 3 : 0))
        return UINT32_MAX;
    return version;
}

int rig_read(struct rig *rig, const struct store_key *key)
{
    int r = store_read(rig->store, key, 1, &rig->effects, &rig->record);

    if (r == STORE_E_PENDING) {
        rig->outcome = STORE_E_PENDING;
        pump(rig);
        for (unsigned i = 0; i < WAITS_MAX && rig->outcome == STORE_E_PENDING; i++)
            rig_pass(rig, 100);
        return rig->outcome;
    }
    buffer_clear(&rig->read);
    if (r == 0)
        buffer_append(&rig->read, rig->record.object.data, rig->record.object.size);
    return r;
}

int rig_get(struct rig *rig, enum store_space space, unsigned key, uint32_t *ret_version)
{
    char name[16];
    struct store_key store_key = rig_key(rig, space, key, name);
    int r = rig_read(rig, &store_key);

    if (r == 0)
        *ret_version = recognise(rig, key);
    return r;
}

static bool may_show(const struct rig_key *history, uint32_t version, bool opened)
{
    for (unsigned i = opened ? 0 : history->count - 1; i < history->count; i++) {
        if (history->at[i].version == version)
            return true;
    }
    return false;
}

/* The key's item against what a read of it has just given. */
static bool tree_shows(const struct rig *rig, unsigned number, int outcome)
{
    const struct merkle_source tree = store_merkle_source(rig->store);
    struct merkle_item items[RIG_KEYS];
    char name[16];
    struct store_key key = rig_key(rig, STORE_OWN, number, name);
    const struct bytes object = outcome == 0 ? buffer_bytes(&rig->read) : bytes_of(NULL, 0);
    unsigned count =
        tree.items(tree.context, (struct merkle_range){key.position, 64}, items, RIG_KEYS);

    store_set_fingerprint(rig->store, &key);
    for (unsigned i = 0; i < count; i++) {
        if (items[i].fingerprint == key.fingerprint)
            return outcome != STORE_E_ABSENT && items[i].hash == merkle_hash(key.position, object);
    }
    return outcome == STORE_E_ABSENT;
}

static const char *check_key(struct rig *rig, enum store_space space, unsigned key, bool opened)
{
    static char complaint[200];
    struct rig_key *history = &rig->keys[space][key];
    struct store_status status;
    uint32_t version = 0;
    int r = rig_get(rig, space, key, &version);
    bool shown = (r == 0 && version != 0) || r == STORE_E_ABSENT;

    if (space == STORE_OWN && (shown || r == STORE_E_UNREADABLE) && !tree_shows(rig, key, r))
        return "an item of the tree differs from its record";
    store_status(rig->store, &status);
    /* Recovery takes a hole before a later write for damage. Then the newest version cannot be
     * read or, if the hole held a list of segments, a version that was cut off before. */
    if (r == STORE_E_UNREADABLE &&
        (rig->lies || (rig->holes && (history->count > 1 || status.lost_keys))))
        return NULL;
    /* A store that knows that it lost something may be behind, but never shows what was not put. */
    if (shown && (may_show(history, version, opened) ||
                  (rig->lies && status.lost_keys && version < rig->next_version))) {
        if (opened)
            *history = (struct rig_key){.count = 1, .at = {{.version = version}}};
        return NULL;
    }
    (void)snprintf(complaint, sizeof(complaint),
                   "space %d key %u: outcome %d version %u; certain %u, newest %u of %u", space,
                   key, r, version, history->at[0].version, history->at[history->count - 1].version,
                   history->count);
    return complaint;
}

static const char *check(struct rig *rig, bool opened)
{
    struct store_status status;

    store_status(rig->store, &status);
    if (!rig->lies && !rig->holes && (status.lost_keys || status.unreadable > 0))
        return "the store complains of damage that nothing did";
    for (unsigned i = 0; i < 2 * rig->key_count; i++) {
        const char *complaint = check_key(rig, (enum store_space)(i % 2), i / 2, opened);

        if (complaint)
            return complaint;
    }
    return tree_adds_up(rig) ? NULL : "the sums of the tree differ from its items";
}

const char *rig_check(struct rig *rig)
{
    return check(rig, false);
}

const char *rig_check_opened(struct rig *rig)
{
    return check(rig, true);
}

void rig_flip(struct rig *rig, uint64_t file, uint64_t bit)
{
    for (unsigned i = 0; i < rig->disk.file_count; i++) {
        struct disk_file *at = &rig->disk.files[i];

        if (at->id != file)
            continue;
        at->seen.data[bit / 8] ^= (uint8_t)(1 << (bit % 8));
        if (bit / 8 < at->safe.size)
            at->safe.data[bit / 8] ^= (uint8_t)(1 << (bit % 8));
    }
    rig->lies = true;
}
