/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists of dead ids with traces among them: replicas that exchange them must become equal. */
#include "proto/base/prng.h"
#include "tests/unit/proto/object_steps.h"

struct list {
    unsigned count, capacity;
    struct request_id *at, room[3 * REQUEST_IDS_MAX];
};

static struct id_set set_of(struct list *list)
{
    list->at = list->room;
    list->capacity = ARRAY_SIZE(list->room);
    return (struct id_set){&list->at, &list->count, &list->capacity};
}

static struct list joined(struct list a, const struct list *b)
{
    id_set_join(set_of(&a), (struct ids){b->room, b->count});
    id_set_cut(set_of(&a), REQUEST_TRACES_MAX);
    return a;
}

/* As an older node may hold it: with any number of traces. */
static struct list draw(struct prng *prng)
{
    struct list list = {0};

    for (uint64_t left = prng_below(prng, 20); left > 0; left--) {
        struct request_id trace = request_id_trace(&(struct request_id){{0}}, prng_below(prng, 12));

        id_set_add(set_of(&list), &trace);
    }
    for (uint64_t i = prng_below(prng, 2) ? 245 + prng_below(prng, 15) : prng_below(prng, 3); i > 0;
         i--) {
        struct request_id id = id_of(i == 1 ? 1 : 1000 + (unsigned)i); /* one below the traces */

        id_set_add(set_of(&list), &id);
    }
    id_set_cut(set_of(&list), REQUEST_IDS_MAX);
    return list;
}

static bool equal(const struct list *a, const struct list *b)
{
    return a->count == b->count && memcmp(a->room, b->room, a->count * sizeof(*a->room)) == 0;
}

static void test_the_order_of_joins_does_not_matter_and_cover_predicts_them(void **)
{
    struct prng prng = {.state = 1};
    unsigned covered = 0;

    for (unsigned round = 0; round < 500; round++) {
        struct list a = draw(&prng), b = draw(&prng), c = draw(&prng);
        struct list ab = joined(a, &b), abc = joined(ab, &c), cba = joined(joined(c, &b), &a);

        assert_true(equal(&abc, &cba));
        assert_int_equal(ids_cover((struct ids){a.room, a.count}, (struct ids){b.room, b.count}),
                         equal(&a, &ab));
        assert_true(ids_cover((struct ids){abc.room, abc.count}, (struct ids){a.room, a.count}));
        covered += equal(&a, &ab);
    }
    assert_in_range(covered, 20, 480);
}

static void test_a_key_keeps_its_newest_traces_and_a_context_has_one(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(context_fini) struct context context = {0};
    struct request_id ids[40];

    for (unsigned i = 0; i < ARRAY_SIZE(ids); i++) {
        const struct request_id given = id_of(5000 - i); /* their times run backwards */

        ids[i] = request_id_derive(&given, (uint8_t[HASH_KEY_SIZE]){1}, 0);
        put_version(&object, &context, actor_a,
                    (struct version){.request_id = ids[i], .flags = VERSION_NAMED});
        context_of(&context, &object);
    }
    assert_int_equal(context.marked_count, 1);
    for (unsigned i = 0; i < ARRAY_SIZE(ids); i++)
        assert_int_equal(object_attempts(&object, &ids[i]),
                         i + 1 + REQUEST_TRACES_MAX >= ARRAY_SIZE(ids) ? ATTEMPT_FIRST : 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_order_of_joins_does_not_matter_and_cover_predicts_them),
        cmocka_unit_test(test_a_key_keeps_its_newest_traces_and_a_context_has_one),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
