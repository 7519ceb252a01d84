/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers where the other members are, and calls those that are absent. */
#pragma once

#include "node/control/control.h"
#include "ring/layout.h"

struct member_address {
    uint64_t id;
    struct address address;
};

/* `count` and `at` are saved in the file `cluster`. */
struct member_addresses {
    unsigned count;
    /* the other members' last known addresses */
    struct member_address at[LAYOUT_MEMBERS_MAX];
    bool calls;         /* some members are absent, so gossip calls their addresses */
    unsigned call_next; /* the index in `at` at which the next calls begin */
    uint64_t call_ms;
    /* The address of the last refused link. Its member counts as absent until
     * `refused_until_ms`. */
    struct address refused_at;
    uint64_t refused_until_ms;
};

/* Updates `addresses` from gossip. Returns true if the file `cluster` must be saved again. */
bool control_note_addresses(struct control *control);
void control_call_absent(struct control *control);
void control_recheck_address(struct control *control, const struct address *address);
