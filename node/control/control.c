/* SPDX-License-Identifier: Apache-2.0 */
#include "node/base/small_file.h"
#include "node/control/machine.h"
#include "node/store/state_file.h"
#include "proto/memory.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    TICK_MS = 50,
    DRAIN_MS = 9000, /* how long loops may drain and write their last checkpoints */
    END_MS = 2000,   /* and end */
};
#define CLUSTER_MAGIC UINT64_C(0x3172657473756c63) /* "cluster1" */

/* --- loops ----------------------------------------------------------------------------------- */

void control_tell_all(struct control *control, const struct note *note, struct bytes bytes)
{
    for (unsigned i = 0; i < control->config.loops; i++)
        note_tell(control->effects, MACHINE_LOOP + i, note, bytes, (struct after){0});
}

static bool all_say(const struct control *control, uint32_t flag)
{
    for (unsigned i = 0; i < control->config.loops; i++)
        if (!(control->loops[i].flags & flag))
            return false;
    return true;
}

bool control_some_say(const struct control *control, uint32_t flag)
{
    for (unsigned i = 0; i < control->config.loops; i++)
        if (control->loops[i].flags & flag)
            return true;
    return false;
}

void control_tell_state(struct control *control)
{
    const struct note note = {.kind = NOTE_STATE,
                              .flags = (control->phase == SERVING ? NOTE_SERVING : 0) |
                                       (control->has_twin ? NOTE_TWIN : 0)};

    control_tell_all(control, &note, bytes_of_string(control->forming));
}

void control_tell_layout(struct control *control)
{
    CLEANUP(buffer_fini) struct buffer layout = {0};

    if (!control->layout)
        return;
    layout_encode(control->layout, &layout);
    control_tell_all(control, &(struct note){.kind = NOTE_LAYOUT}, buffer_bytes(&layout));
}

bool control_is_stray(const struct control *control, uint64_t id)
{
    return control->layout && layout_find(control->layout, id) < 0;
}

const struct layout_member *control_unseen(const struct control *control, unsigned index)
{
    const struct layout_member *member = &control->layout->members[index];
    struct gossip_member seen;

    if (member->removed || member->id == control->config.node_id ||
        (control->gossip && gossip_find(control->gossip, member->id, &seen)))
        return NULL;
    return member;
}

/* --- the cluster file ------------------------------------------------------------------------ */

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

void control_persist(struct control *control)
{
    bool moving = control_has_moved(control);
    CLEANUP(buffer_fini) struct buffer file = {0};
    CLEANUP(buffer_fini) struct buffer layout = {0};

    if (control->layout)
        layout_encode(control->layout, &layout);
    small_file_begin(&file, CLUSTER_MAGIC);
    buffer_append_u64(&file, control->incarnation);
    buffer_append_u8(&file, control->formed);
    buffer_append_u32(&file, (uint32_t)layout.size);
    buffer_append(&file, layout.data, layout.size);
    append_address(&file, moving ? &control->served_at : &control->config.node_address);
    buffer_append_u8(&file, (uint8_t)control->banned.count);
    for (unsigned i = 0; i < control->banned.count; i++)
        append_address(&file, &control->banned.at[i]);
    small_file_replace(control->effects, NODE_FILE_CLUSTER, &file);
}

struct cluster_file {
    uint64_t incarnation;
    bool formed, cut;
    struct bytes layout; /* encoded */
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
    if (reader.rest.size > 0) { /* older versions end here */
        ret_file->served_at = read_address(&reader);
        ret_file->banned.count = reader_u8(&reader);
        reader.failed |= ret_file->banned.count > ARRAY_SIZE(ret_file->banned.at);
        for (unsigned i = 0; i < ret_file->banned.count && !reader.failed; i++)
            ret_file->banned.at[i] = read_address(&reader);
    }
    ret_file->cut = reader.failed;
    return true;
}

uint64_t control_kept_incarnation(struct bytes cluster_file)
{
    struct cluster_file file;

    return read_cluster(cluster_file, &file) ? file.incarnation : 0;
}

uint64_t control_kept_store_id(struct bytes cluster_file, uint64_t node_id)
{
    CLEANUP(layout_freep) struct layout *layout = NULL;
    struct cluster_file file;
    int self;

    if (!read_cluster(cluster_file, &file) || layout_decode(file.layout, &layout) != 0)
        return 0;
    self = layout_find(layout, node_id);
    return self < 0 ? 0 : layout->members[self].store_id;
}

static bool check_layout(const struct control *control, char *ret_error)
{
    const struct layout_parameters *formed = &control->layout->parameters;

    if (layout_find(control->layout, control->config.node_id) < 0) {
        (void)snprintf(ret_error, NODE_ERROR_SIZE,
                       "the layout in the file \"cluster\" in the data directory leaves this node "
                       "out: it is of another cluster; move it away");
        return false;
    }
    if (formed->partitions == control->config.partitions && formed->n_max == control->config.n_max)
        return true;
    (void)snprintf(ret_error, NODE_ERROR_SIZE,
                   "the cluster was formed with partitions=%u and n_max=%u; the configuration "
                   "says partitions=%u and n_max=%u: these cannot be changed",
                   formed->partitions, formed->n_max, control->config.partitions,
                   control->config.n_max);
    return false;
}

static bool load_cluster(struct control *control, struct bytes bytes, char *ret_error)
{
    struct cluster_file file;

    if (!read_cluster(bytes, &file)) {
        (void)snprintf(ret_error, NODE_ERROR_SIZE,
                       "the file \"cluster\" in the data directory is damaged: move it away; the "
                       "store and the other nodes know the layout, too");
        return false;
    }
    control->kept_incarnation = file.incarnation;
    control->formed = file.formed;
    control->served_at = file.served_at;
    control->banned = file.banned;
    if (file.cut || (file.layout.size && layout_decode(file.layout, &control->layout) != 0)) {
        (void)snprintf(ret_error, NODE_ERROR_SIZE,
                       "the layout in the file \"cluster\" was written by another version of "
                       "Shoal");
        return false;
    }
    return true;
}

/* The layout by which the store was filled: under another one nothing in it would be found. */
static bool load_served(struct control *control, struct bytes state_file, char *ret_error)
{
    CLEANUP(layout_freep) struct layout *served = NULL;
    struct store_file state;

    if (!state_file.data || store_file_decode(state_file, &state) != 0 ||
        layout_decode(state.layout, &served) != 0)
        return true; /* a loop says what is wrong with its state */
    if (!control->layout) {
        control->layout = TAKE(served);
        control->formed = true;
        return true;
    }
    if (control->layout->digest == served->digest)
        return true;
    (void)snprintf(ret_error, NODE_ERROR_SIZE,
                   "the file \"cluster\" in the data directory has the layout %016" PRIx64
                   ", but the store was filled under %016" PRIx64
                   ": one of them is of another cluster; move \"cluster\" away to go on with the "
                   "store's",
                   control->layout->digest, served->digest);
    return false;
}

static bool load(struct control *control, const struct bytes *states, char *ret_error)
{
    struct bytes cluster = control->config.cluster_file;

    control->config.cluster_file = control->config.state_file = bytes_of(NULL, 0);
    if (cluster.data && !load_cluster(control, cluster, ret_error))
        return false;
    for (unsigned i = 0; i < control->config.loops; i++)
        if (!load_served(control, states[i], ret_error))
            return false;
    return !control->layout || check_layout(control, ret_error);
}

/* --- beginning ------------------------------------------------------------------------------- */

/* The id for stores that are new. Where a layout is known, they are stores that were wiped, and
 * keep the ids that they drew. */
static uint64_t common_store_id(const struct control *control)
{
    if (control->layout)
        return 0;
    for (unsigned i = 0; i < control->config.loops; i++)
        if (control->loops[i].flags & NOTE_HAS_STATE)
            return control->loops[i].store_id;
    return control->loops[0].store_id;
}

/* What the layout keeps as it was when the cluster formed. */
static void tell_ignored(struct control *control)
{
    const struct node_config *config = &control->config;
    int self = control->layout ? layout_find(control->layout, config->node_id) : -1;
    const struct layout_member *member = self < 0 ? NULL : &control->layout->members[self];
    bool others = false;
    char what[32];

    for (unsigned i = 0; i < config->expect_count && member; i++)
        others = others || layout_find_name(control->layout, config->expect[i]) < 0;
    (void)snprintf(what, sizeof(what), "%s%s%s", others ? ", expect" : "",
                   member && strcmp(member->zone, config->zone) != 0 ? ", zone" : "",
                   member && member->weight != config->weight ? ", weight" : "");
    if (what[0] == '\0')
        return;
    effects_log(control->effects, LOG_WARNING,
                "settings-ignored reason=\"%s: this differs from what the cluster formed with, and "
                "members cannot be changed yet\"",
                what + 2);
}

static void start_loops(struct control *control)
{
    struct note note = {.kind = NOTE_BEGIN, .kept_incarnation = control->kept_incarnation};
    uint64_t last = control->kept_incarnation;

    for (unsigned i = 0; i < control->config.loops; i++)
        last = MAX(last, control->loops[i].incarnation);
    /* The rest tells processes apart that began with the same file. */
    control->incarnation = (last / INCARNATION_STEP + 1) * INCARNATION_STEP +
                           prng_below(&control->prng, INCARNATION_STEP / 2);
    note.incarnation = control->incarnation;
    note.store_id = common_store_id(control);
    control_tell_layout(control); /* first: it says whether a store's answers count */
    control_tell_all(control, &note, bytes_of(NULL, 0));
    effects_log(control->effects, LOG_INFO,
                "start version=%s name=%s id=%016" PRIx64 " incarnation=%" PRIu64, SHOAL_VERSION,
                control->config.name, control->config.node_id, control->incarnation);
    tell_ignored(control);
}

/* All stores have the incarnation: theirs must never be lower than the file's. */
static void begun(struct control *control)
{
    control_persist(control);
    control_start_gossip(control);
}

static void say_hello(struct control *control, struct loop_facts *loop, const struct note *note)
{
    loop->said_hello = true;
    loop->flags = note->flags;
    loop->incarnation = note->incarnation;
    loop->store_id = note->store_id;
    for (unsigned i = 0; i < control->config.loops; i++)
        if (!control->loops[i].said_hello)
            return;
    start_loops(control);
}

/* --- the end --------------------------------------------------------------------------------- */

static void stop(struct control *control)
{
    if (control->phase >= STOPPING)
        return;
    control->phase = STOPPING;
    control->stopping_until_ms = control->now_ms + DRAIN_MS;
    control_tell_all(control, &(struct note){.kind = NOTE_DRAIN}, bytes_of(NULL, 0));
    control_publish(control);
}

static void end_loops(struct control *control)
{
    control->phase = ENDING;
    control->stopping_until_ms = control->now_ms + END_MS;
    control_leave(control);
    control_tell_all(control, &(struct note){.kind = NOTE_END}, bytes_of(NULL, 0));
}

static void check_stop(struct control *control)
{
    bool late = control->now_ms >= control->stopping_until_ms;

    if (control->phase == STOPPING && (all_say(control, NOTE_DRAINED) || late)) {
        end_loops(control);
    } else if (control->phase == ENDING && (all_say(control, NOTE_ENDED) || late)) {
        control->phase = STOPPED;
        effects_log(control->effects, LOG_INFO, "stopped clean=%s",
                    all_say(control, NOTE_CLEAN) ? "yes" : "no");
        effects_add(control->effects, &(struct effect){.kind = EFFECT_STOPPED}, bytes_of(NULL, 0));
    }
}

/* --- events ---------------------------------------------------------------------------------- */

static void take_facts(struct control *control, struct loop_facts *loop, const struct note *note)
{
    uint32_t news = loop->flags ^ note->flags;
    bool new_tokens = loop->tokens_digest != note->tokens_digest;

    loop->tokens_digest = note->tokens_digest;
    loop->flags = note->flags;
    loop->store_id = note->store_id;
    if (!control->gossip && all_say(control, NOTE_BEGUN))
        begun(control);
    if (!control->gossip)
        return;
    if (control->phase == OPENING && all_say(control, NOTE_OPEN)) {
        control->phase = JOINING;
        control_publish(control);
        control_form(control);
    } else if (news & NOTE_CATCHING_UP || new_tokens) {
        control_publish(control);
    }
    check_stop(control);
}

static void told(struct control *control, const struct event *event)
{
    struct loop_facts *loop = &control->loops[event->from - MACHINE_LOOP];
    struct bytes bytes;
    struct note note;

    assert(event->from >= MACHINE_LOOP && event->from < MACHINE_LOOP + control->config.loops);
    note_read(event->bytes, &note, &bytes);
    switch ((enum note_kind)note.kind) {
    case NOTE_HELLO:
        say_hello(control, loop, &note);
        break;
    case NOTE_FACTS:
        take_facts(control, loop, &note);
        break;
    case NOTE_LEARNED:
        control_learned(control, bytes);
        break;
    case NOTE_REFUSED:
        control_refused(control, &note.address, bytes);
        break;
    case NOTE_EPOCH_FACTS:
    case NOTE_LATER_EPOCH:
    case NOTE_COMMAND:
    case NOTE_SHARE:
        break;
    case NOTE_BEGIN:
    case NOTE_MEMBER:
    case NOTE_FORGET:
    case NOTE_LAYOUT:
    case NOTE_STATE:
    case NOTE_DRAIN:
    case NOTE_END:
    case NOTE_ANSWER:
    case NOTE_EPOCH:
    case NOTE_ALL_ANNOUNCED:
    case NOTE_IGNORE:
    case NOTE_PROGRESS:
    case NOTE_FRAME:
        assert(false);
        break;
    }
}

static void tick(struct control *control)
{
    const struct gossip_event event = {.kind = GOSSIP_TICK, .now_ms = control->now_ms};

    if (control->gossip && gossip_wake_ms(control->gossip) <= control->now_ms)
        control_gossip(control, &event);
    if (control->now_ms < control->tick_ms + TICK_MS)
        return;
    control->tick_ms = control->now_ms;
    control_form(control);
    control_tell_unseen(control);
    control_settle(control);
    check_stop(control);
}

static void take_seeds(struct control *control, struct bytes bytes)
{
    control->seed_count =
        (unsigned)MIN(bytes.size / sizeof(struct address), (size_t)GOSSIP_SEEDS_MAX);
    if (control->seed_count > 0)
        memcpy(control->seeds, bytes.data, control->seed_count * sizeof(struct address));
    if (control->gossip)
        gossip_set_seeds(control->gossip, control->seeds, control->seed_count);
}

void control_step(struct control *control, const struct event *event, struct effects *effects)
{
    const struct gossip_event datagram = {.kind = GOSSIP_DATAGRAM,
                                          .now_ms = event->now_ms,
                                          .from = event->address,
                                          .bytes = event->bytes};

    control->effects = effects;
    control->now_ms = event->now_ms;
    switch ((int)event->kind) {
    case EVENT_START:
        control->started_ms = event->now_ms;
        break;
    case EVENT_TICK:
        tick(control);
        break;
    case EVENT_DATAGRAM:
        control_gossip(control, &datagram);
        break;
    case EVENT_REFUSED:
        control_refused(control, &event->address, event->bytes);
        break;
    case EVENT_SEEDS:
        take_seeds(control, event->bytes);
        break;
    case EVENT_KEYS:
        control_keys(control, event->bytes);
        break;
    case EVENT_TOLD:
        told(control, event);
        break;
    case EVENT_STOP:
        stop(control);
        break;
    default:
        assert(false); /* the loops' */
        break;
    }
    control->effects = NULL;
}

uint64_t control_wake_ms(const struct control *control)
{
    bool waits =
        control->phase == JOINING || control->phase == STOPPING || control->phase == ENDING;
    uint64_t wake = waits ? control->tick_ms + TICK_MS : UINT64_MAX;

    if (!control->gossip || control->has_twin || control->phase == STOPPED)
        return wake;
    return MIN(wake, gossip_wake_ms(control->gossip));
}

/* --- life cycle ------------------------------------------------------------------------------ */

int control_new(const struct node_config *config, const struct bytes *states,
                struct control **ret_control, char ret_error[static NODE_ERROR_SIZE])
{
    struct control *control = mem_alloc(sizeof(*control));

    assert(config->loops <= LOOPS_MAX);
    node_config_copy(&control->config, config);
    control->prng.state = config->seed;
    formation_expect(config->expect, config->expect_count, &control->expect);
    cluster_keys_derive(&control->keys, bytes_of_string(control->config.cluster_name),
                        control->config.cluster_key);
    if (!load(control, states, ret_error)) {
        control_free(control);
        return NODE_E_CONFIG;
    }
    *ret_control = control;
    return 0;
}

void control_free(struct control *control)
{
    struct map_entry entry;
    unsigned cursor = 0;

    if (!control)
        return;
    while (map_next(&control->metas, &cursor, &entry))
        mem_free(entry.value);
    map_fini(&control->metas);
    gate_free(control->gate);
    gossip_free(control->gossip);
    layout_free(control->layout);
    buffer_fini(&control->expect);
    node_config_fini(&control->config);
    mem_free(control);
}
