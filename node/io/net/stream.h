/* SPDX-License-Identifier: Apache-2.0
 *
 * The buffers of a connection. `struct input` splits the received bytes into messages, and `struct
 * output` queues the bytes to be sent. This file does no I/O. */
#pragma once

#include "proto/base/bytes.h"

enum stream_limits {
    FRAME_HEAD_SIZE = 4,              /* a frame begins with its content's size, big-endian */
    STREAM_KEPT_SIZE_MAX = 512 << 10, /* An empty buffer above this size is freed at once. */
    /* An empty buffer above this size is freed by the next sweep. */
    STREAM_SWEPT_SIZE_MAX = 64 << 10,
};

/* Finds the size of the first message in `bytes`. Returns 0 if the message is complete. With
 * SCAN_E_MORE it is not, and *ret_size is the least size that it can have. With SCAN_E_REFUSED it
 * is invalid, and *ret_why has the reason. */
typedef int measure_function(struct bytes bytes, size_t *ret_size, const char **ret_why);

/* measure_request sets *ret_why to one of these if a client sends a TLS handshake, or the PROXY
 * header of a load balancer. */
extern const char measure_found_tls[], measure_found_proxy[];

/* Whether the first bytes of a connection are a header of the PROXY protocol, version 1 or 2. */
bool proxy_header_begins(struct bytes first);

/* The measure_function for clients' requests. */
int measure_request(struct bytes bytes, size_t *ret_size, const char **ret_why);
/* The measure_function for the frames on links. */
int measure_frame(struct bytes bytes, size_t *ret_size, const char **ret_why);

/* Appends the head of a frame whose content has `size` bytes. */
void frame_append_head(struct buffer *buffer, size_t size);
/* Appends a whole frame: its head, and then its content. */
void frame_append(struct buffer *buffer, struct bytes content);

/* To initialise this struct, zero it and set `measure`. */
struct input {
    measure_function *measure;
    struct buffer kept; /* bytes that have arrived and are not handed on yet */
    size_t need;        /* the next message has at least this many bytes; 0: unknown */
};

enum input_outcome {
    INPUT_E_MORE = 1, /* no message is complete, so call input_keep and read more */
    INPUT_E_REFUSED,  /* the input is invalid, and *ret_why has the reason */
};

/* Adds the bytes that were read. Returns the bytes from which input_next takes messages: a view
 * into `arrived` or into `kept`. */
struct bytes input_add(struct input *input, struct bytes arrived);
/* Takes the first complete message off `*rest`. Returns 0 or an enum input_outcome. */
MUST_CHECK int input_next(struct input *input, struct bytes *rest, struct bytes *ret_message,
                          const char **ret_why);
/* Stores what is left of the view that input_add returned. */
void input_keep(struct input *input, struct bytes rest);
void input_fini(struct input *input);

/* A zeroed struct is an empty queue. */
struct output {
    struct buffer queue;
    size_t sent; /* how many bytes at the start of `queue` have been sent */
};

struct bytes output_pending(const struct output *output);
/* Returns the buffer to append to. This invalidates earlier results of output_pending. */
struct buffer *output_buffer(struct output *output);
void output_sent(struct output *output, size_t size);
/* Moves the unsent bytes into a smaller buffer if they fill less than a third of the current
 * one. */
void output_tighten(struct output *output);
void output_fini(struct output *output);
