/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that a register's history is linearizable. Versions give the order of the writes, so no
 * search is needed:
 *
 *  1. The versions that anybody saw are sorted.
 *  2. Each write must fit the state before it.
 *  3. Each request gets a place in that order, and no place may lie before that of a request which
 *     had ended earlier. An absent key shows no version, so it takes the first place that fits.
 *  4. No place may lie before that of a write which had been proposed earlier.
 *
 * A write with an unknown outcome can hide only where the versions have a gap. There, the state is
 * widened to all that such writes could have made of it. */
#include "proto/base/memory.h"
#include "tests/sim/checkers/excuses.h"
#include "tests/sim/checkers/register_history.h"

#include <stdckdint.h>
#include <stdlib.h>

enum { ROUNDING_US = 2000 }; /* nodes count in milliseconds */

/* The places of each version: its write, the reads of its value, and the time after those. */
enum { PLACE_WRITE, PLACE_VALUE, PLACE_AFTER, PLACES };

/* All that the register may hold. */
struct contents {
    bool may_exist, value_known;
    struct history_value value;
    uint64_t absent_from_us; /* it cannot be absent earlier */
    uint64_t gone_us;        /* it cannot exist later */
};

struct state {
    uint64_t version;
    const struct history_op *writer;  /* NULL: a write with an unknown outcome */
    const struct history_op *reader;  /* a get that shows its value; NULL: none */
    const struct history_op *witness; /* any request that names it */
    uint64_t written_us;              /* at the latest */
    struct contents contents;
    struct contents after; /* what a request may find between its value and the next write */
};

/* What the writes with an unknown outcome could do, of those that have begun. */
struct unknowns {
    unsigned next; /* the first request that is not counted yet */
    unsigned count;
    bool may_create, may_add, may_jump;
    uint64_t absent_from_us;
};

struct check {
    struct history_limits limits;
    struct history_op *ops; /* the judged part of the history */
    unsigned op_count;
    struct state *states; /* the first is the key that nobody has written */
    unsigned state_count;
    unsigned *places; /* the earliest for each op */
    struct unknowns unknowns;
    uint64_t hidden; /* versions so far that no known write explains */
    const char *wrong;
    const struct history_op *culprit;
};

static bool fail(struct check *check, const struct history_op *op, const char *wrong)
{
    check->wrong = wrong;
    check->culprit = op;
    return false;
}

static bool has_written(const struct history_op *op)
{
    return op->method != RPC_REGISTER_GET && op->version > 0 &&
           (op->outcome == HISTORY_DONE || op->outcome == HISTORY_UNKNOWN);
}

static bool may_hide(const struct history_op *op)
{
    return op->method != RPC_REGISTER_GET && op->method != HISTORY_CHECK &&
           op->outcome == HISTORY_UNKNOWN && op->version == 0;
}

static bool has_place(const struct history_op *op)
{
    return op->outcome != HISTORY_REFUSED && (op->outcome != HISTORY_UNKNOWN || op->version > 0);
}

static bool hides_sum(const struct history_op *op)
{
    return op && op->method == RPC_REGISTER_ADD && !history_shows_sum(op);
}

/* --- the versions --------------------------------------------------------------------------- */

static void take_ops(struct check *check, const struct history *history)
{
    check->ops = mem_alloc((history->count + 1) * sizeof(*check->ops));
    for (unsigned i = 0; i < history->count && history->ops[i].begin_us < check->limits.until_us;
         i++) {
        struct history_op *op = &check->ops[check->op_count++];

        *op = history->ops[i];
        if (op->outcome == HISTORY_UNKNOWN || op->end_us < check->limits.until_us)
            continue;
        op->outcome = HISTORY_UNKNOWN;
        op->end_us = HISTORY_NEVER;
        op->version = 0;
    }
}

static int compare_states(const void *a, const void *b)
{
    const uint64_t x = ((const struct state *)a)->version, y = ((const struct state *)b)->version;

    return (x > y) - (x < y);
}

static struct state *state_of(const struct check *check, uint64_t version)
{
    const struct state wanted = {.version = version};

    return bsearch(&wanted, check->states, check->state_count, sizeof(wanted), compare_states);
}

static void sort_versions(struct check *check)
{
    unsigned count = 1;

    check->states = mem_alloc((check->op_count + 1) * sizeof(*check->states));
    for (unsigned i = 0; i < check->op_count; i++) {
        if (check->ops[i].version > 0)
            check->states[count++] =
                (struct state){.version = check->ops[i].version, .written_us = HISTORY_NEVER};
    }
    qsort(check->states, count, sizeof(*check->states), compare_states);
    check->state_count = 1;
    for (unsigned i = 1; i < count; i++)
        if (check->states[i].version != check->states[check->state_count - 1].version)
            check->states[check->state_count++] = check->states[i];
}

static bool find_writers(struct check *check)
{
    for (unsigned i = 0; i < check->op_count; i++) {
        const struct history_op *op = &check->ops[i];
        struct state *state = state_of(check, op->version);

        if (op->version == 0)
            continue;
        if (has_written(op) && state->writer)
            return fail(check, op, "two writes have the same version");
        if (has_written(op))
            state->writer = op;
        if (op->method == RPC_REGISTER_GET)
            state->reader = op;
        if (!state->witness)
            state->witness = op;
        state->written_us = MIN(state->written_us, op->end_us);
    }
    for (unsigned i = check->state_count - 1; i > 1; i--)
        check->states[i - 1].written_us =
            MIN(check->states[i - 1].written_us, check->states[i].written_us);
    return true;
}

/* --- the states ----------------------------------------------------------------------------- */

static uint64_t earliest_expiry_us(const struct check *check, const struct history_op *op)
{
    const uint64_t at_us = op->begin_us + op->ttl_ms * 1000;

    return op->ttl_ms == 0 ? HISTORY_NEVER
                           : at_us - MIN(at_us, check->limits.clocks_us + ROUNDING_US);
}

static uint64_t latest_expiry_us(const struct check *check, const struct state *state)
{
    if (state->writer->ttl_ms == 0 || state->written_us == HISTORY_NEVER)
        return HISTORY_NEVER;
    return state->written_us + state->writer->ttl_ms * 1000 + check->limits.clocks_us + ROUNDING_US;
}

static void count_unknowns(struct check *check, uint64_t until_us)
{
    struct unknowns *unknowns = &check->unknowns;

    for (; unknowns->next < check->op_count && check->ops[unknowns->next].begin_us <= until_us;
         unknowns->next++) {
        const struct history_op *op = &check->ops[unknowns->next];

        if (!may_hide(op))
            continue;
        unknowns->count++;
        unknowns->may_create |= op->method == RPC_REGISTER_PUT || op->method == RPC_REGISTER_ADD;
        unknowns->may_add |= op->method == RPC_REGISTER_ADD;
        unknowns->may_jump |= op->after_version > 0;
        unknowns->absent_from_us =
            MIN(unknowns->absent_from_us,
                op->method == RPC_REGISTER_DELETE ? op->begin_us : earliest_expiry_us(check, op));
    }
}

static struct contents widen(const struct check *check, struct contents contents)
{
    if (check->unknowns.count <= check->hidden)
        return contents;
    contents.may_exist |= check->unknowns.may_create;
    contents.value_known &= !check->unknowns.may_create;
    contents.absent_from_us = MIN(contents.absent_from_us, check->unknowns.absent_from_us);
    contents.gone_us = HISTORY_NEVER;
    return contents;
}

/* `version`: 0 for an absent key. */
static bool meets_condition(const struct history_op *op, uint64_t version)
{
    if (op->method == RPC_REGISTER_TOUCH && version == 0)
        return false;
    if (op->condition == HISTORY_IF_MATCH)
        return op->match == version;
    return op->condition == HISTORY_ALWAYS || (op->condition == HISTORY_IF_EXISTS) == (version > 0);
}

/* The outcome of an add that finds this value. */
static enum history_outcome add_to(const struct history_op *op, struct history_value value,
                                   int64_t *ret_sum)
{
    if (value.is_text || ckd_add(ret_sum, value.number, op->amount))
        return HISTORY_NO_SUM;
    return *ret_sum < op->min || *ret_sum > op->max ? HISTORY_CONFLICT : HISTORY_DONE;
}

static bool explains_sum(const struct history_op *op, struct history_value value)
{
    int64_t sum;

    return op->method != RPC_REGISTER_ADD ||
           (add_to(op, value, &sum) == HISTORY_DONE && (hides_sum(op) || sum == op->value.number));
}

/* Works out the sum of an add in a commit, if only one is possible. */
static void infer_sum(const struct history_op *op, const struct contents *found, bool fits_value,
                      bool fits_absence, struct contents *made)
{
    made->value_known = !fits_value || (!fits_absence && found->value_known);
    made->value.number = op->amount + (fits_value && made->value_known ? found->value.number : 0);
}

/* `found`: all that the write may have found. */
static bool apply_writer(struct check *check, struct state *state, const struct contents *found)
{
    const struct history_op *op = state->writer;
    struct state *before = state - 1;
    struct contents *made = &state->contents;
    const bool fits_value = found->may_exist && op->begin_us <= found->gone_us &&
                            meets_condition(op, MAX(before->version, UINT64_C(1))) &&
                            (!found->value_known || explains_sum(op, found->value));
    const bool fits_absence = found->absent_from_us <= state->written_us &&
                              meets_condition(op, 0) && explains_sum(op, (struct history_value){0});

    if (!fits_value && !fits_absence)
        return fail(check, op, "a write succeeds that does not fit the state before it");
    if (state->version <= op->after_version)
        return fail(check, op, "a write's version does not exceed after_version");
    if (state->version <= op->rival_version)
        return fail(check, op, "an import repeats a version of the exporting cluster");
    if (!fits_absence && !before->after.may_exist)
        before->after.absent_from_us = HISTORY_NEVER;
    *made = (struct contents){true, true, op->value, earliest_expiry_us(check, op),
                              latest_expiry_us(check, state)};
    if (hides_sum(op))
        infer_sum(op, found, fits_value, fits_absence, made);
    if (op->method == RPC_REGISTER_DELETE) {
        *made = (struct contents){0};
    } else if (op->method == RPC_REGISTER_TOUCH) {
        made->value_known = found->value_known;
        made->value = found->value;
    } else if (op->method == RPC_REGISTER_ADD && fits_value) { /* it keeps the expiry */
        made->absent_from_us =
            MIN(found->absent_from_us, fits_absence ? made->absent_from_us : HISTORY_NEVER);
        made->gone_us = MAX(found->gone_us, fits_absence ? made->gone_us : 0);
    }
    return true;
}

/* A value that no known write explains must come from an earlier state or an unknown write. */
static bool has_source(const struct check *check, const struct state *state)
{
    const struct history_value value = state->reader->value;

    if (check->unknowns.may_add && !value.is_text)
        return true;
    for (unsigned i = 0; i < check->unknowns.next; i++) {
        const struct history_op *op = &check->ops[i];

        if (may_hide(op) && op->method == RPC_REGISTER_PUT && history_value_equal(op->value, value))
            return true;
    }
    do {
        if (hides_sum(state->writer))
            return !value.is_text;
        state--;
    } while (state->version > 0 && state->contents.may_exist && !state->contents.value_known);
    return state->contents.may_exist && history_value_equal(state->contents.value, value);
}

/* How many versions must have been written between this state and the one before it. */
static uint64_t versions_skipped(const struct check *check, const struct state *state)
{
    const uint64_t last = state->version - 1;
    const uint64_t jump = MAX(last - last % check->limits.epoch_versions,
                              state->writer ? state->writer->after_version : 0);

    return check->unknowns.may_jump ? 0 : last - MIN(last, MAX(state[-1].version, jump));
}

static bool make_state(struct check *check, struct state *state)
{
    const struct history_op *writer = state->writer;
    const bool is_next = state->version == state[-1].version + 1 ||
                         (writer && writer->condition == HISTORY_IF_MATCH && writer->match > 0);
    struct contents found = state[-1].contents;

    count_unknowns(check, state->written_us);
    state[-1].after = (struct contents){.absent_from_us = found.absent_from_us};
    if (!is_next && check->unknowns.count > check->hidden)
        state[-1].after = found = widen(check, found);
    if (!writer)
        state->contents = widen(check, found);
    else if (!apply_writer(check, state, &found))
        return false;
    check->hidden += versions_skipped(check, state) + !writer;
    if (check->hidden > check->unknowns.count)
        return fail(check, state->witness, "there are more versions than writes");
    if (!state->reader || state->contents.value_known)
        return true;
    if (!has_source(check, state))
        return fail(check, state->reader, "a get shows a value that nobody wrote");
    state->contents.value_known = true;
    state->contents.value = state->reader->value;
    return true;
}

static bool make_states(struct check *check)
{
    struct state *last = &check->states[check->state_count - 1];

    for (unsigned i = 1; i < check->state_count; i++)
        if (!make_state(check, &check->states[i]))
            return false;
    count_unknowns(check, HISTORY_NEVER);
    last->after = widen(check, last->contents);
    return true;
}

/* --- the order in time ---------------------------------------------------------------------- */

/* Whether a request that wrote nothing could get its outcome from this value. */
static bool explains_read(const struct history_op *op, const struct contents *contents,
                          uint64_t version)
{
    int64_t sum;

    if (op->outcome == HISTORY_HELD) {
        return meets_condition(op, version) &&
               (op->method != RPC_REGISTER_ADD || !contents->value_known ||
                add_to(op, contents->value, &sum) == HISTORY_DONE);
    }
    if (op->outcome == HISTORY_CONFLICT && !meets_condition(op, version))
        return true;
    if (op->method == RPC_REGISTER_GET)
        return version == 0 || history_value_equal(op->value, contents->value);
    return op->method == RPC_REGISTER_ADD &&
           (!contents->value_known || add_to(op, contents->value, &sum) == op->outcome);
}

/* If the next write needed this value, as a renewal does, the register was never absent between
 * them. Only a listing may then miss it, and only once the value's own time has passed. */
static bool may_seem_absent(const struct history_op *op, const struct state *state)
{
    return state->after.absent_from_us <= op->end_us ||
           excused(EXCUSE_RENEWED_LATE,
                   op->caller == HISTORY_LISTER && state->contents.absent_from_us <= op->end_us);
}

static bool fits_place(const struct check *check, const struct history_op *op, unsigned place)
{
    static const struct contents zero = {.value_known = true};
    const struct state *state = &check->states[place / PLACES];
    const struct contents *contents =
        place % PLACES == PLACE_AFTER ? &state->after : &state->contents;

    if (place % PLACES == PLACE_WRITE)
        return false;
    if (op->outcome == HISTORY_HELD && contents->may_exist && op->begin_us <= contents->gone_us &&
        explains_read(op, contents, MAX(state->version, UINT64_C(1))))
        return true;
    if (op->version == 0 && op->outcome != HISTORY_NO_SUM)
        return place % PLACES == PLACE_AFTER && may_seem_absent(op, state) &&
               explains_read(op, &zero, 0);
    return contents->may_exist && explains_read(op, contents, state->version) &&
           (op->begin_us <= contents->gone_us || op->caller == HISTORY_OBSERVER ||
            op->caller == HISTORY_COPY);
}

/* `place` begins as the latest place of the requests that had ended before this one began. */
static bool find_place(struct check *check, const struct history_op *op, unsigned *place)
{
    const unsigned earliest = *place;

    if (op->version == 0) {
        while (*place < check->state_count * PLACES && !fits_place(check, op, *place))
            ++*place;
        return *place < check->state_count * PLACES ||
               fail(check, op, "no state that is new enough explains an answer");
    }
    *place = (unsigned)(state_of(check, op->version) - check->states) * PLACES;
    if (has_written(op))
        return *place > earliest ||
               fail(check, op, "a write comes before a request that had ended");
    *place += PLACE_VALUE;
    if (*place < earliest)
        return fail(check, op, "an answer shows a state that was replaced, or had expired");
    return fits_place(check, op, *place) || fail(check, op, "an answer does not fit its version");
}

/* A request that begins after a failed write either sees that write, or rules it out for good. Any
 * write can still fail once it is proposed, so this is checked for all of them. */
static bool check_settled(struct check *check, const unsigned *places)
{
    for (unsigned i = 0; i < check->op_count; i++) {
        const struct history_op *write = &check->ops[i];

        if (!has_written(write) || write->applied_us == 0)
            continue;
        for (unsigned j = i + 1; j < check->op_count && check->ops[j].begin_us <= write->end_us;
             j++) {
            const struct history_op *op = &check->ops[j];
            unsigned place = places[i];

            if (op->begin_us <= write->applied_us || !history_is_request(op) ||
                op->outcome == HISTORY_REFUSED || op->outcome == HISTORY_UNKNOWN)
                continue;
            if (places[j] < place && !find_place(check, op, &place))
                return fail(check, op, "a request misses a proposed write that takes effect later");
        }
    }
    return true;
}

struct ending {
    uint64_t at_us;
    unsigned op;
};

static int compare_endings(const void *a, const void *b)
{
    const uint64_t x = ((const struct ending *)a)->at_us, y = ((const struct ending *)b)->at_us;

    return (x > y) - (x < y);
}

static bool place_ops(struct check *check)
{
    CLEANUP(mem_freep) struct ending *endings = mem_alloc((check->op_count + 1) * sizeof(*endings));
    unsigned *places = mem_alloc((check->op_count + 1) * sizeof(*places));
    unsigned ended = 0, earliest = 0;

    check->places = places;
    for (unsigned i = 0; i < check->op_count; i++)
        endings[i] = (struct ending){check->ops[i].end_us, i};
    qsort(endings, check->op_count, sizeof(*endings), compare_endings);
    for (unsigned i = 0; i < check->op_count; i++) {
        const struct history_op *op = &check->ops[i];

        for (; endings[ended].at_us < op->begin_us; ended++)
            earliest = MAX(earliest, places[endings[ended].op]);
        if (!has_place(op))
            continue;
        places[i] = earliest;
        if (!find_place(check, op, &places[i]))
            return false;
        /* A later get may still show a value that had expired by the listing's clock. */
        if (op->caller == HISTORY_LISTER && op->version == 0)
            places[i] = MAX(earliest, places[i] - PLACE_AFTER + PLACE_VALUE);
    }
    return check_settled(check, places);
}

static bool run_check(struct check *check, const struct history *history,
                      const struct history_limits *limits)
{
    *check = (struct check){.limits = *limits, .unknowns.absent_from_us = HISTORY_NEVER};
    take_ops(check, history);
    sort_versions(check);
    return find_writers(check) && make_states(check) && place_ops(check);
}

static void check_fini(struct check *check)
{
    mem_free(check->ops);
    mem_free(check->states);
    mem_free(check->places);
}

const char *history_check(const struct history *history, const struct history_limits *limits,
                          const struct history_op **ret_op)
{
    CLEANUP(check_fini) struct check check;

    if (!run_check(&check, history, limits))
        *ret_op = &history->ops[check.culprit - check.ops];
    return check.wrong;
}

/* An op without a version may lie as late as the last place that fits, but not after an op that
 * began when it had ended. `bounds` has the least such limit that the ops from each index on set.
 */
static unsigned last_place(const struct check *check, unsigned index, const unsigned *bounds)
{
    const struct history_op *op = &check->ops[index];
    unsigned later = index + 1, place;

    if (op->version > 0)
        return check->places[index];
    while (later < check->op_count && check->ops[later].begin_us <= op->end_us)
        later++;
    place = bounds[later];
    while (place > check->places[index] && !fits_place(check, op, place))
        place--;
    return MAX(place, check->places[index]);
}

static struct history_span span_of(const struct check *check, unsigned index,
                                   const unsigned *bounds)
{
    struct history_span span = {
        .known = true, .first = check->places[index], .last = last_place(check, index, bounds)};

    for (unsigned i = 1; i < MIN(span.last - span.first, 64U); i++)
        span.gaps |= (uint64_t)!fits_place(check, &check->ops[index], span.first + i) << i;
    return span;
}

struct history_span *history_spans(const struct history *history,
                                   const struct history_limits *limits)
{
    struct history_span *spans = mem_alloc((history->count + 1) * sizeof(*spans));
    CLEANUP(mem_freep) unsigned *bounds = mem_alloc((history->count + 1) * sizeof(*bounds));
    CLEANUP(check_fini) struct check check;
    const bool fits = run_check(&check, history, limits);

    assert(fits);
    bounds[check.op_count] = check.state_count * PLACES - 1;
    for (unsigned i = check.op_count; i-- > 0;) {
        const struct history_op *op = &check.ops[i];

        bounds[i] = bounds[i + 1];
        if (!has_place(op) || !(history_is_request(op) || op->caller == HISTORY_OBSERVER))
            continue;
        spans[i] = span_of(&check, i, bounds);
        bounds[i] = MIN(bounds[i], spans[i].last);
    }
    return spans;
}
