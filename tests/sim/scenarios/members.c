/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes of members, in the language of script.c. With four nodes, draining C moves KEY from ABC
 * to ABD. A step that begins with "try" may fail; if it succeeds, the checker holds it to its word.
 */
#include "tests/sim/scenarios/scenario.h"

/* Scripts with `lag` use one loop, because a lagging loop would hold up the other local loops. */
const struct scenario scenarios_members[] = {
    /* --- faults of other stores --- */

    /* riak_kv 1754: writes were lost, or done twice, while nodes joined and left. */
    {"members_under_load", .nodes = 3,
     .script = "DEF start; wait 1000; load 4; A add DEF; members ABCDEF; D drain AE; members BCDF; "
               "end_load;"},
    /* riak_core 97: a leaving node stopped before all knew of it, and reads said "not found". */
    {"members_early_exit", .nodes = 4,
     .script = "A put; A drain C; C switching; C kill; ABD get; wait 2000; ABD get; C start; "
               "members ABD;"},
    /* scylladb 6088: after a restart of all, a new node overlooked a member that was down. */
    {"members_unseen_member", .nodes = 3,
     .script =
         "B kill; A put; wait 200; AC kill; BD start; B add D; wait 3000; BD try_get; AC start;"
         "members ABCD; D get;"},
    /* scylladb 15586: a former owner kept its copy, and owned the key again after the purge. */
    {"members_forgotten_cleanup", .nodes = 4,
     .script = "A put 3; A weight C 0; C switching; C cut ABD; A stable; A delete 3; wait 9000; "
               "heal; purged;"
               "A weight C 1; A drain D; members ABC; C get;"},
    /* scylladb 21718: a failed replacement left a wrong identity at the address. */
    {"members_failed_replacement", .nodes = 3,
     .script =
         "A put; D cut AB; D start C; A replace CD; D stable; E start D; B replace DE; members ABE;"
         "wait 3000; E get 3;"},
    /* scylladb 20082: gossip showed a node that had never become a member. */
    {"members_ghost", .nodes = 4,
     .script = "A put; E start; wait 1000; E burn; A add E; A copying; A put; wait 8000; A cancel;"
               "members ABCD; A drain C; members ABD;"},
    /* The second attempt must not rely on what the first one has copied. */
    {"members_repeated_removal", .nodes = 5,
     .script = "A put; E cut B; A drain BC; wait 1500; A cancel; ABCDE stable; heal; DE cut ABC; A "
               "cut BC;"
               "B put; A drain BC; wait 1500; AD try_get; heal; members ADE; D get;"},

    /* --- operators and crashes --- */

    {"members_from_one", .nodes = 1,
     .script = "A put 1; load 20; BC join; members ABC; end_load; C get 3;"},
    {"members_slow_loop", .nodes = 4, .loops = 1,
     .script = "load 2; A weight C 0; B copying; B lag; wait 80; B resume; end_load;"},
    {"members_one_away", .nodes = 5,
     .script = "E kill; A weight B 2; wait 200; A weight B 3; wait 200; A put; E start;"},
    {"members_two_at_once", .nodes = 5,
     .script = "A put; F start; wait 1000; AB split CDE; A add F; C drain D; wait 1000; heal; "
               "members ABCEF;"},
    /* Each command alone leaves three owners. */
    {"members_cancel_and_drain", .nodes = 3,
     .script =
         "D start; wait 500; D cut A; A add D; ABCD copying; AB split CD; A cancel; C drain B;"
         "heal; wait 8000; A put 3;"},
    /* Gossip still shows the new node as alive. */
    {"members_cancel_just_after_death", .nodes = 3,
     .script = "A put; D start; wait 500; D cut A; A add D; ABCD copying; D burn; A cancel;"
               "members ABC; E start; wait 1000; E burn; A add E; A cancel; members ABC; A get 3;"},
    {"members_lost_while_leaving", .nodes = 4,
     .script = "A drain C; C switching; C wants; D kill; A wants; C burn; D start; A lose C;"
               "members ABD;"},
    {"members_last_old_member_leaves", .nodes = 2, .copies = 1,
     .script =
         "C start; wait 500; A drain B; B switching; B wants; A burn; B replace AC; members C;"},
    {"members_queued", .nodes = 5, .loops = 1,
     .script =
         "A put; A drain C; E switching; E lag; A switching; A cannot_cancel; A drain B; A put;"
         "E resume; members ADE;"},
    {"members_crashes_add", .nodes = 3,
     .script = "A put; D start; wait 200; A add D; crash_until_members ABCD;"},
    {"members_crashes_drain", .nodes = 4,
     .script = "A put; wait 200; A drain C; crash_until_members ABD;"},
    {"members_crashes_replace", .nodes = 3,
     .script = "A put; D start C; wait 200; A replace CD; crash_until_members ABD;"},
    {"members_crashes_lose", .nodes = 4,
     .script = "A put; C burn; wait 200; A lose C; crash_until_members ABD;"},
    {"members_full_restart", .nodes = 4,
     .script = "try_load 100; wait 500; A split BCD; A drain C; ABCD crash; heal; ABCD start; B "
               "copying; ABCD crash; ABCD start;"
               "D switching; ABCD crash; ABCD start; A stable; ABCD crash; ABCD start; members "
               "ABD; end_load;"},
    {"members_old_directory", .nodes = 4,
     .script =
         "A put 3; wait 200; C back_up; A weight C 0; members ABCD; A delete; purged; C restore;"
         "members ABCD;"},

    /* --- the rules for moving: each script ends with the worst read --- */

    {"members_write_to_both", .nodes = 4, .loops = 1,
     .script =
         "A drain C; B switching; B lag; wait 100; BC cut AD; B try_put; A get; B resume; heal;"},
    /* The new owner is D or E, and the other one stands in for it. */
    {"members_weaker_set", .nodes = 5, .loops = 1,
     .script = "A drain C; B switching; B lag; wait 100; BCE cut AD; B try_sloppy_put; A try_get;"
               "heal; wait 5000; BCD cut AE; B try_sloppy_put; A try_get; B resume; heal;"},
    {"members_reader_lags", .nodes = 4, .loops = 1,
     .script = "A put; A drain C; B switching; B lag; wait 100; AD cut BC; A try_put; B get; B "
               "resume; heal;"},
    /* The put reaches a majority of the old owners, and only one of the new. */
    {"members_monotonic_reads", .nodes = 4, .loops = 1,
     .script = "A put 3; A drain C; C switching; C lag; wait 100; AC cut BD; C try_put; "
               "C try_quorum_get; B try_quorum_get; C resume; heal; members ABD; B quorum_get;"},
    {"members_writer_lags", .nodes = 4, .loops = 1,
     .script = "A drain C; C copying; C lag; wait 1500; AC cut BD; C put; C resume; wait 1500;"
               "BD try_get; heal;"},
    /* D has compared with all owners, but E may still have requests of the old epoch. */
    {"members_copy_too_early", .nodes = 5, .loops = 1,
     .script = "A weight E 0; members ABCDE; A put; E lag; A drain C; D copying; wait 5000;"
               "D not_ready; E resume; members ABDE;"},
    /* The new owner may coordinate a write that A has acknowledged and lost. */
    {"members_wiped_needs_new_owner", .nodes = 4,
     .script =
         "A cut D; A drain C; A copying; wait 500; A get 3; A wipe; wait 9000; A cannot_get 3;"
         "heal;"},
    /* The target changes before the copy is complete. */
    {"members_copy_again", .nodes = 5,
     .script =
         "AC cut BDE; A put; A drain BC; wait 500; A weight B 1; wait 2000; BDE try_get; heal;"},
    {"members_wiped_before", .nodes = 4,
     .script = "BD kill; A put; C cut ABD; A wipe; BD start; wait 500; B weight D 2; wait 2000;"
               "AB try_get; heal;"},
    {"members_copy_from_all", .nodes = 4,
     .script = "AC cut BD; A put; A drain C; wait 2000; BD try_get; heal; members ABD;"},
    {"members_all_owners_change", .nodes = 3,
     .script = "A put; DEF start; A add DEF; A drain ABC; members DEF; D get;"},
    {"members_all_unknown", .nodes = 3,
     .script = "A put; A back_up; DE start; A add DE; A drain BC; members ADE; A restore;"},
    {"members_one_epoch_old", .nodes = 3,
     .script = "B back_up; D start C; A replace CD; members ABD; A burn; B restore; E start;"
               "D replace AE; members BDE;"},
    {"members_purged_context", .nodes = 3,
     .script = "A put; A delete; purged; D start; wait 500; D cut B; A add D; wait 500; A "
               "get_with_context;"
               "heal;"},
    {"members_new_target", .nodes = 5,
     .script = "A weight E 0; members ABCDE; A put; D cut B; A drain C; D copying; D burn; A put;"
               "A weight E 1; A lose D; members ABE; E get;"},
    {"members_source_lost", .nodes = 4,
     .script =
         "AC cut BD; A put; A drain C; D copying; C burn; B lose C; wait 2000; BD try_get; heal;"
         "members ABD;"},
    {"members_wiped_while_moving", .nodes = 4, .loops = 1,
     .script = "A drain C; C switching; C lag; wait 100; B cut ACD; C put; A wipe; A heal B;"
               "A cut CD; wait 3000; AB try_get; C resume; heal;"},
    /* Only the former owner has the write. */
    {"members_show", .nodes = 5, .loops = 1,
     .script = "A drain C; C switching; C lag; C cut ABDE; C try_put 1; C resume; C stable; wait "
               "6000; ABDE sync_ms 300; heal;"
               "members ABDE; ABDE sync_ms 2;"},
    /* Only a fallback has the write, for the former owner. */
    {"members_home", .nodes = 4,
     .script = "ABC kill; wait 200; D sloppy_put 1; D cut ABE; AB start;"
               "E start C; A replace CE; wait 1000; heal; members ABDE;"},

    {"members_home_without_room", .nodes = 4,
     .script = "C burn; wait 200; A sloppy_put 3; D kill; no_room_for_hints; D start; A lose C;"},

    /* The owners' disks are full, so the fallback still has its hint when it becomes an owner. */
    {"members_own_hint", .nodes = 4,
     .script =
         "A put 3; ABC kill; wait 200; D sloppy_put 1; ABC free_kib 64; D cut B; ABC start;"
         "A force_weight C 0; wait 1000; A try_get_with_context; heal; D switching; wait 1000;"
         "ABC kill; ABC free_kib 1000000; ABC start;"},
    /* A get must not take its context for purged while a former owner has the write. */
    {"members_context_not_handed_over", .nodes = 4, .loops = 1,
     .script =
         "A drain C; C switching; C lag; C cut ABD; C try_put 1; C get 1; C resume; wait 8000;"
         "A try_get_with_context; ABD kill; ABD free_kib 64; heal; ABD start; wait 4000;"
         "A get_with_context; ABD kill; ABD free_kib 1000000; ABD start;"},
    {"members_context_while_leaving", .nodes = 4,
     .script = "A put; A delete; purged; A drain C; C switching; A stable; C removed; ABD "
               "get_with_context;"},

    /* --- full disks: with 110,000 KiB free, a node takes puts and no copies --- */

    {"members_no_room", .nodes = 4, .loops = 1,
     .script =
         "A put 3; wait 3000; D free_kib 110000; wait 100; A cannot_drain C; C burn; A lose C;"
         "wait 6000; D no_keys; A put; E start; A add E; members ABDE; E get 3;"},
    {"members_full_during_move", .nodes = 4, .loops = 1,
     .script = "A put 3; D cut ABC; A drain C; D copying; D free_kib 40000; heal; wait 6000;"
               "D no_keys; D not_ready; D free_kib 1000000; members ABD;"},
    /* D has fetched the key. It must erase it although one of the old owners will never answer. */
    {"members_room_after_loss", .nodes = 4, .loops = 1,
     .script = "A put 3; C burn; DE cut B; A lose C; D copying; wait 3000; E start; A add E;"
               "A weight D 0; wait 500; D heal B; wait 6000; D no_keys; E not_ready; heal;"},
    /* A cannot finish its recovery before it has handed some partitions over. */
    {"members_full_while_recovering", .nodes = 3,
     .script = "A put 3; A free_kib 40000; A wipe; D start; B add D; B copying; B stable; B get;"
               "A free_kib 1000000;"},

    /* --- the rules for replacing --- */

    {"members_replacement_waits", .nodes = 3,
     .script =
         "AC cut BD; A put; D start C; B replace CD; wait 3000; BD try_get; heal; members ABD;"},
    {"members_replacement_links", .nodes = 3,
     .script = "D start C; wait 5000; A replace CD; D stable; wait 300; ABD put 3;"},
    /* D forwards its writes. The replacement cannot reach the other owners, and declines them. */
    {"members_replacement_unlinked", .nodes = 4,
     .script = "D get 3; E cut AB; E start C; A replace CE; E stable; wait 300; DDDD put; heal;"},
    {"members_two_replacements", .nodes = 3,
     .script =
         "A put 3; D start C; A replace CD; members ABD; E start B; A replace BE; members ADE;"},
    {"members_replaced_while_moving", .nodes = 4,
     .script = "A put 3; D cut A; A drain B; D copying; E start C; A replace CE; B try_put; heal;"
               "members ADE;"},
    {"members_only_copy_replaced", .nodes = 3, .copies = 1,
     .script = "D start A; B replace AD; members BCD; wait 3000; D get 1;"},
    /* The replacement loses its last source before it has compared. */
    {"members_down_to_one_copy", .nodes = 3,
     .script =
         "A put 3; D cut AB; D start C; A replace CD; D stable; AB burn; D lose AB; members D;"
         "D get 1; D crash; D start; wait 500; D try_get 1; D get 1;"},
    {"members_replaced_and_lost_at_once", .nodes = 3, .copies = 2,
     .script = "A weight C 0; members ABC; A burn; D start B; C replace BD; C lose A; members CD;"
               "D get 1;"},
    /* The machine that was given up lives on. B's loop has not heard of the wish, or of the result.
     */
    {"members_zombie", .nodes = 3, .loops = 1,
     .script = "A put 3; D start; wait 1000; BC lag; C split AD; A replace CD; wait 1500; AD cut B;"
               "A try_put; C try_get; BC resume; heal; C removed; A cannot_add C;"},
    {"members_zombie_lags", .nodes = 3, .loops = 1,
     .script = "A put 3; D start; wait 1000; AC lag; C cut AD; B replace CD; wait 100; B lag;"
               "A resume; wait 500; AD cut B; A put; C try_get; BC resume; heal;"},
    /* Only C and the replacement learn that A has agreed. Then A gives C up. */
    {"members_adder_given_up", .nodes = 3,
     .script = "A put 3; D start B; wait 1000; C lag; A replace BD; C wants; wait 100; A split CD;"
               "C resume; D stable; wait 3000; C put; A lose C; A copying; D try_put; heal;"
               "members AD; A get;"},
    {"members_zombie_acks", .nodes = 3,
     .script = "B kill; A put; A lose C; wait 100; A cannot_put; B start; members AB;"},
    {"members_zombie_waits", .nodes = 4,
     .script = "D kill; A lose C; wait 12000; D start; members ABD;"},
    {"members_return_after_purge", .nodes = 4,
     .script =
         "A put 3; C kill; A lose C; A delete; wait 1000; purged; C start; C removed; A get 3;"},
    {0},
};
