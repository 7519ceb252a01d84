/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/touches/touches.h"

#include "proto/base/memory.h"
#include "proto/model/transaction_state.h"
#include "proto/wire/touched.h"

enum {
    VISITED_MAX = 16384, /* entries for one question, whether it has chosen them or not */
    OVERHEAD_BYTES = 32, /* for an entry's pointer, and for the allocator */
    /* A new watch may begin so far before the end of the list, instead of adding entries again. */
    RECENT_BYTES = TOUCHES_BYTES_MAX / 8,
};

struct touch {
    uint64_t version; /* a backup saves this one if it finds the register absent */
    /* Only for an unfinished register: */
    uint64_t position;
    bool listed;
    uint64_t place, written_bytes; /* those of `touches` when it was last listed */

    size_t size;
    uint8_t name[];
};

static struct touch **entries_of(const struct touches *touches)
{
    return (struct touch **)(void *)touches->list.data;
}

static size_t count_of(const struct touches *touches)
{
    return touches->list.size / sizeof(struct touch *);
}

static size_t bytes_taken(const struct touch *touch)
{
    return sizeof(*touch) + touch->size + OVERHEAD_BYTES;
}

uint64_t touches_end(const struct touches *touches)
{
    return touches->first + count_of(touches);
}

/* --- the list --- */

static void drop_oldest(struct touches *touches, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        touches->list_bytes -= bytes_taken(entries_of(touches)[i]);
        mem_free(entries_of(touches)[i]);
    }
    if (count > 0)
        buffer_consume(&touches->list, count * sizeof(struct touch *));
    touches->first += count;
}

static void add_to_list(struct touches *touches, struct touch *unfinished)
{
    struct touch *copy = mem_alloc(sizeof(*copy) + unfinished->size);

    while (touches->list_bytes + bytes_taken(unfinished) > TOUCHES_BYTES_MAX)
        drop_oldest(touches, (count_of(touches) + 1) / 2);
    unfinished->listed = true;
    unfinished->place = touches_end(touches);
    unfinished->written_bytes = touches->written_bytes;
    memcpy(copy, unfinished, sizeof(*copy) + unfinished->size);
    buffer_append(&touches->list, &copy, sizeof(struct touch *));
    touches->list_bytes += bytes_taken(copy);
}

static void drop_list(struct touches *touches)
{
    drop_oldest(touches, count_of(touches));
    buffer_fini(&touches->list);
    touches->until_ms = 0;
    touches->first++; /* a watch that had read everything must notice the gap too */
}

/* --- writes --- */

/* A snapshot's intent is no touch, because a snapshot changes nothing and is never held. */
static bool is_touch(struct bytes record, uint64_t *ret_version)
{
    const struct bytes state = register_state_of(record);
    struct register_view view;
    struct intent intent;

    if (!register_state_has_transaction(state) || !register_view_of(state, &view))
        return false;
    *ret_version = view.version;
    if (!intent_decode(view.intent, &intent) || intent.action == REGISTER_GET)
        return view.decisions.size > 0;
    *ret_version = MAX(view.version, intent.version);
    return true;
}

/* Returns the name's key in `unfinished`. */
static uint64_t key_of(const struct store_key *key)
{
    return map_key(digest64(key->key) ^ key->position);
}

void touches_note(struct touches *touches, const struct store_record *record)
{
    const struct bytes name = record->key.key;
    struct touch *touch;
    uint64_t version;

    if (touches->unfinished.count > 0)
        mem_free(map_remove(&touches->unfinished, key_of(&record->key)));
    if (!is_touch(record->object, &version))
        return;
    touch = mem_alloc(sizeof(*touch) + name.size);
    touch->version = version;
    touch->position = record->key.position;
    touch->size = name.size;
    memcpy(touch->name, name.data, name.size);
    map_set(&touches->unfinished, key_of(&record->key), touch);
    if (touches->until_ms == 0)
        return;
    touches->written_bytes += bytes_taken(touch);
    add_to_list(touches, touch);
}

void touches_forget_erased(struct touches *touches, const struct store *store)
{
    MAP_FOR_EACH (struct touch, touch, &touches->unfinished) {
        const struct store_key key = {.space = STORE_OWN,
                                      .position = touch->position,
                                      .key = bytes_of(touch->name, touch->size)};

        if (store_size(store, &key) == 0)
            mem_free(map_remove(&touches->unfinished, key_of(&key)));
    }
}

/* --- watches --- */

/* It reuses recent entries. Otherwise a client could begin watch after watch, and so push the
 * entries of other backups out of the list. */
uint64_t touches_begin(struct touches *touches, uint64_t now_ms)
{
    uint64_t place = touches_end(touches);

    touches->until_ms = now_ms + TOUCHES_KEPT_MS;
    MAP_FOR_EACH (struct touch, touch, &touches->unfinished) {
        if (!touch->listed || touch->place < touches->first ||
            touches->written_bytes - touch->written_bytes > RECENT_BYTES)
            add_to_list(touches, touch);
        place = MIN(place, touch->place);
    }
    return place;
}

bool touches_read(struct touches *touches, uint64_t now_ms, struct bytes choice, size_t size_max,
                  uint64_t *place, struct buffer *guests)
{
    uint64_t end;

    if (touches->until_ms == 0 || *place < touches->first || *place > touches_end(touches))
        return false;
    touches->until_ms = now_ms + TOUCHES_KEPT_MS;
    end = MIN(touches_end(touches), *place + VISITED_MAX);
    for (; *place < end && guests->size < size_max; ++*place) {
        const struct touch *touch = entries_of(touches)[*place - touches->first];
        const struct bytes name = bytes_of(touch->name, touch->size);
        struct bytes bucket, key;

        if (register_name_split(name, &bucket, &key) && choice_has(choice, bucket))
            guest_append(guests, name, touch->version);
    }
    return true;
}

void touches_tick(struct touches *touches, uint64_t now_ms)
{
    if (touches->until_ms != 0 && now_ms >= touches->until_ms)
        drop_list(touches);
}

void touches_fini(struct touches *touches)
{
    drop_list(touches);
    map_free_values(&touches->unfinished);
}
