/* SPDX-License-Identifier: Apache-2.0
 *
 * Messages between nodes: what is accepted satisfies the encoder's assertions, and comes back the
 * same. */
#include "proto/wire/message.h"

#include <stdlib.h>

static void must(bool holds)
{
    if (!holds)
        abort();
}

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buffer once = {0}, twice = {0};
    struct message message, again;

    if (!message_decode(bytes_of(data, size), &message))
        return 0;
    message_encode(&message, &once);
    must(once.size <= size + 64); /* longest headers aside, nothing is added */
    must(message_decode(buffer_bytes(&once), &again));
    message_encode(&again, &twice);
    must(bytes_equal(buffer_bytes(&once), buffer_bytes(&twice)));
    buffer_fini(&once);
    buffer_fini(&twice);
    return 0;
}
