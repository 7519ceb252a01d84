/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/formers.h"

#include "proto/base/hash.h"
#include "proto/base/memory.h"
#include "proto/model/transaction_state.h"
#include "proto/wire/cut.h"

enum { IS_PENDING = 1 << 0, IS_HOME = 1 << 1, TOKEN_SIZE = 8 };

/* --- writing --- */

static void append_sized(struct buffer *buffer, struct bytes bytes)
{
    buffer_append_u32(buffer, (uint32_t)bytes.size);
    buffer_append(buffer, bytes.data, bytes.size);
}

static void append_state(struct buffer *buffer, const struct register_view *view)
{
    buffer_append_u8(buffer, view->has_value);
    buffer_append_u64(buffer, view->version);
    buffer_append_u64(buffer, view->expires_ms);
    append_sized(buffer, view->value);
}

/* The version is part of it, because a late copy of `lock` can leave a second intent of an attempt
 * that has committed. */
static uint64_t token_of(const struct request_id *attempt, struct bytes guest, uint64_t version)
{
    CLEANUP(buffer_fini) struct buffer all = {0};

    buffer_append(&all, attempt->bytes, REQUEST_ID_SIZE);
    guest_append(&all, guest, version);
    return digest64(buffer_bytes(&all));
}

static void append_tokens(struct buffer *buffer, struct bytes decisions, struct bytes choice)
{
    CLEANUP(buffer_fini) struct buffer tokens = {0};
    struct decision decision;
    struct bytes guest;
    uint64_t version;

    for (struct reader all = {.rest = decisions}; decision_next(&all, &decision);) {
        for (struct reader guests = {.rest = decision.guests};
             guest_next(&guests, &guest, &version);) {
            if (choice_has_register(choice, guest))
                buffer_append_u64(&tokens, token_of(&decision.attempt, guest, version));
        }
    }
    append_sized(buffer, buffer_bytes(&tokens));
}

bool former_append(struct buffer *formers, const struct former_source *source)
{
    const bool is_chosen = choice_has_register(source->choice, source->name);
    struct register_view stored = {0}, pending;
    struct register_record record = {0};
    struct intent intent;
    bool is_pending;

    assert(is_chosen || source->is_home);
    if ((source->record.size > 0 && !register_decode(source->record, &record)) ||
        (record.step > 0 && !register_view_of(record.state, &stored)))
        return false;
    is_pending = is_chosen && register_view_pending(&stored, &pending) &&
                 intent_decode(stored.intent, &intent);
    buffer_append_u8(formers, (is_pending ? IS_PENDING : 0) | (source->is_home ? IS_HOME : 0));
    buffer_append_u64(formers, source->member);
    buffer_append_u64(formers, record.ballot.epoch);
    buffer_append_u64(formers, record.ballot.round);
    buffer_append_u64(formers, record.ballot.run);
    buffer_append_u64(formers, record.step);
    append_sized(formers, is_chosen ? source->name : bytes_of(NULL, 0));
    append_state(formers, is_chosen ? &stored : &(struct register_view){0});
    if (is_pending) {
        buffer_append_u64(formers, digest64(intent.home));
        buffer_append_u64(formers, token_of(&intent.attempt, source->name, intent.version));
        append_state(formers, &pending);
    }
    if (source->is_home) {
        buffer_append_u64(formers, digest64(source->name));
        append_tokens(formers, stored.decisions, source->choice);
    }
    return true;
}

/* --- reading --- */

static struct former_state read_state(struct reader *reader)
{
    struct former_state state;

    state.has_value = reader_u8(reader) != 0;
    state.version = reader_u64(reader);
    state.expires_ms = reader_u64(reader);
    state.value = reader_bytes(reader, reader_u32(reader));
    reader->failed |=
        state.version > REGISTER_VERSION_MAX || (state.has_value && state.version == 0);
    return state;
}

bool former_next(struct reader *formers, struct former *ret_former)
{
    const struct bytes all = formers->rest;
    unsigned flags;

    if (all.size == 0)
        return false;
    flags = reader_u8(formers);
    *ret_former = (struct former){.is_pending = flags & IS_PENDING, .is_home = flags & IS_HOME};
    ret_former->member = reader_u64(formers);
    ret_former->ballot.epoch = reader_u64(formers);
    ret_former->ballot.round = reader_u64(formers);
    ret_former->ballot.run = reader_u64(formers);
    ret_former->step = reader_u64(formers);
    ret_former->name = reader_bytes(formers, reader_u32(formers));
    ret_former->state = read_state(formers);
    if (ret_former->is_pending) {
        ret_former->home = reader_u64(formers);
        ret_former->token = reader_u64(formers);
        ret_former->pending = read_state(formers);
    }
    if (ret_former->is_home) {
        ret_former->id = reader_u64(formers);
        ret_former->tokens = reader_bytes(formers, reader_u32(formers));
    }
    ret_former->encoded = bytes_of(all.data, all.size - formers->rest.size);
    formers->failed |=
        flags > (IS_PENDING | IS_HOME) || ret_former->tokens.size % TOKEN_SIZE != 0 ||
        (ret_former->name.size > 0 ? !cut_name_is_valid(ret_former->name) : !ret_former->is_home);
    return !formers->failed;
}

/* --- homes --- */

/* The report with the highest stamp. */
struct home {
    struct ballot ballot;
    uint64_t step;
    size_t size;
    uint8_t tokens[];
};

static int compare_stamp(const struct former *former, struct ballot ballot, uint64_t step)
{
    const int order = ballot_compare(former->ballot, ballot);

    return order != 0 ? order : (former->step > step) - (former->step < step);
}

void former_homes_take(struct former_homes *homes, const struct former *former)
{
    struct home *home;
    uint8_t *at;

    if (!former->is_home || homes->closed)
        return;
    home = map_get(&homes->by_id, map_key(former->id));
    if (home && compare_stamp(former, home->ballot, home->step) <= 0)
        return;
    home = mem_resize(home, 1, sizeof(*home) + former->tokens.size);
    *home =
        (struct home){.ballot = former->ballot, .step = former->step, .size = former->tokens.size};
    at = home->tokens;
    (void)bytes_copy_to(&at, former->tokens);
    map_set(&homes->by_id, map_key(former->id), home);
}

void former_homes_close(struct former_homes *homes)
{
    homes->closed = true;
}

void former_homes_fini(struct former_homes *homes)
{
    map_free_values(&homes->by_id);
    homes->closed = false;
}

/* --- one register --- */

/* An owner may forget that it has reported a register, and report a later state too. So only its
 * first report counts. Among those, the highest stamp wins, as in a prepare. */
bool former_choice_add(struct former_choice *choice, const struct former_homes *homes,
                       const struct former *former)
{
    const struct home *home = former->is_home ? map_get(&homes->by_id, map_key(former->id)) : NULL;

    assert(homes->closed);
    for (unsigned i = 0; i < choice->count; i++) {
        if (choice->members[i] == former->member)
            return false;
    }
    if (choice->count == FORMER_OWNERS_MAX)
        return false;
    choice->members[choice->count++] = former->member;
    if ((home && compare_stamp(former, home->ballot, home->step) > 0) ||
        (choice->has_best && compare_stamp(former, choice->ballot, choice->step) <= 0))
        return false;
    choice->has_best = true;
    choice->ballot = former->ballot;
    choice->step = former->step;
    return true;
}

bool former_lacks_home(const struct former *best, const struct former_homes *homes)
{
    return best->is_pending && !map_get(&homes->by_id, map_key(best->home));
}

struct former_state former_outcome(const struct former *best, const struct former_homes *homes)
{
    const struct home *home = best->is_pending ? map_get(&homes->by_id, map_key(best->home)) : NULL;

    assert(homes->closed);
    for (size_t at = 0; home && at < home->size; at += TOKEN_SIZE) {
        if (bytes_load64(home->tokens + at) == best->token)
            return best->pending;
    }
    return best->state;
}
