/* SPDX-License-Identifier: Apache-2.0
 *
 * Counters, sets and maps on whole nodes: contexts, collisions, folding, purging and joining. */
#include "node/machine.h"
#include "tests/unit/support/node_fixture.h"

enum { EPOCH_MS = 1000, LAG = 3 };

static void configure(struct node_config *config)
{
    config->epoch_ms = config->purge_delay_ms = EPOCH_MS;
    config->seed = config->run; /* members tell a restart by a number that is drawn from it */
    config->counter_shares_max = 3;
    config->counter_idle_max = 2;
}

static struct fixture *begin(void **state, unsigned count)
{
    struct fixture *f = *state;

    node_rig_init(&f->rig, count, 3);
    f->rig.configure = configure;
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 2000);
    return f;
}

/* Steps the node without ending its turn. */
static uint32_t send_packed(struct fixture *f, unsigned machine, const char *key,
                            enum data_type type, const struct buffer *change)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    struct event event = {.kind = EVENT_CLIENT_BYTES, .from = NODE_RIG_CLIENT};

    rpc_request_encode(&(struct rpc_request){.id = ++f->rig.requests,
                                             .method = RPC_CHANGE,
                                             .change.type = (uint8_t)type,
                                             .bucket = text("b"),
                                             .key = text(key),
                                             .value = buffer_bytes(change),
                                             .options = f->options},
                       &bytes);
    event.bytes = buffer_bytes(&bytes);
    node_rig_step(&f->rig, machine, &event);
    return f->rig.requests;
}

/* The change has one part with one item. */
static uint32_t send_change(struct fixture *f, unsigned machine, const char *key, const char *part,
                            const char *element, int64_t amount)
{
    CLEANUP(buffer_fini) struct buffer change = {0};

    pack_map(&change, 1);
    pack_str(&change, part);
    if (element) {
        pack_array(&change, 1);
        pack_str(&change, element);
    } else {
        pack_int(&change, amount);
    }
    return send_packed(f, machine, key, element ? DATA_SET : DATA_COUNTER, &change);
}

static uint32_t end_turn(struct fixture *f, unsigned machine, uint32_t request)
{
    node_rig_feed(&f->rig, machine, &(struct event){.kind = EVENT_TICK});
    node_rig_run(&f->rig, 20);
    return request;
}

static uint32_t add(struct fixture *f, unsigned machine, int64_t amount)
{
    return end_turn(f, machine, send_change(f, machine, "k", "add", NULL, amount));
}

static uint32_t change_set(struct fixture *f, unsigned machine, const char *part, const char *name)
{
    return end_turn(f, machine, send_change(f, machine, "k", part, name, 0));
}

/* Sets the field to `value`, adds 1 to it, or removes it. */
static void change_map(struct fixture *f, const char *part, const char *field, struct bytes value)
{
    CLEANUP(buffer_fini) struct buffer change = {0};

    pack_map(&change, 1);
    pack_str(&change, part);
    if (strcmp(part, "remove") == 0)
        pack_array(&change, 1);
    else
        pack_map(&change, 1);
    pack_str(&change, field);
    if (strcmp(part, "set") == 0)
        pack_bin(&change, value);
    if (strcmp(part, "add") == 0)
        pack_int(&change, 1);
    (void)end_turn(f, 0, send_packed(f, 0, "k", DATA_MAP, &change));
}

static uint32_t get(struct fixture *f, unsigned machine)
{
    struct rpc_options options;

    rpc_options_default(&options);
    options.set = RPC_OPTION_TYPED | RPC_OPTION_R;
    options.typed = true;
    options.r = f->rig.filter ? 1 : RPC_QUORUM_ALL;
    return end_turn(f, machine, node_rig_get(&f->rig, machine, "k", &options));
}

static int64_t number(struct fixture *f, uint32_t request, const char *name)
{
    return node_rig_number(&f->rig, request, name, NULL);
}

static void use_context(struct fixture *f, uint32_t request)
{
    f->options.set |= RPC_OPTION_CONTEXT;
    f->options.context = node_rig_context(&f->rig, request);
    assert_non_null(f->options.context.data);
}

static bool loses_applies(void *, unsigned, unsigned, const struct message *message)
{
    return message->kind != MESSAGE_APPLY;
}

/* From now on each owner has only what it coordinates or reads. */
static void keep_apart(struct fixture *f)
{
    f->rig.filter = loses_applies;
    f->rig.no_exchange = true;
    set_quorum(f, RPC_OPTION_W, 1);
}

static struct replica *replica(struct fixture *f, unsigned machine)
{
    return &f->rig.machines[machine].node->replica;
}

static size_t stored_size(struct fixture *f, unsigned machine)
{
    const struct cluster *cluster = replica(f, machine)->cluster;
    struct key_preflist preflist;
    struct store_key key;

    cluster_preflist(cluster, cluster->epoch, text("b"), text("k"), &preflist);
    key = replica_key(&preflist, text("b"), text("k"));
    return store_size(replica(f, machine)->store, &key);
}

static void restart(struct fixture *f, unsigned machine)
{
    node_rig_kill(&f->rig, machine);
    node_rig_start(&f->rig, machine);
    node_rig_run(&f->rig, 3 * EPOCH_MS);
}

static void test_a_remove_fetches_what_its_context_saw(void **state)
{
    struct fixture *f = begin(state, 3);

    keep_apart(f);
    (void)change_set(f, 0, "add", "x");
    (void)change_set(f, 0, "add", "y");
    use_context(f, get(f, 0));
    assert_int_equal(number(f, change_set(f, 1, "remove", "x"), "size"), 1);

    node_rig_kill(&f->rig, 0);
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, change_set(f, 2, "remove", "x")), "stale");
    assert_string_equal(code(f, end_turn(f, 2, node_rig_delete(&f->rig, 2, "k", &f->options))),
                        "stale");
}

static void test_colliding_types_all_stay_until_a_delete(void **state)
{
    struct fixture *f = begin(state, 3);

    keep_apart(f);
    (void)add(f, 0, 5);
    (void)change_set(f, 1, "add", "x");
    (void)end_turn(f, 2, node_rig_put(&f->rig, 2, "k", text("one"), &f->options));
    f->rig.filter = NULL;
    use_context(f, get(f, 0));
    assert_int_equal(number(f,
                            end_turn(f, 2, node_rig_put(&f->rig, 2, "k", text("two"), &f->options)),
                            "siblings"),
                     3);
    rpc_options_default(&f->options);
    assert_int_equal(number(f, add(f, 1, 1), "value"), 6);
    assert_int_equal(number(f, change_set(f, 2, "add", "y"), "size"), 2);
    assert_int_equal(number(f, end_turn(f, 0, node_rig_delete(&f->rig, 0, "k", NULL)), "siblings"),
                     0);
}

static void test_an_owner_that_missed_a_delete_counts_on(void **state)
{
    struct fixture *f = begin(state, 3);

    (void)add(f, 0, 1);
    use_context(f, get(f, 0));
    keep_apart(f);
    (void)end_turn(f, 0, node_rig_delete(&f->rig, 0, "k", &f->options));
    f->options.set &= ~RPC_OPTION_CONTEXT;
    (void)add(f, 1, 10);
    f->rig.filter = NULL;
    assert_int_equal(number(f, get(f, 2), "value"), 10);
}

static void test_a_counter_stays_small_through_restarts_and_is_erased(void **state)
{
    struct fixture *f = begin(state, 3);
    enum { RESTARTS = 30 };

    for (unsigned i = 0; i < RESTARTS; i++) {
        restart(f, i % 3);
        for (unsigned machine = 0; machine < 3; machine++) {
            assert_string_equal(code(f, add(f, machine, 1)), "");
            assert_in_range(stored_size(f, (machine + 1) % 3), 1, 600);
        }
    }
    assert_int_equal(number(f, get(f, 0), "value"), 3 * RESTARTS);
    assert_true(replica(f, 0)->files.features & feature_bit(FEATURE_TYPES));
    (void)node_rig_delete(&f->rig, 0, "k", NULL);
    node_rig_run(&f->rig, 10 * EPOCH_MS);
    assert_int_equal(stored_size(f, 0) + stored_size(f, 1) + stored_size(f, 2), 0);
}

static void configure_long_epochs(struct node_config *config)
{
    configure(config);
    config->epoch_ms = config->purge_delay_ms = 60 * EPOCH_MS;
}

static void test_a_counter_stays_small_through_restarts_within_an_epoch(void **state)
{
    struct fixture *f = *state;
    enum { RESTARTS = 60 };

    node_rig_init(&f->rig, 3, 3);
    f->rig.configure = configure_long_epochs;
    node_rig_form(&f->rig);
    for (unsigned i = 0; i < RESTARTS; i++) {
        node_rig_kill(&f->rig, i % 3);
        node_rig_start(&f->rig, i % 3);
        node_rig_run(&f->rig, 500);
        for (unsigned machine = 0; machine < 3; machine++)
            assert_string_equal(code(f, add(f, machine, 1)), "");
        assert_in_range(stored_size(f, 0), 1, 600);
    }
    assert_int_equal(number(f, get(f, 0), "value"), 3 * RESTARTS);
}

/* Nothing waits for a purge: beside the large value, the old clock entries are not worth one. */
static void test_shares_ask_for_epochs_and_are_folded_behind_the_horizon(void **state)
{
    struct fixture *f = begin(state, 3);
    const uint64_t *folds = &replica(f, 0)->env->counters.counter_folds;

    keep_apart(f);
    (void)add(f, 1, 1);
    (void)end_turn(f, 0, node_rig_put(&f->rig, 0, "k", bytes_of(f->big, BIG), &f->options));
    f->rig.filter = NULL;
    f->rig.no_exchange = false;
    (void)get(f, 0);
    for (unsigned i = 0; i < 2; i++) {
        restart(f, 1);
        (void)add(f, 1, 1);
    }
    for (unsigned i = 0; i < 100 && *folds == 0; i++) {
        const struct counter *counter = &f->rig.machines[0].node->requests.editor.counter;

        (void)add(f, i % 3, 1);
        assert_true(*folds == 0 ||
                    counter->added.base.through + LAG <= replica(f, 0)->horizon.epoch);
        node_rig_run(&f->rig, EPOCH_MS / 5);
    }
    assert_true(*folds > 0);
}

/* The key is too busy for a purge. */
static void test_a_removed_counter_asks_for_epochs_until_it_is_shed(void **state)
{
    struct fixture *f = begin(state, 3);
    size_t size;

    for (char name[] = "A"; name[0] <= 'Z'; name[0]++)
        change_map(f, "set", name, bytes_of(f->big, BIG / 3));
    change_map(f, "add", "n", bytes_of(NULL, 0));
    change_map(f, "remove", "n", bytes_of(NULL, 0));
    change_map(f, "set", "busy", text("v"));
    assert_int_not_equal(replica(f, 0)->unshed_in, 0);
    size = stored_size(f, 0);
    for (unsigned i = 0; i < 400 && stored_size(f, 0) >= size; i++) {
        change_map(f, "set", "busy", text("v"));
        node_rig_run(&f->rig, EPOCH_MS / 4);
    }
    assert_true(stored_size(f, 0) < size);
}

static bool keeps_first_behind(void *context, unsigned from, unsigned to,
                               const struct message *message)
{
    return message->kind != MESSAGE_PURGE && (to != 0 || loses_applies(context, from, to, message));
}

static void test_an_owner_does_not_fold_what_it_may_lack(void **state)
{
    struct fixture *f = begin(state, 3);

    f->rig.filter = keeps_first_behind;
    f->options.set = RPC_OPTION_TIMEOUT_MS; /* an epoch waits for the writes under way */
    f->options.timeout_ms = 100;
    f->rig.no_exchange = true;
    for (unsigned i = 0; i < 30; i++) {
        (void)add(f, i % 3, 1);
        replica(f, 0)->unfolded_in = replica(f, 0)->cluster->epoch->number;
        node_rig_run(&f->rig, EPOCH_MS / 2);
    }
    assert_true(replica(f, 0)->cluster->epoch->number > 2 * LAG);
    f->rig.filter = NULL;
    assert_int_equal(number(f, get(f, 0), "value"), 30);
}

static bool first_compares_with_none(void *, unsigned from, unsigned to,
                                     const struct message *message)
{
    return message->kind != MESSAGE_EXCHANGE || (from != 0 && to != 0);
}

static void test_an_owner_whose_twin_left_the_clock_takes_another(void **state)
{
    struct fixture *f = begin(state, 3);
    uint32_t next_e;

    f->rig.no_exchange = true;
    (void)add(f, 0, 1);
    for (unsigned i = 0; i < 4; i++) {
        f->rig.filter = first_compares_with_none;
        f->rig.no_exchange = false; /* an owner that has not compared reads before it counts */
        node_rig_kill(&f->rig, 1);
        node_rig_start(&f->rig, 1);
        node_rig_run(&f->rig, 500);
        f->rig.no_exchange = true;
        f->rig.filter =
            i == 2 ? keeps_first_behind : NULL; /* so that the first owner merges the last */
        assert_string_equal(code(f, add(f, 1, 1)), "");
    }
    next_e = replica(f, 0)->next_e;
    assert_int_equal(number(f, add(f, 0, 1), "value"), 6);
    assert_int_equal(replica(f, 0)->next_e, next_e + 1);
}

/* A former owner hands a record over only when all owners have the same bytes. */
static void test_a_mere_copy_keeps_its_idle_twins(void **state)
{
    struct fixture *f = begin(state, 3);
    const uint64_t position =
        ring_position(replica(f, 0)->cluster->layout->parameters.ring_seed, text("b"), text("k"));
    const struct edit_rules rules = {.actor = {.run = 1, .e = 1}, .increments = 1, .epoch = 1};
    CLEANUP(editor_fini) struct editor editor = {0};
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct message copy = {.kind = MESSAGE_APPLY,
                           .id = 7,
                           .flags = MESSAGE_ITEM_HASH,
                           .bucket = text("b"),
                           .key = text("k")};

    item_changes_add(&editor.changes, (struct item_change){.adds = ITEM_COUNTER, .amount = 1});
    assert_null(edit_change(&editor, &object, DATA_COUNTER, &rules));
    for (struct actor idle = {.run = 2, .e = 1};
         idle.e <= replica_idle_actors_max(replica(f, 0)) + 1; idle.e++)
        version_vector_add(&object.clock, (struct dot){twin_of(idle, TWIN_COUNTERS), 1});
    object_encode(&object, &encoded);
    copy.object = buffer_bytes(&encoded);
    cluster_stamp(replica(f, 0)->cluster->epoch, &copy);
    for (unsigned i = 0; i < 2; i++) { /* the second finds an equal record */
        say(f, 1, 0, &copy);
        assert_int_equal(f->rig.last[MESSAGE_APPLIED].digest.low,
                         merkle_hash(position, copy.object));
    }
}

static bool loses_forwarded(void *context, unsigned from, unsigned, const struct message *message)
{
    if (message->kind == MESSAGE_FORWARDED)
        *(unsigned *)context = from;
    return message->kind != MESSAGE_FORWARDED;
}

static void test_a_lost_increment_is_not_forwarded_again(void **state)
{
    struct fixture *f = begin(state, 4);
    char key[NODE_RIG_KEY_SIZE];
    unsigned coordinator = 3;
    uint32_t request;

    node_rig_key(&f->rig, (unsigned[]){0, 1, 2}, 3, 0, key);
    f->rig.filter = loses_forwarded;
    f->rig.filter_context = &coordinator;
    request = end_turn(f, 3, send_change(f, 3, key, "add", NULL, 1));
    f->rig.filter = NULL;
    node_rig_kill(&f->rig, coordinator);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, request), "unknown");
    assert_int_equal(f->rig.frames[MESSAGE_FORWARD], 1);
}

static void test_a_retry_of_a_removed_add_changes_nothing(void **state)
{
    struct fixture *f = begin(state, 3);
    struct rpc_options retry;

    name_request(f, 1);
    request_id_stamp(&f->options.request_id, node_rig_wall_ms(&f->rig));
    (void)change_set(f, 0, "add", "x");
    set_retry(f);
    retry = f->options;
    rpc_options_default(&f->options);
    (void)change_set(f, 1, "remove", "x");
    f->options = retry;
    assert_int_equal(number(f, change_set(f, 2, "add", "x"), "size"), 0);
}

/* The second add replaces the element of the first, and only the first owner has it. */
static void test_a_plain_put_does_not_take_an_element_whose_successor_is_missing(void **state)
{
    struct fixture *f = begin(state, 3);

    keep_apart(f);
    (void)end_turn(f, 1, node_rig_put(&f->rig, 1, "k", text("v"), &f->options));
    name_request(f, 1);
    request_id_stamp(&f->options.request_id, node_rig_wall_ms(&f->rig));
    set_retry(f);
    (void)change_set(f, 0, "add", "x");
    rpc_options_default(&f->options);
    f->rig.filter = NULL;
    (void)get(f, 0);
    keep_apart(f);
    (void)change_set(f, 0, "add", "x");
    use_context(f, get(f, 0));
    assert_int_equal(number(f,
                            end_turn(f, 1, node_rig_put(&f->rig, 1, "k", text("v"), &f->options)),
                            "siblings"),
                     2);
}

static void test_increments_of_one_turn_are_one_write(void **state)
{
    struct fixture *f = begin(state, 3);
    const uint32_t first = send_change(f, 0, "k", "add", NULL, 1);

    (void)send_change(f, 0, "k", "add", NULL, 10);
    (void)send_change(f, 0, "k", "add", NULL, 100);
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ALL);
    (void)add(f, 0, 1000);
    assert_int_equal(number(f, first, "value"), 1);
    assert_int_equal(number(f, first + 1, "value"), 11);
    assert_int_equal(number(f, first + 2, "value"), 111);
    assert_int_equal(node_rig_number(&f->rig, first + 3, "acks", "owners"), 3);
    assert_int_equal(f->rig.frames[MESSAGE_APPLY], 4);
    assert_int_equal(number(f, get(f, 1), "value"), 1111);
}

static void test_riders_share_a_failure_and_outlive_a_late_leader(void **state)
{
    struct fixture *f = begin(state, 3);
    uint32_t first;

    (void)add(f, 0, 1);
    node_rig_run(&f->rig, 500);
    f->rig.machines[0].reads_stall = true;
    first = send_change(f, 0, "k", "add", NULL, 10);
    (void)add(f, 0, 100);
    node_rig_run(&f->rig, TIMEOUT_MS_DEFAULT);
    f->rig.machines[0].reads_stall = false;
    node_rig_release(&f->rig);
    assert_string_equal(code(f, first), "");
    assert_int_equal(number(f, get(f, 1), "value"),
                     11 + (number(f, first + 1, "may_apply") == 0 ? 0 : 100));

    f->rig.filter = loses_applies;
    first = send_change(f, 0, "k", "add", NULL, 1);
    (void)add(f, 0, 1);
    node_rig_run(&f->rig, TIMEOUT_MS_DEFAULT);
    assert_string_equal(code(f, first + 1), "timeout");
    assert_int_equal(number(f, first + 1, "may_apply"), 1);
}

static void test_only_the_joined_increments_that_overflow_fail(void **state)
{
    static const int64_t amounts[] = {-1, INT64_MAX, INT64_MAX, 2, 1};
    static const bool refused[] = {true, false, false, true, false};
    struct fixture *f = begin(state, 3);

    for (unsigned skipped = 0; skipped < 2; skipped++) { /* with a leader that fails, and without */
        const char *key = skipped ? "k" : "other";
        const uint32_t first = end_turn(f, 0, send_change(f, 0, key, "add", NULL, INT64_MIN)) + 1;

        for (unsigned i = skipped; i < ARRAY_SIZE(amounts); i++)
            (void)send_change(f, 0, key, "add", NULL, amounts[i]);
        (void)end_turn(f, 0, 0);
        for (unsigned i = skipped; i < ARRAY_SIZE(amounts); i++)
            assert_string_equal(code(f, first + i - skipped), refused[i] ? "bad_request" : "");
    }
}

static uint32_t set_field(struct fixture *f, unsigned machine, const char *value, uint64_t ttl_ms)
{
    CLEANUP(buffer_fini) struct buffer change = {0};

    pack_map(&change, 1);
    pack_str(&change, "set");
    pack_map(&change, 1);
    pack_entry_str(&change, "role", value);
    f->options.ttl_ms = ttl_ms;
    f->options.set |= RPC_OPTION_TTL_MS;
    if (ttl_ms == 0)
        f->options.set &= ~RPC_OPTION_TTL_MS;
    return end_turn(f, machine, send_packed(f, machine, "k", DATA_MAP, &change));
}

static void test_an_item_that_expires_replaces_what_its_coordinator_has_missed(void **state)
{
    struct fixture *f = begin(state, 3);

    f->rig.filter = keeps_first_behind;
    f->rig.no_exchange = true;
    assert_string_equal(code(f, set_field(f, 1, "admin", 0)), "");
    assert_int_equal(stored_size(f, 0), 0);
    assert_string_equal(code(f, set_field(f, 0, "guest", 100)), "");
    node_rig_run(&f->rig, 200);
    rpc_options_default(&f->options);
    assert_int_equal(number(f, end_turn(f, 1, send_change(f, 1, "k", "add", "x", 0)), "size"), 1);
}

static void test_of_concurrent_values_the_one_that_lives_longest_is_shown(void **state)
{
    struct fixture *f = begin(state, 3);
    const struct buffer *answer;

    keep_apart(f);
    set_quorum(f, RPC_OPTION_R, 1);
    assert_string_equal(code(f, set_field(f, 0, "admin", 60000)), "");
    assert_string_equal(code(f, set_field(f, 1, "guest", 30000)), "");
    f->rig.filter = NULL;
    answer = &f->rig.answers[get(f, 2)].bytes;
    assert_non_null(memmem(answer->data, answer->size, "admin", 5));
}

/* A library that has read the context sends the change without `r` and `pr`. */
static void test_a_remove_beside_an_item_that_expires_keeps_its_sloppy_quorum(void **state)
{
    struct fixture *f = begin(state, 4);
    CLEANUP(buffer_fini) struct buffer change = {0};
    char key[NODE_RIG_KEY_SIZE];

    node_rig_key(&f->rig, (unsigned[]){0, 1, 2}, 3, 0, key);
    (void)end_turn(f, 0, send_change(f, 0, key, "add", "x", 0));
    use_context(f, end_turn(f, 0, node_rig_get(&f->rig, 0, key, NULL)));
    node_rig_kill(&f->rig, 1);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    f->rig.machines[0].node->env.config.default_consistency = CONSISTENCY_LOCAL_QUORUM;
    f->options.set |= RPC_OPTION_PW | RPC_OPTION_TTL_MS;
    f->options.pw = 1;
    f->options.ttl_ms = 60000;
    pack_map(&change, 2);
    pack_entry_array(&change, "add", 1);
    pack_str(&change, "y");
    pack_entry_array(&change, "remove", 1);
    pack_str(&change, "x");
    assert_string_equal(code(f, end_turn(f, 0, send_packed(f, 0, key, DATA_SET, &change))), "");
}

static bool loses_reads(void *, unsigned, unsigned, const struct message *message)
{
    return message->kind != MESSAGE_READ;
}

static void test_only_items_that_expire_need_a_read(void **state)
{
    struct fixture *f = begin(state, 3);
    uint32_t request;

    f->rig.filter = loses_reads;
    request = set_field(f, 0, "guest", 60000);
    node_rig_run(&f->rig, TIMEOUT_MS_DEFAULT);
    assert_string_equal(code(f, request), "timeout");
    assert_int_equal(number(f, request, "may_apply"), 0);
    assert_int_equal(stored_size(f, 0), 0);
    assert_string_equal(code(f, end_turn(f, 0, send_change(f, 0, "n", "add", NULL, 1))), "");
    f->options.set |= RPC_OPTION_KEY_TTL_MS;
    f->options.key_ttl_ms = 60000;
    assert_string_equal(code(f, set_field(f, 0, "admin", 0)), "");
}

static void set_ttl(struct fixture *f, uint64_t ttl_ms)
{
    f->options.set |= RPC_OPTION_TTL_MS;
    f->options.ttl_ms = ttl_ms;
}

static void test_writes_keep_their_order_behind_a_change_that_reads(void **state)
{
    struct fixture *f = begin(state, 3);
    const char *const elements[] = {"a", "b", "c", "d"};
    const uint32_t first = f->rig.requests + 1;

    for (unsigned i = 0; i < ARRAY_SIZE(elements); i++) {
        set_ttl(f, i % 2 ? 0 : 60000);
        (void)send_change(f, 0, "k", "add", elements[i], 0);
    }
    (void)end_turn(f, 0, 0);
    for (unsigned i = 0; i < ARRAY_SIZE(elements); i++)
        assert_int_equal(number(f, first + i, "size"), i + 1);

    set_ttl(f, 60000);
    (void)send_change(f, 0, "k", "add", "e", 0);
    rpc_options_default(&f->options);
    assert_int_equal(number(f, change_set(f, 0, "remove", "e"), "size"), 4);
    set_ttl(f, 60000);
    assert_int_equal(number(f, change_set(f, 0, "add", "a"), "size"), 4);
    (void)send_change(f, 0, "k", "add", "f", 0);
    assert_string_equal(code(f, end_turn(f, 0, node_rig_delete(&f->rig, 0, "k", NULL))), "");
    assert_int_equal(number(f, change_set(f, 0, "add", "g"), "size"), 1);
}

static bool loses_reads_of_first(void *context, unsigned from, unsigned to,
                                 const struct message *message)
{
    return from != 0 || loses_reads(context, from, to, message);
}

static void test_a_read_that_hangs_holds_only_later_writes_and_only_for_their_time(void **state)
{
    struct fixture *f = begin(state, 3);
    uint32_t hanging, patient, hasty, increment, removal;

    f->rig.filter = loses_reads_of_first;
    hanging = set_field(f, 0, "trial", 60000);
    f->rig.filter = NULL;
    patient = set_field(f, 0, "paid", 120000); /* Its own read succeeds. */
    f->rig.filter = loses_reads_of_first;
    f->options.set |= RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = 100;
    hasty = set_field(f, 0, "hasty", 0);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, hasty), "timeout");
    assert_int_equal(number(f, hasty, "may_apply"), 0);

    rpc_options_default(&f->options);
    change_map(f, "add", "visits", text(""));
    assert_string_equal(code(f, f->rig.requests), "");
    assert_string_equal(code(f, get(f, 0)), "");
    set_quorum(f, RPC_OPTION_W, 3);
    assert_string_equal(code(f, set_field(f, 1, "other", 60000)), "");

    rpc_options_default(&f->options);
    change_map(f, "remove", "visits", text(""));
    removal = f->rig.requests;
    change_map(f, "add", "visits", text(""));
    increment = f->rig.requests;
    assert_null(node_rig_code(&f->rig, increment));
    assert_null(node_rig_code(&f->rig, patient));
    f->rig.filter = NULL;
    node_rig_run(&f->rig, TIMEOUT_MS_DEFAULT);
    assert_non_null(node_rig_code(&f->rig, hanging));
    assert_string_equal(code(f, patient), "");
    assert_string_equal(code(f, removal), "");
    assert_string_equal(code(f, increment), "");
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_remove_fetches_what_its_context_saw),
        TEST(test_colliding_types_all_stay_until_a_delete),
        TEST(test_an_owner_that_missed_a_delete_counts_on),
        TEST(test_a_counter_stays_small_through_restarts_and_is_erased),
        TEST(test_a_counter_stays_small_through_restarts_within_an_epoch),
        TEST(test_shares_ask_for_epochs_and_are_folded_behind_the_horizon),
        TEST(test_a_removed_counter_asks_for_epochs_until_it_is_shed),
        TEST(test_an_owner_does_not_fold_what_it_may_lack),
        TEST(test_an_owner_whose_twin_left_the_clock_takes_another),
        TEST(test_a_mere_copy_keeps_its_idle_twins),
        TEST(test_a_lost_increment_is_not_forwarded_again),
        TEST(test_a_retry_of_a_removed_add_changes_nothing),
        TEST(test_a_plain_put_does_not_take_an_element_whose_successor_is_missing),
        TEST(test_increments_of_one_turn_are_one_write),
        TEST(test_riders_share_a_failure_and_outlive_a_late_leader),
        TEST(test_only_the_joined_increments_that_overflow_fail),
        TEST(test_an_item_that_expires_replaces_what_its_coordinator_has_missed),
        TEST(test_of_concurrent_values_the_one_that_lives_longest_is_shown),
        TEST(test_a_remove_beside_an_item_that_expires_keeps_its_sloppy_quorum),
        TEST(test_only_items_that_expire_need_a_read),
        TEST(test_writes_keep_their_order_behind_a_change_that_reads),
        TEST(test_a_read_that_hangs_holds_only_later_writes_and_only_for_their_time),
    };

    return hash_start() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
