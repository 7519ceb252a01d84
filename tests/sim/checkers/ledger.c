/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/checkers/ledger.h"

#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "tests/sim/queries/documents.h"

#include <stdio.h>

enum { INDEX_AT = 6 }; /* in a request id, behind the time */

/* A value is a mark, its number and some padding. In a document, these form a first member, and
 * each byte of the number is a character that stands for five bits. */
enum { MARK_SIZE = 8, NUMBER_SIZE = 4, DIGIT_BITS = 5 };
static const uint8_t binary_mark[MARK_SIZE] = {0x9e, 'S', 'h', 'o', 'a', 'l', 0x01, 0xe3};
static const uint8_t document_mark[MARK_SIZE] = {'{', '"', '~', 'i', 'd', '"', ':', '"'};

static const struct {
    enum key_class class;
    const char *bucket, *key, *name;
} keys[LEDGER_KEYS] = {
    {KEY_STRICT, "carts", "a", "carts/a"}, {KEY_STRICT, "carts", "b", "carts/b"},
    {KEY_STRICT, "carts", "c", "carts/c"}, {KEY_STRICT, "carts", "d", "carts/d"},
    {KEY_STRICT, "carts", "e", "carts/e"}, {KEY_STRICT, "users", "a", "users/a"},
    {KEY_STRICT, "users", "b", "users/b"}, {KEY_LOOSE, "pages", "a", "pages/a"},
    {KEY_LOOSE, "pages", "b", "pages/b"},  {KEY_LOOSE, "pages", "c", "pages/c"},
    {KEY_LWW, "latest", "a", "latest/a"},  {KEY_LWW, "latest", "b", "latest/b"},
};

/* In a run with groups, the keys a to e have these names. The last one is in no group. */
static const char *const grouped_names[] = {"b/a", "b/b", "b/c", "c/d", "e"};
static bool uses_groups;

void ledger_use_groups(bool groups)
{
    uses_groups = groups;
}

enum key_class ledger_class(unsigned key)
{
    assert(key < LEDGER_KEYS);
    return keys[key].class;
}

struct bytes ledger_bucket(unsigned key)
{
    assert(key < LEDGER_KEYS);
    return bytes_of_string(keys[key].bucket);
}

struct bytes ledger_key_bytes(unsigned key)
{
    assert(key < LEDGER_KEYS);
    return bytes_of_string(uses_groups ? grouped_names[keys[key].key[0] - 'a'] : keys[key].key);
}

const char *ledger_key_name(unsigned key)
{
    assert(key < LEDGER_KEYS);
    return keys[key].name;
}

int ledger_key_find(struct bytes bucket, struct bytes key)
{
    for (unsigned i = 0; i < LEDGER_KEYS; i++) {
        if (bytes_equal(bucket, ledger_bucket(i)) && bytes_equal(key, ledger_key_bytes(i)))
            return (int)i;
    }
    return -1;
}

void ledger_init(struct ledger *ledger)
{
    *ledger = (struct ledger){.value_count = 1, .value_capacity = 256};
    ledger->values = mem_alloc(ledger->value_capacity * sizeof(*ledger->values));
    for (size_t i = 0; i < sizeof(ledger->padding); i++)
        ledger->padding[i] = (uint8_t)i == binary_mark[0] ? 0 : (uint8_t)i;
}

void ledger_use_documents(struct ledger *ledger, uint64_t seed)
{
    ledger->has_documents = true;
    ledger->document_draws.state = seed;
    for (size_t i = 0; i < sizeof(ledger->padding); i++) /* none of these needs an escape */
        ledger->padding[i] = (uint8_t)('#' + ledger->padding[i] % ('\\' - '#'));
}

static void forget_due(struct due *due)
{
    for (unsigned r = 0; due && r <= LEDGER_OWNERS_MAX; r++) {
        version_vector_fini(&due[r].clock);
        due[r].last_write = 0;
    }
}

void ledger_fini(struct ledger *ledger)
{
    for (unsigned i = 0; i < ledger->op_count; i++) {
        context_fini(&ledger->ops[i].context);
        context_fini(&ledger->ops[i].covers);
        mem_free(ledger->ops[i].shown);
        forget_due(ledger->ops[i].due);
        mem_free(ledger->ops[i].due);
        version_vector_fini(&ledger->ops[i].on_disks);
    }
    for (unsigned i = 1; i < ledger->value_count; i++)
        mem_free(ledger->values[i].mints);
    for (unsigned i = 0; i < LEDGER_KEYS; i++) {
        version_vector_fini(&ledger->key[i].claimed);
        version_vector_fini(&ledger->key[i].purged);
        forget_due(ledger->key[i].due);
    }
    mem_free(ledger->ops);
    mem_free(ledger->values);
    mem_free(ledger->dots);
    *ledger = (struct ledger){0};
}

static unsigned add_value(struct ledger *ledger, unsigned op, size_t size)
{
    unsigned number = ledger->value_count++;

    if (number == ledger->value_capacity) {
        ledger->value_capacity *= 2;
        ledger->values =
            mem_resize(ledger->values, ledger->value_capacity, sizeof(*ledger->values));
    }
    assert(size <= LEDGER_VALUE_SIZE_MAX);
    ledger->values[number] = (struct value){.op = op, .size = MAX(size, LEDGER_VALUE_SIZE_MIN)};
    if (ledger->has_documents) {
        ledger->values[number].document =
            ledger->next_document
                ? ledger->next_document
                : document_draw(&ledger->document_draws, ledger->ops[op].key % 3 == 1);
    }
    return number;
}

static bool empties(const struct op *op)
{
    return op->kind == OP_DELETE || op->expires;
}

static struct due *copy_due(const struct due *due)
{
    struct due *copy = mem_alloc((LEDGER_OWNERS_MAX + 1) * sizeof(*copy));

    for (unsigned r = 0; r <= LEDGER_OWNERS_MAX; r++) {
        version_vector_copy(&copy[r].clock, &due[r].clock);
        copy[r].last_write = due[r].last_write;
    }
    return copy;
}

unsigned ledger_begin(struct ledger *ledger, const struct op *op, size_t size)
{
    struct ledger_key *key = &ledger->key[op->key];
    uint32_t index = ledger->op_count++;

    if (index == ledger->op_capacity) {
        ledger->op_capacity = MAX(256U, ledger->op_capacity * 2);
        ledger->ops = mem_resize(ledger->ops, ledger->op_capacity, sizeof(*ledger->ops));
    }
    ledger->ops[index] = *op;
    memcpy(ledger->ops[index].id.bytes + INDEX_AT, &index, sizeof(index));
    if (op->kind == OP_GET)
        ledger->ops[index].due = copy_due(key->due);
    else
        version_vector_join(&key->claimed, &op->context.clock);
    if (op->kind == OP_PUT)
        ledger->ops[index].value = add_value(ledger, index, size);
    key->blind.open += op->blind;
    key->emptying.open += empties(op);
    return index;
}

struct op *ledger_op_find(struct ledger *ledger, const struct request_id *id)
{
    uint32_t index;

    memcpy(&index, id->bytes + INDEX_AT, sizeof(index));
    if (index >= ledger->op_count || request_id_compare(&ledger->ops[index].id, id) != 0)
        return NULL;
    return &ledger->ops[index];
}

uint64_t ledger_until_us(const struct op *write)
{
    bool once = write->state == OP_DONE && write->attempts == 1 && !write->forwarded;

    if (write->state == OP_OPEN)
        return UINT64_MAX;
    if (write->state == OP_REFUSED)
        return 0;
    if (!write->blind)
        return write->begin_us;
    return once || write->pinned ? write->end_us : write->timeout_us;
}

static void end_removal(struct removals *removals, unsigned op, uint64_t until_us)
{
    removals->open--;
    removals->second_us = MAX(removals->second_us, MIN(removals->latest_us, until_us));
    if (until_us <= removals->latest_us)
        return;
    removals->latest_us = until_us;
    removals->latest_op = op;
}

void ledger_end(struct ledger *ledger, unsigned index)
{
    struct op *op = &ledger->ops[index];

    forget_due(op->due);
    mem_free(TAKE(op->due));
    version_vector_fini(&op->on_disks);
    if (op->blind)
        end_removal(&ledger->key[op->key].blind, index, ledger_until_us(op));
    if (empties(op))
        end_removal(&ledger->key[op->key].emptying, index, ledger_until_us(op));
}

bool ledger_emptied_since(const struct ledger *ledger, unsigned key, uint64_t since_us)
{
    return ledger->key[key].emptying.open > 0 || ledger->key[key].emptying.latest_us >= since_us;
}

bool ledger_escapes_by_rescue(const struct ledger *ledger, unsigned value, const struct op *write)
{
    const struct value *put = &ledger->values[value];
    const bool elsewhere = write->forwarded || write->receivers != put->rescued_by;
    const bool lww = ledger_class(write->key) == KEY_LWW;

    return excused(lww ? EXCUSE_RESCUED_LAST_WRITE : EXCUSE_RESCUED_AFTER_PURGE,
                   elsewhere && write->begin_us < put->rescued_past_us) ||
           excused(EXCUSE_RESCUED_BESIDE_OLDER,
                   put->spared_by & ledger->values[write->value].rescued_by);
}

bool ledger_still_due(const struct op *write)
{
    return !write->lost_silently && (int)BITS_COUNT(write->wiped) < write->owners;
}

void ledger_add_due(struct ledger *ledger, const struct op *write, unsigned n_max)
{
    const struct value *value = &ledger->values[write->value];

    assert(write->state == OP_DONE && write->kind != OP_GET);
    if (!ledger_still_due(write))
        return;
    for (unsigned r = 1; r <= LEDGER_OWNERS_MAX; r++) {
        struct due *due = &ledger->key[write->key].due[r];

        if (write->owners + (int)r <= (int)n_max)
            continue;
        version_vector_join(&due->clock, &write->context.clock);
        if (value->mint_count == 1 && !write->lww)
            version_vector_add(&due->clock, value->mints[0].dot);
        due->last_write = MAX(due->last_write, 1 + (unsigned)(write - ledger->ops));
    }
}

void ledger_renew_due(struct ledger *ledger, unsigned n_max)
{
    for (unsigned i = 0; i < LEDGER_KEYS; i++)
        forget_due(ledger->key[i].due);
    for (unsigned i = 0; i < ledger->op_count; i++) {
        const struct op *op = &ledger->ops[i];

        if (op->kind != OP_GET && op->state == OP_DONE)
            ledger_add_due(ledger, op, n_max);
    }
}

static const uint8_t *mark_of(const struct ledger *ledger)
{
    return ledger->has_documents ? document_mark : binary_mark;
}

/* What follows the mark and the number. */
static struct bytes padding(const struct ledger *ledger, unsigned value)
{
    return bytes_of(ledger->padding + value * 31 % 256,
                    ledger->values[value].size - MARK_SIZE - NUMBER_SIZE);
}

static void append_document(const struct ledger *ledger, unsigned value, struct buffer *buffer)
{
    assert(value >> NUMBER_SIZE * DIGIT_BITS == 0);
    for (unsigned i = 0; i < NUMBER_SIZE; i++)
        buffer_append_u8(buffer, (uint8_t)('0' + (value >> i * DIGIT_BITS) % (1 << DIGIT_BITS)));
    buffer_append(buffer, padding(ledger, value).data, padding(ledger, value).size);
    buffer_append_u8(buffer, '"');
    document_finish(ledger->values[value].document, buffer);
}

void ledger_value_bytes(const struct ledger *ledger, unsigned value, struct buffer *buffer)
{
    assert(value > 0 && value < ledger->value_count);
    buffer_append(buffer, mark_of(ledger), MARK_SIZE);
    if (ledger->has_documents) {
        append_document(ledger, value, buffer);
        return;
    }
    buffer_append_u32(buffer, value);
    buffer_append(buffer, padding(ledger, value).data, padding(ledger, value).size);
}

/* The number of the value that the reader is at; 0: none. */
static unsigned read_number(const struct ledger *ledger, struct reader *reader)
{
    uint32_t value = 0;

    if (reader->rest.size < MARK_SIZE + NUMBER_SIZE ||
        memcmp(reader->rest.data, mark_of(ledger), MARK_SIZE) != 0)
        return 0;
    (void)reader_u64(reader);
    if (!ledger->has_documents)
        value = reader_u32(reader);
    for (unsigned i = 0; ledger->has_documents && i < NUMBER_SIZE; i++) {
        const uint32_t digit = (uint32_t)(reader_u8(reader) - '0');

        value |= digit >> DIGIT_BITS ? UINT32_MAX : digit << i * DIGIT_BITS;
    }
    return value < ledger->value_count ? value : 0;
}

unsigned ledger_value_next(const struct ledger *ledger, struct bytes bytes, size_t *at)
{
    while (*at + MARK_SIZE + NUMBER_SIZE <= bytes.size) {
        const uint8_t *found = memchr(bytes.data + *at, mark_of(ledger)[0], bytes.size - *at);
        struct reader reader;
        unsigned value;

        if (!found)
            return 0;
        *at = (size_t)(found - bytes.data) + 1;
        reader = (struct reader){.rest = bytes_of(found, bytes.size - *at + 1)};
        value = read_number(ledger, &reader);
        if (value > 0)
            return value;
    }
    return 0;
}

bool ledger_value_is_cut(const struct ledger *ledger, unsigned value, struct bytes bytes, size_t at)
{
    const size_t end = at - 1 + MARK_SIZE + NUMBER_SIZE;
    const struct bytes next = padding(ledger, value);
    const size_t size = MIN(next.size, bytes.size - end);

    return memcmp(bytes.data + end, next.data, MIN(size, (size_t)NUMBER_SIZE)) != 0;
}

unsigned ledger_value_find(const struct ledger *ledger, struct bytes bytes)
{
    CLEANUP(buffer_fini) struct buffer document = {0};
    struct reader reader = {.rest = bytes};
    unsigned value = read_number(ledger, &reader);

    if (value == 0 || !ledger->has_documents)
        return value > 0 && bytes_equal(reader.rest, padding(ledger, value)) ? value : 0;
    ledger_value_bytes(ledger, value, &document);
    return bytes_equal(bytes, buffer_bytes(&document)) ? value : 0;
}

static unsigned dot_slot(const struct ledger *ledger, unsigned key, struct dot dot)
{
    uint64_t hash = dot.actor.run ^ (dot.actor.e * UINT64_C(0x9e3779b97f4a7c15)) ^
                    (dot.counter * UINT64_C(0xbf58476d1ce4e5b9)) ^ ((uint64_t)key << 57);
    unsigned slot;

    hash = (hash ^ (hash >> 31)) * UINT64_C(0x94d049bb133111eb);
    slot = (unsigned)(hash >> 33) & (ledger->dot_slots - 1);
    while (ledger->dots[slot].value != 0 &&
           (ledger->dots[slot].key != key || dot_compare(ledger->dots[slot].dot, dot) != 0))
        slot = (slot + 1) & (ledger->dot_slots - 1);
    return slot;
}

static void grow_dots(struct ledger *ledger)
{
    struct ledger_dot *old = ledger->dots;
    unsigned slots = ledger->dot_slots;

    ledger->dot_slots = MAX(1024U, slots * 2);
    ledger->dots = mem_alloc(ledger->dot_slots * sizeof(*ledger->dots));
    for (unsigned i = 0; i < slots; i++) {
        if (old[i].value != 0)
            ledger->dots[dot_slot(ledger, old[i].key, old[i].dot)] = old[i];
    }
    mem_free(old);
}

unsigned ledger_dot_find(const struct ledger *ledger, unsigned key, struct dot dot)
{
    return ledger->dot_slots == 0 ? 0 : ledger->dots[dot_slot(ledger, key, dot)].value;
}

struct mint *ledger_mint_find(const struct ledger *ledger, unsigned key, struct dot dot)
{
    const struct value *value = &ledger->values[ledger_dot_find(ledger, key, dot)];

    for (unsigned i = 0; i < value->mint_count; i++)
        if (dot_compare(value->mints[i].dot, dot) == 0)
            return &value->mints[i];
    return NULL;
}

void ledger_add_mint(struct ledger *ledger, unsigned key, unsigned value, const struct mint *mint)
{
    struct value *owner = &ledger->values[value];
    struct ledger_dot *slot;

    assert(value > 0 && value < ledger->value_count);
    if (ledger->dot_count * 2 >= ledger->dot_slots)
        grow_dots(ledger);
    slot = &ledger->dots[dot_slot(ledger, key, mint->dot)];
    assert(slot->value == 0);
    *slot = (struct ledger_dot){.dot = mint->dot, .key = key, .value = value};
    ledger->dot_count++;
    owner->mints = mem_resize(owner->mints, owner->mint_count + 1, sizeof(*owner->mints));
    owner->mints[owner->mint_count++] = *mint;
}

static bool marks(const struct context *context, const struct request_id *id)
{
    for (unsigned i = 0; i < context->marked_count; i++) {
        if (request_id_compare(&context->marked[i], id) == 0)
            return true;
    }
    return false;
}

unsigned ledger_dots_covered(const struct ledger *ledger, const struct version_vector *clock,
                             unsigned value)
{
    unsigned count = 0;

    for (unsigned i = 0; i < ledger->values[value].mint_count; i++)
        count += version_vector_covers(clock, ledger->values[value].mints[i].dot);
    return count;
}

bool ledger_covers(const struct ledger *ledger, const struct context *context, unsigned value)
{
    const struct value *found = &ledger->values[value];

    for (unsigned i = 0; i < found->mint_count; i++) {
        if (!version_vector_covers(&context->clock, found->mints[i].dot) &&
            !marks(context, &found->mints[i].id))
            return false;
    }
    return found->mint_count > 0;
}

bool ledger_shows(const struct op *op, unsigned value)
{
    for (unsigned i = 0; i < op->shown_count; i++)
        if (op->shown[i] == value)
            return true;
    return false;
}

bool ledger_may_be_replaced(const struct ledger *ledger, unsigned value)
{
    const struct value *found = &ledger->values[value];
    const struct op *put = &ledger->ops[found->op];
    const struct ledger_key *key = &ledger->key[put->key];
    const uint64_t stored_us =
        found->mint_count > 0 && !put->lww ? found->mints[0].at_us : put->begin_us;

    if (found->lost_by_stamp)
        return true;
    /* A blind put is no excuse for the loss of its own value. */
    if (key->blind.open > (unsigned)(put->blind && put->state == OP_OPEN) ||
        (key->blind.latest_op == found->op ? key->blind.second_us : key->blind.latest_us) >=
            stored_us)
        return true;
    return ledger_dots_covered(ledger, &key->claimed, value) > 0;
}

bool ledger_may_be_gone(const struct ledger *ledger, unsigned value)
{
    return ledger->ops[ledger->values[value].op].expires || ledger_may_be_replaced(ledger, value);
}

static void print_clock(const char *word, const struct version_vector *clock)
{
    printf(" %s {", word);
    for (unsigned i = 0; i < clock->count; i++)
        printf("%s%04x.%u:%llu", i ? " " : "", (unsigned)(clock->at[i].actor.run & 0xffff),
               clock->at[i].actor.e, (unsigned long long)clock->at[i].counter);
    printf("}");
}

void ledger_print_object(const struct ledger *ledger, const struct object *object)
{
    print_clock("clock", &object->clock);
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        printf(" value %u (%04x.%u:%llu variant %04x stamp %llx)",
               ledger_value_find(ledger, version->value),
               (unsigned)(version->dot.actor.run & 0xffff), version->dot.actor.e,
               (unsigned long long)version->dot.counter, request_id_variant(&version->request_id),
               (unsigned long long)version->stamp);
    }
    printf(" dead ids %u\n", object->dead_count);
}

static void print_op(const struct ledger *ledger, const struct op *op)
{
    static const char *const kinds[] = {"", "get", "put", "delete"};
    static const char *const states[] = {"open", "done", "refused", "unknown"};

    printf("  %9.6f-%9.6f client %u node %u %s", (double)op->begin_us / 1e6,
           (double)op->end_us / 1e6, op->client, op->node, kinds[op->kind]);
    if (op->value)
        printf(" value %u", op->value);
    for (unsigned i = 0; op->value && i < ledger->values[op->value].mint_count; i++) {
        const struct mint *mint = &ledger->values[op->value].mints[i];

        printf(" dot %04x.%u:%llu at %.6f", (unsigned)(mint->dot.actor.run & 0xffff),
               mint->dot.actor.e, (unsigned long long)mint->dot.counter, (double)mint->at_us / 1e6);
    }
    printf("%s%s%s%s%s", op->blind ? " blind" : "", op->lww ? " lww" : "",
           op->expires ? " ttl" : "", op->forwarded ? " forwarded" : "", op->head ? " head" : "");
    if (op->level != CONSISTENCY_NONE)
        printf(" at `%s`", consistency_name(op->level));
    if (op->has_context)
        print_clock("replaces", &op->context.clock);
    printf(": %s", states[op->state]);
    if (op->attempts > 1)
        printf(" after %u attempts", op->attempts);
    if (op->code[0])
        printf(" %s", op->code);
    if (op->state == OP_DONE)
        printf(" owners %d fallbacks %d durable %d", op->owners, op->fallbacks, op->durable);
    for (unsigned site = 0; site < SITES_MAX; site++) {
        const struct reach_counts *at = &op->reach.at[site];

        if (at->owners + at->fallbacks > 0)
            printf(" site %u%s %u+%u/%u", site, site == op->reach.site ? " here" : "", at->owners,
                   at->fallbacks, at->most);
    }
    if (rpc_quorum_is_wide(op->reach.quorum))
        printf(" %s", rpc_quorum_word(op->reach.quorum));
    if (op->kind == OP_GET || op->shown_count > 0)
        printf(" shows");
    for (unsigned i = 0; i < op->shown_count; i++)
        printf(" %u", op->shown[i]);
    if (op->told)
        print_clock("covers", &op->covers.clock);
    printf("\n");
}

void ledger_print(const struct ledger *ledger, unsigned key)
{
    enum { LINES_MAX = 1000 };
    unsigned count = 0;

    for (unsigned i = 0; i < ledger->op_count; i++)
        count += ledger->ops[i].key == key;
    printf("history of %s (the last %u of %u operations):\n", ledger_key_name(key),
           MIN(count, LINES_MAX), count);
    for (unsigned i = 0; i < ledger->op_count; i++) {
        if (ledger->ops[i].key == key && count-- <= LINES_MAX)
            print_op(ledger, &ledger->ops[i]);
    }
}
