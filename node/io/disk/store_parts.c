/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/store_parts.h"

#include "node/io/disk/store_dirs.h"
#include "node/io/disk/store_reader.h"

#include <errno.h>
#include <stdio.h>

struct parts {
    uint32_t present; /* a bit for each directory loopN */
    unsigned end;     /* the highest such N, plus 1 */
    unsigned stated;  /* the number of loops in their `state` files; 0: unknown */
    bool used, disagree;
};

int store_parts_refuse_missing(const struct data_dir *data, unsigned part,
                               char ret_error[static NODE_ERROR_SIZE])
{
    (void)snprintf(ret_error, NODE_ERROR_SIZE,
                   "%.250s/store/loop%u is missing: restore it; if it is lost, make an empty "
                   "directory in its place, and this node starts as catching up",
                   data->path, part);
    return NODE_E_CONFIG;
}

/* Returns the number of loops that the part's `state` records, or 0 if it is unknown. A damaged
 * file is reported later, by the loop that opens the part. */
static unsigned stated_count(int directory)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    struct state_file file;

    return store_reader_state(directory, &bytes, &file) ? file.loops : 0;
}

static void examine_part(const struct data_dir *data, unsigned number, struct parts *parts)
{
    CLEANUP(directory_close) int directory = store_dir_open(data->store, number);
    unsigned stated;

    if (directory == -ENOENT)
        return;
    parts->present |= 1U << number;
    parts->end = number + 1;
    parts->used |= store_dir_used(data->store, number);
    stated = stated_count(directory);
    parts->disagree |= stated && parts->stated && stated != parts->stated;
    parts->stated = MAX(parts->stated, stated);
}

int store_parts_count(const struct data_dir *data, unsigned *ret_count,
                      char ret_error[static NODE_ERROR_SIZE])
{
    const bool single = store_dir_used(data->store, STORE_DIR_SINGLE);
    struct parts parts = {0};

    for (unsigned i = 0; i < LOOPS_MAX; i++)
        examine_part(data, i, &parts);
    if (!parts.used) { /* an interrupted first start leaves empty directories */
        *ret_count = single;
        return 0;
    }
    if (parts.disagree || single) {
        (void)snprintf(ret_error, NODE_ERROR_SIZE,
                       "%.250s/store mixes files that were written with different numbers of "
                       "loops; " NODE_STORE_LOST,
                       data->path);
        return NODE_E_CONFIG;
    }
    *ret_count = MAX(parts.stated ? parts.stated : parts.end, 2U);
    for (unsigned i = 0; i < *ret_count; i++) {
        if (!(parts.present & 1U << i))
            return store_parts_refuse_missing(data, i, ret_error);
    }
    return 0;
}
