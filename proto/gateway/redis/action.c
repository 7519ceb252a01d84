/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/gateway/redis/action.h"

#include "proto/base/value_limit.h"
#include "proto/client/shoal.h"
#include "proto/gateway/redis/resp.h"
#include "proto/wire/rpc.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>

enum { FLOAT_SIZE = 5 << 10 }; /* holds all digits of the largest long double */

/* Returns the Unix time at which the action lets the key expire, or INT64_MAX for never. The time
 * is at most TTL_MS_MAX ahead. */
static int64_t new_expiry_ms(const struct redis_action *action, const struct redis_state *state)
{
    const int64_t now_ms = (int64_t)state->now_ms, longest_ms = (int64_t)TTL_MS_MAX;

    if (action->expiry == EXPIRY_NEVER)
        return INT64_MAX;
    return action->expiry == EXPIRY_AT ? MIN(action->number, now_ms + longest_ms)
                                       : now_ms + MIN(action->number, longest_ms);
}

static bool conditions_hold(const struct redis_action *action, const struct redis_state *state)
{
    const int64_t old_ms = state->expires_ms ? (int64_t)state->expires_ms : INT64_MAX;
    const int64_t new_ms = new_expiry_ms(action, state);
    unsigned facts = IF_ABSENT;

    if (state->exists) {
        facts = IF_EXISTS | (state->expires_ms ? IF_EXPIRING : IF_PERSISTENT) |
                (new_ms > old_ms ? IF_LATER : 0) | (new_ms < old_ms ? IF_SOONER : 0) |
                (bytes_equal(state->value, action->expected) ? IF_EQUAL : 0);
    }
    return (action->conditions & ~facts) == 0;
}

static void set_value(struct redis_state *state, struct bytes value)
{
    state->exists = state->changed = true;
    state->value = value;
}

static void set_copy(struct redis_state *state, struct bytes value)
{
    buffer_clear(&state->room);
    buffer_append(&state->room, value.data, value.size);
    set_value(state, buffer_bytes(&state->room));
}

static void remove_value(struct redis_state *state)
{
    state->changed = state->value_set = state->expiry_set = true;
    state->exists = false;
    state->value = bytes_of(NULL, 0);
    state->expires_ms = 0;
}

static void set_expiry(const struct redis_action *action, struct redis_state *state)
{
    const int64_t at_ms = new_expiry_ms(action, state);

    if (action->expiry == EXPIRY_KEEP)
        return;
    state->changed = state->expiry_set = true;
    if (at_ms <= (int64_t)state->now_ms)
        remove_value(state);
    else
        state->expires_ms = at_ms == INT64_MAX ? 0 : (uint64_t)at_ms;
}

void redis_keep_value(struct redis_state *state)
{
    if (state->value.data == state->room.data && state->value.size == state->room.size)
        return;
    buffer_clear(&state->room);
    buffer_append(&state->room, state->value.data, state->value.size);
    state->value = buffer_bytes(&state->room);
}

/* write_at, add and add_float return an error's text, or NULL. write_at fills any gap before the
 * offset with zeroes. */
static const char *write_at(struct redis_state *state, uint64_t offset, struct bytes part)
{
    struct buffer *room = &state->room;

    if (offset + part.size > SHOAL_VALUE_SIZE_MAX) {
        state->cause = CAUSE_VALUE_SIZE;
        return "LIMIT string exceeds maximum allowed size: " VALUE_LIMIT_TEXT;
    }
    redis_keep_value(state);
    if (offset + part.size > room->size) {
        const size_t more = offset + part.size - room->size;

        buffer_reserve(room, more);
        memset(room->data + room->size, 0, more);
        room->size += more;
    }
    if (part.size > 0)
        memcpy(room->data + offset, part.data, part.size);
    set_value(state, buffer_bytes(room));
    state->value_set = true;
    return NULL;
}

static const char *add(struct redis_state *state, int64_t amount, struct buffer *answer)
{
    uint8_t room[TEXT_DIGITS_SIZE];
    int64_t sum = 0;

    if (state->exists && !text_to_integer(state->value, &sum))
        return RESP_NO_INTEGER;
    if (ckd_add(&sum, sum, amount))
        return "ERR increment or decrement would overflow";
    state->value_set |= ckd_add(&state->added, state->added, amount);
    state->has_added = true;
    set_copy(state, text_digits(sum, room));
    resp_integer(answer, sum);
    return NULL;
}

static bool to_float(struct bytes bytes, long double *ret_number)
{
    char text[FLOAT_SIZE], *end;

    if (bytes.size == 0 || bytes.size >= sizeof(text) || isspace(bytes.data[0]))
        return false;
    memcpy(text, bytes.data, bytes.size);
    text[bytes.size] = '\0';
    errno = 0;
    *ret_number = strtold(text, &end);
    return end == text + bytes.size && !isnan(*ret_number) &&
           !(errno == ERANGE && (isinf(*ret_number) || *ret_number == 0));
}

static const char *add_float(struct redis_state *state, struct bytes amount, struct buffer *answer)
{
    long double old = 0, more;
    char text[FLOAT_SIZE];
    size_t size;

    if ((state->exists && !to_float(state->value, &old)) || !to_float(amount, &more))
        return "ERR value is not a valid float";
    if (!isfinite(old + more))
        return "ERR increment would produce NaN or Infinity";
    size = (size_t)snprintf(text, sizeof(text), "%.17Lf", old + more);
    while (text[size - 1] == '0')
        size--;
    text[size - (text[size - 1] == '.')] = '\0';
    set_copy(state, bytes_of_string(strcmp(text, "-0") == 0 ? "0" : text));
    state->value_set = true;
    resp_bulk(answer, state->value);
    return NULL;
}

static const char *change(const struct redis_action *action, struct redis_state *state,
                          struct buffer *answer)
{
    switch (action->change) {
    case CHANGE_NONE:
    case CHANGE_SCRIPT:
        break;
    case CHANGE_SET:
        set_value(state, action->value);
        state->value_set = true;
        set_expiry(action, state);
        break;
    case CHANGE_DELETE:
        remove_value(state);
        break;
    case CHANGE_EXPIRY:
        set_expiry(action, state);
        break;
    case CHANGE_APPEND:
        return write_at(state, state->value.size, action->value);
    case CHANGE_RANGE:
        return write_at(state, (uint64_t)action->number, action->value);
    case CHANGE_ADD:
        return add(state, action->number, answer);
    case CHANGE_ADD_FLOAT:
        return add_float(state, action->value, answer);
    }
    return NULL;
}

static int64_t shown_time(const struct redis_action *action, const struct redis_state *state)
{
    const uint64_t from_ms = action->answer == ANSWER_TTL ? state->now_ms : 0;

    if (state->expires_ms == 0)
        return state->exists ? -1 : -2;
    return ((int64_t)(MAX(state->expires_ms, from_ms) - from_ms) + action->number / 2) /
           action->number;
}

/* Returns the bytes from `first` to `last`, as GETRANGE does. Negative positions count from the
 * end, and the range is clipped to the value. */
static struct bytes range_of(struct bytes value, int64_t first, int64_t last)
{
    const int64_t size = (int64_t)value.size;

    if (first < 0 && last < 0 && first > last)
        return bytes_of(NULL, 0);
    first = first < 0 ? MAX(first + size, INT64_C(0)) : first;
    last = last < 0 ? MAX(last + size, INT64_C(0)) : last;
    last = MIN(last, size - 1);
    return first > last ? bytes_of(NULL, 0) : bytes_of(value.data + first, last - first + 1);
}

static void write_clock(uint64_t now_ms, struct buffer *answer)
{
    uint8_t room[TEXT_DIGITS_SIZE];

    resp_array(answer, 2);
    resp_bulk(answer, text_digits((int64_t)(now_ms / 1000), room));
    resp_bulk(answer, text_digits((int64_t)(now_ms % 1000 * 1000), room));
}

bool redis_apply(const struct redis_action *action, struct redis_state *state, bool resp3,
                 struct buffer *answer)
{
    const bool held = conditions_hold(action, state);
    const char *error;

    if (action->answer == ANSWER_OLD_VALUE && state->exists)
        resp_bulk(answer, state->value);
    else if (action->answer == ANSWER_OLD_VALUE || (action->answer == ANSWER_OK && !held))
        resp_null(answer, resp3);
    state->cause = CAUSE_NONE;
    error = held ? change(action, state, answer) : NULL;
    if (error)
        resp_error(answer, "%s", error);
    else if (action->answer == ANSWER_OK && held)
        resp_status(answer, "OK");
    else if (action->answer == ANSWER_HELD)
        resp_integer(answer, held);
    else if (action->answer == ANSWER_LENGTH)
        resp_integer(answer, (int64_t)state->value.size);
    else if (action->answer == ANSWER_TYPE)
        resp_status(answer, state->exists ? "string" : "none");
    else if (action->answer == ANSWER_TTL || action->answer == ANSWER_EXPIRY)
        resp_integer(answer, shown_time(action, state));
    else if (action->answer == ANSWER_RANGE)
        resp_bulk(answer, range_of(state->value, action->number, action->last));
    else if (action->answer == ANSWER_CLOCK)
        write_clock(state->now_ms, answer);
    return held;
}

enum redis_plan redis_plan_of(const struct redis_action *action)
{
    /* An absolute time needs the cluster's clock, which a handle learns from its first answer. */
    const bool is_plain =
        action->answer != ANSWER_OLD_VALUE &&
        (action->expiry == EXPIRY_NEVER || (action->expiry == EXPIRY_AFTER && action->number > 0));

    switch (action->change) {
    case CHANGE_NONE:
        return PLAN_READ;
    case CHANGE_SET:
        if (!is_plain || (action->conditions & IF_EQUAL))
            return PLAN_MODIFY;
        if (action->conditions == 0)
            return PLAN_PUT;
        return action->conditions == IF_ABSENT ? PLAN_PUT_IF_ABSENT : PLAN_PUT_IF_EXISTS;
    case CHANGE_DELETE:
        return action->conditions == IF_EXISTS && action->answer == ANSWER_HELD ? PLAN_DELETE
                                                                                : PLAN_MODIFY;
    case CHANGE_EXPIRY:
        return action->conditions == IF_EXISTS && is_plain ? PLAN_TOUCH : PLAN_MODIFY;
    case CHANGE_ADD:
        return action->number > -REDIS_SMALL_AMOUNT && action->number < REDIS_SMALL_AMOUNT
                   ? PLAN_ADD
                   : PLAN_MODIFY;
    case CHANGE_APPEND:
    case CHANGE_ADD_FLOAT:
    case CHANGE_RANGE:
    case CHANGE_SCRIPT:
        break;
    }
    return PLAN_MODIFY;
}
