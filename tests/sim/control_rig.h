/* SPDX-License-Identifier: Apache-2.0
 *
 * The controls of nodes, without their loops, for unit tests of who joins whom. Each machine has a
 * fixed address; the test says which identity, cluster file and seeds a process has there. A
 * datagram takes one millisecond. Sets of machines are bit masks. */
#pragma once

#include "node/control/control.h"

enum { CONTROL_RIG_MACHINES = 64 };

struct control_rig_machine {
    struct control *control; /* NULL: not running */
    unsigned member;         /* whose identity it has; at first the machine's number */
    struct buffer file;      /* `cluster` */
    uint64_t deaf_to;        /* machines whose datagrams are lost */
    /* What the control has told its loop in this run: */
    bool serving, ever_served, stays_out;
    uint64_t met;   /* machines whose records it got: a loop would dial them */
    uint64_t alive; /* machines that it believes alive */
};

struct control_rig {
    unsigned members;
    bool translates; /* datagrams leave from another port than the advertised one */
    uint64_t now_ms;
    struct control_rig_machine machines[CONTROL_RIG_MACHINES];
    struct effects sent; /* datagrams under way; `to` is the sender */
};

/* Forms a cluster of the first `members` machines, and lets it run for some seconds. */
void control_rig_form(struct control_rig *rig, unsigned members);
void control_rig_fini(struct control_rig *rig);

/* Copies the data directory of one machine to another. */
void control_rig_copy(struct control_rig *rig, unsigned from, unsigned to);
void control_rig_start(struct control_rig *rig, unsigned index, uint64_t seeds);
void control_rig_stop(struct control_rig *rig, unsigned index); /* in good order */
void control_rig_kill(struct control_rig *rig, unsigned index);
void control_rig_run(struct control_rig *rig, uint64_t ms);

/* Whether all of these machines serve, and believe each other and nobody else alive. */
bool control_rig_united(const struct control_rig *rig, uint64_t machines);
