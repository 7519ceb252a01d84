/* SPDX-License-Identifier: Apache-2.0
 *
 * shoal-demo: what `deploy/cluster demo` runs against its six nodes. Loads a file, reads it back,
 * kills two nodes under load, starts them again, and checks that everything that was acknowledged
 * is there, and that registers gave exact results. Then it wipes a node, and checks each replica
 * alone; each also changes a cart, which the nodes merge. Last, it drops a bucket and restores it
 * from a backup. Not installed. */
#pragma once

#include "deploy/tool/cli/request_stats.h"
#include "proto/base/bytes.h"
#include "proto/base/prng.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_types.h"

#define DEMO_BUCKET "unicode" /* of the records */

enum {
    DEMO_NODES = 6,
    DEMO_ZONES = 3, /* node i, counted from 0, is in zone i modulo this */
    DEMO_WIPED = 3,
    DEMO_KEYS = 2000,   /* keys that the writers overwrite again and again */
    DEMO_CLAIMS = 1500, /* writes to registers during the storm */
    DEMO_TIMEOUT_MS = 5000,
    DEMO_SLOW_US = 500 * 1000,
    DEMO_VIOLATIONS_SHOWN = 5,
    DEMO_TEXT_SIZE = 512,
};

/* A line of the file. */
struct demo_record {
    struct bytes key, value;
};

/* A key of the writers: each write has the next number. */
struct demo_key {
    uint32_t attempted, acked;
    bool busy;             /* a write is under way */
    struct buffer context; /* of the last acknowledged write; empty: overwrite */
};

/* A write to a register. */
struct demo_claim {
    bool applied;
    uint64_t failed_us, again_us; /* its first failure, and its next attempt; 0: none */
    uint8_t retry_of[SHOAL_REQUEST_ID_SIZE];
};

/* What may not happen. */
enum demo_rule {
    DEMO_LATE,      /* an answer later than the timeout and a second */
    DEMO_WRONG_GET, /* a get of a loaded record: neither the record nor `incomplete` */
    DEMO_WRONG_PUT, /* a put: neither acknowledged by two nor failed with its counts */
    DEMO_LOST,      /* an acknowledged write is not there */
    DEMO_REGISTER,  /* a name without exactly one winner, or a wrong count */
    DEMO_STUCK,     /* something did not come to an end in time */
    DEMO_REPLICA,   /* one replica lacks a write, or differs from another */
    DEMO_CART,      /* a change of the cart has failed, or the merge is wrong */
    DEMO_RULES,
};

struct demo {
    const char *script;         /* deploy/cluster */
    const char *tool, *backups; /* the program shoal, and a directory for it */
    unsigned port;              /* node N answers clients at port + N */
    struct shoal *all;          /* the six nodes in turn */
    struct shoal *routed;
    struct shoal *one[DEMO_NODES];
    char addresses[DEMO_NODES][32];

    struct buffer file;
    unsigned record_count;
    struct demo_record *records;
    struct demo_key keys[DEMO_KEYS];
    struct demo_claim claims[DEMO_CLAIMS];
    unsigned claims_sent, claims_settled, claims_delayed;
    struct prng prng;

    uint64_t broken[DEMO_RULES];
    uint64_t breaches; /* their sum */

    struct request_stats load, read, gets, puts, verify_all, verify_quorum, verify_alone,
        verify_restored;
    uint64_t refilled_us, refilled_keys; /* of the wiped node, from its start */
    uint64_t killed_us, slow_us;         /* the kill; the last slow or failed request after it */
    uint64_t down_us;                    /* how long the two killed nodes were down */
    uint64_t pending;                    /* copies kept for others when the verifying began */
    uint64_t drained_us;                 /* from the end of the storm until there were none */
};

/* Counts a breach of a rule, and prints the first few at once. */
void demo_broken(struct demo *demo, enum demo_rule rule, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Checks that the reply came in time. */
void demo_check_reply(struct demo *demo, const struct shoal_reply *reply);

/* records.c. Each makes one pass over the records. The last two also check the writers' keys. */
bool demo_load(struct demo *demo);
bool demo_read(struct demo *demo); /* at quorum, from each node in turn */
bool demo_verify(struct demo *demo, int32_t r, struct request_stats *stats); /* records and keys */
bool demo_verify_zone(struct demo *demo, unsigned zone, uint64_t *ret_digest); /* at r=1 */

/* claims.c: the storm's writes to registers. */
bool demo_claim_some(struct demo *demo, uint64_t elapsed_us); /* does not wait */
bool demo_verify_claims(struct demo *demo);

/* cart.c: before the zones run alone, in each of them, and afterwards. */
bool demo_fill_cart(struct demo *demo);
bool demo_change_cart(struct demo *demo, unsigned zone);
bool demo_verify_cart(struct demo *demo);

/* restoring.c */
bool demo_restore(struct demo *demo);

/* replicas.c. The first runs a program, which bounds its own waits. False: that has failed. */
bool demo_run(struct demo *demo, const char *const *arguments);
bool demo_wipe(struct demo *demo);
bool demo_verify_replicas(struct demo *demo);

/* storm.c: writers and readers go on while two nodes are killed and started again. */
bool demo_storm(struct demo *demo);
/* The key of the writers, as text. */
void demo_key_text(unsigned index, char text[static 16]);

/* demo/status.c */
/* Each waits a minute at most. `*ret_pending` gets the number of hints that the nodes then hold. */
bool demo_wait_serving(struct demo *demo, uint64_t *ret_pending);
bool demo_wait_drained(struct demo *demo);
bool demo_wait_zone(struct demo *demo, unsigned zone); /* until its nodes reach each other */
bool demo_watch_refill(struct demo *demo, uint64_t begun_us);
void demo_print_ring(struct demo *demo);
