/* SPDX-License-Identifier: Apache-2.0
 *
 * A joint turn takes a snapshot of the keys on whose state its steps depend, applies the steps, and
 * commits the changes on the condition that what it has read still holds. All steps take effect at
 * that commit, or at the snapshot if nothing has changed.
 *
 * Since the commit checks all that was read, the reads need not be of one moment. So a turn with
 * several commands and some write uses single gets, which cost the nodes less than half as much.
 *
 * After a conflict or a refusal, or if the gets have found too large values, the steps return to
 * their connections' backlogs, which then form new runs. */
#include "proto/gateway/redis/joint.h"

#include "proto/client/lib/reply.h"
#include "proto/client/shoal_batch.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_transaction.h"
#include "proto/wire/rpc_transaction.h"

static_assert(REDIS_JOINT_KEYS_MAX <= RPC_TRANSACTION_ITEMS_MAX);

#define COMMIT_LIMIT   "4 MiB of keys and values to write"
#define SNAPSHOT_LIMIT "16 MiB of values to read"
static_assert(RPC_TRANSACTION_BYTES_MAX == 4 << 20 && RPC_SNAPSHOT_BYTES_MAX == 16 << 20);

enum { OP_OVERHEAD = 64 }; /* the most that a packed op takes beside its names and its value */

static struct redis_step *first_step(const struct redis_joint *joint)
{
    return TAILQ_FIRST(&TAILQ_FIRST(&joint->runs)->steps);
}

static bool has_one_command(const struct redis_run *run)
{
    return TAILQ_FIRST(&run->steps)->root == TAILQ_LAST(&run->steps, redis_steps)->root;
}

static bool serves_one_command(const struct redis_joint *joint)
{
    const struct redis_run *run = TAILQ_FIRST(&joint->runs);

    return !TAILQ_NEXT(run, link) && has_one_command(run);
}

/* --- ending --- */

static void end(struct redis_joint *joint)
{
    struct gateway *gateway = joint->keys->gateway;

    joint->call.connection->held -= joint->copies_size;
    for (struct redis_run *run = TAILQ_FIRST(&joint->runs), *next; run; run = next) {
        next = TAILQ_NEXT(run, link);
        redis_run_end(run);
    }
    redis_joint_free(joint);
    redis_keys_run(gateway);
}

static void succeed(struct redis_joint *joint)
{
    struct redis_step *step;
    struct redis_run *run;

    joint->keys->answered_us = joint->keys->gateway->now_us;
    TAILQ_FOREACH(run, &joint->runs, link)
    {
        redis_run_note(run, false);
        while ((step = TAILQ_FIRST(&run->steps))) {
            redis_step_succeed(step, joint->slots[step->place].version);
            redis_run_end_step(run, step);
        }
    }
    end(joint);
}

static void fail(struct redis_joint *joint)
{
    struct redis_step *step;
    struct redis_run *run;

    TAILQ_FOREACH(run, &joint->runs, link)
    {
        while ((step = TAILQ_FIRST(&run->steps))) {
            redis_step_fail(step, &joint->attempts);
            redis_run_end_step(run, step);
        }
    }
    end(joint);
}

/* One command must not fail the others, for example with a value that is too large, or a key whose
 * owners are down. So each is repeated by itself. */
static void split(struct redis_joint *joint, bool cluster_failed)
{
    struct redis_step *step;
    struct redis_run *run;

    TAILQ_FOREACH(run, &joint->runs, link)
    {
        run->session->has_result |= cluster_failed;
        run->session->has_failure |= cluster_failed;
        TAILQ_FOREACH(step, &run->steps, link)
        {
            step->root->apart = true;
        }
    }
    end(joint);
}

/* Notes how much a piece has read, and returns whether its command now goes key by key. Large
 * values are deleted in that way, because a commit would store them again while it locks them. */
static bool weigh_piece(const struct redis_joint *joint, bool is_large)
{
    struct redis_command *root = first_step(joint)->root;

    if (!root->in_pieces || !serves_one_command(joint))
        return false;
    root->reads_little = !is_large;
    gateway_touch(root->session->connection);
    return is_large && redis_deletes_go_by_key(TAILQ_FIRST(&joint->runs));
}

static void exceed(struct redis_joint *joint, const char *limit)
{
    if (serves_one_command(joint))
        redis_exceeds_limit(first_step(joint)->root, joint->slot_count, limit);
    (void)weigh_piece(joint, true);
    split(joint, false);
}

/* A run of several commands gets shorter after each conflict, so only a single one can give up. */
static void lose(struct redis_joint *joint, const struct redis_slot *changed)
{
    struct redis_run *run;

    joint->keys->answered_us = joint->keys->gateway->now_us;
    TAILQ_FOREACH(run, &joint->runs, link)
    {
        bool has_key = !changed;

        for (unsigned i = 0; i < run->key_count && !has_key; i++)
            has_key = run->keys[i] == changed->key;
        if (has_key)
            redis_run_note(run, true);
        else
            run->session->lost = false;
        if (has_key && has_one_command(run))
            (void)redis_step_tries_again(TAILQ_FIRST(&run->steps));
    }
    end(joint);
}

/* --- requests --- */

static struct shoal_bytes bucket_of(const struct redis_joint *joint,
                                    char room[static SHOAL_BUCKET_SIZE_MAX + 1])
{
    const struct bytes name =
        redis_bucket(joint->call.connection->state, joint->slots[0].key->database, room);

    return shoal_view(name.data, name.size);
}

static struct shoal_bytes name_of(const struct redis_slot *slot)
{
    return shoal_view(slot->key->name, slot->key->name_size);
}

static bool has_op(const struct redis_slot *slot)
{
    return slot->state.changed || slot->need != NEED_NOTHING;
}

static struct shoal_op op_of(const struct redis_slot *slot, struct shoal_bytes bucket)
{
    const struct redis_state *state = &slot->state;
    struct shoal_op op = {.action = SHOAL_OP_CHECK, .bucket = bucket, .key = name_of(slot)};

    if (slot->need == NEED_PRESENCE && slot->version > 0) {
        op.condition = SHOAL_IF_EXISTS;
    } else if (slot->need != NEED_NOTHING) {
        op.condition = SHOAL_IF_MATCH;
        op.version = slot->version;
    }
    if (state->changed && state->exists) {
        op.action = SHOAL_OP_PUT;
        op.value = shoal_view(state->value.data, state->value.size);
        op.ttl_ms = redis_ttl_to_store(state);
    } else if (state->changed) {
        op.action = SHOAL_OP_DELETE;
    }
    return op;
}

static void submit_commit(struct redis_joint *joint)
{
    char room[SHOAL_BUCKET_SIZE_MAX + 1];
    const struct shoal_bytes bucket = bucket_of(joint, room);
    struct shoal_op ops[REDIS_JOINT_KEYS_MAX];
    struct shoal_commit_request request = {
        .size = sizeof(request),
        .ops = ops,
        .op_size = sizeof(ops[0]),
        .timeout_ms = redis_attempts_ms_left(&joint->attempts, joint->keys->gateway)};

    for (unsigned i = 0; i < joint->slot_count; i++) {
        if (has_op(&joint->slots[i]))
            ops[request.op_count++] = op_of(&joint->slots[i], bucket);
    }
    memcpy(request.retry_of, joint->attempts.id, SHOAL_REQUEST_ID_SIZE);
    GATEWAY_SUBMIT(&joint->call, shoal_commit_submit, &request);
}

static void submit_snapshot(struct redis_joint *joint)
{
    char room[SHOAL_BUCKET_SIZE_MAX + 1];
    const struct shoal_bytes bucket = bucket_of(joint, room);
    struct shoal_name names[REDIS_JOINT_KEYS_MAX];
    struct shoal_snapshot_request request = {
        .size = sizeof(request),
        .names = names,
        .name_size = sizeof(names[0]),
        .timeout_ms = redis_attempts_ms_left(&joint->attempts, joint->keys->gateway)};

    for (unsigned i = 0; i < joint->slot_count; i++) {
        if (joint->slots[i].need != NEED_NOTHING)
            names[request.name_count++] = (struct shoal_name){bucket, name_of(&joint->slots[i])};
    }
    GATEWAY_SUBMIT(&joint->call, shoal_snapshot_submit, &request);
}

static void submit(struct redis_joint *joint)
{
    (joint->commits ? submit_commit : submit_snapshot)(joint);
}

/* The call is made for a connection that still has steps here, because only such a one cannot
 * change its token meanwhile. */
static void ask(struct redis_joint *joint, bool commits)
{
    const struct redis_command *root = first_step(joint)->root;

    joint->commits = commits;
    joint->call.connection = root->session->connection;
    joint->call.is_awaited = root->in_lockstep && root->step_count == root->session->load - 1;
    joint->call.is_optional = joint->kind == RUN_READS && serves_one_command(joint);
    redis_attempts_begin(&joint->attempts, joint->keys->gateway);
    submit(joint);
}

/* --- applying the steps --- */

/* Returns the memory for which the command that begins with `first` must wait, or 0 if it can be
 * applied now. */
static size_t must_wait_for(const struct redis_joint *joint, const struct redis_step *first)
{
    struct redis_command *root = first->root;
    bool has_script = false;
    size_t size = 0;

    for (const struct redis_step *step = first; step && step->root == root;
         step = TAILQ_NEXT(step, link)) {
        const size_t value_size = joint->slots[step->place].state.value.size;

        has_script |= step->action.answer == ANSWER_SCRIPT;
        if (value_size > SHORT_VALUE_SIZE && step->action.answer != ANSWER_HELD &&
            step->action.answer != ANSWER_OK)
            size += (step->action.change == CHANGE_NONE ? 1 : 1 + WRITE_COPIES) * value_size;
    }
    if (has_script && redis_script_must_wait(root)) {
        root->apart = true; /* with a single key, it then gets a place in the line of scripts */
        return size + root->session->script_size + 1;
    }
    return size == 0 || redis_answer_fits(root, size) ? 0 : size;
}

static void apply_run(struct redis_joint *joint, struct redis_run *run)
{
    const struct redis_command *last = NULL;
    struct redis_step *step;
    uint64_t script_us = 0;

    TAILQ_FOREACH(step, &run->steps, link)
    {
        struct redis_slot *slot = &joint->slots[step->place];
        const size_t wanted = step->root == last ? 0 : must_wait_for(joint, step);

        if (wanted > 0) {
            redis_run_give_back(run, step);
            redis_postpone(step, wanted);
            return;
        }
        if (step->root != last)
            script_us = 0;
        last = step->root;
        redis_step_apply(step, &slot->state, slot->version, &script_us);
    }
}

/* The snapshot's reply is about to be freed, but a repeat of the commit needs the values. */
static void commit(struct redis_joint *joint)
{
    char room[SHOAL_BUCKET_SIZE_MAX + 1];
    const size_t bucket_size = bucket_of(joint, room).size;
    size_t size = 0, copies_size = 0;

    for (struct redis_slot *at = joint->slots; at < joint->slots + joint->slot_count; at++) {
        size += has_op(at) ? OP_OVERHEAD + bucket_size + at->key->name_size : 0;
        size += at->state.changed ? at->state.value.size : 0;
    }
    if (size > RPC_TRANSACTION_BYTES_MAX) {
        exceed(joint, COMMIT_LIMIT);
        return;
    }
    for (struct redis_slot *at = joint->slots; at < joint->slots + joint->slot_count; at++) {
        if (at->state.changed && at->state.exists && at->need == NEED_VERSION)
            redis_keep_value(&at->state);
        copies_size += WRITE_COPIES * at->state.room.size;
    }
    ask(joint, true);
    joint->copies_size = copies_size;
    redis_use_room(first_step(joint)->root, copies_size);
}

static void apply(struct redis_joint *joint)
{
    const uint64_t now_ms = shoal_unix_ms(gateway_handle(joint->call.connection));
    bool changed = false;

    for (unsigned i = 0; i < joint->slot_count; i++)
        joint->slots[i].state.now_ms = now_ms;
    for (struct redis_run *run = TAILQ_FIRST(&joint->runs), *next; run; run = next) {
        next = TAILQ_NEXT(run, link);
        apply_run(joint, run);
        if (TAILQ_EMPTY(&run->steps))
            redis_run_end(run);
    }
    for (unsigned i = 0; i < joint->slot_count; i++)
        changed |= joint->slots[i].state.changed;
    if (changed || (joint->uses_gets && !TAILQ_EMPTY(&joint->runs)))
        commit(joint);
    else
        succeed(joint);
}

/* --- replies --- */

static void note_read(struct redis_slot *slot, const struct shoal_register *found)
{
    slot->version = found->version;
    slot->state = (struct redis_state){.exists = found->exists,
                                       .value = bytes_of(found->value.data, found->value.size),
                                       .expires_ms = found->expires_ms};
}

static void note_sizes(const struct redis_joint *joint)
{
    const struct redis_run *run;
    struct redis_step *step;

    TAILQ_FOREACH(run, &joint->runs, link)
    {
        TAILQ_FOREACH(step, &run->steps, link)
        {
            const struct redis_slot *slot = &joint->slots[step->place];

            if (slot->need == NEED_NOTHING)
                continue;
            step->old_size = slot->old_size;
            redis_order_note_size(step, slot->old_size);
        }
    }
}

static bool is_heavy(const struct redis_joint *joint)
{
    const struct redis_run *run;

    TAILQ_FOREACH(run, &joint->runs, link)
    {
        if (!has_one_command(run) && redis_run_is_heavy(run))
            return true;
    }
    return joint->read_size > REDIS_JOINT_SIZE_MAX;
}

/* The next runs go by the sizes that were found, and share no joint turn, so they will fit. */
static void shorten(struct redis_joint *joint)
{
    struct redis_step *step;
    struct redis_run *run;

    joint->keys->answered_us = joint->keys->gateway->now_us;
    TAILQ_FOREACH(run, &joint->runs, link)
    {
        TAILQ_FOREACH(step, &run->steps, link)
        {
            step->is_weighed = true;
        }
    }
    end(joint);
}

static void take_get(struct gateway_call *call, struct shoal_reply *reply)
{
    struct redis_slot *slot = CONTAINER_OF(call, struct redis_slot, get);
    struct redis_joint *joint = slot->joint;
    struct shoal_register found = shoal_register_of(reply);

    /* Even the values that no step needs count, because a commit would store them again. */
    slot->old_size = found.value.size;
    joint->read_size += found.value.size;
    if (slot->need == NEED_PRESENCE)
        found.value.size = 0;
    joint->get_failed |= reply->failed;
    joint->cluster_failed |=
        reply->failed && strcmp(redis_error_code(reply->code, true), "UNAVAILABLE") == 0;
    if (!joint->get_failed && joint->read_size <= REDIS_JOINT_SIZE_MAX) {
        note_read(slot, &found);
        redis_keep_value(&slot->state);
        joint->copies_size += found.value.size;
        joint->call.connection->held += found.value.size;
    }
    if (--joint->gets > 0)
        return;
    joint->call.connection->held -= joint->copies_size;
    joint->copies_size = 0;
    if (joint->get_failed) {
        split(joint, joint->cluster_failed);
        return;
    }
    note_sizes(joint);
    if (is_heavy(joint))
        shorten(joint);
    else
        apply(joint);
}

static void take_snapshot(struct redis_joint *joint, struct shoal_reply *reply)
{
    struct shoal_snapshot snapshot;
    bool is_whole = shoal_snapshot_open(reply, &snapshot);

    for (struct redis_slot *at = joint->slots; at < joint->slots + joint->slot_count; at++) {
        struct shoal_register found = {0};

        is_whole = is_whole && (at->need == NEED_NOTHING || shoal_snapshot_next(&snapshot, &found));
        note_read(at, &found);
        at->old_size = found.value.size;
        joint->read_size += found.value.size;
    }
    note_sizes(joint);
    if (weigh_piece(joint, joint->read_size > REDIS_JOINT_SIZE_MAX)) {
        end(joint);
        return;
    }
    if (is_whole) {
        apply(joint);
        return;
    }
    shoal_reply_fini(&joint->attempts.failure);
    reply_init(&joint->attempts.failure, SHOAL_REGISTER_SNAPSHOT);
    reply_fail(&joint->attempts.failure, "protocol", REASON_NONE, "",
               "the node's answer to a snapshot is malformed");
    fail(joint);
}

/* Returns the slot whose op has caused the conflict, or NULL if the node has not named one. */
static const struct redis_slot *find_changed(const struct redis_joint *joint,
                                             const struct shoal_reply *reply)
{
    int index = shoal_failed_index(reply);

    for (unsigned i = 0; i < joint->slot_count; i++) {
        if (has_op(&joint->slots[i]) && index-- == 0)
            return &joint->slots[i];
    }
    return NULL;
}

static void take_refusal(struct redis_joint *joint)
{
    const char *word = redis_error_code(joint->attempts.failure.code, true);
    const bool lacks_room = strcmp(word, "OOM") == 0;

    if (!serves_one_command(joint))
        split(joint, strcmp(word, "UNAVAILABLE") == 0);
    else if (!joint->commits && strcmp(word, "LIMIT") == 0)
        exceed(joint, SNAPSHOT_LIMIT);
    else if (lacks_room && redis_deletes_go_by_key(TAILQ_FIRST(&joint->runs)))
        end(joint);
    else if (lacks_room && !joint->commits) /* a snapshot needs room only if it meets a write */
        lose(joint, NULL);
    else
        fail(joint);
}

static void call_done(struct gateway_call *call, struct shoal_reply *reply)
{
    struct redis_joint *joint = CONTAINER_OF(call, struct redis_joint, call);

    if (!reply && joint->keys->gateway->now_us < joint->attempts.deadline_us)
        submit(joint);
    else if (!reply)
        fail(joint);
    else if (!reply->failed && !joint->commits)
        take_snapshot(joint, reply);
    else if (!reply->failed)
        succeed(joint);
    else if (strcmp(reply->code, "conflict") == 0)
        lose(joint, find_changed(joint, reply));
    else if (!redis_attempts_go_on(&joint->attempts, call, joint->commits, reply))
        take_refusal(joint);
}

/* --- beginning --- */

/* DEL, EXISTS and SETNX do not mind if another writer replaces the value. */
static enum redis_need need_of(const struct redis_step *step, const struct redis_slot *slot)
{
    const enum redis_plan plan = redis_plan_of(&step->action);

    if (step->is_guard || redis_step_needs_clock(step))
        return NEED_VERSION;
    /* Another connection's SET does not count, because that one may be postponed or aborted. */
    if (plan == PLAN_PUT || slot->setter == step->root->session)
        return NEED_NOTHING;
    if (plan == PLAN_DELETE || plan == PLAN_PUT_IF_ABSENT || plan == PLAN_PUT_IF_EXISTS ||
        (plan == PLAN_READ && step->action.answer == ANSWER_HELD))
        return NEED_PRESENCE;
    return NEED_VERSION;
}

static void submit_gets(struct redis_joint *joint)
{
    char room[SHOAL_BUCKET_SIZE_MAX + 1];
    struct shoal_register_request request = {
        .method = SHOAL_REGISTER_GET,
        .bucket = bucket_of(joint, room),
        .options.timeout_ms = (uint32_t)(gateway_timeout_us(joint->keys->gateway) / 1000)};

    joint->uses_gets = true;
    for (struct redis_slot *at = joint->slots; at < joint->slots + joint->slot_count; at++) {
        if (at->need == NEED_NOTHING)
            continue;
        at->joint = joint;
        at->get = (struct gateway_call){.connection = joint->call.connection, .done = take_get};
        request.key = name_of(at);
        joint->gets++;
        GATEWAY_SUBMIT(&at->get, shoal_register_batch_submit, &request);
    }
}

void redis_joint_begin(struct redis_joint *joint)
{
    const struct redis_step *step;
    const struct redis_run *run;
    bool reads = false;

    joint->has_begun = true;
    joint->call.done = call_done;
    joint->call.connection = TAILQ_FIRST(&joint->runs)->session->connection;
    TAILQ_FOREACH(run, &joint->runs, link)
    {
        TAILQ_FOREACH(step, &run->steps, link)
        {
            struct redis_slot *slot = &joint->slots[step->place];

            slot->need = MAX(slot->need, need_of(step, slot));
            slot->setter = redis_step_overwrites(step) ? run->session : slot->setter;
            reads |= slot->need != NEED_NOTHING;
        }
    }
    if (!reads)
        apply(joint);
    else if (joint->kind == RUN_READS || serves_one_command(joint))
        ask(joint, false);
    else
        submit_gets(joint);
}
