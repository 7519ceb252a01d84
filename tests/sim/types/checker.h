/* SPDX-License-Identifier: Apache-2.0
 *
 * What must never happen to a counter, a set or a map (promise 19 of checkers/checker.h):
 *
 *  - a record or an answer counts an increment twice, or one that was refused
 *  - a counter ends with another value than what was applied, minus what removes saw
 *  - an add is lost that no remove saw, or one returns that a remove saw
 *  - an add that expires leaves an earlier one of its item, although its read overlaps that write
 *  - an increment is acknowledged that overflows its coordinator's sum, or a small one is refused
 *  - two bases that end in the same epoch differ
 *  - a read lacks a write although their quorums overlap
 *  - idle twins, old shares or removed counters pile up, or a deleted key stays
 *  - a change is refused for the sake of items that no reader sees
 *
 * An *add* is one increment, element, field's value or plain value of a request. Each increment on
 * its way has a bit of its own in its amount, so a share's growth tells which ones it has gained.
 * From then on the checker knows each share, base and reset as a set of adds.
 *
 * If a delete saw an increment whose copies were all destroyed, and the counter has no sign of that
 * loss, it can take too much. From then on the key is *excused*, and only its end is checked. */
#pragma once

#include "proto/base/bits.h"
#include "proto/base/map.h"
#include "proto/model/counter.h"
#include "proto/model/typed.h"
#include "proto/msgpack/tree.h"
#include "proto/wire/rpc.h"
#include "tests/sim/checkers/checker.h"
#include "tests/sim/driver/driver.h"

enum {
    TYPES_KEYS = 3,
    TYPES_NAMES = 4, /* of elements, and of fields */
    TYPES_ITEMS = (ITEM_MAP_COUNTER + 1) * TYPES_NAMES,
    TYPES_ADDS = 2048,      /* of one key in a run */
    TYPES_AMOUNT_BITS = 56, /* in some amounts, the bits above them are random */
    TYPES_OP_ADDS = 2,
};

struct sim_cluster;

/* An *item* is a number for a kind and a name. The kind 0 stands for plain values. */
static inline unsigned types_item(unsigned kind, unsigned name)
{
    return kind * TYPES_NAMES + name;
}

struct add_set {
    uint64_t words[TYPES_ADDS / 64];
};

static inline bool adds_have(const struct add_set *set, unsigned add)
{
    return set->words[add / 64] >> add % 64 & 1;
}

static inline void adds_put(struct add_set *set, unsigned add)
{
    set->words[add / 64] |= UINT64_C(1) << add % 64;
}

static inline void adds_join(struct add_set *set, const struct add_set *other)
{
    for (unsigned i = 0; i < ARRAY_SIZE(set->words); i++)
        set->words[i] |= other->words[i];
}

static inline void adds_take(struct add_set *set, const struct add_set *other)
{
    for (unsigned i = 0; i < ARRAY_SIZE(set->words); i++)
        set->words[i] &= ~other->words[i];
}

/* Appends the set to a list of sets, unless the list has it. */
static inline void adds_list(struct buffer *list, const struct add_set *set)
{
    for (size_t end = list->size; end > 0; end -= sizeof(*set))
        if (memcmp(list->data + end - sizeof(*set), set, sizeof(*set)) == 0)
            return;
    buffer_append(list, set, sizeof(*set));
}

/* The first one from `add` on; TYPES_ADDS: there is none. */
static inline unsigned adds_next(const struct add_set *set, unsigned add)
{
    for (; add < TYPES_ADDS; add = (add | 63) + 1)
        if (set->words[add / 64] >> add % 64)
            return add + BITS_FIRST(set->words[add / 64] >> add % 64);
    return TYPES_ADDS;
}

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define ADDS_FOR_EACH(add, set)                                                                    \
    for (unsigned add = adds_next(set, 0); (add) < TYPES_ADDS; (add) = adds_next(set, (add) + 1))
/* NOLINTEND(bugprone-macro-parentheses) */

struct types_op {
    enum rpc_method method;
    enum data_type type;        /* of a change */
    struct rpc_options options; /* without the context */
    uint32_t removes;           /* items, by bit */
    unsigned add_count, items[TYPES_OP_ADDS];
    /* The checker fills in the rest. */
    unsigned first_add;
    bool blind;                  /* it removes, and has no context */
    bool abridged;               /* its context lacks the counters */
    struct version_vector clock; /* of its context */
    struct add_set seen;         /* by its context, of the items that it removes */
    enum op_state state;
    enum rpc_error error;
    unsigned node, attempts;
    unsigned owners, fallbacks; /* that the answer counts */
    struct reach reach;         /* in a run with regions */
    uint64_t begin_us, end_us;
    uint64_t context_epoch;
    uint64_t begin_epoch; /* the latest one that any node was in */
    unsigned unsynced;    /* machines that may have lost it with their power, by bit */
};

struct types_add {
    unsigned op, item;
    uint64_t amount;            /* of an increment */
    uint64_t epoch, expires_ms; /* of an increment that was applied */
    uint64_t actor;             /* of the share that counts it */
    uint64_t rescue_epoch; /* in which a node that had been given up delivered it; 0: none did */
    bool applied;
};

/* One time that an element or a value was applied. */
struct types_mint {
    struct dot dot;
    unsigned add;
    uint64_t expires_ms;
    struct add_set replaces; /* also through earlier adds */
};

struct types_key {
    struct store_key at;
    unsigned op_count, add_count, mint_count;
    struct types_op *ops;
    struct types_add *adds;
    struct types_mint *mints;
    unsigned pending[TYPES_AMOUNT_BITS]; /* the increment that has each bit, plus 1 */
    unsigned next_bit;
    struct map records;       /* by their hash in the tree: struct types_record */
    struct map dots;          /* the index of each mint, plus 1 */
    struct map parts;         /* the shares and bases that have existed: see counters.c */
    struct buffer tallies;    /* of all stored counters, oldest first */
    struct buffer versions;   /* of all stored counters: struct types_version */
    struct buffer resets;     /* each different struct add_set that a counter had reset */
    struct add_set minted;    /* elements and values that were applied */
    struct add_set removable; /* a remove had the right to take them, or they expired */
    struct add_set replaced;  /* by some mint */
    struct {
        unsigned open;
        uint64_t until_us;
    } blind[TYPES_ITEMS]; /* the removes that take what they find */
    /* When each machine's last move to this key ended, as Unix time; UINT64_MAX: it has not. */
    uint64_t owner_since_ms[DRIVER_NODES];
    bool was_busy; /* some record has had no room for more request ids */
    bool excused;
};

struct types_record {
    size_t size;
    uint8_t bytes[];
};

struct types_checker {
    bool enabled; /* the run has data types */
    struct types_key keys[TYPES_KEYS];
    int64_t behind_ms, ahead_ms;     /* the most by which a node's clock has been wrong */
    uint64_t wiped_us[DRIVER_NODES]; /* when each machine last lost any data, or was an outsider */
    unsigned doubted;                /* machines whose sync has failed, by bit */
    /* what the run was worth */
    unsigned requests, joined, folds, purges, collisions, excused;
    unsigned values, given_up; /* of counters in answers; those with too many resets to judge */
};

/* checker.c */
extern const char types_bucket[];
struct bytes types_key_name(unsigned key);
int types_key_find(const struct store_key *at); /* -1: it is none of them */
struct bytes types_item_name(unsigned item);
int types_item_find(unsigned kind, struct bytes name); /* -1: no client uses it */

void types_checker_start(struct sim_cluster *cluster); /* the cluster has formed */
void types_checker_fini(struct types_checker *checker);
/* Reports the broken promise with the key's requests, unless the key is excused. */
void types_broken(struct sim_cluster *cluster, unsigned key, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void types_checker_stepped(struct sim_cluster *cluster);
void types_checker_note_owner(struct sim_cluster *cluster, const struct driver_part *loop);
/* Whether new owners alone could make up the write's quorum, and cannot know its first attempt. */
bool types_retry_met_move(const struct sim_cluster *cluster, unsigned key,
                          const struct types_op *op);
/* As the driver's hook `lost`. */
void types_checker_lost(struct sim_cluster *cluster, unsigned machine, bool wiped,
                        uint64_t since_us);
/* The machines that may have lost a copy of this write, by bit. */
unsigned types_losers(const struct sim_cluster *cluster, const struct types_op *op);
/* By the clock that was furthest ahead. */
bool types_may_have_expired(const struct sim_cluster *cluster, uint64_t expires_ms);
/* Whether a remove or its expiry may have taken the add. */
bool types_may_be_gone(struct sim_cluster *cluster, unsigned key, unsigned add);

/* records.c. True: this machine has just applied an add. */
bool types_checker_stored(struct sim_cluster *cluster, unsigned machine, unsigned key,
                          struct bytes record);
const struct types_mint *types_mint_of(const struct types_key *key, struct dot dot);
/* The add with this value; TYPES_ADDS: there is none. */
unsigned types_add_of_value(const struct types_key *key, unsigned item, struct bytes value);
/* Notes that a node has stored the add, in place of `replaces` (may be NULL). */
void types_note_applied(struct sim_cluster *cluster, unsigned key, unsigned add,
                        const struct add_set *replaces);

/* counters.c */
struct types_counter {
    unsigned item;
    uint64_t expires_ms;
    struct add_set added, reset;
};

struct types_version {
    struct dot dot;
    struct add_set added;
};

/* Learns and checks the counters of a record. Returns how many increments are new. */
unsigned types_check_counters(struct sim_cluster *cluster, unsigned machine, unsigned key,
                              const struct object *object);
/* A returned node is about to rescue this record. Its own increments move to `epoch`. */
void types_note_rescue(struct sim_cluster *cluster, unsigned key, const struct object *object,
                       struct bytes solo_runs, uint64_t epoch);

/* Joins the versions of each counter, which are known. `ret_counters` gets struct types_counter. */
void types_read_counters(struct sim_cluster *cluster, unsigned key, const struct object *object,
                         struct buffer *ret_counters);
uint64_t types_sum(const struct types_key *key, const struct add_set *increments);

/* answers.c */
bool types_checker_has_room(const struct types_key *key, unsigned adds);
/* Whether the error says that a sum would overflow, and the key's amounts are large enough. */
bool types_may_overflow(const struct types_key *key, const struct rpc_response *response);
/* Checks what a new element or value replaces. */
void types_check_replaces(struct sim_cluster *cluster, unsigned key, const struct types_mint *mint);
/* Returns the request's index. `context` is a token, or empty. */
unsigned types_checker_begin(struct sim_cluster *cluster, unsigned key, const struct types_op *op,
                             struct bytes context);
/* The request's state is final. `result` is NULL unless it has succeeded. */
void types_checker_ended(struct sim_cluster *cluster, unsigned key, unsigned index,
                         const msgpack_object *result);

/* What the answer to a get with `typed` shows. */
struct types_shown {
    uint32_t items;               /* by bit */
    uint64_t values[TYPES_ITEMS]; /* a counter's value, or the add that a field shows */
};
MUST_CHECK bool types_read_shown(const struct types_key *key, const msgpack_object *result,
                                 struct types_shown *ret_shown);

/* end.c. The first judges a quiet cluster and deletes some keys; the second follows the purges. */
bool types_checker_end(struct sim_cluster *cluster);
bool types_checker_erased(struct sim_cluster *cluster);
/* Whether the write was acknowledged by more nodes than may have lost it. */
bool types_is_promised(const struct sim_cluster *cluster, const struct types_op *op);
/* In a quiet cluster: no add that was acknowledged between these times is lost. */
void types_check_arrived(struct sim_cluster *cluster, uint64_t since_us, uint64_t until_us);

/* The first owner's copy. False: all copies are damaged. */
bool types_peek(struct sim_cluster *cluster, unsigned key, struct object *ret_object);
unsigned types_owner(const struct sim_cluster *cluster, unsigned key, unsigned nth);
unsigned types_owners(const struct sim_cluster *cluster, unsigned key); /* by bit */
