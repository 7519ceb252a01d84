/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/own_address.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* Addresses in three networks. The node begins at HOME. */
enum { HOME = 0x0a000101, PROXY = 0x0a000201, FAR = 0x0a000301, PORT = 7501 };

static struct own_address own;
static struct local_addresses local;

static int begin(void **)
{
    own = (struct own_address){.advertised = address_ipv4(HOME, PORT),
                               .first = address_ipv4(HOME, PORT)};
    local = (struct local_addresses){0};
    return 0;
}

/* The machine now has these addresses, where 0 is none. Returns whether the node may move. */
static bool machine_has(uint32_t one, uint32_t other)
{
    const uint32_t ips[] = {one, other};

    for (local.count = 0; local.count < ARRAY_SIZE(ips) && ips[local.count]; local.count++) {
        local.at[local.count] = (struct local_address){address_ipv4(ips[local.count], PORT),
                                                       address_ipv4(0xffffff00, 0)};
    }
    return own_address_note(&own, &local);
}

static bool may_move(uint32_t ip)
{
    const struct address to = address_ipv4(ip, PORT);

    return own_address_may_move(&own, &local, &to);
}

static void test_moves_only_to_an_address_of_its_machine(void **)
{
    assert_false(machine_has(HOME, 0));
    assert_false(machine_has(0, 0));
    assert_true(machine_has(HOME + 1, FAR));
    assert_true(may_move(HOME + 1) && may_move(FAR));
    assert_false(may_move(HOME + 2));
}

static void test_stays_while_it_has_its_address(void **)
{
    assert_false(machine_has(HOME, FAR));
    assert_false(may_move(HOME) || may_move(FAR));
}

static void test_stays_behind_nat(void **)
{
    assert_false(machine_has(FAR, 0));
    assert_false(machine_has(FAR + 1, 0));
}

static void test_keeps_out_of_its_second_network(void **)
{
    assert_false(machine_has(HOME, PROXY));
    assert_false(machine_has(HOME, 0));
    assert_false(machine_has(PROXY, 0));
    assert_false(machine_has(PROXY + 1, 0));
    assert_true(machine_has(PROXY, HOME + 1));
    assert_false(may_move(PROXY));
}

static void test_a_second_address_does_not_close_its_own_network(void **)
{
    assert_false(machine_has(HOME, HOME + 1));
    assert_false(machine_has(HOME + 1, 0));
    assert_true(machine_has(HOME + 2, 0));
}

static void test_may_return_to_its_first_address(void **)
{
    own.advertised = address_ipv4(FAR, PORT);
    assert_false(machine_has(FAR, HOME));
    assert_true(machine_has(HOME, 0));
}

static void test_an_incomplete_list_proves_no_loss(void **)
{
    assert_false(machine_has(HOME, 0));
    local.incomplete = true;
    assert_false(machine_has(FAR, 0));
    local.incomplete = false;
    assert_true(machine_has(FAR, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_moves_only_to_an_address_of_its_machine, begin),
        cmocka_unit_test_setup(test_stays_while_it_has_its_address, begin),
        cmocka_unit_test_setup(test_stays_behind_nat, begin),
        cmocka_unit_test_setup(test_keeps_out_of_its_second_network, begin),
        cmocka_unit_test_setup(test_a_second_address_does_not_close_its_own_network, begin),
        cmocka_unit_test_setup(test_may_return_to_its_first_address, begin),
        cmocka_unit_test_setup(test_an_incomplete_list_proves_no_loss, begin),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
