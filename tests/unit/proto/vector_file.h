/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a file of proto/vectors: hexadecimal digits; a '#' begins a comment. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hex.h"
#include "proto/crypto/identity.h"

#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

/* Appends the bytes of the file `name`, of which there are some. */
static inline void read_vector(const char *name, struct buffer *bytes)
{
    char path[512], line[512];
    FILE *file;

    assert_in_range(snprintf(path, sizeof(path), "%s/%s", VECTORS, name), 1, sizeof(path) - 1);
    file = fopen(path, "r");
    assert_non_null(file);
    while (fgets(line, sizeof(line), file)) {
        line[strcspn(line, "#\n")] = '\0';
        for (const char *at = line; *at; at++) {
            uint8_t byte;

            if (isspace((unsigned char)*at))
                continue;
            assert_true(hex_decode(bytes_of(at, 2), &byte, 1));
            buffer_append_u8(bytes, byte);
            at++;
        }
    }
    assert_int_equal(fclose(file), 0);
    assert_true(bytes->size > 0);
}
