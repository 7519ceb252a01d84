/* SPDX-License-Identifier: Apache-2.0
 *
 * The records in the piles begin with their kind:
 *
 *     FORMER   a former state
 *     COPY     struct copy | name; an earlier record has the same large state
 *     NAME     a register's name
 *     ASKED    struct former_choice | u32 size, name | the best former state, if there is one */
#include "proto/tool/backup/whole/reports.h"

#include "proto/base/memory.h"

#include <stdlib.h>

enum record_kind { RECORD_FORMER, RECORD_COPY, RECORD_NAME, RECORD_ASKED };

enum { LARGE_BYTES = 1024, SPILLED_MAX = 1 << 16 };

/* What former_choice_add needs of a former state. */
struct copy {
    uint64_t member, step, is_home, id;
    struct ballot ballot;
};

/* --- collecting --- */

static uint64_t position_of(const struct reports *reports, struct bytes name)
{
    struct bytes bucket, key;
    const bool is_name = register_name_split(name, &bucket, &key);

    assert(is_name);
    return backup_position(reports->info, shoal_view(bucket.data, bucket.size),
                           shoal_view(key.data, key.size), true);
}

static bool add(struct reports *reports, struct bytes name, const struct buffer *record)
{
    struct pile *piles = reports->homes.closed ? reports->late : reports->open;
    const uint64_t position = position_of(reports, name);

    return pile_add(reports->dir, &piles[position >> (64 - PART_BITS)], position,
                    buffer_bytes(record));
}

/* All owners usually report the same state, and soon after each other. */
static bool was_spilled(struct reports *reports, const struct former *former)
{
    const uint64_t words[] = {digest64(former->name), former->ballot.epoch, former->ballot.round,
                              former->ballot.run, former->step};
    const uint64_t key = digest64(bytes_of(words, sizeof(words)));

    if (map_get_number(&reports->spilled, key))
        return true;
    if (reports->spilled.count == SPILLED_MAX)
        map_fini(&reports->spilled);
    map_set_number(&reports->spilled, key, 1);
    return false;
}

static void append_former(struct reports *reports, const struct former *former,
                          struct buffer *record)
{
    const struct copy copy = {former->member, former->step, former->is_home, former->id,
                              former->ballot};

    if (former->encoded.size >= LARGE_BYTES && was_spilled(reports, former)) {
        buffer_append_u8(record, RECORD_COPY);
        buffer_append(record, &copy, sizeof(copy));
        buffer_append(record, former->name.data, former->name.size);
    } else {
        buffer_append_u8(record, RECORD_FORMER);
        buffer_append(record, former->encoded.data, former->encoded.size);
    }
}

bool reports_add(struct reports *reports, struct bytes formers)
{
    CLEANUP(buffer_fini) struct buffer record = {0};
    struct reader reader = {.rest = formers};

    for (struct former former; former_next(&reader, &former);) {
        former_homes_take(&reports->homes, &former);
        if (former.name.size == 0)
            continue;
        buffer_clear(&record);
        append_former(reports, &former, &record);
        if (!add(reports, former.name, &record))
            return false;
    }
    assert(!reader.failed);
    return true;
}

bool reports_add_name(struct reports *reports, struct bytes name)
{
    CLEANUP(buffer_fini) struct buffer record = {0};

    assert(!reports->homes.closed);
    buffer_append_u8(&record, RECORD_NAME);
    buffer_append(&record, name.data, name.size);
    return add(reports, name, &record);
}

void reports_close(struct reports *reports)
{
    former_homes_close(&reports->homes);
    map_fini(&reports->spilled);
}

void reports_fini(struct reports *reports)
{
    for (unsigned i = 0; i < PARTS; i++) {
        pile_clear(reports->dir, &reports->open[i]);
        pile_clear(reports->dir, &reports->late[i]);
        pile_clear(reports->dir, &reports->asked[i]);
    }
    former_homes_fini(&reports->homes);
    map_fini(&reports->spilled);
    *reports = (struct reports){0};
}

/* --- the registers of one run of a pile --- */

struct tally {
    struct tally *next; /* another register at the same position */
    uint64_t position;
    struct former_choice choice;
    struct buffer best;  /* an encoded former state */
    struct buffer spare; /* the last large one that was not chosen, for a copy that may be */
    size_t name_size;
    uint8_t name[];
};

struct tallying {
    struct reports *reports;
    struct patch *patch;
    const struct reports_helper *helper;
    bool was_asked;
    struct map by_position;
    struct buffer all; /* pointers to the tallies */
};

static struct bytes name_of(const struct tally *tally)
{
    return bytes_of(tally->name, tally->name_size);
}

static struct tally *find_tally(struct tallying *tallying, uint64_t position, struct bytes name,
                                bool creates)
{
    struct tally *first = map_get(&tallying->by_position, map_key(position)), *tally = first;

    while (tally && !bytes_equal(name_of(tally), name))
        tally = tally->next;
    if (tally || !creates)
        return tally;
    assert(name.data);
    tally = mem_alloc(sizeof(*tally) + name.size);
    tally->next = first;
    tally->position = position;
    tally->name_size = name.size;
    memcpy(tally->name, name.data, name.size);
    map_set(&tallying->by_position, map_key(position), tally);
    buffer_append(&tallying->all, &tally, sizeof(struct tally *));
    return tally;
}

static struct former former_of(struct bytes encoded)
{
    struct former former;
    const bool is_former = former_next(&(struct reader){.rest = encoded}, &former);

    assert(is_former);
    return former;
}

static void take_former(struct tallying *tallying, uint64_t position, struct bytes encoded)
{
    const struct former former = former_of(encoded);
    struct tally *tally = find_tally(tallying, position, former.name, !tallying->was_asked);
    const bool is_best =
        tally && former_choice_add(&tally->choice, &tallying->reports->homes, &former);

    if (is_best || (tally && encoded.size >= LARGE_BYTES)) {
        struct buffer *kept = is_best ? &tally->best : &tally->spare;

        buffer_clear(kept);
        buffer_append(kept, encoded.data, encoded.size);
    }
}

/* A copy is the best only if its original has not counted, being an owner's second report. */
static void take_copy(struct tallying *tallying, uint64_t position, struct reader record)
{
    const struct bytes head = reader_bytes(&record, sizeof(struct copy));
    struct tally *tally = find_tally(tallying, position, record.rest, !tallying->was_asked);
    struct former former, original;
    struct copy copy;

    assert(head.data);
    memcpy(&copy, head.data, sizeof(copy));
    former = (struct former){.member = copy.member,
                             .ballot = copy.ballot,
                             .step = copy.step,
                             .is_home = copy.is_home != 0,
                             .id = copy.id};
    if (!tally || !former_choice_add(&tally->choice, &tallying->reports->homes, &former))
        return;
    buffer_fini(&tally->best);
    if (former_next(&(struct reader){.rest = buffer_bytes(&tally->spare)}, &original) &&
        original.step == copy.step && ballot_compare(original.ballot, copy.ballot) == 0)
        buffer_append(&tally->best, tally->spare.data, tally->spare.size);
}

static void take_asked(struct tallying *tallying, uint64_t position, struct reader record)
{
    const struct bytes choice = reader_bytes(&record, sizeof(struct former_choice));
    struct tally *tally =
        find_tally(tallying, position, reader_bytes(&record, reader_u32(&record)), true);

    assert(!record.failed && tally->choice.count == 0);
    memcpy(&tally->choice, choice.data, choice.size);
    buffer_append(&tally->best, record.rest.data, record.rest.size);
}

static bool keep_up(void *context)
{
    const struct reports_helper *helper = ((struct tallying *)context)->helper;

    return helper->keep_up(helper->context);
}

static bool take(void *context, uint64_t position, struct bytes bytes)
{
    struct reader record = {.rest = bytes};
    const unsigned kind = reader_u8(&record);

    if (kind == RECORD_FORMER)
        take_former(context, position, record.rest);
    else if (kind == RECORD_COPY)
        take_copy(context, position, record);
    else if (kind == RECORD_ASKED)
        take_asked(context, position, record);
    else
        (void)find_tally(context, position, record.rest, true);
    return true;
}

/* --- deciding them --- */

static bool ask_for(struct tallying *tallying, const struct tally *tally)
{
    CLEANUP(buffer_fini) struct buffer record = {0};
    struct reports *reports = tallying->reports;

    buffer_append_u8(&record, RECORD_ASKED);
    buffer_append(&record, &tally->choice, sizeof(tally->choice));
    buffer_append_u32(&record, (uint32_t)tally->name_size);
    buffer_append(&record, tally->name, tally->name_size);
    buffer_append(&record, tally->best.data, tally->best.size);
    return pile_add(reports->dir, &reports->asked[tallying->patch->number], tally->position,
                    buffer_bytes(&record)) &&
           tallying->helper->ask(tallying->helper->context, name_of(tally));
}

/* An owner may keep an expired value for a while, but a backup must not. */
static struct patch_register outcome_of(struct reports *reports, const struct tally *tally)
{
    const struct former best = former_of(buffer_bytes(&tally->best));
    const struct former_state state = former_outcome(&best, &reports->homes);
    struct patch_register decided = {.name = name_of(tally), .state.version = state.version};

    reports->lacks_answer |= former_lacks_home(&best, &reports->homes);
    if (state.has_value && (state.expires_ms == 0 || state.expires_ms > reports->info->begun_ms)) {
        decided.state.exists = true;
        decided.state.value = shoal_view(state.value.data, state.value.size);
        decided.state.expires_ms = state.expires_ms;
    }
    return decided;
}

/* All these tallies have the same position. */
static bool decide(struct tallying *tallying, struct tally *const *tallies, size_t count)
{
    CLEANUP(mem_freep) struct patch_register *decided = mem_resize(NULL, count, sizeof(*decided));
    struct reports *reports = tallying->reports;
    size_t decided_count = 0;

    for (size_t i = 0; i < count; i++) {
        const struct former_choice *choice = &tallies[i]->choice;

        if (tallies[i]->best.size > 0 && (tallying->was_asked || choice->count >= reports->enough))
            decided[decided_count++] = outcome_of(reports, tallies[i]);
        else if (tallying->was_asked)
            reports->lacks_answer = true;
        else if (!ask_for(tallying, tallies[i]))
            return false;
    }
    return decided_count == 0 ||
           patch_replace(tallying->patch, tallies[0]->position, decided, decided_count);
}

static int compare_positions(const void *left, const void *right)
{
    const struct tally *a = *(struct tally *const *)left, *b = *(struct tally *const *)right;

    return (a->position > b->position) - (a->position < b->position);
}

static void forget_run(struct tallying *tallying)
{
    struct tally **tallies = (struct tally **)(void *)tallying->all.data;

    for (size_t i = 0; i < tallying->all.size / sizeof(struct tally *); i++) {
        buffer_fini(&tallies[i]->best);
        buffer_fini(&tallies[i]->spare);
        mem_free(tallies[i]);
    }
    buffer_fini(&tallying->all);
    map_fini(&tallying->by_position);
}

static bool end_run(void *context)
{
    struct tallying *tallying = context;
    struct tally **tallies = (struct tally **)(void *)tallying->all.data;
    const size_t count = tallying->all.size / sizeof(struct tally *);

    if (count > 1)
        qsort(tallies, count, sizeof(struct tally *), compare_positions);
    for (size_t first = 0, end = 0; first < count; first = end) {
        while (end < count && tallies[end]->position == tallies[first]->position)
            end++;
        if (!decide(tallying, tallies + first, end - first) || !keep_up(tallying))
            return false;
    }
    forget_run(tallying);
    return true;
}

static bool patch_from(struct pile *pile, struct tallying *tallying)
{
    const struct pile_visitor visitor = {take, end_run, keep_up, tallying};
    const bool good = pile_visit(tallying->reports->dir, pile, &visitor);

    forget_run(tallying);
    return good;
}

bool reports_patch_open(struct reports *reports, struct patch *patch,
                        const struct reports_helper *helper)
{
    assert(reports->homes.closed);
    return patch_from(&reports->open[patch->number],
                      &(struct tallying){.reports = reports, .patch = patch, .helper = helper});
}

/* An owner's late reports must follow its earlier ones, because only its first counts. */
bool reports_patch_asked(struct reports *reports, struct patch *patch,
                         const struct reports_helper *helper)
{
    struct pile *asked = &reports->asked[patch->number];
    struct tallying tallying = {
        .reports = reports, .patch = patch, .helper = helper, .was_asked = true};

    return asked->size == 0 || (pile_move(reports->dir, &reports->late[patch->number], asked) &&
                                patch_from(asked, &tallying));
}
