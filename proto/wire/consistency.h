/* SPDX-License-Identifier: Apache-2.0
 *
 * The consistency levels: the values of the option `consistency`, and their names. A client only
 * passes a level on, and node/env/quorums.h says which quorums it stands for.
 *
 * A level covers the read and the write of a call. So a client that reads a context before an
 * overwrite, a delete or a remove sends the level with both requests. Unless the level is `any`,
 * the call must fail if that read does. */
#pragma once

#include "proto/base/bytes.h"

/* Members compare a digest of their buckets' settings, which has these numbers. Append new ones. */
enum consistency {
    CONSISTENCY_NONE = 0, /* The request goes by `r`, `w`, `pr` and `pw`. */
    CONSISTENCY_ANY,
    CONSISTENCY_ONE,
    CONSISTENCY_TWO,
    CONSISTENCY_THREE,
    CONSISTENCY_QUORUM,
    CONSISTENCY_ALL,
    CONSISTENCY_LOCAL_ONE,
    CONSISTENCY_LOCAL_QUORUM,
    CONSISTENCY_EACH_QUORUM,
    /* It stands for the defaults of `r`, `w`, `pr` and `pw`, and is replaced by them early: in a
     * request by rpc_options_spell_out_sloppy, and in the settings by CONSISTENCY_NONE. */
    CONSISTENCY_SLOPPY_QUORUM,
    CONSISTENCY_END
};

/* For messages and help texts. */
#define CONSISTENCY_NAMES                                                                          \
    "any, one, two, three, quorum, all, local_one, local_quorum, each_quorum or sloppy_quorum"

/* Returns the name in lower case. For CONSISTENCY_NONE that is "none", which cannot be parsed. */
const char *consistency_name(enum consistency level);

/* Accepts a name in any letter case. Returns false if the text names no level. */
MUST_CHECK bool consistency_parse(struct bytes text, enum consistency *ret_level);

/* Whether `text` is this lower-case word of a level or a quorum, written in any letter case. */
bool consistency_word_is(struct bytes text, const char *word);
