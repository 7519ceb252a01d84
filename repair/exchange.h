/* SPDX-License-Identifier: Apache-2.0
 *
 * One owner finds out which records of another owner differ from its own, and fetches them. The
 * other owner only answers, and keeps no state. Each pulls for itself, so the receiver sets the
 * pace and knows when it has everything. node/PROTOCOL.md has the bytes. */
#pragma once

#include "proto/model/register.h"
#include "repair/merkle.h"

enum exchange_question {
    EXCHANGE_ROOT = 1,
    EXCHANGE_RANGES,
    EXCHANGE_RECORDS,
    EXCHANGE_OFFER,  /* offer.h */
    EXCHANGE_PASS_ON /* records for the receiver to merge; it needs no answer */
};

enum {
    EXCHANGE_LIST_MAX = 1024,    /* items in the list of one range */
    EXCHANGE_QUESTIONS_MAX = 32, /* in flight at once */
};

/* What is sent about a range: its records' hashes, or the sums one or two levels below it. */
enum exchange_detail { EXCHANGE_LIST, EXCHANGE_ONE_LEVEL, EXCHANGE_TWO_LEVELS };

/* The size of one message. */
struct exchange_portion {
    unsigned records;
    uint64_t bytes;
};

/* An empty `object` means that the other owner could not read its record at `position`. Otherwise
 * an empty `bucket` means that the key is a register's name. */
struct exchange_record {
    uint64_t position;
    struct bytes bucket, key, object;
};
void exchange_record_append(struct buffer *answer, const struct exchange_record *record);
MUST_CHECK bool exchange_record_next(struct reader *reader, struct exchange_record *ret_record);
MUST_CHECK bool exchange_records_valid(struct bytes records);

/* Returns a Merkle sum as it is sent: whole if `salt` is 0, and otherwise as a 2-byte digest.
 * Digests miss one difference in 65,536, but the next comparison has another salt. */
static inline uint64_t exchange_digest(uint64_t hash, uint32_t salt)
{
    return salt && hash ? merkle_mix(hash ^ salt, UINT64_C(0x9e3779b97f4a7c15)) % UINT16_MAX + 1
                        : hash;
}

/* The cost of Merkle sums over `items` index entries, for ranges whose prefix is `bits` long. The
 * budget counts all work in records. The tree's top levels are free, because the store keeps their
 * sums. */
static inline unsigned exchange_scan_work(unsigned bits, uint64_t items)
{
    return bits <= MERKLE_STORED_BITS ? 0 : (unsigned)(items / 128);
}

/* --- asking (exchange.c) --- */

/* Work that is still to be requested from the other owner: either ranges that differ, or the
 * positions of records to fetch. */
struct exchange_queue {
    struct buffer waiting; /* a stack: the lowest is on top */
    unsigned fit;          /* entries expected to fit into one answer; 0: not known */
};

struct exchange {
    struct merkle_view view;
    uint32_t salt;
    struct exchange_queue ranges, wanted;
    struct exchange_asked {
        struct exchange_queue *from; /* NULL: no question with this number is under way */
        struct buffer taken;         /* the entries that were popped from `from` */
    } asked[EXCHANGE_QUESTIONS_MAX];
    unsigned under_way;
    uint64_t work; /* the cost of the last answer, in records */
    /* If not NULL, far[i] says whether member i is in another region. The loop then compares only
     * the partitions for which it is the first owner in its own region. It sets `skipped` if it
     * passes over a difference in another partition. */
    const bool *far;
    bool skipped;
};

void exchange_fini(struct exchange *exchange);

/* Writes the question that compares the roots of the two trees. If `patient` is true, the other
 * owner may refuse it while that owner is still catching up. */
void exchange_ask_root(const struct merkle_view *view, bool patient, struct buffer *question);
struct exchange_root {
    uint16_t differing;  /* a bit for each child of the root that differs */
    uint64_t bytes_more; /* how many more bytes the other owner has */
};
MUST_CHECK bool exchange_take_root(const struct merkle_view *view, struct bytes answer,
                                   struct exchange_root *ret_root);

/* Begins a comparison, while no question is in flight. The caller then adds the ranges, the last
 * one first. */
void exchange_begin(struct exchange *exchange, uint32_t salt);
void exchange_add(struct exchange *exchange, struct merkle_range range);
bool exchange_has_question(const struct exchange *exchange);
/* Whether the next question is for records, and not for ranges. */
bool exchange_asks_records(const struct exchange *exchange, unsigned records);
/* Writes the next question, and returns its number. Answers may come in any order. */
unsigned exchange_ask(struct exchange *exchange, unsigned records, struct buffer *question);
/* Takes the answer to a question. Returns false if it is malformed or empty, which leaves the
 * comparison incomplete. `bytes_max` is the size wanted for later answers. `ret_records` gets the
 * fetched records, if any, for exchange_record_next. */
MUST_CHECK bool exchange_take(struct exchange *exchange, unsigned number, struct bytes answer,
                              uint64_t bytes_max, struct bytes *ret_records);

/* --- answering (exchange_answer.c) --- */

struct exchange_answer {
    struct buffer bytes;
    struct buffer reads; /* struct merkle_item: records to read and to append to `bytes` */
    struct exchange_portion work;
};
enum exchange_outcome { EXCHANGE_E_MALFORMED = 1, EXCHANGE_E_BUSY };

/* Answers a question. `view.other` is ignored, because the question names the asker. `busy` says
 * that this owner is still catching up. */
MUST_CHECK int exchange_answer(struct merkle_view view, struct bytes question,
                               struct exchange_portion portion, bool busy,
                               struct exchange_answer *ret_answer);
