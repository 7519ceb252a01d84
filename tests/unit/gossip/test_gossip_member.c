/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/member.h"
#include "proto/base/bits.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

struct fixture {
    struct members members;
    struct prng prng;
};

static struct member *add(struct fixture *f, uint64_t id, enum gossip_state state)
{
    struct record record = {
        .id = id, .incarnation = 1, .address = address_ipv4(1, 1), .state = state};

    return members_add(&f->members, &record, &f->prng, 10);
}

static void test_members_stay_in_order_of_id(void **)
{
    struct fixture f = {0};

    for (uint64_t i = 0; i < 500; i++)
        (void)add(&f, i * 7919 % 500, GOSSIP_ALIVE);
    assert_int_equal(f.members.count, 500);
    for (unsigned i = 0; i < 500; i++) {
        assert_int_equal(f.members.by_id[i]->is.id, i);
        assert_ptr_equal(members_find(&f.members, i), f.members.by_id[i]);
    }
    assert_null(members_find(&f.members, 500));
    assert_int_equal(members_lower_bound(&f.members, 499), 499);
    assert_int_equal(members_lower_bound(&f.members, 1000), 500);
    members_fini(&f.members);
}

static void test_full_table_takes_no_more(void **)
{
    struct fixture f = {0};

    for (uint64_t i = 0; i < GOSSIP_MEMBERS_MAX; i++)
        assert_non_null(add(&f, i, GOSSIP_ALIVE));
    assert_null(add(&f, GOSSIP_MEMBERS_MAX, GOSSIP_ALIVE));
    members_fini(&f.members);
}

static void test_each_round_probes_every_live_member_once(void **)
{
    struct fixture f = {0};
    struct member *self = add(&f, 0, GOSSIP_ALIVE);

    for (uint64_t i = 1; i < 20; i++)
        (void)add(&f, i, i < 10 ? GOSSIP_ALIVE : i < 15 ? GOSSIP_SUSPECT : GOSSIP_DEAD);
    for (int skip = 0; skip < 14; skip++) /* the round in which they were added */
        (void)members_next_probe(&f.members, self, &f.prng);
    for (int round = 0; round < 5; round++) {
        unsigned seen = 0;

        for (int i = 0; i < 14; i++) {
            struct member *member = members_next_probe(&f.members, self, &f.prng);

            assert_in_range(member->is.id, 1, 14);
            assert_int_equal(seen & 1U << member->is.id, 0);
            seen |= 1U << member->is.id;
        }
    }
    members_fini(&f.members);
}

static void test_nobody_to_probe_is_nobody(void **)
{
    struct fixture f = {0};
    struct member *self = add(&f, 0, GOSSIP_ALIVE);

    assert_null(members_next_probe(&f.members, self, &f.prng));
    (void)add(&f, 1, GOSSIP_DEAD);
    assert_null(members_next_probe(&f.members, self, &f.prng));
    members_fini(&f.members);
}

static void test_choice_is_distinct_and_within_its_states(void **)
{
    struct fixture f = {0};
    struct member *self = add(&f, 0, GOSSIP_ALIVE), *other = add(&f, 1, GOSSIP_ALIVE);
    struct members_choice choice = {.states = 1U << GOSSIP_ALIVE, .except = {self, other}};
    struct member *chosen[8];

    for (uint64_t i = 2; i < 6; i++)
        (void)add(&f, i, GOSSIP_ALIVE);
    (void)add(&f, 6, GOSSIP_DEAD);
    for (int round = 0; round < 50; round++) {
        unsigned seen = 0;

        assert_int_equal(members_choose(&f.members, &choice, &f.prng, chosen, 3), 3);
        for (unsigned i = 0; i < 3; i++)
            seen |= 1U << chosen[i]->is.id;
        assert_int_equal(BITS_COUNT(seen), 3);
        assert_int_equal(seen & ~0x3cU, 0);
    }
    assert_int_equal(members_choose(&f.members, &choice, &f.prng, chosen, 8), 4);
    members_fini(&f.members);
}

static void test_digest_tells_tables_apart_but_not_suspicions(void **)
{
    struct fixture f = {0};
    struct member *member = add(&f, 1, GOSSIP_ALIVE);
    uint32_t before, other;

    (void)add(&f, UINT64_MAX, GOSSIP_ALIVE);
    before = members_digest(&f.members);
    other = members_buckets(&f.members)[DATAGRAM_BUCKETS - 1];
    members_set_state(&f.members, member, GOSSIP_SUSPECT, 20);
    f.members.digested = false;
    assert_int_equal(members_digest(&f.members), before);
    members_set_state(&f.members, member, GOSSIP_DEAD, 30);
    f.members.digested = false;
    assert_int_not_equal(members_digest(&f.members), before);
    assert_int_equal(members_buckets(&f.members)[DATAGRAM_BUCKETS - 1], other);
    members_fini(&f.members);
}

static void test_payload_set_from_itself_is_kept(void **)
{
    struct fixture f = {0};
    struct member *member = add(&f, 1, GOSSIP_ALIVE);

    member_set_payload(member, 1, bytes_of("abc", 3));
    member_set_payload(member, 2, bytes_of(member->is.payload.data + 1, 2));
    assert_true(bytes_equal(member->is.payload, bytes_of("bc", 2)));
    members_fini(&f.members);
}

static void test_newer_is_a_strict_order_with_removed_at_the_end(void **)
{
    static const struct record records[] = {
        {.incarnation = 1, .payload_version = 1, .state = GOSSIP_ALIVE},
        {.incarnation = 1, .payload_version = 1, .state = GOSSIP_DEAD},
        {.incarnation = 1, .payload_version = 1, .state = GOSSIP_LEFT},
        {.incarnation = 2, .payload_version = 1, .state = GOSSIP_ALIVE},
        {.incarnation = 1, .payload_version = 0, .state = GOSSIP_REMOVED},
    };
    struct record payload = records[0];
    struct record suspect = records[0];

    for (unsigned i = 0; i < ARRAY_SIZE(records); i++) {
        for (unsigned j = 0; j < ARRAY_SIZE(records); j++)
            assert_int_equal(record_is_newer(&records[i], &records[j]), i > j);
    }
    payload.payload_version = 2;
    assert_true(record_is_newer(&payload, &records[0]));
    suspect.state = GOSSIP_SUSPECT;
    assert_false(record_is_newer(&suspect, &records[0]));
    assert_false(record_is_newer(&records[0], &suspect));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_members_stay_in_order_of_id),
        cmocka_unit_test(test_full_table_takes_no_more),
        cmocka_unit_test(test_each_round_probes_every_live_member_once),
        cmocka_unit_test(test_nobody_to_probe_is_nobody),
        cmocka_unit_test(test_choice_is_distinct_and_within_its_states),
        cmocka_unit_test(test_digest_tells_tables_apart_but_not_suspicions),
        cmocka_unit_test(test_payload_set_from_itself_is_kept),
        cmocka_unit_test(test_newer_is_a_strict_order_with_removed_at_the_end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
