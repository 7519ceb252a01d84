/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which runs share a joint turn, and when that begins.
 *
 * The nodes keep transactions apart by themselves, so no answer depends on this file. But they do
 * it with locks: a register takes part in only one commit at a time, and a snapshot that meets a
 * write must lock too. So a joint turn *claims* its keys in the gateway. Snapshots can share a key,
 * and a commit has it alone. The runs that have waited for a key then share one transaction, as the
 * steps of a single key share a turn.
 *
 * Nobody starves. A run may not take a key from an earlier one that waits, and a key whose own turn
 * has waited gets it before the next claim. A claim lapses after a while, so that a key without a
 * majority does not hold up the other keys of its transaction. */
#include "proto/base/memory.h"
#include "proto/gateway/driver.h"
#include "proto/gateway/redis/joint.h"

enum {
    CLAIMS_MAX = 1024, /* no further joint turn begins beyond this, so that the nodes keep up */
    /* A claim lasts at most this long, and half the timeout. It should outlast a commit on slow
       disks. */
    CLAIM_US = 2500 * 1000,
};

void redis_claims_ask(struct redis_run *run)
{
    struct redis_keys *keys = run->keys[0]->keys;

    run->list = &keys->waiting_runs;
    TAILQ_INSERT_TAIL(run->list, run, link);
    keys->claims_due = true;
}

static void release(struct redis_joint *joint)
{
    if (!joint->has_claims)
        return;
    joint->has_claims = false;
    joint->keys->claims -= joint->slot_count;
    joint->keys->claims_due = true;
    for (unsigned i = 0; i < joint->slot_count; i++) {
        struct redis_key *key = joint->slots[i].key;

        key->claims--;
        redis_keys_settle(key);
    }
}

void redis_joint_free(struct redis_joint *joint)
{
    assert(TAILQ_EMPTY(&joint->runs));
    release(joint);
    for (unsigned i = 0; i < joint->slot_count; i++) {
        buffer_fini(&joint->slots[i].state.room);
        redis_keys_leave(joint->slots[i].key);
    }
    TAILQ_REMOVE(&joint->keys->joints, joint, link);
    shoal_reply_fini(&joint->attempts.failure);
    mem_free(joint->slots);
    mem_free(joint);
}

void redis_joints_free(struct redis_keys *keys)
{
    for (struct redis_joint *joint = TAILQ_FIRST(&keys->joints), *next; joint; joint = next) {
        next = TAILQ_NEXT(joint, link);
        redis_joint_free(joint);
    }
}

/* --- a pass over the waiting runs --- */

/* Returns the joint turn that has claimed the key last, if it did so in this pass. */
static struct redis_joint *new_claimant(const struct redis_key *key, uint64_t pass)
{
    return key->claimed_in == pass ? key->claimant : NULL;
}

static bool can_take(const struct redis_joint *joint, const struct redis_run *run, uint64_t pass)
{
    unsigned count;

    if (joint->kind != run->kind || joint->alone || run->alone ||
        joint->size + run->size > REDIS_JOINT_SIZE_MAX ||
        joint->slots[0].key->tenant != run->keys[0]->tenant ||
        joint->slots[0].key->database != run->keys[0]->database)
        return false;
    count = joint->slot_count;
    for (unsigned i = 0; i < run->key_count; i++)
        count += new_claimant(run->keys[i], pass) != joint;
    return count <= REDIS_JOINT_KEYS_MAX;
}

/* Returns a joint turn of this pass that has one of the run's keys and room for the rest, or NULL.
 */
static struct redis_joint *find_company(const struct redis_run *run, uint64_t pass)
{
    struct redis_joint *joint = NULL;

    for (unsigned i = 0; i < run->key_count && !joint; i++)
        joint = new_claimant(run->keys[i], pass);
    return joint && can_take(joint, run, pass) ? joint : NULL;
}

static bool may_claim(const struct redis_key *key, bool writes, const struct redis_joint *company,
                      uint64_t pass)
{
    const struct redis_joint *claimant = new_claimant(key, pass);

    if (claimant)
        return claimant == company || (!writes && !key->claimed_to_write);
    if (key->stalled || (key->claims > 0 && (writes || key->claimed_to_write)))
        return false;
    return key->wanted_in != pass || (!writes && !key->wanted_to_write);
}

static bool may_go(const struct redis_run *run, const struct redis_joint *company, uint64_t pass)
{
    for (unsigned i = 0; i < run->key_count; i++) {
        if (!may_claim(run->keys[i], run->kind != RUN_READS, company, pass))
            return false;
    }
    return company || run->keys[0]->keys->claims < CLAIMS_MAX;
}

static struct redis_joint *joint_new(struct redis_keys *keys, const struct redis_run *run,
                                     uint64_t pass)
{
    struct redis_joint *joint = mem_alloc(sizeof(*joint));

    joint->keys = keys;
    joint->kind = run->kind;
    joint->alone = run->alone;
    joint->has_claims = true;
    joint->formed_in = pass;
    joint->lapses_us = keys->gateway->now_us + MIN(gateway_timeout_us(keys->gateway) / 2, CLAIM_US);
    TAILQ_INIT(&joint->runs);
    TAILQ_INSERT_TAIL(&keys->joints, joint, link);
    return joint;
}

/* Returns the index of the key's slot. */
static uint8_t claim(struct redis_joint *joint, struct redis_key *key)
{
    for (unsigned i = 0; i < joint->slot_count && new_claimant(key, joint->formed_in); i++) {
        if (joint->slots[i].key == key)
            return (uint8_t)i;
    }
    assert(joint->slot_count < REDIS_JOINT_KEYS_MAX);
    key->users++;
    key->claims++;
    key->claimant = joint;
    key->claimed_in = joint->formed_in;
    key->claimed_to_write = joint->kind != RUN_READS;
    joint->keys->claims++;
    joint->slots[joint->slot_count] = (struct redis_slot){.key = key};
    return (uint8_t)joint->slot_count++;
}

static void join(struct redis_joint *joint, struct redis_run *run)
{
    uint8_t places[REDIS_JOINT_KEYS_MAX];
    struct redis_step *step;

    joint->slots =
        mem_resize(joint->slots, joint->slot_count + run->key_count, sizeof(*joint->slots));
    for (unsigned i = 0; i < run->key_count; i++)
        places[i] = claim(joint, run->keys[i]);
    TAILQ_FOREACH(step, &run->steps, link)
    {
        step->place = places[step->place];
    }
    joint->size += run->size;
    TAILQ_REMOVE(run->list, run, link);
    run->list = &joint->runs;
    TAILQ_INSERT_TAIL(run->list, run, link);
}

/* Lets the joint turn of a run that has had to wait take all later runs that it can, even those
 * without a common key. Otherwise many small turns would divide the busy keys among themselves, and
 * keep each other small. Returns the first of those runs that it has left. */
static struct redis_run *gather(struct redis_joint *joint, struct redis_run *later, uint64_t pass)
{
    struct redis_run *left = NULL;

    for (struct redis_run *run = later, *next; run; run = next) {
        next = TAILQ_NEXT(run, link);
        if (can_take(joint, run, pass) && may_go(run, joint, pass))
            join(joint, run);
        else if (!left)
            left = run;
    }
    return left;
}

static void keep_waiting(struct redis_run *run, uint64_t pass)
{
    const struct gateway *gateway = run->session->connection->gateway;

    if (gateway->now_us >= run->began_us + gateway_timeout_us(gateway)) {
        const struct redis_step *step;

        TAILQ_FOREACH(step, &run->steps, link)
        {
            redis_fail_expired(step->root);
        }
        redis_run_end(run);
        return;
    }
    run->waited = true;
    for (unsigned i = 0; i < run->key_count; i++) {
        struct redis_key *key = run->keys[i];

        key->wanted_to_write =
            run->kind != RUN_READS || (key->wanted_in == pass && key->wanted_to_write);
        key->wanted_in = pass;
    }
}

/* Whether a turn that began before the claim may still write one of the keys. */
static bool awaits_turn(const struct redis_joint *joint)
{
    for (unsigned i = 0; i < joint->slot_count && joint->has_claims; i++) {
        if (joint->slots[i].key->turn_writes)
            return true;
    }
    return false;
}

uint64_t redis_claims_wake_us(const struct gateway *gateway)
{
    if (!gateway->redis || gateway->redis->claims_due)
        return gateway->redis ? 0 : UINT64_MAX;
    return gateway->redis->claims > 0 ? gateway->redis->lapse_us : UINT64_MAX;
}

void redis_claims_run(struct gateway *gateway)
{
    struct redis_keys *keys = gateway->redis;
    struct redis_joint *joint;
    uint64_t pass;

    if (gateway->now_us < redis_claims_wake_us(gateway))
        return;
    TAILQ_FOREACH(joint, &keys->joints, link)
    {
        if (gateway->now_us >= joint->lapses_us)
            release(joint);
    }
    redis_keys_run(gateway);
    pass = ++keys->searches;
    for (struct redis_run *run = TAILQ_FIRST(&keys->waiting_runs), *next; run; run = next) {
        next = TAILQ_NEXT(run, link);
        joint = find_company(run, pass);
        if (!may_go(run, joint, pass)) {
            keep_waiting(run, pass);
        } else if (joint) {
            join(joint, run);
        } else {
            joint = joint_new(keys, run, pass);
            join(joint, run);
            next = run->waited ? gather(joint, next, pass) : next;
        }
    }
    keys->claims_due = false;
    keys->lapse_us = UINT64_MAX;
    for (struct redis_joint *next = TAILQ_FIRST(&keys->joints); (joint = next);) {
        next = TAILQ_NEXT(joint, link);
        if (joint->has_claims)
            keys->lapse_us = MIN(keys->lapse_us, joint->lapses_us);
        if (!joint->has_begun && !awaits_turn(joint))
            redis_joint_begin(joint);
    }
}
