/* SPDX-License-Identifier: Apache-2.0
 *
 * What must never happen to a register (promise 18 of checker.h):
 *
 *  - its history is not linearizable, a version falls, or a value expires at a wrong time
 *  - one request id takes effect twice, or takes effect although its client was told otherwise
 *  - a retry loses its outcome within the limits of time and receipts
 *  - a failed write takes effect after a later request has missed it
 *  - an import gives out a version that the exporting cluster has given out, too
 *  - one stamp names two states, or an owner empties a state that has not expired
 *  - a client is shown a version that no majority has synced
 *  - some quorum could show a state that was replaced
 *  - an export leaves it unsettled without a cause, or then shows what no owner has
 *  - after the faults it is not usable, its copies differ, it keeps the bytes of an expired value,
 *    or it stays although it is deleted
 *  - without other faults, a request fails although its region reaches most regions
 *
 * Some faults exceed what registers tolerate: a second loss of data before the first is repaired,
 * the loss of the only copy, damage that leaves no trace, or a time that is set
 * back after a purge. From then on the affected key is *excused*, and only its stamps are
 * checked. The excuse ends when the cluster is quiet again. */
#pragma once

#include "proto/base/map.h"
#include "proto/model/register_state.h"
#include "tests/sim/checkers/register_history.h"
#include "tests/sim/driver/driver.h"

enum { REGISTER_KEYS = 3, REGISTERS_PROMISE = 18 };

struct sim_cluster;

/* Each register has the name of this plain key. */
extern unsigned register_names[REGISTER_KEYS];
/* Call it before a run. With `share_a_bucket`, the first two are in one bucket. */
void register_names_choose(bool share_a_bucket);

/* What one machine has of one register. A *rank* orders states: twice the version, and one more
 * if the value is gone. */
struct register_copy {
    uint32_t life; /* of the process that all this is about */
    const struct driver_part *part;
    struct store_key at;
    uint64_t hash; /* in its index; 0: it has no record */
    struct buffer bytes;
    struct register_record record;
    struct register_view view;
    bool readable, votes, synced;
    uint64_t epoch;         /* the digest, and whether it is settled */
    unsigned asked, other;  /* the owners in that epoch, by bit: for reads, in the other layout */
    struct buffer unsynced; /* the write's number and the rank of each such record */
    uint64_t synced_rank;   /* the highest that any process of the machine has synced */
};

struct register_key {
    uint8_t name[REGISTER_NAME_SIZE_MAX];
    struct store_key at;
    struct history history;
    struct map writes;  /* by a hash of the request id: the index in the history, plus 1 */
    struct map stamps;  /* by a hash of the stamp: a hash of the state */
    struct map emptied; /* by a hash of the stamp and of its emptied state: the expiry */
    struct register_copy copies[DRIVER_NODES];
    uint64_t chosen;     /* a hash of the stamp of the last state that a get could show */
    uint64_t shown_rank; /* the highest that a client saw, or could have seen */
    uint64_t purged_version;
    uint64_t purged_ms;        /* the latest request id or expiry in a purged record */
    uint64_t purged_expiry_ms; /* the latest expiry alone */
    bool was_set_back;         /* an owner's time has been too early for the last purge */
    bool tried_old_id;         /* a write with an id up to `purged_ms` was tried after that purge */
    unsigned losers;           /* owners whose loss of data is not repaired yet, by bit */
    uint64_t excused_us;       /* 0: it is not excused */
};

struct register_checker {
    bool enabled; /* the run has registers */
    struct register_key keys[REGISTER_KEYS];
    int64_t behind_ms, ahead_ms; /* the most by which a node's clock has been wrong */
    int64_t ids_ahead_ms;        /* the same for request ids */
    /* what the run was worth */
    unsigned requests, unknown, states, purges, excused;
    unsigned compared;       /* cohorts that a comparison has answered */
    unsigned excused_before; /* requests of histories that have ended */
};

struct register_answer {
    enum history_outcome outcome;
    enum rpc_error error;
    struct bytes message;
    uint64_t version, expires_ms, after_ms;
    struct history_value value;
};

void register_checker_start(struct sim_cluster *cluster); /* the cluster has formed */
void register_checker_fini(struct register_checker *checker);
/* Reports the broken promise, with the key's latest requests. */
void register_broken(struct sim_cluster *cluster, unsigned key, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* In the latest epoch: the nth owner that reads ask, and all of them by bit. */
unsigned register_owner(const struct sim_cluster *cluster, unsigned key, unsigned nth);
unsigned register_owners(const struct sim_cluster *cluster, unsigned key);
/* Whether a majority of the owners among these machines has the latest state that was chosen. */
bool register_has_reached(const struct sim_cluster *cluster, unsigned key, unsigned machines);

/* From the clients (register_answers.c). The first returns the request's index. */
unsigned register_checker_begin(struct sim_cluster *cluster, unsigned key,
                                const struct history_op *op);
void register_checker_answered(struct sim_cluster *cluster, unsigned key, unsigned index,
                               const struct register_answer *answer);
/* Checks that the request may fail in this way. register_checker_answered does so by itself. */
void register_checker_failed(struct sim_cluster *cluster, unsigned key, unsigned index,
                             const struct register_answer *answer);
/* A get could show this state now. It becomes part of the history. */
void register_checker_chosen(struct sim_cluster *cluster, unsigned key,
                             const struct register_view *view);
/* A proposer has tried the write with this id. `changed`: it has taken effect there. */
void register_checker_applied(struct sim_cluster *cluster, const struct request_id *id,
                              bool changed);
/* Ends the key's excuse. Its history begins anew with this put, which has just succeeded. */
void register_checker_resume(struct sim_cluster *cluster, unsigned key, struct history_op put);
struct history_limits register_checker_limits(const struct sim_cluster *cluster, unsigned key);
bool register_checker_histories(struct sim_cluster *cluster); /* false: one is not linearizable */

/* From the driver (register_copies.c). */
void register_checker_stored(struct sim_cluster *cluster, unsigned machine,
                             const struct store_record *stored, uint64_t write);
void register_checker_stepped(struct sim_cluster *cluster, const struct driver_part *part);
void register_checker_purged(struct sim_cluster *cluster, unsigned machine,
                             const struct store_record *stored);
/* The machine has lost its power, or, if `wiped`, any of its data. */
void register_checker_lost(struct sim_cluster *cluster, unsigned machine, bool wiped);
void register_checker_shown(struct sim_cluster *cluster, unsigned key, uint64_t rank);

/* For registers that an export has left unsettled (register_settling.c). */
void register_settling_init(struct sim_cluster *cluster);
void register_settling_begin(void); /* a listing begins */
void register_settling_note_copy(unsigned key, unsigned machine, const struct register_view *view);
/* `shown` is NULL if the listing has left the register out. `warned`: it has said that it may lack
 * registers. */
void register_settling_check(unsigned key, const struct register_answer *shown, bool warned);

/* Uses each register of a quiet cluster, and waits until the dead ones are gone (register_end.c).
 */
bool register_checker_end(struct sim_cluster *cluster);
