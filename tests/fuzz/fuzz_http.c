/* SPDX-License-Identifier: Apache-2.0
 *
 * The head of a request, as it arrives: what is read of it is the same however it was cut, and what
 * was refused once stays refused. */
#include "node/io/admin/http.h"
#include "proto/base/memory.h"

#include <stdlib.h>

enum { STEPS_MAX = 300 };

static void must(bool holds)
{
    if (!holds)
        abort();
}

/* A copy of its own, so that a sanitizer sees who reads past it. */
static int parse(const uint8_t *data, size_t size, struct http_request *ret_request,
                 enum http_status *ret_status)
{
    CLEANUP(mem_freep) uint8_t *copy = mem_copy(data, size);
    int r = http_parse(bytes_of(copy, size), ret_request, ret_status);

    if (r == 0) {
        must(ret_request->path.size > 0 && ret_request->path.data[0] == '/');
        must(ret_request->path.data >= copy);
        must(ret_request->path.data + ret_request->path.size <= copy + size);
    } else if (r == HTTP_E_REFUSED) {
        must(*ret_status >= HTTP_BAD_REQUEST && *http_status_text(*ret_status));
    } else {
        must(r == HTTP_E_MORE && size < HTTP_HEAD_SIZE_MAX);
    }
    return r;
}

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct http_request request, part;
    enum http_status status, part_status;
    int whole = parse(data, size, &request, &status);

    for (size_t step = 1; step < MIN(size, (size_t)STEPS_MAX); step++) {
        int r = parse(data, step, &part, &part_status);

        if (r == HTTP_E_MORE)
            continue;
        must(r == whole);
        must(r != 0 || (part.head == request.head && part.path.size == request.path.size));
        must(r == 0 || part_status == status);
    }
    return 0;
}
