/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a query from showing long strings in the wrong order. An index sorts strings with the same
 * first TERM_STRING_SIZE bytes, a *family*, by their digests. So a page fails if the field of
 * `order_by` has two different strings of one family.
 *
 * It is not enough to compare the entries of the page. A string that the page has no room for may
 * belong before its last one. So a page that ends within a family first searches the rest of that
 * family for a match (scan_page.c). */
#include "node/listing/query.h"
#include "proto/wire/rpc_options.h"

enum { FAMILY_SIZE = 1 + TERM_STRING_SIZE }; /* with the tag */
enum { SHARED_SHOWN = 12 }; /* bytes of a long common beginning of two keys that an error shows */

/* Returns the entry up to the end of the string by which it is ordered, if that has a digest.
 * Otherwise it returns nothing. */
static struct bytes through_digest(const struct query *query, struct bytes entry)
{
    const size_t at = query->equalities_size;

    if (!query->is_ordered || !entry.data || entry.size < at + TERM_SCALAR_SIZE_MAX ||
        entry.data[at] != TERM_STRING || memchr(entry.data + at, 0, FAMILY_SIZE))
        return bytes_of(NULL, 0);
    return bytes_of(entry.data, at + TERM_SCALAR_SIZE_MAX);
}

static bool cannot_order(const struct query *query, struct bytes a, struct bytes b)
{
    a = through_digest(query, a);
    b = through_digest(query, b);
    return a.size > 0 && b.size > 0 && !bytes_equal(a, b) &&
           memcmp(a.data, b.data, query->equalities_size + FAMILY_SIZE) == 0;
}

static void keep_key(struct buffer *key, struct bytes entry)
{
    /* A cursor may lie between two entries. */
    const size_t at = term_entry_is_valid(entry) ? term_size_in(entry) : entry.size;

    buffer_append(key, entry.data + at, entry.size - at);
}

void query_check_pair(struct query *query, struct bytes a, struct bytes b)
{
    if (query->is_misordered || !cannot_order(query, a, b))
        return;
    query->is_misordered = true;
    keep_key(&query->misordered[0], a);
    keep_key(&query->misordered[1], b);
}

void query_check_order(struct query *query, bool has_ended)
{
    struct bytes previous = buffer_bytes(&query->start);

    if (!query->is_ordered || query->places.size == 0)
        return;
    for (struct reader places = {.rest = buffer_bytes(&query->places)}; places.rest.size > 0;) {
        const struct bytes place = reader_bytes(&places, reader_u16(&places));

        (void)reader_u32(&places);
        query_check_pair(query, previous, place);
        previous = place;
    }
    buffer_clear(&query->unproven);
    if (!has_ended && through_digest(query, previous).size > 0)
        buffer_append(&query->unproven, previous.data, previous.size);
}

void query_rest_of_family(const struct query *query, bool reverse, struct term *ret_low,
                          struct term *ret_high)
{
    const struct bytes string =
        bytes_of(query->unproven.data, query->equalities_size + TERM_SCALAR_SIZE_MAX);
    const struct bytes family = bytes_of(string.data, query->equalities_size + FAMILY_SIZE);

    ret_low->size = ret_high->size = 0;
    term_add_bytes(ret_low, reverse ? family : string);
    term_add_bytes(ret_high, reverse ? string : family);
    if (!reverse) {
        term_step_over(ret_low);
        term_step_over(ret_high);
    }
}

/* Quotes a key from the offset `from` on, with dots in place of its beginning. */
static struct rpc_quoted quote_from(const struct buffer *key, size_t from)
{
    CLEANUP(buffer_fini) struct buffer text = {0};

    buffer_append(&text, "...", from > 0 ? 3 : 0);
    buffer_append(&text, key->data + from, key->size - from);
    return rpc_quote(buffer_bytes(&text));
}

void query_refuse_order(const struct query *query, struct rpc_refusal *why)
{
    const struct buffer *a = &query->misordered[0], *b = &query->misordered[1];
    size_t shared = 0, from;

    while (shared < MIN(a->size, b->size) && a->data[shared] == b->data[shared])
        shared++;
    /* Keys that begin alike, as such strings do, would look the same once they are cut. */
    from = shared > 2 * SHARED_SHOWN ? shared - SHARED_SHOWN : 0;
    (void)rpc_refuse(
        why, RPC_BAD_REQUEST,
        "in the field of `order_by`, the keys '%s' and '%s' differ only after the first "
        "%d bytes, which an index cannot sort; order by a shorter field, or sort the "
        "results yourself",
        quote_from(a, from).text, quote_from(b, from).text, TERM_STRING_SIZE);
    why->reason = REASON_LONG_STRINGS;
}
