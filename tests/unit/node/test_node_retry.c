/* SPDX-License-Identifier: Apache-2.0
 *
 * Retried puts among whole nodes: which node may answer that a put was done before. */
#include "node/machine.h"
#include "tests/unit/support/node_fixture.h"

static void default_options(struct fixture *f)
{
    rpc_options_default(&f->options);
    f->options.set = 0;
}

/* As one who takes whatever can be reached. */
static int values_at(struct fixture *f, unsigned machine, const char *key)
{
    uint32_t get;

    default_options(f);
    set_quorum(f, RPC_OPTION_R, 1);
    f->options.set |= RPC_OPTION_PR | RPC_OPTION_NOTFOUND_OK;
    f->options.pr = 0;
    f->options.notfound_ok = true;
    get = node_rig_get(&f->rig, machine, key, &f->options);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, get), "");
    return node_rig_values(&f->rig, get);
}

static uint32_t put_named(struct fixture *f, unsigned machine, const char *key, bool retry)
{
    uint32_t put;

    default_options(f);
    name_request(f, 1);
    if (retry)
        set_retry(f);
    set_quorum(f, RPC_OPTION_PW, 0);
    set_quorum(f, RPC_OPTION_W, 1);
    put = node_rig_put(&f->rig, machine, key, text("named"), &f->options);
    node_rig_run(&f->rig, 100);
    return put;
}

static void test_a_fallback_that_handed_its_copy_off_says_nothing_of_it(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t other;

    form_without_exchange(f, 3, 2);
    node_rig_key(&f->rig, owners, 3, 0, key);
    node_rig_kill(&f->rig, 0);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, put_named(f, 1, key, false)), "");
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 5000);
    assert_int_equal(node_hint_count(f->rig.machines[2].node), 0);
    node_rig_kill(&f->rig, 0);
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 100);
    default_options(f);
    set_quorum(f, RPC_OPTION_PW, 0);
    set_quorum(f, RPC_OPTION_W, 1);
    other = node_rig_put(&f->rig, 2, key, text("other"), &f->options); /* it keeps a copy again */
    assert_string_equal(code(f, other), "");
    assert_string_equal(code(f, put_named(f, 2, key, true)), "");
    assert_int_equal(values_at(f, 2, key), 2);
}

static void test_a_retry_undoes_no_delete_at_a_fallback(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t get, gone;

    form_without_exchange(f, 3, 2);
    node_rig_key(&f->rig, owners, 3, 0, key);
    node_rig_kill(&f->rig, 0);
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, put_named(f, 2, key, false)), "");
    assert_int_equal(values_at(f, 2, key), 1);
    get = f->rig.requests;
    default_options(f);
    f->options.set = RPC_OPTION_CONTEXT;
    f->options.context = node_rig_context(&f->rig, get);
    set_quorum(f, RPC_OPTION_PW, 0);
    set_quorum(f, RPC_OPTION_W, 1);
    gone = node_rig_delete(&f->rig, 2, key, &f->options);
    assert_string_equal(code(f, gone), "");
    default_options(f);
    set_quorum(f, RPC_OPTION_PW, 0);
    set_quorum(f, RPC_OPTION_W, 1);
    for (unsigned i = 0; i <= REQUEST_TRACES_MAX; i++) { /* a fallback has no other memory of it */
        name_request(f, (uint8_t)(100 + i));
        f->options.context =
            node_rig_context(&f->rig, node_rig_put(&f->rig, 2, key, text("later"), &f->options));
        f->options.set |= RPC_OPTION_CONTEXT;
    }
    assert_string_equal(code(f, node_rig_delete(&f->rig, 2, key, &f->options)), "");
    assert_string_equal(code(f, put_named(f, 2, key, true)), "");
    assert_int_equal(values_at(f, 2, key), 0);
}

static void test_a_retry_that_was_done_needs_the_acks_it_asks_for(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t put;

    form_without_exchange(f, 2, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    assert_string_equal(code(f, put_named(f, 0, key, false)), "");
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 100);
    default_options(f);
    name_request(f, 1);
    set_retry(f);
    set_quorum(f, RPC_OPTION_W, 2);
    put = node_rig_put(&f->rig, 0, key, text("v"), &f->options);
    node_rig_run(&f->rig, 6000);
    assert_string_equal(code(f, put), "unavailable");
    assert_int_equal(node_rig_number(&f->rig, put, "needed", NULL), 2);
}

/* What replaced the record knows nothing of the put, and the id alone is no value. */
static void test_a_put_that_only_a_damaged_record_had_is_done_again(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t get;

    form_without_exchange(f, 3, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("other"), NULL)), "");
    node_rig_kill(&f->rig, 1);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, put_named(f, 0, key, false)), "");
    assert_int_equal(values_at(f, 0, key), 2);
    node_rig_run(&f->rig, 500); /* it is on disk only */
    damage(f, 0, "named");
    node_rig_start(&f->rig, 1);
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 5000);
    default_options(f);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    get = node_rig_get(&f->rig, 0, key, &f->options); /* finds it, and has it repaired */
    assert_string_equal(code(f, get), "unavailable");
    assert_int_equal(values_at(f, 0, key), 1);
    assert_string_equal(code(f, put_named(f, 0, key, true)), "");
    assert_int_equal(values_at(f, 0, key), 2);
}

/* Deletes the key so often that its object has no trace of earlier puts. */
static void push_out_traces(struct fixture *f, unsigned machine, const char *key)
{
    for (unsigned i = 0; i < REQUEST_TRACES_MAX; i++) {
        default_options(f);
        name_request(f, (uint8_t)(100 + i));
        set_quorum(f, RPC_OPTION_W, 1);
        assert_string_equal(code(f, node_rig_put(&f->rig, machine, key, text("v"), &f->options)),
                            "");
        set_quorum(f, RPC_OPTION_R, 1);
        assert_string_equal(code(f, node_rig_delete(&f->rig, machine, key, &f->options)), "");
    }
}

static void put_and_delete(struct fixture *f, const char *key)
{
    uint32_t gone;

    assert_string_equal(code(f, put_named(f, 0, key, false)), "");
    gone = node_rig_delete(&f->rig, 0, key, NULL);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, gone), "");
    push_out_traces(f, 0, key);
}

/* With this id a put at `mine` left the mark that says of `other` "what was applied here is gone"
 * (node/replica/retries/recent_requests.c), when marks were (id ^ position * a constant) * another.
 */
static void remember_chosen_id(struct fixture *f, const char *mine, const char *other)
{
    const uint8_t *seed = f->rig.machines[0].node->cluster.layout->parameters.ring_seed;
    uint64_t from = ring_position(seed, text("b"), text(mine));
    uint64_t to = ~ring_position(seed, text("b"), text(other));
    uint64_t low = from * UINT64_C(0x9e3779b97f4a7c15) ^ to * UINT64_C(0x9e3779b97f4a7c15);
    struct recent_put put = {0}; /* as an older coordinator stores it */

    memcpy(put.id.bytes, &low, sizeof(low));
    recent_add(f->rig.machines[0].node->replica.recent, from, &put, f->rig.now_ms);
}

static void test_no_request_id_makes_a_node_forget_the_puts_of_another_key(void **state)
{
    struct fixture *f = *state;

    form_without_exchange(f, 1, 1);
    put_and_delete(f, "other");
    remember_chosen_id(f, "mine", "other");
    assert_string_equal(code(f, put_named(f, 0, "other", true)), "");
    assert_int_equal(values_at(f, 0, "other"), 0);
}

/* As two minutes and many other puts do. */
static void forget_recent_puts(struct fixture *f, unsigned machine)
{
    struct recent *recent = f->rig.machines[machine].node->replica.recent;

    for (uint32_t i = 0; i < 2 * RECENT_TABLE_IDS; i++)
        recent_add(recent, i, &(struct recent_put){.id = f->options.request_id},
                   f->rig.now_ms + (i < RECENT_TABLE_IDS ? 0 : RECENT_MS + 1));
}

static void test_a_put_is_not_done_again_when_nobody_can_say_whether_it_was(void **state)
{
    struct fixture *f = *state;
    uint32_t request;

    form_without_exchange(f, 1, 1);
    put_and_delete(f, "k");
    forget_recent_puts(f, 0);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, put_named(f, 0, "k", true)), "unknown");
    assert_int_equal(values_at(f, 0, "k"), 0);
    default_options(f);
    name_request(f, 2);
    request_id_stamp(&f->options.request_id,
                     node_rig_wall_ms(&f->rig)); /* later than what is lost */
    set_retry(f);
    request = node_rig_put(&f->rig, 0, "k", text("v"), &f->options);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, request), "");
}

/* The coordinator was down when the others did it, and has forgotten nothing. */
static void test_a_put_is_not_done_again_when_the_others_cannot_say_whether_it_was(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form_without_exchange(f, 3, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 100);
    put_and_delete(f, key);
    forget_recent_puts(f, 0);
    forget_recent_puts(f, 2);
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 5000);
    assert_string_equal(code(f, put_named(f, 1, key, true)), "unknown");
    assert_int_equal(values_at(f, 1, key), 0);
}

/* Overwrites the key under an id of that time. The gateway sends even first attempts as retries. */
static const char *overwrite(struct fixture *f, const char *key, uint64_t id_ms, unsigned number,
                             bool retry)
{
    uint32_t put;

    default_options(f);
    name_request(f, 1);
    memcpy(f->options.request_id.bytes + 8, &number, sizeof(number));
    request_id_stamp(&f->options.request_id, id_ms);
    f->options.set |= RPC_OPTION_OVERWRITE;
    f->options.overwrite = true;
    if (retry)
        set_retry(f);
    put = node_rig_put(&f->rig, 0, key, text("v"), &f->options);
    node_rig_run(&f->rig, 2);
    return code(f, put);
}

/* Stores the write number 0, and replaces it `count` times. Returns the time in its id. */
static uint64_t write_and_replace(struct fixture *f, const char *key, unsigned count, bool retry)
{
    const uint64_t first_ms = node_rig_wall_ms(&f->rig);

    for (unsigned i = 0; i <= count; i++)
        assert_string_equal(overwrite(f, key, node_rig_wall_ms(&f->rig), i, retry), "");
    return first_ms;
}

static void restart(struct fixture *f, unsigned machine)
{
    node_rig_run(&f->rig, 1000);
    node_rig_kill(&f->rig, machine);
    node_rig_start(&f->rig, machine);
    node_rig_run(&f->rig, 5000);
}

static bool last_answer_says(const struct fixture *f, const char *words)
{
    const struct buffer *answer = &f->rig.answers[f->rig.requests].bytes;

    return memmem(answer->data, answer->size, words, strlen(words)) != NULL;
}

static void test_restarted_owners_do_not_repeat_a_put_whose_id_the_key_has_dropped(void **state)
{
    enum { NEVER_SENT = 1000 };
    struct fixture *f = *state;
    uint64_t ids_ms, traces_ms, quiet_ms;

    form(f, 3, 3);
    node_rig_run(&f->rig, 1000);
    ids_ms = write_and_replace(f, "ids", REQUEST_IDS_MAX + 1, true);
    traces_ms = write_and_replace(f, "traces", REQUEST_TRACES_MAX + 1, false);
    quiet_ms = write_and_replace(f, "quiet", 2, false);
    restart(f, 0);
    assert_string_equal(overwrite(f, "ids", ids_ms, 0, true), "");
    assert_string_equal(overwrite(f, "ids", ids_ms, NEVER_SENT, true), "");
    restart(f, 1);
    assert_string_equal(overwrite(f, "ids", ids_ms, NEVER_SENT + 1, true), "unknown");
    assert_true(last_answer_says(f, "have restarted") && last_answer_says(f, "still wanted"));
    assert_false(last_answer_says(f, "purge_delay"));
    assert_int_equal(f->rig.machines[0].node->env.counters.failures[RPC_PUT], 1);
    assert_string_equal(overwrite(f, "ids", ids_ms - 3600000, NEVER_SENT + 3, true), "unknown");
    assert_int_equal(f->rig.machines[0].node->env.counters.failures[RPC_PUT],
                     1); /* a late repeat */
    restart(f, 2);
    assert_string_equal(overwrite(f, "ids", ids_ms, 0, true), "unknown");
    assert_string_equal(overwrite(f, "traces", traces_ms, 0, true), "unknown");
    assert_string_equal(overwrite(f, "quiet", quiet_ms, NEVER_SENT, true), "");
    assert_string_equal(overwrite(f, "ids", node_rig_wall_ms(&f->rig), NEVER_SENT + 2, true), "");
}

/* The retry asks everybody first. Before it goes on, the first attempt arrives after all, and is
 * deleted; if `deaf`, the retry's coordinator hears of neither. */
static void overtake_retry(struct fixture *f, const char *key, bool deaf)
{
    uint32_t retry, gone;

    f->rig.cut[2][1] = true;
    default_options(f);
    name_request(f, 1);
    set_retry(f);
    retry = node_rig_put(&f->rig, 1, key, text("named"), &f->options);
    node_rig_run(&f->rig, 20);
    f->rig.cut[0][1] = deaf;
    assert_string_equal(code(f, put_named(f, 0, key, false)), "");
    gone = node_rig_delete(&f->rig, 0, key, NULL);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, gone), "");
    push_out_traces(f, 0, key);
    assert_string_equal(code(f, retry), "no answer");
    f->rig.cut[2][1] = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, retry), "");
}

static void test_a_retry_undoes_no_delete_that_came_while_it_read(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form_without_exchange(f, 3, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    overtake_retry(f, key, false);
    assert_int_equal(values_at(f, 1, key), 0);
}

static void test_an_owner_lets_in_no_retry_of_what_was_deleted_there(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form_without_exchange(f, 3, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    overtake_retry(f, key, true);
    assert_int_equal(values_at(f, 0, key), 0);
}

/* The second owner, whose disk hangs, has surely done nothing: of the first nobody knows. */
static void test_a_delete_that_a_lost_owner_did_is_not_said_to_have_failed(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t get, gone;

    form_without_exchange(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    node_rig_run(&f->rig, 500); /* it is on disk only */
    get = node_rig_get(&f->rig, 0, key, NULL);
    node_rig_run(&f->rig, 100);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    f->rig.machines[1].reads_stall = f->rig.cut[0][3] = true;
    f->options.set = RPC_OPTION_CONTEXT;
    f->options.context = node_rig_context(&f->rig, get);
    gone = node_rig_delete(&f->rig, 3, key, &f->options);
    node_rig_run(&f->rig, 100);
    node_rig_kill(&f->rig, 0);
    node_rig_run(&f->rig, 6000);
    assert_string_equal(code(f, gone), "timeout");
    assert_int_equal(node_rig_number(&f->rig, gone, "may_apply", NULL), 1);
}

/* Swallows what one node would write to another; if `reads`, also what it asks. */
static bool keep_apart(void *context, unsigned, unsigned, const struct message *message)
{
    const bool *reads = context;

    return message->kind != MESSAGE_APPLY && (message->kind != MESSAGE_READ || !*reads);
}

/* The retry found it with the other owner, which is away when it is repeated once more. */
static void test_who_learned_of_a_put_from_its_retry_remembers_it(void **state)
{
    static const unsigned owners[] = {0, 1};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    bool reads = false;
    uint32_t gone;

    form_without_exchange(f, 2, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    f->rig.filter = keep_apart;
    f->rig.filter_context = &reads;
    assert_string_equal(code(f, put_named(f, 0, key, false)), "");
    assert_string_equal(code(f, put_named(f, 1, key, true)), "");
    f->rig.filter = NULL;
    gone = node_rig_delete(&f->rig, 1, key, NULL);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, gone), "");
    push_out_traces(f, 1, key);
    node_rig_kill(&f->rig, 0);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, put_named(f, 1, key, true)), "");
    assert_int_equal(values_at(f, 1, key), 0);
}

/* The other owner did the put a second time; here the first was deleted. */
static void test_a_retry_brings_no_second_attempt_to_where_the_first_was_deleted(void **state)
{
    static const unsigned owners[] = {0, 1};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    bool reads = true;
    uint32_t gone;

    form_without_exchange(f, 2, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    f->rig.filter = keep_apart;
    f->rig.filter_context = &reads;
    assert_string_equal(code(f, put_named(f, 0, key, false)), "");
    default_options(f);
    set_quorum(f, RPC_OPTION_R, 1);
    set_quorum(f, RPC_OPTION_W, 1);
    gone = node_rig_delete(&f->rig, 0, key, &f->options);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, gone), "");
    push_out_traces(f, 0, key);
    (void)put_named(f, 1, key, true);
    node_rig_run(&f->rig, 6000);
    assert_int_equal(values_at(f, 1, key), 1);
    f->rig.filter = NULL;
    assert_string_equal(code(f, put_named(f, 0, key, true)), "");
    assert_int_equal(values_at(f, 0, key), 0);
}

/* Somebody was shown the first attempt alone. By the time it is deleted all have both. */
static void test_who_deletes_one_attempt_deletes_the_other(void **state)
{
    static const unsigned owners[] = {0, 1};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    bool reads = true;
    uint32_t shown, gone;

    form_without_exchange(f, 2, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    f->rig.filter = keep_apart;
    f->rig.filter_context = &reads;
    assert_string_equal(code(f, put_named(f, 0, key, false)), "");
    assert_int_equal(values_at(f, 0, key), 1);
    shown = f->rig.requests;
    (void)put_named(f, 1, key, true);
    node_rig_run(&f->rig, 6000);
    f->rig.filter = NULL;
    default_options(f);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, key, &f->options)), 1);
    node_rig_run(&f->rig, 100); /* they are repaired */
    default_options(f);
    f->options.set = RPC_OPTION_CONTEXT;
    f->options.context = node_rig_context(&f->rig, shown);
    gone = node_rig_delete(&f->rig, 0, key, &f->options);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, gone), "");
    assert_int_equal(values_at(f, 0, key), 0);
    assert_int_equal(values_at(f, 1, key), 0);
}

/* Its read of the record began before the first attempt arrived, and ends after that. */
static void test_an_owner_vouches_for_no_put_that_its_answer_lacks(void **state)
{
    struct fixture *f = *state;
    struct message read = {.kind = MESSAGE_READ,
                           .id = 1,
                           .flags = MESSAGE_REQUEST_ID,
                           .bucket = text("b"),
                           .key = text("k"),
                           .request_id = {{1}}};
    const struct layout *layout;

    form_without_exchange(f, 2, 2);
    layout = f->rig.machines[0].node->cluster.layout;
    read.cluster_id = layout->digest;
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("older"), NULL)), "");
    node_rig_run(&f->rig, 500); /* it is on disk only */
    f->rig.machines[1].reads_stall = true;
    say(f, 0, 1, &read);
    recent_add(f->rig.machines[1].node->replica.recent,
               ring_position(layout->parameters.ring_seed, read.bucket, read.key),
               &(struct recent_put){.id = read.request_id}, f->rig.now_ms);
    f->rig.machines[1].reads_stall = false;
    node_rig_release(&f->rig);
    assert_int_equal(f->rig.last[MESSAGE_READ_REPLY].flags, MESSAGE_OWNER | MESSAGE_CAUGHT_UP);
    say(f, 0, 1, &read);
    assert_true(f->rig.last[MESSAGE_READ_REPLY].flags & MESSAGE_REQUEST_ID);
}

static void test_a_restarted_coordinator_does_not_repeat_a_purged_put(void **state)
{
    struct fixture *f = *state;

    form_without_exchange(f, 3, 3);
    put_and_delete(f, "k");
    for (unsigned i = 0; i < 3; i++) {
        struct replica *replica = &f->rig.machines[i].node->replica;
        const struct merkle_source source = store_merkle_source(replica->store);
        struct merkle_item tombstone;

        assert_int_equal(source.items(source.context, (struct merkle_range){0}, &tombstone, 1), 1);
        assert_int_equal(replica_erase(replica, &tombstone, 1), 0);
        forget_recent_puts(f, i);
    }
    node_rig_run(&f->rig, 500);
    node_rig_kill(&f->rig, 1);
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 5000);
    assert_string_equal(code(f, put_named(f, 1, "k", true)), "unknown");
    assert_int_equal(values_at(f, 1, "k"), 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_fallback_that_handed_its_copy_off_says_nothing_of_it),
        TEST(test_a_retry_undoes_no_delete_at_a_fallback),
        TEST(test_a_retry_that_was_done_needs_the_acks_it_asks_for),
        TEST(test_a_put_that_only_a_damaged_record_had_is_done_again),
        TEST(test_no_request_id_makes_a_node_forget_the_puts_of_another_key),
        TEST(test_a_put_is_not_done_again_when_nobody_can_say_whether_it_was),
        TEST(test_a_put_is_not_done_again_when_the_others_cannot_say_whether_it_was),
        TEST(test_a_restarted_coordinator_does_not_repeat_a_purged_put),
        TEST(test_restarted_owners_do_not_repeat_a_put_whose_id_the_key_has_dropped),
        TEST(test_a_delete_that_a_lost_owner_did_is_not_said_to_have_failed),
        TEST(test_a_retry_undoes_no_delete_that_came_while_it_read),
        TEST(test_an_owner_lets_in_no_retry_of_what_was_deleted_there),
        TEST(test_who_learned_of_a_put_from_its_retry_remembers_it),
        TEST(test_a_retry_brings_no_second_attempt_to_where_the_first_was_deleted),
        TEST(test_an_owner_vouches_for_no_put_that_its_answer_lacks),
        TEST(test_who_deletes_one_attempt_deletes_the_other),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
