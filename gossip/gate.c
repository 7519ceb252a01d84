/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/gate.h"

#include "gossip/machine.h"
#include "proto/base/bits.h"
#include "proto/base/memory.h"

enum {
    REQUEST_PAUSE_MS = 100,       /* between table requests to an unknown sender */
    REQUEST_BACK_PAUSE_MS = 2000, /* between table requests to a member that asks for ours */
    RETRY_MS = 500,               /* until a seed that was not admitted is asked again */
    /* After this many conflicts in a row (a minute), two processes surely share an id: gossip would
     * have noticed a dead one by then. */
    CONFLICTS_CERTAIN = 120,
    ELSEWHERE_PAUSE_MS = 1000,
    HELD_SIZE_MAX = 4096,
    STRANGERS_MAX = GOSSIP_MEMBERS_MAX,
};

struct stranger {
    struct address address; /* where this node sends table requests */
    bool is_seed;
    bool is_self;      /* a request to this address came back to this node */
    uint64_t called;   /* the id that the last request expected; 0: any */
    uint32_t sequence; /* of the requests, and so of the answers */
    uint64_t used_ms;
    uint64_t requested_ms; /* when a datagram from it last triggered a request; 0: never */
    uint64_t retry_ms;     /* when to ask again; 0: never */
    struct buffer held;    /* its datagrams that await admission, each after a u16 size */

    /* What the stranger's member table has shown so far. It may arrive in several datagrams. */
    struct view {
        uint64_t next_id;       /* all lower ids have been checked */
        uint32_t seeds;         /* bit i: some member has the address of seed i */
        bool moved;             /* it lists this node as down, at another address */
        struct address address; /* of the stranger's own record */
    } view;

    /* How many answers in a row have shown one id alive at two addresses. At most one answer is
     * counted in each RETRY_MS. */
    unsigned conflicts;
    uint64_t conflict_ms;
    struct address duplicate; /* another address at which it sees this node alive; port 0: none */

    /* Set on admission. `source` is where its datagrams come from, and `advertised` the address in
     * its record. They can differ, as behind NAT. */
    uint64_t id;
    struct address source, advertised;
    uint64_t elsewhere_ms; /* the earliest time at which to report again that they differ */
};

static_assert(GOSSIP_SEEDS_MAX <= 32, "a view has a bit for each seed");

struct gate {
    struct gossip *gossip;
    const struct gate_addresses *banned;
    uint64_t started_ms, now_ms;
    struct stranger *strangers[STRANGERS_MAX];
    unsigned count;
    const struct gate_effects *effects; /* set only during a step */
};

bool gate_addresses_hold(const struct gate_addresses *addresses, const struct address *address)
{
    for (unsigned i = 0; i < addresses->count; i++)
        if (address_equal(&addresses->at[i], address))
            return true;
    return false;
}

/* Strangers */

/* Finds or adds the stranger. A full list drops its least recently used entry. */
static struct stranger *stranger_at(struct gate *gate, const struct address *address)
{
    struct stranger *slot = NULL;

    for (unsigned i = 0; i < gate->count; i++) {
        struct stranger *stranger = gate->strangers[i];

        if (address_equal(&stranger->address, address))
            return stranger;
        if (slot == NULL || stranger->used_ms < slot->used_ms)
            slot = stranger;
    }
    if (gate->count < STRANGERS_MAX)
        slot = gate->strangers[gate->count++] = mem_alloc(sizeof(*slot));
    buffer_fini(&slot->held);
    *slot = (struct stranger){.address = *address, .sequence = ++gate->gossip->sequence};
    return slot;
}

static struct stranger *stranger_with(const struct gate *gate, uint32_t sequence)
{
    for (unsigned i = 0; i < gate->count; i++)
        if (gate->strangers[i]->sequence == sequence)
            return gate->strangers[i];
    return NULL;
}

static bool lives_elsewhere(const struct member *member, const struct address *address)
{
    return member != NULL && member->is.state <= GOSSIP_SUSPECT &&
           !address_equal(&member->is.address, address);
}

static void note_heard(const struct gate *gate, struct stranger *admitted)
{
    if (address_equal(&admitted->source, &admitted->advertised) ||
        gate->now_ms < admitted->elsewhere_ms)
        return;
    admitted->elsewhere_ms = gate->now_ms + ELSEWHERE_PAUSE_MS;
    gate->effects->heard_elsewhere(gate->effects->gossip.context, admitted->id, &admitted->source);
}

/* Call it only for a datagram that has just arrived. */
static bool may_pass(const struct gate *gate, uint64_t id, const struct address *source)
{
    const struct member *member = members_find(&gate->gossip->members, id);

    if (member != NULL && address_equal(&member->is.address, source))
        return true;
    for (unsigned i = 0; i < gate->count; i++) {
        struct stranger *stranger = gate->strangers[i];

        if (stranger->id == id && address_equal(&stranger->source, source) &&
            !lives_elsewhere(member, &stranger->advertised)) {
            note_heard(gate, stranger);
            return true;
        }
    }
    return false;
}

/* Table requests */

/* Asks the stranger for its member table. The request is a digest that matches no table, so even a
 * node without a gate answers with all its members. It carries no records, so the stranger learns
 * nothing about this cluster. */
static void request_table(struct gate *gate, struct stranger *stranger)
{
    struct datagram datagram = {
        .kind = DATAGRAM_DIGEST, .push_pull = true, .sequence = stranger->sequence};

    memset(datagram.buckets, 0xff, sizeof(datagram.buckets));
    stranger->used_ms = gate->now_ms;
    stranger->retry_ms = 0;
    gossip_begin(gate->gossip, &datagram);
    gossip_send(gate->gossip, &stranger->address);
}

static struct stranger *request_table_paced(struct gate *gate, const struct address *address,
                                            uint64_t pause_ms)
{
    struct stranger *stranger = stranger_at(gate, address);

    stranger->called = 0;
    if (stranger->requested_ms == 0 || gate->now_ms >= stranger->requested_ms + pause_ms) {
        stranger->requested_ms = MAX(gate->now_ms, 1);
        buffer_clear(&stranger->held);
        request_table(gate, stranger);
    }
    return stranger;
}

void gate_request_seed_table(struct gate *gate, const struct address *seed)
{
    struct stranger *stranger = stranger_at(gate, seed);

    stranger->is_seed = true;
    request_table(gate, stranger);
}

void gate_ask_seed(struct gate *gate, const struct address *seed, uint64_t now_ms,
                   const struct gossip_effects *effects)
{
    gate->now_ms = now_ms;
    gate->gossip->effects = effects;
    if (!gossip_is_silent(gate->gossip))
        gate_request_seed_table(gate, seed);
    gate->gossip->effects = NULL;
}

void gate_call_member(struct gate *gate, uint64_t id, const struct address *address,
                      uint64_t now_ms, const struct gossip_effects *effects)
{
    struct stranger *stranger = stranger_at(gate, address);
    /* If the process at this address has just contacted us, it is waiting for admission. Do not
     * send a request that expects `id`, because that process may have another id. */
    bool calls =
        stranger->requested_ms != 0 && now_ms < stranger->requested_ms + REQUEST_BACK_PAUSE_MS;

    if (calls || gossip_is_silent(gate->gossip) || gate_addresses_hold(gate->banned, address))
        return;
    stranger->called = id;
    gate->now_ms = now_ms;
    gate->gossip->effects = effects;
    request_table(gate, stranger);
    gate->gossip->effects = NULL;
}

uint64_t gate_answerer(const struct gate *gate, const struct address *address)
{
    for (unsigned i = 0; i < gate->count; i++) {
        const struct stranger *stranger = gate->strangers[i];

        if (address_equal(&stranger->address, address))
            return stranger->is_self ? gate->gossip->config.self_id : stranger->id;
    }
    return 0;
}

static void report(const struct gate *gate, const struct gate_refusal *refusal)
{
    gate->effects->refused(gate->effects->gossip.context, refusal);
}

static void report_duplicate(const struct gate *gate, const struct address *duplicate,
                             const struct address *stranger, bool is_seed)
{
    report(gate, &(struct gate_refusal){.stranger = *stranger,
                                        .is_seed = is_seed,
                                        .id = gate->gossip->config.self_id,
                                        .here = gate->gossip->config.address,
                                        .there = *duplicate,
                                        .certain = true});
}

static void on_table_request(struct gate *gate, const struct datagram *datagram,
                             const struct address *from)
{
    bool same_identity = datagram->from == gate->gossip->config.self_id;
    struct stranger *asked = same_identity ? stranger_with(gate, datagram->sequence) : NULL;

    /* If this node has received its own request, the address that it asked is one of its own. */
    if (asked != NULL) {
        asked->is_self = true;
        return;
    }
    push_pull_send_table(gate->gossip, datagram, from);
    if (same_identity)
        report_duplicate(gate, from, from, false);
    else if (may_pass(gate, datagram->from, from)) /* its table may show our id elsewhere */
        (void)request_table_paced(gate, from, REQUEST_BACK_PAUSE_MS);
}

/* Views */

/* Reports that a process with this node's id has answered a table request. */
static void on_duplicate(const struct gate *gate, const struct stranger *duplicate)
{
    for (unsigned i = 0; i < gate->count; i++) {
        const struct stranger *stranger = gate->strangers[i];

        if (stranger == duplicate || address_equal(&stranger->duplicate, &duplicate->address))
            report_duplicate(gate, &duplicate->address, &stranger->address, stranger->is_seed);
    }
}

/* Returns a live record in `part` whose id is alive at another address in this node's table, or
 * NULL. It prefers a record with this node's own id. */
static const struct record *find_conflict(const struct gossip *gossip, const struct datagram *part)
{
    const struct record *found = NULL;

    for (unsigned i = 0; i < part->records_count; i++) {
        const struct record *record = &part->records[i];

        if (record->state <= GOSSIP_SUSPECT &&
            lives_elsewhere(members_find(&gossip->members, record->id), &record->address) &&
            (found == NULL || record->id == gossip->config.self_id))
            found = record;
    }
    return found;
}

static void put_off(const struct gate *gate, struct stranger *stranger)
{
    stranger->view = (struct view){0};
    stranger->id = 0;
    buffer_clear(&stranger->held);
    if (stranger->is_seed)
        stranger->retry_ms = gate->now_ms + RETRY_MS;
}

static void refuse(struct gate *gate, struct stranger *stranger, const struct record *record)
{
    const struct member *member = members_find(&gate->gossip->members, record->id);

    put_off(gate, stranger);
    if (record->state != GOSSIP_ALIVE || member->is.state != GOSSIP_ALIVE) {
        stranger->conflicts = 0;
    } else if (gate->now_ms >= stranger->conflict_ms + RETRY_MS) {
        stranger->conflicts++;
        stranger->conflict_ms = gate->now_ms;
    }
    report(gate, &(struct gate_refusal){.stranger = stranger->address,
                                        .is_seed = stranger->is_seed,
                                        .id = record->id,
                                        .here = member->is.address,
                                        .there = record->address,
                                        .certain = stranger->conflicts >= CONFLICTS_CERTAIN});
    if (member == gate->gossip->self) {
        stranger->duplicate = record->address;
        (void)request_table_paced(gate, &record->address, REQUEST_PAUSE_MS);
    }
}

static uint32_t seeds_at(const struct gossip *gossip, const struct address *address)
{
    uint32_t seeds = 0;

    for (unsigned i = 0; i < gossip->seeds_count; i++)
        seeds |= (uint32_t)address_equal(&gossip->seeds[i], address) << i;
    return seeds;
}

/* Adds one datagram of a stranger's table, and returns true when the table is complete. After a
 * lost datagram the rest is ignored, until the next request. */
static bool view_add(const struct gossip *gossip, struct view *view, const struct datagram *part)
{
    if (part->low > view->next_id || part->high < view->next_id)
        return false;
    for (unsigned i = 0; i < part->records_count; i++) {
        const struct record *record = &part->records[i];

        view->seeds |= seeds_at(gossip, &record->address);
        if (record->id == part->from)
            view->address = record->address;
        if (record->id == gossip->config.self_id)
            view->moved = !address_equal(&record->address, &gossip->config.address);
    }
    view->next_id = part->high + 1;
    return part->high == UINT64_MAX;
}

/* Whether to delay an admission until more seeds have answered. A node that has just started may
 * run on a copy of the data directory of a member that is down. Its other seeds would then lead to
 * other copied nodes, whose addresses reveal the conflict. */
static bool waits_for_seeds(const struct gate *gate, const struct view *view)
{
    const struct gossip *gossip = gate->gossip;
    uint32_t known = view->seeds | seeds_at(gossip, &gossip->config.address);

    return view->moved && gate->now_ms < gate->started_ms + GATE_SEEDS_WAIT_MS &&
           BITS_COUNT(known) < gossip->seeds_count;
}

static bool is_other_member(const struct gate *gate, const struct stranger *stranger, uint64_t id)
{
    return stranger->called != 0 && !stranger->is_seed && id != stranger->called &&
           !forget_is_stray(gate->gossip, id, GOSSIP_DEAD);
}

/* Checks one datagram of the stranger's table. Returns true if the stranger is now admitted. */
static bool on_view(struct gate *gate, struct stranger *stranger, const struct datagram *part,
                    const struct address *source)
{
    const struct record *conflict = find_conflict(gate->gossip, part);

    if (is_other_member(gate, stranger, part->from))
        return false;
    if (part->from == gate->gossip->config.self_id) {
        on_duplicate(gate, stranger);
        return false;
    }
    if (conflict != NULL) {
        refuse(gate, stranger, conflict);
        return false;
    }
    if (stranger->is_seed && gate_addresses_hold(gate->banned, &stranger->address)) {
        report(gate, &(struct gate_refusal){.stranger = stranger->address, .is_seed = true});
        return false;
    }
    if (!view_add(gate->gossip, &stranger->view, part))
        return false;
    if (waits_for_seeds(gate, &stranger->view)) {
        put_off(gate, stranger);
        return false;
    }
    stranger->id = part->from;
    stranger->source = *source;
    stranger->advertised = stranger->view.address;
    stranger->view = (struct view){0};
    stranger->duplicate = (struct address){0};
    stranger->conflicts = 0;
    note_heard(gate, stranger);
    return true;
}

/* The step */

static void pass(struct gate *gate, const struct gossip_event *event)
{
    gossip_step(gate->gossip, event, &gate->effects->gossip);
}

/* Keeps a datagram until its sender is admitted, which saves the sender a retry. */
static void hold(struct stranger *stranger, struct bytes datagram)
{
    if (stranger->held.size + datagram.size > HELD_SIZE_MAX)
        return;
    buffer_append_u16(&stranger->held, (uint16_t)datagram.size);
    buffer_append(&stranger->held, datagram.data, datagram.size);
}

/* Hands the last datagram of an admitted stranger's table to gossip, followed by the datagrams that
 * were held back. If the table had earlier parts, a push-pull fetches them again. */
static void let_in(struct gate *gate, struct stranger *stranger, const struct datagram *part,
                   struct gossip_event event)
{
    CLEANUP(buffer_fini) struct buffer held = stranger->held;
    struct reader reader = {.rest = buffer_bytes(&held)};
    /* Held datagrams are dropped after RETRY_MS, because they may then come from an earlier process
     * at that address. */
    bool fresh = gate->now_ms < stranger->requested_ms + RETRY_MS;

    stranger->held = (struct buffer){0};
    if (part->low > 0)
        push_pull_open(gate->gossip, &event.from);
    pass(gate, &event);
    while (fresh && reader.rest.size > 0) {
        event.bytes = reader_bytes(&reader, reader_u16(&reader));
        pass(gate, &event);
    }
}

static void on_datagram(struct gate *gate, const struct gossip_event *event)
{
    struct datagram datagram;
    struct stranger *asked;

    if (datagram_decode(event->bytes, gate->gossip->config.cluster, &datagram) != 0) {
        pass(gate, event); /* gossip counts it and drops it */
        return;
    }
    asked = datagram.kind == DATAGRAM_SUMMARY ? stranger_with(gate, datagram.sequence) : NULL;
    if (asked != NULL) {
        if (on_view(gate, asked, &datagram, &event->from))
            let_in(gate, asked, &datagram, *event);
    } else if (datagram.kind == DATAGRAM_DIGEST && datagram.records_count == 0) {
        on_table_request(gate, &datagram, &event->from);
    } else if (may_pass(gate, datagram.from, &event->from)) {
        pass(gate, event);
    } else {
        hold(request_table_paced(gate, &event->from, REQUEST_PAUSE_MS), event->bytes);
    }
}

void gate_step(struct gate *gate, const struct gossip_event *event,
               const struct gate_effects *effects)
{
    struct gossip *gossip = gate->gossip;
    uint64_t received = gossip->counters.received + (event->kind == GOSSIP_DATAGRAM);

    if (gossip_is_silent(gossip)) {
        gossip_step(gossip, event, &effects->gossip);
        return;
    }
    gate->effects = effects;
    gate->now_ms = event->now_ms;
    gossip->effects = &effects->gossip;
    if (event->kind == GOSSIP_DATAGRAM) {
        on_datagram(gate, event);
    } else {
        for (unsigned i = 0; i < gate->count; i++)
            if (gate->strangers[i]->retry_ms != 0 && gate->strangers[i]->retry_ms <= gate->now_ms)
                request_table(gate, gate->strangers[i]);
        pass(gate, event);
    }
    gossip->counters.received = received; /* count each datagram once, even if it is held */
    gossip->effects = NULL;
    gate->effects = NULL;
}

struct gate *gate_new(struct gossip *gossip, const struct gate_addresses *banned)
{
    struct gate *gate = mem_alloc(sizeof(*gate));

    gate->gossip = gossip;
    gate->banned = banned;
    gate->started_ms = gossip->now_ms;
    gossip->gate = gate;
    return gate;
}

void gate_free(struct gate *gate)
{
    if (gate == NULL)
        return;
    for (unsigned i = 0; i < gate->count; i++) {
        buffer_fini(&gate->strangers[i]->held);
        mem_free(gate->strangers[i]);
    }
    gate->gossip->gate = NULL;
    mem_free(gate);
}
