/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/http.h"
#include "proto/base/memory.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define HOST "Host: a\r\n"

/* 0, HTTP_E_MORE, or the status that it is refused with. */
static int outcome(const char *text, struct http_request *ret_request)
{
    enum http_status status = HTTP_OK;
    int r = http_parse(bytes_of_string(text), ret_request, &status);

    return r == HTTP_E_REFUSED ? (int)status : r;
}

static void assert_path(const char *text, bool head, const char *path)
{
    struct http_request request = {0};

    if (outcome(text, &request) != 0)
        fail_msg("it was not taken:\n%s", text);
    assert_int_equal(request.head, head);
    assert_true(bytes_equal(request.path, bytes_of_string(path)));
}

static void test_gets_and_heads_are_read(void **)
{
    assert_path("GET / HTTP/1.1\r\n" HOST "\r\n", false, "/");
    assert_path("HEAD /readyz HTTP/1.1\r\nhOsT:a\r\n\r\n", true, "/readyz");
    assert_path("GET /metrics?name[]=x HTTP/1.1\r\n" HOST "Accept: */*\r\n\r\n", false, "/metrics");
    assert_path("GET /metrics HTTP/1.0\r\n\r\n", false, "/metrics");
    assert_path("GET http://127.0.0.1:7601/status?x HTTP/1.1\r\n" HOST "\r\n", false, "/status");
    assert_path("\r\nGET / HTTP/1.1\r\n" HOST "\r\n", false, "/");
    assert_path("GET / HTTP/1.9\r\n" HOST "Content-Length: 0 \r\nX: \xc3\xa9\t\r\n\r\nmore", false,
                "/");
}

static void test_what_is_wrong_is_refused_with_its_status(void **)
{
    static const struct {
        const char *text;
        int status;
    } cases[] = {
        {"\x16\x03\x01", HTTP_BAD_REQUEST}, /* TLS */
        {"\x94", HTTP_BAD_REQUEST},         /* MessagePack-RPC */
        {" GET / HTTP/1.1\r\n", HTTP_BAD_REQUEST},
        {"GET\r\n", HTTP_BAD_REQUEST},
        {"GET /\r\n", HTTP_BAD_REQUEST},
        {"GET  / HTTP/1.1\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1 \r\n", HTTP_BAD_REQUEST},
        {"GET /\x01 HTTP/1.1\r\n", HTTP_BAD_REQUEST},
        {"GET /\xc3\xa9 HTTP/1.1\r\n", HTTP_BAD_REQUEST},
        {"GET /\tx HTTP/1.1\r\n", HTTP_BAD_REQUEST},
        {"GET metrics HTTP/1.1\r\n", HTTP_BAD_REQUEST},
        {"GET http://host HTTP/1.1\r\n", HTTP_BAD_REQUEST},
        {"GET / http/1.1\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\rX", HTTP_BAD_REQUEST},
        {"GET / HTTP/2.0\r\n", HTTP_VERSION_UNKNOWN},
        {"POST / HTTP/1.1\r\n", HTTP_METHOD_NOT_ALLOWED},
        {"get / HTTP/1.1\r\n", HTTP_METHOD_NOT_ALLOWED},
        {"OPTIONS * HTTP/1.1\r\n", HTTP_METHOD_NOT_ALLOWED},
        {"GET / HTTP/1.1\r\n\r\n", HTTP_BAD_REQUEST}, /* no host */
        {"GET / HTTP/1.1\r\n" HOST HOST "\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\r\n" HOST " folded\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\r\nHost : a\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\r\n: a\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\r\nHost\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\r\nX: \x01", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\r\n" HOST "Content-Length: 1\r\n", HTTP_BODY_NOT_ALLOWED},
        {"GET / HTTP/1.1\r\n" HOST "transfer-encoding: chunked\r\n", HTTP_BODY_NOT_ALLOWED},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct http_request request;
        int found = outcome(cases[i].text, &request);

        if (found != cases[i].status)
            fail_msg("%d for:\n%s", found, cases[i].text);
    }
}

static void test_a_request_may_come_a_byte_at_a_time(void **)
{
    static const char text[] = "\r\nGET /metrics HTTP/1.1\r\n" HOST "Accept: text/plain\r\n\r\n";
    struct http_request request;
    enum http_status status;

    for (size_t size = 0; size < strlen(text); size++) {
        CLEANUP(mem_freep) uint8_t *copy = mem_copy(text, size);

        assert_int_equal(http_parse(bytes_of(copy, size), &request, &status), HTTP_E_MORE);
    }
    assert_path(text, false, "/metrics");
}

static void test_a_head_without_end_is_too_large(void **)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    struct http_request request;
    enum http_status status = HTTP_OK;

    buffer_append(&text, "GET /", 5);
    while (text.size < HTTP_HEAD_SIZE_MAX - 1)
        buffer_append_u8(&text, 'a');
    assert_int_equal(http_parse(buffer_bytes(&text), &request, &status), HTTP_E_MORE);
    buffer_append_u8(&text, 'a');
    assert_int_equal(http_parse(buffer_bytes(&text), &request, &status), HTTP_E_REFUSED);
    assert_int_equal(status, HTTP_TOO_LARGE);

    buffer_clear(&text);
    buffer_append(&text, "GET / HTTP/1.1\r\n" HOST, strlen("GET / HTTP/1.1\r\n" HOST));
    for (unsigned i = 0; i < HTTP_HEADERS_MAX; i++)
        buffer_append(&text, "a: b\r\n", 6);
    assert_int_equal(http_parse(buffer_bytes(&text), &request, &status), HTTP_E_REFUSED);
    assert_int_equal(status, HTTP_TOO_LARGE);
}

static void test_answers_are_well_formed(void **)
{
    const struct http_answer whole = {.status = HTTP_UNAVAILABLE,
                                      .type = "text/plain",
                                      .body = bytes_of_string("not yet\n"),
                                      .now_s = 784111777};
    struct http_answer head = whole;
    static const char expected[] = "HTTP/1.1 503 Service Unavailable\r\n"
                                   "Date: Sun, 06 Nov 1994 08:49:37 GMT\r\n"
                                   "Content-Type: text/plain\r\n"
                                   "Content-Length: 8\r\n"
                                   "Cache-Control: no-store\r\n"
                                   "Connection: close\r\n\r\n"
                                   "not yet\n";
    CLEANUP(buffer_fini) struct buffer first = {0};
    CLEANUP(buffer_fini) struct buffer second = {0};

    head.head = true;
    http_answer_append(&whole, &first);
    assert_true(bytes_equal(buffer_bytes(&first), bytes_of_string(expected)));
    http_answer_append(&head, &second);
    assert_true(bytes_equal(buffer_bytes(&second), bytes_of(expected, strlen(expected) - 8)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_gets_and_heads_are_read),
        cmocka_unit_test(test_what_is_wrong_is_refused_with_its_status),
        cmocka_unit_test(test_a_request_may_come_a_byte_at_a_time),
        cmocka_unit_test(test_a_head_without_end_is_too_large),
        cmocka_unit_test(test_answers_are_well_formed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
