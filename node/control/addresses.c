/* SPDX-License-Identifier: Apache-2.0
 *
 * The last known addresses of the other members. The file `cluster` keeps them, and the node calls
 * those whose members are absent. So a restarted member needs no seed, and a machine that has lost
 * its disk hears of its cluster before it forms a new one (founding.c). A node that starts at a new
 * address discards the list. */
#include "node/control/addresses.h"

#include "node/control/cluster_file.h"
#include "node/control/machine.h"
#include "node/control/members.h"

enum {
    /* Between its calls, a node waits this long times the number of running members. So all members
     * together call an address about once in this time. */
    CALL_MS = 50,
    CALLS_AT_ONCE = 4,
    REFUSED_MS = 3000, /* by then gossip suspects a member whose process has ended */
};

static struct address last_known(const struct control *control, uint64_t id)
{
    struct gossip_member member;

    if (control->gossip && gossip_find(control->gossip, id, &member) && member.address.port != 0)
        return member.address;
    for (unsigned i = 0; i < control->addresses.count; i++)
        if (control->addresses.at[i].id == id)
            return control->addresses.at[i].address;
    return (struct address){0};
}

bool control_note_addresses(struct control *control)
{
    struct member_address now[LAYOUT_MEMBERS_MAX];
    unsigned count = 0;
    bool changed = false;

    for (unsigned i = 0; i < control->layout->member_count; i++) {
        const struct layout_member *member = &control->layout->members[i];
        const struct address address = last_known(control, member->id);

        if (member->removed || member->id == control->config.node_id || address.port == 0)
            continue;
        changed |= count >= control->addresses.count ||
                   control->addresses.at[count].id != member->id ||
                   !address_equal(&control->addresses.at[count].address, &address);
        now[count++] = (struct member_address){member->id, address};
    }
    memcpy(control->addresses.at, now, count * sizeof(now[0]));
    control->addresses.count = count;
    return changed;
}

/* Treats the member at this address as absent for a while, after a link there was refused. Another
 * node may have taken the address before gossip misses that member. */
void control_recheck_address(struct control *control, const struct address *address)
{
    for (unsigned i = 0; i < control->addresses.count; i++) {
        if (!address_equal(&control->addresses.at[i].address, address))
            continue;
        control->addresses.refused_at = *address;
        control->addresses.refused_until_ms = control->now_ms + REFUSED_MS;
        if (!control->addresses.calls)
            control->addresses.call_ms = control->now_ms;
        control->addresses.calls = true;
    }
}

static bool is_absent(const struct control *control, const struct member_address *known)
{
    struct gossip_member member;

    if (control->now_ms < control->addresses.refused_until_ms &&
        address_equal(&known->address, &control->addresses.refused_at))
        return true;
    return !gossip_find(control->gossip, known->id, &member) || member.state != GOSSIP_ALIVE;
}

/* Whether another running node has this address. It has replaced the member or has moved there, and
 * gossip knows it already, so no call is needed. */
static bool is_taken(const struct control *control, const struct member_address *known)
{
    for (unsigned i = 0; i < gossip_count(control->gossip); i++) {
        struct gossip_member member;

        gossip_at(control->gossip, i, &member);
        if (member.id != known->id && member.state == GOSSIP_ALIVE &&
            address_equal(&member.address, &known->address))
            return true;
    }
    return false;
}

void control_call_absent(struct control *control)
{
    const struct gossip_effects effects = control_gossip_effects(control);
    const unsigned first = control->addresses.call_next;
    unsigned running = 1, called = 0;

    if (control->now_ms < control->addresses.call_ms)
        return;
    control->addresses.calls = false;
    if (!control->gossip || (!control->layout && !control->agreement.returns_from) ||
        control->identity.has_duplicate || control->standing == STANDING_GAVE_WAY ||
        control->agreement.removed_in || control->phase >= STOPPING)
        return;
    if (control->layout && control_note_addresses(control))
        control_persist(control);
    for (unsigned i = 0; i < control->addresses.count; i++) {
        const unsigned index = (first + i) % control->addresses.count;
        const struct member_address *known = &control->addresses.at[index];

        if (!is_absent(control, known)) {
            running++;
        } else if (called < CALLS_AT_ONCE && !is_taken(control, known)) {
            gate_call_member(control->gate, known->id, &known->address, control->now_ms, &effects);
            control->addresses.call_next = index + 1;
            called++;
        }
    }
    control->addresses.calls = called > 0;
    control->addresses.call_ms = control->now_ms + (uint64_t)CALL_MS * running;
}
