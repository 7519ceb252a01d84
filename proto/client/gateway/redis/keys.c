/* SPDX-License-Identifier: Apache-2.0
 *
 * Each key that has work has one queue of steps for each token, shared by all connections. The key
 * has one turn at a time. A turn takes many steps, applies them in order, and stores the result
 * with one write, at which they all take effect. So a hot key costs the cluster one writer for each
 * gateway, and pipelined commands keep their order without a round trip each.
 *
 * If the steps have the same plan, the turn needs no read. It assumes that the write's condition
 * holds, and after a conflict it applies the steps to the opposite state. Other turns read, and
 * write if the version still matches. After such a turn has lost to another writer, the key no
 * longer mixes plans, so that steps which cannot conflict do not share that fate. */
#include "proto/base/hash.h"
#include "proto/base/memory.h"
#include "proto/client/gateway/redis/session.h"
#include "proto/client/shoal_register.h"
#include "proto/wire/rpc.h"

enum {
    TURNS_MAX = 1024,      /* under way at a time; further keys wait in line */
    TURN_STEPS_MAX = 1024, /* a turn looks so far, and on to the end of that command */
    REPEAT_PAUSE_MS = 50,
    EXPIRY_GRID_MS = 32,
};

/* No sum in a turn of small amounts overflows if the last one stays within this. */
#define SAFE_SUM (INT64_MAX - 2 * TURN_STEPS_MAX * REDIS_SMALL_AMOUNT)

struct redis_key {
    LIST_ENTRY(redis_key) in_table;
    TAILQ_ENTRY(redis_key) in_line;
    TAILQ_HEAD(, redis_step) steps;
    struct redis_keys *keys;
    const struct gateway_caller *caller;
    unsigned database;
    uint64_t hash;
    bool contended, lost; /* some turn has met a conflict; the last one has */

    /* The turn. */
    unsigned taken; /* 0: the key waits in line */
    enum redis_plan plan;
    bool several_commands;
    bool in_doubt; /* an attempt of its write may have been applied */
    uint64_t deadline_us;
    uint64_t version; /* that it has read */
    struct gateway_call call;
    struct shoal_register_request request;
    struct shoal_reply read, failure;
    struct redis_state state;

    size_t name_size;
    uint8_t name[];
};

LIST_HEAD(chain, redis_key);

struct redis_keys {
    struct gateway *gateway;
    unsigned sessions, turns;
    uint64_t searches;
    uint64_t answered_us; /* when the cluster last answered a turn */
    uint8_t seed[HASH_KEY_SIZE];
    size_t count, chain_count;
    struct chain *chains;
    TAILQ_HEAD(, redis_key) line;
};

/* --- the table --- */

static void resize(struct redis_keys *keys, size_t chain_count)
{
    struct chain *chains = mem_alloc(chain_count * sizeof(*chains));
    struct redis_key *key;

    for (size_t i = 0; i < keys->chain_count; i++) {
        while ((key = LIST_FIRST(&keys->chains[i]))) {
            LIST_REMOVE(key, in_table);
            LIST_INSERT_HEAD(&chains[key->hash & (chain_count - 1)], key, in_table);
        }
    }
    mem_free(keys->chains);
    keys->chains = chains;
    keys->chain_count = chain_count;
}

void redis_keys_open(struct gateway *gateway)
{
    if (!gateway->redis) {
        gateway->redis = mem_alloc(sizeof(*gateway->redis));
        gateway->redis->gateway = gateway;
        bytes_store64(gateway->redis->seed, prng_next(&gateway->prng));
        bytes_store64(gateway->redis->seed + 8, prng_next(&gateway->prng));
        TAILQ_INIT(&gateway->redis->line);
        resize(gateway->redis, 64);
    }
    gateway->redis->sessions++;
}

static void key_free(struct redis_key *key)
{
    LIST_REMOVE(key, in_table);
    key->keys->count--;
    shoal_reply_fini(&key->read);
    shoal_reply_fini(&key->failure);
    buffer_fini(&key->state.room);
    mem_free(key);
}

void redis_keys_close(struct gateway *gateway)
{
    struct redis_keys *keys = gateway->redis;

    if (--keys->sessions > 0)
        return;
    for (size_t i = 0; i < keys->chain_count; i++) {
        for (struct redis_key *key = LIST_FIRST(&keys->chains[i]), *next; key; key = next) {
            next = LIST_NEXT(key, in_table);
            key_free(key);
        }
    }
    mem_free(keys->chains);
    mem_free(TAKE(gateway->redis));
}

static struct redis_key *key_of(const struct redis_session *session, struct bytes name)
{
    struct redis_keys *keys = session->connection->gateway->redis;
    const struct gateway_caller *caller = session->token.size ? session->connection->caller : NULL;
    const uint64_t hash = hash64(keys->seed, name);
    struct redis_key *key;

    LIST_FOREACH(key, &keys->chains[hash & (keys->chain_count - 1)], in_table)
    {
        if (key->caller == caller && key->database == session->database &&
            bytes_equal(bytes_of(key->name, key->name_size), name))
            return key;
    }
    if (++keys->count > keys->chain_count)
        resize(keys, 2 * keys->chain_count);
    key = mem_alloc(sizeof(*key) + name.size);
    key->keys = keys;
    key->caller = caller;
    key->database = session->database;
    key->hash = hash;
    key->name_size = name.size;
    memcpy(key->name, name.data, name.size);
    TAILQ_INIT(&key->steps);
    LIST_INSERT_HEAD(&keys->chains[hash & (keys->chain_count - 1)], key, in_table);
    TAILQ_INSERT_TAIL(&keys->line, key, in_line);
    return key;
}

void redis_keys_queue(struct redis_command *root, struct redis_step *step)
{
    step->root = root;
    step->queue = key_of(root->session, step->key);
    TAILQ_INSERT_TAIL(&step->queue->steps, step, link);
    root->session->load++;
    redis_hold_bytes(root, sizeof(struct redis_key));
    redis_wait(root);
}

void redis_keys_drop(struct redis_step *step)
{
    if (step->queue)
        TAILQ_REMOVE(&step->queue->steps, step, link);
    step->queue = NULL;
}

static void end_step(struct redis_step *step)
{
    redis_keys_drop(step);
    step->root->session->load--;
    redis_continue(step->root);
}

/* --- choosing steps --- */

/* After a lost turn, steps that need no read go first, unless their connection has earlier ones. */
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
    return step->plan == leader->plan ||
           !(key->contended || step->plan == PLAN_WATCH || leader->plan == PLAN_WATCH);
}

static void take_steps(struct redis_key *key)
{
    const struct redis_step *leader = choose_leader(key), *last = NULL;
    const uint64_t search = ++key->keys->searches;
    bool needs_clock = false;
    struct redis_step *step;
    unsigned seen = 0;

    key->plan = leader->plan;
    key->several_commands = false;
    TAILQ_FOREACH(step, &key->steps, link)
    {
        struct redis_session *session = step->root->session;

        if (last && last->root == step->root)
            step->taken = last->taken; /* this makes a transaction atomic */
        else if (seen >= TURN_STEPS_MAX)
            break;
        else
            step->taken = step == leader || (key->taken > 0 && session->passed_in != search &&
                                             may_join(key, leader, step));
        last = step;
        seen++;
        if (!step->taken) {
            session->passed_in = search;
            continue;
        }
        key->taken++;
        key->several_commands |= step->root != leader->root;
        needs_clock |= step->action.expiry == EXPIRY_AT || step->action.answer == ANSWER_EXPIRY;
        if (step->plan != key->plan)
            key->plan = PLAN_MODIFY;
    }
    /* Behind a plain SET, nothing depends on the old state. */
    if (redis_plan_of(&leader->action) == PLAN_PUT && !needs_clock)
        key->plan = PLAN_PUT;
    key->call.connection = leader->root->session->connection;
}

/* The turn's next step after `step`, or its first. `left` begins as key->taken. */
static struct redis_step *next_taken(const struct redis_key *key, struct redis_step *step,
                                     unsigned *left)
{
    if (*left == 0)
        return NULL;
    --*left;
    step = step ? TAILQ_NEXT(step, link) : TAILQ_FIRST(&key->steps);
    while (!step->taken)
        step = TAILQ_NEXT(step, link);
    return step;
}

/* --- a turn --- */

static void apply_step(struct redis_key *key, struct redis_step *step)
{
    struct redis_command *root = step->root;

    root->answer_size -= step->answer.size;
    root->session->connection->held -= step->answer.size;
    buffer_clear(&step->answer);
    step->saw_value = key->state.exists;
    if (step->is_guard)
        root->aborted = key->state.changed || key->version != (uint64_t)step->action.number;
    if (root->aborted)
        return;
    step->held = redis_apply(&step->action, &key->state, root->session->resp3, &step->answer);
    step->saw_value |= key->state.exists;
    if (root->answer_size + step->answer.size > REDIS_ANSWER_SIZE_MAX ||
        root->session->connection->gone)
        buffer_fini(&step->answer);
    root->answer_size += step->answer.size;
    root->session->connection->held += step->answer.size;
}

static void apply_steps(struct redis_key *key, const struct shoal_register *old)
{
    struct redis_step *step = NULL;
    unsigned left = key->taken;

    key->version = old->version;
    key->state = (struct redis_state){.exists = old->exists,
                                      .value = bytes_of(old->value.data, old->value.size),
                                      .expires_ms = old->expires_ms,
                                      .now_ms = shoal_unix_ms(gateway_handle(key->call.connection)),
                                      .room = key->state.room};
    while ((step = next_taken(key, step, &left)))
        apply_step(key, step);
}

enum ending { END_DONE, END_FAILED, END_LOST, END_SPLIT };

static void end_taken(struct redis_key *key, struct redis_step *step, enum ending ending)
{
    const uint64_t now_us = key->keys->gateway->now_us;
    const bool writes = step->action.change != CHANGE_NONE;
    struct redis_command *root = step->root;

    step->taken = false;
    step->alone |= ending == END_SPLIT;
    if (ending == END_LOST && step->give_up_us == 0)
        step->give_up_us = now_us + REDIS_TIMEOUT_US;
    if (ending == END_SPLIT || (ending == END_LOST && now_us < step->give_up_us))
        return;
    if (ending == END_DONE) {
        root->wrote |= writes && step->held && !root->aborted;
        redis_watch_note(step, key->version);
    } else if (ending == END_LOST) {
        redis_fail(root, "conflict", "other writers kept changing the key");
    } else {
        root->may_have_written |= writes && key->in_doubt;
        redis_fail(root, key->failure.code, key->failure.message);
    }
    end_step(step);
}

static void end_turn(struct redis_key *key, enum ending ending)
{
    struct redis_keys *keys = key->keys;
    unsigned left = key->taken;

    for (struct redis_step *step = next_taken(key, NULL, &left), *next; step; step = next) {
        next = next_taken(key, step, &left);
        end_taken(key, step, ending);
    }
    if (ending != END_FAILED)
        keys->answered_us = keys->gateway->now_us;
    keys->turns--;
    key->taken = 0;
    key->lost = ending == END_LOST;
    key->contended |= key->lost;
    shoal_reply_fini(&key->read);
    if (TAILQ_EMPTY(&key->steps))
        key_free(key);
    else
        TAILQ_INSERT_TAIL(&keys->line, key, in_line);
    redis_keys_run(keys->gateway);
}

static void submit(struct redis_key *key)
{
    const uint64_t now_us = key->keys->gateway->now_us;
    char bucket[SHOAL_BUCKET_SIZE_MAX + 1];
    struct shoal_register_request request = key->request;
    const struct bytes name = redis_bucket(key->call.connection->state, bucket);

    request.bucket = shoal_view(name.data, name.size);
    request.key = shoal_view(key->name, key->name_size);
    request.options.timeout_ms = (uint32_t)((key->deadline_us - now_us + 999) / 1000);
    GATEWAY_SUBMIT(&key->call, shoal_register_submit, &request);
}

static void ask(struct redis_key *key, struct shoal_register_request request)
{
    key->request = request;
    key->in_doubt = false;
    key->deadline_us = key->keys->gateway->now_us + REDIS_TIMEOUT_US;
    submit(key);
}

/* A put can only state a ttl, which begins when the put arrives. So each put that keeps an expiry
 * would delay it a little, and a busy key would never expire. Such a put therefore aims at a fixed
 * point early in the expiry's cell of a grid, and the next one finds the same cell. */
static uint64_t ttl_of(const struct redis_state *state)
{
    uint64_t at_ms = state->expires_ms;

    if (at_ms == 0)
        return 0;
    if (!state->expiry_set)
        at_ms = at_ms - at_ms % EXPIRY_GRID_MS + EXPIRY_GRID_MS / 4;
    return MIN(MAX(at_ms, state->now_ms + 1) - state->now_ms, TTL_MS_MAX);
}

static void write_state(struct redis_key *key, enum shoal_condition condition)
{
    const struct redis_state *state = &key->state;
    struct shoal_register_request request = {
        .method = SHOAL_REGISTER_PUT,
        .options = {.condition = condition, .version = key->version, .ttl_ms = ttl_of(state)}};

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
    ask(key, request);
}

static void add_amounts(struct redis_key *key)
{
    struct shoal_register_request request = {
        .method = SHOAL_REGISTER_ADD,
        .options = {.has_min = true, .has_max = true, .min = -SAFE_SUM, .max = SAFE_SUM}};
    struct redis_step *step = NULL;
    unsigned left = key->taken;

    while ((step = next_taken(key, step, &left)))
        request.amount += step->action.number;
    ask(key, request);
}

static void take_sum(struct redis_key *key, const struct shoal_reply *reply)
{
    uint8_t room[RESP_DIGITS_SIZE];
    struct bytes old;

    if (reply->failed) { /* the value is no number, or near the limits: only a read tells */
        key->plan = PLAN_MODIFY;
        ask(key, (struct shoal_register_request){.method = SHOAL_REGISTER_GET});
        return;
    }
    old = resp_digits(shoal_register_of(reply).sum - key->request.amount, room);
    apply_steps(key, &(struct shoal_register){.exists = true, .value = {old.data, old.size}});
    end_turn(key, END_DONE);
}

static void take_read(struct redis_key *key, struct shoal_reply *reply)
{
    const struct shoal_register old = shoal_register_of(reply);

    key->read = *reply;
    *reply = (struct shoal_reply){0};
    apply_steps(key, &old);
    if (key->state.changed)
        write_state(key, SHOAL_IF_MATCH);
    else
        end_turn(key, END_DONE);
}

static void take_conflict(struct redis_key *key)
{
    if (key->plan == PLAN_MODIFY) {
        end_turn(key, END_LOST);
        return;
    }
    apply_steps(key, &(struct shoal_register){.exists = key->plan == PLAN_PUT_IF_ABSENT});
    assert(!key->state.changed);
    end_turn(key, END_DONE);
}

/* A write in doubt is repeated under its id until its timeout has passed. That may tell its
 * outcome. If not, no attempt can begin any more, so none overtakes the key's later commands. */
static void take_failure(struct redis_key *key, struct shoal_reply *reply)
{
    const bool writes = key->request.method != SHOAL_REGISTER_GET;
    const bool may_pass = strcmp(reply->code, "overloaded") == 0;
    const bool is_outage =
        may_pass || strcmp(reply->code, "timeout") == 0 || strcmp(reply->code, "unavailable") == 0;

    if (writes && reply->may_apply != 0 && !key->in_doubt) {
        key->in_doubt = true;
        memcpy(key->request.options.retry_of, reply->request_id, SHOAL_REQUEST_ID_SIZE);
    }
    shoal_reply_fini(&key->failure);
    key->failure = *reply;
    *reply = (struct shoal_reply){0};
    if (key->in_doubt || may_pass)
        gateway_pause(&key->call, REPEAT_PAUSE_MS);
    else /* One command must not fail the others, say with a value that is too large. */
        end_turn(key, writes && key->several_commands && !is_outage ? END_SPLIT : END_FAILED);
}

static void call_done(struct gateway_call *call, struct shoal_reply *reply)
{
    struct redis_key *key = CONTAINER_OF(call, struct redis_key, call);

    if (!reply && key->keys->gateway->now_us < key->deadline_us)
        submit(key);
    else if (!reply)
        end_turn(key, END_FAILED);
    else if (key->plan == PLAN_ADD &&
             (!reply->failed || strcmp(reply->code, "conflict") == 0 ||
              (strcmp(reply->code, "bad_request") == 0 && reply->may_apply == 0 && !key->in_doubt)))
        take_sum(key, reply);
    else if (reply->failed && strcmp(reply->code, "conflict") == 0)
        take_conflict(key);
    else if (reply->failed)
        take_failure(key, reply);
    else if (key->request.method == SHOAL_REGISTER_GET)
        take_read(key, reply);
    else
        end_turn(key, END_DONE);
}

/* While the cluster is silent, steps that have waited for a whole timeout get no turn of their own.
 * Neither do the other keys of a command that has failed. */
static void drop_hopeless(struct redis_key *key)
{
    const struct redis_keys *keys = key->keys;

    for (struct redis_step *step = TAILQ_FIRST(&key->steps), *next; step; step = next) {
        next = TAILQ_NEXT(step, link);
        if (keys->gateway->now_us >=
            MAX(step->root->began_us, keys->answered_us) + REDIS_TIMEOUT_US)
            redis_fail(step->root, "timeout", "the cluster has not answered earlier commands");
        if (step->root->answer.size == 0)
            return;
        end_step(step);
    }
}

static void begin_turn(struct redis_key *key)
{
    key->keys->turns++;
    key->call.done = call_done;
    take_steps(key);
    if (key->plan == PLAN_READ || key->plan == PLAN_WATCH || key->plan == PLAN_MODIFY) {
        ask(key, (struct shoal_register_request){.method = SHOAL_REGISTER_GET});
    } else if (key->plan == PLAN_ADD) {
        add_amounts(key);
    } else {
        const bool exists = key->plan != PLAN_PUT_IF_ABSENT;
        const enum shoal_condition condition = exists ? SHOAL_IF_EXISTS : SHOAL_IF_ABSENT;

        apply_steps(key, &(struct shoal_register){.exists = exists});
        write_state(key, key->plan == PLAN_PUT ? SHOAL_ALWAYS : condition);
    }
}

void redis_keys_run(struct gateway *gateway)
{
    struct redis_keys *keys = gateway->redis;
    struct redis_key *key;

    while (keys->turns < TURNS_MAX && (key = TAILQ_FIRST(&keys->line))) {
        TAILQ_REMOVE(&keys->line, key, in_line);
        drop_hopeless(key);
        if (TAILQ_EMPTY(&key->steps))
            key_free(key);
        else
            begin_turn(key);
    }
}
