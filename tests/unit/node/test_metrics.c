/* SPDX-License-Identifier: Apache-2.0
 *
 * What nodes count, and what is shown of it: requests are driven, and the numbers must say so. */
#include "node/machine.h"
#include "proto/base/memory.h"
#include "proto/version.h"
#include "tests/unit/node/metrics/exposition_check.h"
#include "tests/unit/support/node_fixture.h"

#include <stdio.h>

/* Fails unless the text is right; the caller frees it. */
static struct buffer shown(const struct metrics *metrics)
{
    char fault[EXPOSITION_FAULT_SIZE];
    struct exposition_found found;
    struct buffer text = {0};

    metrics_text(metrics, &text);
    if (!exposition_check(buffer_bytes(&text), &found, fault))
        fail_msg("%s", fault);
    assert_true(found.families > 50);
    return text;
}

static struct metrics *observed(struct fixture *f, unsigned machine)
{
    struct metrics *metrics = mem_alloc(sizeof(*metrics));

    node_metrics(f->rig.machines[machine].node, metrics);
    control_metrics(f->rig.machines[machine].whole.control, metrics);
    return metrics;
}

/* The value of a series of one machine now. */
static double value(struct fixture *f, unsigned machine, const char *series)
{
    CLEANUP(mem_freep) struct metrics *metrics = observed(f, machine);
    CLEANUP(buffer_fini) struct buffer text = shown(metrics);
    double found = exposition_value(buffer_bytes(&text), series);

    if (found < 0)
        fail_msg("there is no series %s", series);
    return found;
}

static void check(struct fixture *f, unsigned machine, const char *series, double expected)
{
    double found = value(f, machine, series);

    if (found != expected)
        fail_msg("%s is %g", series, found);
}

static void test_metrics_of_a_node_that_has_done_nothing_are_well_formed(void **)
{
    CLEANUP(mem_freep) struct metrics *metrics = mem_alloc(sizeof(*metrics));
    CLEANUP(buffer_fini) struct buffer text = shown(metrics);

    assert_true(exposition_value(buffer_bytes(&text),
                                 "shoal_build_info{version=\"" SHOAL_VERSION "\"}") == 1);
    assert_true(exposition_value(buffer_bytes(&text),
                                 "shoal_requests_total{method=\"put\",code=\"disk_full\"}") == 0);
}

/* Whatever is counted: every field is shown, and the text stays well-formed. */
static void test_metrics_are_well_formed_whatever_their_values(void **)
{
    CLEANUP(mem_freep) struct metrics *metrics = mem_alloc(sizeof(*metrics));
    uint64_t *counters = (uint64_t *)(void *)&metrics->counters;

    for (size_t i = 0; i < sizeof(metrics->counters) / sizeof(uint64_t); i++)
        counters[i] = i * i;
    metrics->phase = 4;
    metrics->peer_count = LAYOUT_MEMBERS_MAX;
    for (unsigned i = 0; i < LAYOUT_MEMBERS_MAX; i++) {
        struct metrics_peer *peer = &metrics->peers[i];

        *peer = (struct metrics_peer){.mean_us = i, .p95_us = i * 1000000U};
        (void)snprintf(peer->name, sizeof(peer->name), "\"\\\n%u", i);
    }
    CLEANUP(buffer_fini) struct buffer text = shown(metrics);

    assert_true(exposition_value(buffer_bytes(&text),
                                 "shoal_peer_latency_p95_seconds{peer=\"\\\"\\\\\\n7\"}") == 7);
}

static void test_requests_are_counted_by_method_and_outcome(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    for (unsigned i = 0; i < 5; i++)
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    for (unsigned i = 0; i < 7; i++)
        assert_string_equal(code(f, node_rig_get(&f->rig, 0, "k", NULL)), "");
    assert_string_equal(code(f, node_rig_delete(&f->rig, 0, "k", NULL)), "");
    set_quorum(f, RPC_OPTION_R, 4);
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, "k", &f->options)), "bad_request");
    check(f, 0, "shoal_requests_total{method=\"put\",code=\"ok\"}", 5);
    check(f, 0, "shoal_requests_total{method=\"get\",code=\"ok\"}", 7);
    check(f, 0, "shoal_requests_total{method=\"get\",code=\"bad_request\"}", 1);
    check(f, 0, "shoal_requests_total{method=\"delete\",code=\"ok\"}", 1);
    check(f, 0, "shoal_request_duration_seconds_count{method=\"get\"}", 8);
    check(f, 0, "shoal_request_duration_seconds_count{method=\"put\"}", 5);
    check(f, 0, "shoal_get_answer_bytes_count", 7);
    check(f, 0, "shoal_siblings_bucket{method=\"get\",le=\"3\"}", 0);
    check(f, 0, "shoal_siblings_bucket{method=\"get\",le=\"5\"}", 7);
    check(f, 1, "shoal_requests_total{method=\"put\",code=\"ok\"}", 0);
}

static void test_what_peers_ask_is_counted(void **state)
{
    static const unsigned owners[] = {1, 2, 3};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, &f->options)), "");
    check(f, 0, "shoal_forwards_sent_total", 1);
    check(f, 0, "shoal_requests_total{method=\"put\",code=\"ok\"}", 1);
    assert_true(
        value(f, 1, "shoal_peer_operations_total{operation=\"forward\",outcome=\"done\"}") +
            value(f, 2, "shoal_peer_operations_total{operation=\"forward\",outcome=\"done\"}") +
            value(f, 3, "shoal_peer_operations_total{operation=\"forward\",outcome=\"done\"}") ==
        1);
    for (unsigned i = 1; i < 4; i++) {
        check(f, i, "shoal_requests_total{method=\"put\",code=\"ok\"}", 0);
        check(f, i, "shoal_peer_operations_total{operation=\"read\",outcome=\"done\"}", 1);
        check(f, i, "shoal_replica_operation_duration_seconds_count{operation=\"read\"}", 1);
        check(f, i, "shoal_store_keys", 1);
    }
}

static void test_a_failure_of_another_coordinator_is_counted_as_one(void **state)
{
    static const unsigned owners[] = {1, 2, 3};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    for (unsigned i = 0; i < 100; i++)
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)),
                        "too_many_siblings");
    check(f, 0, "shoal_requests_total{method=\"put\",code=\"ok\"}", 100);
    check(f, 0, "shoal_requests_total{method=\"put\",code=\"too_many_siblings\"}", 1);
}

/* An owner is dead: a fallback keeps its copy, and hands it on when it is back. */
static void test_hints_and_fallbacks_are_counted(void **state)
{
    static const unsigned owners[] = {0, 1, 3};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form(f, 4, 2);
    node_rig_key(&f->rig, owners, 3, 0, key);
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 1500);
    assert_true(value(f, 0, "shoal_peer_routed_around{peer=\"beta\"}") == 1);
    check(f, 0, "shoal_peer_routed_around{peer=\"delta\"}", 0);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    check(f, 0, "shoal_fallback_writes_total", 1);
    check(f, 3, "shoal_hints_stored_total", 1);
    check(f, 3, "shoal_hints_pending", 1);
    assert_true(value(f, 3, "shoal_hints_pending_bytes") > 0);
    node_rig_run(&f->rig, 2500);
    check(f, 3, "shoal_peer_hints_pending{peer=\"beta\"}", 1);
    check(f, 3, "shoal_peer_hints_pending{peer=\"alpha\"}", 0);
    assert_int_equal((int)value(f, 3, "shoal_peer_hints_age_seconds{peer=\"beta\"}"), 2);
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 10000);
    check(f, 3, "shoal_hints_pending", 0);
    check(f, 3, "shoal_peer_hints_age_seconds{peer=\"beta\"}", 0);
    check(f, 3, "shoal_hints_refused_total", 0);
    check(f, 3, "shoal_hints_delivered_total", 1);
    check(f, 0, "shoal_members{state=\"alive\"}", 4);
}

static void test_hints_that_a_full_fallback_refuses_are_counted(void **state)
{
    static const unsigned owners[] = {0, 1, 3};
    struct event full = {.kind = EVENT_DISK_SPACE, .free_bytes = 1, .total_bytes = 1 << 30};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form(f, 4, 2);
    node_rig_key(&f->rig, owners, 3, 0, key);
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 1500);
    node_rig_feed(&f->rig, 3, &full);
    (void)node_rig_put(&f->rig, 0, key, text("v"), NULL);
    check(f, 3, "shoal_hints_refused_total", 1);
    check(f, 3, "shoal_hints_stored_total", 0);
}

static void test_parts_of_a_node_are_summed(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, "k", text("v"), NULL)), "");
    CLEANUP(mem_freep) struct metrics *sum = observed(f, 0);
    CLEANUP(mem_freep) struct metrics *part = observed(f, 1);
    metrics_add(sum, part);
    CLEANUP(buffer_fini) struct buffer text = shown(sum);

    assert_true(exposition_value(buffer_bytes(&text),
                                 "shoal_requests_total{method=\"put\",code=\"ok\"}") == 2);
    assert_true(exposition_value(buffer_bytes(&text),
                                 "shoal_request_duration_seconds_count{method=\"put\"}") == 2);
    assert_true(exposition_value(buffer_bytes(&text), "shoal_store_keys") == 2);
    assert_true(exposition_value(buffer_bytes(&text), "shoal_members{state=\"alive\"}") == 3);
}

static void assert_not_ready(struct fixture *f, unsigned machine, const char *words)
{
    char why[NODE_ERROR_SIZE];

    assert_false(node_ready(f->rig.machines[machine].node, why));
    if (!strstr(why, words))
        fail_msg("it says \"%s\"", why);
    check(f, machine, "shoal_node_ready", 0);
}

/* They come from peers, of other versions too. */
static void test_names_that_cannot_be_read_break_nothing_that_is_shown(void **state)
{
    static const char said[] = "\244name\242b?";
    struct fixture *f = *state;
    struct bytes status;
    struct node *node;
    uint32_t request;

    form(f, 3, 3);
    node = f->rig.machines[0].node;
    memcpy(node->cluster.layout->members[1].name, "b\xff", 3);
    memcpy(node->cluster.layout->members[2].name, "b\xfe", 3);
    check(f, 0, "shoal_peer_routed_around{peer=\"b?\"}", 0);
    memcpy(node->cluster.members[1].meta.name, "b\xff", 3);
    request = node_rig_status(&f->rig, 0);
    assert_string_equal(code(f, request), "");
    status = buffer_bytes(&f->rig.answers[request].bytes);
    assert_non_null(memmem(status.data, status.size, said, sizeof(said) - 1));
}

static void test_a_node_is_ready_only_while_it_takes_requests(void **state)
{
    struct event stop = {.kind = EVENT_STOP};
    struct fixture *f = *state;
    char why[NODE_ERROR_SIZE];

    node_rig_init(&f->rig, 3, 3);
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 1000);
    assert_not_ready(f, 0, "beta");
    check(f, 0, "shoal_node_state{state=\"joining\"}", 1);
    node_rig_start(&f->rig, 1);
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 5000);
    assert_true(node_ready(f->rig.machines[0].node, why));
    assert_string_equal(why, "");
    check(f, 0, "shoal_node_ready", 1);
    check(f, 0, "shoal_node_state{state=\"serving\"}", 1);
    f->rig.machines[0].writes_stall = true; /* so that it has to wait */
    (void)node_rig_put(&f->rig, 0, "k", text("v"), NULL);
    node_rig_feed(&f->rig, 0, &stop);
    assert_not_ready(f, 0, "stopping");
    check(f, 0, "shoal_node_state{state=\"stopping\"}", 1);
}

static void test_a_node_whose_disk_failed_is_not_ready(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    f->rig.machines[0].writes_fail = 1000;
    (void)node_rig_put(&f->rig, 0, "k", text("v"), NULL);
    node_rig_run(&f->rig, 1000);
    check(f, 0, "shoal_disk_failed", 1);
    assert_not_ready(f, 0, "disk failed");
}

static void test_a_slow_request_is_logged_with_what_it_waited_for(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    struct node_rig_machine *machine = &f->rig.machines[0];
    char key[NODE_RIG_KEY_SIZE];

    node_rig_init(&f->rig, 3, 3);
    machine->slow_request_ms = 500;
    machine->admin_shows_names = true;
    node_rig_form(&f->rig);
    node_rig_key(&f->rig, owners, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    assert_int_equal(machine->slow_lines, 0);
    f->rig.machines[2].frozen = true;
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ALL);
    f->options.timeout_ms = 700;
    f->options.set |= RPC_OPTION_TIMEOUT_MS;
    for (unsigned i = 0; i < 20; i++)
        (void)node_rig_put(&f->rig, 0, key, text("v"), &f->options);
    node_rig_run(&f->rig, 900);
    check(f, 0, "shoal_slow_requests_total", 20);
    assert_int_equal(machine->slow_lines, 5);
    assert_non_null(strstr(machine->slow_line, "request-slow method=put bucket=\"b\" key=\""));
    assert_non_null(strstr(machine->slow_line, " outcome=timeout for=client stage=writing "
                                               "held_up_by=gamma held_up_ms=700 "));
    assert_non_null(strstr(machine->slow_line, "alpha:owner:written:0 "));
    assert_non_null(strstr(machine->slow_line, "gamma:owner:no_answer:700000\""));
    assert_non_null(strstr(machine->slow_line, " unlogged=0"));
    node_rig_run(&f->rig, 1500); /* gamma is believed down by now, and not asked at all */
    f->rig.machines[1].frozen = true;
    set_quorum(f, RPC_OPTION_W, 2);
    (void)node_rig_put(&f->rig, 0, key, text("v"), &f->options);
    node_rig_run(&f->rig, 900);
    assert_non_null(strstr(machine->slow_line, "gamma:owner:down:0"));
    assert_non_null(strstr(machine->slow_line, " unlogged=15"));
    assert_non_null(strstr(machine->slow_line, "beta:owner:no_answer:700000"));
    assert_non_null(strstr(machine->slow_line, " held_up_by=beta held_up_ms=700 "));
    f->rig.machines[1].frozen = false;
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ALL);
    f->rig.machines[2].frozen = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 3000);
    f->rig.machines[2].frozen = true;
    (void)node_rig_put(&f->rig, 0, "\n\"\\\x7f", text("v"), &f->options);
    node_rig_run(&f->rig, 900);
    assert_int_equal(machine->slow_lines, 7);
    assert_non_null(strstr(machine->slow_line, " key=\"\\x0a\\x22\\x5c\\x7f\" "));
}

static void test_a_slow_request_names_who_held_it_up_before_the_others_were_asked(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    node_rig_init(&f->rig, 4, 3);
    f->rig.machines[0].slow_request_ms = f->rig.machines[3].slow_request_ms = 500;
    node_rig_form(&f->rig);
    node_rig_key(&f->rig, owners, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    node_rig_run(&f->rig, 500); /* it is on disk only */
    f->rig.machines[0].reads_stall = true;
    (void)node_rig_put(&f->rig, 0, key, text("v"), NULL);
    node_rig_run(&f->rig, 600);
    f->rig.machines[0].reads_stall = false;
    node_rig_release(&f->rig);
    assert_non_null(strstr(f->rig.machines[0].slow_line, " held_up_by=alpha held_up_ms=600 "));
    f->rig.machines[0].frozen = true; /* it is the first that delta hands its puts to */
    /* So beta believes it down in time, and does not wait just as long for it. */
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, key, text("v"), NULL)), "");
    assert_string_equal(code(f, node_rig_put(&f->rig, 3, key, text("v"), NULL)), "no answer");
    node_rig_run(&f->rig, 2500);
    assert_non_null(strstr(f->rig.machines[3].slow_line, " stage=forwarded held_up_by=alpha "));
}

/* A wrong key, an address or a firewall: whoever was never in touch may be to blame itself. */
static void test_a_node_that_reached_nobody_since_it_started_serves_but_is_not_ready(void **state)
{
    const struct rpc_options alone = {.set = RPC_OPTION_W, .w = 1};
    struct event refused = {.kind = EVENT_REFUSED,
                            .address = address_ipv4(0x7f000001, 7501),
                            .bytes = bytes_of_string("it has another key")};
    struct fixture *f = *state;
    char why[NODE_ERROR_SIZE];
    uint32_t request;

    node_rig_init(&f->rig, 3, 3);
    node_rig_form(&f->rig);
    for (unsigned i = 0; i < 3; i++)
        node_rig_kill(&f->rig, i);
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 3000);
    assert_not_ready(f, 0, "another member");
    check(f, 0, "shoal_members{state=\"unseen\"}", 2);
    node_rig_feed(&f->rig, 0, &refused);
    assert_not_ready(f, 0, "refused: 127.0.0.1:7501, as it has another key");
    node_rig_run(&f->rig, 70000);
    assert_false(node_ready(f->rig.machines[0].node, why));
    assert_null(strstr(why, "refused"));
    request = node_rig_put(&f->rig, 0, "k", text("v"), &alone);
    node_rig_run(&f->rig, 2000);
    assert_string_equal(node_rig_code(&f->rig, request), "");

    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 5000);
    assert_true(node_ready(f->rig.machines[0].node, why));
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 20000);
    assert_true(node_ready(f->rig.machines[0].node, why));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_metrics_of_a_node_that_has_done_nothing_are_well_formed),
        cmocka_unit_test(test_metrics_are_well_formed_whatever_their_values),
        TEST(test_requests_are_counted_by_method_and_outcome),
        TEST(test_what_peers_ask_is_counted),
        TEST(test_a_failure_of_another_coordinator_is_counted_as_one),
        TEST(test_hints_and_fallbacks_are_counted),
        TEST(test_hints_that_a_full_fallback_refuses_are_counted),
        TEST(test_parts_of_a_node_are_summed),
        TEST(test_names_that_cannot_be_read_break_nothing_that_is_shown),
        TEST(test_a_node_is_ready_only_while_it_takes_requests),
        TEST(test_a_node_that_reached_nobody_since_it_started_serves_but_is_not_ready),
        TEST(test_a_node_whose_disk_failed_is_not_ready),
        TEST(test_a_slow_request_is_logged_with_what_it_waited_for),
        TEST(test_a_slow_request_names_who_held_it_up_before_the_others_were_asked),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
