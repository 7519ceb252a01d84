/* SPDX-License-Identifier: Apache-2.0
 *
 * Base64 (RFC 4648, with padding): how the tools write bytes in JSON and take contexts. */
#pragma once

#include "proto/base/bytes.h"

void base64_encode(struct bytes bytes, struct buffer *ret_text); /* appends, no terminator */
MUST_CHECK bool base64_decode(const char *text, struct buffer *ret_bytes); /* false: it is none */
