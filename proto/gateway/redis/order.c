/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a connection's commands take effect in their order, and each of them at one moment.
 *
 * New steps wait in their connection's backlog. At any time, a connection has under way either
 * steps for a single key, whose queue keeps them in order (keys.c), or one run (joint.h). A run
 * takes as many commands as one transaction can hold, so a long pipeline needs few round trips. A
 * few commands are faster one after the other, and then lock nothing. Only the pieces of one long
 * command are under way side by side, because they need no order among themselves.
 *
 * A transaction stores the old value of each key again when it locks it. Separate commands need
 * only their order, so a run takes them only as far as that is cheaper than sending them one by
 * one.
 *
 * With --redis-non-atomic, commands for single keys do not wait for each other. */
#include "proto/base/memory.h"
#include "proto/gateway/redis/joint.h"

#define TOO_MANY_KEYS "100 keys"
static_assert(REDIS_JOINT_KEYS_MAX == 100, "messages and the manual name this number");

enum {
    RUN_STEPS_MAX = 1024, /* a run ends with the command that has this step */
    /* The *cost* of commands is the number of round trips that they would take one after the other.
     * A run that only reads or only puts pays from the first cost on, and another from the second.
     */
    PLAIN_COST_MIN = 4,
    CHANGES_COST_MIN = 6,
    /* From this cost on, a run that only reads or only puts is not made into one that needs both.
     */
    PLAIN_COST_ENOUGH = 16,
    /* A run that can have a conflict may cost one round trip for each CREDIT_UNIT of its
     * connection's credit. A conflict halves the credit, and it then grows slowly. */
    CREDIT_UNIT = 8,
    CREDIT_MAX = CREDIT_UNIT * RUN_STEPS_MAX,
    FAILURES_MAX = 2,
    /* While the gateway has so many pieces under way, no command gets a second one. Otherwise they
     * would fill the line for claims. */
    PIECES_MAX = 10,
    /* The old values of a run of several commands may have this size. */
    OLD_SIZE_MAX = REDIS_JOINT_SIZE_MAX / 2,
    /* Those that it only reads have a smaller budget, because a single get stores nothing. It is
     * fixed for a snapshot, which locks only if it meets a write. A commit earns it with each write
     * that it saves a sync. Small values are free. */
    SNAPSHOT_BUDGET = 128 << 10,
    BUDGET_PER_SYNC = 64 << 10,
    COMMIT_SYNCS = 2,
    FREE_SIZE_MAX = 1 << 10,
};

static struct gateway *gateway_of(const struct redis_session *session)
{
    return session->connection->gateway;
}

/* Ends a step of the backlog that is not to be carried out. */
static void drop_step(struct redis_session *session, struct redis_step *step)
{
    TAILQ_REMOVE(&session->backlog, step, link);
    redis_keys_end_step(step);
}

void redis_order_open(struct redis_session *session)
{
    TAILQ_INIT(&session->backlog);
    session->credit = CREDIT_MAX;
}

void redis_order_add(struct redis_command *root, struct redis_step *step)
{
    step->root = root;
    root->session->load++;
    redis_hold_bytes(root, sizeof(struct redis_key) + step->key.size);
    redis_defer_answer(root);
    step->in_backlog = step->key.size > 0;
    if (step->in_backlog)
        TAILQ_INSERT_TAIL(&root->session->backlog, step, link);
    else
        redis_keys_queue(step);
}

/* --- commands that exceed a transaction --- */

static bool goes_in_pieces(const struct redis_command *root)
{
    return root->spec->shape == SHAPE_ARRAY || root->spec->shape == SHAPE_COUNT;
}

/* WATCH, and MSETNX within a transaction, make the writes of one key depend on another key. */
static bool may_go_by_key(const struct redis_command *root)
{
    const struct redis_command *command;

    if (root->spec->begin == redis_exec && root->step_count > 0)
        return false;
    TAILQ_FOREACH(command, &root->queued, link)
    {
        if (command->spec->shape == SHAPE_ABSENT && command->step_count > 1)
            return false;
    }
    return true;
}

void redis_exceeds_limit(struct redis_command *root, unsigned key_count, const char *limit)
{
    const bool may_split = may_go_by_key(root);

    if (goes_in_pieces(root)) {
        root->in_pieces = true;
        root->piece_keys = key_count / 2;
        root->by_key |= root->piece_keys <= 1;
    } else if (may_split && gateway_of(root->session)->settings->redis_non_atomic) {
        root->by_key = true;
    } else if (root->answer.size == 0) {
        redis_refuse(
            root, CAUSE_SEVERAL_KEYS,
            "LIMIT a command or transaction with several keys may have at most %s%s", limit,
            may_split ? "; `shoal gateway --redis-non-atomic` carries out a larger one key "
                        "by key"
                      : "");
    }
}

bool redis_deletes_go_by_key(const struct redis_run *run)
{
    const struct redis_step *step;

    TAILQ_FOREACH(step, &run->steps, link)
    {
        if (step->action.change != CHANGE_DELETE)
            return false;
    }
    TAILQ_FIRST(&run->steps)->root->by_key = true;
    return true;
}

/* --- what a run would store again --- */

struct weight {
    size_t size, read_size; /* of all old values, and of those that count toward the budget */
    unsigned writes;        /* the number of commands that write */
    const struct redis_command *last_writer;
    bool has_key[REDIS_JOINT_KEYS_MAX];
    size_t read_sizes[REDIS_JOINT_KEYS_MAX]; /* each key's share of `read_size` */
};

void redis_order_note_size(const struct redis_step *step, size_t size)
{
    size_t *average = &step->root->session->old_sizes[step->action.change != CHANGE_NONE];

    if (step->key.size > 0 && !step->is_weighed && !redis_step_overwrites(step))
        *average = (15 * *average + size) / 16;
}

static size_t expected_size(const struct redis_step *step)
{
    if (step->is_weighed || redis_step_overwrites(step))
        return step->old_size;
    return step->root->session->old_sizes[step->action.change != CHANGE_NONE];
}

static void weigh(struct weight *weight, const struct redis_step *step, size_t old_size)
{
    size_t *share = &weight->read_sizes[step->place];

    if (!weight->has_key[step->place]) {
        weight->has_key[step->place] = true;
        weight->size += old_size;
        *share = old_size > FREE_SIZE_MAX ? old_size : 0;
        weight->read_size += *share;
    }
    /* A SETNX that finds a value only reads it. */
    if (step->action.change == CHANGE_NONE || (step->action.conditions & IF_ABSENT && *share > 0))
        return;
    weight->read_size -= *share;
    *share = 0;
    weight->writes += weight->last_writer != step->root;
    weight->last_writer = step->root;
}

static size_t budget_of(const struct weight *weight, enum redis_run_kind kind)
{
    if (kind == RUN_READS)
        return SNAPSHOT_BUDGET;
    return (size_t)BUDGET_PER_SYNC * (MAX(weight->writes, COMMIT_SYNCS) - COMMIT_SYNCS);
}

/* It is lenient, so that a run is not read twice only because its prediction was a little low. */
bool redis_run_is_heavy(const struct redis_run *run)
{
    struct weight weight = {0};
    const struct redis_step *step;

    TAILQ_FOREACH(step, &run->steps, link)
    {
        weigh(&weight, step, step->old_size);
    }
    return weight.read_size > 2 * budget_of(&weight, run->kind) + BUDGET_PER_SYNC;
}

/* --- runs --- */

/* The commands at the front of a backlog that may become a run. */
struct draft {
    struct redis_step *last; /* NULL: there are none */
    unsigned key_count, step_count, cost;
    size_t size;
    bool reads, changes;
};

struct draft_key {
    struct bytes name;
    bool is_sealed; /* a step that is `alone` has it, so no later command may */
};

static enum redis_run_kind kind_of(const struct draft *draft)
{
    if (!draft->changes)
        return RUN_READS;
    return draft->reads ? RUN_CHANGES : RUN_PUTS;
}

static struct redis_step *next_of_root(const struct redis_step *step)
{
    struct redis_step *next = TAILQ_NEXT(step, link);

    return next && next->root == step->root ? next : NULL;
}

static bool has_one_key(const struct redis_step *first)
{
    const struct redis_step *step = next_of_root(first);

    while (step && bytes_equal(step->key, first->key))
        step = next_of_root(step);
    return !step;
}

/* Adds the steps of the command that begins with `first`. Returns false if not all of them fit. */
static bool add_command(struct draft *draft, struct draft_key *keys, struct redis_step *first)
{
    const unsigned keys_max =
        first->root->piece_keys ? first->root->piece_keys : REDIS_JOINT_KEYS_MAX;
    const unsigned earlier_keys = draft->key_count;

    if (!has_one_key(first))
        draft->cost += 2;
    else if (!draft->last || !bytes_equal(draft->last->key, first->key))
        draft->cost++;
    for (struct redis_step *step = first; step; step = next_of_root(step)) {
        unsigned place = 0;

        while (place < draft->key_count && !bytes_equal(keys[place].name, step->key))
            place++;
        if (place >= keys_max || (place < earlier_keys && keys[place].is_sealed))
            return false;
        if (place == draft->key_count) {
            keys[draft->key_count++] = (struct draft_key){.name = step->key};
            draft->reads |= !redis_step_overwrites(step);
        }
        step->place = (uint8_t)place;
        draft->changes |= step->action.change != CHANGE_NONE;
        draft->size += step->action.value.size;
        draft->step_count++;
        draft->last = step;
    }
    for (const struct redis_step *step = first; step; step = next_of_root(step))
        keys[step->place].is_sealed |= step->alone;
    return true;
}

static bool is_worth_it(const struct redis_session *session, const struct draft *old,
                        const struct draft *new)
{
    if (old->step_count >= RUN_STEPS_MAX || new->size > REDIS_JOINT_SIZE_MAX)
        return false;
    if (kind_of(new) != RUN_CHANGES)
        return true;
    return new->cost <= session->credit / CREDIT_UNIT &&
           (kind_of(old) == RUN_CHANGES || old->cost < PLAIN_COST_ENOUGH);
}

static bool stays_apart(const struct redis_command *root)
{
    return root->apart || root->in_pieces || root->by_key || root->answer.size > 0 ||
           root->wanted > 0;
}

static void weigh_command(struct weight *weight, const struct redis_step *first)
{
    for (const struct redis_step *step = first; step; step = next_of_root(step))
        weigh(weight, step, expected_size(step));
}

/* Adds later commands to a draft that has the first one, unless they are too few to gain by it. It
 * looks beyond a command that exceeds the budget, because later writes may make up for that. */
static void extend(const struct redis_session *session, struct draft *draft, struct draft_key *keys)
{
    struct draft best = *draft, longer = *draft;
    struct weight weight = {0};
    struct redis_step *next;

    weigh_command(&weight, TAILQ_FIRST(&session->backlog));
    while (!stays_apart(longer.last->root) && (next = TAILQ_NEXT(longer.last, link)) &&
           !stays_apart(next->root)) {
        const struct draft shorter = longer;

        if (!add_command(&longer, keys, next) || !is_worth_it(session, &shorter, &longer))
            break;
        weigh_command(&weight, next);
        if (weight.size > OLD_SIZE_MAX)
            break;
        if (weight.read_size <= budget_of(&weight, kind_of(&longer)))
            best = longer;
    }
    if (best.cost >= (kind_of(&best) == RUN_CHANGES ? CHANGES_COST_MIN : PLAIN_COST_MIN))
        *draft = best;
}

static void send_run(struct redis_session *session, const struct draft *draft,
                     const struct draft_key *keys)
{
    struct redis_run *run = mem_alloc(sizeof(*run) + draft->key_count * sizeof(struct redis_key *));
    struct redis_step *step;

    run->session = session;
    run->kind = kind_of(draft) == RUN_CHANGES && session->lost ? RUN_CONTENDED : kind_of(draft);
    run->began_us = gateway_of(session)->now_us;
    run->size = draft->size;
    run->cost = draft->cost;
    run->key_count = draft->key_count;
    for (unsigned i = 0; i < draft->key_count; i++)
        run->keys[i] = redis_keys_use(session, keys[i].name);
    TAILQ_INIT(&run->steps);
    do {
        step = TAILQ_FIRST(&session->backlog);
        TAILQ_REMOVE(&session->backlog, step, link);
        TAILQ_INSERT_TAIL(&run->steps, step, link);
        run->alone |= step->alone || step->is_weighed || step->root->apart;
    } while (step != draft->last);
    LIST_INSERT_HEAD(&session->runs, run, in_session);
    run->piece_of = step->root->in_pieces ? step->root : NULL;
    gateway_of(session)->redis->pieces += step->root->in_pieces;
    redis_claims_ask(run);
}

void redis_run_give_back(struct redis_run *run, struct redis_step *first)
{
    for (struct redis_step *step = NULL; step != first;) {
        step = TAILQ_LAST(&run->steps, redis_steps);
        TAILQ_REMOVE(&run->steps, step, link);
        TAILQ_INSERT_HEAD(&run->session->backlog, step, link);
    }
}

void redis_run_end_step(struct redis_run *run, struct redis_step *step)
{
    TAILQ_REMOVE(&run->steps, step, link);
    redis_keys_end_step(step);
}

static void run_free(struct redis_run *run)
{
    TAILQ_REMOVE(run->list, run, link);
    for (unsigned i = 0; i < run->key_count; i++)
        redis_keys_leave(run->keys[i]);
    LIST_REMOVE(run, in_session);
    gateway_of(run->session)->redis->pieces -= run->piece_of != NULL;
    mem_free(run);
}

void redis_run_end(struct redis_run *run)
{
    redis_run_give_back(run, TAILQ_FIRST(&run->steps));
    gateway_touch(run->session->connection);
    run_free(run);
}

void redis_run_note(const struct redis_run *run, bool had_conflict)
{
    struct redis_session *session = run->session;

    if (run->kind == RUN_READS || run->kind == RUN_PUTS)
        return;
    session->lost = had_conflict;
    if (had_conflict)
        session->credit = MIN(session->credit, run->cost * CREDIT_UNIT) / 2;
    else
        session->credit = MIN(session->credit + session->credit / 4 + 1, CREDIT_MAX);
}

void redis_order_close(struct redis_session *session)
{
    for (struct redis_run *run = LIST_FIRST(&session->runs), *next; run; run = next) {
        next = LIST_NEXT(run, in_session);
        run_free(run);
    }
    buffer_fini(&session->busy_key);
}

/* --- sending --- */

/* Moves the first command's steps to their keys' queues. The writes of MSETNX stay behind until its
 * reads have ended. */
static void send_by_key(struct redis_session *session)
{
    struct redis_step *step = TAILQ_FIRST(&session->backlog), *next;
    struct redis_command *root = step->root;
    const enum redis_change change = step->action.change;

    root->resumed_us = gateway_of(session)->now_us;
    for (; step && (root->spec->shape != SHAPE_ABSENT || step->action.change == change);
         step = next) {
        next = next_of_root(step);
        if (redis_step_is_vetoed(step)) {
            drop_step(session, step);
            continue;
        }
        TAILQ_REMOVE(&session->backlog, step, link);
        step->in_backlog = false;
        session->queued_steps++;
        redis_keys_queue(step);
    }
}

/* Sends the first command, and perhaps more, while the connection has no other one under way. */
static void send_next(struct redis_session *session, struct redis_step *first)
{
    struct draft_key keys[REDIS_JOINT_KEYS_MAX];
    struct draft draft = {0};

    buffer_clear(&session->busy_key);
    if (first->root->by_key) {
        send_by_key(session);
        return;
    }
    if (add_command(&draft, keys, first)) {
        extend(session, &draft, keys);
    } else if (goes_in_pieces(first->root)) {
        first->root->in_pieces = true;
    } else {
        redis_exceeds_limit(first->root, draft.key_count, TOO_MANY_KEYS);
        return;
    }
    if (draft.key_count > 1 || first->root->in_pieces) {
        send_run(session, &draft, keys);
        return;
    }
    session->credit += session->credit < CREDIT_MAX;
    buffer_append(&session->busy_key, first->key.data, first->key.size);
    send_by_key(session);
}

/* While the cluster keeps failing, a pipeline must not take a timeout for each of its commands. */
static void fail_if_hopeless(struct redis_session *session, struct redis_command *root)
{
    const struct gateway *gateway = gateway_of(session);

    if (session->failures >= FAILURES_MAX && root->answer.size == 0 &&
        gateway->now_us >= root->began_us + gateway_timeout_us(gateway))
        redis_fail_expired(root);
}

static bool need_not_wait(const struct redis_session *session, const struct redis_step *first)
{
    const bool keeps_order = !gateway_of(session)->settings->redis_non_atomic;

    if (keeps_order &&
        (session->queued_steps == 0 || !bytes_equal(first->key, buffer_bytes(&session->busy_key))))
        return false;
    return !first->root->by_key && !first->root->in_pieces && has_one_key(first);
}

static bool waits_for_runs(const struct redis_session *session, const struct redis_command *root)
{
    const struct redis_run *run = LIST_FIRST(&session->runs);

    return run && (run->piece_of != root || root->by_key || !root->reads_little ||
                   gateway_of(session)->redis->pieces >= PIECES_MAX);
}

void redis_order_send(struct redis_session *session)
{
    struct redis_step *first;

    if (LIST_EMPTY(&session->runs) && session->queued_steps == 0 && session->has_result) {
        session->failures =
            session->has_failure && !TAILQ_EMPTY(&session->backlog) ? session->failures + 1 : 0;
        session->has_result = session->has_failure = false;
    }
    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a step that has ended has left the backlog. */
    while ((first = TAILQ_FIRST(&session->backlog)) && first->root->wanted == 0 &&
           !waits_for_runs(session, first->root)) {
        fail_if_hopeless(session, first->root);
        if (first->root->answer.size > 0)
            drop_step(session, first);
        else if (need_not_wait(session, first))
            send_by_key(session);
        else if (session->queued_steps == 0)
            send_next(session, first);
        else
            return;
    }
}
