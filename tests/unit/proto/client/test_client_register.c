/* SPDX-License-Identifier: Apache-2.0
 *
 * How the client machine routes, names and repeats the requests for registers. */
#include "proto/client/lib/lock/locks.h"
#include "proto/model/register.h"
#include "tests/unit/proto/client/client_rig.h"

static struct shoal_register_request request_for(enum shoal_method method, const char *key)
{
    return (struct shoal_register_request){
        .method = method, .bucket = {"b", 1}, .key = shoal_text(key)};
}

static int try_request(struct fixture *f, struct shoal_register_request request)
{
    uint64_t id;

    return client_submit_register(&f->client, &request, f->now_us, &f->effects, &id);
}

static struct heard send_add(struct fixture *f, const char *key)
{
    assert_int_equal(try_request(f, request_for(SHOAL_REGISTER_ADD, key)), 0);
    assert_non_null(hear(f));
    return f->heard;
}

static void answer_sum(struct fixture *f, const struct heard *heard, int64_t sum)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    rpc_answer_begin(&buffer, heard->request.id);
    pack_map(&buffer, 2);
    pack_entry_uint(&buffer, "version", 7);
    pack_str(&buffer, "value");
    pack_int(&buffer, sum);
    answer_bytes(f, heard->link, &buffer);
}

static void answer_detail(struct fixture *f, const struct heard *heard, enum rpc_error error,
                          const char *name, uint64_t number)
{
    struct rpc_details details = RPC_MAY_APPLY(error == RPC_TIMEOUT);
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    details.name = name;
    details.number = number;
    rpc_error_encode(&buffer, heard->request.id, error, "no", &details);
    answer_bytes(f, heard->link, &buffer);
}

static const struct request_id *id_of(const struct heard *heard)
{
    return &heard->request.options.request_id;
}

static uint64_t caller_of(const struct heard *heard)
{
    return bytes_load64(id_of(heard)->bytes + 8);
}

static void test_every_request_goes_to_the_first_owner_of_the_stored_name(void **)
{
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    uint64_t links[NODES];
    struct fixture f;

    start_with_all(&f, links);
    for (char key[] = "a"; key[0] <= 'z'; key[0]++) {
        const struct bytes name = register_name(bytes_of_string("b"), bytes_of_string(key), room);
        const uint64_t first = links[route_owners(&f.client.route, bytes_of(NULL, 0), name)[0]];

        assert_int_equal(send_add(&f, key).link, first);
        assert_int_equal(try_request(&f, request_for(SHOAL_REGISTER_GET, key)), 0);
        assert_non_null(hear(&f));
        assert_int_equal(f.heard.link, first);
    }
    finish(&f);
}

static void test_a_caller_has_one_write_at_a_time_and_growing_ids(void **)
{
    struct heard one, other, next;
    struct fixture f;

    (void)start_with_one(&f);
    one = send_add(&f, "k");
    other = send_add(&f, "k");
    assert_int_equal(request_id_unix_ms(id_of(&one)), (epoch_us + f.now_us) / 1000);
    assert_int_not_equal(caller_of(&one), caller_of(&other));
    answer_sum(&f, &one, 1);
    answer_sum(&f, &other, 2);
    next = send_add(&f, "k");
    assert_int_equal(caller_of(&next), caller_of(&other));
    assert_true(request_id_compare(id_of(&next), id_of(&other)) > 0);

    /* A later id of this caller would hide the outcome from a retry by hand. */
    answer_detail(&f, &next, RPC_TIMEOUT, NULL, 0);
    next = send_add(&f, "k");
    assert_int_equal(caller_of(&next), caller_of(&one));
    finish(&f);
}

/* Each further caller would leave a receipt in the register's record. */
static void test_a_register_keeps_its_caller_beside_writes_to_others(void **)
{
    struct heard one, other;
    struct fixture f;

    (void)start_with_one(&f);
    one = send_add(&f, "k");
    other = send_add(&f, "other");
    answer_sum(&f, &one, 1);
    answer_sum(&f, &other, 1);
    other = send_add(&f, "k");
    assert_int_equal(caller_of(&other), caller_of(&one));
    finish(&f);
}

static void test_a_slow_clock_is_corrected_until_a_node_refuses_that(void **)
{
    const uint64_t now_ms = (epoch_us + SECOND) / 1000, after_ms = now_ms + 3600000;
    struct heard first, heard;
    struct fixture f;

    (void)start_with_one(&f);
    first = send_add(&f, "k");
    answer_detail(&f, &first, RPC_STALE, "after_ms", after_ms);
    assert_false(hear(&f)->options.retry);
    assert_int_equal(request_id_unix_ms(id_of(&f.heard)), after_ms + 1);
    answer_sum(&f, &f.heard, 1);
    wait_us(&f, 50000);
    heard = send_add(&f, "other");
    assert_int_equal(request_id_unix_ms(id_of(&heard)), after_ms + 51);
    answer_detail(&f, &heard, RPC_BAD_REQUEST, NULL, 0);
    heard = send_add(&f, "k");
    assert_int_equal(request_id_unix_ms(id_of(&heard)), now_ms + 50);
    assert_int_not_equal(caller_of(&heard), caller_of(&first));
    finish(&f);
}

static void test_a_silent_node_is_left_early_and_its_late_answer_ignored(void **)
{
    const struct rpc_request *request;
    struct shoal_reply reply;
    uint64_t links[NODES];
    struct heard first;
    struct fixture f;

    start_with_all(&f, links);
    first = send_add(&f, "k");
    wait_us(&f, CLIENT_SILENCE_US + CLIENT_DIVERT_US);
    while ((request = hear(&f)) && request->method == RPC_PING)
        continue;
    assert_non_null(request);
    assert_int_not_equal(f.heard.link, first.link);
    assert_true(f.heard.request.options.retry);
    assert_memory_equal(id_of(&f.heard), id_of(&first), REQUEST_ID_SIZE);
    answer_detail(&f, &first, RPC_CONFLICT, "version", 3);
    answer_sum(&f, &f.heard, INT64_MIN);
    assert_true(client_take(&f.client, 0, &reply));
    assert_false(reply.failed);
    assert_true(shoal_register_of(&reply).sum == INT64_MIN);
    assert_int_equal(shoal_register_of(&reply).version, 7);
    shoal_reply_fini(&reply);
    finish(&f);
}

static void test_further_writes_of_one_register_wait_their_turn(void **)
{
    struct shoal_register_request add = request_for(SHOAL_REGISTER_ADD, "k");
    struct heard sent[CLIENT_REGISTER_WRITES_MAX];
    struct fixture f;

    (void)start_with_one(&f);
    for (unsigned i = 0; i < ARRAY_SIZE(sent); i++)
        sent[i] = send_add(&f, "k");
    for (add.amount = 1; add.amount <= 3; add.amount++)
        assert_int_equal(try_request(&f, add), 0);
    assert_null(hear(&f));
    (void)send_add(&f, "other");
    for (unsigned i = 1; i <= 3; i++) {
        answer_sum(&f, &sent[i], 0);
        assert_int_equal(hear(&f)->amount, i);
        assert_null(hear(&f));
    }
    answer_sum(&f, &sent[0], 0);
    (void)send_add(&f, "k");
    finish(&f);
}

static void test_an_answer_without_its_version_is_malformed(void **)
{
    struct shoal_reply reply;
    struct heard heard;
    struct fixture f;

    (void)start_with_one(&f);
    heard = send_add(&f, "k");
    answer(&f, heard.link, heard.request.id);
    assert_true(client_take(&f.client, 0, &reply));
    assert_string_equal(reply.code, "malformed");
    assert_int_equal(reply.may_apply, 1);
    shoal_reply_fini(&reply);
    finish(&f);
}

static void test_a_condition_that_would_not_be_sent_is_refused(void **)
{
    const struct shoal_register_options slips[] = {
        {.version = 3}, {.min = 1}, {.max = 1}, {.condition = SHOAL_IF_MATCH + 1}};
    struct shoal_register_request request = request_for(SHOAL_REGISTER_ADD, "k");
    struct fixture f;

    start(&f, 1, false);
    for (unsigned i = 0; i < ARRAY_SIZE(slips); i++) {
        request.options = slips[i];
        assert_int_equal(try_request(&f, request), SHOAL_E_OPTIONS);
    }
    assert_int_equal(try_request(&f, request_for(SHOAL_PUT, "k")), SHOAL_E_ARGUMENT);
    assert_int_equal(try_request(&f, request_for(SHOAL_REGISTER_ADD, "")), SHOAL_E_SIZE);
    finish(&f);
}

static void refuse_for_now(struct fixture *f, int64_t retry_after_ms)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    rpc_error_encode(&buffer, f->heard.request.id, RPC_UNAVAILABLE, "no",
                     &RPC_RETRY_AFTER(retry_after_ms, false));
    answer_bytes(f, f->heard.link, &buffer);
}

static void test_a_refusal_that_will_soon_pass_is_repeated_until_the_timeout(void **)
{
    struct shoal_reply reply;
    struct heard first;
    struct fixture f;

    (void)start_with_one(&f);
    first = send_add(&f, "k");
    refuse_for_now(&f, 100);
    for (; !client_take(&f.client, 0, &reply); wait_us(&f, 1000)) {
        if (!hear(&f))
            continue;
        assert_memory_equal(id_of(&f.heard), id_of(&first), REQUEST_ID_SIZE);
        refuse_for_now(&f, 100);
    }
    assert_string_equal(reply.code, "unavailable");
    assert_int_equal(reply.may_apply, 0);
    assert_in_range(reply.latency_us, 4500 * 1000, 5000 * 1000);
    assert_in_range(reply.attempts, 20, 50);
    shoal_reply_fini(&reply);
    (void)send_add(&f, "k");
    refuse_for_now(&f, 1000);
    expect_reply(&f, 0, "unavailable");
    finish(&f);
}

static struct shoal_lock *add_lock(struct locks *locks, int64_t wait_ms, uint64_t now_us)
{
    const struct lock_wish wish = {.bucket = {"b", 1}, .key = {"k", 1}, .wait_ms = wait_ms};
    struct shoal_lock *lock = NULL;

    assert_int_equal(locks_add(locks, &wish, 1, now_us, &lock), 0);
    locks_step(locks, now_us);
    return lock;
}

static void test_a_renewal_overtakes_a_full_handle(void **)
{
    const struct shoal_request get = {
        .method = SHOAL_GET,
        .bucket = {"b", 1},
        .key = {"k", 1},
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = SHOAL_TIMEOUT_MS_MAX}};

    for (unsigned connects = 0; connects < 2; connects++) {
        struct fixture f;
        const uint64_t usual = start_with_one(&f);
        struct locks locks = {&f.client, &f.effects, NULL};
        const struct shoal_lock *lock = add_lock(&locks, 0, f.now_us);
        uint64_t id, expected = usual;

        assert_int_equal(hear(&f)->method, RPC_REGISTER_PUT);
        answer_sum(&f, &f.heard, 0);
        locks_step(&locks, f.now_us);
        while (client_submit(&f.client, &get, f.now_us, &f.effects, &id) == 0)
            continue;
        while (hear(&f))
            assert_int_equal(f.heard.link, usual);
        if (connects)
            expected = let_connect(&f);
        assert_null(hear(&f));
        f.now_us = lease_wake_us(&lock->lease);
        locks_step(&locks, f.now_us);
        assert_non_null(hear(&f));
        assert_int_equal(f.heard.request.method, RPC_REGISTER_TOUCH);
        assert_int_equal(f.heard.link, expected);
        locks_fini(&locks);
        finish(&f);
    }
}

static void test_queued_locks_keep_their_limits_and_share_a_failure(void **)
{
    struct fixture f;
    struct locks locks = {&f.client, &f.effects, NULL};
    struct shoal_lock *first, *hasty;

    (void)start_with_one(&f);
    first = add_lock(&locks, -1, f.now_us);
    assert_non_null(hear(&f));
    for (unsigned i = 0; i < 4; i++)
        (void)add_lock(&locks, -1, f.now_us);
    hasty = add_lock(&locks, 50, f.now_us);
    assert_null(hear(&f));
    f.now_us = locks_wake_us(&locks);
    locks_step(&locks, f.now_us);
    refuse_next(&f, RPC_CONFLICT, false);
    locks_step(&locks, f.now_us);
    assert_int_equal(hasty->lease.state, SHOAL_LOCK_BUSY);
    assert_null(hear(&f));

    locks_remove(&locks, first);
    locks_step(&locks, f.now_us);
    refuse_next(&f, RPC_BAD_REQUEST, false);
    assert_null(hear(&f));
    locks_step(&locks, f.now_us);
    for (unsigned i = 0; i < 3; i++)
        assert_non_null(hear(&f));
    locks_fini(&locks);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_request_goes_to_the_first_owner_of_the_stored_name),
        cmocka_unit_test(test_a_register_keeps_its_caller_beside_writes_to_others),
        cmocka_unit_test(test_a_caller_has_one_write_at_a_time_and_growing_ids),
        cmocka_unit_test(test_a_slow_clock_is_corrected_until_a_node_refuses_that),
        cmocka_unit_test(test_a_silent_node_is_left_early_and_its_late_answer_ignored),
        cmocka_unit_test(test_further_writes_of_one_register_wait_their_turn),
        cmocka_unit_test(test_an_answer_without_its_version_is_malformed),
        cmocka_unit_test(test_a_condition_that_would_not_be_sent_is_refused),
        cmocka_unit_test(test_a_refusal_that_will_soon_pass_is_repeated_until_the_timeout),
        cmocka_unit_test(test_a_renewal_overtakes_a_full_handle),
        cmocka_unit_test(test_queued_locks_keep_their_limits_and_share_a_failure),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
