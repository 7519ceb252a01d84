/* SPDX-License-Identifier: Apache-2.0
 *
 * The simulated operator changes the members through the client port of any member. In a random
 * run it does not wait for a change to end, and relies on the nodes to refuse what is unsafe. It
 * forces only the loss of a member, and only one at a time. */
#pragma once

#include "tests/sim/world/workload.h"

enum { OPERATOR_ENDPOINT = DRIVER_ENDPOINTS + WORKLOAD_CLIENTS };

struct sim_cluster;

struct command {
    enum rpc_method method;
    unsigned count, machines[DRIVER_NODES];
    unsigned number; /* the weight, the zone, or a region's copies */
    unsigned site;   /* of a region. With machines it is added, and without copies removed */
    bool lost;       /* with `lost` and `force` */
    bool unforced;   /* but without `force` */
};

struct operator_state {
    unsigned left;    /* random commands */
    uint64_t next_us; /* of the next one */
    uint64_t sent_us;
    struct command loss;              /* the latest; it is repeated until the member is removed */
    unsigned open, accepted, refused; /* commands */
};

void operator_send(struct sim_cluster *cluster, unsigned node, const struct command *command);
void operator_send_to_any(struct sim_cluster *cluster, const struct command *command);
bool operator_may_add(const struct sim_cluster *cluster);
unsigned operator_start_new(struct sim_cluster *cluster, unsigned site, bool joins); /* a machine */

void operator_start(struct sim_cluster *cluster); /* random commands, as the faults allow */
void operator_stop(struct sim_cluster *cluster);
void operator_notice(struct sim_cluster *cluster); /* a stage has begun: a good time for trouble */
/* Repeats commands that were lost, adds waiting nodes, and switches removed ones off. */
void operator_tidy(struct sim_cluster *cluster);

bool operator_waits(const struct sim_cluster *cluster); /* a command may be on its way */

void operator_event(struct sim_cluster *cluster);
void operator_send_request(struct sim_cluster *cluster, unsigned node,
                           const struct rpc_request *request);
void operator_network(struct sim_cluster *cluster, const struct network_event *event);
