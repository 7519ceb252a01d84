/* SPDX-License-Identifier: Apache-2.0
 *
 * A hint for a node that no longer owns its key, or was removed, becomes a hint for all owners.
 * hint_delivery.c then sends it like any other. */
#include "node/background/private.h"
#include "proto/base/memory.h"

enum { LOOKS_MIN = 64, UNDER_WAY_MAX = 1024 };

struct redirect {
    struct replica_op op;
    uint8_t names[];
};

static bool is_misdirected(const struct background *background, const struct store_record *hint)
{
    struct key_preflist preflist;

    assert(hint->key.space == STORE_HINT);
    cluster_preflist(background->cluster, background->cluster->epoch, hint->key.bucket,
                     hint->key.key, &preflist);
    for (unsigned i = 0; i < hint->target_count; i++)
        if (!preflist_has_owner(&preflist, hint->targets[i]))
            return true;
    return false;
}

/* The new owners are enough. If the change is cancelled, they hand over what they got.
 *
 * A node that is rescuing its writes leaves itself out. It takes no records until its old store is
 * gone, and that waits for the hints. It then fetches the record with its partitions. */
void hint_direct_to_owners(const struct background *background, struct store_record *hint)
{
    const struct layout *layout = background->cluster->epoch->to;
    struct preflist list;
    const bool rescues = background->rescue.stage != RESCUE_DONE;

    static_assert(LAYOUT_OWNERS_MAX <= STORE_TARGETS_MAX, "a hint can name all owners");
    cluster_home_owners(background->cluster, background->cluster->epoch, hint->key.partition,
                        &list);
    hint->target_count = 0;
    for (unsigned i = 0; i < list.owner_count; i++) {
        const struct layout_member *owner = &layout->members[list.member[i]];
        const bool is_left_out =
            rescues && owner->id == background->env->config.node_id && list.owner_count > 1;

        if (!owner->removed && !is_left_out)
            hint->targets[hint->target_count++] = owner->id;
    }
}

/* If the write is refused, the next pass tries again. */
static void redirect_run(void *owner, struct replica_op *op, int outcome,
                         const struct store_record *found)
{
    struct background *background = owner;
    struct buffer *object = &background->env->scratch;
    struct store_record hint = found ? *found : (struct store_record){0};

    assert(op->exclusive);
    hint.key = op->key;
    hint_direct_to_owners(background, &hint);
    if (hint.target_count > 0 && outcome == STORE_E_UNREADABLE) {
        replica_report_damaged(background->replica, &op->key, hint.targets[0]);
    } else if (hint.target_count > 0 && found) {
        buffer_clear(object);
        buffer_append(object, found->object.data, found->object.size);
        hint.object = buffer_bytes(object);
        hint.retargeted = true;
        /* The write must be accepted even on a nearly full disk, because the hint can be delivered
         * and removed only after it. */
        hint.essential = store_may_rewrite(background->replica->store);
        background->env->counters.hints_redirected +=
            replica_write(background->replica, &hint) == 0;
    }
    mem_free(map_remove(&background->redirects, op->key.position | 1));
}

void hint_redirect(struct background *background, const struct store_key *key)
{
    struct redirect *redirect;
    uint8_t *at;

    assert(key->space == STORE_HINT);
    if (background->redirects.count == UNDER_WAY_MAX ||
        map_get(&background->redirects, key->position | 1))
        return;
    redirect = mem_alloc(sizeof(*redirect) + key->bucket.size + key->key.size);
    at = redirect->names;
    redirect->op = (struct replica_op){
        .key = *key, .exclusive = true, .run = redirect_run, .owner = background};
    redirect->op.key.bucket = bytes_copy_to(&at, key->bucket);
    redirect->op.key.key = bytes_copy_to(&at, key->key);
    map_set(&background->redirects, key->position | 1, redirect);
    replica_begin(background->replica, &redirect->op);
}

/* Looks at some more hints, and redirects those that need it. This walk reads only memory. It keeps
 * starting over, so it also finds hints that arrive late. */
void hint_redirect_tick(struct background *background)
{
    const unsigned looks = MAX(budget_records(&background->env->budget), LOOKS_MIN);
    const struct store_target anyone = {0};
    struct store_record hint;

    assert(background->redirects.count <= UNDER_WAY_MAX);
    if (!background_works(background) || background->cluster->epoch->changed == 1)
        return;
    for (unsigned i = 0; i < looks && background->redirects.count < UNDER_WAY_MAX; i++) {
        if (!store_hints_next(background->replica->store, &anyone, &background->redirect_cursor,
                              &hint))
            return;
        if (is_misdirected(background, &hint))
            hint_redirect(background, &hint.key);
    }
}
