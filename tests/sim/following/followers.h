/* SPDX-License-Identifier: Apache-2.0
 *
 * With --followers, some clients keep a copy of a bucket, a prefix or a group. They change nodes,
 * stay away for a while, and sometimes crash between applying a page and saving its cursor. What
 * must never happen (promise 24 of checker.h):
 *
 *  - a follower has caught up, and its copy of a key differs from a record that all owners have had
 *    since it asked; in a run whose faults destroy no data, a majority of the owners is enough
 *  - in such a run, a replaced value comes back without a reset
 *  - a page is too long, or has a key that was not asked for
 *  - a cursor that has brought a reset does not bring it again
 *  - the nodes name no cause for a reset, or one that the guarantee does not list, or one that has
 *    not happened in this run
 *  - a follower that is never away gets a reset in a run without faults
 *  - a follower cannot catch up with a healed cluster
 *  - at the end, a follower that ignores `expires_ms` has anything that expired 13 s before
 *
 * With --register-followers, most of them follow registers instead, and registers.c judges their
 * entries and copies. */
#pragma once

#include "node/metrics/counters.h"
#include "proto/msgpack/tree.h"
#include "tests/sim/checkers/register_checker.h"
#include "tests/sim/world/backups.h"

enum { FOLLOWERS = 5, FOLLOWED_KEYS_MAX = 5, FOLLOWERS_ENDPOINT = BACKUPS_ENDPOINT + 1 };

/* What one owner had of a key. It is all zeroes if that owner was down or had no vote. */
struct witness {
    uint64_t run, hash;
    uint64_t sequence; /* of the record; without one, a count that each erasure changes */
};

struct followed_key {
    unsigned number;      /* for cluster_store_key */
    struct buffer values; /* struct copied_value */
    struct buffer gone;   /* Likewise: those that were replaced since the last reset */
    bool doubtful;
    bool awaits_reset; /* The saved cursor has brought one. */
    struct witness asked[DRIVER_NODES];
};

struct followed_register {
    unsigned number; /* in the register checker */
    struct register_answer state;
    bool doubtful, awaits_reset;
    uint64_t reset_us; /* when the last reset came */
    unsigned op;       /* the latest request's get in the history */
    bool is_due;       /* If that request catches up, the copy must have the latest state. */
};

struct sim_follower {
    struct bytes bucket, prefix;
    struct followed_key keys[FOLLOWED_KEYS_MAX];
    struct followed_register registers[REGISTER_KEYS];
    unsigned key_count, register_count; /* One of the two is 0. */
    unsigned node, limit;
    bool from_now;
    bool roams;         /* It is sometimes away. */
    bool knows_a_cause; /* of a reset that its saved cursor may still bring */
    struct buffer cursor, input;
    network_stream stream; /* 0: none */
    uint32_t serial;
    bool waits;
    uint64_t layout; /* the digest that its node had when it asked */
    uint64_t sent_us;
    uint64_t compared_us; /* when it sent the last request after which all keys were compared */
};

struct followers {
    struct prng prng;
    bool drawing, ending;
    struct sim_follower at[FOLLOWERS];
    uint64_t latest_wall_ms; /* that any node has had */
    uint64_t reported_ms;    /* The nodes must have reported all expiries up to this Unix time. */
    uint64_t first_layout;   /* the first digest that any node has had */
    bool owners_changed, has_erased;
    unsigned causes[RESET_CAUSES];
    unsigned pages, entries, resets, compared, failures, registers_judged;
};

void followers_start(struct sim_cluster *cluster);
/* In a quiet cluster, all catch up and then rest. Unless they `must`, they may fail to, because a
 * key whose last copy is damaged stops them until it is given up. */
bool followers_catch_up(struct sim_cluster *cluster, bool must);
/* Lets some values expire, and compares the copies once they must have heard of that. */
bool followers_end(struct sim_cluster *cluster);
/* For scenarios: the first follower asks this node for one page, and waits for the answer. */
bool followers_ask(struct sim_cluster *cluster, unsigned node);
void followers_event(struct sim_cluster *cluster, const struct heap_event *event);
void followers_network(struct sim_cluster *cluster, const struct network_event *event);
void followers_fini(struct followers *followers);

/* causes.c */
void followers_note_step(struct followers *followers, const struct node *node);
void follower_check_cause(struct sim_cluster *cluster, struct sim_follower *follower,
                          const msgpack_object *page);
void followers_print(const struct followers *followers);

/* copies.c */
void follower_broken(struct sim_cluster *cluster, const struct sim_follower *follower,
                     const struct followed_key *key, const char *what);
void follower_note_owners(struct sim_cluster *cluster, struct sim_follower *follower);
void follower_take_page(struct sim_cluster *cluster, struct sim_follower *follower,
                        const msgpack_object *page, bool saves_cursor);

/* registers.c */
void register_follower_choose(struct sim_cluster *cluster, struct sim_follower *follower);
void register_follower_ask(struct sim_cluster *cluster, struct sim_follower *follower);
void register_follower_take_entry(struct sim_cluster *cluster, struct sim_follower *follower,
                                  const msgpack_object *entry);
void register_follower_take_reset(struct sim_cluster *cluster, struct sim_follower *follower,
                                  uint64_t partition, bool saves_cursor);
void register_follower_compare(struct sim_cluster *cluster, struct sim_follower *follower);
/* Gives each register a value that expires. Returns false if a promise was broken meanwhile. */
bool register_followers_put_leases(struct sim_cluster *cluster, uint32_t ttl_ms);
