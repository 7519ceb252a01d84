/* SPDX-License-Identifier: Apache-2.0
 *
 * The short steps of a read (node/requests/read_quorum.h) must not be noticeable. Each test runs
 * the same seeded history with and without them, first on the read quorum alone, and then on whole
 * clusters. */
#include "node/env/settings.h"
#include "node/machine.h"
#include "node/requests/read_quorum.h"
#include "proto/base/memory.h"
#include "repair/merkle.h"
#include "tests/unit/support/node_fixture.h"

#include <stdio.h>

static bool one_in(struct prng *prng, unsigned count)
{
    return prng_below(prng, count) == 0;
}

/* --- the read quorum --- */

enum { READS = 20000, COPIES = 3 };

static const uint8_t tree_key[HASH_KEY_SIZE] = {1};

struct twins {
    struct prng prng;
    struct read_quorum general, shortened;
    struct context context;
    struct buffer copies[COPIES]; /* Two are concurrent, and the last is no object. */
    struct hash128 digests[COPIES];
    unsigned usual;     /* the copy that most nodes have; COPIES: they have none */
    uint32_t unreplied; /* targets, by bit */
    uint64_t now_us;
    unsigned finished_short;
};

static void make_copies(struct twins *twins)
{
    for (unsigned i = 0; i < COPIES - 1; i++) {
        CLEANUP(object_fini) struct object object = {0};
        const struct version version = {.dot = {.actor = {.run = i + 1, .e = 1}, .counter = 1},
                                        .request_id.bytes = {(uint8_t)(i + 1)},
                                        .value = text("value")};

        assert_true(object_put(&object, NULL, &version));
        object_encode(&object, &twins->copies[i]);
        twins->digests[i] = object_digest(&object, tree_key, text("b"), text("k"));
        context_of(&twins->context, &object);
    }
    buffer_append_sized_text(&twins->copies[COPIES - 1], "no object");
}

static void note_asks(struct twins *twins, const struct read_effects *general,
                      const struct read_effects *shortened)
{
    assert_int_equal(shortened->answer, general->answer);
    assert_int_equal(shortened->ask_count, general->ask_count);
    for (unsigned i = 0; i < general->ask_count; i++) {
        assert_int_equal(shortened->asks[i].target, general->asks[i].target);
        assert_int_equal(shortened->asks[i].digest, general->asks[i].digest);
        twins->unreplied |= 1U << general->asks[i].target;
    }
}

static void start_twins(struct twins *twins)
{
    struct prng *prng = &twins->prng;
    const unsigned owners = 1 + (unsigned)prng_below(prng, 5);
    const struct preflist list = {.owner_count = owners, .count = owners + 2};
    struct read_options options = {.bucket = text("b"), .key = text("k"), .tree_key = tree_key};
    struct read_effects general, shortened;
    bool down[PREFLIST_MAX];
    uint32_t costs[PREFLIST_MAX];

    options.n = one_in(prng, 4) ? 1 + (unsigned)prng_below(prng, owners) : owners;
    options.r = 1 + (unsigned)prng_below(prng, owners);
    options.pr = (unsigned)prng_below(prng, owners + 1);
    options.sloppy = one_in(prng, 2);
    options.notfound_ok = one_in(prng, 2);
    options.sampled = one_in(prng, 10);
    options.ask_all = one_in(prng, 10);
    options.want_full = one_in(prng, 10);
    options.context = one_in(prng, 10) ? &twins->context : NULL;
    for (unsigned i = 0; i < list.count; i++) {
        down[i] = one_in(prng, 10);
        costs[i] = (uint32_t)prng_below(prng, 4);
    }
    read_quorum_init(&twins->general, &options, &list, down, costs);
    options.may_step_short = true;
    read_quorum_init(&twins->shortened, &options, &list, down, costs);
    read_quorum_start(&twins->general, twins->now_us, &general);
    read_quorum_start(&twins->shortened, twins->now_us, &shortened);
    twins->usual = one_in(prng, 3) ? COPIES : 0;
    twins->unreplied = 0;
    note_asks(twins, &general, &shortened);
}

static struct read_event draw_reply(struct twins *twins, unsigned target)
{
    struct prng *prng = &twins->prng;
    const unsigned copy = one_in(prng, 6) ? (unsigned)prng_below(prng, COPIES + 1) : twins->usual;
    struct read_event event = {.kind = READ_REPLY, .target = target, .absent = copy == COPIES};

    event.caught_up = !one_in(prng, 12);
    event.damaged = event.absent && one_in(prng, 12);
    event.date = prng_below(prng, 9);
    if (event.absent)
        return event;
    event.is_digest = twins->general.targets[target].digest_asked != one_in(prng, 8);
    event.is_item_hash = event.is_digest && !one_in(prng, 4);
    if (event.is_item_hash)
        event.digest.low = merkle_hash(0, buffer_bytes(&twins->copies[copy]));
    else if (event.is_digest)
        event.digest = twins->digests[copy];
    else
        event.object = buffer_bytes(&twins->copies[copy]);
    event.lent = one_in(prng, 2);
    return event;
}

static struct read_event draw_event(struct twins *twins)
{
    struct prng *prng = &twins->prng;
    struct read_event event = {.kind = READ_DEADLINE, .caught_up = true};

    if (twins->unreplied == 0)
        return event;
    do
        event.target = (unsigned)prng_below(prng, twins->general.count);
    while (!(twins->unreplied >> event.target & 1));
    if (one_in(prng, 10)) {
        event.kind = READ_FAILED + (unsigned)prng_below(prng, READ_DEADLINE - READ_FAILED + 1);
        twins->unreplied &= ~((uint32_t)(event.kind == READ_FAILED) << event.target);
        return event;
    }
    twins->unreplied &= ~(1U << event.target);
    return draw_reply(twins, event.target);
}

static void assert_same_state(const struct read_quorum *general, const struct read_quorum *other)
{
    assert_int_equal(other->answered, general->answered);
    assert_int_equal(other->finished, general->finished);
    assert_int_equal(other->outcome, general->outcome);
    assert_int_equal(other->damaged, general->damaged);
    assert_int_equal(other->date, general->date);
    assert_memory_equal(&other->answers, &general->answers, sizeof(general->answers));
    assert_int_equal(object_compare(&other->merged, &general->merged), OBJECT_EQUAL);
    for (unsigned i = 0; i < general->count; i++) {
        assert_int_equal(other->targets[i].state, general->targets[i].state);
        assert_int_equal(other->targets[i].caught_up, general->targets[i].caught_up);
        assert_int_equal(other->targets[i].answered_us, general->targets[i].answered_us);
        assert_true(bytes_equal(other->targets[i].reply, general->targets[i].reply));
    }
}

static void step_twins(struct twins *twins)
{
    struct read_quorum *read = &twins->shortened;
    struct read_event event = draw_event(twins);
    struct read_effects general, shortened = {0};
    unsigned behind[PREFLIST_MAX];

    event.now_us = ++twins->now_us;
    read_quorum_step(&twins->general, &event, &general);
    if (read->unanimous.awaited > 0 && read_quorum_step_short(read, &event)) {
        shortened.answer = read->finished;
        twins->finished_short += read->finished;
        if (read->finished)
            assert_int_equal(read_quorum_behind(read, read->replies[0], behind), 0);
    } else {
        read_quorum_step(read, &event, &shortened);
    }
    if (read->borrows)
        read_quorum_keep(read);
    note_asks(twins, &general, &shortened);
    assert_same_state(&twins->general, read);
}

static void test_a_short_step_leaves_the_state_of_the_general_one(void **)
{
    CLEANUP(mem_freep) struct twins *twins = mem_alloc(sizeof(*twins));

    make_copies(twins);
    for (unsigned i = 0; i < READS; i++) {
        start_twins(twins);
        while (!twins->general.finished)
            step_twins(twins);
    }
    assert_in_range(twins->finished_short, READS / 10, READS / 2);
    read_quorum_fini(&twins->general);
    read_quorum_fini(&twins->shortened);
    context_fini(&twins->context);
    for (unsigned i = 0; i < COPIES; i++)
        buffer_fini(&twins->copies[i]);
}

/* --- clusters --- */

enum { ACTIONS = 700, KEYS = 8, REGION_SIZE = 3, LARGE = 200 << 10 };

static const char *const keys[KEYS] = {"a", "b", "c", "d", "e", "f", "g", "h"};
static const uint8_t large[LARGE];

static const struct node_bucket with_defaults = {
    .name = "b", .options = {.set = RPC_OPTION_R | RPC_OPTION_LWW, .r = 1, .lww = true}};

static void sample_some(struct node_config *config)
{
    config->read_repair_chance = PER_MILLION / 10;
    config->slow_request_ms = 2;
}

static void give_defaults(struct node_config *config)
{
    config->buckets = &with_defaults;
    config->bucket_count = 1;
}

static void form_two_regions(struct node_config *config)
{
    config->region[0] = (char)('a' + (config->node_id - node_rig_id(0)) / REGION_SIZE);
}

static uint32_t get_many(struct fixture *f, unsigned machine, const struct rpc_options *options)
{
    CLEANUP(buffer_fini) struct buffer packed = {0};

    pack_array(&packed, KEYS);
    for (unsigned i = 0; i < KEYS; i++)
        pack_bin(&packed, text(keys[i]));
    return node_rig_batch(&f->rig, machine, RPC_GET_MANY, buffer_bytes(&packed), options);
}

static void draw_get(struct fixture *f, struct prng *prng, unsigned machine, const char *key)
{
    struct rpc_options *options = &f->options;

    if (one_in(prng, 3)) {
        options->set |= RPC_OPTION_CONSISTENCY;
        options->consistency = CONSISTENCY_ANY + (unsigned)prng_below(prng, CONSISTENCY_END - 1);
    } else if (one_in(prng, 2)) {
        set_quorum(f, RPC_OPTION_R, 1 + (int32_t)prng_below(prng, 3));
    }
    options->explain = one_in(prng, 4);
    options->head = one_in(prng, 8);
    options->set |= RPC_OPTION_EXPLAIN | RPC_OPTION_HEAD;
    if (one_in(prng, 8))
        get_many(f, machine, options);
    else
        node_rig_get(&f->rig, machine, key, options);
}

static void draw_write(struct fixture *f, struct prng *prng, unsigned machine, const char *key)
{
    if (one_in(prng, 4)) {
        node_rig_delete(&f->rig, machine, key, NULL);
        return;
    }
    f->options.set = RPC_OPTION_OVERWRITE | RPC_OPTION_TTL_MS;
    f->options.overwrite = !one_in(prng, 4);
    f->options.ttl_ms = one_in(prng, 4) ? 50 : 0;
    node_rig_put(&f->rig, machine, key, bytes_of(large, one_in(prng, 4) ? BIG : 10), &f->options);
}

static bool lose_writes_to_0(void *, unsigned, unsigned to, const struct message *message)
{
    return to != 0 || message->kind != MESSAGE_APPLY;
}

/* Each fault lasts until the next is drawn. */
static void draw_fault(struct node_rig *rig, struct prng *prng, unsigned machine)
{
    const uint64_t fault = prng_below(prng, 10);

    for (unsigned i = 0; i < rig->count; i++) {
        rig->machines[i].frozen = i == machine && fault == 0;
        rig->machines[i].reads_stall = i == machine && fault == 1;
        rig->machines[i].reads_fail = i == machine && fault == 2;
    }
    rig->filter = fault == 3 || fault == 4 ? lose_writes_to_0 : NULL;
    rig->delay_ms = (uint32_t)prng_below(prng, 3);
    node_rig_release(rig);
}

static uint64_t count_short_gets(const struct node_rig *rig)
{
    uint64_t count = 0;

    for (unsigned i = 0; i < rig->count; i++)
        count += rig->machines[i].node->requests.short_gets;
    return count;
}

static void run_history(struct fixture *f, unsigned nodes,
                        void (*configure)(struct node_config *config), bool never_short)
{
    struct node_rig *rig = &f->rig;
    struct prng prng = {nodes};

    node_rig_init(rig, nodes, REGION_SIZE);
    rig->configure = configure;
    node_rig_form(rig);
    rig->no_exchange = true;
    rig->group_size = 1;
    for (unsigned i = 0; i < nodes; i++)
        rig->machines[i].node->requests.never_short = never_short;
    for (unsigned i = 0; i < ACTIONS; i++) {
        const unsigned machine = (unsigned)prng_below(&prng, nodes);
        const char *key = keys[prng_below(&prng, KEYS)];

        rpc_options_default(&f->options);
        if (one_in(&prng, 20))
            draw_fault(rig, &prng, machine);
        else if (one_in(&prng, 5))
            draw_write(f, &prng, machine, key);
        else
            draw_get(f, &prng, machine, key);
        node_rig_run(rig, prng_below(&prng, 4));
    }
    node_rig_run(rig, 100);
}

static void assert_same_history(const struct node_rig *general, const struct node_rig *other)
{
    for (unsigned i = 1; i <= general->requests; i++) {
        assert_int_equal(other->answers[i].at_ms, general->answers[i].at_ms);
        assert_true(bytes_equal(buffer_bytes(&other->answers[i].bytes),
                                buffer_bytes(&general->answers[i].bytes)));
    }
    assert_memory_equal(other->frames, general->frames, sizeof(general->frames));
    for (unsigned i = 0; i < general->count; i++) {
        const struct env *expected = &general->machines[i].node->env;
        const struct env *env = &other->machines[i].node->env;

        assert_memory_equal(&env->counters, &expected->counters, sizeof(env->counters));
        assert_int_equal(env->request_bytes, expected->request_bytes);
        assert_string_equal(other->machines[i].slow_line, general->machines[i].slow_line);
    }
}

static void test_clusters_answer_repair_and_count_the_same_with_short_steps(void **)
{
    static const struct {
        unsigned nodes;
        void (*configure)(struct node_config *config);
    } clusters[] = {{3, sample_some}, {4, give_defaults}, {6, form_two_regions}};

    for (unsigned i = 0; i < ARRAY_SIZE(clusters); i++) {
        CLEANUP(mem_freep) struct fixture *general = mem_alloc(sizeof(*general));
        CLEANUP(mem_freep) struct fixture *shortened = mem_alloc(sizeof(*shortened));

        run_history(general, clusters[i].nodes, clusters[i].configure, true);
        run_history(shortened, clusters[i].nodes, clusters[i].configure, false);
        assert_same_history(&general->rig, &shortened->rig);
        assert_int_equal(count_short_gets(&general->rig), 0);
        assert_true(count_short_gets(&shortened->rig) > ACTIONS / 4);
        node_rig_fini(&general->rig);
        node_rig_fini(&shortened->rig);
    }
}

static void sample_none(struct node_config *config)
{
    give_defaults(config);
    config->read_repair_chance = 0;
}

static void test_levels_defaults_and_batches_take_short_steps(void **state)
{
    struct fixture *f = *state;

    node_rig_init(&f->rig, 3, 3);
    f->rig.configure = sample_none;
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 3000);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, keys[0], text("v"), NULL)), "");
    assert_string_equal(code(f, get_many(f, 0, &f->options)), "");
    assert_int_equal(count_short_gets(&f->rig), KEYS);
    f->options.set = RPC_OPTION_CONSISTENCY;
    for (unsigned level = CONSISTENCY_ANY; level < CONSISTENCY_END; level++) {
        f->options.consistency = (enum consistency)level;
        assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, keys[0], &f->options)),
                         1);
        assert_int_equal(count_short_gets(&f->rig), KEYS + level);
    }
}

/* After small answers, nobody expects a large one, so the get is begun at once. */
static void prepare_large_get(struct fixture *f)
{
    node_rig_init(&f->rig, 1, 1);
    f->rig.configure = sample_none;
    node_rig_form(&f->rig);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", bytes_of(large, LARGE), NULL)), "");
    for (unsigned i = 0; i < 20; i++)
        assert_string_equal(code(f, node_rig_get(&f->rig, 0, "absent", NULL)), "");
}

static void test_a_large_value_still_waits_while_answers_pile_up(void **state)
{
    struct fixture *f = *state;
    uint32_t get;

    prepare_large_get(f);
    f->rig.machines[0].answers_pile_up = true;
    get = node_rig_get(&f->rig, 0, "k", NULL);
    assert_string_equal(code(f, get), "no answer");
    f->rig.machines[0].answers_pile_up = false;
    node_rig_run(&f->rig, 100);
    assert_int_equal(node_rig_values(&f->rig, get), 1);
}

static void test_a_large_value_is_still_given_up_when_others_hold_the_memory(void **state)
{
    struct fixture *f = *state;
    struct env *env;
    uint64_t held;

    prepare_large_get(f);
    env = &f->rig.machines[0].node->env;
    held = env->config.inflight_bytes_max - LARGE / 2;
    env->request_bytes += held;
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, "k", NULL)), "overloaded");
    env->request_bytes -= held;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_short_step_leaves_the_state_of_the_general_one),
        cmocka_unit_test(test_clusters_answer_repair_and_count_the_same_with_short_steps),
        cmocka_unit_test_setup_teardown(test_levels_defaults_and_batches_take_short_steps, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_large_value_still_waits_while_answers_pile_up, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            test_a_large_value_is_still_given_up_when_others_hold_the_memory, setup, teardown),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
