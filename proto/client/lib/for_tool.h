/* SPDX-License-Identifier: Apache-2.0
 *
 * Settings of a handle that only the tool uses. The shared library does not export them. */
#pragma once

#include "proto/client/shoal.h"

/* Lets requests with this timeout outlast a stall of their only node (stalls.h). */
void handle_outlast_stalls(struct shoal *shoal, uint32_t timeout_ms);
/* Makes errors speak only of the handle's one node, because the program knows others. */
void handle_speak_of_one_node(struct shoal *shoal);
/* Makes the handle take any ttl, and "" as a cluster's id that is not known yet. The tool and the
 * gateway check what their users type, and an import or a Redis command may have any expiry. */
void handle_trust_arguments(struct shoal *shoal);
