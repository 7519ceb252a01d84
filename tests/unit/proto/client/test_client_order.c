/* SPDX-License-Identifier: Apache-2.0
 *
 * The order of one key's writes (proto/client/ORDER.md): the vectors that all libraries share, and
 * the cases that only libshoal has. */
#include "tests/unit/proto/client/client_rig.h"

#include <stdio.h>
#include <stdlib.h>

enum { WRITES_MAX = 32, VALUE_BYTES = 1024, EFFECT_SIZE = 16, LINE_SIZE = 512 };

/* One key of a new client, whose node answers reads and pings at once. Writes are known by their
 * tags. */
struct row {
    struct fixture f;
    uint64_t link;
    uint32_t msgids[WRITES_MAX];
    char effects[WRITES_MAX][EFFECT_SIZE];
};

static void begin_row(struct row *row)
{
    *row = (struct row){0};
    row->link = start_with_one(&row->f);
    row->f.client.unpaced = true;
    row->f.client.value_bytes_max = VALUE_BYTES;
}

static void end_row(struct row *row)
{
    assert_int_equal(row->f.client.lines.count, 0);
    finish(&row->f);
}

static struct shoal_request write_of(enum shoal_method method, unsigned tag)
{
    const bool puts = method == SHOAL_PUT;

    return (struct shoal_request){
        .method = method,
        .bucket = {"b", 1},
        .key = {"k", 1},
        .tag = tag,
        .options = {.set = puts ? SHOAL_OPTION_OVERWRITE : 0, .overwrite = puts}};
}

static struct shoal_request with_body(struct shoal_request write)
{
    write.options.set |= SHOAL_OPTION_RETURN_BODY;
    write.options.return_body = true;
    return write;
}

static struct shoal_request with_size(struct shoal_request write, size_t size)
{
    static const char value[8 * VALUE_BYTES];

    assert_true(size <= sizeof(value));
    write.value = shoal_view(value, size);
    return write;
}

static void call(struct row *row, struct shoal_request request)
{
    uint64_t id;

    assert_in_range(request.tag, 1, WRITES_MAX - 1);
    assert_int_equal(client_submit(&row->f.client, &request, row->f.now_us, &row->f.effects, &id),
                     0);
}

/* The context is that single byte, or nil for 0. */
static void answer_context(struct row *row, uint32_t msgid, uint8_t context)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    rpc_answer_begin(&buffer, msgid);
    pack_map(&buffer, 2);
    pack_str(&buffer, "sizes");
    pack_array(&buffer, 0);
    pack_str(&buffer, "context");
    if (context)
        pack_bin(&buffer, bytes_of(&context, 1));
    else
        pack_nil(&buffer);
    answer_bytes(&row->f, row->link, &buffer);
}

static void succeed(struct row *row, unsigned tag)
{
    answer_context(row, row->msgids[tag], (uint8_t)tag);
}

static void refuse(struct row *row, unsigned tag, bool may_apply)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    rpc_error_encode(&buffer, row->msgids[tag], may_apply ? RPC_TIMEOUT : RPC_BAD_REQUEST, "no",
                     &RPC_MAY_APPLY(may_apply));
    answer_bytes(&row->f, row->link, &buffer);
}

/* Answers the reads and pings, and notes the writes. Unlike `hear`, it also takes invalid ones. */
static void note_sent(struct row *row)
{
    struct client *client = &row->f.client;
    struct rpc_refusal refusal;
    struct rpc_request request;
    struct bytes output;
    size_t size;

    while ((output = client_output(client, row->link)).size > 0) {
        const struct pending *pending;

        assert_int_equal(message_size(output, &scan_request, &size, NULL), 0);
        assert_int_not_equal(rpc_request_decode(bytes_of(output.data, size), &request, &refusal),
                             RPC_E_GARBAGE);
        client_sent(client, row->link, size, row->f.now_us);
        pending = pending_find(&client->pending, request.id);
        if (request.method == RPC_PING || pending_reads_first(pending)) {
            answer_context(row, request.id, WRITES_MAX);
        } else {
            row->msgids[pending->tag] = request.id;
            (void)snprintf(row->effects[pending->tag], EFFECT_SIZE, "send");
        }
    }
}

static void note_unsent(struct row *row, const struct shoal_reply *reply)
{
    const uint8_t *context = reply->context.data;
    char *effect = row->effects[reply->tag];

    if (reply->failed) {
        assert_int_equal(reply->may_apply, 0);
        (void)snprintf(effect, EFFECT_SIZE, "%.15s", reply->code);
    } else if (reply->context.size == 0) {
        (void)snprintf(effect, EFFECT_SIZE, "bare");
    } else {
        assert_true(reply->context.size == 2 && context[0] == 0x80);
        (void)snprintf(effect, EFFECT_SIZE, "by%u", context[1]);
    }
}

/* Returns what has happened since the last call, in the words of the vectors. */
static const char *effects_of(struct row *row)
{
    static char text[LINE_SIZE];
    struct shoal_reply reply;
    size_t size = 0;

    memset(row->effects, 0, sizeof(row->effects));
    note_sent(row);
    for (; client_take(&row->f.client, 0, &reply); shoal_reply_fini(&reply)) {
        if (reply.attempts == 0)
            note_unsent(row, &reply);
    }
    text[0] = '\0';
    for (unsigned tag = 0; tag < WRITES_MAX; tag++) {
        if (row->effects[tag][0])
            size += (size_t)snprintf(text + size, sizeof(text) - size, "%s%u=%s", size ? " " : "",
                                     tag, row->effects[tag]);
    }
    return text;
}

/* --- the vectors --- */

static unsigned next_number(void)
{
    return (unsigned)strtoul(strtok(NULL, " "), NULL, 10);
}

static void call_as_told(struct row *row, enum shoal_method method, unsigned tag)
{
    const unsigned terms = next_number();
    struct shoal_request write = with_size(write_of(method, tag), next_number());

    write.options.timeout_ms = next_number();
    write.options.set |= SHOAL_OPTION_TIMEOUT_MS | (terms == 2 ? SHOAL_OPTION_W : 0);
    write.options.w = terms == 2 ? SHOAL_ALL : 0;
    if (terms == 0 && tag % 2 == 0) {
        write.options.set |= SHOAL_OPTION_REQUEST_ID;
        write.options.request_id[SHOAL_REQUEST_ID_SIZE - 1] = (uint8_t)tag;
    }
    call(row, terms == 0 && tag % 2 == 1 ? with_body(write) : write);
}

static void replay(struct row *row, char *event)
{
    const uint64_t at_ms = strtoul(strtok(event, " "), NULL, 10);
    const char *word = strtok(NULL, " ");
    const unsigned tag = next_number();

    row->f.now_us = SECOND + at_ms * 1000;
    if (strcmp(word, "put") == 0 || strcmp(word, "delete") == 0) {
        call_as_told(row, word[0] == 'p' ? SHOAL_PUT : SHOAL_DELETE, tag);
    } else if (strcmp(word, "ok") == 0 || strcmp(word, "bare") == 0) {
        answer_context(row, row->msgids[tag], word[0] == 'o' ? (uint8_t)tag : 0);
    } else if (strcmp(word, "refused") == 0 || strcmp(word, "unknown") == 0) {
        refuse(row, tag, word[0] == 'u');
    } else {
        assert_string_equal(word, "expire");
        step(&row->f, CLIENT_TICK, 0, bytes_of(NULL, 0));
    }
}

static void check_line(struct row *row, char *line, unsigned number)
{
    const char *arrow = strstr(line, " -> "), *wanted = arrow ? arrow + 4 : "", *found;

    replay(row, line);
    found = effects_of(row);
    if (strcmp(found, wanted) != 0)
        fail_msg("order.txt:%u: wanted '%s', found '%s'", number, wanted, found);
}

/* libshoal has no dormant writes and no cancellation, so it runs only the rows marked `plain`. */
static void test_the_vectors_hold(void **)
{
    FILE *file = fopen(VECTORS "/order.txt", "r");
    char line[LINE_SIZE];
    unsigned rows = 0;
    bool runs = false;
    struct row row;

    assert_non_null(file);
    for (unsigned number = 1; fgets(line, sizeof(line), file); number++) {
        line[strcspn(line, "#\n")] = '\0';
        if (strncmp(line, "row ", 4) == 0) {
            if (runs)
                end_row(&row);
            runs = strncmp(line, "row plain ", 10) == 0;
            if (runs)
                begin_row(&row);
            rows += runs;
        } else if (runs && line[0]) {
            check_line(&row, line, number);
        }
    }
    if (runs)
        end_row(&row);
    assert_int_equal(fclose(file), 0);
    assert_true(rows > 0);
}

/* --- what only libshoal has --- */

/* Write 1 has the turn while the others are called, and then succeeds. */
static void gather(struct row *row, const struct shoal_request *writes, size_t count)
{
    begin_row(row);
    call(row, write_of(SHOAL_PUT, 1));
    for (size_t i = 0; i < count; i++)
        call(row, writes[i]);
    assert_string_equal(effects_of(row), "1=send");
    row->f.now_us += 1000;
    succeed(row, 1);
}

static void test_a_write_that_the_node_would_refuse_is_sent(void **)
{
    const struct shoal_request put = write_of(SHOAL_PUT, 2), last = write_of(SHOAL_PUT, 3);
    struct shoal_request pairs[][2] = {
        {put, last},
        {put, last},
        {write_of(SHOAL_DELETE, 2), write_of(SHOAL_DELETE, 3)},
        {with_size(put, VALUE_BYTES + 1), with_size(last, VALUE_BYTES + 1)}};
    struct row row;

    pairs[0][0].options.set |= SHOAL_OPTION_TTL_MS;
    pairs[0][0].options.ttl_ms = TTL_MS_MAX + 1;
    pairs[1][0].options.set |= SHOAL_OPTION_HEAD;   /* only for gets */
    pairs[2][0].options.set |= SHOAL_OPTION_TTL_MS; /* only for puts */
    pairs[3][1].options.set |= SHOAL_OPTION_FORCE;
    for (unsigned i = 0; i < ARRAY_SIZE(pairs); i++) {
        gather(&row, pairs[i], 2);
        assert_string_equal(effects_of(&row), "2=send");
        refuse(&row, 2, false);
        assert_string_equal(effects_of(&row), "3=send");
        succeed(&row, 3);
        end_row(&row);
    }
}

/* Write 3 adds a sibling, and is in the line only because the link has no room when it is
 * called. */
static void test_no_write_is_left_out_across_one_that_keeps_no_turn(void **)
{
    struct shoal_request sibling = write_of(SHOAL_PUT, 3);
    struct link *link;
    struct row row;
    unsigned index;

    sibling.options = (struct shoal_options){0};
    begin_row(&row);
    call(&row, write_of(SHOAL_PUT, 1));
    assert_string_equal(effects_of(&row), "1=send");
    link = endpoints_link(&row.f.client.endpoints, row.link, &index);
    link->under_way_max = 1;
    call(&row, write_of(SHOAL_PUT, 2));
    call(&row, sibling);
    call(&row, write_of(SHOAL_DELETE, 4));
    call(&row, write_of(SHOAL_PUT, 5));
    call(&row, write_of(SHOAL_DELETE, 6));
    link->under_way_max = ENDPOINT_PIPELINE_MAX;
    succeed(&row, 1);
    assert_string_equal(effects_of(&row), "2=send");
    succeed(&row, 2);
    /* Nor does it show that the key holds no set, so the first delete is needed. */
    assert_string_equal(effects_of(&row), "3=send 4=send");
    finish(&row.f);
}

static uint32_t gone; /* the callers that have left, by their tags' bits */

static bool has_left(uint64_t tag)
{
    return gone >> tag & 1;
}

/* The gateway's callers may hang up. Write 3 overtakes write 2, which then depends on write 4. */
static void test_a_caller_that_leaves_fails_no_other_write(void **)
{
    const struct shoal_request writes[] = {
        write_of(SHOAL_PUT, 2), with_body(write_of(SHOAL_PUT, 3)), write_of(SHOAL_PUT, 4)};
    struct row row;

    for (gone = 1 << 4; gone <= (1 << 4 | 1 << 2); gone += 1 << 2) {
        gather(&row, writes, ARRAY_SIZE(writes));
        row.f.client.is_unwanted = has_left;
        assert_string_equal(effects_of(&row), "3=send");
        succeed(&row, 3);
        assert_string_equal(effects_of(&row), has_left(2) ? "2=timeout 4=timeout" : "4=send");
        succeed(&row, 4);
        assert_string_equal(effects_of(&row), has_left(2) ? "" : "2=by4");
        end_row(&row);
    }
}

/* --- read-only contexts --- */

static struct shoal_request with_read_only_context(enum shoal_method method)
{
    struct shoal_request request = write_of(method, 1);

    request.options =
        (struct shoal_options){.set = SHOAL_OPTION_CONTEXT, .context = shoal_text("\x80seen")};
    return request;
}

static void test_only_reads_send_what_a_read_only_context_covers(void **)
{
    const struct shoal_request get = with_read_only_context(SHOAL_GET);
    const struct shoal_watch_request wait = {
        .bucket = get.bucket, .key = get.key, .options = get.options, .wait_ms = 100};
    struct row row;
    uint64_t id;

    begin_row(&row);
    call(&row, get);
    assert_true(bytes_equal(hear(&row.f)->options.context, bytes_of_string("seen")));
    assert_int_equal(
        client_submit_wait(&row.f.client, &wait, false, row.f.now_us, &row.f.effects, &id), 0);
    assert_true(bytes_equal(hear(&row.f)->options.context, bytes_of_string("seen")));
    call(&row, with_read_only_context(SHOAL_PUT));
    assert_int_equal(hear(&row.f)->method, RPC_PUT);
    assert_null(row.f.heard.request.options.context.data);
    end_row(&row);
}

/* Each of these options would otherwise keep the handle from reading. */
static void test_a_delete_with_a_read_only_context_only_reads(void **)
{
    const struct shoal_request plain = with_read_only_context(SHOAL_DELETE);
    struct shoal_request deletes[] = {plain, plain, plain, plain};
    struct shoal_reply reply;
    struct row row;

    deletes[1].once = true;
    deletes[2].options.set |= SHOAL_OPTION_NODE_READS;
    deletes[3].options.set |= SHOAL_OPTION_LWW;
    deletes[3].options.lww = true;
    begin_row(&row);
    for (unsigned i = 0; i < ARRAY_SIZE(deletes); i++) {
        call(&row, deletes[i]);
        assert_int_equal(hear(&row.f)->method, RPC_GET);
        answer_context(&row, row.f.heard.request.id, 7);
        assert_null(hear(&row.f));
        assert_true(client_take(&row.f.client, 0, &reply));
        assert_true(!reply.failed && reply.method == SHOAL_DELETE);
        assert_int_equal(reply.context.size, plain.options.context.size);
        shoal_reply_fini(&reply);
    }
    end_row(&row);
}

/* The node refuses it. But if the layout that the handle knows is outdated, the quorum may be
 * valid, so the delete must not have the context of its read. */
static void test_a_read_only_context_stays_with_a_delete_of_an_impossible_quorum(void **)
{
    struct shoal_request request = with_read_only_context(SHOAL_DELETE);
    struct row row = {0};
    uint64_t links[NODES];

    request.options.set |= SHOAL_OPTION_W;
    request.options.w = 9;
    start_with_all(&row.f, links);
    call(&row, request);
    assert_int_equal(hear(&row.f)->method, RPC_GET);
    row.link = row.f.heard.link;
    answer_context(&row, row.f.heard.request.id, 7);
    assert_true(bytes_equal(hear(&row.f)->options.context, bytes_of_string("\x80seen")));
    end_row(&row);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_vectors_hold),
        cmocka_unit_test(test_a_write_that_the_node_would_refuse_is_sent),
        cmocka_unit_test(test_no_write_is_left_out_across_one_that_keeps_no_turn),
        cmocka_unit_test(test_a_caller_that_leaves_fails_no_other_write),
        cmocka_unit_test(test_only_reads_send_what_a_read_only_context_covers),
        cmocka_unit_test(test_a_delete_with_a_read_only_context_only_reads),
        cmocka_unit_test(test_a_read_only_context_stays_with_a_delete_of_an_impossible_quorum),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
