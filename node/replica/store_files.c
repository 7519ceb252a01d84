/* SPDX-License-Identifier: Apache-2.0 */
#include "node/cluster/member_stores.h"
#include "node/replica/private.h"
#include "node/store/state_file.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    FORMAT_SIZE = 256,
};

void replica_save_state(struct replica *replica, bool clean)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    CLEANUP(buffer_fini) struct buffer layout = {0}, epoch = {0};
    CLEANUP(buffer_fini) struct buffer peer_starts = {0};
    CLEANUP(buffer_fini) struct buffer sorted = {0};
    CLEANUP(buffer_fini) struct buffer bookmarks = {0};
    struct store_status status = {.log_end = replica->files.log_end, .scrub = replica->files.scrub};
    struct state_file file = {.store_id = replica->env->store_id,
                              .incarnation = replica->env->incarnation,
                              .loops = replica->env->config.loops,
                              .clean = clean && !replica->files.crash_unnoted,
                              .lost_history =
                                  replica->files.lost_history || replica_writes_at_risk(replica),
                              .recovered = replica->files.recovered};

    assert(file.incarnation != 0);
    assert(!clean || replica->synced >= replica->appended);
    if (replica->env->config.read_only)
        return;
    if (replica->store)
        store_status(replica->store, &status);
    file.purged_below = replica->files.purged_below;
    file.outdated_below = replica->files.outdated_below;
    file.horizon = replica->horizon.epoch;
    file.entered_wall_ms = replica->purge_times.entered_wall_ms;
    file.log_end = status.log_end;
    file.scrub = status.scrub;
    file.trusted = replica->trust.distrust == DISTRUST_NONE;
    file.starts = replica->trust.starts;
    peers_save_starts(replica->peers, &peer_starts);
    file.peer_starts = buffer_bytes(&peer_starts);
    sorted_save(replica, &sorted);
    file.sorted = buffer_bytes(&sorted);
    file.solo_runs = buffer_bytes(&replica->solo_runs);
    if (file.clean)
        bookmarks_save(replica, &bookmarks);
    file.bookmarks = buffer_bytes(&bookmarks);
    file.moments = buffer_bytes(&replica->kept_deletes.moments);
    file.withheld_runs = buffer_bytes(&replica->files.withheld_runs);
    file.member_stores = buffer_bytes(&replica->files.member_stores);
    if (replica->files.has_served && replica->cluster->layout) {
        layout_encode(replica->cluster->epoch->from, &layout);
        epoch_encode(replica->cluster->epoch, &epoch);
    }
    file.epoch = buffer_bytes(&epoch);
    file.layout = buffer_bytes(&layout);
    if (!replica->files.crash_unnoted) /* without a boot id, the next start sees the crash too */
        (void)snprintf(file.boot_id, sizeof(file.boot_id), "%s", replica->env->config.boot_id);
    state_file_encode(&file, &buffer);
    small_file_replace(replica->env->effects, NODE_FILE_STATE, &buffer);
}

/* Entering a new epoch proves that this node is still a member, so its list of the members' stores
 * may be updated. The epoch in which it started proves nothing, because that may be long over. */
void replica_save_epoch(struct replica *replica)
{
    if (replica->cluster->previous && !replica->cluster->is_out) {
        member_stores_update(&replica->files.member_stores, replica->cluster);
        buffer_fini(&replica->files.withheld_runs);
    }
    replica_save_state(replica, false);
}

/* Updates the list only while a link to a member proves that this node has not been removed.
 * store/state names the epoch too, so it is saved only once all members have confirmed that
 * epoch. */
void replica_note_member(struct replica *replica, uint64_t id)
{
    const struct cluster *cluster = replica->cluster;

    if (replica->env->phase != NODE_SERVING || cluster->is_out ||
        !member_stores_is_stale(buffer_bytes(&replica->files.member_stores), cluster, id) ||
        !peers_reach_member(replica->peers))
        return;
    member_stores_update(&replica->files.member_stores, cluster);
    if (!replica->disk_failed && (cluster->all_announced || cluster->epoch->number == 1))
        replica_save_state(replica, false);
}

static struct bytes format_text(const struct replica *replica, char ret_text[static FORMAT_SIZE])
{
    int size = snprintf(ret_text, FORMAT_SIZE,
                        "shoal store %d\ncluster %s\npartitions %u\nnode %016" PRIx64 "\n",
                        STORE_FORMAT_VERSION, replica->env->config.cluster_name,
                        replica->env->config.partitions, replica->env->config.node_id);

    assert(size > 0 && size < FORMAT_SIZE);
    return bytes_of(ret_text, (size_t)size);
}

static void persist_format(struct replica *replica)
{
    CLEANUP(buffer_fini) struct buffer format = {0};
    char text[FORMAT_SIZE];
    const struct bytes head = format_text(replica, text);

    assert(replica->env->config.segment_count == 0 || replica->files.features != 0);
    if (replica->env->config.read_only)
        return;
    buffer_append(&format, head.data, head.size);
    store_format_append_features(&format, replica->files.features);
    effects_add(replica->env->effects,
                &(struct effect){.kind = EFFECT_FILE_REPLACE, .file = NODE_FILE_FORMAT},
                buffer_bytes(&format));
}

static void name_in_format(struct replica *replica, uint32_t bit)
{
    if (replica->files.features & bit)
        return;
    replica->files.features |= bit;
    persist_format(replica);
}

void replica_need_feature(struct replica *replica, enum feature feature)
{
    name_in_format(replica, feature_bit(feature));
}

void store_files_note_settings(struct replica *replica)
{
    if (replica->env->config.store.compression)
        name_in_format(replica, STORE_FEATURE_COMPRESSION);
}

/* Joins the lines for an error message, and replaces control characters. */
static void flatten(struct bytes text, char ret_flat[static FORMAT_SIZE])
{
    size_t size = MIN(text.size, (size_t)FORMAT_SIZE - 1);

    for (size_t i = 0; i < size; i++) {
        uint8_t byte = text.data[i];
        bool last = i + 1 == size;

        ret_flat[i] = (char)(byte == '\n' ? (last ? '.' : ',') : byte);
        if (byte != '\n' && (byte < ' ' || byte > '~'))
            ret_flat[i] = '?';
    }
    ret_flat[size] = '\0';
}

static int load_format(struct replica *replica, char *ret_error)
{
    struct bytes format = replica->env->config.format_file;
    char text[FORMAT_SIZE], flat[FORMAT_SIZE], flat_format[FORMAT_SIZE];
    struct bytes mine = format_text(replica, text);

    if (!format.data && replica->env->config.segment_count == 0)
        return 0;
    if (!format.data) {
        return node_refuse(ret_error,
                           "store/FORMAT is missing beside log segments; " NODE_STORE_LOST);
    }
    if (!store_format_take_features(&format, &replica->files.features, ret_error))
        return NODE_E_CONFIG;
    if (bytes_equal(format, mine))
        return 0;
    flatten(format, flat_format);
    flatten(mine, flat);
    return node_refuse(ret_error,
                       "store/FORMAT says: %.180s This node is: %.180s Start here what the store "
                       "belongs to, or move it away to start without it",
                       flat_format, flat);
}

static int load_state(struct replica *replica, char *ret_error)
{
    struct bytes state = replica->env->config.state_file;
    struct state_file file;
    char part[16] = "";
    int r;

    assert(replica->env->store_id == 0);
    replica->env->store_id = replica->env->config.new_store_id;
    if (!state.data && replica->env->config.segment_count == 0) {
        sorted_load(replica, bytes_of(NULL, 0));
        return 0;
    }
    r = state_file_decode(state, &file);
    if (r != 0) {
        if (replica->env->config.loops > 1)
            (void)snprintf(part, sizeof(part), "loop%u/", replica->env->config.loop);
        return node_refuse(
            ret_error,
            "store/%sstate is %s, and the log cannot be read without it: restore it; if "
            "it is lost, put an empty file in its place, and this node sets the store "
            "aside and refills, unless keys have only one replica",
            part,
            !state.data             ? "missing"
            : r == STATE_FILE_E_CUT ? "cut short"
                                    : "damaged");
    }
    replica->env->store_id = file.store_id;
    replica->files.stored_incarnation = file.incarnation;
    replica->files.lost_history = file.lost_history;
    replica->files.recovered = file.recovered;
    replica->files.purged_below = file.purged_below;
    replica->files.outdated_below = file.outdated_below;
    replica->files.stored_epoch = state_file_epoch_number(&file);
    replica->horizon.epoch = file.horizon;
    replica->purge_times.entered_wall_ms = file.entered_wall_ms;
    replica->files.log_end = file.log_end;
    replica->files.scrub = file.scrub;
    replica->files.has_state = true;
    replica->files.has_served = file.layout.size > 0;
    replica->files.machine_crashed =
        !file.clean && strcmp(file.boot_id, replica->env->config.boot_id) != 0;
    replica->files.crash_unnoted = replica->files.machine_crashed;
    trust_load(replica, &file);
    bookmarks_load(replica, file.bookmarks);
    buffer_append(&replica->kept_deletes.moments, file.moments.data, file.moments.size);
    sorted_load(replica, file.sorted);
    buffer_append(&replica->files.member_stores, file.member_stores.data, file.member_stores.size);
    buffer_append(&replica->files.withheld_runs, file.withheld_runs.data, file.withheld_runs.size);
    /* A copied store withholds the writes taken while cut off, because the original may have
     * delivered them already. */
    buffer_append(replica->env->config.state_copied ? &replica->files.withheld_runs
                                                    : &replica->solo_runs,
                  file.solo_runs.data, file.solo_runs.size);
    return 0;
}

int replica_load(struct replica *replica, char ret_error[static NODE_ERROR_SIZE])
{
    assert(!replica->files.has_state);
    return load_format(replica, ret_error) != 0 ? NODE_E_CONFIG : load_state(replica, ret_error);
}

/* Whether the store is so old that the other owners may have purged its keys. It is kept only for
 * partitions that have no newer copy (control/outdated.c). */
static bool is_kept_backup(const struct replica *replica)
{
    const struct cluster *cluster = replica->cluster;

    return replica->files.has_served && cluster->epoch && cluster->layout->owner_count > 1 &&
           replica->files.stored_epoch + OUTDATED_EPOCHS <= cluster->epoch->number;
}

void store_files_begin(struct replica *replica, const struct note *note)
{
    assert(replica->env->incarnation == note->incarnation);
    if (replica->files.has_state && replica->files.stored_incarnation < note->kept_incarnation)
        replica->files.lost_history = true; /* an older copy of the store was put back */
    if (is_kept_backup(replica)) {
        replica->files.lost_history = true;
        replica->files.outdated_below = UINT64_MAX; /* lowered when the store has opened */
    }

    if (!replica->files.has_state && note->store_id)
        replica->env->store_id = note->store_id;
    trust_begin(replica);
    votes_check(replica);
    if (!replica->env->config.format_file.data)
        persist_format(replica);
    store_files_note_settings(replica);
    replica_save_state(replica, false);
    if (replica->files.machine_crashed) {
        effects_log(replica->env->effects, LOG_WARNING,
                    "machine-crashed hint=\"writes that were acknowledged before they were synced "
                    "may be missing from this store\"");
    }
}

void replica_note_purge_mark(struct replica *replica, uint64_t mark)
{
    if (mark <= replica->files.purged_below)
        return;
    replica->files.purged_below = mark;
    replica_save_state(replica, false);
}

void replica_start_serving(struct replica *replica)
{
    assert(replica->cluster->layout && replica->open);
    if (!replica->files.has_served) { /* the layout is stored before the first record */
        replica->files.has_served = true;
        replica_save_state(replica, false);
    }
    if (replica->votes.catching_up_why[0]) {
        effects_log(replica->env->effects, LOG_WARNING,
                    "catching-up reason=\"%s\" loop=%u hint=\"it takes writes, and each "
                    "partition counts again once it was compared with its other owners\"",
                    replica->votes.catching_up_why, replica->env->config.loop);
    }
}
