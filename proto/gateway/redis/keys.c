/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/gateway/redis/keys.h"

#include "proto/base/memory.h"

/* At most this many turns run at a time, so that pipelines and commands with many keys do not
 * overload the nodes. A key that is `urgent` may exceed the limit. */
enum { TURNS_MAX = 1024 };

enum { PASSED_MAX = 256 }; /* bounds the work of first_later_script */

static void move_to_chain(struct redis_key *key, struct redis_chain *chain)
{
    LIST_REMOVE(key, in_table);
    LIST_INSERT_HEAD(chain, key, in_table);
}

static void resize(struct redis_keys *keys, size_t chain_count)
{
    struct redis_chain *chains = mem_alloc(chain_count * sizeof(*chains));
    struct redis_key *key;

    for (size_t i = 0; i < keys->chain_count; i++) {
        while ((key = LIST_FIRST(&keys->chains[i])))
            move_to_chain(key, &chains[key->hash & (chain_count - 1)]);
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
        TAILQ_INIT(&gateway->redis->script_line);
        TAILQ_INIT(&gateway->redis->waiting_runs);
        TAILQ_INIT(&gateway->redis->joints);
        resize(gateway->redis, 64);
    }
    gateway->redis->sessions++;
}

static void key_free(struct redis_key *key)
{
    LIST_REMOVE(key, in_table);
    key->keys->count--;
    mem_free(key);
}

void redis_keys_close(struct gateway *gateway)
{
    struct redis_keys *keys = gateway->redis;

    if (--keys->sessions > 0)
        return;
    redis_joints_free(keys);
    for (size_t i = 0; i < keys->chain_count; i++) {
        for (struct redis_key *key = LIST_FIRST(&keys->chains[i]), *next; key; key = next) {
            next = LIST_NEXT(key, in_table);
            key_free(key);
        }
    }
    redis_turns_free(keys);
    mem_free(keys->chains);
    mem_free(TAKE(gateway->redis));
}

/* A read passes a claim, because it harms no transaction. */
static bool is_claimed(const struct redis_key *key)
{
    const enum redis_plan plan = TAILQ_FIRST(&key->steps)->plan;

    return key->claims > 0 && plan != PLAN_READ && plan != PLAN_WATCH;
}

void redis_keys_settle(struct redis_key *key)
{
    if (key->is_active)
        return;
    if (TAILQ_EMPTY(&key->steps)) {
        if (key->users == 0)
            key_free(key);
        return;
    }
    if (is_claimed(key)) {
        key->stalled = true;
        return;
    }
    key->is_active = true;
    key->urgent = TAILQ_FIRST(&key->steps)->root->session->load <= 2; /* a command, and its step */
    if (key->urgent)
        TAILQ_INSERT_HEAD(&key->keys->line, key, in_line);
    else
        TAILQ_INSERT_TAIL(&key->keys->line, key, in_line);
}

static struct redis_key *key_of(const struct redis_session *session, struct bytes name)
{
    struct redis_keys *keys = session->connection->gateway->redis;
    const struct gateway_tenant *tenant = session->token.size ? session->connection->tenant : NULL;
    const uint64_t hash = hash64(keys->seed, name);
    struct redis_key *key;

    LIST_FOREACH(key, &keys->chains[hash & (keys->chain_count - 1)], in_table)
    {
        if (key->tenant == tenant && key->database == session->database &&
            bytes_equal(bytes_of(key->name, key->name_size), name))
            return key;
    }
    if (++keys->count > keys->chain_count)
        resize(keys, 2 * keys->chain_count);
    key = mem_alloc(sizeof(*key) + name.size);
    key->keys = keys;
    key->tenant = tenant;
    key->database = session->database;
    key->hash = hash;
    key->name_size = name.size;
    memcpy(key->name, name.data, name.size);
    TAILQ_INIT(&key->steps);
    LIST_INSERT_HEAD(&keys->chains[hash & (keys->chain_count - 1)], key, in_table);
    return key;
}

struct redis_key *redis_keys_use(const struct redis_session *session, struct bytes name)
{
    struct redis_key *key = key_of(session, name);

    key->users++;
    return key;
}

void redis_keys_leave(struct redis_key *key)
{
    key->users--;
    redis_keys_settle(key);
}

/* Returns the queued step before which a postponed script is inserted, or NULL for the end. It goes
 * ahead of the scripts that have arrived after it, or they could use up the time of every round. It
 * passes only plain EVALs, which have one step each, so that no transaction is divided. */
static struct redis_step *first_later_script(const struct redis_step *step)
{
    struct redis_step *later = NULL, *at = TAILQ_LAST(&step->queue->steps, redis_steps);

    for (unsigned i = 0; i < PASSED_MAX && at && at->root->source && !at->taken &&
                         at->root->began_us > step->root->began_us;
         i++) {
        later = at;
        at = TAILQ_PREV(at, redis_steps, link);
    }
    return later;
}

void redis_keys_queue(struct redis_step *step)
{
    struct redis_step *later;

    step->queue = key_of(step->root->session, step->key);
    later = step->root->source ? first_later_script(step) : NULL;
    if (later)
        TAILQ_INSERT_BEFORE(later, step, link);
    else
        TAILQ_INSERT_TAIL(&step->queue->steps, step, link);
    redis_keys_settle(step->queue);
}

void redis_keys_drop(struct redis_step *step)
{
    if (step->queue)
        TAILQ_REMOVE(&step->queue->steps, step, link);
    step->queue = NULL;
}

void redis_keys_end_step(struct redis_step *step)
{
    struct redis_session *session = step->root->session;

    redis_keys_drop(step);
    session->load--;
    if (step->key.size > 0) {
        session->has_result = true;
        session->has_failure |= step->root->cluster_failed;
    }
    if (step->key.size > 0 && !step->in_backlog && --session->queued_steps == 0)
        gateway_touch(session->connection); /* for its backlog */
    redis_continue(step->root);
}

/* Ends the steps at the front of the queue whose command has failed already, for example at another
 * key. While this key or the whole cluster keeps failing, it also fails the steps that have been
 * queued for a whole timeout. */
static void drop_hopeless(struct redis_key *key)
{
    const uint64_t answered_us = key->failed ? 0 : key->keys->answered_us;

    for (struct redis_step *step = TAILQ_FIRST(&key->steps), *next; step; step = next) {
        const uint64_t queued_us = MAX(step->root->began_us, step->root->resumed_us);

        next = TAILQ_NEXT(step, link);
        if (key->keys->gateway->now_us >=
            MAX(queued_us, answered_us) + gateway_timeout_us(key->keys->gateway))
            redis_fail_expired(step->root);
        if (step->root->answer.size == 0)
            return;
        redis_keys_end_step(step);
    }
}

void redis_keys_run(struct gateway *gateway)
{
    struct redis_keys *keys = gateway->redis;
    struct redis_key *key;

    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a freed key has left the line. */
    while ((key = TAILQ_FIRST(&keys->line)) && (key->urgent || keys->turn_count < TURNS_MAX)) {
        TAILQ_REMOVE(&keys->line, key, in_line);
        drop_hopeless(key);
        key->keys->claims_due |= key->stalled;
        key->stalled = false;
        key->is_active = !TAILQ_EMPTY(&key->steps) && !is_claimed(key);
        if (key->is_active)
            redis_turn_begin(key);
        else
            redis_keys_settle(key);
    }
}

void redis_keys_end_turn(struct redis_key *key)
{
    struct gateway *gateway = key->keys->gateway;

    key->keys->claims_due |= key->turn_writes && key->claims > 0;
    key->is_active = key->turn_writes = false;
    redis_keys_settle(key);
    redis_keys_run(gateway);
}
