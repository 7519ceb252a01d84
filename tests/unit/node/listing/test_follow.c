/* SPDX-License-Identifier: Apache-2.0
 *
 * `follow` among whole nodes. Each key is a letter, and the first byte stands for its value. */
#include "node/listing/follow/cursor.h"
#include "node/machine.h"
#include "node/store/private.h"
#include "proto/msgpack/tree.h"
#include "tests/unit/support/node_fixture.h"
#include "tests/unit/support/twin_bucket.h"

#include <stdio.h>

static struct follower {
    struct bytes cursor; /* looks into an answer */
    unsigned limit, resets, entries;
    char cause[16]; /* of the last reset */
    char values[128];
    uint64_t partitions[128];
} follower;

static const char *await(struct fixture *f, uint32_t request)
{
    for (unsigned ms = 0; ms <= TIMEOUT_MS_DEFAULT && !node_rig_code(&f->rig, request); ms++)
        node_rig_run(&f->rig, 1);
    return code(f, request);
}

/* `value` NULL: deletes them. */
static void write_keys(struct fixture *f, unsigned machine, const char *letters, const char *value)
{
    struct rpc_options overwrite = f->options;

    overwrite.set |= RPC_OPTION_OVERWRITE;
    overwrite.overwrite = true;
    for (; *letters; letters++) {
        const char key[] = {*letters, 0};

        assert_string_equal(
            await(f, value ? node_rig_put(&f->rig, machine, key, text(value), &overwrite)
                           : node_rig_delete(&f->rig, machine, key, &f->options)),
            "");
    }
}

static uint32_t ask(struct fixture *f, unsigned machine, uint32_t wait_ms)
{
    const struct rpc_options options = {.set = RPC_OPTION_CURSOR | RPC_OPTION_LIMIT |
                                               RPC_OPTION_RETURN_BODY | RPC_OPTION_WAIT_MS,
                                        .cursor = follower.cursor,
                                        .limit = follower.limit,
                                        .return_body = true,
                                        .wait_ms = wait_ms};

    return node_rig_ask(&f->rig, machine, RPC_FOLLOW, &options);
}

/* Returns `caught_up`. */
static bool take(struct fixture *f, uint32_t request)
{
    CLEANUP(unpacked_fini) struct unpacked page = {0};
    msgpack_object_array resets, entries;
    const msgpack_object *cause;
    struct rpc_response response;
    bool seen[128] = {0};

    assert_string_equal(await(f, request), "");
    assert_false(rpc_response_decode(buffer_bytes(&f->rig.answers[request].bytes), &response));
    assert_true(unpack_part(&page, response.result));
    resets = unpack_find(&page.root, "reset")->via.array;
    entries = unpack_find(&page.root, "entries")->via.array;
    assert_in_range(entries.size, 0, follower.limit);
    cause = unpack_find(&page.root, "reset_cause");
    if (cause) {
        (void)snprintf(follower.cause, sizeof(follower.cause), "%.*s", (int)cause->via.str.size,
                       cause->via.str.ptr);
    }
    follower.resets += resets.size;
    follower.entries += entries.size;
    for (unsigned i = 0; i < resets.size; i++) {
        for (unsigned key = 'a'; key <= 'z'; key++)
            if (follower.partitions[key] == resets.ptr[i].via.u64)
                follower.values[key] = 0;
    }
    for (unsigned i = 0; i < entries.size; i++) {
        const msgpack_object *values = unpack_find(&entries.ptr[i], "values");
        const uint8_t key = (uint8_t)unpack_find(&entries.ptr[i], "key")->via.bin.ptr[0];

        assert_false(seen[key]);
        seen[key] = true;
        assert_true(!values != !unpack_find(&entries.ptr[i], "deleted"));
        follower.partitions[key] = unpack_find(&entries.ptr[i], "partition")->via.u64;
        follower.values[key] =
            *(values ? unpack_find(values->via.array.ptr, "value")->via.bin.ptr : "");
    }
    assert_true(unpack_bytes(unpack_find(&page.root, "cursor"), &follower.cursor));
    return unpack_find(&page.root, "caught_up")->via.boolean;
}

/* Returns the follower's copy, such as "a1b2". */
static const char *catch_up(struct fixture *f, unsigned machine)
{
    static char copy[64];
    char *end = copy;

    for (unsigned pages = 0; !take(f, ask(f, machine, 0)); pages++)
        assert_in_range(pages, 0, 100);
    for (unsigned key = 'a'; key <= 'z'; key++) {
        if (follower.values[key]) {
            *end++ = (char)key;
            *end++ = follower.values[key];
        }
    }
    *end = 0;
    return copy;
}

static void purge_soon(struct node_config *config)
{
    config->seed = config->run; /* Epochs go on only if members can tell two starts apart. */
    config->epoch_ms = 500;
    config->purge_delay_ms = 1000;
}

static void keep_for_a_minute(struct node_config *config)
{
    static const struct node_bucket bucket = {.name = "b", .keep_deletes_ms = 60000};

    purge_soon(config);
    config->buckets = &bucket;
    config->bucket_count = 1;
}

/* Three nodes, and a follower that has caught up with three keys. */
static struct fixture *followed(void **state, void (*configure)(struct node_config *))
{
    struct fixture *f = *state;

    node_rig_init(&f->rig, 3, 3);
    f->rig.configure = configure;
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 2000);
    write_keys(f, 0, "abc", "1");
    follower = (struct follower){.limit = 2};
    assert_string_equal(catch_up(f, 0), "a1b1c1");
    assert_int_equal(follower.entries, 3);
    follower.resets = follower.entries = 0;
    return f;
}

static struct replica *replica_of(struct fixture *f, unsigned machine)
{
    return &f->rig.machines[machine].node->replica;
}

static uint64_t records_at(struct fixture *f, unsigned machine)
{
    struct store_status status;

    store_status(replica_of(f, machine)->store, &status);
    return status.keys;
}

static void restart(struct fixture *f, unsigned machine, bool cleanly)
{
    if (cleanly) {
        node_rig_feed(&f->rig, machine, &(struct event){.kind = EVENT_STOP});
        node_rig_run(&f->rig, 2000);
        assert_true(f->rig.machines[machine].stopped);
    }
    node_rig_kill(&f->rig, machine);
    node_rig_start(&f->rig, machine);
    node_rig_run(&f->rig, 3000);
}

/* Changes the key "k" in one owner's store only. A later version replaces the earlier ones. */
static void plant(struct fixture *f, unsigned machine, const char *number)
{
    struct replica *replica = replica_of(f, machine);
    struct dot dot = {.actor = {.run = 77, .e = 1}, .counter = (uint64_t)(number[0] - '0')};
    struct version version = {.dot = dot, .value = text(number)};
    const struct object object = {.clock = {.at = &dot, .count = 1, .capacity = 1},
                                  .versions = &version,
                                  .version_count = 1,
                                  .version_capacity = 1};
    struct message apply = {.kind = MESSAGE_APPLY, .id = 1, .bucket = text("b"), .key = text("k")};
    CLEANUP(buffer_fini) struct buffer encoded = {0};

    f->rig.no_exchange = true;
    object_encode(&object, &encoded);
    apply.object = buffer_bytes(&encoded);
    cluster_stamp(replica->cluster->epoch, &apply);
    say(f, (machine + 1) % 3, machine, &apply);
}

static void test_each_change_comes_once_at_any_node(void **state)
{
    struct fixture *f = followed(state, NULL);

    write_keys(f, 1, "adefghijklmnopqrstuvwxyz", "2");
    write_keys(f, 2, "befghijklmnopqrstuvwxy", NULL);
    assert_string_equal(catch_up(f, 2), "a2c1d2z2");
    assert_string_equal(catch_up(f, 1), "a2c1d2z2");
    assert_int_equal(follower.entries, 25);
    assert_int_equal(follower.resets, 0);
}

static void test_a_wait_ends_with_a_change_or_before_a_purge(void **state)
{
    struct fixture *f = followed(state, NULL);
    uint32_t request = ask(f, 0, 60000);

    node_rig_run(&f->rig, 12000);
    assert_string_equal(code(f, request), "no answer");
    plant(f, 1, "1");
    node_rig_run(&f->rig, 5);
    assert_string_equal(code(f, request), "");
    assert_true(take(f, request));
    assert_int_equal(follower.values['k'], '1');
    (void)catch_up(f, 0);
    request = ask(f, 0, 60000);
    node_rig_run(&f->rig, 31000);
    assert_string_equal(code(f, request), "");
}

static void test_what_one_owner_has_is_written_back(void **state)
{
    struct fixture *f = followed(state, NULL);

    plant(f, 2, "1");
    assert_string_equal(catch_up(f, 0), "a1b1c1k1");
    assert_true(records_at(f, 0) == 4 || records_at(f, 1) == 4);
}

static void test_a_late_copy_takes_no_key_back(void **state)
{
    struct fixture *f = followed(state, NULL);

    plant(f, 0, "2");
    plant(f, 1, "2");
    assert_string_equal(catch_up(f, 0), "a1b1c1k2");
    plant(f, 2, "1");
    assert_string_equal(catch_up(f, 0), "a1b1c1k2");
}

static bool drop_applies(void *, unsigned, unsigned, const struct message *message)
{
    return message->kind != MESSAGE_APPLY;
}

static void test_marks_wait_for_a_key_that_is_not_settled(void **state)
{
    struct fixture *f = followed(state, NULL);

    write_keys(f, 0, "a", "2");
    plant(f, 0, "1");
    f->rig.filter = drop_applies;
    assert_false(take(f, ask(f, 0, 0)));
    assert_int_equal(follower.values['k'], 0);
    f->rig.filter = NULL;
    node_rig_run(&f->rig, 10000);
    assert_string_equal(catch_up(f, 0), "a2b1c1k1");
}

static void test_one_crash_after_another_causes_no_reset(void **state)
{
    struct fixture *f = followed(state, NULL);

    for (unsigned i = 0; i < 3; i++) {
        restart(f, i, false);
        (void)catch_up(f, i);
    }
    f->rig.machines[2].frozen = true;
    write_keys(f, 0, "a", NULL);
    assert_string_equal(catch_up(f, 0), "b1c1");
    assert_int_equal(follower.resets, 0);
    assert_int_equal(follower.entries, 1);
    node_rig_kill(&f->rig, 1);
    assert_string_equal(await(f, ask(f, 0, 0)), "unavailable");
}

static void test_two_crashes_cause_a_reset_that_can_be_repeated(void **state)
{
    struct fixture *f = followed(state, NULL);
    struct bytes saved;

    restart(f, 1, false);
    restart(f, 2, false);
    write_keys(f, 0, "aaaaaaaaaaaaaaaa", "2"); /* The sequence numbers pass the old bookmarks. */
    assert_false(take(f, ask(f, 0, 0)));
    assert_int_equal(follower.resets, 0);
    assert_string_equal(follower.cause, "crash");
    saved = follower.cursor;
    for (unsigned i = 0; i < 3; i++) {
        follower.cursor = saved;
        assert_false(take(f, ask(f, i, 0)));
        assert_int_equal(node_rig_number(&f->rig, f->rig.requests, "reset_all", NULL), 1);
    }
    assert_string_equal(catch_up(f, 0), "a2b1c1");
}

static void test_an_owner_that_differs_gets_no_mark(void **state)
{
    struct fixture *f = followed(state, NULL);

    restart(f, 2, false);
    plant(f, 2, "1");
    assert_string_equal(catch_up(f, 0), "a1b1c1");
    plant(f, 1, "1");
    node_rig_kill(&f->rig, 1);
    assert_string_equal(catch_up(f, 0), "a1b1c1k1");
}

static void test_no_mark_is_given_while_changes_are_left(void **state)
{
    struct fixture *f = followed(state, NULL);

    write_keys(f, 0, "defgh", "2");
    restart(f, 2, false);
    assert_false(take(f, ask(f, 0, 0)));
    node_rig_kill(&f->rig, 1);
    assert_string_equal(catch_up(f, 0), "a1b1c1d2e2f2g2h2");
    assert_in_range(follower.resets, 1, 3);
}

static void test_a_loss_of_data_voids_the_marks(void **state)
{
    struct fixture *f = followed(state, NULL);

    for (unsigned i = 1; i < 3; i++)
        replica_of(f, i)->env->effects = &f->rig.machines[i].effects;
    votes_lose(replica_of(f, 1), (unsigned)follower.partitions['a']);
    votes_lose_all(replica_of(f, 2));
    node_rig_run(&f->rig, 10000);
    assert_string_equal(catch_up(f, 0), "a1b1c1");
    assert_int_equal(follower.resets, 1);
    assert_string_equal(follower.cause, "owners");
}

static void test_a_purge_resets_only_those_who_missed_the_delete(void **state)
{
    struct fixture *f = followed(state, purge_soon);
    const struct follower away = follower;

    write_keys(f, 0, "b", NULL);
    assert_string_equal(catch_up(f, 0), "a1c1");
    node_rig_run(&f->rig, 10000);
    assert_int_equal(records_at(f, 0), 2);
    for (unsigned i = 0; i < 3; i++)
        restart(f, i, true);
    assert_string_equal(catch_up(f, 0), "a1c1");
    assert_int_equal(follower.resets, 0);
    follower = away;
    assert_string_equal(catch_up(f, 0), "a1c1");
    assert_int_not_equal(follower.resets, 0);
    assert_string_equal(follower.cause, "purge");
    assert_int_equal(replica_of(f, 0)->env->counters.follow_resets[RESET_PURGE], 1);
}

/* Each page takes half of `purge_delay`, and the whole copy takes many purges. */
static void test_a_slow_copy_gets_the_deletes_before_their_purge(void **state)
{
    struct fixture *f = followed(state, purge_soon);
    unsigned pages = 0;

    write_keys(f, 0, "defghijklmnopqrstuvwxy", "1");
    follower = (struct follower){.limit = 2};
    assert_false(take(f, ask(f, 0, 0)));
    follower.resets = 0;
    for (; !take(f, ask(f, pages % 3, 0)); pages++) {
        const char key[] = {(char)('A' + pages), 0};

        assert_in_range(pages, 0, 25);
        if (pages % 2 == 0) {
            write_keys(f, 0, key, "1");
            write_keys(f, 0, key, NULL);
        }
        node_rig_run(&f->rig, 500);
    }
    assert_int_not_equal(replica_of(f, 0)->env->counters.purged, 0);
    assert_int_equal(follower.resets, 0);
    assert_int_equal(strlen(catch_up(f, 0)), 2 * 25);
}

static void test_a_delete_during_a_copy_comes_once_in_its_page(void **state)
{
    struct fixture *f = followed(state, NULL);

    follower = (struct follower){.limit = 100};
    assert_false(take(f, ask(f, 0, 0)));
    write_keys(f, 0, "b", NULL);
    write_keys(f, 0, "d", "2");
    assert_true(take(f, ask(f, 0, 0)));
    assert_int_equal(follower.entries, 4);
    assert_string_equal(catch_up(f, 0), "a1c1d2");
}

/* A key that the follower has, in a partition that it has not finished; or 0. */
static char key_of_unfinished_partition(const uint64_t *partitions)
{
    for (unsigned key = 'a'; key <= 'z'; key++) {
        for (unsigned other = 'a'; other <= 'z' && follower.values[key]; other++)
            if (!follower.values[other] && partitions[other] == partitions[key])
                return (char)key;
    }
    return 0;
}

static void test_a_delete_that_a_copy_has_missed_causes_a_reset(void **state)
{
    struct fixture *f = followed(state, purge_soon);
    struct follower whole;
    char key[2] = "";

    write_keys(f, 0, "defghijklmnopqrstuvwxyz", "1");
    (void)catch_up(f, 0);
    whole = follower;
    follower = (struct follower){.limit = 1};
    while (!(key[0] = key_of_unfinished_partition(whole.partitions)))
        assert_false(take(f, ask(f, 0, 0)));
    for (char other[2] = "a"; other[0] <= 'z'; other[0]++)
        if (other[0] != key[0])
            write_keys(f, 0, other, NULL);
    write_keys(f, 0, key, NULL);
    assert_false(take(f, ask(f, 0, 0))); /* It has room for only one of the deletes. */
    node_rig_run(&f->rig, 10000);
    assert_string_equal(catch_up(f, 0), "");
    assert_string_equal(follower.cause, "purge");
}

static void test_a_follower_from_now_on_never_gets_old_keys(void **state)
{
    struct fixture *f = followed(state, purge_soon);

    follower = (struct follower){.limit = 2, .cursor = text("now")};
    assert_string_equal(catch_up(f, 0), "");
    write_keys(f, 1, "ad", "2");
    assert_string_equal(catch_up(f, 1), "a2d2");
    write_keys(f, 0, "b", NULL);
    node_rig_run(&f->rig, 10000);
    follower.entries = 0;
    (void)catch_up(f, 2);
    assert_string_equal(follower.cause, "purge");
    assert_int_equal(follower.entries, 0);
}

static void test_a_missing_mark_and_an_outage_are_named_as_the_cause(void **state)
{
    struct fixture *f = followed(state, NULL);

    follower = (struct follower){.limit = 2};
    f->rig.machines[2].frozen = true;
    assert_string_equal(catch_up(f, 0), "a1b1c1");
    f->rig.machines[2].frozen = false;
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 3000);
    assert_string_equal(catch_up(f, 0), "a1b1c1");
    assert_string_equal(follower.cause, "outage");
}

static void test_a_write_after_clean_restarts_lies_behind_the_marks(void **state)
{
    struct fixture *f = followed(state, NULL);

    /* Each epoch skips a number, and the log does not show that. */
    for (unsigned i = 0; i < 3; i++)
        store_skip_sequences(replica_of(f, i)->store, 1000);
    (void)catch_up(f, 0);
    for (unsigned i = 0; i < 3; i++)
        restart(f, i, true);
    write_keys(f, 0, "a", "2");
    assert_string_equal(catch_up(f, 0), "a2b1c1");
    assert_int_equal(follower.resets, 0);
}

static void test_a_former_owner_knows_no_marks(void **state)
{
    struct fixture *f = *state;
    const struct rpc_options forced = {.set = RPC_OPTION_FORCE, .force = true};
    const struct replica *replica;
    CLEANUP(buffer_fini) struct buffer weights = {0};
    struct bookmark bookmark;

    form(f, 4, 3);
    node_rig_run(&f->rig, 3000);
    replica = replica_of(f, 3);
    bookmark = bookmarks_now(replica);
    assert_true(bookmarks_is_valid(replica, bookmark, 0, 1));
    pack_map(&weights, 1);
    pack_entry_uint(&weights, replica->env->config.name, 0);
    assert_string_equal(
        await(f, node_rig_command(&f->rig, 0, RPC_WEIGHT, buffer_bytes(&weights), &forced)), "");
    node_rig_run(&f->rig, 10000);
    assert_false(bookmarks_is_valid(replica, bookmark, 0, 1));
}

static void test_deletes_are_kept_as_long_as_the_bucket_says(void **state)
{
    struct fixture *f = followed(state, keep_for_a_minute);

    write_keys(f, 0, "b", NULL);
    node_rig_run(&f->rig, 30000);
    for (unsigned i = 0; i < 3; i++)
        restart(f, i, true);
    node_rig_run(&f->rig, 14000);
    assert_string_equal(catch_up(f, 0), "a1c1");
    assert_int_equal(follower.resets, 0);
    assert_int_equal(follower.entries, 1);
    node_rig_run(&f->rig, 15000);
    assert_int_equal(records_at(f, 0), 2);
}

static void keep_the_twin(struct node_config *config)
{
    static struct node_bucket bucket = {.keep_deletes_ms = 60000};

    (void)snprintf(bucket.name, sizeof(bucket.name), "%s", twin_bucket("b", false, 0).text);
    purge_soon(config);
    config->buckets = &bucket;
    config->bucket_count = 1;
}

static void test_a_bucket_with_the_same_shared_tag_keeps_no_deletes_of_this_one(void **state)
{
    struct fixture *f = followed(state, keep_the_twin);
    const uint64_t twin = store_bucket_id(text(twin_bucket("b", false, 0).text), false);
    const uint64_t unknown = store_bucket_id(text(twin_bucket("b", false, 1).text), false);
    const unsigned partition = (unsigned)follower.partitions['b'];
    const struct bookmark before = bookmarks_now(replica_of(f, 0));

    write_keys(f, 0, "b", NULL);
    node_rig_run(&f->rig, 10000);
    assert_int_equal(records_at(f, 0), 2);
    for (unsigned starts = 0; starts < 2; starts++) { /* Nor does the purge reset its followers. */
        assert_true(bookmarks_is_valid(replica_of(f, 0), before, partition, twin));
        assert_false(bookmarks_is_valid(replica_of(f, 0), before, partition, unknown));
        restart(f, 0, true);
    }
    bookmarks_note_follower(replica_of(f, 0), unknown);
    assert_false(bookmarks_is_valid(replica_of(f, 0), before, partition, unknown));
}

/* As after an upgrade from a node before 0.9. */
static void share_the_tags(struct fixture *f)
{
    for (unsigned i = 0; i < 3; i++) {
        struct store *store = replica_of(f, i)->store;
        const unsigned shared = bucket_id_shared_tag(store_bucket_id(text("b"), false));
        struct index_cursor cursor = {0};

        memset(&store->tags, 0, sizeof(store->tags));
        for (struct entry *entry; (entry = store_index_next(&store->index, &cursor));) {
            entry_set_tag(entry, shared);
            store->tags.counts[shared]++;
        }
    }
}

static void test_entries_with_a_shared_tag_are_reported_and_their_purge_resets(void **state)
{
    struct fixture *f = followed(state, purge_soon);
    const struct follower away = follower;

    write_keys(f, 0, "b", NULL);
    share_the_tags(f);
    assert_string_equal(catch_up(f, 0), "a1c1");
    for (unsigned ms = 0; records_at(f, 0) + records_at(f, 1) + records_at(f, 2) > 6; ms++) {
        assert_in_range(ms, 0, 10000);
        share_the_tags(f); /* The scrub would give them own tags. */
        node_rig_run(&f->rig, 1);
    }
    follower = away;
    assert_string_equal(catch_up(f, 0), "a1c1");
    assert_string_equal(follower.cause, "purge");
}

static void test_one_node_can_purge_kept_deletes_to_make_room(void **state)
{
    struct fixture *f = followed(state, keep_for_a_minute);

    write_keys(f, 0, "defghijk", "2");
    write_keys(f, 0, "bcdefghijk", NULL);
    for (unsigned i = 0; i < 100; i++) {
        kept_deletes_note_peer_full(replica_of(f, 1));
        node_rig_run(&f->rig, 100);
    }
    assert_int_equal(records_at(f, 0), 1);
    assert_string_equal(catch_up(f, 0), "a1");
}

/* Adds a sibling to the key. */
static void put_expiring(struct fixture *f, const char *key, const char *value, uint64_t ttl_ms)
{
    struct rpc_options options = f->options;

    options.set |= RPC_OPTION_TTL_MS;
    options.ttl_ms = ttl_ms;
    assert_string_equal(await(f, node_rig_put(&f->rig, 0, key, text(value), &options)), "");
}

static const char *follow_for(struct fixture *f, unsigned seconds)
{
    for (unsigned i = 0; i < 2 * seconds; i++) {
        node_rig_run(&f->rig, 500);
        (void)catch_up(f, 0);
    }
    return catch_up(f, 0);
}

static void test_an_expiry_comes_without_a_write_while_an_owner_is_away(void **state)
{
    struct fixture *f = followed(state, NULL);
    uint64_t appended;

    for (const char *key = "d\0e\0f\0g\0h\0"; *key; key += 2)
        put_expiring(f, key, "2", 5000);
    assert_string_equal(catch_up(f, 0), "a1b1c1d2e2f2g2h2");
    node_rig_kill(&f->rig, 2);
    appended = replica_of(f, 0)->appended;
    follower.entries = 0;
    assert_string_equal(follow_for(f, 7), "a1b1c1");
    assert_string_equal(follow_for(f, 15), "a1b1c1");
    assert_in_range(follower.entries, 5, 10);
    assert_int_equal(follower.resets, 0);
    assert_int_equal(replica_of(f, 0)->appended, appended);
}

/* The follower shows only the first sibling, so each expiry changes its value. */
static void test_each_expired_part_brings_the_key_again(void **state)
{
    struct fixture *f = followed(state, NULL);

    put_expiring(f, "d", "1", 2000);
    put_expiring(f, "d", "2", 6000);
    put_expiring(f, "d", "3", 30000);
    assert_string_equal(catch_up(f, 0), "a1b1c1d1");
    assert_string_equal(follow_for(f, 4), "a1b1c1d2");
    assert_string_equal(follow_for(f, 4), "a1b1c1d3");
    follower.entries = 0;
    assert_string_equal(follow_for(f, 20), "a1b1c1d3");
    assert_int_equal(follower.entries, 0);
    assert_string_equal(follow_for(f, 4), "a1b1c1");
}

static void test_a_follower_from_now_on_hears_of_later_parts(void **state)
{
    struct fixture *f = followed(state, NULL);

    put_expiring(f, "d", "1", 1000);
    put_expiring(f, "d", "2", 20000);
    node_rig_run(&f->rig, 4000);
    follower = (struct follower){.limit = 2, .cursor = text("now")};
    (void)catch_up(f, 0);
    follower.values['d'] = '2';
    assert_string_equal(follow_for(f, 18), "");
}

static void test_a_purge_resets_only_those_who_missed_the_expiry(void **state)
{
    struct fixture *f = followed(state, purge_soon);
    struct follower away;

    put_expiring(f, "d", "2", 2000);
    assert_string_equal(catch_up(f, 0), "a1b1c1d2");
    away = follower;
    assert_string_equal(follow_for(f, 12), "a1b1c1");
    assert_int_equal(records_at(f, 0), 3);
    assert_int_equal(follower.resets, 0);
    follower = away;
    assert_string_equal(catch_up(f, 0), "a1b1c1");
    assert_string_equal(follower.cause, "purge");
}

/* After the second restart, the nodes have forgotten that the bucket has a follower. */
static void test_an_expiry_is_not_lost_in_restarts(void **state)
{
    struct fixture *f = followed(state, purge_soon);

    put_expiring(f, "d", "2", 14000);
    put_expiring(f, "e", "2", 50000);
    assert_string_equal(catch_up(f, 0), "a1b1c1d2e2");
    for (unsigned i = 0; i < 3; i++)
        restart(f, i, true);
    assert_string_equal(catch_up(f, 0), "a1b1c1e2");
    assert_int_equal(follower.resets, 0);
    (void)follow_for(f, 5);
    for (unsigned i = 0; i < 6; i++)
        restart(f, i % 3, true);
    node_rig_run(&f->rig, 15000);
    assert_int_equal(records_at(f, 0), 3);
    assert_string_equal(catch_up(f, 0), "a1b1c1");
    assert_string_equal(follower.cause, "purge");
}

static void test_an_expiry_is_kept_as_long_as_a_delete(void **state)
{
    struct fixture *f = followed(state, keep_for_a_minute);

    put_expiring(f, "d", "2", 70000);
    node_rig_run(&f->rig, 65000);
    assert_string_equal(catch_up(f, 0), "a1b1c1d2");
    node_rig_run(&f->rig, 55000);
    assert_string_equal(catch_up(f, 0), "a1b1c1");
    assert_int_equal(follower.resets, 0);
}

/* Asks the second node for its changes, as a coordinator with this time would. */
static void ask_owner_at(struct fixture *f, uint64_t wall_ms)
{
    struct replica *owner = replica_of(f, 1);
    struct message question = {.kind = MESSAGE_FOLLOW, .id = 1, .bucket = text("b")};
    CLEANUP(buffer_fini) struct buffer payload = {0};

    buffer_append_u16(&payload, 100);
    for (unsigned i = 0; i < 3; i++) /* no topic, and no mask */
        buffer_append_u64(&payload, 0);
    buffer_append_u16(&payload, (uint16_t)follower.partitions['d']);
    bookmark_append(&payload, (struct bookmark){.run = bookmarks_now(owner).run, .next = 1});
    buffer_append_u64(&payload, wall_ms);
    question.payload = buffer_bytes(&payload);
    cluster_stamp(owner->cluster->epoch, &question);
    say(f, 0, 1, &question);
}

static void test_a_key_comes_again_if_the_clocks_disagree_about_it(void **state)
{
    struct fixture *f = followed(state, NULL);

    put_expiring(f, "d", "2", 10000);
    (void)catch_up(f, 0);
    for (unsigned has_expired = 0; has_expired < 2; has_expired++) {
        follower.entries = 0;
        ask_owner_at(f, node_rig_wall_ms(&f->rig) + 60000 - has_expired * UINT64_C(120000));
        assert_string_equal(follow_for(f, 3), has_expired ? "a1b1c1" : "a1b1c1d2");
        assert_int_equal(follower.entries, 1);
        assert_string_equal(follow_for(f, 10), "a1b1c1");
    }
}

static void test_a_damaged_change_is_not_skipped(void **state)
{
    struct fixture *f = followed(state, NULL);

    write_keys(f, 0, "a", "2 will be damaged");
    node_rig_run(&f->rig, 3000);
    f->rig.no_exchange = true;
    for (unsigned i = 0; i < 3; i++)
        damage(f, i, "2 will be damaged");
    assert_string_equal(await(f, ask(f, 0, 0)), "unavailable");
}

static void test_any_damage_to_a_cursor_is_refused(void **state)
{
    struct fixture *f = followed(state, NULL);
    const struct bytes whole = follower.cursor;

    for (size_t i = 1; i < whole.size; i += 1 + i / 16) {
        follower.cursor.size = i;
        assert_string_equal(await(f, ask(f, 0, 0)), "bad_request");
        follower.cursor = whole;
        ((uint8_t *)whole.data)[i] ^= 1;
        assert_string_equal(await(f, ask(f, 0, 0)), "bad_request");
        ((uint8_t *)whole.data)[i] ^= 1;
    }
    assert_string_equal(catch_up(f, 0), "a1b1c1");
}

static void test_a_search_visits_few_entries_beside_the_changes(void **state)
{
    struct store *store = replica_of(followed(state, NULL), 0)->store;
    struct store_record record = {.key = {.bucket = text("other"), .key = text("k")},
                                  .object = text("x")};
    struct change_search search = {.bucket_id = store_key_bucket_id(&record.key)};
    CLEANUP(buffer_fini) struct buffer found = {0};
    const uint64_t first = store_next_sequence(store);
    const unsigned partitions = replica_of(*state, 0)->env->config.partitions;
    uint64_t write;

    for (unsigned i = 0; i < 10000; i++) {
        record.key.position = prng_mix(i + 1) / partitions;
        assert_int_equal(store_put(store, &record, &write), 0);
    }
    store_find_changes(store, &search, 0, first, 100, &found);
    for (unsigned i = 0; i < 100; i++)
        assert_int_equal(((struct store_change *)found.data)[i].sequence, first + i);
    assert_false(store_may_have_changes(store, 0, first + 10000));
    assert_int_equal(store_put(store, &record, &write), 0);
    search.visited = 0;
    store_find_changes(store, &search, 0, first + 10000, 100, &found);
    assert_int_equal(found.size, sizeof(struct store_change));
    assert_in_range(search.visited, 1, 128);
}

static void test_a_search_from_now_on_visits_no_old_entries(void **state)
{
    struct fixture *f = *state;
    struct store_record record = {.key = {.bucket = text("b"), .key = text("k")},
                                  .object = text("x")};
    struct change_search search = {.bucket_id = store_key_bucket_id(&record.key)};
    CLEANUP(buffer_fini) struct buffer found = {0};
    struct store *store;
    uint64_t write, now;

    form(f, 3, 3);
    node_rig_run(&f->rig, 2000);
    store = replica_of(f, 0)->store;
    for (unsigned i = 0; i < 10000; i++) {
        record.key.position = prng_mix(i + 1) / replica_of(f, 0)->env->config.partitions;
        assert_int_equal(store_put(store, &record, &write), 0);
    }
    store_begin_summary(store, 0);
    now = store_next_sequence(store);
    assert_int_equal(store_put(store, &record, &write), 0);
    store_find_changes(store, &search, 0, now, 100, &found);
    assert_int_equal(found.size, sizeof(struct store_change));
    assert_in_range(search.visited, 1, 128);
    store_find_changes(store, &search, 0, 0, 100, &found);
    assert_int_equal(found.size, 100 * sizeof(struct store_change));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_slow_copy_gets_the_deletes_before_their_purge, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_delete_during_a_copy_comes_once_in_its_page, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_delete_that_a_copy_has_missed_causes_a_reset, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_follower_from_now_on_never_gets_old_keys, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_missing_mark_and_an_outage_are_named_as_the_cause,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_search_from_now_on_visits_no_old_entries, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_write_after_clean_restarts_lies_behind_the_marks,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_former_owner_knows_no_marks, setup, teardown),
        cmocka_unit_test_setup_teardown(test_each_change_comes_once_at_any_node, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_wait_ends_with_a_change_or_before_a_purge, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_what_one_owner_has_is_written_back, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_late_copy_takes_no_key_back, setup, teardown),
        cmocka_unit_test_setup_teardown(test_marks_wait_for_a_key_that_is_not_settled, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_one_crash_after_another_causes_no_reset, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_two_crashes_cause_a_reset_that_can_be_repeated, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_an_owner_that_differs_gets_no_mark, setup, teardown),
        cmocka_unit_test_setup_teardown(test_no_mark_is_given_while_changes_are_left, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_loss_of_data_voids_the_marks, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_purge_resets_only_those_who_missed_the_delete, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_deletes_are_kept_as_long_as_the_bucket_says, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_one_node_can_purge_kept_deletes_to_make_room, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            test_a_bucket_with_the_same_shared_tag_keeps_no_deletes_of_this_one, setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_entries_with_a_shared_tag_are_reported_and_their_purge_resets, setup, teardown),
        cmocka_unit_test_setup_teardown(test_an_expiry_comes_without_a_write_while_an_owner_is_away,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_each_expired_part_brings_the_key_again, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_follower_from_now_on_hears_of_later_parts, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_purge_resets_only_those_who_missed_the_expiry, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_an_expiry_is_not_lost_in_restarts, setup, teardown),
        cmocka_unit_test_setup_teardown(test_an_expiry_is_kept_as_long_as_a_delete, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_key_comes_again_if_the_clocks_disagree_about_it,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_damaged_change_is_not_skipped, setup, teardown),
        cmocka_unit_test_setup_teardown(test_any_damage_to_a_cursor_is_refused, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_search_visits_few_entries_beside_the_changes, setup,
                                        teardown),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
