/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of regions, in the language of scenarios/script.c and verbs.c. The first letters are
 * the owners of KEY, region after region: with two regions of two copies, A and B are in one, and C
 * and D in the other. A round trip between regions takes 100 ms. */
#include "tests/sim/scenarios/scenario.h"

const struct scenario scenarios_regions[] = {
    /* --- requests --- */

    {"regions_calm", .regions = 2, .nodes = 4, .copies = 2,
     .script = "watch_calm 30; load 40; wait 2000; end_load; wait 1000; end_watch; ABCD no_lag;"},
    {"regions_local_during_cut", .regions = 2, .nodes = 4, .copies = 2, .loops = 1,
     .script = "watch_cuts 30; load 100; wait 500; AB split CD; wait 4000; heal; wait 500; "
               "end_load; end_watch; ABCD no_lag;"},
    /* The second delete finds its record written and still in memory, so no disk event follows. */
    {"regions_write_that_changes_nothing", .regions = 2, .nodes = 2, .copies = 1,
     .script = "watch_cuts 30; A put; A delete; A delete;"},
    {"regions_unawaited_relay", .regions = 2, .nodes = 2, .copies = 1,
     .script = "A put; wait 20; A no_requests;"},
    {"regions_slow_relay", .regions = 2, .nodes = 6, .copies = 3, .loops = 1,
     .script = "each; A put; D freeze_ms 3000; A put_within_ms 600;"},
    {"regions_words", .regions = 3, .nodes = 3, .copies = 1,
     .script = "C split AB; wait 3000; global; A put; C cannot_put; C cannot_get; each; "
               "A cannot_put; A cannot_get; local; C put; A split B; B heal C; global; "
               "C try_get; heal; wait 3000; local; A put; each; C get; A put; local; C get;"},
    /* Only A has synced the write when the get begins. After the power loss, it stays away. */
    {"regions_unsynced_get", .regions = 3, .nodes = 3, .copies = 1,
     .script = "BC hang_syncs_ms 1000; each; A unsynced_put; A quorum_get; ABC black_out; "
               "BC start; wait 5000; B quorum_get; A start;"},
    {"regions_context_from_elsewhere", .regions = 2, .nodes = 2, .copies = 1,
     .script = "A put; B get_with_context; A split B; A put; B try_get_with_context; wait 3000; "
               "B try_get_with_context; heal;"},
    {"regions_dropped_write", .regions = 2, .nodes = 2, .copies = 1,
     .script = "A no_lag; A split B; wait 6000; A put; wait 1000; heal; A no_lag; B get;"},
    /* No link changes here, so only the sender can tell that a comparison is needed. */
    {"regions_refused_write", .regions = 2, .nodes = 2, .copies = 1, .loops = 1,
     .script = "A no_lag; B free_kib 0; A put; wait 1000; B free_kib 1000000; A no_lag;"},
    {"regions_long_cut", .regions = 2, .nodes = 2, .copies = 1, .loops = 1,
     .script = "each; A put; local; A split B; A delete; wait 900000; B get; B put; heal; "
               "AB no_lag;"},

    /* --- repair --- */

    {"regions_new_disk_during_cut", .regions = 2, .nodes = 4, .copies = 2, .loops = 1,
     .script = "A put; AB split CD; A wipe; A votes; A get; heal;"},
    /* B has lost the only copy of its region, and C never had the write. */
    {"regions_only_copy", .regions = 3, .nodes = 3, .copies = 1,
     .script = "C split AB; wait 3000; global; A put; A split B; B wipe; B heal C; wait 6000; "
               "C try_get; heal;"},
    /* B has a record again, but not the write that it has lost. */
    {"regions_only_copy_with_news", .regions = 2, .nodes = 2, .copies = 1, .loops = 1,
     .script = "each; A put; A split B; B wipe; wait 3000; local; B put_within_ms 100; "
               "B cannot_get; heal;"},
    /* A has only a damaged copy, and answers with B's. */
    {"regions_copy_from_elsewhere", .regions = 2, .nodes = 2, .copies = 1, .loops = 1,
     .script = "each; A put; wait 500; A damage_key; local; wait 500; A get;"},
    /* All members answer A, but no comparison with B ends. A question without an answer holds its
     * epoch, so the epochs pass during the cut. */
    {"regions_registers_held_audit", .regions = 2, .nodes = 2, .copies = 1, .loops = 1,
     .script = "each; A put; local; B hold_repair A; A cut B; wait 6000; B put; B get; "
               "A try_horizon; heal; wait 5000; A cut B; A try_get_with_context; let_go; heal;"},
    /* A gets its horizon while B lacks the last write, and then takes B's record. A passes on
     * what it fetches, so B has no room at that time. B then gets only a little room. If it were
     * fit again, it would ask A for a comparison, and the held answer would hold up the epochs. */
    {"regions_registers_held_horizon", .regions = 2, .nodes = 4, .copies = 2, .loops = 1,
     .script = "each; A put; local; AB cut CD; wait 3000; C put; C get; A hold_repair B; "
               "B free_kib 0; A heal CD; wait 5000; B free_kib 80000; "
               "A horizon; A cut CD; wait 3000; A damage_key; wait 5000; "
               "A try_get_with_context; let_go; heal; B free_kib 1000000;"},
    {"regions_wan_rate", .regions = 2, .nodes = 2, .copies = 1, .loops = 1,
     .script = "wan_rate 20000; B kill; B start; A no_lag; B free_kib 0; A fill; wait 300; "
               "B free_kib 1000000; A no_lag; B free_kib 0; A fill; A fill; wait 300; "
               "B free_kib 1000000; A no_lag;"},
    {"regions_purge_waits", .regions = 2, .nodes = 2, .copies = 1,
     .script = "each; A put; local; A cut B; wait 3000; A delete; wait 12000; heal; purged;"},
    /* One of the two leads the purge, and has no room to fetch the tombstone. */
    {"regions_purge_beside_full_disk", .regions = 2, .nodes = 2, .copies = 1, .loops = 1,
     .script = "A split B; wait 6000; A put; A delete; B free_kib 64; heal; purged; "
               "B free_kib 1000000; AB no_lag; A split B; wait 6000; B put; B delete; "
               "A free_kib 64; heal; purged; A free_kib 1000000;"},

    /* --- commands --- */

    {"regions_add", .regions = 1, .nodes = 2, .copies = 2, .loops = 1,
     .script = "A put; CD start_at 1; wait 1000; AB cut CD; A add_region CD 2; CD copying; "
               "A cannot_weight CD 0; wait 500; C cannot_put; C cannot_get; heal; members ABCD; "
               "C get;"},
    /* Only B has the last write when the new region copies from A. */
    {"regions_add_beside_cut", .regions = 2, .nodes = 2, .copies = 1,
     .script = "C start_at 2; wait 1000; B cut AC; wait 3000; B put; A add_region C 1; "
               "wait 9000; heal; members ABC; each; C get;"},
    {"regions_remove", .regions = 2, .nodes = 3, .copies = 1,
     .script = "B cut AC; wait 3000; B put; A remove_region B; B copying; wait 100; "
               "B cannot_put; wait 6000; heal; members AC; A get;"},
    /* B owns nothing in its epoch, but A still needs it for a global quorum. */
    {"regions_remove_with_late_relay", .regions = 2, .nodes = 2, .copies = 1, .loops = 1,
     .script = "B remove_region B; A switching; wait 20; A lag; B stable; wait 10; global; "
               "A put; A resume; members A;"},
    {"regions_copies", .regions = 2, .nodes = 4, .copies = 2, .loops = 1,
     .script = "A cut BCD; B cut CD; wait 3000; local_one; A put; B put; A copies A 1; "
               "A copying; wait 3000; heal; members ABCD; B get; local; A copies A 2; "
               "A copying; members ABCD; B get;"},
    {"regions_lost", .regions = 2, .nodes = 4, .copies = 2, .loops = 1,
     .script = "each; A put; local; AB split CD; C put; wait 15000; A cannot_lose_region C; "
               "A lose_region C; A stable; A get; heal; members AB;"},

    /* --- registers --- */

    {"regions_registers", .regions = 3, .nodes = 3, .copies = 1,
     .script = "A write; C split AB; wait 3000; A write; C cannot_read; C try_write; B read; "
               "heal; wait 3000; C read;"},
    {"regions_registers_scan_sees_other_regions", .regions = 3, .nodes = 3, .copies = 1,
     .script = "A write; wait 300; A hold_joins C; A B hold_repair C; A write; C scan_registers;"
               "C list_registers; C export_registers; let_go; C read;"},
    {"regions_registers_cancel", .regions = 3, .nodes = 3, .copies = 1, .loops = 1,
     .script = "A write; wait 1000; C cut AB; A remove_region C; AB copying; A cancel; "
               "AB stable; wait 500; A write; heal;"},
    /* B's get finds A's promise, and must not outbid it. */
    {"regions_registers_get_yields", .regions = 2, .nodes = 2, .copies = 1, .loops = 1,
     .script = "B read; wait 1000; A begin_write; wait 60; B begin_read; wait 400; A no_retries;"},
    /* B lies between the others, and so would win most races. */
    {"regions_registers_take_turns", .regions = 3, .nodes = 3, .copies = 1, .loops = 1,
     .script = "A round_trip_ms B 80; B round_trip_ms C 150; A round_trip_ms C 240; wait 5000;"
               "contend A B C 1500;"},
    /* A and B take many turns while one message of C travels. */
    {"regions_registers_take_turns_far", .regions = 3, .nodes = 3, .copies = 1, .loops = 1,
     .script = "A round_trip_ms B 10; B round_trip_ms C 250; A round_trip_ms C 250; wait 5000;"
               "contend A B C 1500;"},
    {"regions_registers_take_turns_evenly", .regions = 3, .nodes = 3, .copies = 1, .loops = 1,
     .script = "wait 2000; contend A B C 1200;"},
    {"regions_registers_take_turns_five", .regions = 5, .nodes = 5, .copies = 1, .loops = 1,
     .script = "A round_trip_ms B 20; A round_trip_ms C 20; A B C round_trip_ms D 200; wait 5000;"
               "contend A B C D 1500;"},
    {"regions_registers_take_turns_across_a_cut", .regions = 3, .nodes = 3, .copies = 1, .loops = 1,
     .script = "A split C; wait 5000; contend A B C 1500; heal;"},
    /* The first region has most of the owners, but is only one of two regions. */
    {"regions_registers_large_region", .regions = 2, .nodes = 4, .copies = 2, .loops = 1,
     .script = "A copies C 1; A copying; members ABCD; A write; AB split CD; wait 3000; "
               "A try_write; A cannot_read; heal;"},
    {0},
};
