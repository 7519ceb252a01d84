/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/route.h"
#include "proto/msgpack/write.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* The answer to `layout`; a test spoils one thing in it. */
struct layout {
    uint64_t partitions, owner_count;
    unsigned member_count;
    size_t seed_size, owners_size;
    uint16_t owner; /* of each entry */
    const char *address;
};

static const struct layout good = {.partitions = 8,
                                   .owner_count = 2,
                                   .member_count = 3,
                                   .seed_size = 16,
                                   .owners_size = 32,
                                   .owner = 2,
                                   .address = "127.0.0.1:7401"};

static int decode(const struct layout *layout, struct route *route)
{
    static const uint8_t seed[32] = {1, 2, 3};
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    CLEANUP(buffer_fini) struct buffer owners = {0};

    while (owners.size < layout->owners_size) {
        buffer_append_u8(&owners, (uint8_t)(layout->owner >> 8));
        buffer_append_u8(&owners, (uint8_t)layout->owner);
    }
    pack_map(&buffer, 8);
    pack_str(&buffer, "version");
    pack_uint(&buffer, 7);
    pack_str(&buffer, "digest");
    pack_uint(&buffer, UINT64_MAX);
    pack_str(&buffer, "seed");
    pack_bin(&buffer, bytes_of(seed, layout->seed_size));
    pack_str(&buffer, "partitions");
    pack_uint(&buffer, layout->partitions);
    pack_str(&buffer, "owner_count");
    pack_uint(&buffer, layout->owner_count);
    pack_str(&buffer, "something new");
    pack_nil(&buffer);
    pack_str(&buffer, "members");
    pack_array(&buffer, layout->member_count);
    for (unsigned i = 0; i < layout->member_count; i++) {
        pack_map(&buffer, 1);
        pack_str(&buffer, "address");
        pack_str(&buffer, layout->address);
    }
    pack_str(&buffer, "owners");
    pack_bin(&buffer, buffer_bytes(&owners));
    return route_decode(route, buffer_bytes(&buffer));
}

static void test_decodes_a_layout_and_skips_what_it_does_not_know(void **)
{
    CLEANUP(route_fini) struct route route = {0};

    assert_int_equal(decode(&good, &route), 0);
    assert_int_equal(route.version, 7);
    assert_true(route.digest == UINT64_MAX);
    assert_int_equal(route.node_count, 3);
    assert_string_equal(route.nodes[2].address, "127.0.0.1:7401");
    assert_int_equal(route_owners(&route, bytes_of_string("b"), bytes_of_string("k"))[1], 2);
}

static void test_takes_the_partition_from_the_topmost_bits(void **)
{
    CLEANUP(route_fini) struct route route = {0};
    struct layout layout = good;
    uint64_t position;

    layout.partitions = 1024;
    layout.owners_size = 4096;
    assert_int_equal(decode(&layout, &route), 0);
    position = ring_position(route.ring_seed, bytes_of_string("b"), bytes_of_string("k"));
    assert_ptr_equal(route_owners(&route, bytes_of_string("b"), bytes_of_string("k")),
                     &route.owners[(position >> 54) * 2]);
}

static void test_a_single_partition_takes_every_key(void **)
{
    CLEANUP(route_fini) struct route route = {0};
    struct layout layout = good;

    layout.partitions = 1;
    layout.owners_size = 4;
    assert_int_equal(decode(&layout, &route), 0);
    assert_ptr_equal(route_owners(&route, bytes_of_string("b"), bytes_of_string("k")),
                     route.owners);
}

static void refuse(struct layout layout)
{
    CLEANUP(route_fini) struct route route = {0};

    assert_int_equal(decode(&layout, &route), ROUTE_E_MALFORMED);
    assert_int_equal(route.partitions, 0);
}

static void test_refuses_a_layout_that_does_not_hold_together(void **)
{
    struct layout layout;

    layout = good, layout.partitions = 0, refuse(layout);
    layout = good, layout.partitions = 6, layout.owners_size = 24, refuse(layout);
    layout = good, layout.partitions = 1 << 17, refuse(layout);
    layout = good, layout.owner_count = 0, layout.owners_size = 0, refuse(layout);
    layout = good, layout.owner_count = 17, refuse(layout);
    layout = good, layout.seed_size = 15, refuse(layout);
    layout = good, layout.owners_size = 30, refuse(layout);
    layout = good, layout.owners_size = 34, refuse(layout);
    layout = good, layout.owner = 3, refuse(layout);
    layout = good, layout.member_count = 0, refuse(layout);
}

static void test_keeps_a_member_whose_address_is_not_known(void **)
{
    CLEANUP(route_fini) struct route route = {0};
    struct layout layout = good;

    layout.address = "";
    assert_int_equal(decode(&layout, &route), 0);
    assert_int_equal(route.node_count, 3);
    assert_string_equal(route.nodes[0].address, "");
}

static void test_refuses_what_is_no_map(void **)
{
    CLEANUP(route_fini) struct route route = {0};
    const uint8_t nil = 0xc0, cut = 0x81;

    assert_int_equal(route_decode(&route, bytes_of(&nil, 1)), ROUTE_E_MALFORMED);
    assert_int_equal(route_decode(&route, bytes_of(&cut, 1)), ROUTE_E_MALFORMED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_decodes_a_layout_and_skips_what_it_does_not_know),
        cmocka_unit_test(test_takes_the_partition_from_the_topmost_bits),
        cmocka_unit_test(test_a_single_partition_takes_every_key),
        cmocka_unit_test(test_refuses_a_layout_that_does_not_hold_together),
        cmocka_unit_test(test_keeps_a_member_whose_address_is_not_known),
        cmocka_unit_test(test_refuses_what_is_no_map),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
