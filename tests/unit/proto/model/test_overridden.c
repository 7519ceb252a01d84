/* SPDX-License-Identifier: Apache-2.0
 *
 * Which values object_drop_overridden takes, which it leaves, and that no join undoes it. */
#include "proto/model/overridden.h"
#include "proto/model/typed.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { WRITES_MAX = 3, CUT = 50, NOW = 70, WALL_MS = 1000, LWW = VERSION_LWW };

struct write {
    uint64_t stamp;
    uint8_t flags;
    uint64_t expires_ms;
    uint8_t name; /* of its request; 0: one of its own */
};

struct example {
    const char *what;
    unsigned count;
    struct write writes[WRITES_MAX]; /* concurrent ones */
    unsigned stay;                   /* by bit */
    bool hides;
};

static struct dot dot_of(unsigned index, bool is_field)
{
    const struct actor actor = {.run = (index + UINT64_C(1)) << 32, .e = 1};

    return (struct dot){.actor = is_field ? twin_of(actor, TWIN_ITEMS) : actor, .counter = 1};
}

static void add_write(struct object *object, const struct example *example, unsigned index,
                      bool is_field)
{
    static const char *const values[] = {"\1\0f0", "\1\0f1", "\1\0f2"};
    const struct write *write = &example->writes[index];
    CLEANUP(object_fini) struct object own = {.typed = is_field};
    struct version version = {.dot = dot_of(index, is_field),
                              .stamp = write->stamp,
                              .expires_ms = write->expires_ms,
                              .flags = write->flags,
                              .type = is_field ? ITEM_VALUE : 0};

    version.request_id.bytes[0] = 1;
    version.request_id.bytes[7] = write->name ? write->name : (uint8_t)(100 + index);
    if (!(write->flags & VERSION_DELETED))
        version.value = bytes_of(values[write->name ? 0 : index], 4);
    assert_true(object_put(&own, NULL, &version));
    object_join(object, &own);
}

static void check(const struct example *example, bool is_field)
{
    CLEANUP(object_fini) struct object whole = {0}, dropped = {0};
    unsigned stay = 0;

    for (unsigned i = 0; i < example->count; i++)
        add_write(&whole, example, i, is_field);
    object_join(&dropped, &whole);
    assert_int_equal(object_drop_overridden(&dropped, CUT),
                     example->stay + 1 != 1U << example->count);
    assert_false(object_drop_overridden(&dropped, CUT));
    for (unsigned i = 0; i < example->count; i++) {
        add_write(&dropped, example, i, is_field); /* as a late copy would */
        stay |= (unsigned)object_has_dot(&dropped, dot_of(i, is_field)) << i;
    }
    if (stay != example->stay || object_hides_values(&dropped, WALL_MS, CUT, NOW) != example->hides)
        fail_msg("%s: %x stay", example->what, stay);
    object_join(&whole, &dropped);
    assert_int_equal(object_compare(&whole, &dropped), OBJECT_EQUAL);
}

static void test_plain_values(void **)
{
    static const struct example examples[] = {
        {"the latest wins", 3, {{10, LWW, 0, 0}, {30, LWW, 0, 0}, {20, LWW, 0, 0}}, 2, false},
        {"a delete wins", 2, {{10, LWW, 0, 0}, {20, LWW | VERSION_DELETED, 0, 0}}, 2, false},
        {"an expired winner still hides", 2, {{10, LWW, 0, 0}, {20, LWW, 5, 0}}, 2, false},
        {"siblings", 2, {{0, 0, 0, 0}, {0, 0, 0, 0}}, 3, false},
        {"a value without lww", 3, {{0, 0, 0, 0}, {10, LWW, 0, 0}, {20, LWW, 0, 0}}, 5, true},
        {"a recent winner", 3, {{10, LWW, 0, 0}, {20, LWW, 0, 0}, {60, LWW, 0, 0}}, 6, false},
        {"a winner in the future", 2, {{10, LWW, 0, 0}, {90, LWW, 0, 0}}, 3, true},
        {"two attempts", 2, {{10, LWW | VERSION_RETRY, 0, 1}, {20, LWW, 0, 1}}, 3, false},
        {"a retry loses, and its first attempt is recent",
         3,
         {{10, LWW | VERSION_RETRY, 0, 1}, {20, LWW, 0, 0}, {60, LWW, 0, 1}},
         6,
         false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(examples); i++)
        check(&examples[i], false);
}

static void test_fields(void **)
{
    static const struct example examples[] = {
        {"the latest wins", 3, {{10, 0, 0, 0}, {30, 0, 0, 0}, {20, 0, 2000, 0}}, 2, false},
        {"one never expires", 2, {{10, 0, 0, 0}, {20, 0, 2000, 0}}, 1, false},
        {"the last to expire", 3, {{10, 0, 2500, 0}, {20, 0, 3000, 0}, {30, 0, 2000, 0}}, 2, false},
        {"a recent loser", 2, {{10, 0, 0, 0}, {60, 0, 2000, 0}}, 3, false},
        {"a loser from the future", 2, {{10, 0, 0, 0}, {80, 0, 2000, 0}}, 3, true},
        {"a recent winner", 2, {{10, 0, 0, 0}, {60, 0, 0, 0}}, 3, false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(examples); i++)
        check(&examples[i], true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_plain_values),
        cmocka_unit_test(test_fields),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
