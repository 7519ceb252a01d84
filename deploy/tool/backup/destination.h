/* SPDX-License-Identifier: Apache-2.0
 *
 * The value of --copy. rsync and rclone take nearly any text for the name of a new directory, and
 * report success. So the typing errors that would send the copy to a wrong place are caught here.
 */
#pragma once

#include "proto/base/base.h"

struct destination {
    bool uses_rsync;
    bool is_local;      /* a path on this machine */
    const char *target; /* as the program takes it; a view of the text */
};

/* It has printed the cause if it returns false. */
MUST_CHECK bool destination_parse(const char *text, struct destination *ret_destination);
