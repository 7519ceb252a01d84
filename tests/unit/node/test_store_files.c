/* SPDX-License-Identifier: Apache-2.0
 *
 * Who may mint, and when a hint may go: the rules that lose data when they are bent. */
#include "node/machine.h"
#include "node/store/state_file.h"
#include "tests/unit/support/node_fixture.h"

/* The newest dot that machine 0 sent to a peer. */
struct seen {
    struct dot newest;
    struct request_id request_id; /* of the last version sent */
    unsigned applies;
};

static bool note_dots(void *context, unsigned from, unsigned, const struct message *message)
{
    struct seen *seen = context;
    struct object object = {0};

    if (message->kind != MESSAGE_APPLY || from != 0)
        return true;
    assert_true(object_decode(&object, message->object));
    assert_true(object.version_count > 0);
    seen->newest = object.versions[0].dot;
    for (unsigned i = 1; i < object.version_count; i++) {
        if (object.versions[i].dot.counter > seen->newest.counter ||
            object.versions[i].dot.actor.run != seen->newest.actor.run)
            seen->newest = object.versions[i].dot;
    }
    seen->request_id = object.versions[object.version_count - 1].request_id;
    seen->applies++;
    object_fini(&object);
    return true;
}

static void put_replacing(struct fixture *f, const char *key, const char *value)
{
    f->options.set = RPC_OPTION_OVERWRITE;
    f->options.overwrite = true;
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text(value), &f->options)), "");
    node_rig_run(&f->rig, 50);
}

static void test_a_new_process_mints_under_a_new_actor(void **state)
{
    static const unsigned owners[] = {0, 1};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    struct seen seen = {0};
    struct dot first, second;

    form(f, 2, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    f->rig.filter = note_dots;
    f->rig.filter_context = &seen;
    put_replacing(f, key, "one");
    first = seen.newest;
    put_replacing(f, key, "two");
    second = seen.newest;
    assert_int_equal(actor_compare(first.actor, second.actor), 0);
    assert_int_equal(second.counter, first.counter + 1);
    node_rig_kill(&f->rig, 0);
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 3000);
    put_replacing(f, key, "three");
    assert_int_not_equal(seen.newest.actor.run, second.actor.run);
    assert_int_equal(seen.newest.counter, 1);
}

/* Else the dead ids that are forgotten first would not be the oldest. */
static void test_the_id_that_a_node_draws_begins_with_the_time(void **state)
{
    static const unsigned owners[] = {0, 1};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    struct seen seen = {0};
    struct request_id before = {0}, after = {0};

    form(f, 2, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    f->rig.filter = note_dots;
    f->rig.filter_context = &seen;
    request_id_stamp(&before, node_rig_wall_ms(&f->rig));
    put_replacing(f, key, "one");
    request_id_stamp(&after, node_rig_wall_ms(&f->rig) + 1);
    assert_true(request_id_compare(&before, &seen.request_id) < 0);
    assert_true(request_id_compare(&seen.request_id, &after) < 0);
}

/* A message from the other machine that shows `to` a dot of machine 0 which that never minted. */
static void show_higher_counter(struct fixture *f, unsigned to, const char *key, struct dot known)
{
    struct object object = {0};
    struct version version = {.dot = known, .value = bytes_of_string("lost")};
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct message message = {.kind = MESSAGE_APPLY,
                              .id = 99,
                              .cluster_id = f->rig.machines[0].node->cluster.layout->digest,
                              .bucket = bytes_of_string("b"),
                              .key = bytes_of_string(key)};

    version.dot.counter = known.counter + 5;
    version.request_id.bytes[0] = 1;
    version_vector_add(&object.clock,
                       (struct dot){.actor = known.actor, .counter = known.counter + 4});
    assert_true(object_put(&object, NULL, &version));
    object_encode(&object, &encoded);
    object_fini(&object);
    message.object = buffer_bytes(&encoded);
    say(f, 1 - to, to, &message);
    node_rig_run(&f->rig, 50);
}

static void test_evidence_of_lost_history_ends_every_right_to_mint(void **state)
{
    static const unsigned owners[] = {0, 1};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE], other[NODE_RIG_KEY_SIZE];
    struct seen seen = {0};
    struct dot before;

    form(f, 2, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    node_rig_key(&f->rig, owners, 2, 1, other);
    f->rig.filter = note_dots;
    f->rig.filter_context = &seen;
    put_replacing(f, other, "one");
    put_replacing(f, key, "one");
    before = seen.newest;
    show_higher_counter(f, 0, key, before);
    put_replacing(f, key, "two");
    assert_int_not_equal(seen.newest.actor.run, before.actor.run);
    put_replacing(f, other, "two");
    assert_int_not_equal(seen.newest.actor.run, before.actor.run);
}

static void test_what_a_retry_reads_is_evidence_too(void **state)
{
    static const unsigned owners[] = {0, 1};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    struct seen seen = {0};
    struct dot before;

    form(f, 2, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    f->rig.filter = note_dots;
    f->rig.filter_context = &seen;
    put_replacing(f, key, "one");
    before = seen.newest;
    show_higher_counter(f, 1, key, before);
    rpc_options_default(&f->options);
    name_request(f, 1);
    set_retry(f);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("two"), &f->options)), "");
    assert_int_not_equal(seen.newest.actor.run, before.actor.run);
}

static void test_a_kept_copy_that_grew_is_not_removed_by_an_earlier_ack(void **state)
{
    static const unsigned owners[] = {0, 1};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t get;

    form(f, 3, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 100);
    put_replacing(f, key, "one");
    assert_int_equal(node_hint_count(f->rig.machines[2].node), 1);
    f->rig.cut[0][1] = f->rig.cut[1][0] = true; /* only the fallback reaches it again */
    node_rig_start(&f->rig, 1);
    f->rig.machines[1].writes_stall = true; /* and its ack stays away */
    node_rig_run(&f->rig, 1500);
    put_replacing(f, key, "two");
    f->rig.machines[1].writes_stall = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 5000);
    assert_int_equal(node_hint_count(f->rig.machines[2].node), 0);
    node_rig_kill(&f->rig, 0);
    f->options = (struct rpc_options){0};
    rpc_options_default(&f->options);
    set_quorum(f, RPC_OPTION_R, 1);
    get = node_rig_get(&f->rig, 1, key, &f->options);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, get), "");
    assert_non_null(
        memmem(f->rig.answers[get].bytes.data, f->rig.answers[get].bytes.size, "two", 3));
}

/* Who keeps no copy mints under a new actor each time, and a clock holds no more than 4,096. */
static void test_a_fallback_that_reaches_owners_leaves_them_the_minting(void **state)
{
    static const unsigned owners[] = {0, 1};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    size_t context_size[2];

    form(f, 4, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    for (unsigned i = 0; i < 2; i++)
        f->rig.cut[3][i] = f->rig.cut[i][3] = true;
    node_rig_run(&f->rig, 3000);
    for (unsigned i = 0; i < 2; i++) {
        for (unsigned puts = 0; puts < 5; puts++) {
            uint32_t put = node_rig_put(&f->rig, 3, key, text("v"), &f->options);

            node_rig_run(&f->rig, 3000);
            assert_string_equal(code(f, put), "");
            assert_int_equal(node_rig_number(&f->rig, put, "acks", "owners"), 2);
            f->options.set = RPC_OPTION_CONTEXT;
            f->options.context = node_rig_context(&f->rig, put);
        }
        context_size[i] = f->options.context.size;
    }
    assert_int_equal(context_size[1], context_size[0]);
}

/* --- a stop before the beginning -------------------------------------------------------------- */

static struct node *node_alone(void)
{
    struct node_config config = {.node_id = 7,
                                 .weight = 1,
                                 .name = "alone",
                                 .cluster_name = "rig",
                                 .partitions = 64,
                                 .n_max = 1,
                                 .run = 1,
                                 .new_store_id = 5};
    char error[NODE_ERROR_SIZE];
    struct node *node;

    assert_int_equal(node_new(&config, &node, error), 0);
    return node;
}

static void tell_node(struct node *node, const struct note *note, struct effects *effects)
{
    struct event event = {.kind = EVENT_TOLD,
                          .now_ms = 1000,
                          .from = MACHINE_CONTROL,
                          .bytes = bytes_of(note, sizeof(*note))};

    node_step(node, &event, effects);
}

/* What it says of itself in all its notes. */
static uint32_t flags_said(const struct effects *effects)
{
    uint32_t flags = 0;

    for (unsigned i = 0; i < effects->count; i++) {
        struct bytes bytes;
        struct note note;

        if (effects->at[i].kind != EFFECT_TELL)
            continue;
        note_read(effect_bytes(effects, &effects->at[i]), &note, &bytes);
        flags |= note.flags;
    }
    return flags;
}

static bool keeps_state(const struct effects *effects)
{
    bool keeps = false;

    for (unsigned i = 0; i < effects->count; i++)
        keeps = keeps || (effects->at[i].kind == EFFECT_FILE_REPLACE &&
                          effects->at[i].file == NODE_FILE_STATE);
    return keeps;
}

/* Else the control would keep an incarnation that the store does not have, which looks at the next
 * start like an older store that was put back. */
static void test_a_loop_that_stops_before_it_begins_does_not_say_that_it_has(void **)
{
    const struct note begin = {.kind = NOTE_BEGIN, .incarnation = 1 << 20, .store_id = 5};
    struct event start = {.kind = EVENT_START, .now_ms = 1000};
    struct event tick = {.kind = EVENT_TICK, .now_ms = 2000};

    for (unsigned stopped = 0; stopped < 2; stopped++) {
        struct node *node = node_alone();
        struct effects effects = {0};

        node_step(node, &start, &effects);
        if (stopped)
            tell_node(node, &(struct note){.kind = NOTE_DRAIN}, &effects);
        tell_node(node, &begin, &effects);
        node_step(node, &tick, &effects);
        assert_int_equal(keeps_state(&effects), !stopped);
        assert_int_equal(flags_said(&effects) & (NOTE_BEGUN | NOTE_DRAINED),
                         stopped ? NOTE_DRAINED : NOTE_BEGUN);
        effects_fini(&effects);
        node_free(node);
    }
}

static void test_a_state_that_does_not_say_how_far_the_log_is_synced_is_read(void **)
{
    const size_t news = sizeof(struct store_log_end) + 3 * sizeof(uint32_t) + 43; /* and the rest */
    const struct state_file file = {.incarnation = 7, .log_end = {.segment = 3, .offset = 4096}};
    struct state_file read;

    for (unsigned older = 0; older < 2; older++) {
        CLEANUP(buffer_fini) struct buffer bytes = {0};

        state_file_encode(&file, &bytes);
        bytes.size -= older * news;
        small_file_end(&bytes);
        assert_int_equal(state_file_decode(buffer_bytes(&bytes), &read), 0);
        assert_int_equal(read.incarnation, 7);
        assert_int_equal(read.log_end.segment, older ? 0 : 3);
        assert_int_equal(read.log_end.offset, older ? 0 : 4096);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_new_process_mints_under_a_new_actor),
        TEST(test_the_id_that_a_node_draws_begins_with_the_time),
        TEST(test_evidence_of_lost_history_ends_every_right_to_mint),
        TEST(test_what_a_retry_reads_is_evidence_too),
        TEST(test_a_kept_copy_that_grew_is_not_removed_by_an_earlier_ack),
        TEST(test_a_fallback_that_reaches_owners_leaves_them_the_minting),
        cmocka_unit_test(test_a_loop_that_stops_before_it_begins_does_not_say_that_it_has),
        cmocka_unit_test(test_a_state_that_does_not_say_how_far_the_log_is_synced_is_read),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
