/* SPDX-License-Identifier: Apache-2.0
 *
 * Ends a request with an error that the library has found itself, and words that error. */
#pragma once

#include "proto/client/lib/dispatch.h"

__attribute__((format(printf, 5, 6))) void failure_report(struct client_turn *turn,
                                                          struct pending *pending, int index,
                                                          const char *code, const char *format,
                                                          ...);

void failure_report_hopeless(struct client_turn *turn);

/* Fails a request that was never sent. The message says that the links were busy, or which node
 * failed last. */
void failure_report_unsent(struct client_turn *turn, struct pending *pending, unsigned timeout_ms);

/* Fails a request that has timed out between attempts. If a connection has failed, the message says
 * so. */
void failure_report_repeated(struct client_turn *turn, struct pending *pending,
                             unsigned timeout_ms);
