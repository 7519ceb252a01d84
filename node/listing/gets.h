/* SPDX-License-Identifier: Apache-2.0
 *
 * The ordinary gets with which pages (settle.c) and followers (follow/registers.c) decide a state
 * that the owners' copies leave in doubt.
 *
 * A get can take long to fail, and the next one would often fail in the same way. So each loop
 * keeps *notes* on failed gets, and its callers skip a hopeless get for a while. */
#pragma once

#include "node/listing/private.h"

/* A note lasts this many times as long as its get took, which bounds the share of a caller's time
 * that goes into hopeless gets. */
enum { NOTE_LIFETIMES = 4 };

/* Sends the get to the loop that has the partition. It has half of the time until `deadline_ms`, so
 * that the caller can go on after a timeout. Returns NULL if this node has too much under way. */
struct call *gets_call(struct listing *listing, const struct rpc_request *get, unsigned partition,
                       uint64_t deadline_ms, struct call_for call_for);
/* Reads the result of a register's get into a zeroed view. Returns false if it is malformed. */
MUST_CHECK bool gets_read_state(struct bytes result, struct register_view *ret_state);
/* Whether a get has failed only because of load, or because it had little time. */
bool gets_may_succeed_later(enum rpc_error error, bool had_time);

/* Returns a hash of the partition's owners, as the subject of a note. */
uint64_t gets_owners_of(const struct layout *layout, unsigned partition);
/* Returns the note on the subject. It replaces any other that has the same slot. */
struct get_note *gets_note(struct listing *listing, uint64_t subject);
/* Like gets_note, but replaces nothing. Returns NULL if there is no note on the subject. */
const struct get_note *gets_find_note(const struct listing *listing, uint64_t subject);
/* `time_ms` is the whole time of the page that has asked, here and in gets_are_hopeless. */
void gets_note_failure(struct listing *listing, struct get_note *note, uint64_t asked_us,
                       enum rpc_error error, uint64_t time_ms);
void gets_note_success(const struct listing *listing, struct get_note *note);
bool gets_are_hopeless(const struct listing *listing, const struct get_note *note,
                       uint64_t time_ms);
