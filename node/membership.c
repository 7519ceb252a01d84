/* SPDX-License-Identifier: Apache-2.0
 *
 * What a loop knows of its cluster, as the control says it (node/base/loop_message.h), and what
 * lies in its store beside the log: FORMAT and state. */
#include "gossip/gossip.h"
#include "node/base/small_file.h"
#include "node/machine.h"
#include "node/store/state_file.h"
#include "proto/memory.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    LAYOUT_ASK_MS = 500,
    ALONE_MS = 3000, /* longer than links take to come back, and news that others stop */
    FORMAT_SIZE = 256,
};

/* --- files ----------------------------------------------------------------------------------- */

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

/* --- the layout ------------------------------------------------------------------------------ */

static struct peer *needed_peer(const struct node *node, uint64_t id, unsigned loop)
{
    struct peer *peer = peer_find(node, id, loop);

    return peer && peer->needed ? peer : NULL;
}

void membership_map_peers(struct node *node)
{
    if (!node->layout)
        return;
    if (!node->member_peers)
        node->member_peers = mem_alloc(node->layout->member_count * sizeof(*node->member_peers));
    for (unsigned i = 0; i < node->layout->member_count; i++) {
        uint64_t id = node->layout->members[i].id;
        const struct known *known = membership_find(node, id);
        struct member_peers *peers = &node->member_peers[i];

        peers->loops = known ? known->meta.loops : 1;
        for (unsigned loop = 0; loop < LOOPS_MAX; loop++)
            peers->at[loop] = needed_peer(node, id, loop);
    }
    node->self_member = layout_find(node->layout, node->config.node_id);
}

void membership_adopt(struct node *node, struct bytes encoded)
{
    if (node->layout)
        return;
    if (layout_decode(encoded, &node->layout) != 0) {
        assert(false); /* the control has decoded the same bytes */
        return;
    }
    membership_map_peers(node);
    votes_check(node);
    if (node->store)
        membership_tell(node);
}

void membership_learned(struct node *node, struct bytes encoded)
{
    if (!node->layout && encoded.size > 0)
        note_tell(node->effects, MACHINE_CONTROL, &(struct note){.kind = NOTE_LEARNED}, encoded,
                  (struct after){0});
}

/* Each in turn: the first may serve in a cluster that leaves this node out. */
static void ask_for_layout(struct node *node)
{
    struct message ask = {.kind = MESSAGE_LAYOUT_GET};

    if (node->now_ms < node->layout_asked_ms + LAYOUT_ASK_MS)
        return;
    for (unsigned i = 0; i < node->known_count; i++) {
        const struct known *known = &node->known[node->layout_turn++ % node->known_count];
        struct peer *peer = peer_of(node, known->id);

        if (!(known->meta.flags & MEMBER_SERVING) || !known->meta.layout_digest ||
            !peer_usable(peer))
            continue;
        node->layout_asked_ms = node->now_ms;
        (void)peer_call(node, peer, (struct call_for){.kind = CALL_LAYOUT}, &ask,
                        (struct after){0});
        return;
    }
}

void membership_tick(struct node *node)
{
    if (node->phase == NODE_JOINING && !node->layout && !node->has_twin && node->config.loop == 0)
        ask_for_layout(node);
    siblings_tick(node);
}

/* --- what the control says ------------------------------------------------------------------- */

/* That all others end at once is less likely than that this node is cut off; and where only the
 * process has ended, its machine refuses the connection. */
void membership_check_alone(struct node *node, bool heard)
{
    unsigned others = 0;

    node->others_refuse &= !heard;
    if (heard || node->others_refuse || !node->reached || node->phase != NODE_SERVING) {
        node->heard_awake_ms = node->awake_ms;
        node->alone = false;
    }
    if (node->alone || node->awake_ms < node->heard_awake_ms + ALONE_MS)
        return;
    for (unsigned i = 0; i < node->known_count; i++) {
        others += node->known[i].id != node->config.node_id &&
                  node->known[i].state <= GOSSIP_DEAD &&
                  !membership_is_stray(node, node->known[i].id);
    }
    if (others < 2)
        return;
    node->alone = true;
    effects_log(
        node->effects, LOG_ERROR,
        "alone others=%u hint=\"no machine of the others answers: probably this node is cut "
        "off; look at its network\"",
        others);
}

void membership_hello(struct node *node)
{
    const struct note note = {.kind = NOTE_HELLO,
                              .flags = node->has_state ? NOTE_HAS_STATE : 0,
                              .incarnation = node->incarnation,
                              .store_id = node->store_id};

    note_tell(node->effects, MACHINE_CONTROL, &note, bytes_of(NULL, 0), (struct after){0});
}

void membership_tell(struct node *node)
{
    const struct note note = {
        .kind = NOTE_FACTS,
        .flags = (node->store ? NOTE_BEGUN : 0) | (node->has_state ? NOTE_HAS_STATE : 0) |
                 (node->phase != NODE_OPENING ? NOTE_OPEN : 0) |
                 (node->catching_up ? NOTE_CATCHING_UP : 0) | (node->drained ? NOTE_DRAINED : 0) |
                 (node->phase == NODE_STOPPED ? NOTE_ENDED : 0) |
                 (node->stopped_clean ? NOTE_CLEAN : 0),
        .tokens_digest = member_tokens_digest(&node->auth),
        .store_id = node->store_id};

    note_tell(node->effects, MACHINE_CONTROL, &note, bytes_of(NULL, 0), (struct after){0});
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

const struct known *membership_find(const struct node *node, uint64_t id)
{
    for (unsigned i = 0; i < node->known_count; i++)
        if (node->known[i].id == id)
            return &node->known[i];
    return NULL;
}

/* Each run of a node begins a step above those that its data directory knows of. One that does not
 * had its directory put back: it answers as if what it took since had never been. */
void membership_met(struct node *node, const struct message *hello)
{
    struct known *known = (struct known *)membership_find(node, hello->node_id);

    if (hello->flags & MESSAGE_OLDER)
        votes_told_older(node, hello->name);
    if (!known || known->met == hello->incarnation)
        return;
    known->older = known->met_store_id == hello->store_id &&
                   hello->incarnation / INCARNATION_STEP <= known->met / INCARNATION_STEP;
    if (known->older && node->config.loop == 0) {
        effects_log(node->effects, LOG_ERROR,
                    "peer-older peer=%016" PRIx64 " name=%s hint=\"it was started on an older copy "
                    "of its data directory, and lacks writes that it acknowledged: it is told to "
                    "catch up\"",
                    known->id, known->meta.name);
    }
    known->met = hello->incarnation;
    known->met_store_id = hello->store_id;
}

/* In order of id; there are a few hundred at most. */
static struct known *known_of(struct node *node, uint64_t id)
{
    unsigned at = 0;

    while (at < node->known_count && node->known[at].id < id)
        at++;
    if (at < node->known_count && node->known[at].id == id)
        return &node->known[at];
    node->known = mem_resize(node->known, node->known_count + 1, sizeof(*node->known));
    memmove(&node->known[at + 1], &node->known[at],
            (node->known_count - at) * sizeof(*node->known));
    node->known_count++;
    node->known[at] = (struct known){.id = id, .meta = {.loops = 1}};
    return &node->known[at];
}

void membership_member(struct node *node, const struct note *note, struct bytes payload)
{
    struct known *known = known_of(node, note->id);
    struct member_meta meta;

    known->address = note->address;
    known->state = note->state;
    known->incarnation = note->incarnation;
    if (payload.size && member_meta_decode(payload, &meta)) {
        known->meta = meta;
        known->has_meta = true;
    }
    peers_member(node, known);
    membership_map_peers(node);
}

bool membership_is_stray(const struct node *node, uint64_t id)
{
    return node->layout && layout_find(node->layout, id) < 0;
}

void membership_forget(struct node *node, uint64_t id)
{
    struct known *known = known_of(node, id);

    assert(membership_is_stray(node, id));
    node->known_count--;
    memmove(known, known + 1, (size_t)(node->known + node->known_count - known) * sizeof(*known));
    peers_forget(node, id);
}

void membership_state(struct node *node, const struct note *note, struct bytes forming)
{
    (void)snprintf(node->forming, sizeof(node->forming), "%.*s", (int)forming.size,
                   (const char *)forming.data);
    if (note->flags & NOTE_SERVING && node->phase == NODE_JOINING) {
        assert(node->layout);
        node->phase = NODE_SERVING;
        if (!node->has_served) { /* first: what it takes from now on is found under this layout */
            node->has_served = true;
            membership_persist_state(node, false);
        }
        if (node->catching_up) {
            effects_log(node->effects, LOG_WARNING,
                        "catching-up reason=\"%s\" loop=%u hint=\"it takes writes, and each "
                        "partition counts again once it was compared with its other owners\"",
                        node->catching_up_why, node->config.loop);
        }
    }
    if (!(note->flags & NOTE_TWIN) || node->has_twin)
        return;
    node->has_twin = true;
    if (node->phase == NODE_SERVING)
        node->phase = NODE_JOINING;
    peers_close(node);
}

void membership_refused(struct node *node, const struct note *note, struct bytes why)
{
    node->refused.at_ms = node->now_ms;
    node->refused.address = note->address;
    (void)snprintf(node->refused.why, sizeof(node->refused.why), "%.*s", (int)why.size,
                   (const char *)why.data);
}

void membership_fini(struct node *node)
{
    mem_free(node->known);
    layout_free(node->layout);
    mem_free(node->member_peers);
}
