/* SPDX-License-Identifier: Apache-2.0
 *
 * Watches the epochs that the simulated nodes enter. It checks that they agree, and tells the
 * driver, the clients and the checker who the members and owners are. */
#pragma once

#include "ring/epoch.h"
#include "tests/sim/driver/driver.h"

struct sim_cluster;

struct membership {
    struct epoch *epoch; /* the latest that a member has entered; NULL: not formed yet */
    uint64_t entered_us; /* when the first one did */
    struct {
        uint64_t number, digest, wanted;
        bool is_new;      /* that epoch has added it */
    } seen[DRIVER_NODES]; /* of each control; all 0: not known */
    unsigned listed;      /* the machines that `epoch` has as members, by bit */
    unsigned ever_listed;
    unsigned given_up;  /* machines that some member has wanted removed as lost */
    unsigned awaited;   /* of these: the members themselves decided that, so they may return */
    unsigned cancelled; /* of these: they were awaited, until an operator cancelled the removal */
    unsigned changes;   /* completed: a move has ended, or a member was replaced */
};

void membership_begin(struct sim_cluster *cluster);                    /* the cluster has formed */
void membership_forget(struct sim_cluster *cluster, unsigned machine); /* its disk was changed */
void membership_give_up(struct sim_cluster *cluster, unsigned machine);
void membership_publish(struct sim_cluster *cluster); /* after a machine was retired */
/* Of a position on the ring: the machine that is its nth owner, and all its owners by bit. */
unsigned membership_owner(const struct sim_cluster *cluster, const struct layout *layout,
                          uint64_t position, unsigned nth);
unsigned membership_owners(const struct sim_cluster *cluster, const struct layout *layout,
                           uint64_t position);
/* What is left of a change; NULL: nothing. All members must be serving. */
const char *membership_unfinished(const struct sim_cluster *cluster);

/* See struct driver_hooks. */
void membership_on_step(void *context, const struct machine *machine);
void membership_on_erasing(void *context, const struct driver_part *part,
                           const struct merkle_item *items, unsigned count);
