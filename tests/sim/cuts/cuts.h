/* SPDX-License-Identifier: Apache-2.0
 *
 * With --cuts, three more clients take backups of the registers side by side, as the tool does
 * (node/CUTS.md). They choose among the former states with the tool's code. This must never happen:
 *
 *  - a backup has registers that no power loss during its `begin` could have left
 *  - it lacks a write that was acknowledged before it began
 *  - it gets a former state of a bucket that it has not chosen
 *  - a quiet cluster fails to give a backup its cut */
#pragma once

#include "proto/wire/cut.h"
#include "proto/wire/formers.h"
#include "tests/sim/checkers/register_checker.h"

enum { CUT_CLIENTS = 3 }; /* the last one begins only when a commit is under way */

/* What a backup has of one register. */
struct saved_register {
    bool has_value;
    uint64_t version;
    struct history_value value;
};

struct sim_backup {
    unsigned keys;              /* by bit: the registers of its buckets */
    uint64_t begun_us, made_us; /* when `begin` was sent, and answered */
    struct saved_register saved[REGISTER_KEYS];
};

struct cut_client {
    enum { TAKES_NONE, TAKES_CUT, TAKES_PASS, TAKES_REST, TAKES_NAMED, TAKES_LEAVE } stage;
    struct sim_backup backup;
    struct bytes bucket; /* empty: all */
    struct buffer cursor, formers;
    struct former_homes homes;
    uint64_t layout, enough;
    unsigned unread, open, named; /* registers, by bit */
    unsigned failures;
    uint64_t rest_us; /* that the nodes have asked for */

    /* The present request. */
    bool waits;
    unsigned reads; /* the register that it reads, or REGISTER_KEYS */
    network_stream stream;
    struct buffer input;
    uint32_t turn; /* planned events with another number are outdated */
};

struct sim_cuts {
    struct prng prng;
    struct cut_client clients[CUT_CLIENTS];
    struct buffer states[REGISTER_KEYS];          /* private to checker.c */
    struct register_record chosen[REGISTER_KEYS]; /* only the stamps */
    uint64_t commit_us; /* when a node last stored a new state with an intent or a decision */
    /* what the run was worth */
    unsigned judged, lost, patched, named, committed;
};

/* clients.c */
void sim_cuts_init(struct sim_cluster *cluster);
void sim_cuts_start(struct sim_cluster *cluster);
void sim_cuts_notice_commit(struct sim_cluster *cluster);
void sim_cuts_event(struct sim_cluster *cluster, const struct heap_event *event);
/* Returns false if the event is for another client. */
bool sim_cuts_network(struct sim_cluster *cluster, const struct network_event *event);
bool sim_cuts_end(struct sim_cluster *cluster); /* in a quiet cluster */
void sim_cuts_fini(struct sim_cuts *cuts);

/* checker.c */
void cut_checker_stored(struct sim_cluster *cluster, unsigned key,
                        const struct register_record *record);
/* A quorum has synced this record, so a client could see it. */
void cut_checker_chosen(struct sim_cluster *cluster, unsigned key,
                        const struct register_record *record);
void cut_checker_judge(struct sim_cluster *cluster, const struct sim_backup *backup);
void cut_checker_fini(struct sim_cuts *cuts);
