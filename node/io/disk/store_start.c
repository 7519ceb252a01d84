/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/store_start.h"

#include "node/control/store_fate.h"
#include "node/io/disk/old_store.h"
#include "node/io/disk/store_parts.h"
#include "node/io/log.h"
#include "proto/base/memory.h"
#include "proto/base/text.h"

#include <errno.h>
#include <stdio.h>

/* The context for preparing one directory of the store at a start. */
struct dir_start {
    const struct data_dir *data;
    const struct node_config *config;
    const struct kept_cluster *cluster;
    int directory;
    char path[32]; /* It is relative to the data directory, for example "store/loop1". */
};

static bool may_have_records(const struct dir_start *start)
{
    CLEANUP(store_reader_fini) struct store_reader reader = {0};
    CLEANUP(mem_freep) struct store_segment *segments = NULL;
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    struct store_options options = {.segment_bytes = start->config->store.segment_bytes,
                                    .partitions = start->config->partitions};
    struct store_status status;
    struct state_file state;
    unsigned count;

    if (!store_reader_state(start->directory, &bytes, &state))
        return segments_list(start->directory, &segments, &count) < 0 || count > 0;
    options.store_id = state.store_id;
    options.machine_crashed = !state.clean;
    if (store_reader_open(&reader, start->directory, &options) < 0)
        return true;
    store_status(reader.store, &status);
    return status.keys + status.hints > 0 || status.lost_keys || reader.error;
}

/* Writes a new file `state`, with the facts that the file `cluster` has. It records the current
 * boot id, so that recovery does not excuse any damage as the result of a crash. */
static int remake_state(const struct dir_start *start, int directory, bool lost_history)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    struct data_dir part = *start->data;
    struct state_file state = {.store_id = start->cluster->store_id,
                               .layout = start->cluster->layout,
                               .epoch = start->cluster->epoch,
                               .recovered = !lost_history,
                               .lost_history = lost_history};

    (void)snprintf(state.boot_id, sizeof(state.boot_id), "%s", start->config->boot_id);
    state_file_encode(&state, &bytes);
    small_file_end(&bytes);
    part.store = directory;
    return data_dir_replace(&part, NODE_FILE_STATE, buffer_bytes(&bytes));
}

/* Rebuilds an emptied file `state` in each store that was set aside, so that the store can be
 * exported. That must happen now, because the file `cluster` forgets the store's id when the node
 * is given up. An export runs without peers, so the store is marked as not needing to catch up. */
static int make_asides_readable(const struct dir_start *start)
{
    CLEANUP(buffer_fini) struct buffer names = {0};
    int r = directory_list(start->directory, &names);
    const char *name;

    for (size_t at = 0; r == 0 && (name = directory_next(&names, &at));) {
        const bool is_aside = text_begins_with(name, STORE_ASIDE_PREFIX);
        CLEANUP(directory_close) int aside = is_aside ? directory_open(start->directory, name) : -1;

        if (aside >= 0 && directory_entry_size(aside, "state") == 0 &&
            store_reader_log_has_id(aside, start->cluster->store_id))
            r = remake_state(start, aside, false);
    }
    return r;
}

static int set_aside(const struct dir_start *start, const struct store_facts *facts)
{
    char name[STORE_NAME_SIZE];
    int r;

    store_dir_choose_name(start->directory, STORE_ASIDE_PREFIX, start->cluster->incarnation,
                          "state", name);
    r = store_dir_set_aside(start->directory, name);
    if (r < 0)
        return r;
    log_write(LOG_WARNING,
              "store-set-aside directory=%s/%s reason=\"%s could bring deleted keys back\" "
              "hint=\"the node refills from its peers; if they have lost data too, that directory "
              "holds the last copies, so see manual/operate/recovery.md before you delete it\"",
              start->path, name,
              facts->state == STATE_SERVED ? "this old copy" : "a store of unknown age");
    return 0;
}

/* Moves the store into a directory given-up.N. If such a directory exists from an earlier,
 * interrupted return, it is set aside. Some of its writes may have been delivered, deleted and
 * purged since, so they must not be rescued a second time. */
static int begin_rescue(const struct dir_start *start)
{
    char name[STORE_NAME_SIZE], earlier[STORE_NAME_SIZE];
    int r = 0;

    for (bool again = true; again && r == 0;) {
        store_dir_choose_name(start->directory, STORE_GIVEN_UP_PREFIX, start->cluster->incarnation,
                              "state", name);
        again = store_dir_find(start->directory, STORE_GIVEN_UP_PREFIX, earlier) &&
                strcmp(earlier, name) != 0;
        if (again)
            r = old_store_set_aside(start->directory, earlier,
                                    "this node was given up again during its return");
    }
    if (r == 0)
        r = store_dir_set_aside(start->directory, name);
    if (r < 0)
        return r;
    log_write(
        LOG_INFO,
        "old-store-set-aside directory=%s hint=\"this node was given up while it was away; it "
        "deletes that directory when it is a member again, unless it may hold last copies\"",
        name);
    return 0;
}

/* Checks that any store which awaits its rescue can still be read. Returns 0, -errno, or a positive
 * value with a message in `ret_error`. */
static int check_old_store(const struct dir_start *start, char *ret_error)
{
    CLEANUP(directory_close) int directory = -1;
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    char name[STORE_NAME_SIZE];
    struct state_file state;

    old_store_finish_deletion(start->directory);
    if (!store_dir_find(start->directory, STORE_GIVEN_UP_PREFIX, name))
        return 0;
    directory = directory_open(start->directory, name);
    if (!store_reader_state(directory, &bytes, &state))
        return old_store_set_aside(start->directory, name, "its file state cannot be read");
    if (state.loops == start->config->loops || state.loops == 0)
        return 0;
    return node_refuse(
        ret_error,
        "loops cannot change while this node returns to its cluster, because its old "
        "store in %s is still needed: set loops back to %u until it has rejoined",
        start->data->path, state.loops);
}

/* Returns 0, -errno, or a positive value with a message in `ret_error`. */
static int carry_out_fate(const struct dir_start *start, const struct store_facts *facts,
                          char *ret_error)
{
    int r = 0;

    switch (store_decide_fate(facts)) {
    case STORE_SERVE:
        break;
    case STORE_CATCH_UP:
        log_write(LOG_WARNING,
                  "state-lost directory=%s hint=\"keys have only one replica, so this node goes on "
                  "with its copies\"",
                  start->path);
        r = remake_state(start, start->directory, true);
        break;
    case STORE_RESCUE:
        r = begin_rescue(start);
        break;
    case STORE_SET_ASIDE:
        r = set_aside(start, facts);
        break;
    case STORE_REFUSE:
        if (facts->state != STATE_EMPTIED)
            return 0;
        return node_refuse(ret_error,
                           "%s/%s/state is empty, and the file \"cluster\" does not know the log "
                           "beside it; " NODE_STORE_LOST,
                           start->data->path, start->path);
    }
    if (r == 0)
        r = check_old_store(start, ret_error);
    return r != 0 ? r : make_asides_readable(start);
}

/* A copy keeps the node away for long. So while ids are left, it is made only after a clean stop:
 * that is a restart which somebody has planned, and not a power loss of all nodes. */
static enum renumbering renumbering_of(int store, unsigned dir_index)
{
    CLEANUP(directory_close) int directory = store_dir_open(store, dir_index);
    CLEANUP(mem_freep) struct store_segment *files = NULL;
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    struct state_file state;
    uint64_t newest;
    unsigned count;

    if (directory < 0 || !store_reader_state(directory, &bytes, &state) ||
        segments_list(directory, &files, &count) < 0)
        return RENUMBERING_NONE;
    newest = state.log_end.segment;
    for (unsigned i = 0; i < count && files[i].id < STORE_CHECKPOINT; i++)
        newest = MAX(newest, files[i].id);
    if (newest >= STORE_SEGMENTS_SPENT)
        return RENUMBERING_NEEDED;
    return newest >= STORE_SEGMENTS_LOW && state.clean ? RENUMBERING_WANTED : RENUMBERING_NONE;
}

static int prepare_dir(struct dir_start *start, unsigned dir_index, char *ret_error)
{
    CLEANUP(directory_close) int directory = store_dir_open(start->data->store, dir_index);
    CLEANUP(buffer_fini) struct buffer state = {0};
    struct data_dir part = {.path = start->data->path, .store = directory};
    const bool single = dir_index == STORE_DIR_SINGLE;
    struct store_facts facts;
    bool exists;
    int refusal, r;

    if (directory == -ENOENT)
        return 0;
    start->directory = directory;
    (void)snprintf(start->path, sizeof(start->path), "store%s%s", single ? "" : "/",
                   single ? "" : store_dir_name(dir_index).text);
    if (directory < 0)
        return node_refuse(ret_error, "%s/%s cannot be opened: %s", part.path, start->path,
                           strerror(-directory));
    buffer_reserve(&state, 1); /* An empty file is not a missing one. */
    r = data_dir_read(&part, NODE_FILE_STATE, &state, &exists, ret_error);
    if (r != 0)
        return r;
    facts = store_facts_of(start->cluster, exists ? buffer_bytes(&state) : bytes_of(NULL, 0));
    facts.has_records = facts.state == STATE_SERVED || may_have_records(start);
    facts.log_is_known = facts.state == STATE_EMPTIED &&
                         store_reader_log_has_id(directory, start->cluster->store_id);
    r = carry_out_fate(start, &facts, ret_error);
    if (r >= 0)
        return r;
    refusal = node_refuse(ret_error,
                          "the old store in %s/%s cannot be set aside or repaired: %s; %s, or move "
                          "the store away",
                          part.path, start->path, strerror(-r),
                          data_dir_lacks_space(r) ? data_dir_advice(&part, NODE_FILE_STATE, r)
                                                  : "check the disk");
    return data_dir_lacks_space(r) ? -ENOSPC : refusal;
}

int stores_prepare(struct data_dir *data, const struct node_config *config,
                   struct reshard_options *ret_copy, char ret_error[static NODE_ERROR_SIZE])
{
    const struct kept_cluster cluster = kept_cluster_read(config->cluster_file, config->node_id);
    struct dir_start start = {.data = data, .config = config, .cluster = &cluster};
    struct reshard_options options = {.to = config->loops,
                                      .segment_bytes = config->store.segment_bytes,
                                      .partitions = config->partitions,
                                      .boot_id = config->boot_id,
                                      .kept_incarnation = cluster.incarnation};
    int r = 0;

    for (unsigned dir_index = 0; dir_index < STORE_DIRS && r == 0; dir_index++)
        r = prepare_dir(&start, dir_index, ret_error);
    if (r == 0)
        r = store_parts_count(data, &options.from, ret_error);
    for (unsigned dir_index = 0; dir_index < STORE_DIRS && !config->read_only; dir_index++) {
        const enum renumbering its = renumbering_of(data->store, dir_index);

        options.renumbering = MAX(options.renumbering, its);
    }
    if (options.from == 0)
        options.from = options.to;
    *ret_copy = options;
    return r;
}
