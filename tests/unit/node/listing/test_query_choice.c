/* SPDX-License-Identifier: Apache-2.0
 *
 * Which index answers a query while one of those that fit is not ready. */
#include "node/machine.h"
#include "proto/msgpack/tree.h"
#include "tests/unit/support/node_fixture.h"

static const char *await(struct fixture *f, uint32_t request)
{
    for (unsigned ms = 0; ms <= TIMEOUT_MS_DEFAULT && !node_rig_code(&f->rig, request); ms++)
        node_rig_run(&f->rig, 1);
    return code(f, request);
}

/* Declares an index of the field "n", or of "n" and "m". */
static void declare(struct fixture *f, unsigned count)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};

    pack_array(&fields, count);
    for (unsigned i = 0; i < count; i++)
        pack_str(&fields, i ? "m" : "n");
    assert_string_equal(
        await(f, node_rig_command(&f->rig, 0, RPC_DECLARE_INDEX, buffer_bytes(&fields), NULL)), "");
    node_rig_run(&f->rig, 1000);
}

static struct sorted_index *shorter_index(struct fixture *f)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};

    assert_null(index_fields_add(&fields, text("n")));
    return secondary_find(&f->rig.machines[0].node->replica,
                          (struct sorted_name){text("b"), false, buffer_bytes(&fields)});
}

static struct rpc_options by_n(void)
{
    return (struct rpc_options){.set = RPC_OPTION_QUERY, .query = text("{\"where\":{\"n\":1}}")};
}

/* The indexes "n m" and "n" both fit `by_n`, but give these two keys in opposite orders. */
static struct fixture *with_two_indexes(void **state)
{
    struct fixture *f = *state;

    form(f, 1, 1);
    for (unsigned i = 0; i < 2; i++) {
        const char *key = i ? "by_m" : "by_key";
        const struct bytes value = text(i ? "{\"n\":1,\"m\":1}" : "{\"n\":1,\"m\":2}");

        assert_string_equal(await(f, node_rig_put(&f->rig, 0, key, value, NULL)), "");
        assert_string_equal(await(f, node_rig_put_register(&f->rig, 0, key, value)), "");
    }
    declare(f, 2);
    declare(f, 1);
    return f;
}

static void assert_first(struct fixture *f, struct rpc_options options, const char *key,
                         struct buffer *ret_cursor)
{
    CLEANUP(unpacked_fini) struct unpacked answer = {0};
    const uint32_t request = node_rig_ask(&f->rig, 0, RPC_SCAN, &options);
    struct rpc_response response;
    const msgpack_object *first;
    struct bytes found;

    assert_string_equal(await(f, request), "");
    assert_false(rpc_response_decode(buffer_bytes(&f->rig.answers[request].bytes), &response));
    assert_true(unpack_part(&answer, response.result));
    first = unpack_find(&answer.root, "entries")->via.array.ptr;
    assert_true(unpack_bytes(unpack_find(first, "key"), &found) && bytes_equal(found, text(key)));
    assert_true(unpack_bytes(unpack_find(first, "cursor"), &found));
    if (ret_cursor)
        buffer_append(ret_cursor, found.data, found.size);
}

static void test_a_query_passes_over_an_index_that_is_not_ready(void **state)
{
    struct fixture *f = with_two_indexes(state);
    struct sorted_index *shorter = shorter_index(f);
    struct rpc_options of_registers = by_n();

    of_registers.set |= RPC_OPTION_REGISTERS;
    of_registers.registers = true;
    assert_first(f, by_n(), "by_key", NULL);
    shorter->state = SORTED_BUILDING;
    assert_first(f, by_n(), "by_m", NULL);
    assert_first(f, of_registers, "by_key", NULL);
    shorter->state = SORTED_READY;
    assert_first(f, by_n(), "by_key", NULL);
}

static void test_a_cursor_stays_with_its_index_whichever_is_ready(void **state)
{
    CLEANUP(buffer_fini) struct buffer of_shorter = {0};
    CLEANUP(buffer_fini) struct buffer of_longer = {0};
    struct fixture *f = with_two_indexes(state);
    struct sorted_index *shorter = shorter_index(f);
    struct rpc_options next = by_n();

    assert_first(f, next, "by_key", &of_shorter);
    shorter->state = SORTED_BUILDING;
    assert_first(f, next, "by_m", &of_longer);
    next.set |= RPC_OPTION_CURSOR;
    next.cursor = buffer_bytes(&of_shorter);
    assert_string_equal(await(f, node_rig_ask(&f->rig, 0, RPC_SCAN, &next)), "timeout");
    shorter->state = SORTED_READY;
    next.cursor = buffer_bytes(&of_longer);
    assert_first(f, next, "by_key", NULL);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_query_passes_over_an_index_that_is_not_ready),
        TEST(test_a_cursor_stays_with_its_index_whichever_is_ready),
    };

    return hash_start() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
