/* SPDX-License-Identifier: Apache-2.0
 *
 * The two directions of a connection, without the connection: cutting what arrives into messages,
 * and queueing what leaves. Pure. */
#pragma once

#include "proto/base/bytes.h"

enum stream_limits {
    FRAME_HEAD_SIZE = 4,              /* the length of a frame's content, big-endian */
    STREAM_KEPT_SIZE_MAX = 512 << 10, /* An empty buffer above this size is freed at once. */
    /* An empty buffer above this size is freed by the next sweep. */
    STREAM_SWEPT_SIZE_MAX = 64 << 10,
};

/* Where the first message in `bytes` ends, in the terms of message_size (proto/msgpack/write.h). */
typedef int measure_function(struct bytes bytes, size_t *ret_size, const char **ret_why);

/* The reasons that measure_request gives for a TLS handshake, and for a load balancer's header. */
extern const char measure_found_tls[], measure_found_proxy[];

/* Whether the first bytes of a connection are a header of the PROXY protocol, version 1 or 2. */
bool proxy_header_begins(struct bytes first);

int measure_request(struct bytes bytes, size_t *ret_size, const char **ret_why); /* clients */
int measure_frame(struct bytes bytes, size_t *ret_size, const char **ret_why);   /* links */

void frame_append_head(struct buffer *buffer, size_t size);     /* of the content */
void frame_append(struct buffer *buffer, struct bytes content); /* head and content */

/* All zeroes but for `measure` is ready. */
struct input {
    measure_function *measure;
    struct buffer kept; /* bytes that have arrived and are not handed on yet */
    size_t need;        /* the next message has at least this many bytes; 0: unknown */
};

enum input_outcome {
    INPUT_E_MORE = 1, /* nothing complete: call input_keep, then read more */
    INPUT_E_REFUSED,  /* garbage; *ret_why says what */
};

/* Adds the bytes that were read. Returns the bytes from which input_next takes messages: a view
 * into `arrived` or into `kept`. */
struct bytes input_add(struct input *input, struct bytes arrived);
/* Cuts one message off *rest. */
MUST_CHECK int input_next(struct input *input, struct bytes *rest, struct bytes *ret_message,
                          const char **ret_why);
/* Stores what is left of the view that input_add returned. */
void input_keep(struct input *input, struct bytes rest);
void input_fini(struct input *input);

/* All zeroes is empty. */
struct output {
    struct buffer queue;
    size_t sent; /* bytes of `queue` that are gone already */
};

struct bytes output_pending(const struct output *output);
/* Returns the buffer to append to. This invalidates earlier results of output_pending. */
struct buffer *output_open(struct output *output);
void output_sent(struct output *output, size_t size);
/* Moves what is pending into a buffer of its size, if it fills little of the present one. */
void output_tighten(struct output *output);
void output_fini(struct output *output);
