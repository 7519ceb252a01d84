/* SPDX-License-Identifier: Apache-2.0
 *
 * How a backup finds a register's state at a cut from the reports of its owners. */
#include "proto/model/transaction_state.h"
#include "proto/wire/choice.h"
#include "proto/wire/formers.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define GUEST   bytes_of_string("\1bann")
#define HOME    bytes_of_string("\1bbob")
#define FOREIGN bytes_of_string("\1csecret")

/* The version of its state is its step. A version of 0 means that it has no intent, or no
 * decision. */
struct report {
    uint64_t member, step;
    struct bytes name, home;
    uint64_t intent_version, decided_version;
    bool is_home;
};

static void add(struct buffer *formers, struct report report)
{
    CLEANUP(buffer_fini) struct buffer intent = {0};
    CLEANUP(buffer_fini) struct buffer guests = {0};
    CLEANUP(buffer_fini) struct buffer decisions = {0};
    CLEANUP(buffer_fini) struct buffer state = {0};
    CLEANUP(buffer_fini) struct buffer record = {0};
    CLEANUP(buffer_fini) struct buffer choice = {0};

    if (report.intent_version > 0) {
        intent_encode(&(struct intent){.action = REGISTER_PUT,
                                       .version = report.intent_version,
                                       .home = report.home,
                                       .value = bytes_of_string("pending")},
                      &intent);
    }
    guest_append(&guests, GUEST, report.decided_version);
    guest_append(&guests, FOREIGN, 1);
    if (report.decided_version > 0)
        decision_append(&decisions, &(struct decision){.guests = buffer_bytes(&guests)});
    register_view_encode(&(struct register_view){.has_value = true,
                                                 .version = report.step,
                                                 .value = report.name,
                                                 .intent = buffer_bytes(&intent),
                                                 .decisions = buffer_bytes(&decisions)},
                         &state);
    register_encode(
        &(struct register_record){{1, 1, 1}, {1, 1, 1}, report.step, buffer_bytes(&state)},
        &record);
    choice_append(&choice, bytes_of_string("b"), false);
    assert_true(former_append(formers, &(struct former_source){report.member, buffer_bytes(&choice),
                                                               report.name, buffer_bytes(&record),
                                                               report.is_home}));
}

/* Only the first `early` bytes arrive before the homes are closed. */
static uint64_t version_of(const struct buffer *formers, size_t early, struct bytes name)
{
    CLEANUP(former_homes_fini) struct former_homes homes = {0};
    struct former_choice choice = {0};
    struct former former, best = {0};

    for (struct reader reader = {.rest = buffer_bytes(formers)}; former_next(&reader, &former);) {
        former_homes_take(&homes, &former);
        if (formers->size - reader.rest.size >= early)
            former_homes_close(&homes);
    }
    for (struct reader reader = {.rest = buffer_bytes(formers)}; former_next(&reader, &former);) {
        if (bytes_equal(former.name, name) && former_choice_add(&choice, &homes, &former))
            best = former;
    }
    return former_outcome(&best, &homes).version;
}

static void test_the_highest_of_each_owners_first_reports_wins(void **)
{
    CLEANUP(buffer_fini) struct buffer formers = {0};

    add(&formers, (struct report){.member = 1, .step = 3, .name = GUEST});
    add(&formers, (struct report){.member = 2, .step = 5, .name = GUEST});
    add(&formers, (struct report){.member = 1, .step = 9, .name = GUEST});
    add(&formers, (struct report){.member = 3, .step = 4, .name = GUEST});
    assert_int_equal(version_of(&formers, formers.size, GUEST), 5);
}

static uint64_t guest_after(struct report first, struct report second)
{
    CLEANUP(buffer_fini) struct buffer formers = {0};

    first.member = 1;
    second.member = 2;
    first.name = second.name = FOREIGN;
    first.is_home = second.is_home = true;
    add(&formers, first);
    add(&formers, second);
    add(&formers, (struct report){1, 4, GUEST, FOREIGN, .intent_version = 5});
    assert_null(memmem(formers.data, formers.size, "secret", strlen("secret")));
    return version_of(&formers, formers.size, GUEST);
}

static void test_a_pending_change_counts_if_the_newest_home_has_decided_it(void **)
{
    const struct report decided = {.step = 7, .decided_version = 5};

    assert_int_equal(guest_after((struct report){.step = 6}, decided), 5);
    assert_int_equal(guest_after(decided, (struct report){.step = 6}), 5);
    assert_int_equal(guest_after(decided, (struct report){.step = 8}), 4);
}

static void test_the_intent_of_a_late_lock_does_not_count(void **)
{
    const struct report decided_before = {.step = 7, .decided_version = 4};

    assert_int_equal(guest_after(decided_before, decided_before), 4);
}

static void test_a_late_report_of_a_home_changes_neither_it_nor_its_guests(void **)
{
    CLEANUP(buffer_fini) struct buffer formers = {0};
    size_t early;

    add(&formers, (struct report){1, 6, HOME, .is_home = true});
    add(&formers, (struct report){1, 4, GUEST, HOME, .intent_version = 5});
    early = formers.size;
    add(&formers, (struct report){2, 7, HOME, .decided_version = 5, .is_home = true});
    assert_int_equal(version_of(&formers, early, HOME), 6);
    assert_int_equal(version_of(&formers, early, GUEST), 4);
    assert_int_equal(version_of(&formers, formers.size, HOME), 7);
    assert_int_equal(version_of(&formers, formers.size, GUEST), 5);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_highest_of_each_owners_first_reports_wins),
        cmocka_unit_test(test_a_pending_change_counts_if_the_newest_home_has_decided_it),
        cmocka_unit_test(test_the_intent_of_a_late_lock_does_not_count),
        cmocka_unit_test(test_a_late_report_of_a_home_changes_neither_it_nor_its_guests),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
