/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/net.h"

#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void test_splits_host_and_port(void **)
{
    static const struct {
        const char *text, *host;
        uint16_t port;
    } cases[] = {
        {"127.0.0.1:7401", "127.0.0.1", 7401},
        {"node1.example.net:1", "node1.example.net", 1},
        {"[::1]:65535", "::1", 65535},
        {"*:80", "*", 80},
        {"a:080", "a", 80},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        char host[NET_HOST_SIZE];
        uint16_t port;

        assert_true(net_split(cases[i].text, host, &port));
        assert_string_equal(host, cases[i].host);
        assert_int_equal(port, cases[i].port);
    }
}

static void test_refuses_what_is_no_host_and_port(void **)
{
    static const char *const cases[] = {"",        "a",    ":1",       "a:",      "a:0",
                                        "a:65536", "a:1x", "::1:7401", "[::1]",   "[]:1",
                                        "a b:1",   "a:-1", "a:+1",     "a:123456"};
    char long_text[400];

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        char host[NET_HOST_SIZE];
        uint16_t port;

        assert_false(net_split(cases[i], host, &port));
    }
    memset(long_text, 'a', sizeof(long_text));
    memcpy(long_text + sizeof(long_text) - 3, ":1", 3);
    assert_false(net_split(long_text, long_text, &(uint16_t){0}));
}

static void test_numeric_addresses_need_no_resolver(void **)
{
    struct address address[2];
    char text[ADDRESS_TEXT_SIZE];

    assert_int_equal(net_resolve("127.0.0.1:7401", address, 2), 1);
    address_text(&address[0], text);
    assert_string_equal(text, "127.0.0.1:7401");
    assert_true(address_is_loopback(&address[0]));
    assert_int_equal(net_resolve("[2001:db8::1]:7401", address, 2), 1);
    address_text(&address[0], text);
    assert_string_equal(text, "[2001:db8::1]:7401");
    assert_false(address_is_loopback(&address[0]));
    assert_true(net_resolve("no port", address, 2) < 0);
}

static void test_knows_every_address_and_loopback(void **)
{
    static const struct {
        const char *text;
        bool any, loopback;
    } cases[] = {{"0.0.0.0:1", true, false},
                 {"[::]:1", true, false},
                 {"*:1", true, false},
                 {"127.1.2.3:1", false, true},
                 {"[::1]:1", false, true},
                 {"10.0.0.1:1", false, false},
                 {"[::ffff:127.0.0.1]:1", false, true}};

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        struct address address;

        assert_int_equal(net_resolve(cases[i].text, &address, 1), 1);
        assert_int_equal(net_is_any(&address), cases[i].any);
        assert_int_equal(address_is_loopback(&address), cases[i].loopback);
    }
}

static void test_socket_addresses_come_back(void **)
{
    struct address ipv4 = address_ipv4(0x0a000001, 7501), ipv6, back;
    struct sockaddr_storage socket;

    assert_int_equal(net_resolve("[2001:db8::1]:7501", &ipv6, 1), 1);
    assert_int_equal(net_to_socket(&ipv4, AF_INET, &socket), sizeof(struct sockaddr_in));
    back = net_from_socket(&socket);
    assert_true(address_equal(&back, &ipv4));
    assert_int_equal(net_to_socket(&ipv4, AF_INET6, &socket), sizeof(struct sockaddr_in6));
    back = net_from_socket(&socket);
    assert_true(address_equal(&back, &ipv4));
    assert_int_equal(net_to_socket(&ipv6, AF_INET6, &socket), sizeof(struct sockaddr_in6));
    back = net_from_socket(&socket);
    assert_true(address_equal(&back, &ipv6));
    assert_int_equal(net_to_socket(&ipv6, AF_INET, &socket), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_splits_host_and_port),
        cmocka_unit_test(test_refuses_what_is_no_host_and_port),
        cmocka_unit_test(test_numeric_addresses_need_no_resolver),
        cmocka_unit_test(test_knows_every_address_and_loopback),
        cmocka_unit_test(test_socket_addresses_come_back),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
