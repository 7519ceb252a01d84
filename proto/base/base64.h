/* SPDX-License-Identifier: Apache-2.0
 *
 * Base64 (RFC 4648, with padding): how the tools write bytes in JSON and take contexts.
 *
 * libsodium's codec does not fit. It runs in constant time, and takes more than twice as long to
 * encode an export. Its decoder refuses unused bits that are not zero, and in version 1.0.18 takes
 * bytes above 0x7f for digits. */
#pragma once

#include "proto/base/bytes.h"

void base64_encode(struct bytes bytes, struct buffer *ret_text); /* appends, no terminator */
/* Returns false if the text is not valid Base64. */
MUST_CHECK bool base64_decode(const char *text, struct buffer *ret_bytes);
