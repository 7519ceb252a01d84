/* SPDX-License-Identifier: Apache-2.0
 *
 * The answering side of an exchange. It answers as much of a question as the size limit of one
 * message allows. */
#include "repair/exchange.h"
#include "repair/offer.h"

enum {
    FEW_ITEMS = 4,          /* sending this few hashes is cheaper than descending a level */
    LISTED_PER_RECORD = 16, /* sending this many hashes costs as much as moving a record */
    COLLISIONS_MAX = 16,    /* the most keys sent for one ring position */
};

void exchange_record_append(struct buffer *answer, const struct exchange_record *record)
{
    static const uint8_t register_follows[] = {1, 0, 0, 0}; /* a bucket with an empty key */

    assert((record->key.size == 0) == (record->object.size == 0));
    if (record->key.size == 0) {
        buffer_append_u8(answer, 0);
        buffer_append_u64(answer, record->position);
        return;
    }
    if (is_register_bucket(record->bucket))
        buffer_append(answer, register_follows, sizeof(register_follows));
    else
        buffer_append_u8(answer, (uint8_t)record->bucket.size);
    buffer_append(answer, record->bucket.data, record->bucket.size);
    buffer_append_u16(answer, (uint16_t)record->key.size);
    buffer_append(answer, record->key.data, record->key.size);
    buffer_append_u32(answer, (uint32_t)record->object.size);
    buffer_append(answer, record->object.data, record->object.size);
}

static void append_sums(const struct merkle_view *view, struct merkle_range range, unsigned bits,
                        uint32_t salt, struct buffer *answer)
{
    assert(bits <= 2 * MERKLE_LEVEL_BITS);
    for (unsigned i = 0; i < 1U << bits; i++) {
        uint64_t digest = exchange_digest(merkle_sum(view, merkle_part(range, bits, i)).hash, salt);

        if (salt)
            buffer_append_u16(answer, (uint16_t)digest);
        else
            buffer_append_u64(answer, digest);
    }
}

static int answer_root(const struct merkle_view *view, struct reader *reader, bool busy,
                       struct buffer *answer)
{
    const struct merkle_sum root = merkle_sum(view, (struct merkle_range){0});
    const bool patient = reader_u8(reader);
    const uint64_t theirs = reader_u64(reader);

    assert(answer->size == 0); /* an empty answer means that the roots are equal */
    if (reader->failed)
        return EXCHANGE_E_MALFORMED;
    if (theirs == root.hash)
        return 0;
    if (busy && patient)
        return EXCHANGE_E_BUSY;
    buffer_append_u64(answer, root.bytes);
    append_sums(view, (struct merkle_range){0}, MERKLE_LEVEL_BITS, 0, answer);
    return 0;
}

static void append_list(const struct merkle_view *view, struct merkle_range range,
                        struct exchange_answer *answer)
{
    struct merkle_item items[EXCHANGE_LIST_MAX];
    const unsigned count = merkle_items(view, range, items, ARRAY_SIZE(items));

    buffer_append_u16(&answer->bytes, (uint16_t)count);
    for (unsigned i = 0; i < count; i++) {
        buffer_append_u64(&answer->bytes, items[i].position);
        buffer_append_u64(&answer->bytes, items[i].hash);
    }
    answer->work.records += count / LISTED_PER_RECORD;
}

static bool answer_range(const struct merkle_view *view, struct reader *reader, uint32_t salt,
                         struct exchange_answer *answer)
{
    const unsigned head = reader_u8(reader);
    unsigned detail = head % MERKLE_LEVEL_BITS;
    struct merkle_range range = {.bits = head - detail};
    uint64_t count;

    if (range.bits == 0 || range.bits > 64 || detail > EXCHANGE_TWO_LEVELS)
        return false;
    for (unsigned at = 0; at < range.bits; at += 8)
        range.first |= (uint64_t)reader_u8(reader) << (56 - at);
    if (reader->failed || (range.first & merkle_last((struct merkle_range){0, range.bits})))
        return false;
    count = merkle_sum(view, range).count;
    if (detail == EXCHANGE_LIST && count > EXCHANGE_LIST_MAX)
        detail = EXCHANGE_ONE_LEVEL;
    if (count <= FEW_ITEMS || range.bits + detail * MERKLE_LEVEL_BITS > 64)
        detail = EXCHANGE_LIST;
    buffer_append_u8(&answer->bytes, (uint8_t)detail);
    if (detail == EXCHANGE_LIST)
        append_list(view, range, answer);
    else
        append_sums(view, range, detail * MERKLE_LEVEL_BITS, salt, &answer->bytes);
    answer->work.records += 1 + exchange_scan_work(range.bits + detail * MERKLE_LEVEL_BITS, count);
    return true;
}

/* Adds the next requested record to `answer->reads`, unless the asker has it. Returns false if it
 * would exceed `bytes_max`. */
static bool plan_read(const struct merkle_view *view, struct reader *reader, uint64_t bytes_max,
                      struct exchange_answer *answer)
{
    const struct merkle_range range = {reader_u64(reader), 64};
    const uint64_t theirs = reader_u64(reader);
    const struct merkle_sum mine = merkle_sum(view, range);
    struct merkle_item items[COLLISIONS_MAX];

    if (mine.hash != theirs) {
        if (answer->work.bytes > 0 && answer->work.bytes + mine.bytes > bytes_max)
            return false;
        buffer_append(&answer->reads, items,
                      merkle_items(view, range, items, ARRAY_SIZE(items)) * sizeof(*items));
        answer->work.bytes += mine.bytes;
    }
    answer->work.records++;
    return true;
}

int exchange_answer(struct merkle_view view, struct bytes question, struct exchange_portion portion,
                    bool busy, struct exchange_answer *ret_answer)
{
    struct reader reader = {.rest = question};
    const unsigned kind = reader_u8(&reader);
    unsigned answered = 0;
    uint32_t salt;

    assert(portion.records > 0 && portion.records <= UINT16_MAX && ret_answer->bytes.size == 0);
    if (kind == EXCHANGE_OFFER)
        return offer_answer(&view, reader.rest, &ret_answer->bytes) ? 0 : EXCHANGE_E_MALFORMED;
    view.other.member = reader_u8(&reader);
    view.other.loop = reader_u8(&reader);
    view.other.loops = reader_u8(&reader);
    if (kind < EXCHANGE_ROOT || kind > EXCHANGE_RECORDS || view.other.loop >= view.other.loops)
        return EXCHANGE_E_MALFORMED;
    if (kind == EXCHANGE_ROOT)
        return answer_root(&view, &reader, busy, &ret_answer->bytes);
    salt = kind == EXCHANGE_RANGES ? reader_u32(&reader) : 0;
    buffer_append_u16(&ret_answer->bytes, 0);
    for (; reader.rest.size > 0 && !reader.failed && ret_answer->work.records < portion.records;
         answered++) {
        if (answered > 0 && ret_answer->bytes.size >= portion.bytes)
            break;
        if (kind == EXCHANGE_RANGES && !answer_range(&view, &reader, salt, ret_answer))
            return EXCHANGE_E_MALFORMED;
        if (kind == EXCHANGE_RECORDS && !plan_read(&view, &reader, portion.bytes, ret_answer))
            break;
    }
    ret_answer->bytes.data[0] = (uint8_t)answered;
    ret_answer->bytes.data[1] = (uint8_t)(answered >> 8);
    return reader.failed || answered == 0 ? EXCHANGE_E_MALFORMED : 0;
}
