/* SPDX-License-Identifier: Apache-2.0
 *
 * shoal-demo: what `deploy/cluster demo` runs against its six nodes. Loads a file, reads it back,
 * kills two nodes under load at the default level and at `sloppy_quorum`, starts them again, and
 * checks that everything that was acknowledged is there, and that registers gave exact results.
 * Then it wipes a node, and checks each replica alone; each also changes a cart, which the nodes
 * merge. Last, it drops a bucket and restores it from a backup. Not installed. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/prng.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_types.h"
#include "proto/tool/cli/request_stats.h"

#define DEMO_BUCKET "unicode" /* the bucket into which the records are loaded */

enum {
    DEMO_NODES = 6,
    DEMO_ZONES = 3, /* node i, counted from 0, is in zone i modulo this */
    DEMO_WIPED = 3,
    DEMO_KEYS = 2000,   /* keys that the writers overwrite again and again */
    DEMO_CLAIMS = 1500, /* how many writes to registers the storm makes */
    DEMO_TIMEOUT_MS = 5000,
    DEMO_SLOW_US = 500 * 1000,
    DEMO_VIOLATIONS_SHOWN = 5,
    DEMO_TEXT_SIZE = 512,
};

/* The storm sends half of its requests at each of these levels. */
enum demo_level { DEMO_DEFAULT, DEMO_SLOPPY, DEMO_LEVELS };

/* A record is one line of the file that the demo loads. */
struct demo_record {
    struct bytes key, value;
};

/* A key that the storm overwrites. Its writes are numbered consecutively. */
struct demo_key {
    uint32_t attempted, acked;
    bool busy; /* a write is under way */
    /* The context of the last acknowledged write. If it is empty, the next put overwrites. */
    struct buffer context;
};

/* A write to a register. */
struct demo_claim {
    bool applied;
    /* When the write first failed, and when it is tried again. Each is 0 if it does not apply. */
    uint64_t failed_us, again_us;
    uint8_t retry_of[SHOAL_REQUEST_ID_SIZE];
};

/* The kinds of failure that the demo checks for. */
enum demo_rule {
    DEMO_LATE,      /* An answer came more than a second after the timeout. */
    DEMO_WRONG_GET, /* A get of a loaded record neither returned it nor missed its quorum. */
    /* A put was not synced by the nodes that its level needs, and did not fail with its counts
     * either. */
    DEMO_WRONG_PUT,
    DEMO_CHOICE,   /* the two levels did not differ as they should, or no hint was delivered */
    DEMO_LOST,     /* an acknowledged write is not there */
    DEMO_REGISTER, /* A name does not have exactly one winner, or a count is wrong. */
    DEMO_STUCK,    /* something did not come to an end in time */
    DEMO_REPLICA,  /* one replica lacks a write, or differs from another */
    DEMO_CART,     /* a change of the cart has failed, or the merge is wrong */
    DEMO_RULES,
};

struct demo {
    const char *script;         /* the path of deploy/cluster */
    const char *tool, *backups; /* the path of `shoal`, and the directory for its backups */
    unsigned port;              /* node N answers clients at port + N */
    struct shoal *all;          /* a handle that asks the six nodes in turn */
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
    uint64_t breaches; /* the sum of `broken` */

    struct request_stats load, read, verify_all, verify_quorum, verify_alone, verify_restored;
    struct request_stats gets[DEMO_LEVELS], puts[DEMO_LEVELS]; /* of the storm */
    /* How long the wiped node took to refill after its start, and how many keys it then had. */
    uint64_t refilled_us, refilled_keys;
    /* When the two nodes were killed, and when the last sloppy request failed or was slow before
     * their restart. */
    uint64_t killed_us, slow_us;
    uint64_t down_us;    /* how long the two killed nodes were down */
    uint64_t pending;    /* how many hints the nodes held when the verifying began */
    uint64_t drained_us; /* The time from the end of the storm until all hints were delivered. */
    uint64_t hints_delivered, read_repairs, records_fetched; /* sums over the nodes' runs */
};

/* Counts a breach of a rule, and prints the first few at once. */
void demo_broken(struct demo *demo, enum demo_rule rule, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Checks that the reply came in time. */
void demo_check_reply(struct demo *demo, const struct shoal_reply *reply);

/* records.c. Each function makes one pass over the records. The last two also check the keys that
 * the storm has overwritten. */
bool demo_load(struct demo *demo);
bool demo_read(struct demo *demo); /* reads at quorum, from each node in turn */
bool demo_verify(struct demo *demo, int32_t r, struct request_stats *stats);
/* Reads from one zone at r=1, and returns a digest of all values. */
bool demo_verify_zone(struct demo *demo, unsigned zone, uint64_t *ret_digest);

/* claims.c: the storm's writes to registers. */
/* Sends the writes that are due and takes their replies, without waiting. */
bool demo_claim_some(struct demo *demo, uint64_t elapsed_us);
bool demo_verify_claims(struct demo *demo);

/* cart.c. The cart is filled first, then changed in each zone while that runs alone, and verified
 * at the end. */
bool demo_fill_cart(struct demo *demo);
bool demo_change_cart(struct demo *demo, unsigned zone);
bool demo_verify_cart(struct demo *demo);

/* restoring.c */
bool demo_restore(struct demo *demo);

/* replicas.c */
/* Runs a program and waits for it without a time limit, so the program must have its own. Returns
 * false if it fails. */
bool demo_run(struct demo *demo, const char *const *arguments);
bool demo_wipe(struct demo *demo);
bool demo_verify_replicas(struct demo *demo);

/* storm.c: writers and readers go on while two nodes are killed and started again. */
bool demo_storm(struct demo *demo);
/* Writes the name of the storm's key with this index. */
void demo_key_text(unsigned index, char text[static 16]);

/* demo/status.c */
/* Each of these waits for at most a minute. `*ret_pending` gets the number of hints that the nodes
 * then hold. */
bool demo_wait_serving(struct demo *demo, uint64_t *ret_pending);
bool demo_wait_drained(struct demo *demo); /* also checks that hints have been delivered */
/* Waits until the zone's two nodes reach each other. */
bool demo_wait_zone(struct demo *demo, unsigned zone);
bool demo_watch_refill(struct demo *demo, uint64_t begun_us);
/* Adds the node's repairs to the demo's sums. A node forgets them when it is killed, so call this
 * before each kill. The storm does not, because its two nodes have had no failure to repair yet. */
void demo_count_repairs(struct demo *demo, unsigned node);
void demo_print_ring(struct demo *demo);
