/* SPDX-License-Identifier: Apache-2.0
 *
 * Fills the page of a query from the merged records of a round.
 *
 * The index only proposes keys. An owner whose copy lacks a term is silent about the key, although
 * that copy may be the newer one. The merge then flags the record, and settle.c replaces it by the
 * result of a get. So a key is shown only under a term of a value that readers see.
 *
 * A key that is written during the query may have left its term by then, as a ticket does that is
 * ordered by its last change. If its new term still belongs on this page, the key *moves* there.
 * Otherwise a busy key would be missing from pages that it matches all the time. */
#include "node/listing/page.h"
#include "node/listing/query.h"
#include "proto/base/memory.h"
#include "proto/wire/rpc_options.h"

#include <stdlib.h>

struct match {
    struct slice_record record;
    struct bytes place;  /* the entry under which the key is shown */
    struct buffer moved; /* holds `place` if the key has moved */
};

struct matches {
    unsigned count;
    struct match *at;
    struct buffer terms; /* scratch space */
};

static void matches_fini(struct matches *matches)
{
    for (unsigned i = 0; i < matches->count; i++)
        buffer_fini(&matches->at[i].moved);
    mem_free(matches->at);
    buffer_fini(&matches->terms);
}

/* Whether `a` comes before `b` in the order of the page. */
static bool comes_before(const struct page *page, struct bytes a, struct bytes b)
{
    return (page->request.options.reverse ? bytes_compare(b, a) : bytes_compare(a, b)) < 0;
}

/* Whether the entry lies between the beginning of the page and the round's `end`. An empty `end` is
 * that of the query. */
static bool is_on_page(const struct page *page, struct bytes entry, struct bytes end)
{
    const struct query *query = page->index_query;

    return bytes_compare(entry, buffer_bytes(&query->low)) >= 0 &&
           bytes_compare(entry, buffer_bytes(&query->high)) < 0 &&
           (query->start.size == 0 || comes_before(page, buffer_bytes(&query->start), entry)) &&
           (end.size == 0 || !comes_before(page, end, entry));
}

static void find_shown_terms(const struct page_entry *entry, struct bytes fields,
                             struct buffer *ret_terms)
{
    const struct bytes element = term_element_in(fields, entry->record.term);

    buffer_clear(ret_terms);
    for (unsigned i = 0; i < entry->shown_count; i++) {
        if (entry->is_register)
            terms_of_value_with(fields, element, entry->state.value, ret_terms);
        else if (!version_is_item(entry->shown[i]))
            terms_of_value_with(fields, element, entry->shown[i]->value, ret_terms);
    }
}

/* Adds the key to the matches, unless none of its terms is on the page. */
static void try_entry(const struct page *page, const struct page_entry *entry, struct bytes end,
                      struct matches *matches)
{
    struct match match = {.record = entry->record, .place = slice_place(&entry->record)};
    const struct term *terms;
    size_t count;

    find_shown_terms(entry, buffer_bytes(&page->index_query->fields), &matches->terms);
    terms = (const struct term *)matches->terms.data;
    count = matches->terms.size / sizeof(*terms);
    for (size_t i = 0; i < count; i++) {
        if (bytes_equal(term_bytes(&terms[i]), entry->record.term)) {
            matches->at[matches->count++] = match;
            return;
        }
    }
    for (size_t i = 0; i < count; i++) {
        buffer_clear(&match.moved);
        buffer_append(&match.moved, terms[i].data, terms[i].size);
        buffer_append(&match.moved, entry->record.key.data, entry->record.key.size);
        match.place = buffer_bytes(&match.moved);
        if (is_on_page(page, match.place, end)) {
            matches->at[matches->count++] = match;
            return;
        }
    }
    buffer_fini(&match.moved);
}

static int compare_places(const void *left, const void *right)
{
    const struct match *a = left, *b = right;

    return bytes_compare(a->place, b->place);
}

/* Finds the matches among the first `count` records, in ascending order. */
static void find_matches(struct listing *listing, const struct page *page,
                         const struct scan_part *part, unsigned count, struct matches *ret_matches)
{
    CLEANUP(entry_fini) struct page_entry entry = page_blank_entry(listing, page);
    struct reader reader = slice_records(part->slice);

    ret_matches->at = mem_resize(NULL, count + 1, sizeof(*ret_matches->at));
    for (; count > 0 && entry_next(&entry, listing->env, &reader); count--)
        try_entry(page, &entry, part->last, ret_matches);
    qsort(ret_matches->at, ret_matches->count, sizeof(*ret_matches->at), compare_places);
}

/* Lets the part end before the first record whose get has failed, and returns how many records are
 * left. settle.c has made sure that this is not the first record. */
static unsigned cut_at_doubt(struct page *page, struct scan_part *part)
{
    struct bytes previous = {0};
    struct slice_record record;
    unsigned count = 0;

    for (struct reader reader = slice_records(part->slice); slice_next(&reader, &record); count++) {
        if (settle_is_due(page, &record)) {
            assert(count > 0);
            page->full = true;
            part->last = previous;
            break;
        }
        previous = slice_place(&record);
    }
    return count;
}

/* How a page has shown a key so far, by bit. */
enum { SHOWN_ALONE = 1, SHOWN_WITH_SIBLINGS = 2 };

static void note_shown(struct query *query, const struct page_entry *entry)
{
    const uint64_t digest = hash64(query->scope.bucket_key, entry->record.key);
    const uint32_t how = entry->shown_count == 1 ? SHOWN_ALONE : SHOWN_WITH_SIBLINGS;

    map_set_number(&query->shown, digest, map_get_number(&query->shown, digest) | how);
}

/* A key with siblings comes once for each of their terms, even if all but one have been deleted
 * since it came first. Any other comes once on a page. */
static bool is_repeat(const struct query *query, const struct match *match,
                      const struct page_entry *entry, struct bytes previous)
{
    const uint32_t shown =
        map_get_number(&query->shown, hash64(query->scope.bucket_key, entry->record.key));

    return bytes_equal(match->place, previous) || (shown && match->moved.size > 0) ||
           (shown & SHOWN_ALONE && entry->shown_count == 1);
}

/* Moves the bytes from `from` on to the offset `to`, which lies before them. */
static void move_tail(struct buffer *buffer, size_t from, size_t to)
{
    CLEANUP(buffer_fini) struct buffer tail = {0};

    if (from == to)
        return;
    buffer_append(&tail, buffer->data + from, buffer->size - from);
    assert(tail.data);
    memmove(buffer->data + to + tail.size, buffer->data + to, from - to);
    memcpy(buffer->data + to, tail.data, tail.size);
}

/* Adds the entry to the page. One that has moved into an earlier round is sorted in. */
static void show(struct listing *listing, struct page *page, struct page_entry *entry,
                 struct bytes place)
{
    struct query *query = page->index_query;
    const struct bytes passed = scan_page_passed(page);
    const size_t entries_end = page->entries.size, places_end = query->places.size;
    CLEANUP(buffer_fini) struct buffer cursor = {0};
    struct reader places = {.rest = buffer_bytes(&query->places)};
    size_t entry_at = 0, place_at = 0;

    query_cursor_encode(&query->scope, place, &cursor);
    entry->cursor = buffer_bytes(&cursor);
    page_add_entry(listing, page, entry);
    note_shown(query, entry);
    if (passed.size == 0 || comes_before(page, passed, place)) {
        scan_page_pass(page, place);
        entry_at = entries_end;
        place_at = places_end;
    }
    while (place_at < places_end &&
           comes_before(page, reader_bytes(&places, reader_u16(&places)), place)) {
        entry_at += reader_u32(&places);
        place_at = places_end - places.rest.size;
    }
    buffer_append_u16(&query->places, (uint16_t)place.size);
    buffer_append(&query->places, place.data, place.size);
    buffer_append_u32(&query->places, (uint32_t)(page->entries.size - entries_end));
    move_tail(&page->entries, entries_end, entry_at);
    move_tail(&query->places, places_end, place_at);
}

void query_take_entries(struct listing *listing, struct page *page, struct scan_part part)
{
    CLEANUP(entry_fini) struct page_entry entry = page_blank_entry(listing, page);
    CLEANUP(matches_fini) struct matches matches = {0};
    const unsigned settled = cut_at_doubt(page, &part);
    struct bytes shown = {0};

    find_matches(listing, page, &part, settled, &matches);
    for (unsigned i = 0; i < matches.count; i++) {
        const struct match *match =
            &matches.at[page->request.options.reverse ? matches.count - 1 - i : i];

        entry.record = match->record;
        if (!entry_open(&entry, listing->env) || is_repeat(page->index_query, match, &entry, shown))
            continue;
        if (!page_has_room(page, &entry)) {
            page->full = true;
            return;
        }
        show(listing, page, &entry, match->place);
        shown = match->place;
    }
    page->ended = part.last.size == 0;
    if (!page->ended)
        scan_page_pass(page, part.last);
}

struct bytes query_take_proof(struct listing *listing, struct page *page, struct scan_part part)
{
    struct query *query = page->index_query;
    CLEANUP(matches_fini) struct matches matches = {0};
    const unsigned settled = cut_at_doubt(page, &part);

    find_matches(listing, page, &part, settled, &matches);
    for (unsigned i = 0; i < matches.count; i++)
        query_check_pair(query, buffer_bytes(&query->unproven), matches.at[i].place);
    return part.last;
}

/* The get must hear as many owners as the query, even if the bucket's default is lower. */
struct rpc_options query_get_options(const struct page *page)
{
    const struct rpc_options *asked = &page->request.options;
    struct rpc_options options = {.set = RPC_OPTION_NOTFOUND_OK};

    if (asked->set & RPC_OPTION_CONSISTENCY) {
        options.set |= RPC_OPTION_CONSISTENCY;
        options.consistency = asked->consistency;
    } else if (asked->r != RPC_QUORUM_MAJORITY) {
        /* The query or its bucket's level has set `r`, which counts only this region
         * (page_quorums.c). */
        options.set |= RPC_OPTION_R | RPC_OPTION_PR;
        options.r = options.pr = asked->r;
    } else {
        options.set |= RPC_OPTION_CONSISTENCY;
        options.consistency = CONSISTENCY_LOCAL_QUORUM;
    }
    return options;
}
