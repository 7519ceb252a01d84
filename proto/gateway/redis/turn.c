/* SPDX-License-Identifier: Apache-2.0
 *
 * A key has one turn at a time. A turn takes many steps, applies them in order, and stores the
 * result with one write, at which they all take effect. So a hot key costs the cluster one writer
 * for each gateway, and pipelined commands keep their order without a round trip each.
 *
 * If the steps have the same plan, the turn usually needs no read. It assumes that the write's
 * condition holds, and after a conflict it applies the steps to the opposite state. Other turns
 * read, and write if the version still matches. Once such a turn has had a conflict with another
 * writer, the key no longer mixes plans in a turn. So steps that cannot conflict are not held up by
 * those that can. */
#include "proto/base/memory.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "proto/gateway/driver.h"
#include "proto/gateway/redis/keys.h"
#include "proto/gateway/redis/script/script.h"

enum {
    /* A turn looks at this many steps, and at the rest of the last one's command. */
    TURN_STEPS_MAX = 1024,
    MIXING_LOAD = 8,
};

/* An add must keep its result within this bound. Then none of the intermediate sums of its turn's
 * small amounts can overflow. */
constexpr int64_t SAFE_SUM = INT64_MAX - REDIS_SMALL_AMOUNT * 2 * TURN_STEPS_MAX;

struct redis_turn {
    LIST_ENTRY(redis_turn) link;
    TAILQ_ENTRY(redis_turn) in_script_line;
    struct redis_key *key;
    struct redis_session *script_session; /* the session of its first script; NULL: it has none */
    unsigned taken;                       /* how many steps it has taken */
    enum redis_plan plan;
    bool several_commands;
    struct redis_attempts attempts;
    uint64_t version; /* the version that it has read */
    /* The connection whose `held` includes `copies_size` while the turn writes, or NULL. */
    struct gateway_connection *payer;
    size_t copies_size;
    uint64_t script_us; /* the time that the current command's scripts have taken */
    struct gateway_call call;
    struct shoal_register_request request;
    struct shoal_reply read;
    struct redis_state state;
};

static struct redis_turn *turn_new(struct redis_key *key)
{
    struct redis_turn *turn = LIST_FIRST(&key->keys->spare_turns);

    if (turn)
        LIST_REMOVE(turn, link);
    else
        turn = mem_alloc(sizeof(*turn));
    turn->key = key;
    turn->taken = 0;
    turn->script_session = NULL;
    turn->several_commands = false;
    LIST_INSERT_HEAD(&key->keys->turns, turn, link);
    key->keys->turn_count++;
    return turn;
}

static void turn_retire(struct redis_keys *keys, struct redis_turn *turn)
{
    shoal_reply_fini(&turn->read);
    if (turn->attempts.failure.failed)
        shoal_reply_fini(&turn->attempts.failure);
    buffer_fini(&turn->state.room);
    LIST_REMOVE(turn, link);
    LIST_INSERT_HEAD(&keys->spare_turns, turn, link);
    keys->turn_count--;
}

void redis_turns_free(struct redis_keys *keys)
{
    while (!LIST_EMPTY(&keys->turns))
        turn_retire(keys, LIST_FIRST(&keys->turns));
    for (struct redis_turn *turn = LIST_FIRST(&keys->spare_turns), *next; turn; turn = next) {
        next = LIST_NEXT(turn, link);
        mem_free(turn);
    }
}

/* --- choosing steps --- */

/* Returns the step that determines the next turn's plan, which is normally the first. After a
 * conflict, a step that needs no conditional rewrite goes first, unless its connection has an
 * earlier step in the queue. */
static const struct redis_step *choose_leader(const struct redis_key *key)
{
    const uint64_t search = ++key->keys->searches;
    const struct redis_step *step = TAILQ_FIRST(&key->steps);

    for (unsigned i = 0; key->lost && step && i < TURN_STEPS_MAX; i++) {
        if (step->plan != PLAN_MODIFY && step->root->session->passed_in != search)
            return step;
        step->root->session->passed_in = search;
        step = TAILQ_NEXT(step, link);
    }
    return TAILQ_FIRST(&key->steps);
}

static bool may_join(const struct redis_key *key, const struct redis_step *leader,
                     const struct redis_step *step)
{
    if (leader->alone || step->alone)
        return false;
    if (step->plan == leader->plan)
        return true;
    if (key->contended || step->plan == PLAN_WATCH || leader->plan == PLAN_WATCH)
        return false;
    /* Mixing plans can cost a read and a conflict, which only pays for a long pipeline. */
    return leader->plan == PLAN_MODIFY || leader->plan == PLAN_PUT ||
           step->root->session->load > MIXING_LOAD;
}

static void take_steps(struct redis_turn *turn)
{
    const struct redis_step *leader = choose_leader(turn->key), *last = NULL;
    const uint64_t search = ++turn->key->keys->searches;
    bool needs_clock = false;
    struct redis_step *step;
    unsigned seen = 0;

    turn->plan = leader->plan;
    TAILQ_FOREACH(step, &turn->key->steps, link)
    {
        struct redis_session *session = step->root->session;

        if (last && last->root == step->root)
            step->taken = last->taken; /* this makes a transaction atomic */
        else if (seen >= TURN_STEPS_MAX)
            break;
        else
            step->taken = step == leader || (turn->taken > 0 && session->passed_in != search &&
                                             may_join(turn->key, leader, step));
        last = step;
        seen++;
        if (!step->taken) {
            session->passed_in = search;
            continue;
        }
        turn->taken++;
        if (step->action.answer == ANSWER_SCRIPT && !turn->script_session)
            turn->script_session = session;
        turn->several_commands |= step->root != leader->root;
        needs_clock |= redis_step_needs_clock(step);
        if (step->plan != turn->plan)
            turn->plan = PLAN_MODIFY;
    }
    /* If the first step is a plain SET, no later step depends on the old state, so the turn needs
     * no read. */
    if (redis_plan_of(&leader->action) == PLAN_PUT && !needs_clock)
        turn->plan = PLAN_PUT;
    turn->call.connection = leader->root->session->connection;
    turn->call.is_awaited =
        leader->root->in_lockstep && leader->root->step_count == leader->root->session->load - 1;
    /* Redis would have carried out a write before its client left, so only a read is dropped. */
    turn->call.is_optional = turn->plan == PLAN_READ && !turn->several_commands;
}

/* Returns the turn's next step after `step`, or its first if `step` is NULL. `*left` must begin as
 * turn->taken. */
static struct redis_step *next_taken(const struct redis_turn *turn, struct redis_step *step,
                                     unsigned *left)
{
    if (*left == 0)
        return NULL;
    --*left;
    step = step ? TAILQ_NEXT(step, link) : TAILQ_FIRST(&turn->key->steps);
    while (!step->taken)
        step = TAILQ_NEXT(step, link);
    return step;
}

/* --- a turn --- */

static void apply_step(struct redis_turn *turn, struct redis_step *step)
{
    struct redis_command *root = step->root;
    size_t size = turn->read.result.size;

    redis_order_note_size(step, turn->state.value.size);
    redis_step_apply(step, &turn->state, turn->version, &turn->script_us);
    size = step->action.answer == ANSWER_SCRIPT ? MAX(size, turn->state.value.size) : size;
    if (turn->state.changed && size > SHORT_VALUE_SIZE && !turn->payer) {
        turn->payer = root->session->connection;
        turn->copies_size = WRITE_COPIES * size;
        redis_use_room(root, turn->copies_size);
    }
}

/* Returns the most memory that a step can add to its connection. It assumes that the step's answer
 * contains the value. */
static size_t memory_of(const struct redis_turn *turn, const struct redis_step *step)
{
    const bool may_write = step->plan != PLAN_READ && !turn->payer;

    return (1 + may_write * WRITE_COPIES) * turn->state.value.size;
}

/* Whether there is memory for all of the command's steps for this key, from `first` on. They are
 * applied together or not at all, which keeps a transaction atomic. */
static bool command_fits(const struct redis_turn *turn, const struct redis_step *first)
{
    size_t size = memory_of(turn, first);

    if (turn->state.value.size <= SHORT_VALUE_SIZE)
        return true;
    for (const struct redis_step *step = TAILQ_NEXT(first, link); step && step->root == first->root;
         step = TAILQ_NEXT(step, link))
        size += turn->state.value.size;
    return redis_answer_fits(first->root, size);
}

/* Whether the command that begins with `first` must be postponed. */
static bool must_wait(const struct redis_turn *turn, const struct redis_step *first)
{
    for (const struct redis_step *step = first; step && step->root == first->root;
         step = TAILQ_NEXT(step, link)) {
        if (step->action.answer != ANSWER_SCRIPT)
            continue;
        if (redis_script_must_wait(first->root))
            return true;
        break;
    }
    return !command_fits(turn, first);
}

/* Postpones the remaining steps of each session that the pass `search` has skipped. */
static void postpone_rest(struct redis_turn *turn, uint64_t search, size_t size)
{
    for (struct redis_step *step = TAILQ_FIRST(&turn->key->steps), *next; step; step = next) {
        next = TAILQ_NEXT(step, link);
        if (!step->taken && step->root->session->passed_in == search)
            redis_postpone(step, step->plan == PLAN_READ ? size : (1 + WRITE_COPIES) * size);
    }
}

static void apply_steps(struct redis_turn *turn, const struct shoal_register *old)
{
    const uint64_t search = ++turn->key->keys->searches;
    const struct redis_command *last = NULL;
    struct redis_step *step = NULL;
    unsigned left = turn->taken;
    size_t unfit_size = 0;

    turn->version = old->version;
    turn->state =
        (struct redis_state){.exists = old->exists,
                             .value = bytes_of(old->value.data, old->value.size),
                             .expires_ms = old->expires_ms,
                             .now_ms = shoal_unix_ms(gateway_handle(turn->call.connection)),
                             .room = turn->state.room};
    while ((step = next_taken(turn, step, &left))) {
        struct redis_session *session = step->root->session;

        if (step->root != last && session->passed_in != search && must_wait(turn, step)) {
            session->passed_in = search;
            unfit_size = MAX(unfit_size, turn->state.value.size + session->script_size + 1);
        }
        if (step->root != last)
            turn->script_us = 0;
        last = step->root;
        step->taken = session->passed_in != search;
        if (step->taken)
            apply_step(turn, step);
        else
            turn->taken--;
    }
    if (unfit_size > 0)
        postpone_rest(turn, search, unfit_size);
}

enum ending { END_DONE, END_FAILED, END_LOST, END_SPLIT };

static void end_taken(struct redis_turn *turn, struct redis_step *step, enum ending ending)
{
    step->taken = false;
    step->alone |= ending == END_SPLIT;
    if (ending == END_SPLIT || (ending == END_LOST && redis_step_tries_again(step)))
        return;
    if (ending == END_DONE)
        redis_step_succeed(step, turn->version);
    else if (ending == END_FAILED)
        redis_step_fail(step, &turn->attempts);
    redis_keys_end_step(step);
}

static void end_turn(struct redis_turn *turn, enum ending ending)
{
    struct redis_key *key = turn->key;
    struct redis_keys *keys = key->keys;
    unsigned left = turn->taken;

    if (turn->payer)
        TAKE(turn->payer)->held -= turn->copies_size;
    for (struct redis_step *step = next_taken(turn, NULL, &left), *next; step; step = next) {
        next = next_taken(turn, step, &left);
        end_taken(turn, step, ending);
    }
    if (ending != END_FAILED)
        keys->answered_us = keys->gateway->now_us;
    key->failed = ending == END_FAILED;
    key->lost = ending == END_LOST;
    key->contended |= key->lost;
    turn_retire(keys, turn);
    redis_keys_end_turn(key);
}

static void submit(struct redis_turn *turn)
{
    char bucket[SHOAL_BUCKET_SIZE_MAX + 1];
    struct shoal_register_request request = turn->request;
    /* For steps without a key, a ping replaces the read. It tests the token and tells the time. */
    struct shoal_request ping = {.method = SHOAL_PING};
    const struct bytes name =
        redis_bucket(turn->call.connection->state, turn->key->database, bucket);

    request.bucket = shoal_view(name.data, name.size);
    request.key = shoal_view(turn->key->name, turn->key->name_size);
    request.options.timeout_ms = redis_attempts_ms_left(&turn->attempts, turn->key->keys->gateway);
    memcpy(request.options.retry_of, turn->attempts.id, SHOAL_REQUEST_ID_SIZE);
    if (turn->key->name_size > 0)
        GATEWAY_SUBMIT(&turn->call, shoal_register_submit, &request);
    else
        GATEWAY_SUBMIT(&turn->call, shoal_submit, &ping);
}

static void ask(struct redis_turn *turn, struct shoal_register_request request)
{
    turn->request = request;
    redis_attempts_begin(&turn->attempts, turn->key->keys->gateway);
    submit(turn);
}

static void write_state(struct redis_turn *turn, enum shoal_condition condition)
{
    const struct redis_state *state = &turn->state;
    struct shoal_register_request request = {.method = SHOAL_REGISTER_PUT,
                                             .options = {.condition = condition,
                                                         .version = turn->version,
                                                         .ttl_ms = redis_ttl_to_store(state)}};

    if (!state->exists) {
        request.method = SHOAL_REGISTER_DELETE;
    } else if (!state->value_set && !state->expiry_set) {
        request.method = SHOAL_REGISTER_ADD; /* which keeps the expiry exactly */
        request.amount = state->added;
        request.options.ttl_ms = 0;
    } else if (!state->value_set && !state->has_added) {
        request.method = SHOAL_REGISTER_TOUCH;
    } else {
        request.value = shoal_view(state->value.data, state->value.size);
    }
    ask(turn, request);
}

static void add_amounts(struct redis_turn *turn)
{
    struct shoal_register_request request = {
        .method = SHOAL_REGISTER_ADD,
        .options = {.has_min = true, .has_max = true, .min = -SAFE_SUM, .max = SAFE_SUM}};
    struct redis_step *step = NULL;
    unsigned left = turn->taken;

    while ((step = next_taken(turn, step, &left)))
        request.amount += step->action.number;
    ask(turn, request);
}

static void take_sum(struct redis_turn *turn, const struct shoal_reply *reply)
{
    uint8_t room[TEXT_DIGITS_SIZE];
    struct bytes old;

    if (reply->failed) { /* the value is not a number or is near the limits; a read shows which */
        turn->plan = PLAN_MODIFY;
        ask(turn, (struct shoal_register_request){.method = SHOAL_REGISTER_GET});
        return;
    }
    old = text_digits(shoal_register_of(reply).sum - turn->request.amount, room);
    apply_steps(turn, &(struct shoal_register){.exists = true, .value = {old.data, old.size}});
    end_turn(turn, END_DONE);
}

static void apply_read(struct redis_turn *turn)
{
    const struct shoal_register old = shoal_register_of(&turn->read);

    apply_steps(turn, &old);
    if (turn->state.changed)
        write_state(turn, SHOAL_IF_MATCH);
    else
        end_turn(turn, END_DONE);
}

bool redis_has_waiting_turns(const struct gateway *gateway)
{
    return gateway->redis && !TAILQ_EMPTY(&gateway->redis->script_line);
}

void redis_turns_resume(struct gateway *gateway)
{
    while (redis_has_waiting_turns(gateway)) {
        struct redis_turn *turn = TAILQ_FIRST(&gateway->redis->script_line);

        if (script_round_is_full(turn->script_session))
            return;
        TAILQ_REMOVE(&gateway->redis->script_line, turn, in_script_line);
        turn->script_session->connection->held -= turn->read.result.size;
        apply_read(turn);
    }
}

/* Queues the turn for a later round of the event loop if this round has no time left for its
 * scripts, and returns whether it did. Turns that are waiting already go first. A waiting turn
 * keeps what it has read, because with a new read it would lose its place, and slow scripts could
 * overtake it for ever. */
static bool joins_script_line(struct redis_turn *turn)
{
    struct gateway_connection *connection = turn->script_session->connection;

    redis_turns_resume(connection->gateway);
    if (!script_round_is_full(turn->script_session) ||
        !gateway_has_room(connection, turn->read.result.size, GATEWAY_TO_BEGIN))
        return false;
    connection->held += turn->read.result.size;
    gateway_count_memory(connection);
    TAILQ_INSERT_TAIL(&turn->key->keys->script_line, turn, in_script_line);
    return true;
}

static void take_read(struct redis_turn *turn, struct shoal_reply *reply)
{
    turn->read = *reply;
    *reply = (struct shoal_reply){0};
    if (!turn->script_session || !joins_script_line(turn))
        apply_read(turn);
}

static void take_conflict(struct redis_turn *turn)
{
    if (turn->plan == PLAN_MODIFY) {
        end_turn(turn, END_LOST);
        return;
    }
    apply_steps(turn, &(struct shoal_register){.exists = turn->plan == PLAN_PUT_IF_ABSENT});
    assert(!turn->state.changed);
    end_turn(turn, END_DONE);
}

static void take_failure(struct redis_turn *turn, struct shoal_reply *reply)
{
    const bool writes = turn->request.method != SHOAL_REGISTER_GET;
    /* One command must not fail the others, for example with a value that is too large. So the
     * commands of such a turn are repeated one by one. */
    const bool splits = writes && turn->several_commands &&
                        strcmp(redis_error_code(reply->code, true), "UNAVAILABLE") != 0;

    if (!redis_attempts_go_on(&turn->attempts, &turn->call, writes, reply))
        end_turn(turn, splits ? END_SPLIT : END_FAILED);
}

static void call_done(struct gateway_call *call, struct shoal_reply *reply)
{
    struct redis_turn *turn = CONTAINER_OF(call, struct redis_turn, call);

    if (!reply && turn->key->keys->gateway->now_us < turn->attempts.deadline_us)
        submit(turn);
    else if (!reply)
        end_turn(turn, END_FAILED);
    else if (turn->plan == PLAN_ADD && (!reply->failed || strcmp(reply->code, "conflict") == 0 ||
                                        (strcmp(reply->code, "bad_request") == 0 &&
                                         reply->may_apply == 0 && !turn->attempts.in_doubt)))
        take_sum(turn, reply);
    else if (reply->failed && strcmp(reply->code, "conflict") == 0)
        take_conflict(turn);
    else if (reply->failed)
        take_failure(turn, reply);
    else if (turn->request.method == SHOAL_REGISTER_GET)
        take_read(turn, reply);
    else
        end_turn(turn, END_DONE);
}

void redis_turn_begin(struct redis_key *key)
{
    struct redis_turn *turn = turn_new(key);

    turn->call.done = call_done;
    take_steps(turn);
    key->turn_writes = turn->plan != PLAN_READ && turn->plan != PLAN_WATCH;
    if (turn->plan == PLAN_READ || turn->plan == PLAN_WATCH || turn->plan == PLAN_MODIFY) {
        ask(turn, (struct shoal_register_request){.method = SHOAL_REGISTER_GET});
    } else if (turn->plan == PLAN_ADD) {
        add_amounts(turn);
    } else {
        const bool exists = turn->plan != PLAN_PUT_IF_ABSENT;
        const enum shoal_condition condition = exists ? SHOAL_IF_EXISTS : SHOAL_IF_ABSENT;

        apply_steps(turn, &(struct shoal_register){.exists = exists});
        write_state(turn, turn->plan == PLAN_PUT ? SHOAL_ALWAYS : condition);
    }
}
