/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/stream.h"
#include "proto/base/memory.h"
#include "proto/msgpack/write.h"
#include "proto/wire/message.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { MESSAGES = 5 };

/* Feeds `stream` in pieces of `piece` bytes; appends what comes out to `out`, each message
 * followed by a '|'. Returns the last outcome. */
static int run(struct input *input, struct bytes stream, size_t piece, struct buffer *out)
{
    int r = INPUT_E_MORE;

    while (stream.size > 0 && r == INPUT_E_MORE) {
        size_t size = MIN(piece, stream.size);
        /* A copy of its own, so that a sanitizer sees who reads past it. */
        uint8_t *copy = mem_copy(stream.data, size);
        struct bytes rest = input_add(input, bytes_of(copy, size));
        struct bytes message;
        const char *why;

        while ((r = input_next(input, &rest, &message, &why)) == 0) {
            buffer_append(out, message.data, message.size);
            buffer_append(out, "|", 1);
        }
        input_keep(input, rest);
        mem_free(copy);
        stream = bytes_of(stream.data + size, stream.size - size);
    }
    return r;
}

static void check_every_piece_size(measure_function *measure, struct bytes stream,
                                   struct bytes expected)
{
    for (size_t piece = 1; piece <= stream.size; piece++) {
        struct input input = {.measure = measure};
        struct buffer out = {0};

        assert_int_equal(run(&input, stream, piece, &out), INPUT_E_MORE);
        assert_true(bytes_equal(buffer_bytes(&out), expected));
        assert_int_equal(input.kept.size, 0);
        buffer_fini(&out);
        input_fini(&input);
    }
}

static void test_frames_arrive_whole_however_they_are_cut(void **)
{
    struct buffer stream = {0}, expected = {0};

    for (unsigned i = 1; i <= MESSAGES; i++) {
        struct buffer frame = {0};

        frame_append(&frame, bytes_of("0123456789", i * 2));
        buffer_append(&stream, frame.data, frame.size);
        buffer_append(&expected, frame.data, frame.size);
        buffer_append(&expected, "|", 1);
        buffer_fini(&frame);
    }
    check_every_piece_size(measure_frame, buffer_bytes(&stream), buffer_bytes(&expected));
    buffer_fini(&stream);
    buffer_fini(&expected);
}

static void test_requests_arrive_whole_however_they_are_cut(void **)
{
    struct buffer stream = {0}, expected = {0};

    for (unsigned i = 1; i <= MESSAGES; i++) {
        struct buffer request = {0};

        pack_array(&request, 4);
        pack_uint(&request, 0);
        pack_uint(&request, i * 1000);
        pack_str(&request, "ping");
        pack_array(&request, 1);
        pack_bin(&request, bytes_of("0123456789", i * 2));
        buffer_append(&stream, request.data, request.size);
        buffer_append(&expected, request.data, request.size);
        buffer_append(&expected, "|", 1);
        buffer_fini(&request);
    }
    check_every_piece_size(measure_request, buffer_bytes(&stream), buffer_bytes(&expected));
    buffer_fini(&stream);
    buffer_fini(&expected);
}

static void test_a_frame_has_a_big_endian_head(void **)
{
    struct buffer frame = {0};
    uint8_t content[258] = {7};

    frame_append(&frame, bytes_of(content, sizeof(content)));
    assert_int_equal(frame.size, FRAME_HEAD_SIZE + sizeof(content));
    assert_memory_equal(frame.data, "\0\0\1\2\7", 5);
    buffer_fini(&frame);
}

static void test_frames_that_are_empty_or_too_large_are_refused(void **)
{
    static const struct {
        uint8_t head[FRAME_HEAD_SIZE];
        int outcome;
    } cases[] = {{{0, 0, 0, 0}, SCAN_E_REFUSED},
                 {{0xff, 0xff, 0xff, 0xff}, SCAN_E_REFUSED},
                 {{2, 0, 0, 1}, SCAN_E_REFUSED},
                 {{2, 0, 0, 0}, SCAN_E_MORE}};

    static_assert(FRAME_SIZE_MAX == 2 << 24, "the third case is one byte too large");
    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        size_t size;
        const char *why = NULL;

        assert_int_equal(measure_frame(bytes_of(cases[i].head, FRAME_HEAD_SIZE), &size, &why),
                         cases[i].outcome);
        assert_int_equal(why != NULL, cases[i].outcome == SCAN_E_REFUSED);
    }
}

static unsigned measured;

static int count_measures(struct bytes bytes, size_t *ret_size, const char **ret_why)
{
    measured++;
    return measure_frame(bytes, ret_size, ret_why);
}

static void test_is_not_measured_again_before_enough_has_arrived(void **)
{
    struct input input = {.measure = count_measures};
    struct buffer frame = {0}, out = {0};
    uint8_t content[1000] = {0};

    measured = 0;
    frame_append(&frame, bytes_of(content, sizeof(content)));
    assert_int_equal(run(&input, buffer_bytes(&frame), 1, &out), INPUT_E_MORE);
    assert_int_equal(out.size, frame.size + 1);
    assert_int_equal(measured, 3); /* at 1 byte, at 4, at all of them */
    buffer_fini(&frame);
    buffer_fini(&out);
    input_fini(&input);
}

static void test_a_refusal_keeps_what_came_before_it(void **)
{
    static const char stream[] = "\0\0\0\1x\0\0\0\0";
    struct input input = {.measure = measure_frame};
    struct buffer out = {0};

    assert_int_equal(run(&input, bytes_of(stream, sizeof(stream) - 1), 100, &out), INPUT_E_REFUSED);
    assert_memory_equal(out.data, "\0\0\0\1x|", 6);
    buffer_fini(&out);
    input_fini(&input);
}

static void test_output_keeps_order_over_partial_sends(void **)
{
    struct output output = {0};
    uint8_t next_in = 0, next_out = 0;

    for (unsigned round = 0; round < 500; round++) {
        struct buffer *queue = output_buffer(&output);
        struct bytes pending;
        size_t sent;

        for (unsigned i = 0; i < round % 13; i++)
            buffer_append_u8(queue, next_in++);
        pending = output_pending(&output);
        sent = MIN(pending.size, (size_t)(round % 7));
        for (size_t i = 0; i < sent; i++)
            assert_int_equal(pending.data[i], next_out++);
        output_sent(&output, sent);
    }
    assert_true(output_pending(&output).size > 0);
    assert_int_equal(output_pending(&output).data[0], next_out);
    output_sent(&output, output_pending(&output).size);
    assert_int_equal(output_pending(&output).size, 0);
    output_fini(&output);
}

static void test_a_large_message_leaves_no_large_buffer(void **)
{
    struct input input = {.measure = measure_frame};
    struct output output = {0};
    struct buffer frame = {0}, out = {0};
    size_t size = 4 * (size_t)STREAM_KEPT_SIZE_MAX;
    uint8_t *content = mem_alloc(size);

    frame_append(&frame, bytes_of(content, size));
    assert_int_equal(run(&input, buffer_bytes(&frame), 1000, &out), INPUT_E_MORE);
    assert_int_equal(out.size, frame.size + 1);
    assert_int_equal(input.kept.capacity, 0);
    buffer_append(output_buffer(&output), frame.data, frame.size);
    output_sent(&output, frame.size);
    assert_int_equal(output.queue.capacity, 0);
    mem_free(content);
    buffer_fini(&frame);
    buffer_fini(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_frames_arrive_whole_however_they_are_cut),
        cmocka_unit_test(test_requests_arrive_whole_however_they_are_cut),
        cmocka_unit_test(test_a_frame_has_a_big_endian_head),
        cmocka_unit_test(test_frames_that_are_empty_or_too_large_are_refused),
        cmocka_unit_test(test_is_not_measured_again_before_enough_has_arrived),
        cmocka_unit_test(test_a_refusal_keeps_what_came_before_it),
        cmocka_unit_test(test_output_keeps_order_over_partial_sends),
        cmocka_unit_test(test_a_large_message_leaves_no_large_buffer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
