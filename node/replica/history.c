/* SPDX-License-Identifier: Apache-2.0
 *
 * The files beside the log. store/FORMAT says whose store this is, and store/state what has
 * happened to it. */
#include "node/machine.h"
#include "node/store/state_file.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    FORMAT_SIZE = 256,
};

void membership_persist_state(struct node *node, bool clean)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    CLEANUP(buffer_fini) struct buffer layout = {0};
    struct store_status status = {.log_end = node->log_end};
    struct store_file file = {.store_id = node->store_id,
                              .incarnation = node->incarnation,
                              .loops = node->config.loops,
                              .clean = clean && !node->crash_unnoted,
                              .lost_history = node->lost_history,
                              .recovered = node->recovered};

    if (node->store)
        store_status(node->store, &status);
    file.log_end = status.log_end;
    if (node->has_served && node->layout)
        layout_encode(node->layout, &layout);
    file.layout = buffer_bytes(&layout);
    if (!node->crash_unnoted) /* else no boot's: the next start learns of the crash as well */
        (void)snprintf(file.boot_id, sizeof(file.boot_id), "%s", node->config.boot_id);
    store_file_encode(&file, &buffer);
    small_file_replace(node->effects, NODE_FILE_STATE, &buffer);
}

/* R-sync: nobody says whether the note was stored, and the disk that failed may have refused it,
 * too: it is repeated for as long as the process lives. */
void history_note_lost(struct node *node)
{
    node->lost_history = true;
    node->note_ms = node->now_ms;
    membership_persist_state(node, false);
}

static struct bytes format_text(const struct node *node, char ret_text[static FORMAT_SIZE])
{
    int size = snprintf(ret_text, FORMAT_SIZE,
                        "shoal store %d\ncluster %s\npartitions %u\nnode %016" PRIx64 "\n",
                        STORE_FORMAT_VERSION, node->config.cluster_name, node->config.partitions,
                        node->config.node_id);

    assert(size > 0 && size < FORMAT_SIZE);
    return bytes_of(ret_text, (size_t)size);
}

static void persist_format(struct node *node)
{
    char text[FORMAT_SIZE];

    effects_add(node->effects,
                &(struct effect){.kind = EFFECT_FILE_REPLACE, .file = NODE_FILE_FORMAT},
                format_text(node, text));
}

/* For a sentence: lines after each other, and nothing that a terminal would obey. */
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

static bool load_format(struct node *node, char *ret_error)
{
    struct bytes format = node->config.format_file;
    char text[FORMAT_SIZE], flat[FORMAT_SIZE], flat_format[FORMAT_SIZE];
    struct bytes mine = format_text(node, text);

    if (!format.data && node->config.segment_count == 0)
        return true;
    if (!format.data) {
        (void)snprintf(ret_error, NODE_ERROR_SIZE,
                       "store/FORMAT is missing beside log segments; " NODE_STORE_LOST);
        return false;
    }
    if (bytes_equal(format, mine))
        return true;
    flatten(format, flat_format);
    flatten(mine, flat);
    (void)snprintf(
        ret_error, NODE_ERROR_SIZE,
        "store/FORMAT says: %.180s This node is: %.180s Start here what the store belongs "
        "to, or move it away to start without it",
        flat_format, flat);
    return false;
}

static bool load_state(struct node *node, char *ret_error)
{
    struct bytes state = node->config.state_file;
    struct store_file file;
    char part[16] = "";
    int r;

    node->store_id = node->config.new_store_id;
    if (!state.data && node->config.segment_count == 0)
        return true;
    r = store_file_decode(state, &file);
    if (r != 0) {
        if (node->config.loops > 1)
            (void)snprintf(part, sizeof(part), "loop%u/", node->config.loop);
        (void)snprintf(ret_error, NODE_ERROR_SIZE,
                       "store/%sstate is %s, and the log cannot be read without it: restore it; if "
                       "it is lost, put an empty file in its place, and this node goes on with its "
                       "copies, as catching up",
                       part,
                       !state.data             ? "missing"
                       : r == STORE_FILE_E_CUT ? "cut short"
                                               : "damaged");
        return false;
    }
    node->store_id = file.store_id;
    node->incarnation = file.incarnation;
    node->lost_history = file.lost_history;
    node->recovered = file.recovered;
    node->log_end = file.log_end;
    node->has_state = true;
    node->has_served = file.layout.size > 0;
    node->machine_crashed = !file.clean && strcmp(file.boot_id, node->config.boot_id) != 0;
    node->crash_unnoted = node->machine_crashed;
    return true;
}

int membership_load(struct node *node, char *ret_error)
{
    if (load_format(node, ret_error) && load_state(node, ret_error))
        return 0;
    return NODE_E_CONFIG;
}

void membership_begin(struct node *node, const struct note *note)
{
    if (node->has_state && node->incarnation < note->kept_incarnation)
        node->lost_history = true; /* an older copy of the store was put back */
    node->incarnation = note->incarnation;
    if (!node->has_state && note->store_id)
        node->store_id = note->store_id;
    votes_check(node);
    if (!node->config.format_file.data)
        persist_format(node);
    membership_persist_state(node, false);
    if (node->machine_crashed) {
        effects_log(node->effects, LOG_WARNING,
                    "machine-crashed hint=\"writes that were acknowledged before they were synced "
                    "may be missing from this store\"");
    }
}
