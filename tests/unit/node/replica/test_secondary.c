/* SPDX-License-Identifier: Apache-2.0
 *
 * How whole nodes keep, build and report their secondary indexes. */
#include "node/clients/tenants.h"
#include "node/machine.h"
#include "node/replica/private.h"
#include "node/store/index/expiry_notices.h"
#include "proto/msgpack/tree.h"
#include "tests/unit/support/node_fixture.h"

#include <stdio.h>

enum { DOCUMENTS = 16, TAGS = 100, KIB = 1024, MINUTE_MS = 60000 };

/* --- requests --- */

static const char *await(struct fixture *f, uint32_t request)
{
    for (unsigned ms = 0; ms <= TIMEOUT_MS_DEFAULT && !node_rig_code(&f->rig, request); ms++)
        node_rig_run(&f->rig, 1);
    return code(f, request);
}

static bool answer_has(struct fixture *f, uint32_t request, const char *words)
{
    const struct buffer *answer = &f->rig.answers[request].bytes;

    return memmem(answer->data, answer->size, words, strlen(words)) != NULL;
}

/* `names` has one field, or two with a space between them. */
static uint32_t ask_for_index(struct fixture *f, enum rpc_method method, const char *names)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};
    const char *space = strchr(names, ' ');

    pack_array(&fields, space ? 2 : 1);
    pack_str_bytes(&fields, bytes_of(names, strcspn(names, " ")));
    if (space)
        pack_str(&fields, space + 1);
    return node_rig_batch(&f->rig, 0, method, buffer_bytes(&fields), NULL);
}

static void set_index(struct fixture *f, enum rpc_method method, const char *field)
{
    const char *done = method == RPC_DECLARE_INDEX ? "declared" : "dropped";

    for (unsigned tries = 0;; tries++) {
        const uint32_t request = ask_for_index(f, method, field);

        assert_in_range(tries, 0, 200);
        assert_string_equal(await(f, request), "");
        if (node_rig_number(&f->rig, request, done, NULL) == 1)
            return;
        node_rig_run(&f->rig, 50);
    }
}

static void declare(struct fixture *f, const char *field)
{
    set_index(f, RPC_DECLARE_INDEX, field);
}

static void put(struct fixture *f, const char *key, struct bytes value)
{
    assert_string_equal(await(f, node_rig_put(&f->rig, 0, key, value, &f->options)), "");
}

/* Each has the field `n`, which is 1, and the array `tags`, which holds 0 to TAGS - 1. */
static void put_documents(struct fixture *f, unsigned first, unsigned count)
{
    CLEANUP(buffer_fini) struct buffer value = {0};
    char part[24];

    for (unsigned tag = 0; tag < TAGS; tag++) {
        (void)snprintf(part, sizeof(part), "%s%u", tag ? "," : "{\"n\":1,\"tags\":[", tag);
        buffer_append(&value, part, strlen(part));
    }
    buffer_append(&value, "]}", 2);
    for (unsigned i = first; i < first + count; i++) {
        (void)snprintf(part, sizeof(part), "k%u", i);
        put(f, part, buffer_bytes(&value));
    }
}

static struct rpc_options query_options(const char *query)
{
    return (struct rpc_options){.set = RPC_OPTION_QUERY | RPC_OPTION_LIMIT | RPC_OPTION_R,
                                .query = text(query),
                                .limit = 100,
                                .r = RPC_QUORUM_ALL};
}

static const char by_n[] = "{\"where\":{\"n\":1}}", by_tag[] = "{\"where\":{\"tags\":7}}";

static uint32_t begin_query(struct fixture *f, const char *query)
{
    const struct rpc_options options = query_options(query);

    return node_rig_ask(&f->rig, 0, RPC_SCAN, &options);
}

static const msgpack_object_array *array_in(struct fixture *f, uint32_t request, const char *name,
                                            struct unpacked *ret_answer)
{
    struct rpc_response response;

    assert_string_equal(await(f, request), "");
    assert_false(rpc_response_decode(buffer_bytes(&f->rig.answers[request].bytes), &response));
    assert_true(unpack_part(ret_answer, response.result));
    return &unpack_find(&ret_answer->root, name)->via.array;
}

static unsigned count_in(struct fixture *f, uint32_t request, const char *name)
{
    CLEANUP(unpacked_fini) struct unpacked answer = {0};

    return array_in(f, request, name, &answer)->size;
}

static unsigned found(struct fixture *f, const char *query)
{
    return count_in(f, begin_query(f, query), "entries");
}

static void assert_fails(struct fixture *f, uint32_t request, const char *error, const char *words)
{
    assert_string_equal(await(f, request), error);
    assert_true(answer_has(f, request, words));
}

static uint32_t scan_keys(struct fixture *f)
{
    return node_rig_ask(&f->rig, 0, RPC_SCAN, NULL);
}

/* A figure of the first index in the answer to `indexes`. */
static uint64_t reported(struct fixture *f, const char *name)
{
    CLEANUP(unpacked_fini) struct unpacked answer = {0};
    const uint32_t request = node_rig_ask(&f->rig, 0, RPC_INDEXES, NULL);

    return unpack_find(array_in(f, request, "indexes", &answer)->ptr, name)->via.u64;
}

static bool says(struct fixture *f, enum rpc_method method, const char *words)
{
    return answer_has(f, node_rig_ask(&f->rig, 0, method, NULL), words);
}

/* --- nodes --- */

static struct replica *replica_of(struct fixture *f, unsigned machine)
{
    return &f->rig.machines[machine].node->replica;
}

/* The index of the bucket's plain keys, or NULL. */
static struct sorted_index *index_at(struct fixture *f, unsigned machine, const char *field)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};

    assert_null(index_fields_add(&fields, text(field)));
    return secondary_find(replica_of(f, machine),
                          (struct sorted_name){text("b"), false, buffer_bytes(&fields)});
}

static struct sorted_index *index_of_keys(struct fixture *f, const char *bucket)
{
    return sorted_use(replica_of(f, 0), (struct sorted_name){.bucket = text(bucket)});
}

static struct fixture *indexed(void **state, unsigned nodes, const char *field)
{
    struct fixture *f = *state;

    form(f, nodes, MIN(nodes, 3U));
    put_documents(f, 0, DOCUMENTS);
    declare(f, field);
    node_rig_run(&f->rig, 1000);
    return f;
}

static void restart(struct fixture *f, unsigned machine)
{
    node_rig_kill(&f->rig, machine);
    node_rig_run(&f->rig, 100);
    node_rig_start(&f->rig, machine);
    node_rig_run(&f->rig, 3000);
}

static void stall_reads(struct fixture *f, bool stall)
{
    for (unsigned i = 0; i < f->rig.count; i++)
        f->rig.machines[i].reads_stall = stall;
    node_rig_release(&f->rig);
}

/* Leaves so much memory beside what the indexes take now. Of a small `memory_max`, keys may take
 * two fifths. */
static void leave_spare(struct fixture *f, int64_t bytes)
{
    struct replica *replica = replica_of(f, 0);

    replica->env->config.memory_max = (replica_key_memory(replica) + bytes) * 16 / 15 * 5 / 2;
    node_rig_run(&f->rig, 500);
}

/* Runs the nodes, and returns how often a build of the index has failed meanwhile. */
static unsigned failures_in(struct fixture *f, const struct sorted_index *index, unsigned seconds)
{
    unsigned failures = 0;

    for (unsigned i = 0; i < seconds; i++) {
        const uint64_t since_ms = index->shortage.since_ms;

        node_rig_run(&f->rig, 1000);
        failures += index->shortage.since_ms != since_ms;
    }
    return failures;
}

/* --- following the declarations --- */

static void test_a_declaration_builds_and_a_drop_frees_without_any_query(void **state)
{
    struct fixture *f = indexed(state, 3, "tags[]");

    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(replica_of(f, i)->sorted.sets.count, 2);
        assert_int_equal(index_at(f, i, "tags[]")->set.counts.entries, DOCUMENTS * TAGS);
    }
    assert_string_equal(await(f, node_rig_put_register(&f->rig, 0, "r", text("{\"tags\":7}"))), "");
    put(f, "odd", text("no JSON"));
    assert_true(says(f, RPC_INDEXES, "ready") && says(f, RPC_INDEXES, "tags[]"));
    assert_int_equal(reported(f, "percent"), 100);
    assert_int_equal(reported(f, "entries"), DOCUMENTS * TAGS + 1);
    assert_int_equal(reported(f, "without_term"), 1);
    assert_int_equal(reported(f, "too_many_terms"), 0);
    assert_int_equal(reported(f, "bytes"), replica_of(f, 0)->sorted.sets.bytes);
    set_index(f, RPC_DROP_INDEX, "tags[]");
    node_rig_run(&f->rig, 1000);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(sorted_memory(&replica_of(f, i)->sorted), 0);
}

static struct sorted_name name_of_n(struct buffer *fields)
{
    assert_null(index_fields_add(fields, text("n")));
    return (struct sorted_name){text("b"), false, buffer_bytes(fields)};
}

/* store/state still lists the index, as after a crash just before the drop reached the loop. */
static void test_a_start_frees_an_index_that_the_epoch_lacks(void **state)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};
    struct fixture *f = *state;

    form(f, 3, 3);
    (void)sorted_find_or_add(replica_of(f, 1), name_of_n(&fields));
    node_rig_run(&f->rig, 6000);
    assert_true(index_at(f, 1, "n")->listed);
    restart(f, 1);
    assert_int_equal(replica_of(f, 1)->sorted.sets.count, 0);
}

static void test_a_start_has_the_indexes_before_it_knows_the_epoch(void **state)
{
    struct fixture *f = *state;
    const struct node_rig_machine *machine;
    struct node_config config;
    struct env env;
    struct peers peers = {.env = &env};
    struct replica replica;
    char error[NODE_ERROR_SIZE];

    form(f, 1, 1);
    declare(f, "n");
    node_rig_run(&f->rig, 1000);
    machine = &f->rig.machines[0];
    config = machine->node->env.config;
    config.state_file = disk_small(&machine->disk, NODE_FILE_STATE);
    config.format_file = disk_small(&machine->disk, NODE_FILE_FORMAT);
    env = (struct env){.config = config};
    replica_init(&replica, &env, &(struct cluster){0}, &peers);
    assert_int_equal(replica_load(&replica, error), 0);
    assert_int_equal(replica.sorted.secondary_count, 2);
    replica_fini(&replica);
}

static void test_a_wiped_node_fills_its_index(void **state)
{
    struct fixture *f = indexed(state, 3, "n");

    node_rig_kill(&f->rig, 1);
    disk_wipe(&f->rig.machines[1].disk);
    f->rig.machines[1].wipes++;
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 3000);
    assert_int_equal(index_at(f, 1, "n")->set.counts.entries, DOCUMENTS);
    assert_int_equal(found(f, by_n), DOCUMENTS);
}

static void test_an_index_of_an_empty_bucket_needs_no_build(void **state)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};
    struct fixture *f = indexed(state, 1, "n");
    struct sorted_name name = name_of_n(&fields);

    name.bucket = text("empty");
    assert_int_equal(sorted_find_or_add(replica_of(f, 0), name)->state, SORTED_READY);
}

static void test_an_index_without_entries_is_ready_after_a_restart(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    declare(f, "n");
    for (unsigned i = 0; i < 3; i++) {
        restart(f, i);
        assert_int_equal(index_at(f, i, "n")->state, SORTED_READY);
    }
    assert_int_equal(found(f, by_n), 0);
}

static void test_a_peers_list_has_and_creates_no_secondary_index(void **state)
{
    CLEANUP(buffer_fini) struct buffer list = {0};
    struct fixture *f = indexed(state, 1, "n");
    struct replica *replica = replica_of(f, 0);

    sorted_list(replica, &list);
    assert_int_equal(list.size, 0);
    secondary_save(replica, &list);
    set_index(f, RPC_DROP_INDEX, "n");
    sorted_adopt(replica, buffer_bytes(&list), true);
    assert_int_equal(replica->sorted.sets.count, 0);
}

static void test_an_owner_that_lacks_the_declaration_makes_the_query_wait(void **state)
{
    struct fixture *f = indexed(state, 3, "n");
    struct replica *behind = replica_of(f, 1);
    uint32_t request;

    while (behind->sorted.sets.count > 0)
        sorted_drop(behind, 0);
    request = begin_query(f, by_n);
    assert_fails(f, request, "timeout", "beta is building the bucket's secondary index (0 % done)");
    assert_true(answer_has(f, request, "reason\250building"));
    assert_int_equal(behind->sorted.sets.count, 0);
    request = begin_query(f, by_n);
    secondary_enter_epoch(behind);
    assert_int_equal(count_in(f, request, "entries"), DOCUMENTS);
}

static void test_a_drop_ends_a_build_and_the_query_that_waits_for_it(void **state)
{
    struct fixture *f = indexed(state, 3, "tags[]");
    struct rpc_options patient = query_options(by_n);
    uint32_t request;

    patient.set |= RPC_OPTION_TIMEOUT_MS;
    patient.timeout_ms = MINUTE_MS;
    stall_reads(f, true);
    declare(f, "n");
    request = node_rig_ask(&f->rig, 0, RPC_SCAN, &patient);
    node_rig_run(&f->rig, 100);
    assert_true(says(f, RPC_INDEXES, "building"));
    set_index(f, RPC_DROP_INDEX, "n");
    assert_fails(f, request, "bad_request", "no_index");
    declare(f, "n");
    stall_reads(f, false);
    assert_int_equal(found(f, by_n), DOCUMENTS);
}

static void test_a_query_survives_a_drop_while_its_owners_read(void **state)
{
    struct fixture *f = indexed(state, 3, "n");
    struct replica *owner = replica_of(f, 1);
    uint32_t request;

    stall_reads(f, true);
    request = begin_query(f, by_n);
    node_rig_run(&f->rig, 10);
    assert_true(owner->reads.count > 0);
    while (owner->sorted.sets.count > 0)
        sorted_drop(owner, 0);
    stall_reads(f, false);
    assert_int_equal(count_in(f, request, "entries"), DOCUMENTS);
}

/* --- staying --- */

/* The call saves store/state, which a node does only within a step. */
static bool end_erasing(struct fixture *f)
{
    struct replica *replica = replica_of(f, 0);
    bool done;

    replica->env->effects = &f->rig.machines[0].effects;
    done = sorted_end_erasing(replica);
    replica->env->effects = NULL;
    node_rig_flush(&f->rig, 0);
    return done;
}

static void test_neither_idleness_nor_scans_nor_compaction_drop_an_index(void **state)
{
    struct fixture *f = *state;
    struct replica *replica;

    form(f, 1, 1);
    replica = replica_of(f, 0);
    declare(f, "n");
    sorted_begin_erasing(replica); /* with an empty store */
    assert_true(end_erasing(f));
    assert_int_equal(replica->sorted.secondary_count, 2);
    assert_int_equal(found(f, by_n), 0);
    put_documents(f, 0, 1);
    sorted_begin_erasing(replica);
    node_rig_run(&f->rig, 1000);
    assert_true(end_erasing(f));
    for (unsigned i = 0; i < 3 * SORTED_INDEXES_MAX; i++) {
        struct sorted_index *other =
            sorted_use(replica, (struct sorted_name){.bucket = bytes_of(&i, sizeof(i))});

        if (i >= 2 * SORTED_INDEXES_MAX)
            sorted_set_put(&replica->sorted.sets, &other->set, text("key"), false);
    }
    node_rig_run(&f->rig, 1000);
    assert_int_equal(index_at(f, 0, "n")->used_wall_ms, 0); /* so it has been idle for decades */
    assert_int_equal(replica->sorted.secondary_count, 2);
    assert_int_equal(found(f, by_n), 1);
}

static void test_readiness_does_not_wait_for_a_build(void **state)
{
    struct fixture *f = indexed(state, 3, "tags[]");

    stall_reads(f, true);
    declare(f, "n");
    node_rig_run(&f->rig, 1000);
    assert_int_equal(index_at(f, 0, "n")->state, SORTED_BUILDING);
    assert_null(node_lacks(f->rig.machines[0].node));
}

static void test_a_build_pauses_for_an_index_that_readiness_waits_for(void **state)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};
    struct fixture *f = indexed(state, 1, "tags[]");
    struct replica *replica = replica_of(f, 0);
    const struct sorted_index *secondary = sorted_find_or_add(replica, name_of_n(&fields));
    struct sorted_index *awaited = index_of_keys(f, "b");

    awaited->awaited = true;
    awaited->in_pass = false; /* so that only the other index has work */
    node_rig_run(&f->rig, 1000);
    assert_int_equal(secondary->set.names.count, 0);
    awaited->in_pass = true;
    node_rig_run(&f->rig, 1000);
    assert_int_equal(secondary->set.counts.entries, DOCUMENTS);
}

/* Returns the time that a build has booked. */
static uint64_t booked_for_build(struct fixture *f, const char *field)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};
    struct replica *replica = replica_of(f, 0);
    struct budget *budget = &replica->env->budget;
    const struct sorted_index *index;
    uint64_t booked_us = 0;

    assert_null(index_fields_add(&fields, text(field)));
    index =
        sorted_find_or_add(replica, (struct sorted_name){text("b"), false, buffer_bytes(&fields)});
    for (unsigned ms = 0; index->state != SORTED_READY; ms++) {
        assert_in_range(ms, 0, MINUTE_MS);
        budget->spent_us = 0;
        node_rig_run(&f->rig, 1);
        booked_us += budget->spent_us;
    }
    return booked_us;
}

/* A few records are read one by one, and many by a pass over the log. */
static void test_a_build_books_the_time_for_its_terms(void **state)
{
    static const unsigned counts[] = {3, 100};
    struct fixture *f = *state;

    form(f, 1, 1);
    for (unsigned i = 0; i < ARRAY_SIZE(counts); i++) {
        put_documents(f, i * DOCUMENTS, counts[i]);
        node_rig_run(&f->rig, 1010);
        assert_in_range(booked_for_build(f, "tags[]"), counts[i] * TAGS, counts[i] * TAGS * 10);
        secondary_enter_epoch(replica_of(f, 0)); /* which does not declare it */
    }
    /* So many terms keep the reads of the log short, because requests wait for each. */
    assert_in_range(replica_of(f, 0)->sorted.read_size, 8 * KIB, 64 * KIB);
}

/* --- memory --- */

static void test_an_index_yields_to_writes_after_the_indexes_of_keys_and_comes_back(void **state)
{
    struct fixture *f = indexed(state, 1, "tags[]");
    const struct sorted_index *index = index_at(f, 0, "tags[]"), *keys = index_of_keys(f, "b");
    unsigned count = DOCUMENTS;

    node_rig_run(&f->rig, 1000);
    leave_spare(f, -KIB);
    assert_int_equal(keys->state, SORTED_TOO_LARGE);
    assert_int_equal(found(f, by_tag), count);
    for (; index->state == SORTED_READY; node_rig_run(&f->rig, 500))
        put_documents(f, count++, 1);
    put_documents(f, count++, 1);
    assert_fails(f, begin_query(f, by_tag), "memory_full", "for a secondary index of");
    assert_true(says(f, RPC_INDEXES, "memory_full"));
    assert_in_range(reported(f, "bytes"), 50 * KIB, 200 * KIB);
    assert_int_equal(failures_in(f, index, 20), 0);
    assert_true(says(f, RPC_STATUS, "lacks the memory for a secondary index"));
    leave_spare(f, 300 * KIB);
    assert_int_equal(failures_in(f, index, 5), 0);
    assert_false(says(f, RPC_STATUS, "secondary index"));
    assert_int_equal(found(f, by_tag), count);
}

static void test_a_burst_of_writes_cannot_take_an_index_far_beyond_the_limit(void **state)
{
    struct fixture *f = indexed(state, 1, "tags[]");
    uint64_t begun_ms;

    leave_spare(f, 10 * KIB);
    begun_ms = f->rig.now_ms;
    put_documents(f, DOCUMENTS, 200);
    assert_int_equal(f->rig.now_ms, begun_ms); /* so there was no tick */
    assert_int_equal(index_at(f, 0, "tags[]")->state, SORTED_TOO_LARGE);
}

static void test_neither_a_scan_nor_a_new_declaration_displaces_an_index(void **state)
{
    struct fixture *f = indexed(state, 1, "tags[]");
    struct replica *replica = replica_of(f, 0);

    leave_spare(f, 3 * KIB);
    assert_fails(f, scan_keys(f), "memory_full", "for a sorted index");
    declare(f, "n");
    assert_fails(f, begin_query(f, by_n), "memory_full", "for a secondary index");
    for (unsigned i = 0; i < 100; i++) /* even an empty index takes some memory */
        (void)sorted_use(replica, (struct sorted_name){.bucket = bytes_of(&i, sizeof(i))});
    node_rig_run(&f->rig, 1000);
    assert_int_equal(found(f, by_tag), DOCUMENTS);
}

static void test_a_new_index_without_room_takes_no_query_from_an_older_one(void **state)
{
    struct fixture *f = indexed(state, 1, "n m");

    leave_spare(f, 3 * KIB);
    declare(f, "n");
    node_rig_run(&f->rig, 500);
    assert_int_equal(index_at(f, 0, "n")->state, SORTED_TOO_LARGE);
    assert_int_equal(found(f, by_n), DOCUMENTS);
}

static void test_a_followers_notices_of_expiry_displace_no_index(void **state)
{
    enum { EXPIRING = 8000 }; /* The first 4,096 notices are made in any case. */
    struct fixture *f = indexed(state, 1, "tags[]");
    struct store *store = replica_of(f, 0)->store;
    struct rpc_options brief = {.set = RPC_OPTION_TTL_MS, .ttl_ms = 2000};
    uint64_t before;

    put_documents(f, DOCUMENTS, 400);
    for (unsigned i = 0; i < EXPIRING; i++) {
        char key[8];

        (void)snprintf(key, sizeof(key), "e%u", i);
        assert_string_equal(await(f, node_rig_put(&f->rig, 0, key, text("{}"), &brief)), "");
        f->rig.answers[f->rig.requests--].count = 0; /* the rig has too few ids */
    }
    leave_spare(f, 450 * KIB);
    before = store_key_memory(store);
    store_follow_bucket(store, store_bucket_id(text("b"), false));
    assert_int_equal(failures_in(f, index_at(f, 0, "tags[]"), 10), 0);
    assert_true(store_key_memory(store) > before + 100 * KIB);
}

/* Makes an index of keys of about this size, which is in use. */
static struct sorted_index *large_index_of_keys(struct fixture *f, const char *bucket,
                                                uint64_t bytes)
{
    struct sorted_index *index = index_of_keys(f, bucket);

    node_rig_run(&f->rig, 500);
    for (uint64_t i = 0; names_memory(&index->set.names) < bytes; i++)
        sorted_set_put(&replica_of(f, 0)->sorted.sets, &index->set, bytes_of(&i, sizeof(i)), false);
    return index;
}

/* Declares an index of about 1,200 KiB, which fits only in place of the given index of keys. */
static const struct sorted_index *declare_beside(struct fixture *f, const struct sorted_index *keys)
{
    assert_true(names_memory(&keys->set.names) >= 3000 * KIB);
    put_documents(f, DOCUMENTS, 200);
    leave_spare(f, 100 * KIB);
    declare(f, "tags[]");
    node_rig_run(&f->rig, 5000);
    return index_at(f, 0, "tags[]");
}

static void test_a_build_waits_until_an_index_of_keys_is_idle(void **state)
{
    struct fixture *f = indexed(state, 1, "n");
    struct sorted_index *keys = large_index_of_keys(f, "other", 3000 * KIB);
    const struct sorted_index *index = declare_beside(f, keys);

    assert_int_equal(index->state, SORTED_TOO_LARGE);
    assert_int_equal(failures_in(f, index, 10), 0);
    assert_int_equal(keys->state, SORTED_READY);
    keys->used_wall_ms -= 10 * MINUTE_MS;
    node_rig_run(&f->rig, 5000);
    assert_int_equal(keys->state, SORTED_TOO_LARGE);
    assert_int_equal(index->state, SORTED_READY);
}

/* Writes fill a secondary index even while its build pauses for the indexes of keys. */
static void test_a_build_spares_an_index_of_keys_that_a_start_builds_again(void **state)
{
    struct fixture *f = indexed(state, 1, "n");
    struct sorted_index *keys = large_index_of_keys(f, "other", 3000 * KIB);

    keys->state = SORTED_BUILDING;
    keys->awaited = true;
    (void)declare_beside(f, keys);
    put_documents(f, DOCUMENTS + 200, 32);
    node_rig_run(&f->rig, 500);
    assert_int_equal(index_at(f, 0, "tags[]")->state, SORTED_TOO_LARGE);
    assert_int_equal(keys->state, SORTED_BUILDING);
}

static void test_the_first_scan_of_a_bucket_ends_no_build(void **state)
{
    struct fixture *f = indexed(state, 1, "n");
    struct sorted_index *keys = large_index_of_keys(f, "other", 3000 * KIB);

    keys->state = SORTED_BUILDING;
    assert_int_equal(declare_beside(f, keys)->state, SORTED_READY);
}

static void test_a_build_displaces_an_idle_index_only_if_it_will_fit_then(void **state)
{
    struct fixture *f = indexed(state, 1, "n");
    struct sorted_index *keys;

    put_documents(f, DOCUMENTS, 200);
    keys = large_index_of_keys(f, "other", 200 * KIB);
    keys->used_wall_ms -= 10 * MINUTE_MS;
    leave_spare(f, 100 * KIB);
    stall_reads(f, true); /* so that only the next writes fill the index */
    declare(f, "tags[]");
    put_documents(f, DOCUMENTS + 200, 32);
    node_rig_run(&f->rig, 500);
    stall_reads(f, false);
    assert_int_equal(index_at(f, 0, "tags[]")->state, SORTED_TOO_LARGE);
    assert_in_range(index_at(f, 0, "tags[]")->needed_bytes, 600 * KIB, 2400 * KIB);
    assert_int_equal(keys->state, SORTED_READY);
    large_index_of_keys(f, "other", 3000 * KIB)->used_wall_ms -= 10 * MINUTE_MS;
    leave_spare(f, 100 * KIB);
    node_rig_run(&f->rig, 5000);
    assert_int_equal(keys->state, SORTED_TOO_LARGE);
    assert_int_equal(index_at(f, 0, "tags[]")->state, SORTED_READY);
}

static void test_builds_that_fail_become_rare(void **state)
{
    struct fixture *f = indexed(state, 1, "tags[]");
    struct sorted_index *index = index_at(f, 0, "tags[]");
    unsigned failures = 0;

    leave_spare(f, -20 * KIB);
    for (unsigned second = 0; second < 40; second++) {
        index->shortage.needed_bytes = KIB; /* an estimate that is always too low */
        failures += failures_in(f, index, 1);
    }
    assert_in_range(failures, 3, 6);
}

static void test_an_index_is_built_again_although_its_estimate_is_too_high(void **state)
{
    struct fixture *f = indexed(state, 1, "tags[]");
    struct sorted_index *index = index_at(f, 0, "tags[]");

    leave_spare(f, -20 * KIB);
    index->shortage.needed_bytes *= 100;
    leave_spare(f, 300 * KIB);
    node_rig_run(&f->rig, 2000);
    assert_int_equal(index->state, SORTED_READY);

    leave_spare(f, -20 * KIB);
    f->options = (struct rpc_options){.set = RPC_OPTION_LWW, .lww = true};
    for (unsigned i = 0; i < DOCUMENTS; i++) {
        char key[8];

        (void)snprintf(key, sizeof(key), "k%u", i);
        put(f, key, text("{\"tags\":[7]}"));
    }
    node_rig_run(&f->rig, 2000);
    assert_int_equal(index->state, SORTED_TOO_LARGE);
    index->shortage.since_ms -= 60 * MINUTE_MS;
    node_rig_run(&f->rig, 2000);
    assert_int_equal(found(f, by_tag), DOCUMENTS);
}

static void erase_records(struct replica *replica, unsigned count)
{
    struct merkle_item items[DOCUMENTS];

    assert_int_equal(store_merkle_source(replica->store)
                         .items(replica->store, (struct merkle_range){0}, items, count),
                     count);
    assert_int_equal(replica_erase(replica, items, count), 0);
}

static void test_an_index_is_built_again_when_its_bucket_has_shrunk(void **state)
{
    struct fixture *f = indexed(state, 1, "tags[]");

    leave_spare(f, -20 * KIB);
    assert_int_equal(index_at(f, 0, "tags[]")->state, SORTED_TOO_LARGE);
    erase_records(replica_of(f, 0), DOCUMENTS - 2);
    node_rig_run(&f->rig, 2000);
    assert_int_equal(found(f, by_tag), 2);
}

static void test_the_tenant_whose_indexes_take_the_most_loses_one(void **state)
{
    struct fixture *f = indexed(state, 1, "tags[]");
    struct sorted_index *large = index_at(f, 0, "tags[]"), *small, *own_keys, *other_keys;

    declare(f, "n");
    small = index_at(f, 0, "n");
    assert_int_equal(large->tenant,
                     tenants_of_bucket(&f->rig.machines[0].node->clients, text("b")));
    other_keys = large_index_of_keys(f, "other", 20 * KIB);
    own_keys = large_index_of_keys(f, "own", KIB);
    own_keys->tenant = large->tenant;
    other_keys->tenant = small->tenant = large->tenant + 2;
    leave_spare(f, -KIB);
    assert_int_equal(own_keys->state, SORTED_TOO_LARGE);
    assert_int_equal(other_keys->state, SORTED_READY);
    leave_spare(f, -40 * KIB);
    assert_int_equal(large->state, SORTED_TOO_LARGE);
    assert_int_equal(small->state, SORTED_READY);
}

/* The other loops may find either index a little larger, and must give up the same one. */
static void test_of_two_similar_indexes_the_later_one_yields(void **state)
{
    struct fixture *f = indexed(state, 1, "tags[]");
    const struct sorted_index *earlier = index_at(f, 0, "tags[]"), *later;

    declare(f, "n");
    later = index_at(f, 0, "n");
    for (unsigned i = 0;
         names_memory(&later->set.names) < names_memory(&earlier->set.names) * 3 / 4; i++) {
        char key[64];

        (void)snprintf(key, sizeof(key), "%060u", i);
        put(f, key, text("{\"n\":1,\"tags\":[]}"));
    }
    assert_true(names_memory(&later->set.names) < names_memory(&earlier->set.names));
    leave_spare(f, -KIB);
    assert_int_equal(earlier->state, SORTED_READY);
    assert_int_equal(later->state, SORTED_TOO_LARGE);
}

static uint64_t planned_memory(struct fixture *f)
{
    struct node *node = f->rig.machines[0].node;
    struct event space = {.kind = EVENT_DISK_SPACE,
                          .free_bytes = UINT64_C(1) << 40,
                          .total_bytes = UINT64_C(1) << 41};

    node->capacity = (struct capacity){0}; /* so that any report is news */
    node_rig_feed(&f->rig, 0, &space);
    return node->capacity.memory.own_bytes;
}

static void test_plans_count_the_index(void **state)
{
    struct fixture *f = indexed(state, 1, "tags[]");
    const uint64_t with_index = planned_memory(f), bytes = reported(f, "bytes");

    set_index(f, RPC_DROP_INDEX, "tags[]");
    assert_int_equal(planned_memory(f) + bytes, with_index);
}

/* --- sweeps --- */

/* A member that hands keys over erases them in this way. */
static void test_erasing_a_quarter_of_the_keys_frees_their_entries(void **state)
{
    struct fixture *f = indexed(state, 1, "tags[]");

    erase_records(replica_of(f, 0), DOCUMENTS / 4);
    node_rig_run(&f->rig, 1000);
    assert_int_equal(reported(f, "entries"), DOCUMENTS * TAGS * 3 / 4);
    assert_int_equal(index_at(f, 0, "tags[]")->set.erasures, 0);
}

static void purge_soon(struct node_config *config)
{
    config->epoch_ms = config->purge_delay_ms = 500;
}

static void test_expired_values_leave_the_index_without_a_query(void **state)
{
    struct fixture *f = *state;

    node_rig_init(&f->rig, 3, 3);
    f->rig.configure = purge_soon;
    node_rig_form(&f->rig);
    declare(f, "tags[]");
    f->options.set |= RPC_OPTION_TTL_MS;
    f->options.ttl_ms = 1000;
    put_documents(f, 0, DOCUMENTS);
    assert_int_equal(reported(f, "entries"), DOCUMENTS * TAGS);
    for (unsigned second = 0; reported(f, "bytes") > KIB; second++) {
        assert_in_range(second, 0, 60);
        node_rig_run(&f->rig, 1000);
    }
}

/* --- damage --- */

static void assert_whole_after_repair(struct fixture *f, unsigned count)
{
    f->rig.no_exchange = false;
    repair_start_on_all_members(&f->rig.machines[0].node->background, false);
    for (unsigned second = 0; !index_at(f, 1, "n")->set.whole; second++) {
        assert_in_range(second, 0, 90);
        node_rig_run(&f->rig, 1000);
    }
    assert_int_equal(index_at(f, 1, "n")->set.counts.entries, count);
    assert_int_equal(found(f, by_n), count);
}

static void test_a_damaged_record_leaves_its_partition_incomplete_until_repair(void **state)
{
    struct fixture *f = indexed(state, 3, "tags[]");

    put(f, "victim", text("{\"n\":1,\"mark\":\"FINDME\"}"));
    node_rig_run(&f->rig, 1000);
    f->rig.no_exchange = true;
    damage(f, 1, "FINDME");
    declare(f, "n");
    node_rig_run(&f->rig, 1000);
    assert_fails(f, begin_query(f, by_n), "unavailable", "beta cannot read a record");
    assert_whole_after_repair(f, DOCUMENTS + 1);
}

static void test_damage_before_a_start_leaves_its_partition_incomplete_until_repair(void **state)
{
    struct fixture *f = indexed(state, 3, "n");

    put(f, "victim", text("{\"n\":1,\"mark\":\"FINDME\"}"));
    put_documents(f, DOCUMENTS, 1);
    node_rig_run(&f->rig, 1000);
    f->rig.no_exchange = true;
    damage(f, 1, "FINDME");
    restart(f, 1);
    assert_false(index_at(f, 1, "n")->set.whole);
    assert_string_equal(await(f, begin_query(f, by_n)), "unavailable");
    assert_whole_after_repair(f, DOCUMENTS + 2);
}

static void test_a_marker_with_a_name_leaves_its_partition_incomplete(void **state)
{
    struct fixture *f = indexed(state, 3, "n");
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    struct store_key lost = sorted_key(replica_of(f, 0), index_of_keys(f, "b"), text("lost"), room);

    f->rig.no_exchange = true;
    store_set_fingerprint(replica_of(f, 1)->store, &lost);
    assert_int_equal(replica_put_damage_marker(replica_of(f, 1), &lost), 0);
    assert_fails(f, begin_query(f, by_n), "unavailable", "beta cannot read a record");
    put(f, "lost", text("{\"n\":1}"));
    assert_whole_after_repair(f, DOCUMENTS + 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_declaration_builds_and_a_drop_frees_without_any_query),
        TEST(test_a_start_frees_an_index_that_the_epoch_lacks),
        TEST(test_a_start_has_the_indexes_before_it_knows_the_epoch),
        TEST(test_a_wiped_node_fills_its_index),
        TEST(test_an_index_of_an_empty_bucket_needs_no_build),
        TEST(test_an_index_without_entries_is_ready_after_a_restart),
        TEST(test_a_peers_list_has_and_creates_no_secondary_index),
        TEST(test_an_owner_that_lacks_the_declaration_makes_the_query_wait),
        TEST(test_a_drop_ends_a_build_and_the_query_that_waits_for_it),
        TEST(test_a_query_survives_a_drop_while_its_owners_read),
        TEST(test_neither_idleness_nor_scans_nor_compaction_drop_an_index),
        TEST(test_readiness_does_not_wait_for_a_build),
        TEST(test_a_build_pauses_for_an_index_that_readiness_waits_for),
        TEST(test_an_index_yields_to_writes_after_the_indexes_of_keys_and_comes_back),
        TEST(test_a_burst_of_writes_cannot_take_an_index_far_beyond_the_limit),
        TEST(test_a_build_books_the_time_for_its_terms),
        TEST(test_neither_a_scan_nor_a_new_declaration_displaces_an_index),
        TEST(test_a_new_index_without_room_takes_no_query_from_an_older_one),
        TEST(test_a_followers_notices_of_expiry_displace_no_index),
        TEST(test_a_build_waits_until_an_index_of_keys_is_idle),
        TEST(test_a_build_spares_an_index_of_keys_that_a_start_builds_again),
        TEST(test_the_first_scan_of_a_bucket_ends_no_build),
        TEST(test_a_build_displaces_an_idle_index_only_if_it_will_fit_then),
        TEST(test_builds_that_fail_become_rare),
        TEST(test_an_index_is_built_again_although_its_estimate_is_too_high),
        TEST(test_an_index_is_built_again_when_its_bucket_has_shrunk),
        TEST(test_the_tenant_whose_indexes_take_the_most_loses_one),
        TEST(test_of_two_similar_indexes_the_later_one_yields),
        TEST(test_plans_count_the_index),
        TEST(test_erasing_a_quarter_of_the_keys_frees_their_entries),
        TEST(test_expired_values_leave_the_index_without_a_query),
        TEST(test_a_damaged_record_leaves_its_partition_incomplete_until_repair),
        TEST(test_damage_before_a_start_leaves_its_partition_incomplete_until_repair),
        TEST(test_a_marker_with_a_name_leaves_its_partition_incomplete),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
