/* SPDX-License-Identifier: Apache-2.0
 *
 * Three repair machines over arrays in place of stores. A value is a number; the greater one wins.
 */
#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "proto/base/prng.h"
#include "repair/repair.h"
#include "tests/unit/proto/object_steps.h"

enum { OWNERS = 3, PARTITIONS = 64, KEYS = 1 << 15, RECORD_SIZE = 2000 };

struct owner {
    struct repair *repair;
    struct budget budget;
    uint32_t values[KEYS]; /* 0: absent */
    uint64_t hashes[KEYS];
    bool full; /* it stores nothing */
    uint8_t good_copies[PARTITIONS];
    unsigned questions, fetched, largest_portion, most_under_way;
    uint64_t tree_bytes;
};

struct fixture {
    struct layout *layout;
    struct owner owners[OWNERS];
    uint64_t now_ms;
    uint64_t round_trip_ms; /* beyond one millisecond */
    bool votes_need_all_keys;
    struct prng *disorder; /* if set, it delays and loses answers */
    struct prng *noise;    /* if set, it damages messages */
};

static uint64_t position_of(uint64_t key)
{
    return key << 49 | key;
}

static void set(struct owner *owner, uint32_t key, uint32_t value)
{
    owner->values[key] = value;
    owner->hashes[key] = merkle_hash(position_of(key), bytes_of(&value, sizeof(value)));
}

static struct merkle_sum visit(const struct owner *owner, struct merkle_range range,
                               struct merkle_item *items, uint64_t max)
{
    const uint64_t last = merkle_last(range);
    struct merkle_sum sum = {0};

    for (uint64_t key = range.first >> 49; key <= last >> 49 && sum.count < max; key++) {
        const uint64_t position = position_of(key);

        if (!owner->values[key] || position < range.first || position > last)
            continue;
        if (items)
            items[sum.count] = (struct merkle_item){position, owner->hashes[key], RECORD_SIZE, 0};
        sum.hash += owner->hashes[key];
        sum.count++;
    }
    sum.bytes = sum.count * RECORD_SIZE;
    return sum;
}

static struct merkle_sum sum_of(const void *owner, struct merkle_range range)
{
    return visit(owner, range, NULL, KEYS);
}

static unsigned items_of(const void *owner, struct merkle_range range, struct merkle_item *items,
                         unsigned max)
{
    return (unsigned)visit(owner, range, items, max).count;
}

static int setup(void **state)
{
    static const struct layout_member members[OWNERS] = {{.id = 1, .weight = 1, .name = "a"},
                                                         {.id = 2, .weight = 1, .name = "b"},
                                                         {.id = 3, .weight = 1, .name = "c"}};
    const struct layout_parameters parameters = {.n_max = OWNERS, .partitions = PARTITIONS};
    struct fixture *f = *state = mem_alloc(sizeof(*f));

    f->now_ms = 1000;
    assert_int_equal(layout_new(&parameters, 1, members, OWNERS, &f->layout), 0);
    for (unsigned i = 0; i < OWNERS; i++) {
        struct owner *owner = &f->owners[i];
        const struct repair_config config = {.layout = f->layout,
                                             .self = {i, 0, 1},
                                             .source = {owner, sum_of, items_of},
                                             .budget = &owner->budget,
                                             .good_copies = owner->good_copies,
                                             .seed = i};

        owner->repair = repair_new(&config, f->now_ms);
        for (uint32_t key = 0; key < KEYS; key++)
            set(owner, key, 1);
    }
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i < OWNERS; i++)
        repair_free(f->owners[i].repair);
    layout_free(f->layout);
    mem_free(f);
    return 0;
}

/* `about`: a partner or a partition. */
static void note(struct fixture *f, unsigned owner, enum repair_event_kind kind, unsigned about)
{
    const struct repair_event event = {
        .kind = kind, .now_ms = f->now_ms, .partner = {about, 0, 1}, .partition = about};
    struct repair_effects effects;

    repair_step(f->owners[owner].repair, &event, &effects);
    assert_int_equal(effects.question.size + effects.records.size, 0);
}

static void garble(struct fixture *f, struct buffer *message)
{
    if (!f->noise || message->size == 0 || prng_below(f->noise, 4) > 0)
        return;
    message->data[prng_below(f->noise, MIN(message->size, 24))] = (uint8_t)prng_next(f->noise);
    message->size -= prng_below(f->noise, 2);
}

static bool answer(struct fixture *f, const struct repair_effects *effects,
                   struct exchange_answer *made)
{
    CLEANUP(buffer_fini) struct buffer question = {0};
    const struct owner *asked = &f->owners[effects->partner.member];

    buffer_append(&question, effects->question.data, effects->question.size);
    garble(f, &question);
    if (repair_answer(asked->repair, buffer_bytes(&question), 0, made) != 0)
        return false;
    for (size_t i = 0; i < made->reads.size / sizeof(struct merkle_item); i++) {
        const uint32_t key = (uint32_t)((struct merkle_item *)made->reads.data)[i].position;

        exchange_record_append(&made->bytes,
                               &(struct exchange_record){0, bytes_of_string("b"), bytes_of(&key, 4),
                                                         bytes_of(&asked->values[key], 4)});
    }
    garble(f, &made->bytes);
    return true;
}

static unsigned merge(struct fixture *f, unsigned index, struct bytes records)
{
    struct owner *owner = &f->owners[index];
    struct reader reader = {.rest = records};
    struct exchange_record record;
    unsigned changed = 0, count = 0;

    for (; exchange_record_next(&reader, &record) && !f->noise; count++) {
        uint32_t key, value;

        memcpy(&key, record.key.data, sizeof(key));
        memcpy(&value, record.object.data, sizeof(value));
        if (owner->full) {
            note(f, index, REPAIR_NOT_MERGED, layout_partition(f->layout, position_of(key)));
        } else if (value > owner->values[key]) {
            set(owner, key, value);
            changed++;
        }
    }
    owner->fetched += count;
    owner->largest_portion = MAX(owner->largest_portion, count);
    return changed;
}

/* An answer on its way. */
struct flight {
    uint64_t due_ms; /* 0: there is none */
    bool refused;
    struct exchange_answer made;
};

static void ask(struct fixture *f, struct owner *owner, const struct repair_effects *effects,
                struct flight *flights)
{
    struct flight *flight = &flights[effects->number];
    unsigned under_way = 0;

    assert_int_equal(flight->due_ms, 0);
    flight->due_ms = f->now_ms + 1 + f->round_trip_ms;
    flight->refused = !answer(f, effects, &flight->made);
    if (f->disorder) {
        flight->due_ms += prng_below(f->disorder, 5);
        flight->refused |= prng_below(f->disorder, 100) == 0;
    }
    owner->questions++;
    owner->tree_bytes += effects->question.size + flight->made.bytes.size;
    for (unsigned i = 0; i < EXCHANGE_QUESTIONS_MAX; i++)
        under_way += flights[i].due_ms > 0;
    owner->most_under_way = MAX(owner->most_under_way, under_way);
}

static void step(struct fixture *f, unsigned index, struct repair_event event,
                 struct flight *flights)
{
    struct owner *owner = &f->owners[index];
    struct repair_effects effects;

    event.now_ms = f->now_ms;
    repair_step(owner->repair, &event, &effects);
    if (f->votes_need_all_keys && repair_all_vote(owner->repair))
        assert_int_equal(sum_of(owner, (struct merkle_range){0}).count, KEYS);
    owner->tree_bytes -= effects.records.size;
    if (effects.records.size > 0) {
        event.kind = REPAIR_MERGED;
        event.changed = merge(f, index, effects.records);
        repair_step(owner->repair, &event, &effects);
    }
    if (effects.question.size > 0)
        ask(f, owner, &effects, flights);
}

static struct flight *next_flight(struct flight *flights)
{
    struct flight *next = NULL;

    for (unsigned i = 0; i < EXCHANGE_QUESTIONS_MAX; i++) {
        if (flights[i].due_ms && (!next || flights[i].due_ms < next->due_ms))
            next = &flights[i];
    }
    return next;
}

/* Lets one owner work for so long, and until no answer is on its way. */
static void run(struct fixture *f, unsigned index, uint64_t ms)
{
    const uint64_t end_ms = f->now_ms + ms;
    struct flight flights[EXCHANGE_QUESTIONS_MAX] = {0};

    for (;;) {
        const uint64_t wake_ms = MAX(f->now_ms, repair_wake_ms(f->owners[index].repair));
        struct flight *next = next_flight(flights), arrived;

        if (wake_ms < (next ? next->due_ms : end_ms)) {
            f->now_ms = wake_ms;
            step(f, index, (struct repair_event){.kind = REPAIR_TICK}, flights);
            continue;
        }
        if (!next)
            break;
        arrived = *next;
        *next = (struct flight){0};
        f->now_ms = arrived.due_ms;
        step(f, index,
             (struct repair_event){.kind = arrived.refused ? REPAIR_NO_ANSWER : REPAIR_ANSWER,
                                   .number = (unsigned)(next - flights),
                                   .bytes = buffer_bytes(&arrived.made.bytes)},
             flights);
        buffer_fini(&arrived.made.bytes);
        buffer_fini(&arrived.made.reads);
    }
    f->now_ms = MAX(f->now_ms, end_ms);
}

static struct repair_status status_of(const struct fixture *f)
{
    struct repair_status status;

    repair_status(f->owners[0].repair, &status);
    return status;
}

static void meet(struct fixture *f, unsigned index, unsigned partner)
{
    note(f, index, REPAIR_UP, partner);
    run(f, index, 1000);
}

static void assert_same(const struct fixture *f, unsigned a, unsigned b)
{
    assert_true(memcmp(f->owners[a].values, f->owners[b].values, sizeof(f->owners[a].values)) == 0);
}

static void test_item_hashes_of_all_sizes_are_those_of_earlier_releases(void **)
{
    uint64_t hash = 7;

    for (size_t size = 0; size <= 33; size++)
        hash = merkle_hash(hash, bytes_of("stored in checkpoints, of any size", size));
    assert_int_equal(hash, UINT64_C(0x585919febab67206));
}

static void test_every_bit_of_an_item_changes_about_half_of_its_hash(void **)
{
    uint8_t object[53] = {0};
    const uint64_t hash = merkle_hash(0, bytes_of(object, sizeof(object)));

    assert_int_equal(merkle_hash(7, bytes_of_string("stored in checkpoints")),
                     UINT64_C(0xeacde7ae270d14));
    for (unsigned bit = 0; bit < 8 * sizeof(object); bit++) {
        assert_in_range(BITS_COUNT(hash ^ merkle_hash(UINT64_C(1) << bit % 64,
                                                      bytes_of(object, sizeof(object)))),
                        16, 48);
        assert_int_not_equal(hash, merkle_hash(0, bytes_of(object, bit / 8)));
        object[bit / 8] ^= (uint8_t)(1U << bit % 8);
        assert_in_range(BITS_COUNT(hash ^ merkle_hash(0, bytes_of(object, sizeof(object)))), 16,
                        48);
        object[bit / 8] = 0;
    }
}

static void test_equal_owners_exchange_one_small_message_an_interval(void **state)
{
    struct fixture *f = *state;

    note(f, 0, REPAIR_UP, 1);
    run(f, 0, 10 * (uint64_t)REPAIR_INTERVAL_MS);
    assert_int_equal(f->owners[0].questions, 10);
    assert_int_equal(f->owners[0].tree_bytes, 10 * 13);
}

static void test_one_difference_costs_one_record_and_a_kilobyte(void **state)
{
    struct fixture *f = *state;

    set(&f->owners[1], KEYS - 1, 2);
    meet(f, 0, 1);
    assert_same(f, 0, 1);
    assert_int_equal(f->owners[0].fetched, 1);
    assert_in_range(f->owners[0].tree_bytes, 1, 1000);
}

static void test_differences_of_any_density_are_found_in_both_directions(void **state)
{
    struct fixture *f = *state;
    struct prng prng = {.state = 1};

    for (uint32_t count = 4; count <= KEYS; count *= 16) {
        for (unsigned i = 0; i < count; i++)
            set(&f->owners[i % 2], (uint32_t)prng_below(&prng, KEYS), i % 3 ? count : 0);
        meet(f, 0, 1);
        meet(f, 1, 0);
        assert_same(f, 0, 1);
    }
}

static void test_a_wiped_owner_votes_after_it_compared_with_all_and_fetches_once(void **state)
{
    struct fixture *f = *state;

    meet(f, 0, 2); /* before the loss: it does not count */
    note(f, 0, REPAIR_DOWN, 2);
    memset(f->owners[0].values, 0, sizeof(f->owners[0].values));
    set(&f->owners[2], 5, 2);
    note(f, 0, REPAIR_LOST_ALL, 0);
    meet(f, 0, 1);
    assert_same(f, 0, 1);
    assert_int_equal(status_of(f).recovering, PARTITIONS);
    meet(f, 0, 2);
    assert_same(f, 0, 2);
    assert_true(repair_all_vote(f->owners[0].repair));
    assert_int_equal(f->owners[0].fetched, KEYS + 1);
    assert_in_range(f->owners[0].largest_portion, 2,
                    budget_bytes(&f->owners[1].budget) / RECORD_SIZE);
}

static void test_no_key_is_missing_at_the_moment_when_all_partitions_vote(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i < 2; i++)
        memset(f->owners[i].values, 0, sizeof(f->owners[i].values));
    note(f, 0, REPAIR_LOST_ALL, 0);
    f->votes_need_all_keys = true;
    meet(f, 0, 1);
    meet(f, 0, 2);
    assert_true(repair_all_vote(f->owners[0].repair));
}

static void test_a_recovering_owner_does_not_rely_on_short_digests(void **state)
{
    struct fixture *f = *state;

    set(&f->owners[1], 0, 2);
    note(f, 0, REPAIR_LOST, 0);
    meet(f, 0, 1);
    assert_true(f->owners[0].tree_bytes > sizeof(uint64_t) * MERKLE_FANOUT * MERKLE_FANOUT);
}

static void test_a_record_that_was_not_stored_keeps_only_its_partition_from_voting(void **state)
{
    struct fixture *f = *state;

    f->owners[0].values[0] = 0;
    f->owners[0].full = true;
    note(f, 0, REPAIR_LOST_ALL, 0);
    meet(f, 0, 1);
    meet(f, 0, 2);
    assert_false(repair_votes(f->owners[0].repair, 0));
    assert_int_equal(status_of(f).recovering, 1);
    f->owners[0].full = false;
    run(f, 0, REPAIR_INTERVAL_MS);
    assert_int_equal(status_of(f).recovering, 0);
}

static void test_a_full_owner_does_not_fetch_the_same_again_and_again(void **state)
{
    struct fixture *f = *state;

    memset(f->owners[0].values, 0, sizeof(f->owners[0].values));
    f->owners[0].full = true;
    meet(f, 0, 1);
    note(f, 0, REPAIR_AWAY, 0);
    run(f, 0, 20000);
    assert_int_equal(f->owners[0].fetched, KEYS);
    f->owners[0].full = false;
    note(f, 0, REPAIR_DEMAND, 0);
    run(f, 0, 1000);
    assert_same(f, 0, 1);
}

static void test_an_owner_that_was_away_votes_and_catches_up_before_others_pull(void **state)
{
    struct fixture *f = *state;

    set(&f->owners[1], 9, 2);
    note(f, 0, REPAIR_AWAY, 0);
    assert_true(repair_votes(f->owners[0].repair, 0) && repair_behind(f->owners[0].repair, 0));
    assert_int_equal(status_of(f).behind_since_ms, f->now_ms);
    meet(f, 1, 0);
    assert_int_equal(f->owners[1].fetched, 0);
    meet(f, 0, 1);
    assert_int_equal(status_of(f).behind + status_of(f).behind_since_ms, 0);
    note(f, 0, REPAIR_DOWN, 1); /* its last partner */
    assert_int_equal(status_of(f).behind, PARTITIONS);
}

static void test_a_demand_is_met_when_all_owners_were_compared_since(void **state)
{
    struct fixture *f = *state;

    meet(f, 0, 1);
    meet(f, 0, 2);
    note(f, 0, REPAIR_DOWN, 2);
    note(f, 0, REPAIR_DEMAND, 0);
    run(f, 0, 100);
    assert_int_equal(status_of(f).demanded, PARTITIONS);
    meet(f, 0, 2);
    assert_int_equal(status_of(f).demanded, 0);
}

static void test_an_audit_needs_new_comparisons_with_the_same_owners(void **state)
{
    struct fixture *f = *state;

    meet(f, 0, 1);
    meet(f, 0, 2);
    set(&f->owners[2], KEYS - 1, 2);
    note(f, 0, REPAIR_AUDIT, 0);
    assert_int_equal(repair_audit(f->owners[0].repair), AUDIT_RUNNING);
    run(f, 0, REPAIR_INTERVAL_MS);
    assert_int_equal(repair_audit(f->owners[0].repair), AUDIT_DONE);
    assert_same(f, 0, 2);
    note(f, 0, REPAIR_AUDIT, 0);
    meet(f, 0, 1); /* it may have restarted with an empty store */
    assert_int_equal(repair_audit(f->owners[0].repair), AUDIT_NONE);
}

static void wipe(struct fixture *f)
{
    memset(f->owners[0].values, 0, sizeof(f->owners[0].values));
    note(f, 0, REPAIR_LOST_ALL, 0);
    note(f, 0, REPAIR_UP, 1);
    note(f, 0, REPAIR_UP, 2);
}

static void test_a_busy_owner_fetches_in_small_portions_with_pauses(void **state)
{
    struct fixture *f = *state;

    f->owners[0].budget.share = BUDGET_RECORD_US; /* a thousand records a second */
    wipe(f);
    run(f, 0, 1000);
    assert_in_range(f->owners[0].fetched, 500, 2000);
    assert_int_equal(f->owners[0].largest_portion, budget_records(&f->owners[0].budget));
    assert_true(status_of(f).behind_bytes > 0);
}

/* One at a time, the 512 portions alone would take ten seconds. */
static void test_a_long_round_trip_has_many_portions_under_way(void **state)
{
    struct fixture *f = *state;

    f->owners[0].budget.share = BUDGET_WHOLE;
    f->round_trip_ms = 20;
    wipe(f);
    run(f, 0, 3000);
    assert_true(repair_all_vote(f->owners[0].repair));
    assert_int_equal(f->owners[0].fetched, KEYS);
    assert_in_range(f->owners[0].most_under_way, 16, EXCHANGE_QUESTIONS_MAX);
}

static void test_a_short_round_trip_has_few_portions_under_way(void **state)
{
    struct fixture *f = *state;

    f->owners[0].budget.share = BUDGET_WHOLE;
    wipe(f);
    run(f, 0, 1000);
    assert_in_range(f->owners[0].most_under_way, 2, 5);
}

static void test_no_key_is_missed_when_answers_are_late_or_lost(void **state)
{
    struct fixture *f = *state;
    struct prng prng = {.state = 3};

    f->owners[0].budget.share = BUDGET_WHOLE;
    memset(f->owners[2].values, 0, sizeof(f->owners[2].values)); /* it makes up for nothing */
    f->votes_need_all_keys = true;
    f->disorder = &prng;
    wipe(f);
    run(f, 0, 20000);
    assert_true(repair_all_vote(f->owners[0].repair));
}

static void test_partitions_with_the_fewest_good_copies_go_first(void **state)
{
    enum { LAST_COPY = PARTITIONS - 2, NO_COPY = PARTITIONS - 7, EACH = KEYS / PARTITIONS };
    struct fixture *f = *state;
    struct owner *owner = &f->owners[0];

    memset(owner->good_copies, 2, sizeof(owner->good_copies));
    owner->good_copies[LAST_COPY] = 1;
    owner->good_copies[NO_COPY] = 0;
    owner->budget.share = BUDGET_RECORD_US;
    wipe(f);
    while (!repair_votes(owner->repair, NO_COPY))
        run(f, 0, 10);
    assert_int_equal(sum_of(owner, merkle_partition(f->layout, NO_COPY)).count, EACH);
    assert_false(repair_votes(owner->repair, LAST_COPY));
    while (!repair_votes(owner->repair, LAST_COPY))
        run(f, 0, 10);
    assert_in_range(owner->fetched, 2 * EACH, 3 * EACH);
    assert_int_equal(status_of(f).recovering, PARTITIONS - 2);
    owner->budget.share = 0;
    f->votes_need_all_keys = true;
    run(f, 0, 2000);
    assert_true(repair_all_vote(owner->repair));
    assert_int_equal(owner->fetched, KEYS);
}

static void test_garbled_messages_do_no_lasting_harm(void **state)
{
    struct fixture *f = *state;
    struct prng prng = {.state = 2};

    for (uint32_t key = 0; key < KEYS; key += 700)
        set(&f->owners[1], key, 2);
    f->noise = &prng;
    while (f->owners[0].questions < 2000)
        meet(f, 0, 1);
    f->noise = NULL;
    meet(f, 0, 1);
    assert_same(f, 0, 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_item_hashes_of_all_sizes_are_those_of_earlier_releases),
        TEST(test_every_bit_of_an_item_changes_about_half_of_its_hash),
        TEST(test_equal_owners_exchange_one_small_message_an_interval),
        TEST(test_one_difference_costs_one_record_and_a_kilobyte),
        TEST(test_differences_of_any_density_are_found_in_both_directions),
        TEST(test_a_wiped_owner_votes_after_it_compared_with_all_and_fetches_once),
        TEST(test_no_key_is_missing_at_the_moment_when_all_partitions_vote),
        TEST(test_a_recovering_owner_does_not_rely_on_short_digests),
        TEST(test_a_record_that_was_not_stored_keeps_only_its_partition_from_voting),
        TEST(test_a_full_owner_does_not_fetch_the_same_again_and_again),
        TEST(test_an_owner_that_was_away_votes_and_catches_up_before_others_pull),
        TEST(test_a_demand_is_met_when_all_owners_were_compared_since),
        TEST(test_an_audit_needs_new_comparisons_with_the_same_owners),
        TEST(test_a_busy_owner_fetches_in_small_portions_with_pauses),
        TEST(test_a_long_round_trip_has_many_portions_under_way),
        TEST(test_a_short_round_trip_has_few_portions_under_way),
        TEST(test_no_key_is_missed_when_answers_are_late_or_lost),
        TEST(test_partitions_with_the_fewest_good_copies_go_first),
        TEST(test_garbled_messages_do_no_lasting_harm),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
