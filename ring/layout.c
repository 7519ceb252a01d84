/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/layout.h"

#include "proto/base/memory.h"
#include "ring/placement/placement.h"

enum {
    FORMAT_FIRST = 1,
    FORMAT_LATER = 2, /* each member is followed by its place, and the last by the owners */
    MEMBER_SIZE_MIN = 8 + 8 + 8 + 4 + 1 + 1 + 1 + 1, /* encoded, with a name of one byte */
};

static_assert(LAYOUT_PARTITIONS_MAX <= UINT16_MAX, "Q is encoded in 16 bits");
static_assert(LAYOUT_MEMBERS_MAX - 1 <= UINT8_MAX, "owners are encoded in 8 bits");
static_assert((int)LAYOUT_OWNERS_MAX <= (int)PREFLIST_MAX, "a preference list holds all owners");

static bool parameters_valid(const struct layout_parameters *parameters)
{
    unsigned q = parameters->partitions;

    if (parameters->n_max < 1 || parameters->n_max > LAYOUT_OWNERS_MAX)
        return false;
    return q >= LAYOUT_PARTITIONS_MIN && q <= LAYOUT_PARTITIONS_MAX && (q & (q - 1)) == 0;
}

static bool may_own(const struct layout_member *member)
{
    return member->weight > 0;
}

static bool text_valid(const char *text, size_t size_max)
{
    return strnlen(text, size_max + 1) <= size_max;
}

/* Sorted by id already. */
static bool members_valid(const struct layout_member *members, unsigned count)
{
    bool any = false;

    for (unsigned i = 0; i < count; i++) {
        if (members[i].id == 0 || (i > 0 && members[i - 1].id >= members[i].id))
            return false;
        if (members[i].name[0] == '\0' || !text_valid(members[i].name, NODE_NAME_SIZE_MAX))
            return false;
        if (!text_valid(members[i].zone, ZONE_SIZE_MAX))
            return false;
        for (unsigned k = 0; k < i; k++)
            if (members[k].place == members[i].place)
                return false;
        any = any || may_own(&members[i]);
    }
    return any;
}

static void sort_members(struct layout_member *members, unsigned count)
{
    for (unsigned i = 1; i < count; i++) {
        struct layout_member member = members[i];
        unsigned k = i;

        for (; k > 0 && members[k - 1].id > member.id; k--)
            members[k] = members[k - 1];
        members[k] = member;
    }
}

/* The number of the node's zone: zones count in the order in which the nodes first name them. */
static unsigned zone_of(const struct layout *layout, const uint16_t *indexes,
                        struct placement_node *nodes, unsigned node, unsigned *zone_count)
{
    const char *zone = layout->members[indexes[node]].zone;

    for (unsigned i = 0; i < node; i++) {
        if (strcmp(layout->members[indexes[i]].zone, zone) == 0)
            return nodes[i].zone;
    }
    return (*zone_count)++;
}

static void fill_tables(struct layout *layout, const struct placement *placement,
                        const struct placement_node *nodes, const uint16_t *indexes)
{
    layout->owner_count = placement->owner_count;
    layout->order_count = placement->order_count;
    layout->owners = mem_alloc((size_t)layout->parameters.partitions * layout->owner_count *
                               sizeof(*layout->owners));
    layout->order = mem_alloc((size_t)layout->parameters.partitions * layout->order_count *
                              sizeof(*layout->order));
    for (unsigned p = 0; p < layout->parameters.partitions; p++) {
        const uint16_t *from = placement->order + (size_t)p * layout->order_count;
        uint16_t *order = layout->order + (size_t)p * layout->order_count;
        uint16_t *owners = layout->owners + (size_t)p * layout->owner_count;

        for (unsigned k = 0; k < layout->order_count; k++)
            order[k] = indexes[from[k]];
        for (unsigned k = 0; k < layout->owner_count; k++) {
            owners[k] = order[k];
            for (unsigned j = 0; j < k; j++)
                layout->zones_shared |= nodes[from[j]].zone == nodes[from[k]].zone;
        }
    }
}

/* Lists the members that may own in the order of their places. Returns how many there are. */
static unsigned list_by_place(const struct layout *layout, uint16_t *ret_indexes)
{
    const struct layout_member *members = layout->members;
    unsigned count = 0;

    for (unsigned i = 0; i < layout->member_count; i++) {
        unsigned k = count;

        if (!may_own(&members[i]))
            continue;
        for (; k > 0 && members[ret_indexes[k - 1]].place > members[i].place; k--)
            ret_indexes[k] = ret_indexes[k - 1];
        ret_indexes[k] = (uint16_t)i;
        count++;
    }
    return count;
}

static uint16_t *renumber(const uint16_t *table, size_t size, const uint16_t *numbers)
{
    uint16_t *copy = mem_alloc(size * sizeof(*copy));

    for (size_t i = 0; i < size; i++)
        copy[i] = numbers[table[i]];
    return copy;
}

/* Takes the tables from `known` if placement has the same input there, and any `owners` agree. */
static bool place_like(struct layout *layout, const struct layout *known, struct bytes owners)
{
    uint16_t ours[LAYOUT_MEMBERS_MAX], theirs[LAYOUT_MEMBERS_MAX],
        numbers[LAYOUT_MEMBERS_MAX] = {0};
    size_t partitions = layout->parameters.partitions;
    unsigned count = list_by_place(layout, ours);

    if (!known || list_by_place(known, theirs) != count ||
        memcmp(&known->parameters, &layout->parameters, sizeof(known->parameters)) != 0)
        return false;
    for (unsigned i = 0; i < count; i++) {
        const struct layout_member *a = &layout->members[ours[i]], *b = &known->members[theirs[i]];

        if (a->place != b->place || a->weight != b->weight || strcmp(a->zone, b->zone) != 0)
            return false;
        numbers[theirs[i]] = ours[i];
    }
    for (size_t i = 0; i < owners.size; i++)
        if (numbers[known->owners[i]] != owners.data[i])
            return false;
    layout->owner_count = known->owner_count;
    layout->order_count = known->order_count;
    layout->zones_shared = known->zones_shared;
    layout->owners = renumber(known->owners, partitions * known->owner_count, numbers);
    layout->order = renumber(known->order, partitions * known->order_count, numbers);
    return true;
}

/* The owners of `before` as indexes into `nodes`. Notes which nodes have changed since. */
static uint16_t *owners_before(const struct layout *layout, const struct layout *before,
                               const uint16_t *indexes, struct placement_node *nodes,
                               unsigned count)
{
    uint16_t numbers[LAYOUT_MEMBERS_MAX];

    for (unsigned i = 0; i < ARRAY_SIZE(numbers); i++)
        numbers[i] = PLACEMENT_NOBODY;
    for (unsigned node = 0; node < count; node++) {
        const struct layout_member *now = &layout->members[indexes[node]];

        nodes[node].changed = true;
        for (unsigned i = 0; i < before->member_count; i++) {
            const struct layout_member *then = &before->members[i];

            if (then->place != now->place)
                continue;
            numbers[i] = (uint16_t)node;
            nodes[node].changed = then->weight != now->weight || strcmp(then->zone, now->zone) != 0;
        }
    }
    return renumber(before->owners, (size_t)before->parameters.partitions * before->owner_count,
                    numbers);
}

static uint16_t *owners_given(struct bytes owners, const uint16_t *indexes, unsigned count)
{
    uint16_t numbers[LAYOUT_MEMBERS_MAX] = {0}, *table = mem_alloc(owners.size * sizeof(*table));

    for (unsigned node = 0; node < count; node++)
        numbers[indexes[node]] = (uint16_t)node;
    for (size_t i = 0; i < owners.size; i++)
        table[i] = numbers[owners.data[i]];
    return table;
}

/* With the encoded `owners`, if there are any; else close to those of `before`, if there is one. */
static void place(struct layout *layout, const struct layout *before, struct bytes owners)
{
    CLEANUP(mem_freep) uint16_t *table = NULL;
    CLEANUP(mem_freep)
    struct placement_node *nodes = mem_alloc(layout->member_count * sizeof(*nodes));
    CLEANUP(mem_freep) uint16_t *indexes = mem_alloc(layout->member_count * sizeof(*indexes));
    struct placement_input input = {.seed = layout->parameters.ring_seed,
                                    .partitions = layout->parameters.partitions,
                                    .n_max = layout->parameters.n_max,
                                    .nodes = nodes};
    struct placement placement;

    input.node_count = list_by_place(layout, indexes);
    for (unsigned node = 0; node < input.node_count; node++) {
        const struct layout_member *member = &layout->members[indexes[node]];

        nodes[node].id = member->place;
        nodes[node].weight = member->weight;
        nodes[node].zone = zone_of(layout, indexes, nodes, node, &input.zone_count);
    }
    if (owners.size > 0) {
        table = owners_given(owners, indexes, input.node_count);
        input.owners = table;
    } else if (before) {
        table = owners_before(layout, before, indexes, nodes, input.node_count);
        input.before = table;
        input.before_count = before->owner_count;
    }
    placement_init(&placement, &input);
    fill_tables(layout, &placement, nodes, indexes);
    placement_fini(&placement);
}

static void append_member(struct buffer *buffer, const struct layout_member *member)
{
    buffer_append_u64(buffer, member->id);
    buffer_append_u64(buffer, member->rev);
    buffer_append_u64(buffer, member->store_id);
    buffer_append_u32(buffer, member->weight);
    buffer_append_u8(buffer, member->removed);
    buffer_append_text(buffer, member->name);
    buffer_append_text(buffer, member->zone);
}

static uint8_t format_of(const struct layout *layout)
{
    return layout->version == 1 ? FORMAT_FIRST : FORMAT_LATER;
}

/* Everything but the tables and the digest. */
static void append_body(struct buffer *buffer, const struct layout *layout)
{
    buffer_append_u8(buffer, format_of(layout));
    buffer_append_u8(buffer, LAYOUT_PLACEMENT_VERSION);
    buffer_append_u64(buffer, layout->version);
    buffer_append_u8(buffer, (uint8_t)layout->parameters.n_max);
    buffer_append_u16(buffer, (uint16_t)layout->parameters.partitions);
    buffer_append(buffer, layout->parameters.ring_seed, HASH_KEY_SIZE);
    buffer_append(buffer, layout->parameters.tree_key, HASH_KEY_SIZE);
    buffer_append_u8(buffer, (uint8_t)layout->parent_count);
    for (unsigned i = 0; i < layout->parent_count; i++)
        buffer_append_u64(buffer, layout->parents[i]);
    buffer_append_u16(buffer, (uint16_t)layout->member_count);
    for (unsigned i = 0; i < layout->member_count; i++) {
        append_member(buffer, &layout->members[i]);
        if (format_of(layout) == FORMAT_LATER)
            buffer_append_u64(buffer, layout->members[i].place);
    }
}

static uint64_t digest_of(const struct layout *layout)
{
    size_t entries = (size_t)layout->parameters.partitions * layout->order_count;
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    uint64_t digest;

    append_body(&buffer, layout);
    buffer_append_u8(&buffer, (uint8_t)layout->owner_count);
    buffer_append_u8(&buffer, (uint8_t)layout->order_count);
    buffer_reserve(&buffer, entries * sizeof(uint16_t));
    for (size_t i = 0; i < entries; i++)
        buffer_append_u16(&buffer, layout->order[i]);
    digest = digest64(buffer_bytes(&buffer));
    return digest ? digest : 1; /* 0 means "none" wherever a layout is named */
}

/* `head` has everything that stands before the members. NULL: the members are not valid. */
static struct layout *build(const struct layout *head, const struct layout_member *members,
                            struct layouts_known known, struct bytes owners)
{
    CLEANUP(layout_freep) struct layout *layout = mem_copy(head, sizeof(*head));

    layout->references = 1;
    layout->members = mem_copy(members, head->member_count * sizeof(*members));
    for (unsigned i = 0; i < head->member_count; i++)
        if (members[i].place == 0 || format_of(head) == FORMAT_FIRST)
            layout->members[i].place = members[i].id;
    sort_members(layout->members, head->member_count);
    if (!members_valid(layout->members, head->member_count))
        return NULL;
    if (!place_like(layout, known.at[0], owners) && !place_like(layout, known.at[1], owners))
        place(layout, known.at[0], owners);
    layout->digest = digest_of(layout);
    return TAKE(layout);
}

int layout_new(const struct layout_parameters *parameters, uint64_t version,
               const struct layout_member *members, unsigned member_count,
               struct layout **ret_layout)
{
    const struct layout head = {
        .version = version, .parameters = *parameters, .member_count = member_count};
    struct layout *layout;

    assert(parameters_valid(parameters));
    assert(version > 0);
    if (member_count == 0 || member_count > LAYOUT_MEMBERS_MAX)
        return LAYOUT_E_MEMBERS;
    layout = build(&head, members, (struct layouts_known){0}, bytes_of(NULL, 0));
    if (!layout)
        return LAYOUT_E_MEMBERS;
    *ret_layout = layout;
    return 0;
}

struct layout *layout_derive(struct layouts_known known, uint64_t version,
                             const struct layout_member *members, unsigned member_count)
{
    const struct layout head = {
        .version = version, .parameters = known.at[0]->parameters, .member_count = member_count};
    struct layout *layout;

    assert(version > 1 && member_count <= LAYOUT_MEMBERS_MAX);
    layout = build(&head, members, known, bytes_of(NULL, 0));
    assert(layout);
    return layout;
}

struct layout *layout_with_owners(const struct layout *layout, struct bytes owners)
{
    const struct layout head = {.version = layout->version,
                                .parameters = layout->parameters,
                                .member_count = layout->member_count};

    assert(owners.size == (size_t)layout->parameters.partitions * layout->owner_count);
    return build(&head, layout->members, (struct layouts_known){0}, owners);
}

struct layout *layout_ref(struct layout *layout)
{
    assert(layout->references > 0);
    layout->references++;
    return layout;
}

void layout_free(struct layout *layout)
{
    if (!layout || --layout->references > 0)
        return;
    mem_free(layout->members);
    mem_free(layout->owners);
    mem_free(layout->order);
    mem_free(layout);
}

void layout_freep(struct layout **layout)
{
    layout_free(*layout);
}

void layout_encode(const struct layout *layout, struct buffer *buffer)
{
    size_t size = (size_t)layout->parameters.partitions * layout->owner_count;

    append_body(buffer, layout);
    if (format_of(layout) == FORMAT_LATER) {
        buffer_reserve(buffer, size);
        for (size_t i = 0; i < size; i++)
            buffer->data[buffer->size++] = (uint8_t)layout->owners[i];
    }
    buffer_append_u64(buffer, layout->digest);
}

static void read_member(struct reader *reader, struct layout_member *ret_member)
{
    uint8_t removed;

    ret_member->id = reader_u64(reader);
    ret_member->rev = reader_u64(reader);
    ret_member->store_id = reader_u64(reader);
    ret_member->weight = reader_u32(reader);
    removed = reader_u8(reader);
    ret_member->removed = removed != 0;
    reader_text(reader, ret_member->name, NODE_NAME_SIZE_MAX);
    reader_text(reader, ret_member->zone, ZONE_SIZE_MAX);
    reader->failed |= removed > 1;
}

static void read_key(struct reader *reader, uint8_t ret_key[static HASH_KEY_SIZE])
{
    struct bytes key = reader_bytes(reader, HASH_KEY_SIZE);

    if (!reader->failed)
        memcpy(ret_key, key.data, HASH_KEY_SIZE);
}

/* All before the members, whose number it leaves in `ret_head->member_count`. */
static void read_head(struct reader *reader, struct layout *ret_head)
{
    unsigned format = reader_u8(reader);
    unsigned placement = reader_u8(reader);

    ret_head->version = reader_u64(reader);
    ret_head->parameters.n_max = reader_u8(reader);
    ret_head->parameters.partitions = reader_u16(reader);
    read_key(reader, ret_head->parameters.ring_seed);
    read_key(reader, ret_head->parameters.tree_key);
    ret_head->parent_count = reader_u8(reader);
    if (format != format_of(ret_head) || placement != LAYOUT_PLACEMENT_VERSION ||
        ret_head->version == 0 || !parameters_valid(&ret_head->parameters) ||
        ret_head->parent_count > LAYOUT_PARENTS_MAX) {
        reader->failed = true;
        return;
    }
    for (unsigned i = 0; i < ret_head->parent_count; i++) {
        ret_head->parents[i] = reader_u64(reader);
        reader->failed |= ret_head->parents[i] <= (i ? ret_head->parents[i - 1] : 0);
    }
    ret_head->member_count = reader_u16(reader);
    reader->failed |= ret_head->member_count == 0;
    reader->failed |= ret_head->member_count > LAYOUT_MEMBERS_MAX;
    reader->failed |= ret_head->member_count * MEMBER_SIZE_MIN > reader->rest.size;
}

static bool owners_valid(struct bytes owners, const struct layout *head,
                         const struct layout_member *members)
{
    size_t row_size = owners.size / head->parameters.partitions;

    for (size_t i = 0; i < owners.size; i++) {
        size_t column = i % row_size;

        if (owners.data[i] >= head->member_count || !may_own(&members[owners.data[i]]) ||
            memchr(owners.data + i - column, owners.data[i], column))
            return false;
    }
    return true;
}

int layout_decode(struct bytes bytes, struct layout **ret_layout)
{
    return layout_decode_known(bytes, (struct layouts_known){0}, ret_layout);
}

int layout_decode_known(struct bytes bytes, struct layouts_known known, struct layout **ret_layout)
{
    CLEANUP(layout_freep) struct layout *layout = NULL;
    CLEANUP(mem_freep) struct layout_member *members = NULL;
    struct reader reader = {.rest = bytes};
    struct layout head = {0};
    struct bytes owners = {0};
    unsigned owning = 0;

    read_head(&reader, &head);
    if (reader.failed)
        return LAYOUT_E_MALFORMED;
    members = mem_alloc(head.member_count * sizeof(*members));
    for (unsigned i = 0; i < head.member_count; i++) {
        read_member(&reader, &members[i]);
        members[i].place = format_of(&head) == FORMAT_LATER ? reader_u64(&reader) : members[i].id;
        reader.failed |= members[i].place == 0;
        owning += may_own(&members[i]);
    }
    if (format_of(&head) == FORMAT_LATER)
        owners = reader_bytes(&reader, (size_t)head.parameters.partitions *
                                           MIN(owning, head.parameters.n_max));
    head.digest = reader_u64(&reader);
    for (unsigned i = 0; i < ARRAY_SIZE(known.at) && !reader.failed; i++) {
        if (known.at[i] && known.at[i]->digest == head.digest) {
            *ret_layout = layout_ref(known.at[i]);
            return 0;
        }
    }
    /* The order of members is checked here: only one encoding of a layout is accepted. */
    if (reader.failed || reader.rest.size > 0 || !members_valid(members, head.member_count) ||
        !owners_valid(owners, &head, members))
        return LAYOUT_E_MALFORMED;
    layout = build(&head, members, owners.size > 0 ? known : (struct layouts_known){0}, owners);
    assert(layout);
    if (layout->digest != head.digest)
        return LAYOUT_E_MALFORMED;
    *ret_layout = TAKE(layout);
    return 0;
}

bool layout_owns(const struct layout *layout, unsigned partition, unsigned member)
{
    const uint16_t *owners = layout->owners + (size_t)partition * layout->owner_count;

    assert(partition < layout->parameters.partitions);
    for (unsigned k = 0; k < layout->owner_count; k++)
        if (owners[k] == member)
            return true;
    return false;
}

unsigned layout_partition(const struct layout *layout, uint64_t position)
{
    unsigned bits = (unsigned)__builtin_ctz(layout->parameters.partitions);

    return (unsigned)(position >> (64 - bits));
}

void layout_preflist(const struct layout *layout, unsigned partition, struct preflist *ret_list)
{
    assert(partition < layout->parameters.partitions);
    assert(layout->order_count <= PREFLIST_MAX);
    *ret_list = (struct preflist){.owner_count = layout->owner_count, .count = layout->order_count};
    memcpy(ret_list->member, layout->order + (size_t)partition * layout->order_count,
           layout->order_count * sizeof(*ret_list->member));
}

int layout_find(const struct layout *layout, uint64_t id)
{
    const unsigned at = LOWER_BOUND(i, layout->member_count, layout->members[i].id < id);

    return at < layout->member_count && layout->members[at].id == id ? (int)at : -1;
}

int layout_find_name(const struct layout *layout, const char *name)
{
    int removed = -1;

    for (unsigned i = 0; i < layout->member_count; i++) {
        if (strcmp(layout->members[i].name, name) != 0)
            continue;
        if (!layout->members[i].removed)
            return (int)i;
        removed = (int)i;
    }
    return removed;
}
