/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/compression/dictionaries.h"

#include "node/store/private.h"
#include "proto/base/memory.h"

#include <inttypes.h>

enum {
    SERIAL_BITS = 28,
    SERIAL_MAX = (1 << SERIAL_BITS) - 1,
    FILE_SIZE_MAX = LOG_CHUNK_SIZE + LOG_RECORD_SIZE + CODEC_DICTIONARY_SIZE_MAX,
    BLOCK_SIZE = 4096,
    RETRY_MS = 10000,
};

/* A file's id contains the id of its dictionary, so the dictionary is known even if the file is
 * damaged. */
static uint32_t dictionary_id_of(const struct dictionary_file *file)
{
    return (uint32_t)(file->id >> SERIAL_BITS);
}

/* Returns the slot of the dictionary with this id, or DICTIONARY_SLOTS if there is none. */
static unsigned find_slot(const struct store_dictionaries *dictionaries, uint32_t id)
{
    unsigned at = 0;

    while (at < DICTIONARY_SLOTS &&
           (dictionaries->slots[at].sequence == 0 || dictionaries->slots[at].dictionary.id != id))
        at++;
    return at;
}

static void find_newest(struct store_dictionaries *dictionaries)
{
    dictionaries->newest = NULL;
    for (unsigned i = 0; i < DICTIONARY_SLOTS; i++) {
        struct dictionary_slot *slot = &dictionaries->slots[i];

        dictionary_stop_writing(&slot->dictionary);
        if (slot->sequence > (dictionaries->newest ? dictionaries->newest->sequence : 0))
            dictionaries->newest = slot;
    }
}

static bool fill_slot(struct store_dictionaries *dictionaries, struct dictionary *dictionary,
                      uint64_t sequence)
{
    unsigned at = 0;

    assert(sequence != 0);
    if (dictionaries->count == DICTIONARY_SLOTS ||
        find_slot(dictionaries, dictionary->id) < DICTIONARY_SLOTS)
        return false;
    while (dictionaries->slots[at].sequence != 0)
        at++;
    dictionaries->slots[at] =
        (struct dictionary_slot){.dictionary = *dictionary, .sequence = sequence};
    *dictionary = (struct dictionary){0};
    dictionaries->count++;
    find_newest(dictionaries);
    return true;
}

static void add_file(struct store_dictionaries *dictionaries, uint64_t id, uint64_t size)
{
    dictionaries->files =
        mem_resize(dictionaries->files, dictionaries->file_count + 1, sizeof(*dictionaries->files));
    dictionaries->files[dictionaries->file_count++] =
        (struct dictionary_file){.id = id, .size = size};
    dictionaries->next_file = dictionaries->file_count;
}

void store_dictionaries_fini(struct store_dictionaries *dictionaries)
{
    for (unsigned i = 0; i < DICTIONARY_SLOTS; i++)
        dictionary_fini(&dictionaries->slots[i].dictionary);
    mem_free(dictionaries->files);
    *dictionaries = (struct store_dictionaries){0};
}

/* --- Using them --- */

bool store_dictionaries_add(struct store *store, struct dictionary *dictionary)
{
    struct store_dictionaries *dictionaries = &store->dictionaries;
    const uint64_t sequence = dictionaries->newest ? dictionaries->newest->sequence + 1 : 1;
    const unsigned at = find_slot(dictionaries, dictionary->id);
    struct dictionary_slot *same = at < DICTIONARY_SLOTS ? &dictionaries->slots[at] : NULL;

    if (!same || !same->retired ||
        !bytes_equal(buffer_bytes(&same->dictionary.bytes), buffer_bytes(&dictionary->bytes)))
        return fill_slot(dictionaries, dictionary, sequence);
    /* The live records have produced the very same dictionary again, so it contains nothing that
     * must be erased. */
    same->retired = same->saved = false;
    same->sequence = sequence;
    find_newest(dictionaries);
    return true;
}

struct dictionary *store_dictionaries_current(const struct store *store)
{
    struct dictionary_slot *newest = store->dictionaries.newest;

    return store->options.compression && newest && newest->saved && !newest->retired
               ? &newest->dictionary
               : NULL;
}

void store_dictionaries_retire(struct store *store)
{
    for (unsigned i = 0; i < DICTIONARY_SLOTS; i++)
        store->dictionaries.slots[i].retired = store->dictionaries.slots[i].sequence != 0;
}

uint32_t store_dictionaries_retired(const struct store *store)
{
    uint32_t retired = 0;

    for (unsigned i = 0; i < DICTIONARY_SLOTS; i++)
        retired |= (uint32_t)store->dictionaries.slots[i].retired << i;
    return retired;
}

bool store_dictionaries_has_leftovers(const struct store *store)
{
    const struct store_dictionaries *dictionaries = &store->dictionaries;

    for (unsigned i = 0; i < dictionaries->file_count; i++) {
        if (find_slot(dictionaries, dictionary_id_of(&dictionaries->files[i])) == DICTIONARY_SLOTS)
            return true;
    }
    return store_dictionaries_retired(store) != 0;
}

bool store_decompress(const struct store *store, struct codec *codec, struct log_record *record)
{
    struct bytes *object = &record->record.object;
    const unsigned at = find_slot(&store->dictionaries, codec_dictionary_id(*object));

    assert(record->compressed);
    return at < DICTIONARY_SLOTS && record->size <= INDEX_COMPRESSED_MAX &&
           codec_decompress(codec, &store->dictionaries.slots[at].dictionary, *object, object) &&
           log_record_size(&record->record) <= INDEX_COMPRESSED_MAX &&
           log_record_size(&record->record) > record->size;
}

uint32_t store_dictionaries_bit(const struct store *store, struct bytes compressed)
{
    const unsigned at = find_slot(&store->dictionaries, codec_dictionary_id(compressed));

    return at < DICTIONARY_SLOTS ? UINT32_C(1) << at : 0;
}

/* --- Reading the files --- */

void store_dictionaries_start(struct store *store, const struct store_segment *files,
                              unsigned count)
{
    struct store_dictionaries *dictionaries = &store->dictionaries;

    for (unsigned i = 0; i < count; i++) {
        assert(files[i].id >= STORE_DICTIONARY);
        add_file(dictionaries, files[i].id, files[i].size);
        dictionaries->serial = MAX(dictionaries->serial, (uint32_t)(files[i].id & SERIAL_MAX));
    }
    dictionaries->next_file = 0;
}

bool store_dictionaries_next_read(const struct store *store, struct effect *ret_read)
{
    const struct store_dictionaries *dictionaries = &store->dictionaries;
    const struct dictionary_file *file;

    if (dictionaries->next_file == dictionaries->file_count)
        return false;
    file = &dictionaries->files[dictionaries->next_file];
    *ret_read = (struct effect){.kind = EFFECT_DISK_READ,
                                .file = file->id,
                                .size = MAX(MIN(file->size, FILE_SIZE_MAX), UINT64_C(1))};
    return true;
}

/* Loads the dictionary from a file's bytes. Returns false if the file is not whole. */
static bool take_file(struct store *store, const struct dictionary_file *file, struct bytes bytes)
{
    struct log_location location = {.store_id = store->options.store_id, .segment = file->id};
    CLEANUP(dictionary_fini) struct dictionary dictionary = {0};
    struct log_record record;
    struct log_chunk chunk;

    if (log_decode_chunk(location, bytes, &chunk) != 0 ||
        chunk.payload_size > bytes.size - LOG_CHUNK_SIZE)
        return false;
    location.offset = LOG_CHUNK_SIZE;
    bytes = bytes_of(bytes.data + LOG_CHUNK_SIZE, chunk.payload_size);
    if (log_decode_record(location, bytes, &record) != 0 || record.kind != LOG_DICTIONARY ||
        record.sequence == 0 || record.object_crc != dictionary_id_of(file))
        return false;
    return find_slot(&store->dictionaries, record.object_crc) < DICTIONARY_SLOTS ||
           (dictionary_init(&dictionary, record.record.object) &&
            fill_slot(&store->dictionaries, &dictionary, record.sequence));
}

static void count_copies(struct store_dictionaries *dictionaries)
{
    for (unsigned i = 0; i < DICTIONARY_SLOTS; i++)
        dictionaries->slots[i].copies = 0;
    dictionaries->bad_files = 0;
    for (unsigned i = 0; i < dictionaries->file_count; i++) {
        const struct dictionary_file *file = &dictionaries->files[i];

        if (file->whole)
            dictionaries->slots[find_slot(dictionaries, dictionary_id_of(file))].copies++;
        else
            dictionaries->bad_files++;
    }
}

void store_dictionaries_take_read(struct store *store, const struct event *event,
                                  struct effects *effects)
{
    struct store_dictionaries *dictionaries = &store->dictionaries;
    struct dictionary_file *file = &dictionaries->files[dictionaries->next_file++];

    assert(dictionaries->next_file <= dictionaries->file_count);
    dictionaries->tag = 0;
    file->error = event->error;
    file->whole = event->error == 0 && take_file(store, file, event->bytes);
    if (!file->whole && !store->options.read_only && (event->error == 0 || !store->recovery)) {
        effects_log(effects, LOG_WARNING,
                    "dictionary-damaged file=%016" PRIx64 ".dict hint=\"this copy of a compression "
                    "dictionary is damaged, missing or unfinished; the other copy replaces it\"",
                    file->id);
    }
    if (dictionaries->next_file == dictionaries->file_count)
        count_copies(dictionaries);
}

const struct dictionary_file *store_dictionaries_refused(const struct store *store)
{
    const struct store_dictionaries *dictionaries = &store->dictionaries;

    for (unsigned i = 0; i < dictionaries->file_count; i++) {
        const struct dictionary_file *file = &dictionaries->files[i];

        if (file->error != 0 && find_slot(dictionaries, dictionary_id_of(file)) == DICTIONARY_SLOTS)
            return file;
    }
    return NULL;
}

/* --- Writing and removing the files --- */

/* Removes the files of one dictionary among those from `first` to before `end`. */
static void remove_files(struct store *store, uint32_t id, unsigned first, unsigned end,
                         struct effects *effects)
{
    struct store_dictionaries *dictionaries = &store->dictionaries;
    unsigned kept = first;

    assert(dictionaries->next_file == dictionaries->file_count);
    for (unsigned i = first; i < dictionaries->file_count; i++) {
        const struct dictionary_file *file = &dictionaries->files[i];
        const struct effect unlink = {
            .kind = EFFECT_DISK_UNLINK,
            .file = file->id,
            .after = {.write = store->writer.last_number, .synced = true}};

        if (i < end && dictionary_id_of(file) == id)
            effects_add(effects, &unlink, bytes_of(NULL, 0));
        else
            dictionaries->files[kept++] = *file;
    }
    dictionaries->next_file = dictionaries->file_count = kept;
}

static void begin_saving(struct store *store, struct dictionary_slot *slot, struct effects *effects)
{
    struct store_dictionaries *dictionaries = &store->dictionaries;
    const struct log_record record = {.kind = LOG_DICTIONARY,
                                      .sequence = slot->sequence,
                                      .record.object = buffer_bytes(&slot->dictionary.bytes)};

    dictionaries->saving.slot = slot;
    dictionaries->saving.asides_lost = store->writer.asides_lost;
    for (unsigned copy = 0; copy < DICTIONARY_COPIES; copy++) {
        const uint64_t id = STORE_DICTIONARY | (uint64_t)slot->dictionary.id << SERIAL_BITS |
                            (++dictionaries->serial & SERIAL_MAX);
        uint64_t size;

        dictionaries->saving.write =
            store_writer_write_aside(&store->writer, id, 0, &record, &size);
        add_file(dictionaries, id, size);
    }
    store_writer_emit(&store->writer, effects);
    store_writer_request_sync(dictionaries->saving.write, effects);
}

/* Ends the saving once its write number is synced. That alone does not prove success, because the
 * writer drops a failed write aside and gives its number to an empty chunk. So `asides_lost` is
 * checked too. */
static void end_saving(struct store *store, struct effects *effects)
{
    struct store_dictionaries *dictionaries = &store->dictionaries;
    struct dictionary_slot *slot = TAKE(dictionaries->saving.slot);
    const unsigned first_new = dictionaries->file_count - DICTIONARY_COPIES;

    if (store->writer.asides_lost != dictionaries->saving.asides_lost) {
        remove_files(store, slot->dictionary.id, first_new, dictionaries->file_count, effects);
        dictionaries->retry_ms = store->now_ms + RETRY_MS;
        return;
    }
    remove_files(store, slot->dictionary.id, 0, first_new, effects);
    slot->copies = DICTIONARY_COPIES;
    slot->saved = true;
    store->compaction.look = true;
}

static bool is_busy(const struct store_dictionaries *dictionaries)
{
    return dictionaries->saving.slot || dictionaries->next_file < dictionaries->file_count;
}

static struct dictionary_slot *find_unsaved(struct store *store)
{
    struct store_dictionaries *dictionaries = &store->dictionaries;

    for (unsigned i = 0; i < DICTIONARY_SLOTS; i++) {
        struct dictionary_slot *slot = &dictionaries->slots[i];

        if (slot->sequence != 0 && slot->copies < DICTIONARY_COPIES)
            return slot;
    }
    return store->options.compression && !dictionaries->newest->saved ? dictionaries->newest : NULL;
}

void store_dictionaries_turn(struct store *store, struct effects *effects)
{
    struct store_dictionaries *dictionaries = &store->dictionaries;
    struct dictionary_slot *slot;

    assert(dictionaries->newest);
    if (dictionaries->saving.slot && dictionaries->saving.write <= store->writer.synced)
        end_saving(store, effects);
    if (!dictionaries->look || is_busy(dictionaries) || store->stopping || store->failed_once ||
        store->now_ms < dictionaries->retry_ms)
        return;
    dictionaries->look = false;
    slot = find_unsaved(store);
    /* A write that finds no space would stall the log as well. */
    if (slot &&
        (store->total_bytes == 0 ||
         store->free_bytes > 2 * (DICTIONARY_COPIES * slot->dictionary.bytes.size + BLOCK_SIZE)))
        begin_saving(store, slot, effects);
}

static uint32_t find_needed(const struct store *store)
{
    const struct store_dictionaries *dictionaries = &store->dictionaries;
    uint32_t needed = 0;

    for (unsigned i = 0; i < store->segments.count; i++)
        needed |= store->segments.at[i].dictionaries;
    if (store->options.compression && dictionaries->newest && !dictionaries->newest->retired)
        needed |= UINT32_C(1) << (dictionaries->newest - dictionaries->slots);
    return needed;
}

/* Removes the dictionaries that no segment needs. It also removes the files of those that could not
 * be loaded, once the scrub has read every segment. */
static void remove_unneeded(struct store *store, struct effects *effects)
{
    struct store_dictionaries *dictionaries = &store->dictionaries;
    const uint32_t needed = find_needed(store);

    for (unsigned i = 0; i < DICTIONARY_SLOTS; i++) {
        struct dictionary_slot *slot = &dictionaries->slots[i];

        if (slot->sequence == 0 || (needed & UINT32_C(1) << i))
            continue;
        remove_files(store, slot->dictionary.id, 0, dictionaries->file_count, effects);
        /* A probe may have failed because it made the same dictionary, or found no free slot. */
        for (unsigned at = 0; slot->retired && at < store->segments.count; at++)
            store->segments.at[at].probed = 0;
        dictionary_fini(&slot->dictionary);
        *slot = (struct dictionary_slot){0};
        dictionaries->count--;
        find_newest(dictionaries);
    }
    for (unsigned i = 0; needed != UINT32_MAX && i < dictionaries->file_count; i++) {
        const uint32_t id = dictionary_id_of(&dictionaries->files[i]);

        if (find_slot(dictionaries, id) == DICTIONARY_SLOTS)
            remove_files(store, id, 0, dictionaries->file_count, effects);
    }
}

void store_dictionaries_tick(struct store *store, struct effects *effects)
{
    struct store_dictionaries *dictionaries = &store->dictionaries;
    struct effect read;

    if (dictionaries->count == 0 && dictionaries->file_count == 0 && dictionaries->memory == 0)
        return;
    dictionaries->look = true;
    if (!is_busy(dictionaries))
        remove_unneeded(store, effects);
    if (!is_busy(dictionaries) && dictionaries->scrubs != store->scrub.passes) {
        dictionaries->scrubs = store->scrub.passes;
        dictionaries->next_file = 0;
    }
    if (dictionaries->tag == 0 && store_dictionaries_next_read(store, &read)) {
        read.to = dictionaries->tag = STORE_TAG_OWN | ++store->next_tag;
        effects_add(effects, &read, bytes_of(NULL, 0));
    }
    dictionaries->memory = codec_memory(&store->codec);
    for (unsigned i = 0; i < DICTIONARY_SLOTS; i++)
        dictionaries->memory += dictionary_memory(&dictionaries->slots[i].dictionary);
}
