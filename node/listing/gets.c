/* SPDX-License-Identifier: Apache-2.0 */
#include "node/listing/gets.h"

#include "proto/msgpack/read.h"

struct call *gets_call(struct listing *listing, const struct rpc_request *get, unsigned partition,
                       uint64_t deadline_ms, struct call_for call_for)
{
    struct env *env = listing->env;
    struct message message = {.kind = MESSAGE_FORWARD,
                              .flags = MESSAGE_HOP | MESSAGE_IMPATIENT,
                              .clock_ms = env->now_ms,
                              .timeout_ms = (uint32_t)(deadline_ms - env->now_ms + 1) / 2};

    assert(env->now_ms < deadline_ms);
    if (get->method == RPC_GET)
        message.flags |= MESSAGE_RAW;
    buffer_clear(&env->scratch);
    rpc_request_encode(get, &env->scratch);
    message.payload = buffer_bytes(&env->scratch);
    cluster_stamp(listing->cluster->epoch, &message);
    return peers_call(listing->peers, loop_for(listing->peers, partition), call_for, &message,
                      (struct after){0});
}

bool gets_read_state(struct bytes result, struct register_view *ret_state)
{
    struct reader reader = {.rest = result};
    struct packed map, value;
    struct bytes name;

    if (!packed_next(&reader, &map))
        return false;
    while (packed_bytes(&reader, &name) && packed_next(&reader, &value)) {
        if (bytes_equal(name, bytes_of_string("value")) && packed_is_bytes(&value)) {
            ret_state->has_value = true;
            ret_state->value = value.bytes;
        } else if (bytes_equal(name, bytes_of_string("version"))) {
            ret_state->version = value.number;
        } else if (bytes_equal(name, bytes_of_string("expires_ms"))) {
            ret_state->expires_ms = value.number;
        }
    }
    return reader.rest.size == 0 && ret_state->has_value == (ret_state->version > 0);
}

bool gets_may_succeed_later(enum rpc_error error, bool had_time)
{
    return error == RPC_OVERLOADED || error == RPC_NOT_READY || (error == RPC_TIMEOUT && !had_time);
}

/* --- notes --- */

uint64_t gets_owners_of(const struct layout *layout, unsigned partition)
{
    const uint16_t *row = layout->owners + (size_t)partition * layout->owner_count;
    uint64_t owners = 0;

    for (unsigned i = 0; i < layout->owner_count; i++)
        owners += digest64(bytes_of(&row[i], sizeof(*row))); /* their order does not matter */
    return owners;
}

struct get_note *gets_note(struct listing *listing, uint64_t subject)
{
    struct get_note *note = &listing->notes[subject % GET_NOTES];

    if (note->subject != subject)
        *note = (struct get_note){.subject = subject};
    return note;
}

const struct get_note *gets_find_note(const struct listing *listing, uint64_t subject)
{
    const struct get_note *note = &listing->notes[subject % GET_NOTES];

    return note->subject == subject ? note : NULL;
}

/* If another get of the subject has succeeded meanwhile, the failure is not the subject's. And a
 * get that has timed out proves nothing for a page that has clearly more time. The pages of one
 * listing differ a little, because libraries send the time that is left. */
void gets_note_failure(struct listing *listing, struct get_note *note, uint64_t asked_us,
                       enum rpc_error error, uint64_t time_ms)
{
    const uint64_t took_ms = (listing->env->now_us - asked_us) / 1000;

    if (note->worked_us >= asked_us)
        return;
    note->until_ms = listing->env->now_ms + NOTE_LIFETIMES * took_ms;
    note->walk = listing->walks;
    note->time_ms = error == RPC_TIMEOUT ? time_ms + time_ms / 8 : UINT64_MAX;
}

void gets_note_success(const struct listing *listing, struct get_note *note)
{
    note->worked_us = listing->env->now_us;
    note->until_ms = 0;
}

bool gets_are_hopeless(const struct listing *listing, const struct get_note *note, uint64_t time_ms)
{
    return listing->env->now_ms < note->until_ms && time_ms <= note->time_ms;
}
