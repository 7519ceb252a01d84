/* SPDX-License-Identifier: Apache-2.0
 *
 * Translates between the numbers of shoal.h, which programs are compiled with and which therefore
 * never change, and those of proto/wire, which may. */
#pragma once

#include "proto/client/shoal.h"
#include "proto/wire/rpc.h"

/* Says which calls accept a method. */
enum method_form {
    FORM_PLAIN = 1 << 0,            /* shoal_submit */
    FORM_BATCHED = 1 << 1,          /* shoal_batch_submit */
    FORM_REGISTER = 1 << 2,         /* the calls that take a struct shoal_register_request */
    FORM_OWN = 1 << 3,              /* a call for this method alone, such as shoal_scan_submit */
    FORM_REGISTER_BATCHED = 1 << 4, /* shoal_register_batch_submit */
};

/* Whether the calls of this form accept the method. `method` comes from the program, and may be any
 * number. */
bool method_has_form(enum shoal_method method, enum method_form form);
enum rpc_method method_to_wire(enum shoal_method method);
enum shoal_method method_from_wire(enum rpc_method method); /* 0: libshoal has no such method */

/* Whether the method has at least one of these traits (enum rpc_trait). */
static inline bool method_is(enum shoal_method method, unsigned traits)
{
    return rpc_method_is(method_to_wire(method), traits);
}

/* The library treats a transaction like a single request for a register, and a commit like a write
 * of it. The nodes do not, so their table lacks these traits. */
static inline bool wire_method_writes(enum rpc_method method)
{
    return rpc_method_is(method, RPC_WRITES_KEY) || method == RPC_REGISTER_COMMIT;
}

static inline bool wire_method_is_on_registers(enum rpc_method method)
{
    return rpc_method_is(method, RPC_ON_REGISTER) || rpc_is_transaction(method);
}

static_assert(SHOAL_CONSISTENCY_SLOPPY_QUORUM - SHOAL_CONSISTENCY_ANY ==
                  CONSISTENCY_END - 1 - CONSISTENCY_ANY,
              "both enums list the same levels, in the same order");

/* Returns the protocol's number for a level, or CONSISTENCY_NONE if `level` is not a valid
 * level. */
static inline enum consistency level_to_wire(enum shoal_consistency level)
{
    if (level < SHOAL_CONSISTENCY_ANY || level > SHOAL_CONSISTENCY_SLOPPY_QUORUM)
        return CONSISTENCY_NONE;
    return (enum consistency)(level - SHOAL_CONSISTENCY_ANY + CONSISTENCY_ANY);
}

/* Parses the name of a level, in any letter case. Returns false if the text is not such a name. */
MUST_CHECK static inline bool level_parse(struct bytes text, enum shoal_consistency *ret_level)
{
    enum consistency level;

    if (!consistency_parse(text, &level))
        return false;
    *ret_level = (enum shoal_consistency)(level - CONSISTENCY_ANY + SHOAL_CONSISTENCY_ANY);
    return true;
}

/* Whether the options have both a consistency level and one of n, r, w, pr and pw, which a level
 * excludes. */
static inline bool level_has_rival(const struct shoal_options *options)
{
    return (options->set & SHOAL_OPTION_CONSISTENCY) &&
           (options->set &
            (SHOAL_OPTION_N | SHOAL_OPTION_R | SHOAL_OPTION_W | SHOAL_OPTION_PR | SHOAL_OPTION_PW));
}

/* These translate the bits of `set`. They drop the bits of options that the other side lacks. */
uint64_t option_bits_to_wire(uint32_t set);
uint32_t option_bits_from_wire(uint64_t set);
