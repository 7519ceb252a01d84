/* SPDX-License-Identifier: Apache-2.0
 *
 * The JSON form of a transaction, which the gateway and the tool share:
 *
 *     {"items": [{"bucket": "stock", "key": "jam", "add": -1, "min": 0}, ...]}
 *
 * An item has the fields of the protocol. Bytes and numbers have the forms of json.c. */
#pragma once

#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_transaction.h"
#include "proto/wire/rpc.h"

#include <jansson.h>

/* A repeated member must be refused, because it might replace a condition. */
enum { ITEMS_JSON_FLAGS = JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL };

struct json_items {
    size_t count;
    struct buffer at;     /* an array of struct shoal_op, or for a snapshot of struct shoal_name */
    struct buffer packed; /* their views point into it */
    /* After a refusal: what is wrong, and the index of the faulty item, or else -1. */
    struct rpc_refusal why;
    int faulty;
};

/* Reads the items of a commit or a snapshot into a zeroed struct. They do not point into `json`.
 * Call json_items_fini also if it returns false. */
MUST_CHECK bool json_items_read(struct json_items *items, const json_t *json,
                                enum rpc_method method);
void json_items_fini(struct json_items *items);

/* These return a request with the items, and without options. */
struct shoal_commit_request json_items_commit(const struct json_items *items);
struct shoal_snapshot_request json_items_snapshot(const struct json_items *items);
