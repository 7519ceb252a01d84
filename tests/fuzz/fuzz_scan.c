/* SPDX-License-Identifier: Apache-2.0
 *
 * message_size and packed_next against msgpack-c: all must find the same end of every message that
 * the limits allow, and what is refused must not reach msgpack-c at all. */
#include "proto/msgpack/read.h"

#include <stdlib.h>

#include <msgpack.h>

static void must(bool holds)
{
    if (!holds)
        abort();
}

/* What msgpack-c says of bytes whose headers were found to be within the limits. */
static msgpack_unpack_return oracle(struct bytes bytes, size_t *ret_size)
{
    msgpack_unpacked unpacked;
    msgpack_unpack_return result;

    msgpack_unpacked_init(&unpacked);
    *ret_size = 0;
    result = msgpack_unpack_next(&unpacked, (const char *)bytes.data, bytes.size, ret_size);
    msgpack_unpacked_destroy(&unpacked);
    return result;
}

/* Value by value to the end, and no further. */
static void check_reading(struct bytes message)
{
    struct reader reader = {.rest = message};
    struct packed value;

    for (uint64_t left = 1; left > 0; left--) {
        must(packed_next(&reader, &value));
        if (value.type == PACKED_ARRAY)
            left += value.number;
        else if (value.type == PACKED_MAP)
            left += 2 * value.number;
    }
    must(reader.rest.size == 0);
}

static void check_complete(struct bytes bytes, const struct scan_limits *limits, size_t size)
{
    size_t found = 0, needed = 0;

    must(size > 0 && size <= bytes.size && size <= limits->size_max);
    must(oracle(bytes, &found) == MSGPACK_UNPACK_SUCCESS && found == size);
    must(message_size(bytes_of(bytes.data, size), limits, &needed, NULL) == 0 && needed == size);
    check_reading(bytes_of(bytes.data, size));

    /* Never asks for more than there is to come; asked anew each time, it gets there. */
    for (size_t given = 0; given < size; given = needed) {
        needed = 0;
        must(message_size(bytes_of(bytes.data, given), limits, &needed, NULL) == SCAN_E_MORE);
        must(needed > given && needed <= size);
    }
}

static void check(struct bytes bytes, const struct scan_limits *limits)
{
    const char *why = NULL;
    size_t size = 0, found = 0;
    int r = message_size(bytes, limits, &size, &why);

    switch (r) {
    case 0:
        check_complete(bytes, limits, size);
        break;
    case SCAN_E_MORE:
        must(size > bytes.size && size <= limits->size_max);
        must(bytes.size == 0 || oracle(bytes, &found) == MSGPACK_UNPACK_CONTINUE);
        break;
    case SCAN_E_REFUSED:
        must(why && *why);
        break;
    default:
        abort();
    }
}

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct scan_limits tiny = {.depth_max = 2, .objects_max = 6, .size_max = 24};
    const struct bytes bytes = bytes_of(data, size);

    check(bytes, &tiny);
    check(bytes, &scan_request);
    check(bytes, &scan_frame);
    check(bytes, &scan_answer);
    return 0;
}
