/* SPDX-License-Identifier: Apache-2.0 */
#include "node/control/command_rpc.h"

#include "node/base/lookalike.h"
#include "proto/base/utf8.h"
#include "proto/wire/rpc_options.h"

enum { HOLD_MS_MAX = 7 * 24 * 3600 * 1000 };

static const struct {
    enum plan_verb verb;
    enum packed_type type;
    const char *parameter;
} methods[RPC_METHOD_END] = {
    [RPC_ADD] = {PLAN_ADD, PACKED_ARRAY, "an array of names"},
    [RPC_REMOVE] = {PLAN_REMOVE, PACKED_ARRAY, "an array of names"},
    [RPC_REPLACE] = {PLAN_REPLACE, PACKED_ARRAY, "an array of the old and the new name"},
    [RPC_WEIGHT] = {PLAN_WEIGHT, PACKED_MAP, "a map from names to weights of 0 to 1000"},
    [RPC_ZONE] = {PLAN_ZONE, PACKED_MAP, "a map from names to zones"},
    [RPC_CANCEL] = {PLAN_CANCEL, PACKED_NIL, "no parameter"},
    [RPC_HOLD] = {PLAN_HOLD, PACKED_UINT, "a time in milliseconds, at most seven days"},
};

static bool read_number(struct reader *reader, uint64_t max, uint64_t *ret_number)
{
    struct packed value = {0};

    if (!packed_next(reader, &value))
        return false;
    packed_float_to_uint(&value);
    *ret_number = value.number;
    return value.type == PACKED_UINT && value.number <= max;
}

static bool read_name(struct reader *reader, size_t size_max, char *ret_text)
{
    struct bytes text;

    if (!packed_bytes(reader, &text) || text.size > size_max)
        return false;
    memcpy(ret_text, text.data, text.size);
    ret_text[text.size] = '\0';
    return strlen(ret_text) == text.size && text_is_readable(ret_text);
}

static bool read_targets(struct reader *reader, enum packed_type type, struct plan_command *command)
{
    struct packed head;

    assert(command->count == 0);
    if (!packed_next(reader, &head) || head.type != type || head.number == 0 ||
        head.number > ARRAY_SIZE(command->targets) ||
        (command->verb == PLAN_REPLACE && head.number != 2))
        return false;
    for (; command->count < head.number; command->count++) {
        struct plan_target *target = &command->targets[command->count];
        uint64_t weight = 0;

        if (!read_name(reader, NODE_NAME_SIZE_MAX, target->name) || target->name[0] == '\0')
            return false;
        if (command->verb == PLAN_ZONE && !read_name(reader, ZONE_SIZE_MAX, target->zone))
            return false;
        if (command->verb == PLAN_WEIGHT && !read_number(reader, LAYOUT_WEIGHT_MAX, &weight))
            return false;
        target->weight = (uint32_t)weight;
    }
    return true;
}

/* Checks a name by the same rules as in the settings. A stray character would make a new zone, and
 * so let two copies share a rack. */
static int check_name(const char *kind, const char *name, struct rpc_refusal *ret_refusal)
{
    const struct lookalike odd = lookalike_find(name);

    if (odd.at) {
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "the %s '%s' contains %s (U+%04X)", kind,
                          name, odd.name, odd.code);
    }
    if (strpbrk(name, NAME_SEPARATORS)) {
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST,
                          "the %s '%s' must not contain spaces, commas or any of \" = ; #", kind,
                          name);
    }
    return 0;
}

static int check_zones(const struct plan_command *command, struct rpc_refusal *ret_refusal)
{
    for (unsigned i = 0; command->verb == PLAN_ZONE && i < command->count; i++)
        if (check_name("zone", command->targets[i].zone, ret_refusal) != 0)
            return RPC_E_REFUSED;
    return 0;
}

static bool read_action(struct reader *reader, struct plan_command *command)
{
    static const char *const actions[] = {"add", "copies", "remove"};
    struct bytes word;

    if (!packed_bytes(reader, &word))
        return false;
    for (unsigned i = 0; i < ARRAY_SIZE(actions); i++)
        if (bytes_equal(word, bytes_of_string(actions[i])))
            command->verb = PLAN_REGION_ADD + i;
    return command->verb >= PLAN_REGION_ADD;
}

/* Returns what is wrong with the entry, or NULL. */
static const char *read_region_entry(struct reader *reader, struct plan_command *command)
{
    struct bytes key;
    uint64_t copies;

    if (!packed_bytes(reader, &key))
        key = bytes_of(NULL, 0);
    if (bytes_equal(key, bytes_of_string("action")))
        return read_action(reader, command) ? NULL : "`action` is add, copies or remove";
    if (bytes_equal(key, bytes_of_string("name"))) {
        return read_name(reader, REGION_NAME_SIZE_MAX, command->region)
                   ? NULL
                   : "the name of a region is plain text of up to 31 bytes";
    }
    if (bytes_equal(key, bytes_of_string("nodes")) && command->count == 0) {
        return read_targets(reader, PACKED_ARRAY, command)
                   ? NULL
                   : "`nodes` is an array of names, each plain text of up to 63 bytes";
    }
    if (!bytes_equal(key, bytes_of_string("copies")))
        return "region takes a map with `action`, `name`, `copies` and `nodes`";
    if (!read_number(reader, LAYOUT_OWNERS_MAX, &copies) || copies == 0)
        return "a region has 1 to 7 copies";
    command->copies = (unsigned)copies;
    return NULL;
}

static const char *read_region(struct reader *reader, struct plan_command *command)
{
    struct packed head;

    command->verb = PLAN_ADD; /* until an action is read */
    command->region[0] = '\0';
    command->copies = 0;
    if (!packed_next(reader, &head) || head.type != PACKED_MAP)
        head.number = 0;
    for (uint64_t i = 0; i < head.number; i++) {
        const char *wrong = read_region_entry(reader, command);

        if (wrong)
            return wrong;
    }
    if (command->verb == PLAN_ADD || command->region[0] == '\0')
        return "region takes a map with an `action` and the region's `name`";
    if ((command->verb == PLAN_REGION_ADD) != (command->count > 0))
        return "the action add needs `nodes`, and the others take none";
    if (command->verb != PLAN_REGION_ADD &&
        (command->verb == PLAN_REGION_COPIES) != (command->copies > 0))
        return "the action copies needs `copies`, and remove takes none";
    if (command->lost && command->verb != PLAN_REGION_REMOVE)
        return "`lost` has a meaning only for the action remove";
    return NULL;
}

static int decode_region(struct reader *reader, struct plan_command *command,
                         struct rpc_refusal *ret_refusal)
{
    const char *wrong = read_region(reader, command);

    if (wrong)
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "%s", wrong);
    return check_name("region", command->region, ret_refusal);
}

int command_decode(const struct rpc_request *request, struct plan_command *ret_command,
                   struct rpc_refusal *ret_refusal)
{
    struct reader reader = {.rest = request->value};
    enum packed_type type;

    ret_command->force = request->options.force;
    ret_command->lost = request->options.lost;
    ret_command->count = 0;
    if (request->method == RPC_REGION)
        return decode_region(&reader, ret_command, ret_refusal);
    assert(rpc_method_is(request->method, RPC_PLANNED) && methods[request->method].parameter);
    type = methods[request->method].type;
    ret_command->verb = methods[request->method].verb;
    if (type == PACKED_NIL ||
        (type == PACKED_UINT ? read_number(&reader, HOLD_MS_MAX, &ret_command->hold_ms)
                             : read_targets(&reader, type, ret_command)))
        return check_zones(ret_command, ret_refusal);
    return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "%s takes %s%s",
                      rpc_method_text(request->method), methods[request->method].parameter,
                      type == PACKED_UINT ? ""
                                          : "; names and zones are plain text of up to 63 bytes");
}

static void pack_if_known(struct buffer *buffer, const char *key, uint64_t value, bool known)
{
    pack_str(buffer, key);
    if (known)
        pack_uint(buffer, value);
    else
        pack_nil(buffer);
}

static void pack_planned_member(const struct plan *plan, unsigned index, struct buffer *buffer)
{
    const struct layout_member *member = &plan->to->members[index];
    const bool known = plan->loads[index].room_bytes < CAPACITY_UNLIMITED;
    size_t map;

    assert(index < plan->to->member_count);
    map = pack_map_begin(buffer);
    pack_entry_uint(buffer, "id", member->id);
    pack_entry_str(buffer, "name", member->name);
    pack_entry_str(buffer, "region", plan->to->regions[member->region].name);
    pack_entry_str(buffer, "zone", member->zone);
    pack_entry_uint(buffer, "weight", member->weight);
    pack_entry_uint(buffer, "before", plan->loads[index].before);
    pack_entry_uint(buffer, "after", plan->loads[index].after);
    pack_entry_uint(buffer, "fetches", plan->loads[index].fetches);
    pack_entry_bool(buffer, "awaited", plan->loads[index].awaited);
    pack_entry_str(buffer, "replaces", plan->loads[index].replaces);
    pack_entry_bool(buffer, "full", plan->loads[index].full);
    pack_if_known(buffer, "need_bytes", plan->loads[index].need_bytes, known);
    pack_if_known(buffer, "room_bytes", plan->loads[index].room_bytes, known);
    pack_map_end(buffer, map);
}

/* New owners fetch in parallel, so the one that fetches most determines the time. */
static void pack_estimates(const struct plan *plan, const struct command_sample *sample,
                           struct buffer *buffer)
{
    const unsigned owned = MAX(sample->partitions, 1U);
    const bool known = sample->partitions > 0;
    uint64_t most = 0;

    for (unsigned i = 0; i < plan->to->member_count; i++)
        most = MAX(most, (uint64_t)plan->loads[i].fetches);
    pack_if_known(buffer, "bytes", sample->bytes * plan->copies / owned, known);
    pack_if_known(buffer, "seconds", 1 + sample->copy_ms * most / owned / 1000, known);
}

void command_pack_plan(const struct plan *plan, const struct command_sample *sample, uint64_t epoch,
                       struct buffer *buffer)
{
    size_t map;

    assert(!plan->refusal[0]);
    map = pack_map_begin(buffer);
    pack_entry_uint(buffer, "epoch", epoch);
    pack_entry_uint(buffer, "changes", plan->changes.count);
    pack_entry_uint(buffer, "partitions", plan->partitions);
    pack_entry_uint(buffer, "copies", plan->copies);
    pack_entry_uint(buffer, "copies_min", plan->copies_min);
    pack_estimates(plan, sample, buffer);
    pack_entry_uint(buffer, "balance_percent", plan->balance_percent);
    pack_entry_bool(buffer, "zones_shared", plan->to->zones_shared);
    pack_entry_bool(buffer, "own_zones_shared", plan->own_zones_shared);
    pack_entry_str(buffer, "risk", plan->risk);
    pack_entry_str(buffer, "warning", plan->warning);
    pack_entry_array(buffer, "members", plan->to->member_count);
    for (unsigned i = 0; i < plan->to->member_count; i++)
        pack_planned_member(plan, i, buffer);
    pack_map_end(buffer, map);
}
