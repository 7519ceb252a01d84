/* SPDX-License-Identifier: Apache-2.0
 *
 * The value of --copy. rsync and rclone take nearly any text for the name of a new directory, and
 * report success. So the typing errors that would send the copy to a wrong place are caught here.
 */
#pragma once

#include "proto/base/base.h"

struct destination {
    bool uses_rsync;
    bool is_local; /* The target is a path on this machine. */
    /* The target as rsync or rclone takes it. It points into the parsed text. */
    const char *target;
};

/* If the text is not a valid destination, this prints the cause and returns false. */
MUST_CHECK bool destination_parse(const char *text, struct destination *ret_destination);
