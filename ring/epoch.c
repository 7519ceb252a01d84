/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/epoch.h"

#include "proto/base/memory.h"
#include "ring/placement/diversion.h"
#include "ring/progress.h"
#include "ring/table.h"

enum { GOAL_JOINING = 1, GOAL_LEAVING = 2, GOAL_FULL = 4 };

enum {
    EPOCH_FORMAT = 1,
    /* Adds GOAL_FULL. Older releases must refuse it, because they would choose other owners. */
    EPOCH_FORMAT_FULL = 2,
    EPOCH_FORMAT_REGIONS = 3, /* the goals are followed by the copies of each region */
    EPOCH_FORMAT_GROUPS = 4,  /* the copies are followed by the groups and the declaration */
    EPOCH_FORMAT_INDEXES = 5, /* the declaration is followed by the secondary indexes */
};

const char *const epoch_stage_names[EPOCH_STAGES] = {"stable", "copying", "switching"};
const char *const epoch_wait_names[WAIT_KINDS] = {"",      "away", "old_version", "announce",
                                                  "agree", "copy", "hand_over"};

const char *const give_up_state_names[GIVE_UP_STATES] = {"", "planned", "if_needed", "blocked"};

static struct epoch *epoch_alloc(void)
{
    struct epoch *epoch = mem_alloc(sizeof(*epoch));

    epoch->references = 1;
    return epoch;
}

struct epoch *epoch_ref(struct epoch *epoch)
{
    assert(epoch->references > 0);
    epoch->references++;
    return epoch;
}

void epoch_free(struct epoch *epoch)
{
    if (!epoch || --epoch->references > 0)
        return;
    layout_free(epoch->from);
    layout_free(epoch->to);
    mem_free(epoch->goals);
    changes_fini(&epoch->changes);
    groups_fini(&epoch->groups);
    indexes_fini(&epoch->indexes);
    mem_free(epoch);
}

void epoch_freep(struct epoch **epoch)
{
    epoch_free(*epoch);
}

struct layout *epoch_read_layout(const struct epoch *epoch)
{
    return epoch->stage == EPOCH_SWITCHING ? epoch->to : epoch->from;
}

bool epoch_has_member(const struct epoch *epoch, uint64_t id)
{
    int index = layout_find(epoch->from, id);

    return index >= 0 && !epoch->from->members[index].removed;
}

bool epoch_awaits_return(const struct epoch *epoch, uint64_t id)
{
    return given_up_find(&epoch->given_up, id) && !epoch_has_member(epoch, id);
}

unsigned epoch_nominal_copies(const struct epoch *epoch, unsigned region)
{
    const struct layout_region *now = &epoch_read_layout(epoch)->regions[region];
    unsigned count = now->owner_count;

    assert(region < epoch->to->region_count);
    for (unsigned i = 0; i < epoch->given_up.count; i++)
        count += strcmp(epoch->given_up.at[i].region, now->name) == 0;
    /* `shoal replace` takes a member off `given_up` before its successor has the data, so count the
     * owners of the target layout too. */
    if (changes_remove_any(&epoch->changes))
        count = MAX(count, (unsigned)epoch->to->regions[region].owner_count);
    return MIN(count, (unsigned)now->copies);
}

bool epoch_region_serves(const struct epoch *epoch, unsigned region)
{
    assert(region < epoch->to->region_count);
    return epoch_read_layout(epoch)->regions[region].owner_count > 0 &&
           epoch->to->regions[region].owner_count > 0;
}

bool epoch_uses_regions(const struct epoch *epoch)
{
    return layout_uses_regions(epoch->from) || layout_uses_regions(epoch->to) ||
           epoch->goal_copies[0] != epoch->to->regions[0].copies;
}

bool epoch_has_queued_changes(const struct epoch *epoch)
{
    for (unsigned i = 0; i < epoch->to->region_count; i++)
        if (epoch->goal_copies[i] != epoch->to->regions[i].copies)
            return true;
    for (unsigned i = 0; i < epoch->to->member_count; i++) {
        const struct layout_member *member = &epoch->to->members[i];

        if (member->weight != epoch->goals[i].weight ||
            strcmp(member->zone, epoch->goals[i].zone) != 0)
            return true;
    }
    return false;
}

bool epoch_has_full(const struct epoch *epoch)
{
    for (unsigned i = 0; i < epoch->to->member_count; i++)
        if (epoch->goals[i].full)
            return true;
    return false;
}

/* --- from one epoch to the next -------------------------------------------------------------- */

static void want_present_copies(struct epoch *epoch)
{
    for (unsigned i = 0; i < epoch->to->region_count; i++)
        epoch->goal_copies[i] = (uint8_t)epoch->to->regions[i].copies;
}

struct epoch *epoch_first(struct layout *first)
{
    struct epoch *epoch = epoch_alloc();

    epoch->number = epoch->changed = 1;
    epoch->cluster = epoch->digest = first->digest;
    epoch->from = layout_ref(first);
    epoch->to = layout_ref(first);
    want_present_copies(epoch);
    epoch->goals = mem_alloc(first->member_count * sizeof(*epoch->goals));
    for (unsigned i = 0; i < first->member_count; i++) {
        epoch->goals[i].weight = first->members[i].weight;
        memcpy(epoch->goals[i].zone, first->members[i].zone, sizeof(epoch->goals[i].zone));
    }
    return epoch;
}

uint64_t epoch_next_digest(const struct epoch *epoch, uint64_t changes_digest)
{
    uint8_t both[16];

    bytes_store64(both, epoch->digest);
    bytes_store64(both + 8, changes_digest);
    return digest64(bytes_of(both, sizeof(both)));
}

static struct layouts_known layouts_of(const struct epoch *epoch)
{
    return epoch ? (struct layouts_known){{epoch->from, epoch->to}} : (struct layouts_known){0};
}

static bool same_owners(const struct layout *a, const struct layout *b)
{
    assert(a->member_count == b->member_count);
    for (unsigned p = 0; p < a->parameters.partitions; p++) {
        for (unsigned k = 0; k < a->owner_count; k++)
            if (!layout_owns(b, p, a->owners[(size_t)p * a->owner_count + k]))
                return false;
    }
    return a->owner_count == b->owner_count;
}

static void become_stable(struct epoch *next, struct table *table, enum table_column column,
                          struct layouts_known known, uint64_t version)
{
    table_drop_removed(table, column);
    for (unsigned i = 0; i < table->count; i++) {
        struct table_row *row = &table->rows[i];

        row->goal.joining &= column == TABLE_TO ? row->to_weight == 0 : row->goal.leaving;
    }
    next->stage = EPOCH_STABLE;
    next->from = table_layout(table, column, known, version);
    next->to = layout_ref(next->from);
}

static struct layout *goal_layout(const struct table *table, const struct layout *from,
                                  const struct epoch *epoch)
{
    CLEANUP(layout_freep)
    struct layout *placed = table_layout(table, TABLE_GOAL, layouts_of(epoch), from->version + 1);
    bool full[LAYOUT_MEMBERS_MAX] = {0};

    for (unsigned i = 0; i < table->count; i++)
        full[layout_find(from, table->rows[i].member.id)] = table->rows[i].goal.full;
    return diversion_layout(from, placed, full);
}

static void aim_at_goals(struct epoch *next, struct table *table, const struct epoch *epoch)
{
    uint64_t version = epoch->to->version + 1;
    CLEANUP(layout_freep) struct layout *from = NULL;
    CLEANUP(layout_freep) struct layout *to = NULL;

    table_drop_removed(table, TABLE_FROM);
    from = table_layout(table, TABLE_FROM, layouts_of(epoch), version);
    to = goal_layout(table, from, epoch);
    if (same_owners(from, to)) {
        become_stable(next, table, TABLE_GOAL, (struct layouts_known){{to}}, version);
        return;
    }
    next->stage = EPOCH_COPYING;
    next->from = TAKE(from);
    next->to = TAKE(to);
}

/* Carries over the list of automatically removed members. An entry is dropped once the member has
 * fully rejoined, or can never rejoin because its name is taken or its region is gone. */
static void keep_given_up(struct epoch *next, const struct table *table)
{
    for (unsigned i = 0; i < table->given_up.count; i++) {
        const struct given_up_member *member = &table->given_up.at[i];
        const int row = table_find_name(table, member->name);

        if (table_find_region(table, member->region) < 0)
            continue;
        if (row < 0 || (table->rows[row].member.id == member->id && next->stage != EPOCH_STABLE))
            given_up_add(&next->given_up, member);
    }
}

static void change_table(struct epoch *next, const struct epoch *epoch)
{
    CLEANUP(mem_freep) struct table *table = table_new(epoch, &next->changes);

    if (epoch->stage == EPOCH_SWITCHING) /* reads use the new owners: there is no way back */
        become_stable(next, table, TABLE_TO, layouts_of(epoch), epoch->to->version + 1);
    else
        aim_at_goals(next, table, epoch);
    next->held_until_ms = table->held_until_ms;
    keep_given_up(next, table);
    next->goals = mem_alloc(table->count * sizeof(*next->goals));
    for (unsigned i = 0; i < table->count; i++)
        next->goals[layout_find(next->from, table->rows[i].member.id)] = table->rows[i].goal;
    for (unsigned i = 0; i < table->region_count; i++)
        next->goal_copies[i] = (uint8_t)table->regions[i].copies[TABLE_GOAL];
    if (next->stage != EPOCH_STABLE || epoch_has_queued_changes(next))
        return;
    for (unsigned i = 0; i < table->count; i++)
        next->goals[i].full = false;
}

/* Declarations that race may not all fit. Every member skips the same ones, because the changes are
 * sorted. */
static void change_indexes(struct epoch *next, const struct epoch *epoch)
{
    next->indexes = indexes_copy(&epoch->indexes);
    for (unsigned i = 0; i < next->changes.count; i++) {
        const struct change *change = &next->changes.at[i];

        if (change->kind == CHANGE_DROP_INDEX)
            indexes_remove(&next->indexes, &change->index);
        else if (change->kind == CHANGE_INDEX)
            (void)indexes_add(&next->indexes, &change->index);
    }
}

/* Whether the next epoch gets new layouts, which makes repairs and handovers start over. */
static bool needs_new_table(const struct epoch *epoch, const struct changes *changes)
{
    /* Declaring a bucket's groups also makes new layouts, so that clients refetch them and learn
     * the groups. */
    if (epoch->stage == EPOCH_SWITCHING || epoch_has_queued_changes(epoch) ||
        epoch->declaration.stage != DECLARATION_NONE)
        return true;
    /* A change ends an epoch even if the copy is unfinished, so reads must not switch yet. */
    if (epoch->stage == EPOCH_COPYING)
        return changes->count > 0;
    return changes->count > changes_of_indexes(changes);
}

struct epoch *epoch_next(const struct epoch *epoch, const struct changes *changes)
{
    struct epoch *next = epoch_alloc();

    next->number = next->changed = epoch->number + 1;
    next->cluster = epoch->cluster;
    next->digest = epoch_next_digest(epoch, changes->digest);
    changes_join(&next->changes, changes);
    change_indexes(next, epoch);
    if (needs_new_table(epoch, changes)) {
        change_table(next, epoch);
        declaration_advance(next, epoch);
        assert(epoch_read_layout(next)->version > epoch_read_layout(epoch)->version);
        return next;
    }
    if (epoch->stage == EPOCH_COPYING)
        next->stage = EPOCH_SWITCHING;
    else
        next->changed = epoch->changed;
    next->given_up = epoch->given_up;
    next->groups = groups_copy(&epoch->groups);
    next->from = layout_ref(epoch->from);
    next->to = layout_ref(epoch->to);
    next->goals = mem_copy(epoch->goals, epoch->to->member_count * sizeof(*epoch->goals));
    memcpy(next->goal_copies, epoch->goal_copies, sizeof(next->goal_copies));
    return next;
}

/* --- bytes ----------------------------------------------------------------------------------- */

static void append_layout(struct buffer *buffer, const struct layout *layout)
{
    CLEANUP(buffer_fini) struct buffer encoded = {0};

    layout_encode(layout, &encoded);
    buffer_append_u32(buffer, (uint32_t)encoded.size);
    buffer_append(buffer, encoded.data, encoded.size);
}

static uint8_t format_of(const struct epoch *epoch)
{
    if (epoch->indexes.count > 0)
        return EPOCH_FORMAT_INDEXES;
    if (epoch_uses_groups(epoch))
        return EPOCH_FORMAT_GROUPS;
    if (epoch_uses_regions(epoch))
        return EPOCH_FORMAT_REGIONS;
    return epoch_has_full(epoch) ? EPOCH_FORMAT_FULL : EPOCH_FORMAT;
}

void epoch_encode(const struct epoch *epoch, struct buffer *buffer)
{
    assert((epoch->stage == EPOCH_STABLE) == (epoch->from == epoch->to));
    buffer_append_u8(buffer, format_of(epoch));
    buffer_append_u64(buffer, epoch->number);
    buffer_append_u64(buffer, epoch->cluster);
    buffer_append_u64(buffer, epoch->digest);
    buffer_append_u64(buffer, epoch->changed);
    buffer_append_u64(buffer, epoch->held_until_ms);
    buffer_append_u8(buffer, (uint8_t)epoch->stage);
    append_layout(buffer, epoch->from);
    if (epoch->stage != EPOCH_STABLE)
        append_layout(buffer, epoch->to);
    for (unsigned i = 0; i < epoch->to->member_count; i++) {
        const struct epoch_goal *goal = &epoch->goals[i];

        buffer_append_u32(buffer, goal->weight);
        buffer_append_u8(buffer, (uint8_t)((goal->joining ? GOAL_JOINING : 0) |
                                           (goal->leaving ? GOAL_LEAVING : 0) |
                                           (goal->full ? GOAL_FULL : 0)));
        buffer_append_sized_text(buffer, goal->zone);
    }
    if (format_of(epoch) >= EPOCH_FORMAT_REGIONS)
        buffer_append(buffer, epoch->goal_copies, epoch->to->region_count);
    if (format_of(epoch) >= EPOCH_FORMAT_GROUPS) {
        groups_encode(&epoch->groups, buffer);
        declaration_encode(&epoch->declaration, buffer);
    }
    if (format_of(epoch) >= EPOCH_FORMAT_INDEXES)
        indexes_encode(&epoch->indexes, buffer);
    changes_encode(&epoch->changes, buffer);
    given_up_encode(&epoch->given_up, buffer);
}

static uint64_t read_number(struct reader *reader)
{
    const unsigned format = reader_u8(reader);

    return format >= EPOCH_FORMAT && format <= EPOCH_FORMAT_INDEXES ? reader_u64(reader) : 0;
}

uint64_t epoch_encoded_number(struct bytes bytes)
{
    return read_number(&(struct reader){.rest = bytes});
}

static bool same_members(const struct layout *a, const struct layout *b)
{
    if (a->member_count != b->member_count || a->region_count != b->region_count ||
        memcmp(&a->parameters, &b->parameters, sizeof(a->parameters)) != 0)
        return false;
    for (unsigned i = 0; i < a->member_count; i++) {
        if (a->members[i].id != b->members[i].id ||
            a->members[i].placement_id != b->members[i].placement_id ||
            a->members[i].region != b->members[i].region)
            return false;
    }
    for (unsigned i = 0; i < a->region_count; i++)
        if (strcmp(a->regions[i].name, b->regions[i].name) != 0)
            return false;
    return true;
}

static bool read_layouts(struct reader *reader, struct layouts_known known, struct epoch *epoch)
{
    if (layout_decode_known(reader_bytes(reader, reader_u32(reader)), known, &epoch->from) != 0)
        return false;
    if (epoch->stage == EPOCH_STABLE) {
        epoch->to = layout_ref(epoch->from);
        return true;
    }
    return layout_decode_known(reader_bytes(reader, reader_u32(reader)), known, &epoch->to) == 0 &&
           epoch->from->version < epoch->to->version && same_members(epoch->from, epoch->to);
}

int epoch_decode(struct bytes bytes, const struct epoch *known, struct epoch **ret_epoch)
{
    CLEANUP(epoch_freep) struct epoch *epoch = epoch_alloc();
    struct reader reader = {.rest = bytes};

    epoch->number = read_number(&reader);
    epoch->cluster = reader_u64(&reader);
    epoch->digest = reader_u64(&reader);
    epoch->changed = reader_u64(&reader);
    epoch->held_until_ms = reader_u64(&reader);
    epoch->stage = (enum epoch_stage)reader_u8(&reader);
    if (epoch->changed == 0 || epoch->changed > epoch->number || epoch->stage >= EPOCH_STAGES ||
        !read_layouts(&reader, layouts_of(known), epoch))
        return EPOCH_E_MALFORMED;
    epoch->goals = mem_alloc(epoch->to->member_count * sizeof(*epoch->goals));
    for (unsigned i = 0; i < epoch->to->member_count; i++) {
        struct epoch_goal *goal = &epoch->goals[i];
        unsigned flags;

        goal->weight = reader_u32(&reader);
        flags = reader_u8(&reader);
        goal->joining = flags & GOAL_JOINING;
        goal->leaving = flags & GOAL_LEAVING;
        goal->full = flags & GOAL_FULL;
        reader_sized_text(&reader, goal->zone, ZONE_SIZE_MAX);
        reader.failed |= goal->weight > 0 && (goal->leaving || epoch->from->members[i].removed);
    }
    want_present_copies(epoch);
    for (unsigned i = 0; bytes.data[0] >= EPOCH_FORMAT_REGIONS && i < epoch->to->region_count;
         i++) {
        epoch->goal_copies[i] = reader_u8(&reader);
        reader.failed |= epoch->goal_copies[i] < 1 || epoch->goal_copies[i] > LAYOUT_OWNERS_MAX;
    }
    if (bytes.data[0] >= EPOCH_FORMAT_GROUPS) {
        groups_read(&reader, &epoch->groups);
        epoch->declaration = declaration_read(&reader);
    }
    if (bytes.data[0] >= EPOCH_FORMAT_INDEXES)
        indexes_read(&reader, &epoch->indexes);
    changes_read(&reader, &epoch->changes);
    given_up_read(&reader, &epoch->given_up);
    if (reader.failed || reader.rest.size > 0)
        return EPOCH_E_MALFORMED;
    *ret_epoch = TAKE(epoch);
    return 0;
}
