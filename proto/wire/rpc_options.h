/* SPDX-License-Identifier: Apache-2.0
 *
 * Decodes, encodes and copies the options of requests, as rpc_option_table.h describes them. */
#pragma once

#include "proto/msgpack/read.h"
#include "proto/wire/rpc.h"

/* A name from the network, cut and made printable. */
struct rpc_quoted {
    char text[40];
};
struct rpc_quoted rpc_quote(struct bytes name);

/* Fills the refusal; returns RPC_E_REFUSED. */
int rpc_refuse(struct rpc_refusal *refusal, enum rpc_error error, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

bool rpc_reserved(struct bytes name);
/* `what` names the value in the refusal. */
MUST_CHECK int rpc_decode_integer(const char *what, const struct packed *value, int64_t *ret_number,
                                  struct rpc_refusal *ret_refusal);

/* Takes a map (nil: an empty one) and adds the options in it to the defaults in `options`. 0 or
 * enum rpc_outcome. */
MUST_CHECK int rpc_options_decode(struct reader *reader, enum rpc_method method,
                                  struct rpc_options *options, struct rpc_refusal *ret_refusal);
/* If the request names the level `sloppy_quorum`, replaces it by those of its quorums that the
 * method takes and the request does not name: a majority for `r` and `w`, and 1 for `pr` and `pw`.
 * A node of 0.15 understands those too. rpc_options_decode does this by itself. */
void rpc_options_spell_out_sloppy(struct rpc_options *options, enum rpc_method method);
/* Whether this is a write that needs no read, and so takes neither `r` nor `pr`. */
bool rpc_options_skip_read(const struct rpc_options *options, enum rpc_method method);
/* Packs the names and values of the options in `which`, without the head of a map. */
void rpc_options_encode(const struct rpc_options *options, uint64_t which, struct buffer *buffer);
/* Copies the values of the options in `which`, and leaves `set` as it is. */
void rpc_options_copy(struct rpc_options *options, const struct rpc_options *from, uint64_t which);

/* NULL: there is no such option. */
const struct rpc_option_row *rpc_option_find(struct bytes name);
/* The bits of the options that a bucket may give a default. */
uint64_t rpc_options_per_bucket(void);

/* The value of an option of any type but OPTION_BYTES and OPTION_ID. */
int64_t rpc_option_number(const struct rpc_option_row *option, const struct rpc_options *options);
void rpc_option_set_number(const struct rpc_option_row *option, struct rpc_options *options,
                           int64_t number);

/* Whether the option may wait for other regions. */
static inline bool rpc_option_spans_regions(const struct rpc_option_row *option)
{
    return option->bit & (RPC_OPTION_R | RPC_OPTION_W);
}

/* As rpc_quorum_parse, for the words that this option takes. */
MUST_CHECK bool rpc_option_parse_word(const struct rpc_option_row *option, struct bytes word,
                                      int32_t *ret_value);
