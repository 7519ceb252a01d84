/* SPDX-License-Identifier: Apache-2.0
 *
 * Every error that refuses a large value before it reaches the store adds this clause. If the error
 * named only a buffer's limit, the user would cut the value down to that size, and the node would
 * refuse it again. */
#pragma once

#define VALUE_LIMIT_TEXT                                                                           \
    "the nodes' setting value_bytes_max limits a value to 1 MiB by default, and to 8 MiB at most"
