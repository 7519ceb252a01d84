/* SPDX-License-Identifier: Apache-2.0
 *
 * Puts with `whole` whose coordinator has missed writes, or knows nothing of another attempt. */
#include "proto/wire/rpc_whole.h"
#include "tests/unit/support/node_fixture.h"

enum { ALONE = 2, HEAL_MS = 30000 };

static const struct item five = {.kind = ITEM_COUNTER, .count = 5};

static struct fixture *begin(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    node_rig_run(&f->rig, 2000);
    return f;
}

static void cut_off(struct fixture *f, bool cut)
{
    for (unsigned i = 0; i < ALONE; i++)
        f->rig.cut[i][ALONE] = f->rig.cut[ALONE][i] = cut;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, HEAL_MS);
}

static uint32_t ended(struct fixture *f, uint32_t request)
{
    node_rig_run(&f->rig, 6000);
    return request;
}

static struct rpc_options options_with(uint64_t set, int32_t quorum)
{
    struct rpc_options options;

    rpc_options_default(&options);
    options.set = set;
    options.r = options.w = quorum;
    options.whole = set & RPC_OPTION_WHOLE;
    options.overwrite = set & RPC_OPTION_OVERWRITE;
    options.lww = set & RPC_OPTION_LWW;
    options.typed = set & RPC_OPTION_TYPED;
    return options;
}

static const char *put_whole(struct fixture *f, unsigned machine, struct item part,
                             struct rpc_options options)
{
    CLEANUP(buffer_fini) struct buffer value = {0};

    rpc_whole_pack(&part, &value);
    options.set |= RPC_OPTION_WHOLE | RPC_OPTION_R | RPC_OPTION_W;
    options.whole = true;
    return code(f, ended(f, node_rig_put(&f->rig, machine, "k", buffer_bytes(&value), &options)));
}

static uint32_t get(struct fixture *f, uint64_t set)
{
    const struct rpc_options options = options_with(set | RPC_OPTION_R, 3);

    return ended(f, node_rig_get(&f->rig, 0, "k", &options));
}

static bool loses_writes(void *, unsigned, unsigned to, const struct message *message)
{
    return to != ALONE || message->kind != MESSAGE_APPLY;
}

/* The machine ALONE does not get this value. */
static void put_elsewhere(struct fixture *f)
{
    f->rig.no_exchange = true;
    f->rig.filter = loses_writes;
    assert_string_equal(code(f, ended(f, node_rig_put(&f->rig, 0, "k", text("newer"), NULL))), "");
}

static void test_a_key_that_only_other_owners_have_is_not_absent(void **state)
{
    struct fixture *f = begin(state);
    const struct item old = {.value = text("old")};

    put_elsewhere(f);
    assert_string_equal(put_whole(f, ALONE, old, options_with(0, 2)), "conflict");
    assert_string_equal(put_whole(f, ALONE, old, options_with(RPC_OPTION_OVERWRITE, 2)), "");
    assert_int_equal(node_rig_values(&f->rig, get(f, 0)), 1);
}

static void test_nothing_is_stored_if_the_read_lacks_its_quorum(void **state)
{
    struct fixture *f = begin(state);
    struct rpc_options options = options_with(0, 2);

    cut_off(f, true);
    options.w = 1;
    assert_string_equal(put_whole(f, ALONE, five, options), "incomplete");
    cut_off(f, false);
    assert_int_equal(node_rig_values(&f->rig, get(f, 0)), 0);
}

static void test_a_counter_that_two_coordinators_store_counts_once(void **state)
{
    struct fixture *f = begin(state);
    const struct item seven = {.kind = ITEM_COUNTER, .count = 7};

    cut_off(f, true);
    assert_string_equal(put_whole(f, ALONE, five, options_with(0, 1)), "");
    assert_string_equal(put_whole(f, 0, five, options_with(0, 2)), "");
    cut_off(f, false);
    assert_int_equal(node_rig_number(&f->rig, get(f, RPC_OPTION_TYPED), "value", NULL), 5);

    for (unsigned i = 0; i < 4; i++) { /* the same shares again, after their resets */
        const struct item part = i % 2 ? five : seven;

        assert_string_equal(put_whole(f, i % 3, part, options_with(RPC_OPTION_OVERWRITE, 2)), "");
        assert_int_equal(node_rig_number(&f->rig, get(f, RPC_OPTION_TYPED), "value", NULL),
                         part.count);
    }
}

static void test_a_last_write_loses_against_an_unseen_one(void **state)
{
    struct fixture *f = begin(state);
    const struct item old = {.kind = (enum item_kind)WHOLE_LAST_WRITE, .value = text("old")};
    const struct rpc_options last = options_with(RPC_OPTION_LWW | RPC_OPTION_W, 1);
    struct bytes answer;

    cut_off(f, true);
    assert_string_equal(code(f, ended(f, node_rig_put(&f->rig, ALONE, "k", text("newer"), &last))),
                        "");
    assert_string_equal(put_whole(f, 0, old, options_with(0, 2)), "");
    cut_off(f, false);
    answer = buffer_bytes(&f->rig.answers[get(f, RPC_OPTION_LWW)].bytes);
    assert_non_null(memmem(answer.data, answer.size, "newer", 5));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_a_key_that_only_other_owners_have_is_not_absent),
        TEST(test_nothing_is_stored_if_the_read_lacks_its_quorum),
        TEST(test_a_counter_that_two_coordinators_store_counts_once),
        TEST(test_a_last_write_loses_against_an_unseen_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
