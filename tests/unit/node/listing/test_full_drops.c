/* SPDX-License-Identifier: Apache-2.0
 *
 * A drop of registers while two of their three owners have full disks. */
#include "proto/msgpack/tree.h"
#include "tests/unit/node/machine_fixture.h"

enum { REGISTERS = 26 };

static const char *await(struct fixture *f, uint32_t request)
{
    for (unsigned ms = 0; ms <= TIMEOUT_MS_DEFAULT && !node_rig_code(&f->rig, request); ms++)
        node_rig_run(&f->rig, 1);
    return code(f, request);
}

static void put_all(struct fixture *f, const char *value)
{
    for (unsigned i = 0; i < REGISTERS; i++)
        (void)node_rig_put_register(&f->rig, 0, (char[]){(char)('a' + i), 0}, text(value));
    node_rig_run(&f->rig, 2 * TIMEOUT_MS_DEFAULT);
}

/* Only machine 0 has the failed puts, and the drop runs at another. */
static void test_a_drop_at_a_full_node_deletes_failed_puts(void **state)
{
    struct event full = {.kind = EVENT_DISK_SPACE, .free_bytes = 1, .total_bytes = 1 << 30};
    struct rpc_options options = {.set = RPC_OPTION_REGISTERS | RPC_OPTION_CURSOR,
                                  .registers = true};
    struct fixture *f = *state;
    int64_t dropped = 0;

    form(f, 3, 3);
    node_rig_run(&f->rig, 3000);
    put_all(f, "1");
    node_rig_feed(&f->rig, 1, &full);
    node_rig_feed(&f->rig, 2, &full);
    node_rig_run(&f->rig, 3000);
    put_all(f, "2");
    for (bool goes_on = true; goes_on;) {
        CLEANUP(unpacked_fini) struct unpacked page = {0};
        const uint32_t request = node_rig_ask(&f->rig, 1, RPC_DROP, &options);
        struct rpc_response response;

        assert_string_equal(await(f, request), "");
        assert_false(rpc_response_decode(buffer_bytes(&f->rig.answers[request].bytes), &response));
        assert_true(unpack_part(&page, response.result));
        assert_false(unpack_find(&page.root, "uncounted")->via.boolean);
        dropped += node_rig_number(&f->rig, request, "dropped", NULL);
        goes_on = unpack_bytes(unpack_find(&page.root, "cursor"), &options.cursor);
    }
    assert_int_equal(dropped, REGISTERS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_drop_at_a_full_node_deletes_failed_puts, setup,
                                        teardown),
    };

    return hash_start() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
