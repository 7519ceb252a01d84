/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations and drops of secondary indexes that race with each other, with other changes and
 * with failures. The rig's bucket is "b". */
#include "node/machine.h"
#include "ring/agreement.h"
#include "tests/unit/support/node_fixture.h"

static const struct epoch *epoch_at(const struct fixture *f, unsigned machine)
{
    return f->rig.machines[machine].node->cluster.epoch;
}

static uint32_t ask(struct fixture *f, unsigned machine, enum rpc_method method, const char *field)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};

    pack_array(&fields, 1);
    pack_str(&fields, field);
    return node_rig_command(&f->rig, machine, method, buffer_bytes(&fields), NULL);
}

static bool is_declared(struct fixture *f, unsigned machine, const char *field)
{
    const uint32_t request = ask(f, machine, RPC_DECLARE_INDEX, field);

    assert_string_equal(code(f, request), "");
    return node_rig_number(&f->rig, request, "declared", NULL) == 1;
}

static void declare(struct fixture *f, const char *field)
{
    for (unsigned tries = 0; !is_declared(f, 0, field); tries++) {
        assert_true(tries < 4);
        node_rig_run(&f->rig, 50);
    }
}

static const char *query(struct fixture *f, unsigned machine)
{
    uint32_t request;

    f->options.set = RPC_OPTION_QUERY;
    f->options.query = text("{\"order_by\": \"a\"}");
    request = node_rig_ask(&f->rig, machine, RPC_SCAN, &f->options);
    node_rig_run(&f->rig, 100);
    return code(f, request);
}

static struct change index_change(enum change_kind kind, const char *field)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};

    assert_null(index_fields_add(&fields, text(field)));
    return (struct change){
        .rev = 1, .kind = kind, .index = declared_index_of(text("b"), buffer_bytes(&fields))};
}

/* Replaces the epoch with its successor, as another member would decode that. */
static void advance(struct epoch **epoch, const struct change *list, unsigned count)
{
    CLEANUP(changes_fini) struct changes changes = {0};
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    CLEANUP(epoch_freep) struct epoch *next = NULL;

    for (unsigned i = 0; i < count; i++)
        changes_add(&changes, &list[i]);
    next = epoch_next(*epoch, &changes);
    epoch_encode(next, &bytes);
    for (size_t size = 0; size < bytes.size; size++)
        assert_int_equal(epoch_decode(bytes_of(bytes.data, size), next, epoch), EPOCH_E_MALFORMED);
    epoch_free(*epoch);
    assert_int_equal(epoch_decode(buffer_bytes(&bytes), next, epoch), 0);
}

static struct epoch *first_epoch(struct fixture *f)
{
    form(f, 3, 2);
    return epoch_first(epoch_at(f, 0)->from);
}

static uint8_t format_of(const struct epoch *epoch)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};

    epoch_encode(epoch, &bytes);
    return bytes.data[0];
}

static void test_only_an_epoch_with_indexes_has_the_new_format(void **state)
{
    CLEANUP(epoch_freep) struct epoch *epoch = first_epoch(*state);
    const struct change add = index_change(CHANGE_INDEX, "a");
    const struct change drop = index_change(CHANGE_DROP_INDEX, "a");
    const uint8_t before = format_of(epoch);

    advance(&epoch, &add, 1);
    advance(&epoch, NULL, 0);
    assert_true(indexes_have(&epoch->indexes, &add.index) && format_of(epoch) > before);
    advance(&epoch, &drop, 1);
    assert_int_equal(format_of(epoch), before);
    assert_int_equal(epoch->changed, 1); /* so no repair or compaction has started over */
}

static void test_racing_changes_keep_the_limit_and_the_marks(void **state)
{
    CLEANUP(epoch_freep) struct epoch *epoch = first_epoch(*state);
    const char *const fields[] = {"a[]", "j", "i", "h", "g", "f", "e", "d", "c", "b"};
    const struct change marks[] = {index_change(CHANGE_INDEX, "a[]"),
                                   index_change(CHANGE_INDEX, "a")};
    const struct change swap[] = {marks[0], index_change(CHANGE_DROP_INDEX, "a")};
    struct change many[ARRAY_SIZE(fields)];

    advance(&epoch, marks, 2);
    assert_true(epoch->indexes.count == 1 && indexes_have(&epoch->indexes, &marks[1].index));
    for (unsigned i = 0; i < ARRAY_SIZE(fields); i++)
        many[i] = index_change(CHANGE_INDEX, fields[i]);
    advance(&epoch, many, ARRAY_SIZE(many));
    assert_int_equal(epoch->indexes.count, INDEXES_OF_BUCKET_MAX);
    advance(&epoch, swap, 2);
    assert_memory_equal(&epoch->indexes.at[INDEXES_OF_BUCKET_MAX - 1], &marks[0].index,
                        sizeof(marks[0].index));
}

static void test_an_index_neither_ends_a_copy_nor_is_lost_in_a_move(void **state)
{
    CLEANUP(epoch_freep) struct epoch *epoch = first_epoch(*state);
    const struct change drain = {.kind = CHANGE_DRAIN, .id = node_rig_id(2)};
    const struct change removal = {.kind = CHANGE_REMOVE, .id = node_rig_id(2)};
    const struct change add = index_change(CHANGE_INDEX, "a");

    advance(&epoch, &drain, 1);
    advance(&epoch, &add, 1);
    assert_int_equal(epoch->stage, EPOCH_COPYING);
    advance(&epoch, NULL, 0);
    advance(&epoch, NULL, 0);
    advance(&epoch, &removal, 1);
    assert_true(epoch->stage == EPOCH_STABLE && indexes_have(&epoch->indexes, &add.index));
}

static void test_an_index_neither_aborts_nor_completes_a_declaration_of_groups(void **state)
{
    CLEANUP(epoch_freep) struct epoch *epoch = first_epoch(*state);
    const struct change both[] = {
        index_change(CHANGE_INDEX, "a"),
        {.rev = 2, .kind = CHANGE_GROUP, .bucket = grouped_bucket_of(text("c"), '/')}};
    const struct change drop = index_change(CHANGE_DROP_INDEX, "a");

    advance(&epoch, both, 2);
    advance(&epoch, &drop, 1);
    assert_int_equal(epoch->declaration.stage, DECLARATION_CHECKING);
    advance(&epoch, both, 1);
    advance(&epoch, NULL, 0);
    advance(&epoch, NULL, 0);
    assert_true(groups_find(&epoch->groups, text("c")) && epoch->indexes.count == 1);
}

static void hold(struct fixture *f, unsigned machine, uint64_t ms)
{
    CLEANUP(buffer_fini) struct buffer length = {0};

    pack_uint(&length, ms);
    assert_string_equal(
        code(f, node_rig_command(&f->rig, machine, RPC_HOLD, buffer_bytes(&length), NULL)), "");
}

static void test_no_index_ends_an_epoch_during_a_rescue(void **state)
{
    const struct change add = index_change(CHANGE_INDEX, "a");
    CLEANUP(epoch_freep) struct epoch *epoch = first_epoch(*state);
    CLEANUP(agreement_fini) struct agreement alone = {.self = node_rig_id(0), .rescues = true};
    CLEANUP(changes_fini) struct changes changes = {0};

    agreement_resume(&alone, epoch);
    alone.ended = epoch->number;
    for (unsigned i = 1; i < 3; i++)
        agreement_hear(&alone, node_rig_id(i), &(struct announcement){0});
    changes_add(&changes, &add);
    agreement_want(&alone, &changes);
    assert_false(agreement_announcement(&alone).flags & ANNOUNCES_CHANGES);
    changes_add(&changes, &(struct change){.kind = CHANGE_HOLD});
    agreement_want(&alone, &changes);
    assert_true(agreement_announcement(&alone).flags & ANNOUNCES_CHANGES);
}

static void test_an_index_that_races_with_a_hold_waits_for_its_end(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    node_rig_run(&f->rig, 100);
    f->rig.machines[2].frozen = true;
    hold(f, 0, 2000);
    node_rig_run(&f->rig, 20);
    assert_false(is_declared(f, 1, "a"));
    f->rig.machines[2].frozen = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 100);
    assert_int_equal(epoch_at(f, 0)->indexes.count, 0);
    assert_string_equal(code(f, ask(f, 1, RPC_DECLARE_INDEX, "a")), "refused");
    node_rig_run(&f->rig, 2000);
    declare(f, "a");
}

static void test_during_a_move_only_a_repetition_succeeds(void **state)
{
    CLEANUP(buffer_fini) struct buffer names = {0};
    struct fixture *f = *state;
    uint64_t number;

    form(f, 4, 3);
    declare(f, "a");
    node_rig_run(&f->rig, 3000);
    f->rig.no_exchange = true; /* so the copy never ends */
    pack_array(&names, 1);
    pack_str(&names, epoch_at(f, 0)->from->members[3].name);
    assert_string_equal(
        code(f, node_rig_command(&f->rig, 0, RPC_REMOVE, buffer_bytes(&names), NULL)), "");
    node_rig_run(&f->rig, 200);
    number = epoch_at(f, 0)->number;
    assert_true(is_declared(f, 1, "a"));
    assert_string_equal(code(f, ask(f, 1, RPC_DECLARE_INDEX, "new")), "refused");
    assert_string_equal(code(f, ask(f, 1, RPC_DROP_INDEX, "a")), "refused");
    node_rig_run(&f->rig, 200);
    assert_true(epoch_at(f, 0)->stage == EPOCH_COPYING && epoch_at(f, 0)->number == number);
}

static void test_a_member_with_a_failed_disk_makes_no_client_wait(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    f->rig.machines[2].writes_fail = 1000;
    (void)node_rig_put(&f->rig, 0, "k", text("v"), NULL);
    node_rig_run(&f->rig, 3000);
    assert_string_equal(code(f, ask(f, 0, RPC_DECLARE_INDEX, "a")), "refused");
}

/* Machine 2 agrees to the index, and is cut off before it learns that machine 1 agrees too. */
static void leave_one_behind(struct fixture *f)
{
    form(f, 3, 3);
    node_rig_run(&f->rig, 100);
    f->rig.machines[1].frozen = true;
    assert_false(is_declared(f, 0, "a"));
    f->rig.cut[1][2] = true;
    node_rig_run(&f->rig, 20);
    f->rig.cut[0][2] = true;
    f->rig.machines[1].frozen = false;
    node_rig_release(&f->rig);
    for (unsigned ms = 0; ms < 3000 && epoch_at(f, 0)->indexes.count == 0; ms++)
        node_rig_run(&f->rig, 1);
    node_rig_run(&f->rig, 100);
    assert_int_equal(epoch_at(f, 0)->indexes.count, 1);
    assert_int_equal(epoch_at(f, 2)->indexes.count, 0);
}

static void test_a_declaration_is_done_when_all_running_members_know_it(void **state)
{
    struct fixture *f = *state;

    leave_one_behind(f);
    assert_false(is_declared(f, 0, "a"));
    f->rig.cut[0][2] = f->rig.cut[1][2] = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 500);
    assert_true(is_declared(f, 0, "a"));
    assert_string_equal(query(f, 2), "");
}

static void test_a_member_that_restarts_behind_does_not_deny_the_index(void **state)
{
    struct fixture *f = *state;

    leave_one_behind(f);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 6000);
    assert_true(is_declared(f, 0, "a"));
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 500);
    assert_int_equal(f->rig.machines[2].node->env.phase, NODE_SERVING);
    assert_string_equal(query(f, 2), "not_ready");
}

static void test_a_starting_member_does_not_call_the_index_dropped(void **state)
{
    struct fixture *f = *state;

    leave_one_behind(f);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 6000);
    assert_true(is_declared(f, 0, "a"));
    node_rig_start(&f->rig, 2);
    assert_int_not_equal(f->rig.machines[2].node->env.phase, NODE_SERVING);
    assert_int_equal(epoch_at(f, 2)->indexes.count, 0);
    assert_string_equal(code(f, ask(f, 2, RPC_DROP_INDEX, "a")), "not_ready");
}

static void test_a_repetition_is_done_at_once_after_a_restart(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    declare(f, "a");
    node_rig_run(&f->rig, 1500);
    assert_int_equal(epoch_at(f, 0)->changes.count, 0);
    for (unsigned i = 0; i < 3; i++)
        node_rig_kill(&f->rig, i);
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 100);
    assert_true(is_declared(f, 0, "a"));
    assert_false(is_declared(f, 0, "new")); /* the others may only be slower to start */
    node_rig_run(&f->rig, 5000);
    assert_string_equal(code(f, ask(f, 0, RPC_DECLARE_INDEX, "new")), "refused");
}

static void test_a_declaration_that_waits_is_neither_called_off_nor_dropped(void **state)
{
    static const char begun[] = "it has begun, and will apply";
    struct fixture *f = *state;
    const struct buffer *answer;

    form(f, 3, 3);
    node_rig_run(&f->rig, 100);
    node_rig_kill(&f->rig, 2);
    assert_false(is_declared(f, 0, "a"));
    node_rig_run(&f->rig, 20000);
    answer = &f->rig.answers[ask(f, 1, RPC_DECLARE_INDEX, "a")].bytes;
    assert_non_null(memmem(answer->data, answer->size, begun, strlen(begun)));
    answer = &f->rig.answers[ask(f, 1, RPC_DECLARE_INDEX, "other")].bytes;
    assert_non_null(memmem(answer->data, answer->size, "try again", strlen("try again")));
    assert_string_equal(code(f, ask(f, 1, RPC_DROP_INDEX, "a")), "refused");
    assert_int_equal(node_rig_number(&f->rig, ask(f, 1, RPC_DROP_INDEX, "other"), "dropped", NULL),
                     1);
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 10000);
    assert_int_equal(epoch_at(f, 2)->indexes.count, 1);
}

static bool says(struct fixture *f, uint32_t request, const char *words)
{
    const struct buffer *answer = &f->rig.answers[request].bytes;

    return memmem(answer->data, answer->size, words, strlen(words)) != NULL;
}

/* Declares "a" and "b", and begins to drop "a" before the death of machine 2 is noticed. */
static void leave_a_drop_waiting(struct fixture *f)
{
    form(f, 3, 3);
    declare(f, "a");
    declare(f, "b");
    node_rig_run(&f->rig, 1500);
    node_rig_kill(&f->rig, 2);
    assert_int_equal(node_rig_number(&f->rig, ask(f, 0, RPC_DROP_INDEX, "a"), "dropped", NULL), 0);
    node_rig_run(&f->rig, 100);
}

/* With the rig's fixed seed, the others would take the new run's announcements for old ones. */
static void draw_another_seed(struct node_config *config)
{
    config->seed += NODE_RIG_NODES;
}

static void test_a_declaration_is_not_done_while_a_drop_waits(void **state)
{
    struct fixture *f = *state;

    leave_a_drop_waiting(f);
    for (unsigned i = 0; i < 2; i++)
        assert_true(!is_declared(f, i, "a") && is_declared(f, i, "b"));
    node_rig_run(&f->rig, 20000);
    for (unsigned i = 0; i < 2; i++) {
        const uint32_t request = ask(f, i, RPC_DECLARE_INDEX, "a");

        assert_string_equal(code(f, request), "refused");
        assert_true(says(f, request, "a drop of this index waits for gamma"));
        assert_true(is_declared(f, i, "b"));
    }
    f->rig.configure = draw_another_seed;
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 10000);
    assert_int_equal(epoch_at(f, 0)->indexes.count, 1);
    declare(f, "a");
    node_rig_run(&f->rig, 3000);
    assert_int_equal(epoch_at(f, 2)->indexes.count, 2);
}

static void test_a_starting_member_remembers_a_drop_that_waits(void **state)
{
    struct fixture *f = *state;

    leave_a_drop_waiting(f);
    node_rig_kill(&f->rig, 1);
    node_rig_start(&f->rig, 1);
    assert_int_not_equal(f->rig.machines[1].node->env.phase, NODE_SERVING);
    assert_true(!is_declared(f, 1, "a") && is_declared(f, 1, "b"));
}

static void give_up_soon(struct node_config *config)
{
    config->give_up_after_ms = 5000;
    config->purge_delay_ms = 1000;
}

static void test_a_waiting_index_does_not_keep_a_member_from_being_given_up(void **state)
{
    struct fixture *f = *state;

    node_rig_init(&f->rig, 4, 3);
    f->rig.configure = give_up_soon;
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 3000);
    node_rig_kill(&f->rig, 3);
    assert_false(is_declared(f, 0, "a"));
    node_rig_run(&f->rig, 100);
    assert_false(f->rig.machines[0].node->progress.changing);
    node_rig_run(&f->rig, 40000);
    assert_false(epoch_has_member(epoch_at(f, 0), node_rig_id(3)));
    assert_true(is_declared(f, 1, "a"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_only_an_epoch_with_indexes_has_the_new_format),
        TEST(test_racing_changes_keep_the_limit_and_the_marks),
        TEST(test_an_index_neither_ends_a_copy_nor_is_lost_in_a_move),
        TEST(test_an_index_neither_aborts_nor_completes_a_declaration_of_groups),
        TEST(test_no_index_ends_an_epoch_during_a_rescue),
        TEST(test_an_index_that_races_with_a_hold_waits_for_its_end),
        TEST(test_during_a_move_only_a_repetition_succeeds),
        TEST(test_a_member_with_a_failed_disk_makes_no_client_wait),
        TEST(test_a_declaration_is_done_when_all_running_members_know_it),
        TEST(test_a_member_that_restarts_behind_does_not_deny_the_index),
        TEST(test_a_starting_member_does_not_call_the_index_dropped),
        TEST(test_a_repetition_is_done_at_once_after_a_restart),
        TEST(test_a_declaration_that_waits_is_neither_called_off_nor_dropped),
        TEST(test_a_declaration_is_not_done_while_a_drop_waits),
        TEST(test_a_starting_member_remembers_a_drop_that_waits),
        TEST(test_a_waiting_index_does_not_keep_a_member_from_being_given_up),
    };

    return hash_start() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
