/* SPDX-License-Identifier: Apache-2.0
 *
 * The cluster's keys. A new primary is taken only if every member has it, and a key is dropped only
 * if no member uses it. Otherwise a member would be cut off. Nodes outside the layout have no say,
 * unless they are being added: anyone with a leaked key can start one. */
#include "node/control/keys.h"

#include "node/control/facts.h"
#include "node/control/machine.h"
#include "node/control/members.h"
#include "proto/crypto/key_ring.h"

#include <inttypes.h>
#include <stdio.h>

enum { NAMES_SHOWN_MAX = 6, NAMES_SIZE = 256 };

static bool has_key_id(const uint32_t *ids, unsigned count, uint32_t id)
{
    bool found = false;

    assert(count <= CLUSTER_KEYS_MAX);
    for (unsigned i = 0; i < count && !found; i++)
        found = ids[i] == id;
    return found;
}

/* Why a member prevents a change of keys: it LACKS the new primary key, it is UNSEEN so that its
 * keys are unknown, or it USES a key that would be dropped. */
enum { LACKS, UNSEEN, USES, REASONS };

struct objectors {
    unsigned count;
    size_t size;
    char names[NAMES_SIZE];
};

static void add_objector(struct objectors *objectors, const char *name)
{
    size_t room = sizeof(objectors->names) - objectors->size;
    int size;

    assert(objectors->size < sizeof(objectors->names));
    if (objectors->count++ >= NAMES_SHOWN_MAX)
        return;
    size = snprintf(objectors->names + objectors->size, room, "%s%s", objectors->size ? ", " : "",
                    name);
    objectors->size += MIN((size_t)size, room - 1);
}

static void check_member_keys(const struct control *control, uint64_t id, const uint32_t *ids,
                              unsigned count, struct objectors *objectors)
{
    const struct member_meta *meta = map_get(&control->metas, id);
    char name[NODE_NAME_SIZE_MAX + 1];

    (void)snprintf(name, sizeof(name), "%016" PRIx64, id);
    if (!meta)
        add_objector(&objectors[UNSEEN], name);
    else if (!has_key_id(meta->key_ids, meta->key_count, ids[0]))
        add_objector(&objectors[LACKS], meta->name);
    else if (!has_key_id(ids, count, meta->key_ids[0]))
        add_objector(&objectors[USES], meta->name);
}

/* Whether a node without a layout must refuse these keys for now. It cannot know all members, so it
 * accepts only keys that a serving member uses already. That member has checked them against all
 * others. */
static bool must_wait_for_members(const struct control *control, const uint32_t *ids,
                                  unsigned count)
{
    bool joins = control->config.has_seeds && control->config.expect.count == 0;

    assert(!control->layout);
    MAP_FOR_EACH (const struct member_meta, meta, &control->metas) {
        bool covered = meta->flags & MEMBER_SERVING && meta->key_ids[0] == ids[0];

        for (unsigned i = 0; i < meta->key_count; i++)
            covered &= has_key_id(ids, count, meta->key_ids[i]);
        if (covered)
            return false;
        joins |= meta->layout_digest != 0;
    }
    return joins;
}

/* Checks the keys of the nodes that are being added, because the other members may be in the epoch
 * that adds them already. */
static void check_newcomer_keys(const struct control *control, const uint32_t *ids, unsigned count,
                                struct objectors *objectors)
{
    for (unsigned i = 0; i < control->wanted.count; i++) {
        const struct change *change = &control->wanted.at[i];
        const uint64_t id = change->kind == CHANGE_REPLACE ? change->value : change->id;

        if ((change->kind == CHANGE_ADD || change->kind == CHANGE_REPLACE) &&
            control_is_stray(control, id) && !changes_remove(&control->wanted, id))
            check_member_keys(control, id, ids, count, objectors);
    }
}

static void find_objectors(const struct control *control, const uint32_t *ids, unsigned count,
                           struct objectors *objectors)
{
    struct gossip_member member;

    for (unsigned i = 0; control->gossip && i < gossip_count(control->gossip); i++) {
        gossip_at(control->gossip, i, &member);
        if (member.id != control->config.node_id && member.state != GOSSIP_REMOVED &&
            !control_is_stray(control, member.id))
            check_member_keys(control, member.id, ids, count, objectors);
    }
    check_newcomer_keys(control, ids, count, objectors);
    for (unsigned i = 0; control->layout && i < control->layout->member_count; i++) {
        const struct layout_member *unseen = control_unseen(control, i);

        if (unseen)
            add_objector(&objectors[UNSEEN], unseen->name);
    }
}

bool control_allows_keys(const struct control *control, const uint32_t *ids, unsigned count,
                         char ret_why[static NODE_ERROR_SIZE])
{
    struct objectors objectors[REASONS] = {0};
    bool safe = control->key_count > 0 && ids[0] == control->key_ids[0];

    assert(count > 0);
    for (unsigned i = 0; i < control->key_count && safe; i++)
        safe = has_key_id(ids, count, control->key_ids[i]);
    if (safe)
        return true;
    if (control_is_left_behind(control) && !control->agreement.removed_in) {
        (void)snprintf(ret_why, NODE_ERROR_SIZE,
                       "the keys stay, as this node runs on an old copy of its data_dir and does "
                       "not know the members yet");
        return false;
    }
    if (!control->layout && must_wait_for_members(control, ids, count)) {
        (void)snprintf(ret_why, NODE_ERROR_SIZE,
                       "the keys stay, as this node has not joined and knows no member with these "
                       "keys; change the members' keys first, or restart this node");
        return false;
    }
    find_objectors(control, ids, count, objectors);
    if (objectors[LACKS].count > 0) {
        (void)snprintf(ret_why, NODE_ERROR_SIZE,
                       "the key %08" PRIx32 " cannot be the first, as %u members lack it: %s%s; "
                       "add it there before it is used",
                       ids[0], objectors[LACKS].count, objectors[LACKS].names,
                       objectors[LACKS].count > NAMES_SHOWN_MAX ? ", ..." : "");
    } else if (objectors[UNSEEN].count > 0) {
        (void)snprintf(ret_why, NODE_ERROR_SIZE,
                       "the keys stay, as %u members were not heard of since this node started: "
                       "%s%s; start them with %08" PRIx32 " in their files",
                       objectors[UNSEEN].count, objectors[UNSEEN].names,
                       objectors[UNSEEN].count > NAMES_SHOWN_MAX ? ", ..." : "", ids[0]);
    } else if (objectors[USES].count > 0) {
        (void)snprintf(ret_why, NODE_ERROR_SIZE,
                       "a key is left out that %u members use: %s%s; make them use %08" PRIx32
                       " before the other is removed",
                       objectors[USES].count, objectors[USES].names,
                       objectors[USES].count > NAMES_SHOWN_MAX ? ", ..." : "", ids[0]);
    }
    return objectors[LACKS].count + objectors[UNSEEN].count + objectors[USES].count == 0;
}

void control_take_keys(struct control *control, struct bytes secrets)
{
    assert(secrets.size % CLUSTER_KEY_SIZE == 0);
    /* All nodes derive the first layout from the key that is the primary when the cluster forms. */
    if (!control->layout) {
        cluster_keys_derive(&control->keys, bytes_of_string(control->config.cluster_name),
                            secrets.data);
    }
    control->key_count = key_ring_ids(secrets, control->key_ids);
    control_publish(control);
    control_form(control);
}
