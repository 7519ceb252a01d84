/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/layout.h"

#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "proto/base/partition.h"
#include "ring/placement/tables.h"

#include <stdio.h>

enum {
    FORMAT_FIRST = 1,
    FORMAT_LATER = 2, /* adds each member's placement id, and the owners at the end */
    /* Like the two above, plus the regions before the members, and each member's region. */
    FORMAT_REGIONS = 3,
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
    return q >= LAYOUT_PARTITIONS_MIN && q <= LAYOUT_PARTITIONS_MAX && BITS_COUNT(q) == 1;
}

static bool may_own(const struct layout_member *member)
{
    return member->weight > 0;
}

static bool text_valid(const char *text, size_t size_max)
{
    return strnlen(text, size_max + 1) <= size_max;
}

static bool regions_valid(const struct layout *head, const struct layout_member *members)
{
    unsigned used = 0;

    for (unsigned i = 0; i < head->region_count; i++) {
        const struct layout_region *region = &head->regions[i];

        if (region->name[0] == '\0' || layout_find_region(head, region->name) != (int)i ||
            region->copies < 1 || region->copies > LAYOUT_OWNERS_MAX)
            return false;
    }
    for (unsigned i = 0; i < head->member_count; i++)
        used |= 1U << MIN((unsigned)members[i].region, REGIONS_MAX);
    return used == (1U << head->region_count) - 1;
}

/* The members must already be sorted by id. */
static bool members_valid(const struct layout *head, const struct layout_member *members)
{
    const unsigned count = head->member_count;
    bool any = false;

    for (unsigned i = 0; i < count; i++) {
        if (members[i].id == 0 || (i > 0 && members[i - 1].id >= members[i].id))
            return false;
        if (members[i].name[0] == '\0' || !text_valid(members[i].name, NODE_NAME_SIZE_MAX))
            return false;
        if (!text_valid(members[i].zone, ZONE_SIZE_MAX))
            return false;
        for (unsigned k = 0; k < i; k++)
            if (members[k].placement_id == members[i].placement_id)
                return false;
        any = any || may_own(&members[i]);
    }
    return any && regions_valid(head, members);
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

static void append_member(struct buffer *buffer, const struct layout_member *member)
{
    buffer_append_u64(buffer, member->id);
    buffer_append_u64(buffer, member->rev);
    buffer_append_u64(buffer, member->store_id);
    buffer_append_u32(buffer, member->weight);
    buffer_append_u8(buffer, member->removed);
    buffer_append_sized_text(buffer, member->name);
    buffer_append_sized_text(buffer, member->zone);
}

static bool is_later(const struct layout *layout)
{
    return layout->version > 1;
}

static uint8_t format_of(const struct layout *layout)
{
    if (layout_uses_regions(layout))
        return FORMAT_REGIONS;
    return is_later(layout) ? FORMAT_LATER : FORMAT_FIRST;
}

static void append_regions(struct buffer *buffer, const struct layout *layout)
{
    buffer_append_u8(buffer, (uint8_t)layout->region_count);
    for (unsigned i = 0; i < layout->region_count; i++) {
        buffer_append_sized_text(buffer, layout->regions[i].name);
        buffer_append_u8(buffer, (uint8_t)layout->regions[i].copies);
    }
}

/* Encodes everything except the tables and the digest. */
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
    if (layout_uses_regions(layout))
        append_regions(buffer, layout);
    buffer_append_u16(buffer, (uint16_t)layout->member_count);
    for (unsigned i = 0; i < layout->member_count; i++) {
        append_member(buffer, &layout->members[i]);
        if (layout_uses_regions(layout))
            buffer_append_u8(buffer, layout->members[i].region);
        if (is_later(layout))
            buffer_append_u64(buffer, layout->members[i].placement_id);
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
    return digest ? digest : 1; /* 0 is reserved for "no layout" */
}

/* Builds a layout from the header fields in `head` and the members. NULL: invalid members. */
static struct layout *build(const struct layout *head, const struct layout_member *members,
                            struct layouts_known known, struct bytes owners)
{
    CLEANUP(layout_freep) struct layout *layout = mem_copy(head, sizeof(*head));

    layout->references = 1;
    layout->members = mem_copy(members, head->member_count * sizeof(*members));
    for (unsigned i = 0; i < head->member_count; i++)
        if (members[i].placement_id == 0 || !is_later(head))
            layout->members[i].placement_id = members[i].id;
    sort_members(layout->members, head->member_count);
    if (!members_valid(head, layout->members))
        return NULL;
    tables_fill(layout, known, owners);
    layout->digest = digest_of(layout);
    return TAKE(layout);
}

static struct region_list default_region(const struct layout_parameters *parameters)
{
    return (struct region_list){1, {{.name = REGION_DEFAULT, .copies = parameters->n_max}}};
}

static void set_regions(struct layout *head, const struct region_list *regions)
{
    assert(regions->count <= REGIONS_MAX);
    head->region_count = regions->count;
    memcpy(head->regions, regions->at, sizeof(head->regions));
}

int layout_new(const struct layout_parameters *parameters, uint64_t version,
               const struct layout_member *members, unsigned member_count,
               struct layout **ret_layout)
{
    const struct region_list regions = default_region(parameters);

    return layout_new_in(&regions, parameters, version, members, member_count, ret_layout);
}

int layout_new_in(const struct region_list *regions, const struct layout_parameters *parameters,
                  uint64_t version, const struct layout_member *members, unsigned member_count,
                  struct layout **ret_layout)
{
    struct layout head = {
        .version = version, .parameters = *parameters, .member_count = member_count};
    struct layout *layout;

    assert(parameters_valid(parameters));
    assert(version > 0);
    if (member_count == 0 || member_count > LAYOUT_MEMBERS_MAX)
        return LAYOUT_E_MEMBERS;
    set_regions(&head, regions);
    layout = build(&head, members, (struct layouts_known){0}, bytes_of(NULL, 0));
    if (!layout)
        return LAYOUT_E_MEMBERS;
    *ret_layout = layout;
    return 0;
}

struct layout *layout_derive(struct layouts_known known, uint64_t version,
                             const struct region_list *regions, const struct layout_member *members,
                             unsigned member_count)
{
    struct layout head = {
        .version = version, .parameters = known.at[0]->parameters, .member_count = member_count};
    struct layout *layout;

    assert(version > 1 && member_count <= LAYOUT_MEMBERS_MAX);
    set_regions(&head, regions);
    layout = build(&head, members, known, bytes_of(NULL, 0));
    assert(layout);
    return layout;
}

struct layout *layout_with_owners(const struct layout *layout, struct bytes owners)
{
    struct layout head = {.version = layout->version,
                          .parameters = layout->parameters,
                          .region_count = layout->region_count,
                          .member_count = layout->member_count};

    assert(owners.size == (size_t)layout->parameters.partitions * layout->owner_count);
    memcpy(head.regions, layout->regions, sizeof(head.regions));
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
    if (is_later(layout)) {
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
    reader_sized_text(reader, ret_member->name, NODE_NAME_SIZE_MAX);
    reader_sized_text(reader, ret_member->zone, ZONE_SIZE_MAX);
    reader->failed |= removed > 1;
}

static void read_key(struct reader *reader, uint8_t ret_key[static HASH_KEY_SIZE])
{
    struct bytes key = reader_bytes(reader, HASH_KEY_SIZE);

    if (!reader->failed)
        memcpy(ret_key, key.data, HASH_KEY_SIZE);
}

static void read_regions(struct reader *reader, unsigned format, struct layout *head)
{
    struct region_list regions = default_region(&head->parameters);

    if (format == FORMAT_REGIONS) {
        const unsigned count = reader_u8(reader);

        reader->failed |= count > REGIONS_MAX;
        for (regions.count = 0; regions.count < count && !reader->failed; regions.count++) {
            reader_sized_text(reader, regions.at[regions.count].name, REGION_NAME_SIZE_MAX);
            regions.at[regions.count].copies = reader_u8(reader);
        }
    }
    set_regions(head, &regions);
    reader->failed |= format != format_of(head);
}

/* Reads the fields before the members, including their count. */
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
    if (placement != LAYOUT_PLACEMENT_VERSION || ret_head->version == 0 ||
        !parameters_valid(&ret_head->parameters) || ret_head->parent_count > LAYOUT_PARENTS_MAX) {
        reader->failed = true;
        return;
    }
    for (unsigned i = 0; i < ret_head->parent_count; i++) {
        ret_head->parents[i] = reader_u64(reader);
        reader->failed |= ret_head->parents[i] <= (i ? ret_head->parents[i - 1] : 0);
    }
    read_regions(reader, format, ret_head);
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
        const struct layout_region *region;

        if (owners.data[i] >= head->member_count || !may_own(&members[owners.data[i]]) ||
            memchr(owners.data + i - column, owners.data[i], column))
            return false;
        region = &head->regions[members[owners.data[i]].region];
        if (column < region->owner_first || column >= region->owner_first + region->owner_count)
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

    read_head(&reader, &head);
    if (reader.failed)
        return LAYOUT_E_MALFORMED;
    members = mem_alloc(head.member_count * sizeof(*members));
    for (unsigned i = 0; i < head.member_count; i++) {
        read_member(&reader, &members[i]);
        members[i].region = layout_uses_regions(&head) ? reader_u8(&reader) : 0;
        members[i].placement_id = is_later(&head) ? reader_u64(&reader) : members[i].id;
        reader.failed |= members[i].placement_id == 0;
    }
    tables_measure(&head, members);
    if (is_later(&head))
        owners = reader_bytes(&reader, (size_t)head.parameters.partitions * head.owner_count);
    head.digest = reader_u64(&reader);
    for (unsigned i = 0; i < ARRAY_SIZE(known.at) && !reader.failed; i++) {
        if (known.at[i] && known.at[i]->digest == head.digest) {
            *ret_layout = layout_ref(known.at[i]);
            return 0;
        }
    }
    /* This also refuses unsorted members, so that each layout has only one encoding. */
    if (reader.failed || reader.rest.size > 0 || !members_valid(&head, members) ||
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
    return partition_of(position, layout->parameters.partitions);
}

void layout_preflist(const struct layout *layout, unsigned region, unsigned partition,
                     struct preflist *ret_list)
{
    const struct layout_region *part = &layout->regions[region];

    assert(partition < layout->parameters.partitions);
    assert(part->order_count <= PREFLIST_MAX);
    *ret_list = (struct preflist){.owner_count = part->owner_count, .count = part->order_count};
    memcpy(ret_list->member,
           layout->order + (size_t)partition * layout->order_count + part->order_first,
           part->order_count * sizeof(*ret_list->member));
}

bool layout_uses_regions(const struct layout *layout)
{
    return layout->region_count != 1 || layout->regions[0].copies != layout->parameters.n_max ||
           strcmp(layout->regions[0].name, REGION_DEFAULT) != 0;
}

int layout_find_region(const struct layout *layout, const char *name)
{
    for (unsigned i = 0; i < layout->region_count; i++)
        if (strcmp(layout->regions[i].name, region_name(name)) == 0)
            return (int)i;
    return -1;
}

void region_append_name(char text[static REGION_LIST_SIZE], const char *name)
{
    const size_t size = strlen(text);

    (void)snprintf(text + size, REGION_LIST_SIZE - size, "%s%s", size > 0 ? ", " : "", name);
}

void layout_list_regions(const struct layout *layout, char ret_text[static REGION_LIST_SIZE])
{
    ret_text[0] = '\0';
    for (unsigned i = 0; i < layout->region_count; i++)
        region_append_name(ret_text, layout->regions[i].name);
}

void layout_number_zones(const struct layout *layout, unsigned ret_zones[static LAYOUT_MEMBERS_MAX])
{
    const struct layout_member *members = layout->members;

    for (unsigned i = 0; i < layout->member_count; i++) {
        unsigned first = 0;

        while (members[first].region != members[i].region ||
               strcmp(members[first].zone, members[i].zone) != 0)
            first++;
        ret_zones[i] = first;
    }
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
