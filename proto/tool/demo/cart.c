/* SPDX-License-Identifier: Apache-2.0
 *
 * The demo's cart: each zone changes a set and a counter while it cannot reach the other zones. */
#include "proto/tool/demo/demo.h"

#include <inttypes.h>
#include <stdio.h>

#define CART_MERGED "bread, eggs, tea"

enum { VISITS_MERGED = 1 + 2 + 3 };

/* The second zone removes the tea, without having seen that the first zone has added it again. */
static const struct {
    const char *add[2], *remove[2], *text;
} changes[DEMO_ZONES] = {
    {{"bread", "tea"}, {NULL}, "adds bread, and tea once more"},
    {{NULL}, {"milk", "tea"}, "removes milk and tea"},
    {{"eggs"}, {NULL}, "adds eggs"},
};

static const struct shoal_options alone = {.set = SHOAL_OPTION_R | SHOAL_OPTION_W, .r = 1, .w = 1};
static const struct shoal_options everywhere = {
    .set = SHOAL_OPTION_W | SHOAL_OPTION_PW, .w = SHOAL_ALL, .pw = SHOAL_ALL};

static bool succeeded(struct demo *demo, int outcome, const struct shoal_reply *reply)
{
    if (outcome || reply->failed)
        demo_broken(demo, DEMO_CART, "the cart: %s",
                    outcome ? shoal_outcome_text(outcome) : reply->message);
    return outcome == 0 && !reply->failed;
}

static bool change(struct demo *demo, struct shoal *shoal, const char *const add[2],
                   const char *const removed[2], const struct shoal_options *options)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    struct shoal_edit edits[4];
    size_t count = 0;

    for (unsigned i = 0; i < 2; i++) {
        if (add[i])
            edits[count++] =
                (struct shoal_edit){.action = SHOAL_EDIT_ADD, .name = shoal_text(add[i])};
        if (removed[i])
            edits[count++] =
                (struct shoal_edit){.action = SHOAL_EDIT_REMOVE, .name = shoal_text(removed[i])};
    }
    return succeeded(demo,
                     shoal_change_set(shoal, shoal_text("carts"), shoal_text("ann"),
                                      (struct shoal_edits){edits, count}, options, &reply),
                     &reply);
}

/* Writes the elements into `text`, with commas between them. */
static bool read_cart(struct demo *demo, struct shoal *shoal, const struct shoal_options *options,
                      struct buffer *text, int64_t *ret_visits)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply cart = {0};
    CLEANUP(shoal_reply_fini) struct shoal_reply visits = {0};
    const struct shoal_bytes ann = shoal_text("ann");
    struct shoal_typed set, counter;

    if (!succeeded(demo, shoal_read(shoal, shoal_text("carts"), ann, options, &cart), &cart) ||
        !succeeded(demo, shoal_read(shoal, shoal_text("visits"), ann, options, &visits), &visits) ||
        !shoal_typed_open(&cart, &set) || !shoal_typed_open(&visits, &counter))
        return false;
    for (struct shoal_item item; shoal_typed_next(&set, &item);) {
        buffer_append(text, ", ", text->size > 0 ? 2 : 0);
        buffer_append(text, item.name.data, item.name.size);
    }
    buffer_append_u8(text, 0);
    *ret_visits = counter.value;
    return true;
}

bool demo_fill_cart(struct demo *demo)
{
    puts("  Ann's cart is a set of milk and tea; a counter has her visits");
    return change(demo, demo->routed, (const char *[]){"milk", "tea"}, (const char *[2]){NULL},
                  &everywhere);
}

bool demo_change_cart(struct demo *demo, unsigned zone)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    CLEANUP(buffer_fini) struct buffer cart = {0};
    struct shoal *shoal = demo->one[zone];
    int64_t visits;

    if (!change(demo, shoal, changes[zone].add, changes[zone].remove, &alone) ||
        !succeeded(
            demo,
            shoal_add(shoal, shoal_text("visits"), shoal_text("ann"), zone + 1, &alone, &reply),
            &reply) ||
        !read_cart(demo, shoal, &(struct shoal_options){.set = SHOAL_OPTION_R, .r = 1}, &cart,
                   &visits))
        return false;
    printf("  Ann %s. This zone has the cart {%s}; visits: %" PRId64 "\n", changes[zone].text,
           (const char *)cart.data, visits);
    return true;
}

bool demo_verify_cart(struct demo *demo)
{
    const struct shoal_options all = {
        .set = SHOAL_OPTION_R | SHOAL_OPTION_PR, .r = SHOAL_ALL, .pr = SHOAL_ALL};
    CLEANUP(buffer_fini) struct buffer cart = {0};
    int64_t visits;

    if (!read_cart(demo, demo->one[0], &all, &cart, &visits))
        return false;
    printf("  the nodes have merged the cart into {%s}; visits: %" PRId64 "\n"
           "  the tea stays, because the zone that removed it had not seen it added again\n",
           (const char *)cart.data, visits);
    if (strcmp((const char *)cart.data, CART_MERGED) != 0 || visits != VISITS_MERGED)
        demo_broken(demo, DEMO_CART, "expected {" CART_MERGED "} and %d visits", VISITS_MERGED);
    return true;
}
