/* SPDX-License-Identifier: Apache-2.0
 *
 * What is read as a file of tokens is written, line by line, as one that reads the same. */
#include "proto/wire/auth.h"

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CLEANUP(auth_fini) struct auth auth = {0};
    CLEANUP(auth_fini) struct auth again = {0};
    CLEANUP(buffer_fini) struct buffer text = {0};
    unsigned line;
    int r = auth_decode(bytes_of(data, size), &auth, &line);

    if (r != 0) {
        assert(auth.count == 0 && !auth.at);
        return 0;
    }
    assert(auth.count > 0 && auth.count <= AUTH_TOKENS_MAX && line == 0);
    for (unsigned i = 0; i < auth.count; i++) {
        bool written = auth_line(&auth.at[i], &text);

        assert(written);
        assert(auth_find(&auth, auth.at[i].digest) == (int)i);
    }
    r = auth_decode(buffer_bytes(&text), &again, &line);
    assert(r == 0 && again.count == auth.count);
    assert(memcmp(again.at, auth.at, auth.count * sizeof(*auth.at)) == 0);
    return 0;
}
