/* SPDX-License-Identifier: Apache-2.0
 *
 * A follower of registers in the races of registers.c. It follows two registers, and A, B and C own
 * the first. tests/sim/following/registers.c judges its entries and its copy. */
#include "tests/sim/scenarios/scenario.h"

enum { CATCH_UP_US = 20 * SECOND_US, PAGES_MAX = 4 };

static const struct sim_follower *follower_of(const struct step *step)
{
    return &step->cluster->followers.at[0];
}

static bool has_caught_up(const struct step *step)
{
    return follower_of(step)->compared_us == follower_of(step)->sent_us;
}

static bool ask_page(const struct step *step)
{
    return rest(step->cluster, 1000) && followers_ask(step->cluster, step->node);
}

static bool catch_up(const struct step *step)
{
    const uint64_t until_us = step->cluster->heap.now_us + CATCH_UP_US;

    while (ask_page(step) && step->cluster->heap.now_us < until_us) {
        if (has_caught_up(step))
            return true;
        if (follower_of(step)->waits && !rest(step->cluster, SECOND_US / 5))
            break;
    }
    return false;
}

static bool stay_behind(const struct step *step)
{
    for (unsigned i = 0; i < PAGES_MAX; i++)
        if (!ask_page(step) || has_caught_up(step))
            return false;
    return true;
}

static bool has_values(const struct step *step)
{
    const struct sim_follower *follower = follower_of(step);
    unsigned values = 0;

    for (unsigned i = 0; i < follower->register_count; i++)
        values += follower->registers[i].state.version > 0;
    return values == step->command.number;
}

static bool had_no_reset(const struct step *step)
{
    return step->cluster->followers.resets == 0;
}

static bool write_second(const struct step *step)
{
    struct register_order order =
        registers_order(step->cluster, REGISTER_CLIENTS - 1, 1, RPC_REGISTER_PUT);
    const struct history_op *op;

    order.node = step->node;
    registers_issue(step->cluster, &order);
    op = registers_await(step->cluster, order.client);
    return op && op->outcome == HISTORY_DONE;
}

const struct verb register_follower_verbs[REGISTER_FOLLOWER_VERBS] = {
    {"follow", catch_up, 0},
    {"follow_once", ask_page, 0},
    {"cannot_follow", stay_behind, 0},
    {"copy_has", has_values, 0}, /* so many registers with a value */
    {"no_reset", had_no_reset, 0},
    {"write_second", write_second, 0},
};

/* Only C has its latest proposal, and anti-entropy does not spread it. */
#define C_PROPOSES                                                                                 \
    "C write; wait 30; A B C hold_repair A B C; C hold_accepts A B; C begin_write; wait 30;"
/* B accepts the proposal, and goes away. So no owner that the follower reaches has news of it. */
#define B_ACCEPTS_UNSEEN "C let_go B; wait 100; B kill; A follow; let_go; B start; wait 3000;"
/* The value expires while its renewal is on the way from A, which is too slow to be asked. */
#define A_RENEWS_LATE(until)                                                                       \
    "B follow; A write 300; wait 30; A hold_accepts B C; A hold_repair B C; A begin_touch;" until  \
    "A freeze_ms 300; B follow_once; let_go; wait 5000; B read; B follow;"

const struct scenario scenarios_register_followers[] = {
    {"registers_followed_beside_failed_write",
     .script = "A write; wait 30; A follow; A hold_accepts B C; A hold_repair B C; A try_write;"
               "B follow; A kill; wait 2000; B read; A start; let_go; B follow; copy_has 1;"},
    {"registers_followed_beside_dissenting_owner", .nodes = 3,
     .script = "wait 1000; A follow;" C_PROPOSES "A follow;" B_ACCEPTS_UNSEEN},
    /* The second register fills the page, so the follower gets a new cursor. */
    {"registers_followed_past_failed_get", .nodes = 3,
     .script = "A follow; A write_second;" C_PROPOSES
               "A hold_joins B C; A follow_once; copy_has 1; A let_go C;" B_ACCEPTS_UNSEEN},
    {"registers_followed_before_the_sync",
     .script = "A write; B follow; A B C sync_ms 1000; A begin_write; wait 15; B follow_once;"
               "A B C sync_ms 2; wait 1000; B follow;"},
    {"registers_followed_until_expiry",
     .script = "A follow; A write 500; A follow; copy_has 1; wait 3000; A follow; copy_has 0;"
               "no_reset;"},
    {"registers_followed_beside_renewal", .script = A_RENEWS_LATE("wait 300;")},
    {"registers_followed_beside_emptied_copies", .script = A_RENEWS_LATE("B C emptied; wait 100;")},
    /* B has forgotten the write, and agrees with C, which has missed it. */
    {"registers_followed_at_restored_owner",
     .script = "B follow; B back_up; A hold_joins C; A B hold_repair C; A write; A kill;"
               "B restore; wait 3000; B cannot_follow; A start; let_go; wait 3000; B follow;"},
    {"registers_followed_across_a_purge",
     .script = "A follow; A write 500; A follow; A B C gone; A follow; copy_has 0;"},
    {"regions_registers_followed_beside_failed_write", .regions = 3, .nodes = 3, .copies = 1,
     .script = "A write; A follow; A hold_accepts B C; A hold_repair B C; A try_write;"
               "A follow_once; let_go; A follow;"},
    {"regions_registers_followed_in_cut_off_region", .regions = 3, .nodes = 3, .copies = 1,
     .script = "A write; wait 1000; C follow; C split AB; wait 3000; A erase; C cannot_follow;"
               "heal; wait 5000; C follow; copy_has 0;"},
    {"regions_registers_followed_beside_cut_off_region", .regions = 3, .nodes = 3, .copies = 1,
     .script = "A follow; C split AB; wait 3000; B write; A follow; copy_has 1; heal;"},
    {0},
};
