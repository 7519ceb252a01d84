/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/cut.h"

#include "proto/msgpack/read.h"
#include "proto/wire/formers.h"

/* --- names --- */

void cut_names_append(struct buffer *names, struct bytes name)
{
    assert(name.size <= REGISTER_NAME_SIZE_MAX);
    buffer_append_u32(names, (uint32_t)name.size);
    buffer_append(names, name.data, name.size);
}

bool cut_names_next(struct reader *names, struct bytes *ret_name)
{
    if (names->rest.size == 0)
        return false;
    *ret_name = reader_bytes(names, reader_u32(names));
    names->failed |= !cut_name_is_valid(*ret_name);
    return !names->failed;
}

bool cut_name_is_valid(struct bytes name)
{
    struct bytes bucket, key;

    return register_name_split(name, &bucket, &key) && bucket.size > 0 &&
           bucket.size <= BUCKET_SIZE_MAX && key.size > 0 && key.size <= KEY_SIZE_MAX;
}

/* --- the request --- */

void cut_request_pack(const struct bytes *buckets, unsigned bucket_count,
                      const struct cut_parameter *parameter, struct buffer *packed)
{
    pack_array(packed, 4);
    pack_array(packed, bucket_count);
    for (unsigned i = 0; i < bucket_count; i++)
        pack_bin(packed, buckets[i]);
    pack_uint(packed, parameter->step);
    pack_bin(packed, parameter->cursor);
    pack_bin(packed, parameter->names);
}

static bool are_valid_names(struct bytes names)
{
    struct reader reader = {.rest = names};
    unsigned count = 0;

    for (struct bytes name; count <= CUT_NAMES_MAX && cut_names_next(&reader, &name);)
        count++;
    return !reader.failed && count <= CUT_NAMES_MAX && names.size <= CUT_NAMES_BYTES_MAX;
}

bool cut_parameter_decode(struct bytes packed, struct buffer *choice,
                          struct cut_parameter *ret_parameter)
{
    struct reader reader = {.rest = packed};
    struct packed all, buckets;
    struct bytes name;
    uint64_t step;

    if (!packed_next(&reader, &all) || all.type != PACKED_ARRAY || all.number != 4 ||
        !packed_next(&reader, &buckets) || buckets.type != PACKED_ARRAY ||
        buckets.number > CUT_BUCKETS_MAX)
        return false;
    for (uint64_t i = 0; i < buckets.number; i++) {
        if (!packed_bytes(&reader, &name) || name.size == 0 || name.size > BUCKET_SIZE_MAX)
            return false;
        choice_append(choice, name, false);
    }
    if (!packed_uint(&reader, CUT_END, &step) || !packed_bytes(&reader, &ret_parameter->cursor) ||
        !packed_bytes(&reader, &ret_parameter->names))
        return false;
    ret_parameter->step = (enum cut_step)step;
    return (step == CUT_FINISH || ret_parameter->names.size == 0) &&
           are_valid_names(ret_parameter->names);
}

/* --- the answer --- */

enum field {
    STATE,
    CURSOR,
    FORMERS,
    MORE,
    USED,
    REGISTERS,
    REGIONS,
    LAYOUT,
    ENOUGH,
    PAUSED,
    REST,
    FIELDS
};

static const struct {
    const char *name;
    enum packed_type type;
} fields[FIELDS] = {[STATE] = {"state", PACKED_UINT},     [CURSOR] = {"cursor", PACKED_BIN},
                    [FORMERS] = {"formers", PACKED_BIN},  [MORE] = {"more", PACKED_BOOL},
                    [USED] = {"used", PACKED_BOOL},       [REGISTERS] = {"registers", PACKED_BOOL},
                    [REGIONS] = {"regions", PACKED_UINT}, [LAYOUT] = {"layout", PACKED_UINT},
                    [ENOUGH] = {"enough", PACKED_UINT},   [PAUSED] = {"paused_ms", PACKED_UINT},
                    [REST] = {"rest_ms", PACKED_UINT}};

void cut_answer_pack(const struct cut_answer *answer, struct buffer *packed)
{
    pack_map(packed, FIELDS);
    pack_entry_uint(packed, fields[STATE].name, answer->state);
    pack_entry_bin(packed, fields[CURSOR].name, answer->cursor);
    pack_entry_bin(packed, fields[FORMERS].name, answer->formers);
    pack_entry_bool(packed, fields[MORE].name, answer->more);
    pack_entry_bool(packed, fields[USED].name, answer->used);
    pack_entry_bool(packed, fields[REGISTERS].name, answer->registers);
    pack_entry_uint(packed, fields[REGIONS].name, answer->regions);
    pack_entry_uint(packed, fields[LAYOUT].name, answer->layout);
    pack_entry_uint(packed, fields[ENOUGH].name, answer->enough);
    pack_entry_uint(packed, fields[PAUSED].name, answer->paused_ms);
    pack_entry_uint(packed, fields[REST].name, answer->rest_ms);
}

/* It skips the fields that a later release may add. */
static bool read_fields(struct bytes packed, struct packed values[static FIELDS])
{
    struct reader reader = {.rest = packed};
    struct packed map;
    unsigned found = 0;

    if (!packed_next(&reader, &map) || map.type != PACKED_MAP)
        return false;
    for (uint64_t pair = 0; pair < map.number; pair++) {
        struct bytes name, value;

        if (!packed_bytes(&reader, &name) || !packed_take(&reader, &scan_answer, &value))
            return false;
        for (unsigned i = 0; i < FIELDS; i++) {
            if (bytes_equal(name, bytes_of_string(fields[i].name)) &&
                packed_next(&(struct reader){.rest = value}, &values[i]) &&
                values[i].type == fields[i].type)
                found |= 1U << i;
        }
    }
    return found == (1U << FIELDS) - 1;
}

bool cut_answer_decode(struct bytes packed, struct cut_answer *ret_answer)
{
    struct packed values[FIELDS];
    struct reader formers;

    if (!read_fields(packed, values) || values[STATE].number > CUT_MISSED)
        return false;
    *ret_answer = (struct cut_answer){.state = (enum cut_state)values[STATE].number,
                                      .cursor = values[CURSOR].bytes,
                                      .formers = values[FORMERS].bytes,
                                      .more = values[MORE].number != 0,
                                      .used = values[USED].number != 0,
                                      .registers = values[REGISTERS].number != 0,
                                      .regions = values[REGIONS].number,
                                      .layout = values[LAYOUT].number,
                                      .enough = values[ENOUGH].number,
                                      .paused_ms = values[PAUSED].number,
                                      .rest_ms = values[REST].number};
    formers = (struct reader){.rest = ret_answer->formers};
    for (struct former former; former_next(&formers, &former);)
        continue;
    return !formers.failed;
}
