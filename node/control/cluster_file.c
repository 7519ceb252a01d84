/* SPDX-License-Identifier: Apache-2.0
 *
 * The file `cluster`, and what else the control reads from the data directory. Each version appends
 * its fields, so older ones can read the file until the member table changes. On a full disk,
 * zeroes follow the last field (node/io/disk/slots.h), so they must mean the same as a missing
 * field. */
#include "node/control/cluster_file.h"

#include "node/base/small_file.h"
#include "node/control/addresses.h"
#include "node/control/identity.h"
#include "node/control/machine.h"
#include "node/control/store_fate.h"
#include "node/store/state_file.h"

#include <inttypes.h>

constexpr uint64_t CLUSTER_MAGIC = 0x3172657473756c63; /* "cluster1" */

static void append_address(struct buffer *file, const struct address *address)
{
    buffer_append(file, address->ip, sizeof(address->ip));
    buffer_append_u16(file, address->port);
}

static struct address read_address(struct reader *reader)
{
    struct address address;

    for (size_t i = 0; i < sizeof(address.ip); i++)
        address.ip[i] = reader_u8(reader);
    address.port = reader_u16(reader);
    return address;
}

static void append_epoch(struct buffer *file, const struct control *control)
{
    CLEANUP(buffer_fini) struct buffer epoch = {0};

    assert(control->layout == control->epoch->from);
    epoch_encode(control->epoch, &epoch);
    buffer_append_u32(file, (uint32_t)epoch.size);
    buffer_append(file, epoch.data, epoch.size);
    buffer_append_u64(file, control->agreement.removed_in);
    buffer_append_u64(file, control->store_accepted_in);
    buffer_append_u64(file, control->first_store_id);
    changes_encode(&control->wanted, file);
}

static void append_members(struct buffer *file, const struct control *control)
{
    buffer_append_u8(file, control->founding.on_probation);
    buffer_append_u16(file, (uint16_t)control->addresses.count);
    for (unsigned i = 0; i < control->addresses.count; i++) {
        buffer_append_u64(file, control->addresses.at[i].id);
        append_address(file, &control->addresses.at[i].address);
    }
}

static void read_members(struct reader *reader, struct control *control)
{
    unsigned count;

    control->founding.on_probation = reader_u8(reader);
    count = reader_u16(reader);
    reader->failed |= count > ARRAY_SIZE(control->addresses.at);
    for (unsigned i = 0; i < count && !reader->failed; i++) {
        control->addresses.at[i].id = reader_u64(reader);
        control->addresses.at[i].address = read_address(reader);
    }
    /* A node at a new address may be a copy, and the saved addresses would lead it to the original
     * cluster. */
    if (!reader->failed && !control_has_moved(control))
        control->addresses.count = count;
}

/* A node that returns has no epoch, but it needs the members' addresses to find them again. */
static void append_returning_node(struct buffer *file, const struct control *control)
{
    buffer_append_u32(file, 0);
    buffer_append_u64(file, control->agreement.returns_from);
    buffer_append_u64(file, 0);
    buffer_append_u64(file, 0);
    append_members(file, control);
}

void control_persist(struct control *control)
{
    bool moving = control_has_moved(control);
    const bool is_member = control->epoch && control->standing != STANDING_RETURNING;
    CLEANUP(buffer_fini) struct buffer file = {0};
    CLEANUP(buffer_fini) struct buffer layout = {0};

    assert(control->identity.banned.count <= ARRAY_SIZE(control->identity.banned.at));
    assert(control->incarnation != 0);
    if (control->config.read_only)
        return;
    if (is_member)
        layout_encode(control->layout, &layout);
    small_file_begin(&file, CLUSTER_MAGIC);
    buffer_append_u64(&file, control->incarnation);
    buffer_append_u8(&file, control->formed && control->standing != STANDING_RETURNING);
    buffer_append_u32(&file, (uint32_t)layout.size);
    buffer_append(&file, layout.data, layout.size);
    append_address(&file, moving ? &control->identity.served_at : &control->config.node_address);
    buffer_append_u8(&file, (uint8_t)control->identity.banned.count);
    for (unsigned i = 0; i < control->identity.banned.count; i++)
        append_address(&file, &control->identity.banned.at[i]);
    if (is_member) {
        append_epoch(&file, control);
        (void)control_note_addresses(control);
        append_members(&file, control);
        buffer_append_u32(&file, control->features);
    } else if (control->agreement.returns_from) {
        append_returning_node(&file, control);
    }
    small_file_replace(control->effects, NODE_FILE_CLUSTER, &file);
}

struct cluster_file {
    uint64_t incarnation;
    bool formed, cut;
    /* These are encoded. `wanted` reaches to the end of the file. */
    struct bytes layout, epoch, wanted;
    uint64_t removed_in, store_accepted_in, first_store_id;
    struct address served_at;
    struct gate_addresses banned;
};

static bool read_cluster(struct bytes bytes, struct cluster_file *ret_file)
{
    struct reader reader = {0};

    *ret_file = (struct cluster_file){0};
    if (!bytes.data || !small_file_open(bytes, CLUSTER_MAGIC, &reader))
        return false;
    ret_file->incarnation = reader_u64(&reader);
    ret_file->formed = reader_u8(&reader);
    ret_file->layout = reader_bytes(&reader, reader_u32(&reader));
    if (reader.rest.size > 0) { /* nodes before 0.2 end here */
        ret_file->served_at = read_address(&reader);
        ret_file->banned.count = reader_u8(&reader);
        reader.failed |= ret_file->banned.count > ARRAY_SIZE(ret_file->banned.at);
        for (unsigned i = 0; i < ret_file->banned.count && !reader.failed; i++)
            ret_file->banned.at[i] = read_address(&reader);
    }
    if (reader.rest.size > 0) {
        ret_file->epoch = reader_bytes(&reader, reader_u32(&reader));
        ret_file->removed_in = reader_u64(&reader);
        ret_file->store_accepted_in = reader_u64(&reader);
        ret_file->first_store_id = reader_u64(&reader);
        ret_file->wanted = reader.rest;
    }
    ret_file->cut = reader.failed;
    return true;
}

struct kept_cluster kept_cluster_read(struct bytes cluster_file, uint64_t node_id)
{
    CLEANUP(layout_freep) struct layout *layout = NULL;
    struct cluster_file file;
    struct kept_cluster kept;
    int self;

    if (!read_cluster(cluster_file, &file) || file.cut)
        return (struct kept_cluster){.standing = cluster_file.data ? KEPT_DAMAGED : KEPT_NOTHING};
    kept = (struct kept_cluster){.incarnation = file.incarnation,
                                 .store_id = file.first_store_id,
                                 .store_accepted_in = file.store_accepted_in,
                                 .layout = file.layout,
                                 .epoch = file.epoch};
    if (file.layout.size == 0) {
        kept.standing = file.removed_in != 0 ? KEPT_RETURNING : KEPT_NOTHING;
        return kept;
    }
    if (layout_decode(file.layout, &layout) != 0)
        return (struct kept_cluster){.standing = KEPT_DAMAGED};
    kept.standing = KEPT_MEMBER;
    kept.single_replica = layout->owner_count == 1;
    self = layout_find(layout, node_id);
    if (kept.store_id == 0 && self >= 0)
        kept.store_id = layout->members[self].store_id;
    return kept;
}

/* Decodes the epoch, or builds the first epoch from the layout, which is all that versions without
 * epochs wrote. Returns NULL if there is neither, or if it is malformed. */
static struct epoch *read_epoch(struct bytes epoch, struct bytes layout, const struct epoch *known)
{
    CLEANUP(layout_freep) struct layout *first = NULL;
    struct epoch *result;

    if (epoch.size > 0)
        return epoch_decode(epoch, known, &result) == 0 ? result : NULL;
    return layout_decode(layout, &first) == 0 ? epoch_first(first) : NULL;
}

int control_check_region(const struct control *control, char *ret_error)
{
    const struct layout *layout = control->epoch->from;
    const unsigned region = layout->members[layout_find(layout, control->config.node_id)].region;
    char known[REGION_LIST_SIZE];

    if (layout_find_region(layout, control->config.region) == (int)region)
        return 0;
    layout_list_regions(layout, known);
    return node_refuse(ret_error,
                       "this node is a member of the region %s, but the configuration says "
                       "region=%s: a member cannot change its region (the cluster has %s)",
                       layout->regions[region].name, region_name(control->config.region), known);
}

static int check_layout(const struct control *control, char *ret_error)
{
    const struct layout_parameters *formed = &control->epoch->from->parameters;

    if (!epoch_has_member(control->epoch, control->config.node_id)) {
        return node_refuse(
            ret_error, "the layout in the file \"cluster\" in the data directory leaves this node "
                       "out: it is of another cluster; move it away");
    }
    if (formed->partitions == control->config.partitions && formed->n_max == control->config.n_max)
        return control_check_region(control, ret_error);
    return node_refuse(
        ret_error,
        "the cluster was formed with partitions=%u and n_max=%u; the configuration "
        "says partitions=%u and n_max=%u: these cannot be changed%s",
        formed->partitions, formed->n_max, control->config.partitions, control->config.n_max,
        formed->n_max == control->config.n_max
            ? ""
            : "; `shoal replicas` changes the number of replicas of a running cluster");
}

static int load_cluster(struct control *control, struct bytes bytes, char *ret_error)
{
    struct cluster_file file;
    struct reader wanted;

    assert(!control->epoch);
    if (!read_cluster(bytes, &file)) {
        return node_refuse(
            ret_error, "the file \"cluster\" in the data directory is damaged: move it away; the "
                       "store and the other nodes know the layout, too");
    }
    control->kept_incarnation = file.incarnation;
    control->formed = file.formed;
    control->identity.served_at = file.served_at;
    control->identity.banned = file.banned;
    if (file.epoch.size > 0)
        control->agreement.removed_in = file.removed_in;
    else
        control->agreement.returns_from = file.removed_in;
    control->store_accepted_in = file.store_accepted_in;
    control->first_store_id = file.first_store_id;
    control->epoch = read_epoch(file.epoch, file.layout, NULL);
    wanted = (struct reader){.rest = file.wanted};
    if (file.epoch.size > 0)
        changes_read(&wanted, &control->wanted);
    if (wanted.rest.size > 0) /* nodes before 0.3 end here */
        read_members(&wanted, control);
    if (wanted.rest.size > 0)
        control->features = reader_u32(&wanted) & FEATURES_KNOWN;
    if (file.cut || wanted.failed || (file.layout.size && !control->epoch)) {
        return node_refuse(ret_error,
                           "the layout in the file \"cluster\" was written by another version of "
                           "Shoal");
    }
    return 0;
}

/* Takes a loop's epoch from its file `state` if the file `cluster` has none or an older one. It
 * refuses an epoch of another cluster, because under that layout no record of the store would be
 * found. */
static int load_served(struct control *control, struct bytes state_file, char *ret_error)
{
    CLEANUP(epoch_freep) struct epoch *served = NULL;
    const struct epoch *known = control->epoch;
    struct state_file state;

    if (state_file.data && state_file_decode(state_file, &state) == 0)
        served = read_epoch(state.epoch, state.layout, known);
    if (!served)
        return 0; /* the loop itself reports an unusable `state` */
    if (!known || (known->cluster == served->cluster && known->number < served->number)) {
        epoch_free(control->epoch);
        control->epoch = TAKE(served);
        control->formed = true;
        changes_fini(&control->wanted);
        return 0;
    }
    if (known->cluster == served->cluster)
        return 0;
    return node_refuse(
        ret_error,
        "the file \"cluster\" in the data directory has the layout %016" PRIx64
        ", but the store was filled under %016" PRIx64
        ": one of them is of another cluster; move \"cluster\" away to go on with the "
        "store's",
        control->epoch->cluster, served->cluster);
}

int control_load(struct control *control, const struct bytes *states, char *ret_error)
{
    struct bytes cluster = control->config.cluster_file;

    assert(!control->gossip);
    control->config.cluster_file = control->config.state_file = bytes_of(NULL, 0);
    if (cluster.data && load_cluster(control, cluster, ret_error) != 0)
        return NODE_E_CONFIG;
    for (unsigned i = 0; i < control->config.loops; i++)
        if (load_served(control, states[i], ret_error) != 0)
            return NODE_E_CONFIG;
    if (!control->epoch)
        return 0;
    if (check_layout(control, ret_error) != 0)
        return NODE_E_CONFIG;
    control->layout = control->epoch->from;
    agreement_resume(&control->agreement, control->epoch);
    agreement_want(&control->agreement, &control->wanted);
    return 0;
}
