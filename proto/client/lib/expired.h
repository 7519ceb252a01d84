/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells a node how many requests have expired before they could be sent. No node has seen those, so
 * the cluster would otherwise call itself healthy (client-protocol.md, "Reporting expired calls").
 */
#pragma once

#include "proto/client/lib/dispatch.h"

constexpr uint32_t EXPIRED_MSGID = DISPATCH_OWN_MSGID | 3U << 8 | RPC_PING;

/* Counts a request that has waited for the whole of `timeout_ms`. */
void expired_note(struct client *client, uint64_t timeout_ms, uint64_t now_us);
/* Sends the report if it is due, and otherwise asks to be woken for it. */
void expired_report(struct client_turn *turn);
