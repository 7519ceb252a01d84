/* SPDX-License-Identifier: Apache-2.0
 *
 * The methods that change members. Any member takes them, with up to 120 names each.
 *
 *     add      [[name, ...]]            nodes with an empty data directory become members
 *     remove   [[name, ...]]            they hand over their data and leave
 *     replace  [[old name, new name]]   gives the old one up; the new one takes its place
 *     weight   [{name: 0 to 1000}]
 *     zone     [{name: zone}]
 *     cancel   []                       asks for the owners that reads ask now
 *     hold     [milliseconds]           keeps the next epoch from ending, and refuses changes
 *     region   [{action, name, copies, nodes}]
 *
 * The actions of `region` are "add" (with the array `nodes`, and `copies` unless it is n_max),
 * "copies" (with `copies`) and "remove". With the option `lost`, "remove" gives the region up.
 *
 * Both names of `replace` may be equal. After `cancel`, nodes that were being added leave, and are
 * given up if they are away within 30 s. It takes a removal back until all members that stay have
 * wanted that. A hold lasts at most seven days, and 0 ends it.
 *
 * The option `plan` only shows the plan. With `lost`, `remove` gives the members up at once. An
 * impossible or unsafe request is `refused`, and `force`, which is logged, accepts its risk. That
 * is needed to give up a running member or a region, and to leave fewer nodes than copies. It is
 * also needed to give up any member, unless most members stay and answer, and most owners of each
 * of its partitions stay, answer and have kept their data.
 *
 * The node answers when it has synced the change, which is complete when `changing` is false in its
 * status. A request during copying joins that change; one during switching is queued.
 *
 * The answer is a **plan** of all that remains to be done, with earlier changes:
 *
 * - `epoch`: the present one.
 * - `changes`: how many this request adds; 0 if everything is as asked already.
 * - `partitions`: how many get a new owner.
 * - `copies`, `copies_min`: copies of partitions to fetch, and the minimum if zones did not matter.
 * - `bytes`, `seconds`: estimates from this node's store and load; nil if it owns nothing.
 * - `balance_percent`: the partitions of the fullest member; 100 is its share by weight.
 * - `zones_shared`: some partition will have two owners in one zone.
 * - `own_zones_shared`: some nodes were started with other zones than they have in the cluster, and
 *   by those zones, some partition will have two owners in one.
 * - `risk`: what `force` accepts; empty if the plan is safe.
 * - `warning`: a consequence that loses no data, or empty.
 * - `members`: each has `id`, `name`, `region`, `zone`, `weight`, its partitions `before` and
 * `after`, how many it `fetches`, `awaited` (it is away, and the change waits for it), `replaces`
 * (a name, or empty), `need_bytes` and `room_bytes` (what it must and can fetch; nil if it is away
 * or reports no capacity), and `full` (others take its new partitions). */
#pragma once

#include "proto/wire/rpc.h"
#include "ring/plan/plan.h"

/* Decodes a request for one of these methods. Returns 0, or RPC_E_REFUSED with the reason in
 * `ret_refusal`. */
MUST_CHECK int command_decode(const struct rpc_request *request, struct plan_command *ret_command,
                              struct rpc_refusal *ret_refusal);

/* What this node stores. A plan's estimates are scaled from it, because all partitions have about
 * the same size. */
struct command_sample {
    unsigned partitions;
    uint64_t bytes;
    uint64_t copy_ms; /* how long copying these bytes would take at the present load */
};

void command_pack_plan(const struct plan *plan, const struct command_sample *sample, uint64_t epoch,
                       struct buffer *buffer);
