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

/* Returns the entry up to the end of the string by which it is ordered, if that has a digest.
 * Otherwise it returns nothing. */
static struct bytes through_digest(const struct query *query, struct bytes entry)
{
    const size_t at = query->equalities_size;

    if (!query->is_ordered || entry.size < at + TERM_SCALAR_SIZE_MAX ||
        entry.data[at] != TERM_STRING || memchr(entry.data + at, 0, FAMILY_SIZE))
        return bytes_of(NULL, 0);
    return bytes_of(entry.data, at + TERM_SCALAR_SIZE_MAX);
}

bool query_cannot_order(const struct query *query, struct bytes a, struct bytes b)
{
    a = through_digest(query, a);
    b = through_digest(query, b);
    return a.size > 0 && b.size > 0 && !bytes_equal(a, b) &&
           memcmp(a.data, b.data, query->equalities_size + FAMILY_SIZE) == 0;
}

void query_check_order(struct query *query, bool has_ended)
{
    struct bytes previous = buffer_bytes(&query->start), open;

    if (!query->is_ordered || query->places.size == 0)
        return;
    for (struct reader places = {.rest = buffer_bytes(&query->places)}; places.rest.size > 0;) {
        const struct bytes place = reader_bytes(&places, reader_u16(&places));

        (void)reader_u32(&places);
        query->is_misordered |= query_cannot_order(query, previous, place);
        previous = place;
    }
    open = through_digest(query, previous);
    buffer_clear(&query->unproven);
    if (!has_ended)
        buffer_append(&query->unproven, open.data, open.size);
}

void query_rest_of_family(const struct query *query, bool reverse, struct term *ret_low,
                          struct term *ret_high)
{
    const struct bytes string = buffer_bytes(&query->unproven);
    const struct bytes family = bytes_of(string.data, query->equalities_size + FAMILY_SIZE);

    ret_low->size = ret_high->size = 0;
    term_add_bytes(ret_low, reverse ? family : string);
    term_add_bytes(ret_high, reverse ? string : family);
    if (!reverse) {
        term_step_over(ret_low);
        term_step_over(ret_high);
    }
}

void query_refuse_order(struct rpc_refusal *why)
{
    (void)rpc_refuse(why, RPC_BAD_REQUEST,
                     "the field of `order_by` has strings that differ only after their first %d "
                     "bytes, which an index cannot sort; order by a shorter field, or sort the "
                     "results yourself",
                     TERM_STRING_SIZE);
}
