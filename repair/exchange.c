/* SPDX-License-Identifier: Apache-2.0 */
#include "repair/exchange.h"

/* If most children of a range differ, and average at most this many items, the next question asks
 * for their items instead of sums. */
enum { DENSE_ITEMS_MAX = 64 };

struct query {
    struct merkle_range range;
    enum exchange_detail detail;
};

void exchange_fini(struct exchange *exchange)
{
    buffer_fini(&exchange->ranges.waiting);
    buffer_fini(&exchange->wanted.waiting);
    for (unsigned i = 0; i < EXCHANGE_QUESTIONS_MAX; i++)
        buffer_fini(&exchange->asked[i].taken);
}

bool exchange_record_next(struct reader *reader, struct exchange_record *ret_record)
{
    struct bytes bucket, key;

    *ret_record = (struct exchange_record){.bucket = reader_bytes(reader, reader_u8(reader))};
    if (ret_record->bucket.size == 0) {
        ret_record->position = reader_u64(reader);
        return !reader->failed;
    }
    ret_record->key = reader_bytes(reader, reader_u16(reader));
    if (ret_record->key.size == 0) {
        ret_record->bucket.size = REGISTER_BUCKET_SIZE;
        ret_record->key = reader_bytes(reader, reader_u16(reader));
    }
    ret_record->object = reader_bytes(reader, reader_u32(reader));
    if (reader->failed || ret_record->object.size == 0)
        return false;
    return is_register_bucket(ret_record->bucket)
               ? register_name_split(ret_record->key, &bucket, &key)
               : ret_record->key.size <= KEY_SIZE_MAX;
}

bool exchange_records_valid(struct bytes records)
{
    struct exchange_record record;

    for (struct reader reader = {.rest = records}; reader.rest.size > 0;) {
        if (!exchange_record_next(&reader, &record))
            return false;
    }
    return true;
}

static void begin_question(const struct merkle_view *view, enum exchange_question kind,
                           struct buffer *question)
{
    assert(view->self.loop < view->self.loops);
    static_assert(LAYOUT_MEMBERS_MAX <= 256, "a member is one byte");
    buffer_append_u8(question, (uint8_t)kind);
    buffer_append_u8(question, (uint8_t)view->self.member);
    buffer_append_u8(question, (uint8_t)view->self.loop);
    buffer_append_u8(question, (uint8_t)view->self.loops);
}

void exchange_ask_root(const struct merkle_view *view, bool patient, struct buffer *question)
{
    begin_question(view, EXCHANGE_ROOT, question);
    buffer_append_u8(question, patient);
    buffer_append_u64(question, merkle_sum(view, (struct merkle_range){0}).hash);
}

bool exchange_take_root(const struct merkle_view *view, struct bytes answer,
                        struct exchange_root *ret_root)
{
    struct reader reader = {.rest = answer};

    *ret_root = (struct exchange_root){0};
    if (answer.size == 0)
        return true;
    ret_root->bytes_more = reader_u64(&reader);
    for (unsigned i = 0; i < MERKLE_FANOUT; i++) {
        struct merkle_sum mine =
            merkle_sum(view, merkle_part((struct merkle_range){0}, MERKLE_LEVEL_BITS, i));
        uint64_t theirs = reader_u64(&reader);

        if (theirs != 0 && theirs != mine.hash)
            ret_root->differing |= (uint16_t)(1U << i);
        ret_root->bytes_more -= MIN(ret_root->bytes_more, mine.bytes);
    }
    return !reader.failed && reader.rest.size == 0;
}

void exchange_begin(struct exchange *exchange, uint32_t salt)
{
    assert(exchange->under_way == 0);
    exchange->salt = salt;
    buffer_clear(&exchange->wanted.waiting);
    buffer_clear(&exchange->ranges.waiting);
}

/* A range that lies between two levels of the tree is added as its parts on the lower level. */
void exchange_add(struct exchange *exchange, struct merkle_range range)
{
    const unsigned bits = -range.bits % MERKLE_LEVEL_BITS;

    for (unsigned i = 1U << bits; i-- > 0;) {
        const struct query query = {bits ? merkle_part(range, bits, i) : range, EXCHANGE_ONE_LEVEL};

        buffer_append(&exchange->ranges.waiting, &query, sizeof(query));
    }
}

bool exchange_has_question(const struct exchange *exchange)
{
    return exchange->ranges.waiting.size > 0 || exchange->wanted.waiting.size > 0;
}

/* The element `depth` below the top of a stack. */
static void *peek(const struct buffer *stack, size_t size, size_t depth)
{
    assert((depth + 1) * size <= stack->size);
    return stack->data + stack->size - (depth + 1) * size;
}

/* The first of `elements` ends up on top. */
static void push_all(struct buffer *stack, size_t size, const struct buffer *elements)
{
    assert(elements->size % size == 0);
    for (size_t i = 0; i < elements->size / size; i++)
        buffer_append(stack, peek(elements, size, i), size);
}

static unsigned count_of(const struct exchange_queue *queue, size_t size, unsigned records)
{
    return (unsigned)MIN(queue->waiting.size / size,
                         (size_t)(queue->fit ? MIN(queue->fit, records) : records));
}

static void take_top(struct exchange_asked *asked, struct exchange_queue *queue, size_t bytes)
{
    assert(!asked->from && bytes > 0 && bytes <= queue->waiting.size);
    queue->waiting.size -= bytes;
    asked->from = queue;
    buffer_clear(&asked->taken);
    buffer_append(&asked->taken, queue->waiting.data + queue->waiting.size, bytes);
}

static void ask_ranges(struct exchange *exchange, struct exchange_asked *asked, unsigned records,
                       struct buffer *question)
{
    const unsigned most = count_of(&exchange->ranges, sizeof(struct query), records);
    unsigned count = 0;

    begin_question(&exchange->view, EXCHANGE_RANGES, question);
    buffer_append_u32(question, exchange->salt);
    for (uint64_t work = 0; count < most && work < records; count++) {
        struct query *query = peek(&exchange->ranges.waiting, sizeof(*query), count);
        const uint64_t mine = merkle_sum(&exchange->view, query->range).count;
        uint8_t prefix[8];

        if (mine == 0)
            query->detail = EXCHANGE_LIST;
        else if (query->range.bits == MERKLE_LEVEL_BITS && mine > EXCHANGE_LIST_MAX)
            query->detail = EXCHANGE_TWO_LEVELS; /* saves a round trip on large ranges */
        bytes_store_big64(prefix, query->range.first);
        buffer_append_u8(question, (uint8_t)(query->range.bits | query->detail));
        buffer_append(question, prefix, (query->range.bits + 7) / 8);
        work += 1 + exchange_scan_work(query->range.bits + query->detail * MERKLE_LEVEL_BITS, mine);
    }
    take_top(asked, &exchange->ranges, count * sizeof(struct query));
}

/* Asks for records by position. Each is sent with this loop's current hash, so that a write which
 * has arrived meanwhile is not fetched again. */
static void ask_records(struct exchange *exchange, struct exchange_asked *asked, unsigned records,
                        struct buffer *question)
{
    const unsigned count = count_of(&exchange->wanted, sizeof(uint64_t), records);

    begin_question(&exchange->view, EXCHANGE_RECORDS, question);
    for (unsigned i = 0; i < count; i++) {
        const uint64_t *position = peek(&exchange->wanted.waiting, sizeof(*position), i);

        buffer_append_u64(question, *position);
        buffer_append_u64(question,
                          merkle_sum(&exchange->view, (struct merkle_range){*position, 64}).hash);
    }
    take_top(asked, &exchange->wanted, count * sizeof(uint64_t));
}

/* Records are asked for as soon as they fill an answer, so that their queue stays short. */
bool exchange_asks_records(const struct exchange *exchange, unsigned records)
{
    const struct exchange_queue *wanted = &exchange->wanted;
    const unsigned portion = wanted->fit ? MIN(wanted->fit, records) : 1;

    return exchange->ranges.waiting.size == 0 || wanted->waiting.size >= portion * sizeof(uint64_t);
}

unsigned exchange_ask(struct exchange *exchange, unsigned records, struct buffer *question)
{
    unsigned number = 0;

    assert(exchange_has_question(exchange) && records > 0);
    assert(exchange->under_way < EXCHANGE_QUESTIONS_MAX);
    while (exchange->asked[number].from)
        number++;
    exchange->under_way++;
    if (exchange_asks_records(exchange, records))
        ask_records(exchange, &exchange->asked[number], records, question);
    else
        ask_ranges(exchange, &exchange->asked[number], records, question);
    return number;
}

/* Whether a range that differs is left to another owner in this region. */
static bool skips(struct exchange *exchange, struct merkle_range range)
{
    const struct layout *layout = exchange->view.layout;
    const unsigned partition = layout_partition(layout, range.first);
    const uint16_t *owner = &layout->owners[(size_t)partition * layout->owner_count];

    if (!exchange->far || partition != layout_partition(layout, merkle_last(range)))
        return false;
    for (int left = merkle_owner_index(layout, exchange->view.self, partition); left > 0;
         left--, owner++) {
        if (!exchange->far[*owner]) {
            exchange->skipped = true;
            return true;
        }
    }
    return false;
}

static void take_list(struct exchange *exchange, struct merkle_range range, struct reader *reader,
                      struct buffer *wanted)
{
    for (unsigned left = reader_u16(reader); left > 0 && !reader->failed; left--) {
        const uint64_t position = reader_u64(reader);
        const uint64_t hash = reader_u64(reader);

        reader->failed |= position < range.first || position > merkle_last(range);
        if (hash != merkle_sum(&exchange->view, (struct merkle_range){position, 64}).hash &&
            !skips(exchange, (struct merkle_range){position, 64}))
            buffer_append(wanted, &position, sizeof(position));
    }
}

static void take_sums(struct exchange *exchange, struct merkle_range range, unsigned bits,
                      struct reader *reader, struct buffer *ranges)
{
    unsigned differing = 0, skipped = 0;
    uint64_t items = 0;

    assert(bits == MERKLE_LEVEL_BITS || bits == 2 * MERKLE_LEVEL_BITS);
    for (unsigned i = 0; i < 1U << bits; i++) {
        const struct query part = {merkle_part(range, bits, i), EXCHANGE_ONE_LEVEL};
        const struct merkle_sum mine = merkle_sum(&exchange->view, part.range);
        const uint64_t theirs = exchange->salt ? reader_u16(reader) : reader_u64(reader);

        items += mine.count;
        if (theirs == 0 || theirs == exchange_digest(mine.hash, exchange->salt))
            continue;
        if (skips(exchange, part.range)) {
            skipped++;
        } else {
            buffer_append(ranges, &part, sizeof(part));
            differing++;
        }
    }
    exchange->work += exchange_scan_work(range.bits + bits, items);
    if (differing + skipped < (3U << bits) / 4 || items >> bits > DENSE_ITEMS_MAX)
        return;
    for (unsigned i = 0; i < differing; i++)
        ((struct query *)peek(ranges, sizeof(struct query), i))->detail = EXCHANGE_LIST;
}

static bool take_ranges(struct exchange *exchange, const struct buffer *taken, unsigned answered,
                        struct reader *reader)
{
    CLEANUP(buffer_fini) struct buffer ranges = {0};
    CLEANUP(buffer_fini) struct buffer wanted = {0};

    for (unsigned i = 0; i < answered && !reader->failed; i++) {
        const struct query *query = peek(taken, sizeof(*query), i);
        const unsigned detail = reader_u8(reader), bits = detail * MERKLE_LEVEL_BITS;

        if (detail > EXCHANGE_TWO_LEVELS || query->range.bits + bits > 64)
            return false;
        if (detail == EXCHANGE_LIST)
            take_list(exchange, query->range, reader, &wanted);
        else
            take_sums(exchange, query->range, bits, reader, &ranges);
    }
    push_all(&exchange->ranges.waiting, sizeof(struct query), &ranges);
    push_all(&exchange->wanted.waiting, sizeof(uint64_t), &wanted);
    return !reader->failed && reader->rest.size == 0;
}

/* Estimates how many entries fit into one answer. Further entries are better left for parallel
 * questions. */
static void learn_fit(struct exchange_queue *queue, unsigned asked, unsigned answered,
                      uint64_t answer_bytes, uint64_t bytes_max)
{
    const uint64_t by_count = answered < asked ? answered : MAX(queue->fit, 2 * answered);

    queue->fit = (unsigned)MAX(MIN(by_count, answered * bytes_max / answer_bytes), UINT64_C(1));
}

bool exchange_take(struct exchange *exchange, unsigned number, struct bytes answer,
                   uint64_t bytes_max, struct bytes *ret_records)
{
    const struct buffer *taken = &exchange->asked[number].taken;
    struct exchange_queue *queue = TAKE(exchange->asked[number].from);
    const size_t size = queue == &exchange->ranges ? sizeof(struct query) : sizeof(uint64_t);
    struct reader reader = {.rest = answer};
    const unsigned answered = reader_u16(&reader);

    assert(queue && exchange->under_way > 0);
    exchange->under_way--;
    *ret_records = bytes_of(NULL, 0);
    if (answered == 0 || answered * size > taken->size)
        return false;
    buffer_append(&queue->waiting, taken->data, taken->size - answered * size);
    learn_fit(queue, (unsigned)(taken->size / size), answered, answer.size, bytes_max);
    exchange->work = answered;
    if (queue == &exchange->ranges)
        return take_ranges(exchange, taken, answered, &reader);
    *ret_records = reader.rest;
    return exchange_records_valid(reader.rest);
}
