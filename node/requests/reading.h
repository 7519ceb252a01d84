/* SPDX-License-Identifier: Apache-2.0
 *
 * The stage in which a request reads from a quorum. Every get has it, and some writes begin with
 * it. */
#pragma once

#include "node/requests/private.h"

enum request_next reading_start(struct requests *requests, struct request *request);
enum request_next reading_step(struct requests *requests, struct request *request,
                               struct read_event *event);
/* Continues the read after any event. `answer`: this region's read quorum has just decided. */
enum request_next reading_go_on(struct requests *requests, struct request *request, bool answer);
enum request_next reading_reply(struct requests *requests, struct request *request, unsigned target,
                                const struct message *message);
enum request_next reading_own_copy(struct requests *requests, struct request *request, int outcome,
                                   const struct store_record *record);
uint64_t reading_wake_ms(const struct requests *requests, const struct request *request);
enum request_next reading_wake(struct requests *requests, struct request *request, bool over,
                               bool half);

/* operations/get_version.c: packs the entries that node/waiting needs in the answer to a get. */
void get_pack_version(const struct requests *requests, const struct request *request,
                      struct map_writer *map);
