/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/memory.h"
#include "proto/base/prng.h"
#include "ring/layout.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { MEMBERS = 6, PARTITIONS = 256 };

struct fixture {
    struct layout_parameters parameters;
    struct layout_member members[MEMBERS];
    struct layout *layout;
};

static void fixture_init(struct fixture *f)
{
    static const char *zones[] = {"east", "west", ""};

    *f = (struct fixture){.parameters = {.n_max = 3, .partitions = PARTITIONS}};
    for (unsigned i = 0; i < HASH_KEY_SIZE; i++) {
        f->parameters.ring_seed[i] = (uint8_t)i;
        f->parameters.tree_key[i] = (uint8_t)(100 + i);
    }
    for (unsigned i = 0; i < MEMBERS; i++) {
        struct layout_member *m = &f->members[i];

        *m = (struct layout_member){.id = 0x1000 - 0x111 * i, .rev = 1, .store_id = 77 + i};
        m->weight = 100u << (i / 3);
        (void)snprintf(m->name, sizeof(m->name), "node-%u", i);
        (void)snprintf(m->zone, sizeof(m->zone), "%s", zones[i % 3]);
    }
}

static struct layout *build(const struct fixture *f)
{
    struct layout *layout = NULL;

    assert_int_equal(layout_new(&f->parameters, 1, f->members, MEMBERS, &layout), 0);
    return layout;
}

static int setup(void **state)
{
    struct fixture *f = mem_alloc(sizeof(*f));

    fixture_init(f);
    f->layout = build(f);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    layout_free(f->layout);
    mem_free(f);
    return 0;
}

/* If this number changes, nodes of two builds no longer agree on the ring: that takes a new
 * LAYOUT_PLACEMENT_VERSION. The same under gcc and clang, with and without optimisation. */
static void test_fixed_members_have_a_fixed_digest(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(f->layout->digest, UINT64_C(0x7833912305dd0914));
}

static void test_does_not_depend_on_the_order_of_members(void **state)
{
    struct fixture *f = *state;
    CLEANUP(layout_freep) struct layout *a = NULL;
    CLEANUP(layout_freep) struct layout *b = NULL;
    struct layout_member last = f->members[MEMBERS - 1];

    assert_int_equal(layout_new(&f->parameters, 2, f->members, MEMBERS, &a), 0);
    f->members[MEMBERS - 1] = f->members[0];
    f->members[0] = last;
    assert_int_equal(layout_new(&f->parameters, 2, f->members, MEMBERS, &b), 0);
    assert_int_equal(a->digest, b->digest);
    assert_int_not_equal(a->digest, f->layout->digest);
}

static void test_digest_covers_every_field(void **state)
{
    struct fixture *f = *state;
    struct fixture changed[10];

    for (unsigned i = 0; i < ARRAY_SIZE(changed); i++)
        fixture_init(&changed[i]);
    changed[0].members[0].id++;
    changed[1].members[1].rev++;
    changed[2].members[2].store_id++;
    changed[3].members[3].weight++;
    changed[4].members[4].removed = true;
    changed[5].members[5].name[0] = 'm';
    changed[6].members[0].zone[0] = 'f';
    changed[7].parameters.n_max = 2;
    changed[8].parameters.ring_seed[15] ^= 1;
    changed[9].parameters.tree_key[0] ^= 1;
    for (unsigned i = 0; i < ARRAY_SIZE(changed); i++) {
        CLEANUP(layout_freep) struct layout *layout = build(&changed[i]);

        assert_int_not_equal(layout->digest, f->layout->digest);
    }
}

static void test_owners_are_distinct_and_in_distinct_zones(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(f->layout->owner_count, 3);
    assert_false(f->layout->zones_shared);
    for (unsigned p = 0; p < PARTITIONS; p++) {
        const uint16_t *o = f->layout->owners + 3 * p;
        const struct layout_member *m = f->layout->members;

        assert_string_not_equal(m[o[0]].zone, m[o[1]].zone);
        assert_string_not_equal(m[o[0]].zone, m[o[2]].zone);
        assert_string_not_equal(m[o[1]].zone, m[o[2]].zone);
    }
}

static void test_says_when_a_zone_has_two_owners(void **state)
{
    struct fixture *f = *state;
    CLEANUP(layout_freep) struct layout *layout = NULL;

    for (unsigned i = 0; i < MEMBERS; i++)
        f->members[i].zone[0] = i < 3 ? 'a' : 'b', f->members[i].zone[1] = '\0';
    layout = build(f);
    assert_true(layout->zones_shared);
}

static void test_members_without_weight_own_nothing(void **state)
{
    struct fixture *f = *state;
    CLEANUP(layout_freep) struct layout *layout = NULL;

    f->members[1].weight = 0;
    f->members[2].weight = 0;
    f->members[3].removed = true; /* it still owns */
    layout = build(f);
    for (unsigned p = 0; p < PARTITIONS; p++) {
        struct preflist list;

        layout_preflist(layout, 0, p, &list);
        assert_int_equal(list.owner_count, 3);
        assert_int_equal(list.count, MEMBERS - 2);
        for (unsigned k = 0; k < list.count; k++) {
            assert_int_not_equal(layout->members[list.member[k]].id, f->members[1].id);
            assert_int_not_equal(layout->members[list.member[k]].id, f->members[2].id);
        }
    }
}

static void test_a_preflist_begins_with_the_owners_and_names_each_member_once(void **state)
{
    struct fixture *f = *state;

    for (unsigned p = 0; p < PARTITIONS; p++) {
        struct preflist list;
        unsigned seen = 0;

        layout_preflist(f->layout, 0, p, &list);
        assert_int_equal(list.owner_count, 3);
        assert_int_equal(list.count, MEMBERS);
        for (unsigned k = 0; k < list.count; k++)
            seen |= 1u << list.member[k];
        assert_int_equal(seen, (1u << MEMBERS) - 1);
        for (unsigned k = 0; k < list.owner_count; k++)
            assert_int_equal(list.member[k], f->layout->owners[3 * p + k]);
    }
}

static void test_finds_members_by_id_and_by_name(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i < MEMBERS; i++) {
        int index = layout_find(f->layout, f->members[i].id);

        assert_true(index >= 0);
        assert_string_equal(f->layout->members[index].name, f->members[i].name);
        assert_int_equal(layout_find_name(f->layout, f->members[i].name), index);
    }
    assert_int_equal(layout_find(f->layout, 1), -1);
    assert_int_equal(layout_find(f->layout, UINT64_MAX), -1);
    assert_int_equal(layout_find_name(f->layout, "nobody"), -1);
}

static void test_a_name_finds_the_member_that_is_not_removed(void **state)
{
    struct fixture *f = *state;
    CLEANUP(layout_freep) struct layout *layout = NULL;

    memcpy(f->members[0].name, f->members[5].name, sizeof(f->members[0].name));
    f->members[5].removed = true; /* it has the lower id, and so comes first */
    layout = build(f);
    assert_int_equal(layout_find_name(layout, f->members[0].name),
                     layout_find(layout, f->members[0].id));
}

static void test_the_top_bits_choose_the_partition(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(layout_partition(f->layout, 0), 0);
    assert_int_equal(layout_partition(f->layout, UINT64_MAX), PARTITIONS - 1);
    assert_int_equal(layout_partition(f->layout, UINT64_C(1) << 56), 1);
    assert_int_equal(layout_partition(f->layout, (UINT64_C(1) << 56) - 1), 0);
}

static void test_refuses_tables_without_an_owner_or_with_a_repeated_id(void **state)
{
    struct fixture *f = *state;
    struct layout *layout = NULL;

    assert_int_equal(layout_new(&f->parameters, 1, f->members, 0, &layout), LAYOUT_E_MEMBERS);
    f->members[0].id = f->members[1].id;
    assert_int_equal(layout_new(&f->parameters, 1, f->members, MEMBERS, &layout), LAYOUT_E_MEMBERS);
    f->members[0].id = 0;
    assert_int_equal(layout_new(&f->parameters, 1, f->members, MEMBERS, &layout), LAYOUT_E_MEMBERS);
    f->members[0].id = 1;
    for (unsigned i = 0; i < MEMBERS; i++)
        f->members[i].weight = 0;
    assert_int_equal(layout_new(&f->parameters, 1, f->members, MEMBERS, &layout), LAYOUT_E_MEMBERS);
    assert_null(layout);
}

static void test_decodes_what_it_encoded(void **state)
{
    struct fixture *f = *state;
    CLEANUP(layout_freep) struct layout *layout = NULL;
    CLEANUP(layout_freep) struct layout *again = NULL;
    struct buffer buffer = {0};

    f->members[3].removed = true;
    assert_int_equal(layout_new(&f->parameters, 9, f->members, MEMBERS, &layout), 0);
    layout_encode(layout, &buffer);
    assert_int_equal(layout_decode(buffer_bytes(&buffer), &again), 0);
    assert_int_equal(again->digest, layout->digest);
    assert_int_equal(again->version, 9);
    assert_int_equal(again->member_count, MEMBERS);
    assert_int_equal(again->order_count, layout->order_count);
    for (unsigned i = 0; i < MEMBERS; i++) {
        assert_int_equal(again->members[i].id, layout->members[i].id);
        assert_int_equal(again->members[i].rev, layout->members[i].rev);
        assert_int_equal(again->members[i].store_id, layout->members[i].store_id);
        assert_int_equal(again->members[i].weight, layout->members[i].weight);
        assert_int_equal(again->members[i].removed, layout->members[i].removed);
        assert_string_equal(again->members[i].name, layout->members[i].name);
        assert_string_equal(again->members[i].zone, layout->members[i].zone);
    }
    assert_memory_equal(again->order, layout->order,
                        PARTITIONS * layout->order_count * sizeof(*layout->order));
    buffer_fini(&buffer);
}

static void test_refuses_every_cut_and_every_flipped_bit(void **state)
{
    struct fixture *f = *state;
    struct buffer buffer = {0};
    struct layout *layout = NULL;

    layout_encode(f->layout, &buffer);
    for (size_t size = 0; size < buffer.size; size++) {
        CLEANUP(mem_freep) uint8_t *cut = mem_copy(buffer.data, size); /* so that ASan sees */

        assert_int_equal(layout_decode(bytes_of(cut, size), &layout), LAYOUT_E_MALFORMED);
    }
    for (size_t bit = 0; bit < 8 * buffer.size; bit++) {
        buffer.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        assert_int_equal(layout_decode(buffer_bytes(&buffer), &layout), LAYOUT_E_MALFORMED);
        buffer.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    buffer_append_u8(&buffer, 0);
    assert_int_equal(layout_decode(buffer_bytes(&buffer), &layout), LAYOUT_E_MALFORMED);
    buffer_fini(&buffer);
}

/* The same layout, but not the one way to write it: two members swapped, a name that goes on
 * behind its end. */
static void test_refuses_a_second_spelling_of_a_layout(void **state)
{
    enum { HEAD = 1 + 1 + 8 + 1 + 2 + 32 + 1 + 2, NAME = 29, MEMBER = NAME + 1 + 6 + 1 };
    struct fixture *f = *state;
    CLEANUP(layout_freep) struct layout *old = NULL;
    struct layout *layout = NULL;
    struct buffer buffer = {0};
    struct buffer longer = {0};
    uint8_t member[MEMBER];

    for (unsigned i = 0; i < MEMBERS; i++)
        f->members[i].zone[0] = '\0';
    old = build(f);
    layout_encode(old, &buffer);
    assert_int_equal(buffer.size, HEAD + MEMBERS * MEMBER + 8);
    buffer_append(&longer, buffer.data, HEAD + NAME);
    assert_int_equal(buffer.data[HEAD + NAME], 6);
    buffer_append(&longer, "\x07node-5", 8); /* with its terminator */
    assert_memory_equal(buffer.data + HEAD + NAME + 1, "node-5", 6);
    buffer_append(&longer, buffer.data + HEAD + NAME + 7, buffer.size - HEAD - NAME - 7);
    assert_int_equal(layout_decode(buffer_bytes(&longer), &layout), LAYOUT_E_MALFORMED);

    memcpy(member, buffer.data + HEAD, MEMBER);
    memcpy(buffer.data + HEAD, buffer.data + HEAD + MEMBER, MEMBER);
    memcpy(buffer.data + HEAD + MEMBER, member, MEMBER);
    assert_int_equal(layout_decode(buffer_bytes(&buffer), &layout), LAYOUT_E_MALFORMED);
    buffer_fini(&buffer);
    buffer_fini(&longer);
}

static void test_refuses_random_bytes(void **)
{
    struct prng prng = {.state = 1};
    struct layout *layout = NULL;

    for (unsigned round = 0; round < 20000; round++) {
        uint8_t bytes[120];
        size_t size = prng_below(&prng, sizeof(bytes));

        for (size_t i = 0; i < size; i++)
            bytes[i] = (uint8_t)prng_next(&prng);
        if (size > 12) {
            static const uint8_t head[] = {1, 1, 1, 0, 0, 0, 0, 0, 0, 0, 3, 0, 1};

            memcpy(bytes, head, sizeof(head));
        }
        assert_int_equal(layout_decode(bytes_of(bytes, size), &layout), LAYOUT_E_MALFORMED);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_fixed_members_have_a_fixed_digest),
        TEST(test_does_not_depend_on_the_order_of_members),
        TEST(test_digest_covers_every_field),
        TEST(test_owners_are_distinct_and_in_distinct_zones),
        TEST(test_says_when_a_zone_has_two_owners),
        TEST(test_members_without_weight_own_nothing),
        TEST(test_a_preflist_begins_with_the_owners_and_names_each_member_once),
        TEST(test_finds_members_by_id_and_by_name),
        TEST(test_a_name_finds_the_member_that_is_not_removed),
        TEST(test_the_top_bits_choose_the_partition),
        TEST(test_refuses_tables_without_an_owner_or_with_a_repeated_id),
        TEST(test_decodes_what_it_encoded),
        TEST(test_refuses_every_cut_and_every_flipped_bit),
        TEST(test_refuses_a_second_spelling_of_a_layout),
        TEST(test_refuses_random_bytes),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
