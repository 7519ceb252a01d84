/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks the registers that an export has left unsettled, whose entries the history cannot judge.
 *
 * The cause must be a get that has failed for lack of owners or of room, of this register or of one
 * with the same owners. A value that is shown must be one that some node had during the listing,
 * and the register may be left out only if a majority had none. */
#include "node/listing/page.h"
#include "proto/base/bits.h"
#include "proto/model/transaction_state.h"
#include "tests/sim/world/cluster.h"

enum { GETS_KEPT = 256, VALUES_KEPT = 1024, NOTE_LIFETIMES = 4 /* as in settle.c */ };

static struct sim_cluster *watched;

static struct {
    /* The latest gets that pages have made. */
    struct asked_get {
        const void *page;
        unsigned target, key;
        uint64_t asked_us;
    } gets[GETS_KEPT];
    unsigned get_count;
    uint64_t begun_us; /* of the listing */
    /* The last failed get of any register. */
    uint64_t failed_epoch, failed_until_us;
    struct settled_key {
        uint64_t failed_until_us; /* until then, a failed get explains why it is unsettled */
        uint64_t least_version;   /* what clients had seen before the listing */
        unsigned valueless;       /* by bit: the machines that had no lasting value at some time */
        bool was_locked;          /* an owner had a pending change at some time */
        unsigned value_count;
        struct history_value values[VALUES_KEPT];
    } keys[REGISTER_KEYS];
} seen;

/* The linker sends the nodes' calls here (--wrap). */
struct call *real_call(struct peers *peers, struct peer *peer, struct call_for what,
                       struct message *message, struct after after) __asm__("__real_peers_call");
struct call *watched_call(struct peers *peers, struct peer *peer, struct call_for what,
                          struct message *message, struct after after) __asm__("__wrap_peers_call");
void real_take_get(struct listing *listing, const struct call_for *call,
                   struct bytes answer) __asm__("__real_settle_take_get");
void watched_take_get(struct listing *listing, const struct call_for *call,
                      struct bytes answer) __asm__("__wrap_settle_take_get");

static bool is_get_of(struct bytes payload, unsigned key)
{
    const struct rpc_request get = {.method = RPC_REGISTER_GET,
                                    .bucket = ledger_bucket(register_names[key]),
                                    .key = ledger_key_bytes(register_names[key])};
    CLEANUP(buffer_fini) struct buffer encoded = {0};

    rpc_request_encode(&get, &encoded);
    return bytes_equal(payload, buffer_bytes(&encoded));
}

struct call *watched_call(struct peers *peers, struct peer *peer, struct call_for what,
                          struct message *message, struct after after)
{
    for (unsigned key = 0; what.kind == CALL_SETTLE && key < REGISTER_KEYS; key++) {
        if (is_get_of(message->payload, key))
            seen.gets[seen.get_count++ % GETS_KEPT] =
                (struct asked_get){what.owner, what.target, key, watched->heap.now_us};
    }
    return real_call(peers, peer, what, message, after);
}

static unsigned owners_in(const struct layout *layout, unsigned key)
{
    return membership_owners(watched, layout, watched->register_checker.keys[key].at.position);
}

static void note_failure(const struct listing *listing, const struct asked_get *get)
{
    const struct layout *layout = listing->cluster->layout;
    const uint64_t now_us = watched->heap.now_us;
    const uint64_t until_us = now_us + NOTE_LIFETIMES * (now_us - get->asked_us);

    seen.failed_epoch = listing->cluster->epoch->number;
    seen.failed_until_us = MAX(seen.failed_until_us, until_us);
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        if (owners_in(layout, key) == owners_in(layout, get->key))
            seen.keys[key].failed_until_us = MAX(seen.keys[key].failed_until_us, until_us);
    }
}

static bool lacks_owners_or_room(struct bytes answer)
{
    struct rpc_response response;
    const enum rpc_error error = rpc_response_decode(answer, &response) == 0 && response.failed
                                     ? rpc_error_of(response.code)
                                     : RPC_OK;

    return error == RPC_UNAVAILABLE || error == RPC_TIMEOUT || error == RPC_DISK_FULL ||
           error == RPC_MEMORY_FULL;
}

void watched_take_get(struct listing *listing, const struct call_for *call, struct bytes answer)
{
    for (unsigned back = 1; back <= MIN(seen.get_count, GETS_KEPT); back++) {
        const struct asked_get *get = &seen.gets[(seen.get_count - back) % GETS_KEPT];

        if (get->page != call->owner || get->target != call->target)
            continue;
        if (lacks_owners_or_room(answer))
            note_failure(listing, get);
        break;
    }
    real_take_get(listing, call, answer);
}

void register_settling_init(struct sim_cluster *cluster)
{
    watched = cluster;
    memset(&seen, 0, sizeof(seen));
}

/* Once more values have come than are kept, any value passes. */
static bool has_value(const struct settled_key *key, struct history_value value)
{
    for (unsigned i = 0; i < key->value_count; i++)
        if (history_value_equal(key->values[i], value))
            return true;
    return key->value_count == VALUES_KEPT;
}

static void note_value(struct settled_key *settled, struct bytes bytes)
{
    struct history_value value;

    if (history_value_decode(bytes, &value) && !has_value(settled, value))
        settled->values[settled->value_count++] = value;
}

/* A transaction's pending put counts as a value that the owner has. */
void register_settling_note_copy(unsigned key, unsigned machine, const struct register_view *view)
{
    struct settled_key *settled = &seen.keys[key];
    struct intent intent;

    if (!view->has_value || view->expires_ms != 0)
        settled->valueless |= 1U << machine;
    if (view->has_value)
        note_value(settled, view->value);
    if (!intent_decode(view->intent, &intent))
        return;
    settled->was_locked |= register_action_writes(intent.action);
    if (intent.action == REGISTER_PUT)
        note_value(settled, intent.value);
}

void register_settling_begin(void)
{
    seen.begun_us = watched->heap.now_us;
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        const struct register_key *held = &watched->register_checker.keys[key];

        seen.keys[key].least_version = held->shown_rank / 2;
        seen.keys[key].valueless = seen.keys[key].value_count = 0;
        seen.keys[key].was_locked = false;
        for (unsigned i = 0; i < DRIVER_NODES; i++) {
            if (held->copies[i].part)
                register_settling_note_copy(key, i, &held->copies[i].view);
        }
    }
}

/* After a change of members, the register may have got the owners of one whose get has failed.
 * Registers with a pending change share one note of failed gets, whoever owns them. */
static bool has_cause(unsigned key)
{
    return seen.keys[key].failed_until_us >= seen.begun_us ||
           (seen.failed_until_us >= seen.begun_us &&
            (seen.failed_epoch != watched->membership.epoch->number || seen.keys[key].was_locked));
}

/* Whether a majority of the owners in some region have had no value. A node may still be in an
 * earlier epoch, so this takes the owners as each node knows them. */
static bool may_be_left_out(unsigned key)
{
    const struct register_key *held = &watched->register_checker.keys[key];
    const struct sites *sites = &watched->checker.sites;

    for (unsigned i = 0; i < DRIVER_NODES; i++) {
        const unsigned near =
            sites->count > 0 && held->copies[i].part ? sites->machines[sites_find(sites, i)] : ~0U;
        const unsigned sets[] = {held->copies[i].asked & near, held->copies[i].other & near};

        for (unsigned k = 0; k < ARRAY_SIZE(sets); k++) {
            if (2 * BITS_COUNT(sets[k] & seen.keys[key].valueless) > BITS_COUNT(sets[k]))
                return true;
        }
    }
    return false;
}

void register_settling_check(unsigned key, const struct register_answer *shown, bool warned)
{
    const bool is_excused = watched->register_checker.keys[key].excused_us != 0;

    if (watched->workload.faultless && watched->checker.sites.count == 0)
        register_broken(watched, key, "a listing cannot settle it, although nothing has failed");
    else if (!has_cause(key))
        register_broken(watched, key, "a listing leaves it unsettled, but no get has failed");
    else if (shown && !has_value(&seen.keys[key], shown->value))
        register_broken(watched, key, "a listing shows a value that no owner had meanwhile");
    else if (shown && shown->version < seen.keys[key].least_version && !warned && !is_excused)
        register_broken(watched, key, "a listing shows it with a version that was replaced");
    else if (!shown && !may_be_left_out(key))
        register_broken(watched, key, "a listing leaves it out, although most owners have a value");
    else
        excuse_count(EXCUSE_REGISTER_UNSETTLED);
}
