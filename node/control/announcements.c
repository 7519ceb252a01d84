/* SPDX-License-Identifier: Apache-2.0 */
#include "node/control/announcements.h"

#include "gossip/gossip.h"
#include "proto/base/memory.h"

enum { KIND_ANNOUNCE = 1, KIND_FETCH, KIND_PART };

enum {
    RETRY_MS = 50, /* doubles with each try */
    DOUBLINGS_MAX = 4,
    PART_SIZE = GOSSIP_MESSAGE_SIZE_MAX - (1 + 8 + 4 + 4),
    /* The owners of an epoch's two layouts, and room for its members, indexes and changes. */
    FETCHED_SIZE_MAX = 2 * LAYOUT_PARTITIONS_MAX * LAYOUT_ALL_OWNERS_MAX + (1 << 20) +
                       sizeof(struct change) * LAYOUT_MEMBERS_MAX * WANTED_INDEXES_MAX,
};

/* The state of the exchange with one peer. A node that has lost its data directory cannot number
 * its runs. So a peer's run counts as its latest once it has echoed a challenge that no earlier run
 * has seen. */
struct contact {
    uint64_t id;
    bool reachable;
    uint64_t run, challenge;
    uint64_t echo; /* the peer's challenge, which this node echoes */
    /* The sequence number of the peer's last announcement that was passed to the agreement. */
    uint64_t sequence;
    uint64_t acknowledged; /* the last sequence of this node that the peer has confirmed */
    bool owed;             /* the peer waits for an answer */
    unsigned tries;
    uint64_t retry_ms, asked_ms;
};

static uint64_t patience_ms(const struct announcements *announcements, uint64_t peer,
                            unsigned tries)
{
    return ((uint64_t)RETRY_MS << MIN(tries, DOUBLINGS_MAX)) +
           announcements->far_ms(announcements->context, peer);
}

static void send_soon(struct contact *contact)
{
    contact->tries = 0;
    contact->retry_ms = 0;
}

void announcements_meet(struct announcements *announcements, uint64_t peer, bool reachable)
{
    struct contact *contact = map_get(&announcements->contacts, peer);

    assert(peer != announcements->agreement->self);
    if (!contact) {
        contact = mem_alloc(sizeof(*contact));
        contact->id = peer;
        contact->challenge = prng_next(&announcements->prng);
        map_set(&announcements->contacts, peer, contact);
    }
    contact->reachable = reachable;
    send_soon(contact);
}

void announcements_forget(struct announcements *announcements, uint64_t peer)
{
    mem_free(map_remove(&announcements->contacts, peer));
    agreement_forget(announcements->agreement, peer);
}

void announcements_ask(struct announcements *announcements, uint64_t peer, uint64_t now_ms)
{
    struct contact *contact = map_get(&announcements->contacts, peer);

    if (!contact || now_ms < contact->asked_ms + patience_ms(announcements, peer, 0))
        return;
    contact->asked_ms = now_ms;
    contact->acknowledged = 0;
    contact->owed = true;
    send_soon(contact);
}

/* --- announcements --------------------------------------------------------------------------- */

/* Returns the flags of enum announcement_flag that tell the receiver its place in this epoch. */
static unsigned flags_for(const struct announcements *announcements, uint64_t peer)
{
    const struct epoch *epoch = announcements->epoch;
    const char *name = announcements->name_of(announcements->context, peer);
    const int namesake = epoch && name ? layout_find_name(epoch->from, name) : -1;

    if (epoch && epoch_has_member(epoch, peer))
        return ANNOUNCES_YOU;
    if (epoch && epoch_awaits_return(epoch, peer))
        return ANNOUNCES_RETURN;
    if (epoch && name && given_up_find_name(&epoch->given_up, name))
        return ANNOUNCES_NAMESAKE;
    return namesake >= 0 && !epoch->from->members[namesake].removed ? ANNOUNCES_NAMESAKE : 0;
}

/* Whether this announcement asks for an answer. Once two nodes know each other, one that is itself
 * an answer does not. Otherwise announcements would go back and forth for as long as news comes
 * faster than a round trip. */
static bool asks_for_answer(const struct announcements *announcements,
                            const struct contact *contact, bool due)
{
    return contact->acknowledged < announcements->sequence && (due || contact->acknowledged == 0);
}

static void announce(const struct announcements *announcements, const struct contact *contact,
                     bool due)
{
    const struct announcement *own = &announcements->own;
    CLEANUP(buffer_fini) struct buffer message = {0};
    const uint64_t numbers[] = {announcements->run, contact->challenge, announcements->sequence,
                                contact->run,       contact->echo,      contact->sequence,
                                own->cluster,       own->number,        own->digest,
                                own->wanted};

    assert(announcements->sequence > 0);
    buffer_append_u8(&message, KIND_ANNOUNCE);
    for (unsigned i = 0; i < ARRAY_SIZE(numbers); i++)
        buffer_append_u64(&message, numbers[i]);
    buffer_append_u8(&message, (uint8_t)(own->flags | flags_for(announcements, contact->id)));
    buffer_append_u8(&message, asks_for_answer(announcements, contact, due));
    capacity_encode(&own->capacity, &message);
    if (own->absence.id || own->capacity.memory.limit_bytes > 0) {
        assert(own->capacity.known);
        buffer_append_u64(&message, own->absence.id);
        buffer_append_u8(&message, (uint8_t)own->absence.flags);
        capacity_encode_memory(&own->capacity.memory, &message);
        capacity_encode_large(&own->capacity, &message);
    }
    announcements->send(announcements->context, contact->id, buffer_bytes(&message));
}

static struct announcement read_announcement(struct reader *reader)
{
    struct announcement said = {.cluster = reader_u64(reader)};

    said.number = reader_u64(reader);
    said.digest = reader_u64(reader);
    said.wanted = reader_u64(reader);
    said.flags = reader_u8(reader);
    return said;
}

static void on_announce(struct announcements *announcements, struct contact *contact,
                        struct reader *reader)
{
    const uint64_t run = reader_u64(reader);
    const uint64_t challenge = reader_u64(reader);
    const uint64_t sequence = reader_u64(reader);
    const uint64_t our_run = reader_u64(reader);
    const uint64_t echo = reader_u64(reader);
    const uint64_t acknowledged = reader_u64(reader);
    struct announcement said = read_announcement(reader);
    const bool waits = reader_u8(reader);

    said.capacity = capacity_read(reader);
    if (reader->rest.size > 0) {
        said.absence.id = reader_u64(reader);
        said.absence.flags = reader_u8(reader);
        said.capacity.memory = capacity_read_memory(reader);
        capacity_read_large(reader, &said.capacity);
    }
    if (reader->failed)
        return;
    contact->echo = challenge;
    contact->owed |= waits || run != contact->run;
    if (run != contact->run) {
        if (echo != contact->challenge)
            return;
        contact->run = run;
        contact->challenge = prng_next(&announcements->prng);
        contact->sequence = contact->acknowledged = 0;
        agreement_forget(announcements->agreement, contact->id);
        send_soon(contact);
    }
    if (our_run != announcements->run) {
        contact->acknowledged = 0;
        return;
    }
    contact->acknowledged = MAX(contact->acknowledged, acknowledged);
    if (sequence > contact->sequence) {
        contact->sequence = sequence;
        agreement_hear(announcements->agreement, contact->id, &said);
    }
}

/* Whether the announcement has changed enough to be sent again. A change of ANNOUNCES_ALL alone is
 * not enough, because only peers that restart while a member is away need that flag. */
static bool is_news(const struct announcement *before, const struct announcement *now)
{
    return before->digest != now->digest || before->wanted != now->wanted ||
           (before->flags | ANNOUNCES_ALL) != (now->flags | ANNOUNCES_ALL) ||
           before->absence.id != now->absence.id || before->absence.flags != now->absence.flags ||
           capacity_is_news(&before->capacity, &now->capacity);
}

static uint64_t flush_contact(const struct announcements *announcements, struct contact *contact,
                              uint64_t now_ms)
{
    bool behind = contact->reachable && contact->acknowledged < announcements->sequence;
    bool due = behind && now_ms >= contact->retry_ms;

    if (due || contact->owed)
        announce(announcements, contact, due);
    if (due)
        contact->retry_ms = now_ms + patience_ms(announcements, contact->id, contact->tries++);
    contact->owed = false;
    return behind ? contact->retry_ms : UINT64_MAX;
}

/* --- epochs and changes in full -------------------------------------------------------------- */

static void ask_for_part(struct announcements *announcements, uint64_t now_ms)
{
    struct fetch *fetch = &announcements->fetch;
    CLEANUP(buffer_fini) struct buffer message = {0};

    assert(fetch->need.peer != 0);
    buffer_append_u8(&message, KIND_FETCH);
    buffer_append_u64(&message, fetch->need.digest);
    buffer_append_u32(&message, (uint32_t)fetch->bytes.size);
    announcements->send(announcements->context, fetch->need.peer, buffer_bytes(&message));
    fetch->retry_ms = now_ms + patience_ms(announcements, fetch->need.peer, fetch->tries++);
}

static void on_fetch(const struct announcements *announcements, uint64_t peer,
                     struct reader *reader)
{
    const struct changes *wanted = &announcements->agreement->wanted;
    const uint64_t digest = reader_u64(reader);
    const uint32_t offset = reader_u32(reader);
    CLEANUP(buffer_fini) struct buffer whole = {0};
    CLEANUP(buffer_fini) struct buffer message = {0};

    if (announcements->epoch && digest == announcements->epoch->digest)
        epoch_encode(announcements->epoch, &whole);
    else if (digest == wanted->digest)
        changes_encode(wanted, &whole);
    if (reader->failed || offset >= whole.size)
        return;
    buffer_append_u8(&message, KIND_PART);
    buffer_append_u64(&message, digest);
    buffer_append_u32(&message, offset);
    buffer_append_u32(&message, (uint32_t)whole.size);
    buffer_append(&message, whole.data + offset, MIN(whole.size - offset, PART_SIZE));
    assert(message.size <= GOSSIP_MESSAGE_SIZE_MAX);
    announcements->send(announcements->context, peer, buffer_bytes(&message));
}

/* Decodes the fetched bytes and passes them to the agreement. Returns false if they are not what
 * was asked for. */
static bool give_to_agreement(struct agreement *agreement, const struct fetch *fetch)
{
    struct reader reader = {.rest = buffer_bytes(&fetch->bytes)};
    CLEANUP(changes_fini) struct changes changes = {0};
    CLEANUP(epoch_freep) struct epoch *epoch = NULL;

    assert(fetch->bytes.size > 0);
    if (fetch->need.is_epoch) {
        if (epoch_decode(reader.rest, agreement->epoch, &epoch) != 0 ||
            epoch->digest != fetch->need.digest)
            return false;
        agreement_got_epoch(agreement, epoch);
        return true;
    }
    changes_read(&reader, &changes);
    if (reader.failed || changes.digest != fetch->need.digest)
        return false;
    agreement_got_changes(agreement, &changes);
    return true;
}

static void on_part(struct announcements *announcements, struct reader *reader, uint64_t now_ms)
{
    struct fetch *fetch = &announcements->fetch;
    const uint64_t digest = reader_u64(reader);
    const uint32_t offset = reader_u32(reader);
    const uint32_t size = reader_u32(reader);
    bool taken;

    if (reader->failed || reader->rest.size == 0 || size > FETCHED_SIZE_MAX || !fetch->need.peer ||
        digest != fetch->need.digest || offset != fetch->bytes.size)
        return;
    buffer_append(&fetch->bytes, reader->rest.data, reader->rest.size);
    fetch->tries = 0;
    if (fetch->bytes.size < size) {
        ask_for_part(announcements, now_ms);
        return;
    }
    taken = give_to_agreement(announcements->agreement, fetch);
    buffer_fini(&fetch->bytes);
    if (taken)
        *fetch = (struct fetch){0};
}

/* Each part takes a round trip, so a near peer with the same data is asked instead of a far one. */
static void prefer_near(const struct announcements *announcements, struct agreement_need *need)
{
    const struct agreement *agreement = announcements->agreement;
    struct agreement_need other;

    for (unsigned turn = 0;
         turn < agreement->heard_count && announcements->far_ms(announcements->context, need->peer);
         turn++) {
        if (agreement_need(agreement, turn, &other) && other.digest == need->digest &&
            !announcements->far_ms(announcements->context, other.peer))
            *need = other;
    }
}

static uint64_t flush_fetch(struct announcements *announcements, uint64_t now_ms)
{
    struct fetch *fetch = &announcements->fetch;
    const struct announcement *said = agreement_heard(announcements->agreement, fetch->need.peer);
    struct agreement_need need;

    if (now_ms < fetch->retry_ms && said &&
        fetch->need.digest == (fetch->need.is_epoch ? said->digest : said->wanted))
        return fetch->retry_ms;
    if (!agreement_need(announcements->agreement, (unsigned)prng_next(&announcements->prng),
                        &need)) {
        buffer_fini(&fetch->bytes);
        *fetch = (struct fetch){0};
        return UINT64_MAX;
    }
    if (fetch->tries == 0) /* later tries ask anybody: the near peer may be down */
        prefer_near(announcements, &need);
    if (need.digest != fetch->need.digest)
        buffer_clear(&fetch->bytes);
    fetch->need = need;
    ask_for_part(announcements, now_ms);
    return fetch->retry_ms;
}

/* --- both ------------------------------------------------------------------------------------ */

void announcements_receive(struct announcements *announcements, uint64_t peer, struct bytes message,
                           uint64_t now_ms)
{
    struct contact *contact = map_get(&announcements->contacts, peer);
    struct reader reader = {.rest = message};
    unsigned kind = reader_u8(&reader);

    if (!contact)
        return;
    if (kind == KIND_ANNOUNCE)
        on_announce(announcements, contact, &reader);
    else if (kind == KIND_FETCH)
        on_fetch(announcements, peer, &reader);
    else if (kind == KIND_PART)
        on_part(announcements, &reader, now_ms);
}

uint64_t announcements_flush(struct announcements *announcements, const struct announcement *own,
                             uint64_t now_ms)
{
    const struct capacity told = announcements->own.capacity;
    bool news = announcements->sequence == 0 || is_news(&announcements->own, own);
    uint64_t wake_ms = flush_fetch(announcements, now_ms);

    assert(announcements->run != 0);
    announcements->own = *own;
    if (!news) /* Keep the announced capacity, so that small changes add up to news. */
        announcements->own.capacity = told;
    announcements->sequence += news;
    epoch_free(announcements->epoch);
    announcements->epoch = own->number ? epoch_ref(announcements->agreement->epoch) : NULL;
    MAP_FOR_EACH (struct contact, contact, &announcements->contacts) {
        uint64_t retry_ms;

        if (news)
            send_soon(contact);
        retry_ms = flush_contact(announcements, contact, now_ms);
        wake_ms = MIN(wake_ms, retry_ms);
    }
    return wake_ms;
}

void announcements_fini(struct announcements *announcements)
{
    map_free_values(&announcements->contacts);
    buffer_fini(&announcements->fetch.bytes);
    epoch_free(announcements->epoch);
}
