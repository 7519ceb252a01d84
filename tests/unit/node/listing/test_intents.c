/* SPDX-License-Identifier: Apache-2.0
 *
 * What listings, scans, queries, followers, watches and drops make of a register that a transaction
 * has left locked, among three whole nodes. Each key begins with its own letter, and each value is
 * {"n":DIGIT}. A transaction's `unlock` is lost, and in some tests also the `ask` that replaces it.
 */
#include "node/listing/changes.h"
#include "proto/model/transaction_step.h"
#include "proto/msgpack/tree.h"
#include "tests/unit/node/machine_fixture.h"

#include <stdio.h>

enum { COORDINATOR, GUESTS_PROPOSER, HOMES_PROPOSER };
enum { PATIENT_MS = 20000, AT_ONCE_MS = 100, DIGIT_AT = 5, DELETE = 0, CHECK = -1 };
enum ending { REFUSED, COMMITTED };

static bool loses_asks, loses_rounds_of_home;
static struct rpc_options follower; /* Its cursor looks into an answer. */

static const char *await(struct fixture *f, uint32_t request)
{
    for (unsigned ms = 0; ms <= PATIENT_MS && !node_rig_code(&f->rig, request); ms++)
        node_rig_run(&f->rig, 1);
    return code(f, request);
}

static bool answer_has(struct fixture *f, uint32_t request, const char *words)
{
    const struct buffer *answer = &f->rig.answers[request].bytes;

    return memmem(answer->data, answer->size, words, strlen(words)) != NULL;
}

/* --- registers and transactions --- */

struct name {
    char text[NODE_RIG_KEY_SIZE];
    struct key_preflist preflist;
};

/* The letter "z" is for the home. */
static struct name name_of(struct fixture *f, char letter)
{
    const struct cluster *cluster = &node_of(f, 0)->cluster;
    const uint64_t proposer = node_rig_id(letter == 'z' ? HOMES_PROPOSER : GUESTS_PROPOSER);
    struct name name;

    for (unsigned i = 0;; i++) {
        (void)snprintf(name.text, sizeof(name.text), "%c%u", letter, i);
        cluster_register_preflist(cluster, cluster->epoch, text("b"), text(name.text),
                                  &name.preflist);
        if (preflist_member(&name.preflist, 0)->id == proposer)
            return name;
    }
}

static const char *document(int n)
{
    static char value[24];

    (void)snprintf(value, sizeof(value), "{\"n\":%d}", n);
    return value;
}

static uint32_t ask_for(struct fixture *f, char letter, struct rpc_request request)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    const struct name name = name_of(f, letter);

    request.id = ++f->rig.requests;
    request.bucket = text("b");
    request.key = text(name.text);
    rpc_request_encode(&request, &bytes);
    node_rig_feed(&f->rig, COORDINATOR,
                  &(struct event){.kind = EVENT_CLIENT_BYTES,
                                  .from = NODE_RIG_CLIENT,
                                  .bytes = buffer_bytes(&bytes)});
    return request.id;
}

static void put_for(struct fixture *f, char letter, int n, uint64_t ttl_ms)
{
    const struct rpc_request request = {
        .method = RPC_REGISTER_PUT,
        .value = text(document(n)),
        .options = {.set = ttl_ms ? RPC_OPTION_TTL_MS : 0, .ttl_ms = ttl_ms}};

    assert_string_equal(await(f, ask_for(f, letter, request)), "");
    node_rig_run(&f->rig, 20);
}

static void put(struct fixture *f, char letter, int n)
{
    put_for(f, letter, n, 0);
}

static bool lose_steps(void *, unsigned from, unsigned, const struct message *message)
{
    struct rpc_request request;
    struct rpc_refusal why;
    struct step step;

    if (message->kind == MESSAGE_JOIN)
        return !loses_rounds_of_home || !memchr(message->key.data, 'z', message->key.size);
    if (message->kind != MESSAGE_FORWARD ||
        rpc_request_decode(message->payload, &request, &why) != 0 ||
        request.method != RPC_REGISTER_STEP || !step_decode(request.value, &step))
        return true;
    return !(step.kind == STEP_UNLOCK && from != GUESTS_PROPOSER) &&
           !(step.kind == STEP_ASK && loses_asks);
}

static void pack_item(struct fixture *f, char letter, int n, struct buffer *items)
{
    const struct name name = name_of(f, letter);

    pack_map(items, 3);
    pack_entry_str(items, "bucket", "b");
    pack_entry_str(items, "key", name.text);
    if (n == DELETE)
        pack_entry_bool(items, "delete", true);
    else if (n == CHECK)
        pack_entry_bool(items, "if_exists", true);
    else
        pack_entry_str(items, "put", document(n));
}

/* Leaves the register locked by a transaction whose client has its answer. */
static void leave_locked(struct fixture *f, char letter, int n, enum ending ending)
{
    CLEANUP(buffer_fini) struct buffer items = {0};
    uint32_t request;

    pack_array(&items, 2);
    pack_item(f, letter, n, &items);
    pack_item(f, 'z', ending == COMMITTED ? DELETE : CHECK, &items);
    request = node_rig_batch(&f->rig, COORDINATOR, RPC_REGISTER_COMMIT, buffer_bytes(&items), NULL);
    assert_string_equal(await(f, request), ending == COMMITTED ? "" : "conflict");
    node_rig_run(&f->rig, 20);
}

/* --- readers --- */

static void open_result(struct fixture *f, uint32_t request, struct unpacked *ret_result)
{
    struct rpc_response response;

    assert_string_equal(await(f, request), "");
    assert_false(rpc_response_decode(buffer_bytes(&f->rig.answers[request].bytes), &response));
    assert_true(unpack_part(ret_result, response.result));
}

/* Notes the entry's digit, or "-" if it has no value, and "?" if it is unsettled. */
static void note_entry(const msgpack_object *entry, char seen[static 26][3])
{
    const msgpack_object *values = unpack_find(entry, "values");
    const msgpack_object *state = values ? values->via.array.ptr : entry;
    char *at = seen[unpack_find(entry, "key")->via.bin.ptr[0] - 'a'];
    struct bytes value;

    at[0] = unpack_bytes(unpack_find(state, "value"), &value) ? (char)value.data[DIGIT_AT] : '-';
    at[1] = unpack_find(state, "unsettled") ? '?' : 0;
}

/* Reads all pages, or only one if there is a limit. Returns the entries other than the home's, as
 * in "a1b2?". */
static const char *walk(struct fixture *f, enum rpc_method method, struct rpc_options *options)
{
    static char shown[128];
    char seen[26][3] = {0};
    bool more = true;

    options->set |= RPC_OPTION_REGISTERS | RPC_OPTION_RETURN_BODY | RPC_OPTION_CURSOR;
    options->registers = options->return_body = true;
    while (more) {
        CLEANUP(unpacked_fini) struct unpacked page = {0};
        msgpack_object_array entries;

        open_result(f, node_rig_ask(&f->rig, COORDINATOR, method, options), &page);
        entries = unpack_find(&page.root, "entries")->via.array;
        for (unsigned i = 0; i < entries.size; i++)
            note_entry(&entries.ptr[i], seen);
        more = unpack_bytes(unpack_find(&page.root, "cursor"), &options->cursor) && !options->limit;
        if (method == RPC_FOLLOW)
            more = !unpack_find(&page.root, "caught_up")->via.boolean;
    }
    shown[0] = 0;
    for (int letter = 'a'; letter < 'z'; letter++) {
        if (seen[letter - 'a'][0])
            (void)snprintf(shown + strlen(shown), 4, "%c%.2s", letter, seen[letter - 'a']);
    }
    return shown;
}

static const char *export(struct fixture *f)
{
    return walk(f, RPC_LIST, &(struct rpc_options){.set = RPC_OPTION_DELETED, .deleted = true});
}

static const char *list(struct fixture *f)
{
    return walk(f, RPC_LIST, &(struct rpc_options){0});
}

static const char *scan(struct fixture *f)
{
    return walk(f, RPC_SCAN, &(struct rpc_options){0});
}

static struct rpc_options query_of(const char *query)
{
    return (struct rpc_options){.set = RPC_OPTION_QUERY, .query = text(query)};
}

static const char *query_for(struct fixture *f, const char *query)
{
    struct rpc_options options = query_of(query);

    return walk(f, RPC_SCAN, &options);
}

static const char *query_all(struct fixture *f)
{
    return query_for(f, "{\"order_by\":\"n\"}");
}

static const char *follow(struct fixture *f)
{
    return walk(f, RPC_FOLLOW, &follower);
}

static const char *(*const readers[])(struct fixture *) = {list, scan, query_all};

/* The register "a" has the value 1, and the bucket has an index on "n". */
static struct fixture *formed(void **state)
{
    struct fixture *f = *state;
    const struct bytes fields = text("\x91\xa1n");
    uint32_t request;

    form(f, 3, 3);
    node_rig_run(&f->rig, 3000);
    do {
        node_rig_run(&f->rig, 50);
        request = node_rig_batch(&f->rig, 0, RPC_DECLARE_INDEX, fields, NULL);
        assert_string_equal(await(f, request), "");
    } while (node_rig_number(&f->rig, request, "declared", NULL) != 1);
    put(f, 'a', 1);
    for (unsigned i = 0; i < ARRAY_SIZE(readers); i++)
        assert_string_equal(readers[i](f), "a1");
    follower = (struct rpc_options){.set = RPC_OPTION_WAIT_MS};
    (void)follow(f);
    f->rig.filter = lose_steps;
    loses_asks = loses_rounds_of_home = false;
    return f;
}

/* --- transactions whose outcome can be learned --- */

static void test_no_page_misses_a_commit_whose_guest_is_still_locked(void **state)
{
    struct fixture *f = formed(state);

    for (unsigned i = 0; i < ARRAY_SIZE(readers); i++) {
        leave_locked(f, 'b', 2, COMMITTED);
        assert_string_equal(readers[i](f), "a1b2");
        leave_locked(f, 'b', 3, COMMITTED);
        assert_string_equal(readers[i](f), "a1b3");
        leave_locked(f, 'b', DELETE, COMMITTED);
        assert_string_equal(readers[i](f), "a1");
    }
}

static void test_no_page_shows_a_refused_change(void **state)
{
    struct fixture *f = formed(state);

    for (unsigned i = 0; i < ARRAY_SIZE(readers); i++) {
        leave_locked(f, 'a', 2, REFUSED);
        leave_locked(f, 'b', 2, REFUSED);
        assert_string_equal(readers[i](f), "a1");
        leave_locked(f, 'a', DELETE, REFUSED);
        assert_string_equal(readers[i](f), "a1");
    }
}

static void test_a_page_of_one_owner_shows_no_pending_value(void **state)
{
    struct fixture *f = formed(state);

    leave_locked(f, 'a', 2, REFUSED);
    leave_locked(f, 'b', 2, REFUSED);
    assert_string_equal(walk(f, RPC_LIST, &(struct rpc_options){.set = RPC_OPTION_R, .r = 1}),
                        "a1");
    assert_string_equal(walk(f, RPC_SCAN, &(struct rpc_options){.set = RPC_OPTION_R, .r = 1}),
                        "a1");
}

static void test_a_query_finds_a_locked_register_by_the_value_that_counts(void **state)
{
    struct fixture *f = formed(state);

    leave_locked(f, 'a', 2, COMMITTED);
    assert_string_equal(query_for(f, "{\"where\":{\"n\":2}}"), "a2");
    leave_locked(f, 'a', 3, COMMITTED);
    assert_string_equal(query_for(f, "{\"where\":{\"n\":2}}"), "");
    leave_locked(f, 'a', 4, REFUSED);
    assert_string_equal(query_for(f, "{\"where\":{\"n\":3}}"), "a3");
    leave_locked(f, 'a', 4, REFUSED);
    assert_string_equal(query_for(f, "{\"where\":{\"n\":4}}"), "");
}

static void test_a_follower_gets_a_commit_and_no_refused_value(void **state)
{
    struct fixture *f = formed(state);

    leave_locked(f, 'a', 2, COMMITTED);
    assert_string_equal(follow(f), "a2");
    assert_string_equal(follow(f), "a2"); /* Its get has unlocked it, which has stored the value. */
    leave_locked(f, 'a', 3, REFUSED);
    assert_string_equal(follow(f), "");
    leave_locked(f, 'a', DELETE, COMMITTED);
    assert_string_equal(follow(f), "a-");
}

static void test_a_follower_gets_no_register_that_a_commit_has_left_as_it_was(void **state)
{
    struct fixture *f = formed(state);

    f->rig.filter = NULL;
    put(f, 'a', 2);
    assert_string_equal(follow(f), "a2");
    leave_locked(f, 'a', 3, REFUSED);
    leave_locked(f, 'b', 3, REFUSED); /* It has never had a value. */
    leave_locked(f, 'a', CHECK, COMMITTED);
    assert_string_equal(follow(f), "");
}

/* Some of these registers share a partition, whose report is then cut short between them. */
static void test_small_pages_miss_no_change_that_a_check_has_followed(void **state)
{
    struct fixture *f = formed(state);
    char wanted[2 * 26] = "";

    f->rig.filter = NULL;
    for (int letter = 'a'; letter < 'z'; letter++) {
        put(f, (char)letter, 2);
        (void)snprintf(wanted + strlen(wanted), 3, "%c2", letter);
    }
    for (int letter = 'a'; letter < 'z'; letter++)
        leave_locked(f, (char)letter, CHECK, COMMITTED);
    follower.set |= RPC_OPTION_LIMIT;
    follower.limit = 1;
    assert_string_equal(follow(f), wanted);
}

static void test_a_follower_gets_the_expiry_of_a_register_that_was_checked(void **state)
{
    struct fixture *f = formed(state);

    f->rig.filter = NULL;
    put_for(f, 'a', 2, 1000);
    assert_string_equal(follow(f), "a2");
    leave_locked(f, 'a', CHECK, COMMITTED);
    node_rig_run(&f->rig, 5000);
    assert_string_equal(follow(f), "a-");
}

static void test_a_watch_ends_with_a_commit_and_not_with_a_refusal(void **state)
{
    struct fixture *f = formed(state);
    const struct rpc_options waits = {.set = RPC_OPTION_WAIT_MS | RPC_OPTION_VERSION,
                                      .wait_ms = PATIENT_MS};
    const uint32_t watch =
        ask_for(f, 'b', (struct rpc_request){.method = RPC_REGISTER_GET, .options = waits});

    leave_locked(f, 'b', 2, REFUSED);
    node_rig_run(&f->rig, 1000);
    assert_string_equal(code(f, watch), "no answer");
    leave_locked(f, 'b', 3, COMMITTED);
    node_rig_run(&f->rig, 500);
    assert_string_equal(code(f, watch), "");
    assert_int_equal(node_rig_bytes(&f->rig, watch, "value").data[DIGIT_AT], '3');
}

static void test_a_drop_deletes_what_a_commit_has_left_locked(void **state)
{
    struct fixture *f = formed(state);
    struct rpc_options options = {.set = RPC_OPTION_REGISTERS | RPC_OPTION_CURSOR,
                                  .registers = true};
    int64_t dropped = 0;

    leave_locked(f, 'a', 2, COMMITTED);
    leave_locked(f, 'b', 2, COMMITTED);
    leave_locked(f, 'c', 2, REFUSED);
    do {
        const uint32_t request = node_rig_ask(&f->rig, 0, RPC_DROP, &options);

        assert_string_equal(await(f, request), "");
        dropped += node_rig_number(&f->rig, request, "dropped", NULL);
        options.cursor = node_rig_bytes(&f->rig, request, "cursor");
    } while (options.cursor.size > 0);
    assert_int_equal(dropped, 2);
    assert_string_equal(list(f), "");
}

/* Returns the flags with which a backup gets the register. */
static unsigned flags_for_backup(struct fixture *f, char letter)
{
    CLEANUP(buffer_fini) struct buffer parameter = {0};
    const uint64_t position = name_of(f, letter).preflist.position;
    struct changes_record record = {0};
    uint32_t request;

    pack_array(&parameter, 4);
    pack_array(&parameter, 0);
    pack_bin_head(&parameter, CHANGES_RANGE_SIZE);
    changes_range_append(&parameter, (struct changes_range){position, position});
    pack_bin_head(&parameter, 0);
    pack_bool(&parameter, false);
    request = node_rig_command(&f->rig, 0, RPC_CHANGES, buffer_bytes(&parameter), NULL);
    assert_string_equal(await(f, request), "");
    assert_true(changes_record_next(
        &(struct reader){.rest = node_rig_bytes(&f->rig, request, "records")}, &record));
    assert_false(answer_has(f, request, document(2)));
    return record.flags;
}

static void test_a_backup_is_told_to_get_a_register_with_a_pending_change(void **state)
{
    struct fixture *f = formed(state);

    put(f, 'c', 1);
    leave_locked(f, 'a', 2, REFUSED);
    leave_locked(f, 'b', 2, COMMITTED);
    leave_locked(f, 'c', CHECK, COMMITTED);
    assert_int_equal(flags_for_backup(f, 'a'), CHANGES_UNSETTLED);
    assert_int_equal(flags_for_backup(f, 'b'), CHANGES_UNSETTLED);
    assert_int_equal(flags_for_backup(f, 'c'), 0);
}

/* --- transactions whose outcome cannot be learned --- */

/* The registers m, n and o are blocked by a put over a value, a new value and a delete. */
static struct fixture *with_blocked(void **state)
{
    struct fixture *f = formed(state);

    put(f, 'm', 5);
    put(f, 'o', 5);
    loses_asks = true;
    leave_locked(f, 'm', 6, COMMITTED);
    leave_locked(f, 'n', 7, COMMITTED);
    leave_locked(f, 'o', DELETE, COMMITTED);
    return f;
}

static void test_only_an_export_passes_a_blocked_register(void **state)
{
    struct fixture *f = with_blocked(state);
    struct rpc_options query = query_of("{\"where\":{\"n\":7}}");
    struct rpc_options blocked = {
        .set = RPC_OPTION_REGISTERS | RPC_OPTION_PREFIX, .registers = true, .prefix = text("m")};

    assert_string_equal(export(f), "a1m6?n7?o5?");
    assert_string_not_equal(await(f, node_rig_ask(&f->rig, 0, RPC_SCAN, &blocked)), "");
    query.set |= RPC_OPTION_REGISTERS;
    query.registers = true;
    assert_string_not_equal(await(f, node_rig_ask(&f->rig, 0, RPC_SCAN, &query)), "");
}

static void test_a_blocked_value_is_shown_although_one_owner_lacks_its_intent(void **state)
{
    struct fixture *f = formed(state);

    leave_locked(f, 'a', DELETE, COMMITTED);
    assert_string_equal(list(f), "");
    loses_asks = f->rig.no_exchange = true;
    node_rig_kill(&f->rig, HOMES_PROPOSER);
    node_rig_run(&f->rig, 100);
    leave_locked(f, 'a', 2, COMMITTED);
    node_rig_start(&f->rig, HOMES_PROPOSER);
    node_rig_run(&f->rig, 1000);
    assert_string_equal(walk(f, RPC_LIST,
                             &(struct rpc_options){.set = RPC_OPTION_R | RPC_OPTION_DELETED,
                                                   .r = 3,
                                                   .deleted = true}),
                        "a2?");
}

static void assert_at_once(struct fixture *f, enum rpc_method method, struct rpc_options options,
                           const char *expected)
{
    const uint64_t begun_ms = f->rig.now_ms;

    assert_string_equal(walk(f, method, &options), expected);
    assert_in_range(f->rig.now_ms - begun_ms, 0, AT_ONCE_MS);
}

static void test_pages_of_other_registers_do_not_wait(void **state)
{
    struct fixture *f = with_blocked(state);
    const struct rpc_options by_prefix = {.set = RPC_OPTION_PREFIX, .prefix = text("a")};
    struct rpc_options first = {.set = RPC_OPTION_LIMIT, .limit = 1};

    assert_at_once(f, RPC_LIST, by_prefix, "a1");
    assert_at_once(f, RPC_SCAN, by_prefix, "a1");
    assert_at_once(f, RPC_SCAN, first, "a1");
    assert_at_once(f, RPC_SCAN, query_of("{\"where\":{\"n\":1}}"), "a1");
    put_for(f, 'b', 0, 1); /* After this expired entry, the query reads more than it needs. */
    first.set |= RPC_OPTION_QUERY;
    first.query = text("{\"order_by\":\"n\"}");
    assert_at_once(f, RPC_SCAN, first, "a1");
}

static void test_a_lock_without_a_change_needs_no_get(void **state)
{
    struct fixture *f = formed(state);
    const uint64_t gets_before = node_of(f, COORDINATOR)->env.counters.register_requests;

    loses_asks = true;
    leave_locked(f, 'a', CHECK, COMMITTED);
    assert_at_once(f, RPC_SCAN, (struct rpc_options){0}, "a1");
    assert_int_equal(node_of(f, COORDINATOR)->env.counters.register_requests, gets_before);
}

/* Only a get can decide an expiry, so the follower of "a" needs the blocked registers' owners. */
static void assert_other_follower_goes_on(void **state, enum rpc_method method)
{
    struct fixture *f = with_blocked(state);
    struct rpc_options other = {.set = RPC_OPTION_WAIT_MS | RPC_OPTION_PREFIX, .prefix = text("a")};

    put(f, 'z', 1); /* A deleted home needs a get, whose success would speak for the owners. */
    (void)walk(f, RPC_FOLLOW, &other);
    if (method == RPC_LIST)
        assert_string_equal(export(f), "a1m6?n7?o5?");
    else
        (void)await(f, node_rig_ask(&f->rig, COORDINATOR, RPC_FOLLOW, &follower));
    put_for(f, 'a', 1, 1);
    assert_at_once(f, RPC_FOLLOW, other, "a-");
}

static void test_a_page_of_blocked_registers_does_not_stop_other_followers(void **state)
{
    assert_other_follower_goes_on(state, RPC_LIST);
}

static void test_a_follower_of_blocked_registers_does_not_stop_other_followers(void **state)
{
    assert_other_follower_goes_on(state, RPC_FOLLOW);
}

static void test_the_wait_for_a_lock_is_counted_while_it_lasts(void **state)
{
    struct fixture *f = formed(state);
    const uint64_t *waited_us = &node_of(f, GUESTS_PROPOSER)->env.counters.lock_wait_us;
    uint32_t get;

    leave_locked(f, 'a', 2, COMMITTED);
    assert_int_equal(*waited_us, 0);
    get = ask_for(f, 'a', (struct rpc_request){.method = RPC_REGISTER_GET});
    node_rig_run(&f->rig, 100);
    assert_in_range(*waited_us, 80000, 100000);
    assert_string_equal(await(f, get), "");
    put(f, 'a', 3);
    assert_in_range(*waited_us, 150000, 220000);
}

static void test_the_home_is_asked_only_about_an_intent_that_is_in_the_way(void **state)
{
    struct fixture *f = formed(state);
    const uint64_t *asks = &node_of(f, GUESTS_PROPOSER)->env.counters.transaction_asks;

    leave_locked(f, 'a', CHECK, COMMITTED);
    node_rig_run(&f->rig, 500);
    assert_string_equal(await(f, ask_for(f, 'a', (struct rpc_request){.method = RPC_REGISTER_GET})),
                        "");
    assert_int_equal(*asks, 0);
    put(f, 'a', 2);
    assert_int_equal(*asks, 1);
}

/* The search for abandoned registers sends the same step as a snapshot. */
static void test_a_peek_ends_an_overdue_intent_that_blocks_nobody(void **state)
{
    CLEANUP(buffer_fini) struct buffer items = {};
    struct fixture *f = formed(state);
    const struct name name = name_of(f, 'a');

    leave_locked(f, 'a', CHECK, COMMITTED);
    node_rig_run(&f->rig, 500);
    pack_array(&items, 1);
    pack_map(&items, 2);
    pack_entry_str(&items, "bucket", "b");
    pack_entry_str(&items, "key", name.text);
    assert_string_equal(await(f, node_rig_batch(&f->rig, COORDINATOR, RPC_REGISTER_SNAPSHOT,
                                                buffer_bytes(&items), NULL)),
                        "");
    assert_int_equal(node_of(f, GUESTS_PROPOSER)->env.counters.transaction_asks, 1);
}

static bool status_says(struct fixture *f, unsigned machine, const char *words)
{
    return answer_has(f, node_rig_status(&f->rig, machine), words);
}

static void test_every_status_tells_of_a_blocked_register_until_it_is_free(void **state)
{
    struct fixture *f = with_blocked(state);

    assert_false(status_says(f, COORDINATOR, "unfinished transaction"));
    loses_asks = false;
    loses_rounds_of_home = true;
    (void)export(f);
    node_rig_run(&f->rig, 5000);
    for (unsigned i = 0; i < f->rig.count; i++)
        assert_true(status_says(f, i, "unfinished transaction"));
    loses_rounds_of_home = false;
    node_rig_run(&f->rig, PATIENT_MS);
    assert_string_equal(scan(f), "a1m6n7");
    for (unsigned i = 0; i < f->rig.count; i++)
        assert_false(status_says(f, i, "unfinished transaction"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_no_page_misses_a_commit_whose_guest_is_still_locked),
        TEST(test_no_page_shows_a_refused_change),
        TEST(test_a_page_of_one_owner_shows_no_pending_value),
        TEST(test_a_query_finds_a_locked_register_by_the_value_that_counts),
        TEST(test_a_follower_gets_a_commit_and_no_refused_value),
        TEST(test_a_watch_ends_with_a_commit_and_not_with_a_refusal),
        TEST(test_a_drop_deletes_what_a_commit_has_left_locked),
        TEST(test_a_backup_is_told_to_get_a_register_with_a_pending_change),
        TEST(test_only_an_export_passes_a_blocked_register),
        TEST(test_a_blocked_value_is_shown_although_one_owner_lacks_its_intent),
        TEST(test_pages_of_other_registers_do_not_wait),
        TEST(test_a_lock_without_a_change_needs_no_get),
        TEST(test_a_page_of_blocked_registers_does_not_stop_other_followers),
        TEST(test_a_follower_of_blocked_registers_does_not_stop_other_followers),
        TEST(test_every_status_tells_of_a_blocked_register_until_it_is_free),
        TEST(test_a_follower_gets_no_register_that_a_commit_has_left_as_it_was),
        TEST(test_small_pages_miss_no_change_that_a_check_has_followed),
        TEST(test_a_follower_gets_the_expiry_of_a_register_that_was_checked),
        TEST(test_the_wait_for_a_lock_is_counted_while_it_lasts),
        TEST(test_the_home_is_asked_only_about_an_intent_that_is_in_the_way),
        TEST(test_a_peek_ends_an_overdue_intent_that_blocks_nobody),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
