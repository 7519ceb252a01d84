/* SPDX-License-Identifier: Apache-2.0
 *
 * A node that is cut off acknowledges a write alone, is given up, and returns. The tests play the
 * part of the driver, which keeps the old store (node/background/rescue.h). So they decide how long
 * each step of the rescue takes. */
#include "node/store/state_file.h"
#include "tests/unit/support/move_fixture.h"

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

enum { A, B, C, AWAY };
enum { EPOCH_MS = 200, LONG_MS = 10 * EPOCH_MS };

static void give_up_soon(struct node_config *config)
{
    config->epoch_ms = EPOCH_MS;
    config->purge_delay_ms = 500;
    config->give_up_after_ms = 1000;
}

static void with_old_store(struct node_config *config)
{
    give_up_soon(config);
    config->old_store_bytes = 1;
    config->seed = config->run; /* with the same random numbers, the members would see no restart */
}

static void set_cut(struct fixture *f, bool cut)
{
    for (unsigned i = A; i <= C; i++)
        f->rig.cut[i][AWAY] = f->rig.cut[AWAY][i] = cut;
    node_rig_release(&f->rig);
}

static bool is_member_at(struct fixture *f, unsigned machine)
{
    const struct epoch *epoch = epoch_of(f, machine);

    return epoch && epoch_has_member(epoch, node_rig_id(AWAY));
}

static struct fixture *formed(void **state)
{
    struct fixture *f = *state;

    node_rig_init(&f->rig, 4, 3);
    f->rig.configure = give_up_soon;
    node_rig_form(&f->rig);
    node_rig_key(&f->rig, (const unsigned[]){AWAY, A, B}, 3, 0, key);
    node_rig_run(&f->rig, LONG_MS);
    return f;
}

/* The reads put bytes on the way in both directions, and make the node notice that its links are
 * silent. The links are still open when the write comes. */
static struct fixture *write_alone(void **state)
{
    struct fixture *f = formed(state);

    set_cut(f, true);
    (void)node_rig_get(&f->rig, AWAY, key, NULL);
    for (unsigned i = A; i <= C; i++)
        (void)node_rig_get(&f->rig, i, key, NULL);
    RUN_UNTIL(f, !peers_reach_member(&node_of(f, AWAY)->peers))
    set_quorum(f, RPC_OPTION_W, 1);
    set_quorum(f, RPC_OPTION_PW, 0);
    assert_accepted(f, node_rig_put(&f->rig, AWAY, key, text("alone"), &f->options));
    return f;
}

/* When the network heals, the node learns that it was given up, and stops in order to restart. */
static void heal_too_late(struct fixture *f)
{
    RUN_UNTIL(f, !is_member_at(f, A) && !is_member_at(f, B) && !is_member_at(f, C))
    set_cut(f, false);
    RUN_UNTIL(f, f->rig.machines[AWAY].stopped)
}

static struct bytes saved_solo_runs(struct fixture *f)
{
    const struct bytes saved = disk_small(&f->rig.machines[AWAY].disk, NODE_FILE_STATE);
    struct state_file file;

    assert_int_equal(state_file_decode(saved, &file), 0);
    return file.solo_runs;
}

/* Reads the key's record from the disk, and packs it as the driver does with an old store. */
static void pack_record(struct fixture *f, struct buffer *portion)
{
    CLEANUP(effects_fini) struct effects effects = {0};
    struct node *node = node_of(f, AWAY);
    struct store_key at = {.bucket = text("b"), .key = text(key)};
    struct event read = {.kind = EVENT_DISK_READ};
    struct store_result result;
    struct key_preflist preflist;

    cluster_preflist(&node->cluster, node->cluster.epoch, at.bucket, at.key, &preflist);
    at.partition = preflist.partition;
    at.position = preflist.position;
    assert_int_equal(store_read(node->replica.store, &at, 1, &effects, &result.record),
                     STORE_E_PENDING);
    read.from = effects.at[0].to;
    assert_true(disk_read(&f->rig.machines[AWAY].disk, effects.at[0].file, effects.at[0].offset,
                          effects.at[0].size, &read.bytes));
    assert_true(store_step(node->replica.store, &read, &effects, &result));
    rescue_pack(portion, saved_solo_runs(f), &result.record);
    assert_true(portion->size > 0);
}

static enum old_store_work work(struct fixture *f)
{
    return node_old_store_work(node_of(f, AWAY));
}

/* Restarts the node with an empty store, and runs until it asks for the records of the old one. */
static void begin_return(struct fixture *f)
{
    heal_too_late(f);
    node_rig_kill(&f->rig, AWAY);
    disk_wipe(&f->rig.machines[AWAY].disk);
    f->rig.machines[AWAY].wipes++;
    f->rig.configure = with_old_store;
    node_rig_start(&f->rig, AWAY);
    RUN_UNTIL(f, work(f) == OLD_STORE_READ)
}

/* Reports that the old store is read to its end, or that it is deleted. */
static void end_step(struct fixture *f, struct bytes portion)
{
    node_rig_feed(&f->rig, AWAY, &(struct event){.kind = EVENT_OLD_STORE, .bytes = portion});
}

/* An owner of the key after the return, other than the node that returns. */
static unsigned other_owner(struct fixture *f)
{
    const struct cluster *cluster = &node_of(f, AWAY)->cluster;
    struct preflist list;
    struct key_preflist preflist;

    cluster_preflist(cluster, cluster->epoch, text("b"), text(key), &preflist);
    cluster_home_owners(cluster, cluster->epoch, preflist.partition, &list);
    for (unsigned i = 0;; i++) {
        const uint64_t id = cluster->epoch->to->members[list.member[i]].id;

        if (id != node_rig_id(AWAY))
            return (unsigned)(id - node_rig_id(A));
    }
}

static void assert_epoch_stays(struct fixture *f, uint64_t number)
{
    node_rig_run(&f->rig, LONG_MS);
    for (unsigned i = A; i <= AWAY; i++)
        assert_int_equal(epoch_of(f, i)->number, number);
}

/* The members sent these bytes before they gave the node up, and will take no record from it. */
static void test_delayed_bytes_do_not_make_it_forget_its_solo_writes(void **state)
{
    struct fixture *f = write_alone(state);

    heal_too_late(f);
    assert_true(saved_solo_runs(f).size > 0);
}

/* Members dial a node until gossip calls it dead, and refuse it if they have given it up by then.
 */
static void test_a_refusal_does_not_make_it_forget_its_solo_writes(void **state)
{
    struct fixture *f = write_alone(state);

    RUN_UNTIL(f, !is_member_at(f, A) && !is_member_at(f, B) && !is_member_at(f, C))
    f->rig.gets_no_udp = 1U << AWAY;
    set_cut(f, false);
    node_rig_run(&f->rig, LONG_MS);
    assert_true(f->rig.frames[MESSAGE_REFUSED] > 0);
    assert_true(saved_solo_runs(f).size > 0);
}

/* Without datagrams, the node does not learn that it was given up, and keeps dialling. */
static void test_members_refuse_the_links_of_a_node_that_was_given_up(void **state)
{
    struct fixture *f = write_alone(state);

    RUN_UNTIL(f, !is_member_at(f, A) && !is_member_at(f, B) && !is_member_at(f, C))
    f->rig.gets_no_udp = 1U << AWAY;
    set_cut(f, false);
    for (unsigned ms = 0; ms < LONG_MS; ms += 10) {
        node_rig_run(&f->rig, 10);
        assert_false(f->rig.machines[AWAY].stopped);
        assert_false(peers_reach_member(&node_of(f, AWAY)->peers));
    }
}

/* Until an owner has synced the write, a power loss could leave the old store as its only copy. */
static void test_the_old_store_stays_until_every_owner_has_the_rescued_write(void **state)
{
    CLEANUP(buffer_fini) struct buffer portion = {0};
    struct fixture *f = write_alone(state);
    unsigned owner;

    pack_record(f, &portion);
    begin_return(f);
    owner = other_owner(f);
    f->rig.machines[owner].writes_stall = true;
    end_step(f, buffer_bytes(&portion));
    node_rig_run(&f->rig, LONG_MS);
    assert_int_equal(work(f), OLD_STORE_WAIT);
    f->rig.machines[owner].writes_stall = false;
    RUN_UNTIL(f, work(f) == OLD_STORE_DELETE)
    assert_int_equal(root_of(f, owner).count, 1);
}

/* The hint must then go to the key's new owners, and the node that returns is one of them. */
static void test_the_rescue_ends_although_an_owner_is_lost_meanwhile(void **state)
{
    CLEANUP(buffer_fini) struct buffer portion = {0};
    CLEANUP(buffer_fini) struct buffer names = {0};
    const struct rpc_options lost = {
        .set = RPC_OPTION_LOST | RPC_OPTION_FORCE, .lost = true, .force = true};
    struct fixture *f = write_alone(state);
    unsigned owner;

    pack_record(f, &portion);
    begin_return(f);
    owner = other_owner(f);
    pack_array(&names, 1);
    pack_str(&names, node_of(f, owner)->env.config.name);
    node_rig_kill(&f->rig, owner);
    end_step(f, buffer_bytes(&portion));
    assert_accepted(f, node_rig_command(&f->rig, C, RPC_REMOVE, buffer_bytes(&names), &lost));
    RUN_UNTIL(f, work(f) == OLD_STORE_DELETE)
    assert_int_equal(node_hint_count(node_of(f, AWAY)), 0);
    assert_int_equal(root_of(f, C).count, 1);
}

/* As long as the old store exists, a restart delivers its writes again. If epochs went on, such a
 * write could be deleted and purged in between, and would then come back. */
static void assert_epoch_lasts_for_the_rescue(struct fixture *f, struct bytes portion)
{
    const uint64_t admitted_in = epoch_of(f, AWAY)->number;

    assert_epoch_stays(f, admitted_in);
    end_step(f, portion);
    RUN_UNTIL(f, work(f) == OLD_STORE_DELETE)
    assert_epoch_stays(f, admitted_in);
    end_step(f, bytes_of(NULL, 0));
    RUN_UNTIL(f, epoch_of(f, AWAY)->number > admitted_in)
}

static void test_the_epoch_lasts_until_the_old_store_is_deleted(void **state)
{
    CLEANUP(buffer_fini) struct buffer portion = {0};
    struct fixture *f = write_alone(state);

    pack_record(f, &portion);
    begin_return(f);
    assert_epoch_lasts_for_the_rescue(f, buffer_bytes(&portion));
}

/* A member with the weight 0 has nothing to refill, so only its rescue holds the epoch up. */
static void test_the_epoch_lasts_as_long_if_no_partition_moves(void **state)
{
    struct fixture *f = formed(state);

    drain(f, AWAY);
    RUN_UNTIL(f, all_in(f, EPOCH_STABLE))
    set_cut(f, true);
    begin_return(f);
    assert_int_equal(epoch_of(f, AWAY)->stage, EPOCH_STABLE);
    assert_epoch_lasts_for_the_rescue(f, bytes_of(NULL, 0));
}

static void without_old_store(struct node_config *config)
{
    with_old_store(config);
    config->old_store_bytes = 0;
}

static void wipe_and_refill(struct fixture *f, unsigned machine)
{
    f->rig.configure = without_old_store;
    node_rig_kill(&f->rig, machine);
    disk_wipe(&f->rig.machines[machine].disk);
    f->rig.machines[machine].wipes++;
    node_rig_start(&f->rig, machine);
    node_rig_run(&f->rig, LONG_MS);
    RUN_UNTIL(f, !node_of(f, machine)->replica.votes.catching_up)
    node_rig_run(&f->rig, LONG_MS);
}

/* The loss of B's store before the absence is mended, but that of C's during it may not be. */
static void test_only_a_store_lost_during_the_absence_keeps_the_old_one(void **state)
{
    CLEANUP(buffer_fini) struct buffer saved = {0};
    struct fixture *f = formed(state);
    struct state_file old;
    struct bytes file;

    drain(f, AWAY);
    RUN_UNTIL(f, all_in(f, EPOCH_STABLE))
    wipe_and_refill(f, B);
    file = disk_small(&f->rig.machines[AWAY].disk, NODE_FILE_STATE);
    buffer_append(&saved, file.data, file.size);
    assert_int_equal(state_file_decode(buffer_bytes(&saved), &old), 0);
    set_cut(f, true);
    begin_return(f);
    assert_int_equal(node_compare_stores(node_of(f, AWAY), old.member_stores, old.layout),
                     MEMBER_STORES_INTACT);
    wipe_and_refill(f, C);
    assert_int_equal(node_compare_stores(node_of(f, AWAY), old.member_stores, old.layout),
                     MEMBER_STORES_LOST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_delayed_bytes_do_not_make_it_forget_its_solo_writes),
        TEST(test_a_refusal_does_not_make_it_forget_its_solo_writes),
        TEST(test_members_refuse_the_links_of_a_node_that_was_given_up),
        TEST(test_the_old_store_stays_until_every_owner_has_the_rescued_write),
        TEST(test_the_rescue_ends_although_an_owner_is_lost_meanwhile),
        TEST(test_the_epoch_lasts_until_the_old_store_is_deleted),
        TEST(test_the_epoch_lasts_as_long_if_no_partition_moves),
        TEST(test_only_a_store_lost_during_the_absence_keeps_the_old_one),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
