/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the answers to transactions in place. */
#include "proto/client/lib/answers/wanted.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_transaction.h"

#include <limits.h>

int shoal_failed_index(const struct shoal_reply *reply)
{
    struct wanted index = {.name = "index", .type = PACKED_UINT};
    struct shoal_bytes details = reply && reply->failed ? reply->result : shoal_view(NULL, 0);

    if (!wanted_read(&details, &index, 1) || index.value.type != PACKED_UINT ||
        index.value.number > INT_MAX)
        return -1;
    return (int)index.value.number;
}

bool shoal_snapshot_open(const struct shoal_reply *reply, struct shoal_snapshot *ret_snapshot)
{
    struct wanted results = {.name = "results", .type = PACKED_ARRAY};
    struct shoal_bytes result;

    if (!reply || !ret_snapshot || reply->failed || reply->method != SHOAL_REGISTER_SNAPSHOT)
        return false;
    result = reply->result;
    if (!wanted_read(&result, &results, 1) || results.value.type != PACKED_ARRAY)
        return false;
    ret_snapshot->rest = wanted_view(&results);
    return true;
}

bool shoal_snapshot_next(struct shoal_snapshot *snapshot, struct shoal_register *ret_register)
{
    struct wanted keys[] = {{.name = "value", .type = PACKED_BIN},
                            {.name = "version", .type = PACKED_UINT},
                            {.name = "expires_ms", .type = PACKED_UINT}};

    if (!snapshot || !ret_register || !wanted_read(&snapshot->rest, keys, ARRAY_SIZE(keys)) ||
        !keys[0].found || keys[1].value.type != PACKED_UINT)
        return false;
    *ret_register = (struct shoal_register){.exists = keys[0].value.type == PACKED_BIN,
                                            .value = wanted_view(&keys[0]),
                                            .version = keys[1].value.number,
                                            .expires_ms = keys[2].value.number};
    return true;
}
