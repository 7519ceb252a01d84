/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/member.h"

#include "proto/base/memory.h"

void members_fini(struct members *members)
{
    for (unsigned i = 0; i < members->count; i++) {
        mem_free(members->by_id[i]->payload);
        mem_free(members->by_id[i]);
    }
    mem_free(members->by_id);
    mem_free(members->probe_order);
    *members = (struct members){0};
}

unsigned members_lower_bound(const struct members *members, uint64_t id)
{
    return LOWER_BOUND(i, members->count, members->by_id[i]->is.id < id);
}

struct member *members_find(const struct members *members, uint64_t id)
{
    unsigned at = members_lower_bound(members, id);

    if (at == members->count || members->by_id[at]->is.id != id)
        return NULL;
    return members->by_id[at];
}

static void members_grow(struct members *members)
{
    if (members->count < members->capacity)
        return;
    members->capacity = MAX(members->capacity * 2, 16);
    members->by_id = mem_resize(members->by_id, members->capacity, sizeof(struct member *));
    members->probe_order =
        mem_resize(members->probe_order, members->capacity, sizeof(struct member *));
}

struct member *members_add(struct members *members, const struct record *record, struct prng *prng,
                           uint64_t now_ms)
{
    unsigned at = members_lower_bound(members, record->id);
    unsigned index;
    struct member *member;

    if (members->count == GOSSIP_MEMBERS_MAX)
        return NULL;
    assert(at == members->count || members->by_id[at]->is.id != record->id);

    member = mem_alloc(sizeof(*member));
    member->is = (struct gossip_member){.id = record->id,
                                        .incarnation = record->incarnation,
                                        .address = record->address,
                                        .state = record->state,
                                        .changed_ms = now_ms};
    member_set_tail(member, record->tail);

    members_grow(members);
    memmove(members->by_id + at + 1, members->by_id + at,
            (members->count - at) * sizeof(struct member *));
    members->by_id[at] = member;
    index = (unsigned)prng_below(prng, members->count + 1);
    members->probe_order[members->count] = members->probe_order[index];
    members->probe_order[index] = member;
    members->count++;
    members->in_state[record->state]++;
    return member;
}

void members_drop(struct members *members, unsigned index)
{
    struct member *member = members->by_id[index];
    unsigned order_index = 0;

    assert(member->is.state == GOSSIP_DEAD || member->is.state == GOSSIP_LEFT);
    while (members->probe_order[order_index] != member)
        order_index++;
    members->count--;
    memmove(members->by_id + index, members->by_id + index + 1,
            (members->count - index) * sizeof(struct member *));
    memmove(members->probe_order + order_index, members->probe_order + order_index + 1,
            (members->count - order_index) * sizeof(struct member *));
    members->probe_next -= order_index < members->probe_next;
    members->in_state[member->is.state]--;
    members->far_count -= member_is_far(member);
    members->digested = false;
    mem_free(member->payload);
    mem_free(member);
}

void members_set_state(struct members *members, struct member *member, enum gossip_state state,
                       uint64_t now_ms)
{
    assert(members->in_state[member->is.state] > 0);

    if (member->is.state == state)
        return;
    assert(member->is.state != GOSSIP_REMOVED);
    members->in_state[member->is.state]--;
    members->in_state[state]++;
    member->is.state = state;
    member->is.changed_ms = now_ms;
}

void member_set_payload(struct member *member, uint64_t version, struct bytes payload)
{
    uint8_t *copy = mem_copy(payload.data, payload.size); /* `payload` may be the old one */

    assert(version > member->is.payload_version);
    assert(payload.size <= GOSSIP_PAYLOAD_SIZE_MAX);

    mem_free(member->payload);
    member->payload = copy;
    member->is.payload = bytes_of(member->payload, payload.size);
    member->is.payload_version = version;
}

void member_set_tail(struct member *member, struct bytes tail)
{
    assert(tail.size <= DATAGRAM_TAIL_SIZE_MAX);

    if (tail.size > 0)
        memcpy(member->tail, tail.data, tail.size);
    member->tail_size = (uint8_t)tail.size;
}

void member_record(const struct member *member, bool with_payload, struct record *ret_record)
{
    *ret_record = (struct record){
        .id = member->is.id,
        .incarnation = member->is.incarnation,
        .payload_version = member->is.payload_version,
        .address = member->is.address,
        .state = member->is.state,
        .tail = bytes_of(member->tail, member->tail_size),
    };
    if (member->is.state == GOSSIP_SUSPECT) {
        ret_record->accusers_count = member->suspicion.accusers_count;
        memcpy(ret_record->accusers, member->suspicion.accusers, sizeof(ret_record->accusers));
    }
    if (with_payload && member->is.payload_version > 0) {
        ret_record->has_payload = true;
        ret_record->payload = member->is.payload;
    }
}

bool record_is_newer(const struct record *a, const struct record *b)
{
    enum gossip_state a_state = a->state == GOSSIP_SUSPECT ? GOSSIP_ALIVE : a->state;
    enum gossip_state b_state = b->state == GOSSIP_SUSPECT ? GOSSIP_ALIVE : b->state;

    if (a_state == GOSSIP_REMOVED || b_state == GOSSIP_REMOVED)
        return b_state != GOSSIP_REMOVED;
    if (a->payload_version > b->payload_version)
        return true;
    if (a->incarnation != b->incarnation)
        return a->incarnation > b->incarnation;
    return a_state > b_state;
}

static void shuffle(struct member **order, unsigned count, struct prng *prng)
{
    for (unsigned i = count; i > 1; i--) {
        unsigned other = (unsigned)prng_below(prng, i);
        struct member *swapped = order[i - 1];

        order[i - 1] = order[other];
        order[other] = swapped;
    }
}

struct member *members_next_probe(struct members *members, const struct member *self,
                                  struct prng *prng)
{
    /* Try two rounds, because a reshuffle midway may repeat members that were already skipped. */
    for (unsigned tries = 0; tries < 2 * members->count; tries++) {
        struct member *member;

        if (members->probe_next >= members->count) {
            shuffle(members->probe_order, members->count, prng);
            members->probe_next = 0;
        }
        member = members->probe_order[members->probe_next++];
        if (member == self || member_is_far(member))
            continue;
        if (member->is.state == GOSSIP_ALIVE || member->is.state == GOSSIP_SUSPECT)
            return member;
    }
    return NULL;
}

struct member *members_next_far_probe(struct members *members, const struct member *self)
{
    const unsigned own = members_lower_bound(members, self->is.id);

    for (unsigned tries = 0; tries < members->count; tries++) {
        struct member *member;

        members->far_next = (members->far_next + 1) % members->count;
        member = members->by_id[(own + members->far_next) % members->count];
        if (member_is_far(member) && member->is.state <= GOSSIP_SUSPECT)
            return member;
    }
    return NULL;
}

void members_add_round_trip(struct members *members, struct member *member, uint64_t took_ms)
{
    members->far_count -= member_is_far(member);
    round_trip_add(&member->round_trip, took_ms);
    members->far_count += member_is_far(member);
}

static bool may_choose(const struct members_choice *choice, const struct member *member,
                       struct member *const *chosen, unsigned chosen_count)
{
    if ((choice->states & 1U << member->is.state) == 0)
        return false;
    if (member == choice->except[0] || member == choice->except[1])
        return false;
    if (choice->where == (member_is_far(member) ? CHOOSE_NEAR : CHOOSE_FAR))
        return false;
    for (unsigned i = 0; i < chosen_count; i++) {
        if (chosen[i] == member)
            return false;
    }
    return true;
}

unsigned members_choose(const struct members *members, const struct members_choice *choice,
                        struct prng *prng, struct member **ret_members, unsigned count)
{
    unsigned chosen = 0;

    while (chosen < count && members->count > 0) {
        unsigned start = (unsigned)prng_below(prng, members->count);
        unsigned i = 0;

        while (
            i < members->count &&
            !may_choose(choice, members->by_id[(start + i) % members->count], ret_members, chosen))
            i++;
        if (i == members->count)
            break;
        ret_members[chosen++] = members->by_id[(start + i) % members->count];
    }
    return chosen;
}

static uint64_t mix(uint64_t hash, uint64_t value)
{
    struct prng mixer = {.state = hash ^ value};

    return prng_next(&mixer);
}

const uint32_t *members_buckets(struct members *members)
{
    if (members->digested)
        return members->buckets;

    memset(members->buckets, 0, sizeof(members->buckets));
    for (unsigned i = 0; i < members->count; i++) {
        const struct gossip_member *member = &members->by_id[i]->is;
        bool removed = member->state == GOSSIP_REMOVED;
        bool live = member->state <= GOSSIP_SUSPECT;
        uint64_t hash = mix(0, member->id);

        /* Nodes may disagree on a removed member's incarnation and payload version, so omit
         * those. */
        hash = mix(hash, live ? GOSSIP_ALIVE : (uint64_t)member->state);
        hash = mix(hash, removed ? 0 : member->incarnation);
        hash = mix(hash, removed ? 0 : member->payload_version);
        members->buckets[datagram_bucket(member->id)] += (uint32_t)hash;
    }
    members->digested = true;
    return members->buckets;
}

uint32_t members_digest(struct members *members)
{
    const uint32_t *buckets = members_buckets(members);
    uint64_t hash = 0;

    for (unsigned i = 0; i < DATAGRAM_BUCKETS; i++)
        hash = mix(hash, buckets[i]);
    return (uint32_t)hash;
}
