/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/host.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static const char scraper[] = "User-Agent: Prometheus/2.42.0",
                  browser[] = "User-Agent: Mozilla/5.0";

static bool allowed(const char *settings, bool loopback, const char *host, const char *header)
{
    CLEANUP(config_fini) struct config config;
    char text[CONFIG_ERROR_SIZE];
    struct http_request request;
    enum http_status status;

    config_init(&config, "n1.example.net");
    assert_int_equal(config_read_text(&config, "file", settings, text), 0);
    (void)snprintf(text, sizeof(text), "GET / HTTP/1.1\r\nHost: %s\r\n%s\r\n\r\n", host, header);
    assert_int_equal(http_parse(bytes_of_string(text), &request, &status), 0);
    return admin_host_allowed(&config.node, loopback, &request);
}

static void test_addresses_and_private_and_own_names_are_allowed(void **)
{
    static const char *const hosts[] = {"",
                                        "10.0.0.1:7601",
                                        "[::ffff:10.0.0.1]:7601",
                                        "localhost",
                                        "node1:7601",
                                        "shoal.prod.svc.cluster.local.:7601",
                                        "N1.example.net",
                                        "db.example.net:7601"};

    for (unsigned i = 0; i < ARRAY_SIZE(hosts); i++)
        assert_true(allowed("advertise_client = db.example.net:7401", true, hosts[i], browser));
}

static void test_other_names_are_for_scrapers_at_an_open_port(void **)
{
    static const char *const hosts[] = {"a.example:7601", "127.0.0.1.a.example",
                                        "localhost.a.example", "a.local.example"};

    for (unsigned i = 0; i < ARRAY_SIZE(hosts); i++) {
        assert_true(allowed("", false, hosts[i], scraper));
        assert_false(allowed("", true, hosts[i], scraper));
        assert_false(allowed("listen_admin = *:7601", false, hosts[i], browser));
        assert_false(allowed("", false, hosts[i], "accept-language:"));
        assert_false(allowed("admin_host = b.example", false, hosts[i], scraper));
        assert_true(allowed("admin_host = *.example", true, hosts[i], browser));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_addresses_and_private_and_own_names_are_allowed),
        cmocka_unit_test(test_other_names_are_for_scrapers_at_an_open_port),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
