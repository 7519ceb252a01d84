/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores lines "KEY VALUE" from standard input, many at a time, in an event loop that is not the
 * library's: here poll(2), which watches standard input beside it.
 *
 *     cc event_loop.c $(pkg-config --cflags --libs shoal) -o event_loop
 *     ./event_loop 127.0.0.1:7401 BUCKET < lines      prints "LINE ok" or "LINE CODE: MESSAGE" */
#define _POSIX_C_SOURCE 200809L /* NOLINT: what poll and read need with -std=c99 */
#include <errno.h>
#include <poll.h>
#include <shoal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { LINE_SIZE_MAX = 4096, UNDER_WAY_MAX = 256 };

struct program {
    struct shoal *shoal;
    const char *bucket;
    char input[LINE_SIZE_MAX];
    size_t size; /* the number of bytes in `input` */
    int ended;   /* standard input is over */
    unsigned long line, stored, failed;
};

/* Queues the put for one line; the loop must call shoal_step to send it. Returns 0 if the handle is
 * full. */
static int store(struct program *program, const char *line, size_t size)
{
    const char *space = memchr(line, ' ', size);
    struct shoal_request request;
    int r;

    memset(&request, 0, sizeof(request));
    request.method = SHOAL_PUT;
    request.bucket = shoal_text(program->bucket);
    request.key = shoal_view(line, space ? (size_t)(space - line) : size);
    if (space)
        request.value = shoal_view(space + 1, size - request.key.size - 1);
    request.options.set = SHOAL_OPTION_OVERWRITE;
    request.options.overwrite = 1;
    request.tag = program->line + 1; /* comes back in the reply */
    r = shoal_submit(program->shoal, &request, NULL);
    if (r == SHOAL_E_FULL)
        return 0;
    program->line++;
    if (r) {
        printf("%lu %s\n", program->line, shoal_outcome_text(r));
        program->failed++;
    }
    return 1;
}

/* Submits the complete lines of the input, as long as there is room for more requests. */
static void store_lines(struct program *program)
{
    size_t at = 0;

    while (shoal_under_way(program->shoal) < UNDER_WAY_MAX) {
        const char *begin = program->input + at;
        const char *end = memchr(begin, '\n', program->size - at);

        if (!end || !store(program, begin, (size_t)(end - begin)))
            break;
        at += (size_t)(end - begin) + 1;
    }
    program->size -= at;
    memmove(program->input, program->input + at, program->size);
    if (program->size == sizeof(program->input) && !memchr(program->input, '\n', program->size)) {
        (void)fprintf(stderr, "a line has %d bytes or more\n", LINE_SIZE_MAX);
        program->ended = 1;
    }
}

static void read_input(struct program *program)
{
    const ssize_t size =
        read(STDIN_FILENO, program->input + program->size, sizeof(program->input) - program->size);

    if (size > 0)
        program->size += (size_t)size;
    else if (size == 0 || errno != EINTR)
        program->ended = 1;
}

static void take_replies(struct program *program)
{
    struct shoal_reply reply;

    while (shoal_next(program->shoal, &reply)) {
        if (reply.failed)
            printf("%llu %s: %s\n", (unsigned long long)reply.tag, reply.code, reply.message);
        else
            printf("%llu ok\n", (unsigned long long)reply.tag);
        program->stored += !reply.failed;
        program->failed += reply.failed;
        shoal_reply_fini(&reply);
    }
    (void)fflush(stdout);
}

static int loop(struct program *program)
{
    while (!program->ended || program->size > 0 || shoal_under_way(program->shoal) > 0) {
        const int room = !program->ended && program->size < sizeof(program->input);
        struct pollfd watched[2] = {{-1, POLLIN, 0}, {-1, POLLIN, 0}};
        int r;

        watched[0].fd = shoal_fd(program->shoal);
        watched[1].fd = room ? STDIN_FILENO : -1;
        if (poll(watched, 2, shoal_wait_ms(program->shoal)) < 0 && errno != EINTR)
            return -1;
        if (watched[1].revents)
            read_input(program);
        store_lines(program);
        r = shoal_step(program->shoal, 0);
        if (r) {
            (void)fprintf(stderr, "%s\n", shoal_outcome_text(r));
            return -1;
        }
        take_replies(program);
        if (program->ended && !memchr(program->input, '\n', program->size))
            program->size = 0; /* a last line that is not complete */
    }
    return 0;
}

int main(int argc, char **argv)
{
    static struct program program;
    const char *nodes[1];
    struct shoal_config config = {0};
    int r;

    if (argc != 3) {
        (void)fputs("usage: event_loop HOST:PORT BUCKET < LINES\n", stderr);
        return 2;
    }
    nodes[0] = argv[1];
    config.nodes = nodes;
    config.node_count = 1;
    config.numeric_only = 1; /* looking up a host name would block the loop */
    program.bucket = argv[2];
    r = shoal_open(&config, &program.shoal);
    if (r) {
        (void)fprintf(stderr, "%s: %s\n", argv[1], shoal_outcome_text(r));
        return 2;
    }
    r = loop(&program);
    shoal_close(program.shoal);
    (void)fprintf(stderr, "%lu stored, %lu failed\n", program.stored, program.failed);
    return r || program.failed ? 1 : 0;
}
