/* SPDX-License-Identifier: Apache-2.0
 *
 * The methods that change members: their parameters and their answer. PROTOCOL.md, "Changing
 * members". */
#pragma once

#include "proto/wire/rpc.h"
#include "ring/plan/plan.h"

/* 0, or RPC_E_REFUSED. */
MUST_CHECK int command_decode(const struct rpc_request *request, struct plan_command *ret_command,
                              struct rpc_refusal *ret_refusal);

/* What this node stores. All partitions are about the same size. */
struct command_sample {
    unsigned partitions;
    uint64_t bytes;
    uint64_t copy_ms; /* that copying them would take at the present load */
};

void command_pack_plan(const struct plan *plan, const struct command_sample *sample, uint64_t epoch,
                       struct buffer *buffer);
