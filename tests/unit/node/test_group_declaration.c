/* SPDX-License-Identifier: Apache-2.0
 *
 * The declaration of groups, held still at each of its stages. The rig's bucket is "b", and the
 * separator that it sends is "k". */
#include "node/machine.h"
#include "tests/unit/support/node_fixture.h"

static const struct epoch *epoch_at(const struct fixture *f, unsigned machine)
{
    return f->rig.machines[machine].node->cluster.epoch;
}

/* The last of three nodes freezes before it has searched in this stage. */
static void declare_until(struct fixture *f, enum declaration_stage stage)
{
    form_without_exchange(f, 3, 3);
    (void)node_rig_ask(&f->rig, 0, RPC_GROUP, NULL);
    for (unsigned ms = 0; ms < 1000 && epoch_at(f, 2)->declaration.stage != stage; ms++)
        node_rig_run(&f->rig, 1);
    f->rig.machines[2].frozen = true;
    node_rig_run(&f->rig, 200);
    assert_int_equal(epoch_at(f, 0)->declaration.stage, stage);
}

static void finish_declaration(struct fixture *f, unsigned grouped)
{
    f->rig.machines[2].frozen = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 1000);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(epoch_at(f, i)->declaration.stage, DECLARATION_NONE);
        assert_int_equal(epoch_at(f, i)->groups.count, grouped);
    }
}

static bool loses_copies(void *, unsigned, unsigned, const struct message *message)
{
    return message->kind != MESSAGE_APPLY;
}

static int write_hint(struct fixture *f)
{
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct store_record hint = {
        .key = {.space = STORE_HINT, .bucket = text("b"), .key = text("k1")},
        .target_count = 1,
        .targets = {node_rig_id(2)}};

    object_encode(&(struct object){0}, &encoded);
    hint.object = buffer_bytes(&encoded);
    hint.key.position = epoch_position(epoch_at(f, 0), hint.key.bucket, hint.key.key);
    hint.key.partition = layout_partition(epoch_at(f, 0)->from, hint.key.position);
    return replica_write(&f->rig.machines[0].node->replica, &hint);
}

static void test_a_put_after_the_first_search_ends_the_declaration(void **state)
{
    struct fixture *f = *state;
    uint32_t request;

    declare_until(f, DECLARATION_CHECKING);
    f->rig.filter = loses_copies;
    f->options.set = RPC_OPTION_W | RPC_OPTION_TIMEOUT_MS;
    f->options.w = 1;
    f->options.timeout_ms = 100;
    request = node_rig_put(&f->rig, 0, "k1", text("v"), &f->options);
    node_rig_run(&f->rig, 10);
    assert_string_equal(code(f, request), "");
    finish_declaration(f, 0);
    assert_string_equal(code(f, node_rig_ask(&f->rig, 0, RPC_GROUP, NULL)), "refused");
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, "k1", NULL)), 1);
}

static void test_a_hint_ends_the_declaration(void **state)
{
    struct fixture *f = *state;

    declare_until(f, DECLARATION_CHECKING);
    f->rig.filter = loses_copies;
    assert_int_equal(write_hint(f), 0);
    finish_declaration(f, 0);
}

static void test_a_closed_bucket_takes_no_record_and_its_requests_wait(void **state)
{
    struct fixture *f = *state;
    uint32_t put, get, of_register;

    declare_until(f, DECLARATION_CLOSED);
    assert_int_not_equal(write_hint(f), 0);
    f->options.set = RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = 100;
    get = node_rig_get(&f->rig, 0, "k1", &f->options);
    put = node_rig_put(&f->rig, 0, "k1", text("v"), NULL);
    of_register = node_rig_put_register(&f->rig, 0, "k1", text("v"));
    node_rig_run(&f->rig, 45);
    assert_string_equal(code(f, get), "no answer");
    node_rig_run(&f->rig, 155);
    assert_string_equal(code(f, get), "not_ready");
    assert_string_equal(code(f, put), "no answer");
    finish_declaration(f, 1);
    assert_string_equal(code(f, put), "");
    assert_string_equal(code(f, of_register), "");
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 2, "k1", NULL)), 1);
}

static enum declaration_stage stage_after(const struct epoch *epoch, struct change change)
{
    CLEANUP(changes_fini) struct changes changes = {0};
    CLEANUP(epoch_freep) struct epoch *next = NULL;

    changes_add(&changes, &change);
    next = epoch_next(epoch, &changes);
    assert_int_equal(next->groups.count, 0);
    return next->declaration.stage;
}

static void test_no_change_completes_a_declaration(void **state)
{
    const struct change another = {.kind = CHANGE_GROUP,
                                   .bucket = grouped_bucket_of(text("c"), '/')};
    const struct change removal = {.kind = CHANGE_REMOVE, .id = node_rig_id(2)};
    struct fixture *f = *state;

    declare_until(f, DECLARATION_CLOSED);
    assert_int_equal(stage_after(epoch_at(f, 0), another), DECLARATION_CLOSED);
    assert_int_equal(stage_after(epoch_at(f, 0), removal), DECLARATION_NONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_put_after_the_first_search_ends_the_declaration,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_hint_ends_the_declaration, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_closed_bucket_takes_no_record_and_its_requests_wait,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_no_change_completes_a_declaration, setup, teardown),
    };

    return hash_start() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
