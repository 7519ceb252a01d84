/* SPDX-License-Identifier: Apache-2.0 */
#include "node/waiting/private.h"
#include "proto/msgpack/read.h"

static bool is_named(struct bytes name, const char *text)
{
    return bytes_equal(name, bytes_of_string(text));
}

/* Decodes the result of a read. That of a get ends with the entries `changed` and `next_expiry_ms`
 * (get_pack_version). That of a register has neither. */
static bool decode_result(struct bytes result, struct finding *finding)
{
    struct reader reader = {.rest = result};
    struct packed map;
    bool internal = false;

    if (!packed_next(&reader, &map) || map.type != PACKED_MAP)
        return false;
    finding->entries = bytes_of(reader.rest.data, 0);
    for (uint64_t i = 0; i < map.number; i++) {
        struct reader inside = {0};
        struct packed value;
        struct bytes name;

        if (!packed_bytes(&reader, &name) || !packed_take(&reader, &scan_answer, &inside.rest) ||
            !packed_next(&inside, &value))
            return false;
        if (is_named(name, "version")) {
            finding->version = value.number;
        } else if (is_named(name, "expires_ms") || is_named(name, "next_expiry_ms")) {
            finding->expires_ms = value.number;
        } else if (is_named(name, "changed")) {
            finding->outdates_context = value.number;
            internal = true;
        }
        if (!internal) {
            finding->entries.size = (size_t)(reader.rest.data - finding->entries.data);
            finding->entry_count++;
        }
    }
    return true;
}

bool finding_decode(struct bytes answer, struct finding *ret_finding)
{
    struct reader reader = {.rest = answer};
    struct rpc_response response;
    uint64_t id;

    (void)reader_u16(&reader); /* the head of an array of four, and the type */
    if (rpc_response_decode(answer, &response) != 0 || !packed_uint(&reader, UINT32_MAX, &id))
        return false;
    *ret_finding = (struct finding){.failed = response.failed, .rest = reader.rest};
    if (!response.failed)
        return decode_result(response.result, ret_finding);
    ret_finding->error = rpc_error_of(response.code);
    ret_finding->message = response.message;
    return true;
}

void finding_answer(const struct finding *finding, const struct rpc_request *request, bool changed,
                    struct buffer *answer)
{
    struct map_writer map;

    rpc_answer_begin(answer, request->id);
    if (finding->failed) {
        answer->size--; /* the error takes the place of nil */
        buffer_append(answer, finding->rest.data, finding->rest.size);
        return;
    }
    map = pack_map_open(answer);
    pack_map_append(&map, finding->entries, finding->entry_count);
    if (request->method != RPC_FOLLOW)
        pack_bool(pack_key(&map, "changed"), changed);
    pack_map_close(&map);
}
