/* SPDX-License-Identifier: Apache-2.0
 *
 * Which keys a node takes while others have other ones. */
#include "gossip/gossip.h"
#include "proto/crypto/key_ring.h"
#include "tests/unit/support/node_fixture.h"

#include <stdio.h>

enum { GOSSIP_MS = 3000 };

/* The ring of the keys with these numbers, and their ids. */
static unsigned ring_of(const char *numbers, uint8_t *ret_secrets, uint32_t *ret_ids)
{
    struct key_ring ring = {0};
    unsigned count = (unsigned)strlen(numbers);

    assert_int_equal(hash_start(), 0);
    for (unsigned i = 0; i < count; i++) {
        memset(ret_secrets + (size_t)CLUSTER_KEY_SIZE * i, numbers[i], CLUSTER_KEY_SIZE);
        assert_int_equal(key_ring_add(&ring, ret_secrets + (size_t)CLUSTER_KEY_SIZE * i), 0);
        ret_ids[i] = ring.at[i].id;
    }
    return count;
}

static void give(struct fixture *f, unsigned machine, const char *numbers)
{
    uint8_t secrets[KEY_RING_MAX * CLUSTER_KEY_SIZE];
    uint32_t ids[KEY_RING_MAX];
    unsigned count = ring_of(numbers, secrets, ids);
    struct event keys = {.kind = EVENT_KEYS,
                         .bytes = bytes_of(secrets, (size_t)count * CLUSTER_KEY_SIZE)};

    node_rig_feed(&f->rig, machine, &keys);
    node_rig_run(&f->rig, GOSSIP_MS);
}

/* Words of the refusal, NULL: it allows them. */
static void assert_allowed(struct fixture *f, unsigned machine, const char *numbers,
                           const char *words)
{
    uint8_t secrets[KEY_RING_MAX * CLUSTER_KEY_SIZE];
    uint32_t ids[KEY_RING_MAX];
    unsigned count = ring_of(numbers, secrets, ids);
    char why[NODE_ERROR_SIZE] = "";
    bool allowed = control_allows_keys(f->rig.machines[machine].whole.control, ids, count, why);

    if (allowed == (words != NULL) || (words && !strstr(why, words)))
        fail_msg("%s: \"%s\" instead of \"%s\"", numbers, why, words ? words : "");
}

static void form_with(struct fixture *f, const char *numbers)
{
    form(f, 3, 3);
    for (unsigned i = 0; i < 3; i++)
        give(f, i, numbers);
}

static void test_a_key_is_used_only_when_all_have_it(void **state)
{
    struct fixture *f = *state;

    form_with(f, "1");
    assert_allowed(f, 0, "12", NULL);
    assert_allowed(f, 0, "21", "2 members lack it: beta, gamma");
    give(f, 0, "12");
    give(f, 1, "12");
    assert_allowed(f, 0, "21", "1 members lack it: gamma");
    give(f, 2, "12");
    assert_allowed(f, 0, "21", NULL);
    assert_allowed(f, 2, "21", NULL);
}

static void test_a_key_is_removed_only_when_all_use_another(void **state)
{
    struct fixture *f = *state;

    form_with(f, "12");
    assert_allowed(f, 0, "1", NULL); /* back: nobody uses the second */
    assert_allowed(f, 0, "2", "2 members use: beta, gamma");
    give(f, 0, "21");
    assert_allowed(f, 0, "2", "2 members use: beta, gamma");
    assert_allowed(f, 0, "12", NULL); /* back to the old one: all have it */
    give(f, 1, "21");
    assert_allowed(f, 1, "2", "1 members use: gamma");
    give(f, 2, "21");
    assert_allowed(f, 0, "2", NULL);
    give(f, 0, "2");
    assert_allowed(f, 0, "21", NULL);
    assert_allowed(f, 0, "12", NULL);
    give(f, 1, "2");
    assert_allowed(f, 0, "12", "1 members lack it: beta");
}

static void test_who_is_down_is_asked_too(void **state)
{
    struct fixture *f = *state;

    form_with(f, "1");
    node_rig_kill(&f->rig, 2);
    give(f, 0, "12");
    give(f, 1, "12");
    node_rig_run(&f->rig, 30000);
    assert_allowed(f, 0, "21", "1 members lack it: gamma");
    node_rig_start(&f->rig, 2);
    give(f, 2, "12");
    assert_allowed(f, 0, "21", NULL);
}

/* Gossip begins with nobody, so whoever is down while the others start again says nothing. */
static void test_who_was_not_heard_of_since_the_start_is_asked_too(void **state)
{
    struct fixture *f = *state;

    form_with(f, "1");
    for (unsigned i = 0; i < 3; i++)
        node_rig_kill(&f->rig, i);
    node_rig_start(&f->rig, 0);
    node_rig_start(&f->rig, 1);
    give(f, 0, "12");
    give(f, 1, "12");
    assert_allowed(f, 0, "12", NULL);
    assert_allowed(f, 0, "21", "not heard of since this node started: gamma");
    assert_allowed(f, 0, "2", "not heard of since this node started: gamma");
    node_rig_start(&f->rig, 2);
    give(f, 2, "12");
    assert_allowed(f, 0, "21", NULL);
}

/* A fourth node, which the others do not expect. */
static void start_stray(struct fixture *f)
{
    f->rig.count = 4;
    node_rig_start(&f->rig, 3);
    give(f, 3, "1");
}

static void form_with_stray(struct fixture *f)
{
    node_rig_init(&f->rig, 4, 3);
    f->rig.count = 3;
    node_rig_form(&f->rig);
    for (unsigned i = 0; i < 3; i++)
        give(f, i, "12");
    start_stray(f);
}

static bool status_names(struct fixture *f, unsigned machine, const char *name)
{
    const struct buffer *status = &f->rig.answers[node_rig_status(&f->rig, machine)].bytes;

    return memmem(status->data, status->size, name, strlen(name)) != NULL;
}

static void test_a_stray_node_has_no_say(void **state)
{
    struct fixture *f = *state;

    form_with_stray(f);
    assert_true(status_names(f, 0, "delta"));
    assert_allowed(f, 0, "21", NULL);
    for (unsigned i = 0; i < 3; i++)
        give(f, i, "21");
    assert_allowed(f, 0, "2", NULL);
}

static void test_a_dead_stray_is_forgotten_and_a_dead_member_is_not(void **state)
{
    struct fixture *f = *state;

    form_with_stray(f);
    node_rig_kill(&f->rig, 2);
    node_rig_kill(&f->rig, 3);
    node_rig_run(&f->rig, GOSSIP_FORGET_MS);
    assert_true(status_names(f, 0, "delta"));
    node_rig_kill(&f->rig, 1); /* it must not learn the stray again, and hand it back later */
    node_rig_start(&f->rig, 1);
    give(f, 1, "12");
    node_rig_run(&f->rig, GOSSIP_FORGET_MS / 2);
    for (unsigned i = 0; i < 2; i++) {
        assert_false(status_names(f, i, "delta"));
        assert_allowed(f, i, "21", NULL); /* gamma's keys are still known */
    }
    start_stray(f);
    assert_true(status_names(f, 0, "delta"));
}

static void test_a_node_that_has_not_joined_follows_the_members(void **state)
{
    struct fixture *f = *state;

    form_with_stray(f);
    give(f, 3, "12");
    assert_allowed(f, 3, "123", NULL);
    assert_allowed(f, 3, "21", "has not joined");
    give(f, 0, "21");
    assert_allowed(f, 3, "21", NULL);
    assert_allowed(f, 3, "2", "has not joined");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_key_is_used_only_when_all_have_it),
        TEST(test_a_key_is_removed_only_when_all_use_another),
        TEST(test_who_is_down_is_asked_too),
        TEST(test_who_was_not_heard_of_since_the_start_is_asked_too),
        TEST(test_a_stray_node_has_no_say),
        TEST(test_a_dead_stray_is_forgotten_and_a_dead_member_is_not),
        TEST(test_a_node_that_has_not_joined_follows_the_members),
    };
#undef TEST

    return cmocka_run_group_tests(tests, NULL, NULL);
}
