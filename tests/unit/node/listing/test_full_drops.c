/* SPDX-License-Identifier: Apache-2.0
 *
 * Drops and listings of registers while some of their owners have full disks. */
#include "proto/base/bits.h"
#include "proto/msgpack/tree.h"
#include "tests/unit/node/machine_fixture.h"

enum { REGISTERS = 26, DISK_BYTES = 1 << 30 };

/* Free bytes. A nearly full owner proposes no puts, but accepts those of other owners. */
enum { FULL = 8 << 20, NEARLY_FULL = DISK_BYTES / 12 };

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

/* `machines` has a bit for each. */
static void fill_disks(struct fixture *f, unsigned machines, uint64_t free_bytes)
{
    struct event full = {
        .kind = EVENT_DISK_SPACE, .free_bytes = free_bytes, .total_bytes = DISK_BYTES};

    BITS_FOR_EACH (machine, machines)
        node_rig_feed(&f->rig, machine, &full);
    node_rig_run(&f->rig, 3000);
}

static void leave_failed_puts(struct fixture *f, unsigned full_machines)
{
    node_rig_run(&f->rig, 3000);
    put_all(f, "1");
    fill_disks(f, full_machines, FULL);
    put_all(f, "2");
}

static const struct rpc_options first_page = {.set = RPC_OPTION_REGISTERS | RPC_OPTION_CURSOR,
                                              .registers = true};

static void check_drop(struct fixture *f, unsigned machine)
{
    struct rpc_options options = first_page;
    int64_t dropped = 0;

    for (bool goes_on = true; goes_on;) {
        CLEANUP(unpacked_fini) struct unpacked page = {0};
        const uint32_t request = node_rig_ask(&f->rig, machine, RPC_DROP, &options);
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

/* Only machine 0 has the failed puts, and the drop runs at another. */
static void test_a_drop_at_a_full_node_deletes_failed_puts(void **state)
{
    form(*state, 3, 3);
    leave_failed_puts(*state, 0b110);
    check_drop(*state, 1);
}

static bool hide_first_machine(void *, unsigned, unsigned to, const struct message *message)
{
    return to != 0 || message->kind != MESSAGE_LIST;
}

static void test_a_drop_deletes_failed_puts_that_only_a_late_owner_has(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    leave_failed_puts(f, 0b110);
    f->rig.filter = hide_first_machine;
    check_drop(f, 1);
}

static void test_so_does_a_drop_at_a_node_that_has_room_and_is_no_owner(void **state)
{
    struct fixture *f = *state;

    form(f, 4, 3);
    leave_failed_puts(f, 0b0110);
    f->rig.filter = hide_first_machine;
    check_drop(f, 3);
}

static void set_region(struct node_config *config)
{
    config->region[0] = (char)('a' + (config->node_id - node_rig_id(0)) / 2);
}

static void test_a_drop_deletes_failed_puts_that_only_the_other_region_has(void **state)
{
    struct fixture *f = *state;

    node_rig_init(&f->rig, 4, 2);
    f->rig.configure = set_region;
    node_rig_form(&f->rig);
    leave_failed_puts(f, 0b1100);
    check_drop(f, 2);
}

static bool hide_puts_from_second_machine(void *, unsigned, unsigned to,
                                          const struct message *message)
{
    return to != 1 || message->kind != MESSAGE_JOIN;
}

/* The put comes when the other two owners have answered the drop. */
static void test_a_drop_keeps_a_put_that_nearly_full_owners_have_accepted_meanwhile(void **state)
{
    struct rpc_options options = first_page;
    struct fixture *f = *state;
    uint32_t drop, get;

    form(f, 3, 3);
    node_rig_run(&f->rig, 3000);
    assert_string_equal(await(f, node_rig_put_register(&f->rig, 0, "k", text("1"))), "");
    fill_disks(f, 0b110, NEARLY_FULL);
    options.set |= RPC_OPTION_R;
    options.r = 3;
    f->rig.machines[1].reads_stall = true;
    f->rig.filter = hide_puts_from_second_machine;
    drop = node_rig_ask(&f->rig, 1, RPC_DROP, &options);
    node_rig_run(&f->rig, 10);
    assert_string_equal(await(f, node_rig_put_register(&f->rig, 0, "k", text("2"))), "");
    assert_null(node_rig_code(&f->rig, drop));
    f->rig.machines[1].reads_stall = false;
    node_rig_release(&f->rig);
    assert_string_equal(await(f, drop), "");
    get = node_rig_ask(&f->rig, 0, RPC_REGISTER_GET, NULL);
    assert_string_equal(await(f, get), "");
    assert_true(bytes_equal(node_rig_bytes(&f->rig, get, "value"), text("2")));
}

/* Its gets are repeated for half of its time, so some timeouts leave the last one too little. */
static void test_a_listing_blames_the_full_disks_whatever_its_timeout(void **state)
{
    struct rpc_options options = first_page;
    struct fixture *f = *state;

    form(f, 3, 3);
    leave_failed_puts(f, 0b110);
    options.set |= RPC_OPTION_TIMEOUT_MS;
    for (options.timeout_ms = 1000; options.timeout_ms <= 2000; options.timeout_ms += 50) {
        while (!await(f, node_rig_ask(&f->rig, 0, RPC_LIST, &options))[0])
            options.cursor = node_rig_bytes(&f->rig, f->rig.requests, "cursor");
        assert_string_equal(code(f, f->rig.requests), "unavailable");
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_drop_at_a_full_node_deletes_failed_puts),
        TEST(test_a_drop_deletes_failed_puts_that_only_a_late_owner_has),
        TEST(test_so_does_a_drop_at_a_node_that_has_room_and_is_no_owner),
        TEST(test_a_drop_deletes_failed_puts_that_only_the_other_region_has),
        TEST(test_a_drop_keeps_a_put_that_nearly_full_owners_have_accepted_meanwhile),
        TEST(test_a_listing_blames_the_full_disks_whatever_its_timeout),
    };

    return hash_start() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
