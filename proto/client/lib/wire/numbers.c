/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/wire/numbers.h"

/* clang-format off */
/* A row for each method of shoal.h, with its forms. The order does not matter. */
#define METHODS(X)                                                                                 \
    X(GET, FORM_PLAIN | FORM_BATCHED) X(PUT, FORM_PLAIN | FORM_BATCHED)                            \
    X(DELETE, FORM_PLAIN | FORM_BATCHED)                                                           \
    X(HELLO, FORM_PLAIN) X(PING, FORM_PLAIN) X(STATUS, FORM_PLAIN) X(LOCATE, FORM_PLAIN)           \
    X(LAYOUT, FORM_PLAIN) X(RELOAD, FORM_PLAIN) X(REPAIR, FORM_PLAIN) X(LIST, FORM_PLAIN)          \
    X(DROP, FORM_PLAIN) X(TOP, FORM_PLAIN) X(ADD, FORM_PLAIN) X(REMOVE, FORM_PLAIN)                \
    X(REPLACE, FORM_PLAIN) X(WEIGHT, FORM_PLAIN) X(ZONE, FORM_PLAIN) X(CANCEL, FORM_PLAIN)         \
    X(HOLD, FORM_PLAIN) X(PACE, FORM_PLAIN) X(REGION, FORM_PLAIN)                                  \
    X(REGISTER_GET, FORM_REGISTER | FORM_REGISTER_BATCHED)                                         \
    X(REGISTER_PUT, FORM_REGISTER | FORM_REGISTER_BATCHED)                                         \
    X(REGISTER_DELETE, FORM_REGISTER | FORM_REGISTER_BATCHED)                                      \
    X(REGISTER_ADD, FORM_REGISTER) X(REGISTER_TOUCH, FORM_REGISTER)                                \
    X(CHANGE, FORM_OWN) X(SCAN, FORM_OWN) X(CHANGES, FORM_PLAIN) X(BUCKETS, FORM_PLAIN)            \
    X(COMPACT, FORM_PLAIN) X(GROUP, FORM_PLAIN) X(FOLLOW, FORM_OWN) X(ANNOUNCE, FORM_PLAIN)      \
    X(DECLARE_INDEX, FORM_OWN) X(DROP_INDEX, FORM_OWN) X(INDEXES, FORM_PLAIN)                      \
    X(REGISTER_COMMIT, FORM_OWN) X(REGISTER_SNAPSHOT, FORM_OWN) X(TOUCHED, FORM_PLAIN)     \
    X(CUT, FORM_PLAIN)

/* The options of struct shoal_request that are sent to the node. */
#define OPTIONS(X)                                                                                 \
    X(N) X(R) X(W) X(PR) X(PW) X(DW) X(SLOPPY) X(LWW) X(NOTFOUND_OK) X(TIMEOUT_MS) X(RETURN_BODY)  \
    X(HEAD) X(EXPLAIN) X(CONTEXT) X(OVERWRITE) X(REQUEST_ID) X(RETRY) X(TTL_MS) X(PLAN) X(FORCE)   \
    X(LOST) X(REGISTERS) X(DELETED) X(TYPED) X(WHOLE) X(BACKUP_DONE) X(LIMIT) X(BACKUP_FAILED)    \
    X(CONSISTENCY)
/* clang-format on */

static const struct {
    enum rpc_method wire;
    unsigned forms;
} methods[] = {
#define X(id, forms) [SHOAL_##id] = {RPC_##id, forms},
    METHODS(X)
#undef X
};

bool method_has_form(enum shoal_method method, enum method_form form)
{
    return (unsigned)method < ARRAY_SIZE(methods) && (methods[method].forms & form);
}

enum rpc_method method_to_wire(enum shoal_method method)
{
    assert((unsigned)method < ARRAY_SIZE(methods));
    return methods[method].wire;
}

enum shoal_method method_from_wire(enum rpc_method method)
{
#define X(id, forms) [RPC_##id] = SHOAL_##id,
    static const enum shoal_method own[RPC_METHOD_END] = {METHODS(X)};
#undef X
    return own[method];
}

uint64_t option_bits_to_wire(uint32_t set)
{
#define X(id) | (set & SHOAL_OPTION_##id ? RPC_OPTION_##id : 0)
    return 0 OPTIONS(X);
#undef X
}

uint32_t option_bits_from_wire(uint64_t set)
{
#define X(id) | (set & RPC_OPTION_##id ? SHOAL_OPTION_##id : 0)
    return 0 OPTIONS(X);
#undef X
}
