/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/bits.h"
#include "proto/model/context_token.h"
#include "proto/wire/rpc.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define WORDS                                                                                      \
    "\"one\", \"quorum\", \"all\", \"local_one\", \"local_quorum\", \"global_quorum\" or "         \
    "\"each_quorum\""

#define RAW(literal) bytes_of(literal, sizeof(literal) - 1)

/* A request under construction, in MessagePack. */
struct draft {
    struct buffer buffer;
    struct rpc_request request;
    struct rpc_refusal refusal;
};

static int setup(void **state)
{
    static struct draft draft;

    *state = &draft;
    return 0;
}

static int teardown(void **state)
{
    struct draft *draft = *state;

    buffer_fini(&draft->buffer);
    return 0;
}

static struct bytes text(const char *string)
{
    return bytes_of_string(string);
}

/* Begins [0, 7, method, [...]] with the parameters that the method needs, and `more` after them. */
static struct buffer *begin(struct draft *draft, const char *method, unsigned more)
{
    struct buffer *to = &draft->buffer;
    unsigned count = strcmp(method, "put") == 0 ? 3
                     : strcmp(method, "get") == 0 || strcmp(method, "delete") == 0 ||
                             strcmp(method, "locate") == 0
                         ? 2
                         : strcmp(method, "list") == 0 || strcmp(method, "drop") == 0;

    buffer_clear(to);
    pack_array(to, 4);
    pack_uint(to, 0);
    pack_uint(to, 7);
    pack_str(to, method);
    pack_array(to, count + more);
    if (count > 0)
        pack_str(to, "b");
    if (count > 1)
        pack_bin(to, text("k"));
    if (count > 2)
        pack_bin(to, text("value"));
    return to;
}

static int decode(struct draft *draft)
{
    return rpc_request_decode(buffer_bytes(&draft->buffer), &draft->request, &draft->refusal);
}

static void assert_refused(struct draft *draft, enum rpc_error error, const char *message)
{
    assert_int_equal(decode(draft), RPC_E_REFUSED);
    assert_int_equal(draft->request.id, 7);
    assert_false(draft->request.notification);
    assert_string_equal(draft->refusal.message, message);
    assert_int_equal(draft->refusal.error, error);
}

static void assert_garbage(struct draft *draft, struct bytes bytes)
{
    assert_int_equal(rpc_request_decode(bytes, &draft->request, &draft->refusal), RPC_E_GARBAGE);
}

static void test_reads_each_method(void **state)
{
    static const char *const names[] = {
        [RPC_HELLO] = "hello",   [RPC_PING] = "ping",     [RPC_GET] = "get",
        [RPC_PUT] = "put",       [RPC_DELETE] = "delete", [RPC_STATUS] = "status",
        [RPC_LOCATE] = "locate", [RPC_LAYOUT] = "layout", [RPC_RELOAD] = "reload",
        [RPC_REPAIR] = "repair", [RPC_LIST] = "list",     [RPC_DROP] = "drop",
        [RPC_TOP] = "top"};
    struct draft *draft = *state;

    for (unsigned i = RPC_HELLO; i < ARRAY_SIZE(names); i++) {
        begin(draft, names[i], 0);
        assert_int_equal(decode(draft), 0);
        assert_int_equal(draft->request.method, i);
        assert_int_equal(draft->request.id, 7);
        assert_int_equal(draft->request.options.set, 0);
        assert_string_equal(rpc_method_text((enum rpc_method)i), names[i]);
    }
    begin(draft, "put", 0);
    assert_int_equal(decode(draft), 0);
    assert_true(bytes_equal(draft->request.bucket, text("b")));
    assert_true(bytes_equal(draft->request.key, text("k")));
    assert_true(bytes_equal(draft->request.value, text("value")));
}

static void test_options_have_their_defaults(void **state)
{
    struct draft *draft = *state;
    const struct rpc_options *options = &draft->request.options;

    pack_map(begin(draft, "put", 1), 0);
    assert_int_equal(decode(draft), 0);
    assert_int_equal(options->n, 0);
    assert_int_equal(options->r, RPC_QUORUM_MAJORITY);
    assert_int_equal(options->w, RPC_QUORUM_MAJORITY);
    assert_int_equal(options->pr, 1);
    assert_int_equal(options->pw, 1);
    assert_int_equal(options->dw, 0);
    assert_true(options->sloppy);
    assert_false(options->lww || options->notfound_ok || options->return_body || options->head);
    assert_false(options->explain || options->overwrite || options->retry);
    assert_int_equal(options->timeout_ms, 5000);
    assert_int_equal(options->ttl_ms, 0);
    assert_null(options->context.data);

    pack_nil(begin(draft, "put", 1)); /* for languages whose default argument is nil */
    assert_int_equal(decode(draft), 0);
}

static void test_reads_every_option(void **state)
{
    struct draft *draft = *state;
    const struct rpc_options *options = &draft->request.options;
    struct buffer *to = begin(draft, "put", 1);

    pack_map(to, 14);
    pack_str(to, "n"), pack_uint(to, 3);
    pack_str(to, "r"), pack_str(to, "all");
    pack_str(to, "w"), pack_uint(to, 2);
    pack_str(to, "pr"), pack_uint(to, 0);
    pack_str(to, "pw"), pack_bin(to, text("quorum")); /* an old client knows no str */
    pack_str(to, "dw"), pack_str(to, "one");
    pack_str(to, "sloppy"), pack_bool(to, false);
    pack_str(to, "lww"), pack_bool(to, true);
    pack_str(to, "timeout_ms"), pack_uint(to, 60000);
    pack_str(to, "return_body"), pack_bool(to, true);
    pack_str(to, "explain"), pack_bool(to, true);
    pack_str(to, "overwrite"), pack_bool(to, true);
    pack_str(to, "request_id"), pack_bin(to, text("0123456789abcdef"));
    pack_str(to, "ttl_ms"), pack_uint(to, 86400000);
    assert_int_equal(decode(draft), 0);
    assert_int_equal(options->n, 3);
    assert_int_equal(options->r, RPC_QUORUM_ALL);
    assert_int_equal(options->w, 2);
    assert_int_equal(options->pr, 0);
    assert_int_equal(options->pw, RPC_QUORUM_MAJORITY);
    assert_int_equal(options->dw, RPC_QUORUM_ONE);
    assert_false(options->sloppy);
    assert_true(options->lww && options->return_body && options->explain && options->overwrite);
    assert_int_equal(options->timeout_ms, 60000);
    assert_memory_equal(options->request_id.bytes, "0123456789abcdef", 16);
    assert_int_equal(options->ttl_ms, 86400000);
    assert_int_equal(BITS_COUNT(options->set), 14);

    to = begin(draft, "get", 1);
    pack_map(to, 3);
    pack_str(to, "context"), pack_bin(to, text("token"));
    pack_str(to, "head"), pack_bool(to, true);
    pack_str(to, "notfound_ok"), pack_bool(to, true);
    assert_int_equal(decode(draft), 0);
    assert_true(bytes_equal(options->context, text("token")));
    assert_true(options->head && options->notfound_ok);

    to = begin(draft, "put", 1);
    pack_map(to, 3);
    pack_str(to, "context"), pack_nil(to); /* as a get of nothing answered */
    pack_str(to, "overwrite"), pack_bool(to, true);
    pack_str(to, "r"), pack_uint(to, 1);
    assert_int_equal(decode(draft), 0);
    assert_null(options->context.data);
}

static void test_encoding_and_decoding_are_inverse(void **state)
{
    struct draft *draft = *state;
    struct buffer again = {0};
    struct rpc_request request = {.id = 4294967295, .method = RPC_PUT, .bucket = text("b")};

    rpc_options_default(&request.options);
    request.key = text("k");
    request.value = bytes_of(NULL, 0);
    request.options.set = RPC_OPTION_W | RPC_OPTION_PW | RPC_OPTION_CONTEXT |
                          RPC_OPTION_TIMEOUT_MS | RPC_OPTION_SLOPPY | RPC_OPTION_TTL_MS |
                          RPC_OPTION_REQUEST_ID | RPC_OPTION_RETRY;
    request.options.w = RPC_QUORUM_ALL;
    request.options.pw = 0;
    request.options.context = text("token");
    request.options.timeout_ms = 123;
    request.options.sloppy = false;
    request.options.ttl_ms = TTL_MS_MAX;
    request.options.retry = true;
    memcpy(request.options.request_id.bytes, "0123456789abcdef", 16);
    request.options.lww = true; /* not in `set`: stays at home */

    buffer_clear(&draft->buffer);
    rpc_request_encode(&request, &draft->buffer);
    assert_int_equal(decode(draft), 0);
    assert_int_equal(draft->request.id, request.id);
    assert_int_equal(draft->request.options.set, request.options.set);
    assert_int_equal(draft->request.options.w, RPC_QUORUM_ALL);
    assert_int_equal(draft->request.options.ttl_ms, TTL_MS_MAX);
    assert_false(draft->request.options.lww);
    rpc_request_encode(&draft->request, &again);
    assert_true(bytes_equal(buffer_bytes(&again), buffer_bytes(&draft->buffer)));
    buffer_fini(&again);
}

static void test_what_is_not_messagepack_rpc_is_garbage(void **state)
{
    struct draft *draft = *state;

    assert_garbage(draft, bytes_of(NULL, 0));
    assert_garbage(draft, text("G"));                /* of "GET / HTTP/1.1" */
    assert_garbage(draft, text("\x80"));             /* a map */
    assert_garbage(draft, text("\x93\x01\x02\x03")); /* three of an answer */
    assert_garbage(draft, text("\x95\x01\x02\x03\x04\x05"));
    assert_garbage(draft, RAW("\x94\x00\x07\xa4ping"));         /* cut */
    assert_garbage(draft, RAW("\x94\x00\x07\xa4ping\x90\x00")); /* one too many */
    assert_garbage(draft, RAW("\x94\x01\x07\xc0\xc0"));         /* an answer */
    assert_garbage(draft, RAW("\x94\x03\x07\xa4ping\x90"));
    assert_garbage(draft, RAW("\x94\x00\xff\xa4ping\x90")); /* msgid -1 */
    assert_garbage(draft, RAW("\x94\x00\xcf\x00\x00\x00\x01\x00\x00\x00\x00\xa4ping\x90"));
    assert_garbage(draft, RAW("\x94\xc0\x07\xa4ping\x90"));
    assert_garbage(draft, RAW("\x94\x02\x07\xa4ping\x90")); /* four of a notification */
    assert_garbage(draft, RAW("\x93\x00\x07\xa4ping"));     /* three of a request */
}

static void test_notifications_are_ignored(void **state)
{
    struct draft *draft = *state;

    buffer_clear(&draft->buffer);
    pack_raw(&draft->buffer, RAW("\x93\x02\xa3put\x90"));
    assert_int_equal(decode(draft), 0);
    assert_true(draft->request.notification);
    assert_int_equal(draft->request.method, 0);
    buffer_clear(&draft->buffer);
    pack_raw(&draft->buffer, RAW("\x93\x02\xc0\xc0")); /* whatever it says */
    assert_int_equal(decode(draft), 0);
    assert_true(draft->request.notification);
}

static void test_unknown_and_reserved_methods_are_told_apart(void **state)
{
    struct draft *draft = *state;

    begin(draft, "steal", 0);
    assert_refused(draft, RPC_UNKNOWN_METHOD,
                   "there is no method 'steal'; hello lists those that there are");
    begin(draft, "auth", 0);
    assert_refused(draft, RPC_UNKNOWN_METHOD, "method 'auth' is reserved for a later version");
    begin(draft, "if_match", 0);
    assert_refused(draft, RPC_UNKNOWN_METHOD, "method 'if_match' is reserved for a later version");
    begin(draft,
          "a\nb\xff"
          "2345678901234567890123456789012345",
          0);
    assert_refused(draft, RPC_UNKNOWN_METHOD,
                   "there is no method 'a?b?2345678901234567890123456789...'; "
                   "hello lists those that there are");
    buffer_clear(&draft->buffer);
    pack_raw(&draft->buffer, RAW("\x94\x00\x07\x05\x90"));
    assert_refused(draft, RPC_BAD_REQUEST, "the method must be a string; got an integer");
}

static void test_wrong_parameters_are_named(void **state)
{
    struct draft *draft = *state;
    char longer[KEY_SIZE_MAX + 2] = {0};
    struct buffer *to = &draft->buffer;

    buffer_clear(to);
    pack_raw(to, RAW("\x94\x00\x07\xa4ping\x80"));
    assert_refused(draft, RPC_BAD_REQUEST, "the parameters must be an array; got a map");
    buffer_clear(to);
    pack_raw(to, bytes_of("\x94\x00\x07\xa3get\x91\xa1"
                          "b",
                          10));
    assert_refused(draft, RPC_BAD_REQUEST,
                   "get takes bucket, key and a map of options, if any; got 1 parameters");
    begin(draft, "ping", 2);
    pack_map(to, 0), pack_map(to, 0);
    assert_refused(draft, RPC_BAD_REQUEST,
                   "ping takes no parameters and a map of options, if any; got 2 parameters");
    pack_str(begin(draft, "get", 1), "w=1");
    assert_refused(draft, RPC_BAD_REQUEST, "the options of get must be a map; got a string");
    buffer_clear(to);
    pack_raw(to, RAW("\x94\x00\x07\xa3get\x92\xa0\xa1k"));
    assert_refused(draft, RPC_BAD_REQUEST, "the bucket must have 1 to 255 bytes; got 0");
    buffer_clear(to);
    pack_raw(to, bytes_of("\x94\x00\x07\xa3get\x92\xa1"
                          "b\x05",
                          11));
    assert_refused(draft, RPC_BAD_REQUEST, "the key must be bytes; got an integer");
    buffer_clear(to);
    pack_raw(to, bytes_of("\x94\x00\x07\xa3get\x92\xa1"
                          "b",
                          10));
    pack_bin(to, bytes_of(longer, KEY_SIZE_MAX + 1));
    assert_refused(draft, RPC_BAD_REQUEST, "the key must have 1 to 1024 bytes; got 1025");
    buffer_clear(to);
    pack_raw(to, bytes_of("\x94\x00\x07\xa3put\x93\xa1"
                          "b\xa1k\xd4\x00\x00",
                          15));
    assert_refused(draft, RPC_BAD_REQUEST, "the value must be bytes; got an extension type");
}

struct bad_option {
    const char *method, *option;
    const char *packed; /* its value, without zero bytes */
    const char *message;
};

static void test_wrong_options_are_named_with_what_was_expected(void **state)
{
    static const struct bad_option bad[] = {
        {"get", "rr", "\x01", "option 'rr' is unknown"},
        {"put", "auth", "\xc3", "option 'auth' is reserved for a later version"},
        {"put", "if_absent", "\xc3",
         "option 'if_absent' has no meaning for put; only registers have conditions: use "
         "register_put or register_delete"},
        {"get", "w", "\x01", "option 'w' has no meaning for get"},
        {"delete", "ttl_ms", "\x01", "option 'ttl_ms' has no meaning for delete"},
        {"delete", "overwrite", "\xc3", "option 'overwrite' has no meaning for delete"},
        {"put", "notfound_ok", "\xc3", "option 'notfound_ok' has no meaning for put"},
        {"status", "r", "\x01", "option 'r' has no meaning for status"},
        {"put", "r", "\x01", "option 'r' has no meaning for put without 'overwrite'"},
        {"put", "pr", "\x01", "option 'pr' has no meaning for put without 'overwrite'"},
        {"put", "w", "\xc3",
         "option 'w' must be a number from 1 to 255, or " WORDS "; got a boolean"},
        {"put", "w",
         "\xa4"
         "many",
         "option 'w' must be a number from 1 to 255, or " WORDS "; got the string 'many'"},
        {"put", "dw",
         "\xab"
         "each_quorum",
         "option 'dw' must be a number from 0 to 255, or \"one\", \"quorum\" or \"all\"; "
         "got the string 'each_quorum'"},
        {"put", "dw", "\xff",
         "option 'dw' must be a number from 0 to 255, or \"one\", \"quorum\" or \"all\"; "
         "got a negative integer"},
        {"get", "n",
         "\xa3"
         "all",
         "option 'n' must be a number from 1 to 255; got the string 'all'"},
        {"get", "n", "\xcd\x01\x01", "option 'n' must be a number from 1 to 255; got 257"},
        {"get", "timeout_ms", "\xcd\xea\x61",
         "option 'timeout_ms' must be a number from 1 to 60000; got 60001"},
        {"get", "timeout_ms", "\xca\x3f\x80\x80\x80",
         "option 'timeout_ms' must be a whole number from 1 to 60000; got a float"},
        {"put", "sloppy", "\x01", "option 'sloppy' must be true or false; got an integer"},
        {"put", "context", "\x01", "option 'context' must be bytes or nil; got an integer"},
        {"put", "request_id",
         "\xa3"
         "abc",
         "option 'request_id' must be 16 bytes; got 3"},
        {"put", "request_id", "\x05", "option 'request_id' must be 16 bytes; got an integer"},
        {"put", "retry", "\xc3", "option 'retry' needs 'request_id', that of the first attempt"},
        {"put", "ttl_ms", "\xcf\x7f\xff\xff\xff\xff\xff\xff\xff",
         "option 'ttl_ms' must be a number from 0 to 3155760000000; got 9223372036854775807"},
    };
    struct draft *draft = *state;

    for (unsigned i = 0; i < ARRAY_SIZE(bad); i++) {
        struct buffer *to = begin(draft, bad[i].method, 1);

        pack_map(to, 1);
        pack_str(to, bad[i].option);
        pack_raw(to, text(bad[i].packed));
        assert_refused(draft, RPC_BAD_REQUEST, bad[i].message);
    }
    pack_raw(begin(draft, "get", 1), text("\x81\x05\x05"));
    assert_refused(draft, RPC_BAD_REQUEST,
                   "the name of an option must be a string; got an integer");
}

static void test_an_empty_context_is_none_of_ours(void **state)
{
    struct draft *draft = *state;
    struct buffer *to = begin(draft, "put", 1);

    pack_map(to, 1);
    pack_str(to, "context"), pack_str(to, "");
    assert_int_equal(decode(draft), RPC_E_REFUSED);
    assert_non_null(strstr(draft->refusal.message, "option 'context' must have 1 to "));
}

static void test_a_request_id_of_zeros_names_nothing(void **state)
{
    static const uint8_t zeros[REQUEST_ID_SIZE];
    struct draft *draft = *state;
    struct buffer *to = begin(draft, "put", 1);

    pack_map(to, 1);
    pack_str(to, "request_id"), pack_bin(to, bytes_of(zeros, sizeof(zeros)));
    assert_refused(draft, RPC_BAD_REQUEST, "option 'request_id' must not be all zeros");
}

static void test_zero_is_refused_where_one_is_the_least(void **state)
{
    struct draft *draft = *state;
    struct buffer *to = begin(draft, "put", 1);

    pack_map(to, 1);
    pack_str(to, "w"), pack_uint(to, 0);
    assert_refused(draft, RPC_BAD_REQUEST,
                   "option 'w' must be a number from 1 to 255, or " WORDS "; got 0");
}

static void test_options_that_exclude_each_other_are_refused(void **state)
{
    struct draft *draft = *state;
    struct buffer *to = begin(draft, "put", 1);

    pack_map(to, 2);
    pack_str(to, "w"), pack_uint(to, 1);
    pack_str(to, "w"), pack_uint(to, 1);
    assert_refused(draft, RPC_BAD_REQUEST, "option 'w' is given twice");

    to = begin(draft, "put", 1);
    pack_map(to, 2);
    pack_str(to, "context"), pack_bin(to, text("token"));
    pack_str(to, "overwrite"), pack_bool(to, true);
    assert_int_equal(decode(draft), RPC_E_REFUSED);
    assert_non_null(strstr(draft->refusal.message, "'overwrite' and 'context'"));

    to = begin(draft, "delete", 1);
    pack_map(to, 2);
    pack_str(to, "context"), pack_bin(to, text("token"));
    pack_str(to, "r"), pack_uint(to, 1);
    assert_refused(draft, RPC_BAD_REQUEST, "option 'r' has no meaning for delete with a 'context'");

    to = begin(draft, "get", 1);
    pack_map(to, 2);
    pack_str(to, "r"), pack_uint(to, 4);
    pack_str(to, "n"), pack_uint(to, 3);
    assert_refused(draft, RPC_BAD_REQUEST, "option 'r' is 4, more than 'n', which is 3");

    to = begin(draft, "delete", 1); /* reads by itself */
    pack_map(to, 2);
    pack_str(to, "context"), pack_nil(to);
    pack_str(to, "r"), pack_uint(to, 1);
    assert_int_equal(decode(draft), 0);
}

static void test_answers_and_errors_are_read_back(void **state)
{
    struct draft *draft = *state;
    struct buffer *to = &draft->buffer;
    struct rpc_response response;

    buffer_clear(to);
    rpc_answer_begin(to, 9);
    pack_map(to, 0);
    assert_int_equal(rpc_response_decode(buffer_bytes(to), &response), 0);
    assert_false(response.failed);
    assert_int_equal(response.id, 9);
    assert_true(bytes_equal(response.result, text("\x80")));

    buffer_clear(to);
    rpc_error_encode(
        to, 10, RPC_TIMEOUT, "too late",
        &(struct rpc_details){.needed = 2, .got = 1, .may_apply = 1, .retry_after_ms = -1});
    assert_int_equal(rpc_response_decode(buffer_bytes(to), &response), 0);
    assert_true(response.failed);
    assert_int_equal(response.id, 10);
    assert_int_equal(rpc_error_of(response.code), RPC_TIMEOUT);
    assert_true(bytes_equal(response.message, text("too late")));
    assert_true(
        bytes_equal(response.result, text("\x83\xa6needed\x02\xa3got\x01\xa9may_apply\xc3")));

    buffer_clear(to);
    rpc_error_encode(to, 10, RPC_OVERLOADED, "later", &RPC_NO_DETAILS);
    assert_int_equal(rpc_response_decode(buffer_bytes(to), &response), 0);
    assert_true(bytes_equal(response.result, text("\x80")));
}

static void test_what_is_no_answer_is_garbage(void **)
{
    static const struct {
        const char *bytes;
        size_t size;
    } bad[] = {
        {"", 0},
        {"\x94\x00\x07\xa4ping\x90", 9},
        {"\x93\x01\x07\xc0", 4},
        {"\x94\x01\xff\xc0\xc0", 5},
        {"\x94\x01\x07\xc0", 4},
        {"\x94\x01\x07\xc0\xc0\xc0", 6},
        {"\x94\x01\x07\xa3"
         "bad\xc0",
         8},
        {"\x94\x01\x07\x92\xa3"
         "bad\xa0\xc0",
         10},
        {"\x94\x01\x07\x93\xa3"
         "bad\x05\x80\xc0",
         11},
    };
    struct rpc_response response;

    for (unsigned i = 0; i < ARRAY_SIZE(bad); i++)
        assert_int_equal(rpc_response_decode(bytes_of(bad[i].bytes, bad[i].size), &response),
                         RPC_E_GARBAGE);
}

static void test_every_error_has_a_text_of_its_own(void **)
{
    for (unsigned i = RPC_BAD_REQUEST; i <= RPC_UNAUTHORIZED; i++)
        assert_int_equal(rpc_error_of(text(rpc_error_text((enum rpc_error)i))), i);
    assert_int_equal(rpc_error_of(text("of_a_later_version")), RPC_OK);
}

static void test_every_damaged_byte_is_survived(void **state)
{
    struct draft *draft = *state;
    struct buffer *to = begin(draft, "put", 1);
    unsigned outcomes[3] = {0};

    pack_map(to, 3);
    pack_str(to, "w"), pack_uint(to, 2);
    pack_str(to, "context"), pack_bin(to, text("token"));
    pack_str(to, "request_id"), pack_bin(to, text("0123456789abcdef"));
    for (size_t at = 0; at < to->size; at++) {
        uint8_t old = to->data[at];

        for (unsigned value = 0; value <= 0xff; value++) {
            to->data[at] = (uint8_t)value;
            outcomes[decode(draft)]++;
        }
        to->data[at] = old;
    }
    assert_true(outcomes[0] && outcomes[RPC_E_REFUSED] && outcomes[RPC_E_GARBAGE]);
}

#define CASE(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_reads_each_method),
        CASE(test_options_have_their_defaults),
        CASE(test_reads_every_option),
        CASE(test_encoding_and_decoding_are_inverse),
        CASE(test_what_is_not_messagepack_rpc_is_garbage),
        CASE(test_notifications_are_ignored),
        CASE(test_unknown_and_reserved_methods_are_told_apart),
        CASE(test_wrong_parameters_are_named),
        CASE(test_wrong_options_are_named_with_what_was_expected),
        CASE(test_an_empty_context_is_none_of_ours),
        CASE(test_a_request_id_of_zeros_names_nothing),
        CASE(test_zero_is_refused_where_one_is_the_least),
        CASE(test_options_that_exclude_each_other_are_refused),
        CASE(test_answers_and_errors_are_read_back),
        CASE(test_what_is_no_answer_is_garbage),
        CASE(test_every_error_has_a_text_of_its_own),
        CASE(test_every_damaged_byte_is_survived),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
