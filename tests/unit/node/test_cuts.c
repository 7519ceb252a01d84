/* SPDX-License-Identifier: Apache-2.0
 *
 * What the method `cut` does at moments that a test on real processes cannot choose. */
#include "node/cutting/payloads.h"
#include "node/store/private.h"
#include "proto/base/memory.h"
#include "proto/msgpack/write.h"
#include "proto/wire/formers.h"
#include "tests/unit/node/machine_fixture.h"

#include <stdio.h>

enum { A, B, C, NODES };
enum { DELAY_MS = 2000, SOON_MS = 30000, PAUSE_MS = 75, LARGE = 1 << 20, DISK = 1 << 30 };

#define RUN_UNTIL(f, condition)                                                                    \
    for (unsigned waited_ms = 0; !(condition); waited_ms++) {                                      \
        assert_in_range(waited_ms, 0, SOON_MS);                                                    \
        node_rig_run(&(f)->rig, 1);                                                                \
    }

static struct bytes cursor; /* of the last answer */

static void configure(struct node_config *config)
{
    config->purge_delay_ms = DELAY_MS;
    config->epoch_ms = 500;
}

static struct fixture *formed(void **state)
{
    struct fixture *f = *state;

    node_rig_init(&f->rig, NODES, NODES);
    f->rig.configure = configure;
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 3000);
    f->rig.group_size = 1;
    return f;
}

static struct replica *replica_of(struct fixture *f, unsigned machine)
{
    return &node_of(f, machine)->replica;
}

static void await(struct fixture *f, uint32_t request)
{
    RUN_UNTIL(f, f->rig.answers[request].count > 0)
    assert_string_equal(code(f, request), "");
}

static void put(struct fixture *f, const char *key, struct bytes value)
{
    await(f, node_rig_put_register(&f->rig, A, key, value));
}

/* Each name is a bucket of one letter, and then the key. */
static uint32_t commit(struct fixture *f, const char *guest, const char *home)
{
    CLEANUP(buffer_fini) struct buffer items = {0};

    pack_array(&items, 2);
    for (unsigned i = 0; i < 2; i++) {
        const char *name = i == 0 ? guest : home;

        pack_map(&items, 3);
        pack_entry_bin(&items, "bucket", bytes_of(name, 1));
        pack_entry_str(&items, "key", name + 1);
        pack_entry_uint(&items, "add", 1);
    }
    return node_rig_command(&f->rig, A, RPC_REGISTER_COMMIT, buffer_bytes(&items), NULL);
}

/* The cut is one of the bucket "b". */
static uint32_t send_step(struct fixture *f, enum cut_step step)
{
    CLEANUP(buffer_fini) struct buffer packed = {0};

    cut_request_pack((struct bytes[]){text("b")}, 1,
                     &(struct cut_parameter){.step = step, .cursor = cursor}, &packed);
    return node_rig_command(&f->rig, A, RPC_CUT, buffer_bytes(&packed), NULL);
}

static struct cut_answer answer_to(struct fixture *f, uint32_t request)
{
    struct rpc_response response;
    struct cut_answer answer;

    await(f, request);
    assert_int_equal(rpc_response_decode(buffer_bytes(&f->rig.answers[request].bytes), &response),
                     0);
    assert_true(cut_answer_decode(response.result, &answer));
    cursor = answer.cursor;
    return answer;
}

static struct cut_answer step(struct fixture *f, enum cut_step kind)
{
    if (kind == CUT_BEGIN)
        cursor = bytes_of(NULL, 0);
    return answer_to(f, send_step(f, kind));
}

/* Returns the last state, and appends the former states. */
static enum cut_state finish(struct fixture *f, struct buffer *formers)
{
    struct cut_answer answer;

    do {
        answer = step(f, CUT_FINISH);
        buffer_append(formers, answer.formers.data, answer.formers.size);
    } while (answer.state == CUT_KEPT);
    return answer.state;
}

static unsigned count_of(const struct buffer *formers)
{
    struct reader reader = {.rest = buffer_bytes(formers)};
    unsigned count = 0;

    for (struct former former; former_next(&reader, &former);)
        count++;
    return count;
}

/* --- the pause --- */

static struct cut_order order_of(uint64_t id, enum cut_kind kind)
{
    static const uint8_t only_b[] = {0, 1, 'b'};

    return (struct cut_order){id, kind, bytes_of(only_b, sizeof(only_b)), PAUSE_MS};
}

/* Nobody ends this pause, as if the polling node had died. */
static struct cut *pause_at(struct fixture *f, unsigned machine, uint64_t id)
{
    const struct cut_order order = order_of(id, CUT_OF_ALL);

    node_rig_feed(&f->rig, machine, &(struct event){.kind = EVENT_TICK});
    return cuts_pause(replica_of(f, machine), &order);
}

static bool has_cut(struct fixture *f, unsigned machine, uint64_t id)
{
    const struct cut_order order = order_of(id, CUT_OF_ALL);

    return cuts_find(replica_of(f, machine), &order) != NULL;
}

static void test_a_pause_delays_only_the_writes_of_its_registers_and_runs_out(void **state)
{
    struct fixture *f = formed(state);
    uint32_t writes[2], others[3];

    put(f, "k", text("read"));
    put(f, "old", text("1"));
    for (unsigned i = 0; i < NODES; i++)
        assert_non_null(pause_at(f, i, 1));
    writes[0] = node_rig_put_register(&f->rig, A, "old", text("2"));
    writes[1] = commit(f, "bx", "by");
    others[0] = node_rig_ask(&f->rig, B, RPC_REGISTER_GET, NULL);
    others[1] = node_rig_put(&f->rig, A, "old", text("plain"), NULL);
    others[2] = commit(f, "cx", "cy");
    node_rig_run(&f->rig, PAUSE_MS - 2);
    for (unsigned i = 0; i < 3; i++) {
        assert_string_equal(code(f, others[i]), "");
        assert_string_equal(code(f, writes[i % 2]), "no answer");
        assert_true(has_cut(f, i, 1));
    }
    node_rig_run(&f->rig, 10);
    for (unsigned i = 0; i < 3; i++) {
        assert_string_equal(code(f, writes[i % 2]), "");
        assert_false(has_cut(f, i, 1));
    }
}

static void test_an_owner_that_pauses_delays_the_accepts_of_others(void **state)
{
    struct fixture *f = formed(state);
    struct merkle_sum before;

    for (unsigned machine = 0; machine < NODES; machine++) {
        before = root_of(f, machine);
        assert_non_null(pause_at(f, machine, 1));
        (void)node_rig_put_register(&f->rig, A, "k", text("1"));
        node_rig_run(&f->rig, PAUSE_MS - 2);
        assert_true(has_cut(f, machine, 1));
        assert_int_equal(root_of(f, machine).hash, before.hash);
        node_rig_run(&f->rig, 10);
        assert_int_not_equal(root_of(f, machine).hash, before.hash);
    }
}

static void test_a_write_that_has_not_waited_ends_the_loops_part(void **state)
{
    struct fixture *f = formed(state);
    CLEANUP(buffer_fini) struct buffer record = {0};
    struct replica *replica = replica_of(f, A);
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    struct key_preflist preflist;
    struct store_key key;

    cluster_register_preflist(replica->cluster, replica->cluster->epoch, text("b"), text("k"),
                              &preflist);
    key = replica_key(&preflist, text(""), register_name(text("b"), text("k"), room));
    register_encode(&(struct register_record){.promised = {1, 1, 1}}, &record);
    assert_non_null(pause_at(f, A, 1));
    replica->env->effects = &f->rig.machines[A].effects;
    assert_int_equal(replica_write_register(replica, &key, buffer_bytes(&record), false), 0);
    assert_false(has_cut(f, A, 1));
}

static void test_a_loop_pauses_for_a_tenth_of_the_time_however_it_is_asked(void **state)
{
    enum { TRIED_MS = 20000 };
    struct fixture *f = formed(state);
    const struct cut_order of_some = order_of(1, CUT_OF_SOME);
    unsigned paused_ms = 0, in_a_row = 0;

    for (unsigned ms = 0; ms < TRIED_MS; ms++) {
        if (ms % 40 == 0)
            (void)pause_at(f, A, 2 + ms);
        node_rig_run(&f->rig, 1);
        in_a_row = replica_of(f, A)->cuts.paused_count > 0 ? in_a_row + 1 : 0;
        paused_ms += in_a_row > 0;
        assert_in_range(in_a_row, 0, PAUSE_MS);
    }
    assert_in_range(paused_ms, TRIED_MS / 20, TRIED_MS / CUT_PAUSE_SHARE + PAUSE_MS);
    RUN_UNTIL(f, !pause_at(f, A, 1) && replica_of(f, A)->cuts.paused_count == 0)
    assert_non_null(cuts_pause(replica_of(f, A), &of_some));
}

static void test_a_loop_that_stood_still_during_its_pause_owes_no_long_rest(void **state)
{
    struct fixture *f = formed(state);

    assert_non_null(pause_at(f, A, 1));
    f->rig.machines[A].frozen = true;
    node_rig_run(&f->rig, 2000);
    f->rig.machines[A].frozen = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 1);
    assert_non_null(pause_at(f, A, 2));
}

static void test_a_silent_loop_delays_writes_briefly_and_is_left_out(void **state)
{
    struct fixture *f = formed(state);
    struct cut_answer answer;

    f->rig.machines[C].frozen = true;
    answer = step(f, CUT_BEGIN);
    assert_int_equal(answer.state, CUT_KEPT);
    assert_in_range(answer.paused_ms, 1, 15);
    f->rig.machines[C].frozen = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 2);
    assert_int_equal(replica_of(f, C)->cuts.count, 0);
    assert_int_equal(replica_of(f, B)->cuts.count, 1);
}

static void test_two_backups_may_begin_at_once(void **state)
{
    struct fixture *f = formed(state);
    uint32_t first, second;

    f->rig.delay_ms = 3;
    cursor = bytes_of(NULL, 0);
    first = send_step(f, CUT_BEGIN);
    second = send_step(f, CUT_BEGIN);
    assert_int_equal(answer_to(f, first).state, CUT_KEPT);
    assert_int_equal(answer_to(f, second).state, CUT_KEPT);
}

/* --- who takes part --- */

static void test_a_loop_without_a_vote_has_no_part(void **state)
{
    struct fixture *f = formed(state);

    f->rig.no_exchange = true;
    assert_int_equal(step(f, CUT_BEGIN).state, CUT_KEPT);
    for (unsigned i = B; i <= C; i++) {
        node_of(f, i)->env.effects = &f->rig.machines[i].effects;
        votes_lose(replica_of(f, i), 1);
    }
    assert_int_equal(step(f, CUT_FETCH).state, CUT_LOST);
    (void)step(f, CUT_END);
    assert_int_equal(step(f, CUT_BEGIN).state, CUT_UNREACHED);
    assert_int_equal(replica_of(f, A)->cuts.count, 0);
}

static void test_a_loop_takes_part_only_after_its_search_for_intents(void **state)
{
    struct fixture *f = formed(state);
    CLEANUP(buffer_fini) struct buffer formers = {0};

    f->rig.delay_ms = 1;
    await(f, commit(f, "bx", "by"));
    for (unsigned i = 0; i < NODES; i++)
        node_rig_kill(&f->rig, i);
    for (unsigned i = 0; i < NODES; i++) {
        node_rig_start(&f->rig, i);
        node_rig_release(&f->rig); /* it opens its store, but has had no tick yet */
        f->rig.machines[i].reads_stall = true;
    }
    node_rig_run(&f->rig, 1000);
    assert_int_equal(step(f, CUT_BEGIN).state, CUT_UNREACHED);
    for (unsigned i = 0; i < NODES; i++)
        f->rig.machines[i].reads_stall = false;
    node_rig_release(&f->rig);
    RUN_UNTIL(f, step(f, CUT_BEGIN).state == CUT_KEPT)
    assert_int_equal(finish(f, &formers), CUT_COMPLETE);
    assert_int_not_equal(count_of(&formers), 0); /* the home */
}

/* --- transactions --- */

static bool notes_paused_home(void *context, unsigned, unsigned to, const struct message *message)
{
    struct fixture *f = context;
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    struct cut_question question;

    if (message->kind == MESSAGE_CUT && cut_question_decode(message->payload, &question) &&
        question.order == ORDER_CUT) {
        assert_true(
            cuts_pause_covers(&replica_of(f, to)->cuts, register_name(text("c"), text("y"), room)));
        assert_false(
            cuts_pause_covers(&replica_of(f, to)->cuts, register_name(text("c"), text("z"), room)));
    }
    return true;
}

static void test_a_home_in_another_bucket_is_paused_and_reported_without_its_name(void **state)
{
    struct fixture *f = formed(state);
    CLEANUP(buffer_fini) struct buffer formers = {0};
    struct former former;

    f->rig.delay_ms = 4;
    (void)commit(f, "bx", "cy");
    RUN_UNTIL(f, replica_of(f, A)->intents.pending.count > 0)
    f->rig.filter = notes_paused_home;
    f->rig.filter_context = f;
    assert_int_equal(step(f, CUT_BEGIN).state, CUT_KEPT);
    assert_int_equal(finish(f, &formers), CUT_COMPLETE);
    assert_true(former_next(&(struct reader){.rest = buffer_bytes(&formers)}, &former));
    assert_true(former.is_home && former.name.size == 0);
}

/* --- former states --- */

static uint64_t keys_of(struct fixture *f)
{
    return root_of(f, A).count + root_of(f, B).count + root_of(f, C).count;
}

static void test_former_states_take_the_bulk_link(void **state)
{
    struct fixture *f = formed(state);
    const struct peer *peer = peer_of(&node_of(f, A)->peers, node_rig_id(B));
    unsigned before;

    assert_int_equal(step(f, CUT_BEGIN).state, CUT_KEPT);
    f->rig.machines[B].frozen = true;
    before = peer->bulk.outstanding;
    (void)send_step(f, CUT_FETCH);
    node_rig_release(&f->rig);
    assert_int_equal(peer->bulk.outstanding, before + 1);
}

static void test_a_purge_is_reported(void **state)
{
    struct fixture *f = formed(state);
    CLEANUP(buffer_fini) struct buffer formers = {0};
    struct former former;

    put(f, "k", text("1"));
    await(f, node_rig_ask(&f->rig, A, RPC_REGISTER_DELETE, NULL));
    assert_int_equal(step(f, CUT_BEGIN).state, CUT_KEPT);
    RUN_UNTIL(f, keys_of(f) == 0)
    assert_int_equal(finish(f, &formers), CUT_COMPLETE);
    assert_int_equal(count_of(&formers), NODES);
    assert_true(former_next(&(struct reader){.rest = buffer_bytes(&formers)}, &former));
    assert_true(former.step == 2 && !former.state.has_value);
}

static void test_a_former_state_that_cannot_be_read_ends_the_loops_part(void **state)
{
    struct fixture *f = formed(state);

    put(f, "k", text("1"));
    node_rig_run(&f->rig, 100);
    assert_int_equal(step(f, CUT_BEGIN).state, CUT_KEPT);
    for (unsigned i = 0; i < NODES; i++)
        f->rig.machines[i].reads_fail = true;
    for (unsigned i = 0; i < NODES; i++) {
        uint8_t room[REGISTER_NAME_SIZE_MAX];
        CLEANUP(buffer_fini) struct buffer names = {0};

        cut_names_append(&names, register_name(text("b"), text("k"), room));
        cut_report_names(replica_of(f, i), replica_of(f, i)->cuts.at[0], buffer_bytes(&names));
    }
    RUN_UNTIL(f, step(f, CUT_FETCH).state == CUT_LOST)
}

static void put_many(struct fixture *f, unsigned count, struct bytes value)
{
    for (unsigned i = 0; i < count; i++) {
        char key[NODE_RIG_KEY_SIZE];

        (void)snprintf(key, sizeof(key), "%u", i);
        put(f, key, value);
    }
}

/* The reports that were read ahead take up their room, so the others wait as places. */
static struct fixture *with_waiting_reports(void **state, unsigned count)
{
    CLEANUP(mem_freep) uint8_t *large = mem_alloc(LARGE);
    struct fixture *f = formed(state);

    put_many(f, count, bytes_of(large, LARGE));
    assert_int_equal(step(f, CUT_BEGIN).state, CUT_KEPT);
    put_many(f, count, text("small"));
    return f;
}

static void test_compaction_waits_for_former_states_that_take_no_memory(void **state)
{
    enum { COUNT = 16 };
    struct fixture *f = with_waiting_reports(state, COUNT);
    CLEANUP(buffer_fini) struct buffer formers = {0};
    const struct store *store = replica_of(f, A)->store;

    node_rig_run(&f->rig, 10000);
    assert_int_equal(store->compaction.state, COMPACTION_COPIED);
    assert_in_range(cuts_memory(replica_of(f, A)), 1, 10 * LARGE);
    assert_int_equal(finish(f, &formers), CUT_COMPLETE);
    assert_in_range(count_of(&formers), 2 * COUNT, NODES * COUNT);
    (void)step(f, CUT_END);
    node_rig_run(&f->rig, 1000);
    assert_in_range(store->segments.size, 0, COUNT / 2 * LARGE);
}

static void test_compaction_does_not_wait_for_ever(void **state)
{
    enum { COUNT = 16 };
    struct fixture *f = with_waiting_reports(state, COUNT);
    CLEANUP(buffer_fini) struct buffer formers = {0};

    node_rig_run(&f->rig, CUT_IDLE_MS - 5000);
    assert_int_not_equal(replica_of(f, A)->store->compactions, 0);
    assert_int_equal(finish(f, &formers), CUT_LOST);
}

/* The disk is still empty, and has DISK bytes. */
static struct fixture *with_waiting_compaction(void **state)
{
    struct fixture *f = with_waiting_reports(state, 16);
    const struct store *store = replica_of(f, A)->store;

    node_rig_run(&f->rig, 10000);
    assert_int_equal(store->compaction.state, COMPACTION_COPIED);
    assert_int_equal(store->free_bytes, DISK);
    return f;
}

/* Returns how many cuts the loop has soon afterwards. */
static unsigned cuts_with_space(struct fixture *f, uint64_t free_bytes, uint64_t total_bytes)
{
    store_set_space(replica_of(f, A)->store, free_bytes, total_bytes);
    node_rig_run(&f->rig, 500);
    return replica_of(f, A)->cuts.count;
}

static void test_a_cut_ends_when_its_wait_has_cost_a_quarter_of_the_free_space(void **state)
{
    struct fixture *f = with_waiting_compaction(state);

    assert_int_equal(cuts_with_space(f, DISK / 5 * 4, DISK), 1);
    assert_int_equal(cuts_with_space(f, DISK / 3 * 2, DISK), 0);
    assert_in_range(replica_of(f, A)->store->segments.size, 0, 8 * LARGE);
}

static void test_compaction_does_not_wait_long_on_a_nearly_full_disk(void **state)
{
    struct fixture *f = with_waiting_compaction(state);

    assert_int_equal(cuts_with_space(f, DISK, UINT64_C(9) * DISK), 0);
}

static void test_compaction_waits_a_moment_even_on_a_nearly_full_disk(void **state)
{
    struct fixture *f = with_waiting_reports(state, 16);
    const struct store *store = replica_of(f, A)->store;

    RUN_UNTIL(f, store->compaction.state == COMPACTION_COPIED &&
                     store->now_ms < store->compaction.copied_ms + 400);
    assert_int_equal(cuts_with_space(f, DISK, UINT64_C(9) * DISK), 1);
}

static void test_a_cut_outlives_the_lost_places_of_another(void **state)
{
    CLEANUP(mem_freep) uint8_t *large = mem_alloc(LARGE);
    struct fixture *f = with_waiting_compaction(state);
    const struct cuts *cuts = &replica_of(f, A)->cuts;
    uint64_t id;

    put_many(f, 8, bytes_of(large, LARGE));
    assert_int_equal(step(f, CUT_BEGIN).state, CUT_KEPT);
    put_many(f, 8, text("small"));
    id = cuts->at[1]->id;
    assert_int_equal(cuts_with_space(f, DISK / 3 * 2, DISK), 1);
    assert_int_equal(cuts->at[0]->id, id);
    assert_int_not_equal(reports_waiting_bytes(&cuts->at[0]->reports), 0);
}

static void test_a_loop_without_room_for_reports_ends_its_part_and_goes_on_writing(void **state)
{
    struct fixture *f = with_waiting_reports(state, 6);
    struct replica *replica = replica_of(f, A);
    CLEANUP(buffer_fini) struct buffer names = {0};
    static uint8_t key[1000], room[REGISTER_NAME_SIZE_MAX];

    for (uint64_t i = 0; !replica->cuts.at[0]->reports.failed; i++) {
        assert_in_range(i, 0, (32 << 20) / sizeof(key));
        bytes_store64(key, i);
        buffer_clear(&names);
        cut_names_append(&names, register_name(text("b"), bytes_of(key, sizeof(key)), room));
        cut_report_names(replica, replica->cuts.at[0], buffer_bytes(&names));
    }
    put(f, "k", text("1"));
    assert_int_equal(replica->cuts.count, 0);
    assert_int_equal(step(f, CUT_FETCH).state, CUT_KEPT);
}

static void test_a_lost_answer_can_be_fetched_again_but_no_older_one(void **state)
{
    struct fixture *f = formed(state);
    const struct bytes first = step(f, CUT_BEGIN).cursor;
    struct bytes formers;

    put(f, "k", text("1"));
    formers = step(f, CUT_FETCH).formers;
    cursor = first;
    assert_true(formers.size > 0 && step(f, CUT_FETCH).formers.size == formers.size);
    assert_int_equal(step(f, CUT_FETCH).formers.size, 0);
    cursor = first;
    assert_int_equal(step(f, CUT_FETCH).state, CUT_LOST);
}

static void test_the_cuts_of_dead_backups_make_room_and_end(void **state)
{
    struct fixture *f = formed(state);

    for (unsigned i = 0; i < CUTS_PER_KIND; i++)
        assert_int_equal(step(f, CUT_BEGIN).state, CUT_KEPT);
    assert_int_equal(step(f, CUT_BEGIN).state, CUT_MISSED);
    node_rig_run(&f->rig, CUT_YIELDS_MS);
    assert_int_equal(step(f, CUT_BEGIN).state, CUT_KEPT);
    node_rig_run(&f->rig, CUT_IDLE_MS - 1);
    assert_int_equal(step(f, CUT_FETCH).state, CUT_KEPT);
    node_rig_run(&f->rig, CUT_IDLE_MS - 1);
    assert_int_equal(replica_of(f, B)->cuts.count, 1);
    node_rig_run(&f->rig, 2);
    assert_int_equal(replica_of(f, B)->cuts.count, 0);
}

static void test_the_whole_name_in_a_token_is_no_prefix(void **)
{
    const struct auth_token token = {.prefix_count = 2, .prefixes = {"bank", "carts."}, .exact = 1};
    CLEANUP(buffer_fini) struct buffer choice = {0};

    choice_append_token(&choice, &token);
    assert_true(choice_has(buffer_bytes(&choice), text("bank")));
    assert_true(choice_has(buffer_bytes(&choice), text("carts.new")));
    assert_false(choice_has(buffer_bytes(&choice), text("bank2")));
    assert_false(choice_has(buffer_bytes(&choice), text("carts")));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_pause_delays_only_the_writes_of_its_registers_and_runs_out),
        TEST(test_an_owner_that_pauses_delays_the_accepts_of_others),
        TEST(test_a_write_that_has_not_waited_ends_the_loops_part),
        TEST(test_a_loop_pauses_for_a_tenth_of_the_time_however_it_is_asked),
        TEST(test_a_loop_that_stood_still_during_its_pause_owes_no_long_rest),
        TEST(test_a_silent_loop_delays_writes_briefly_and_is_left_out),
        TEST(test_two_backups_may_begin_at_once),
        TEST(test_a_loop_without_a_vote_has_no_part),
        TEST(test_a_loop_takes_part_only_after_its_search_for_intents),
        TEST(test_a_home_in_another_bucket_is_paused_and_reported_without_its_name),
        TEST(test_former_states_take_the_bulk_link),
        TEST(test_a_purge_is_reported),
        TEST(test_a_former_state_that_cannot_be_read_ends_the_loops_part),
        TEST(test_compaction_waits_for_former_states_that_take_no_memory),
        TEST(test_compaction_does_not_wait_for_ever),
        TEST(test_a_cut_ends_when_its_wait_has_cost_a_quarter_of_the_free_space),
        TEST(test_compaction_does_not_wait_long_on_a_nearly_full_disk),
        TEST(test_compaction_waits_a_moment_even_on_a_nearly_full_disk),
        TEST(test_a_cut_outlives_the_lost_places_of_another),
        TEST(test_a_loop_without_room_for_reports_ends_its_part_and_goes_on_writing),
        TEST(test_a_lost_answer_can_be_fetched_again_but_no_older_one),
        TEST(test_the_cuts_of_dead_backups_make_room_and_end),
        cmocka_unit_test(test_the_whole_name_in_a_token_is_no_prefix),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
