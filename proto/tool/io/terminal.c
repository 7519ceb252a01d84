/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/terminal.h"

#include "proto/base/bytes.h"
#include "proto/base/text.h"
#include "proto/base/utf8.h"
#include "proto/io/log_writer.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

enum { COLUMNS_DEFAULT = 80, COLUMNS_MIN = 20, CHARACTER_SIZE_MAX = 4, DRAIN_PAUSE_MS_MAX = 50 };

struct output {
    int fd;
    int error; /* errno of the first failed write; nothing is written after it */
    bool terminal, is_log;
    struct buffer pending; /* the start of a character that the next write may complete */
};

static struct output standard_output = {.fd = STDOUT_FILENO};
static struct output standard_error = {.fd = STDERR_FILENO};

/* If `line` is empty, only the number of lost lines is written. */
static void write_log(struct bytes line)
{
    static unsigned lost;
    char notice[64];

    (void)snprintf(notice, sizeof(notice), "shoal: warning: lost lines of the log: %u\n", lost);
    if (lost > 0 && log_writer_offer(bytes_of_string(notice)))
        lost = 0;
    if (line.size > 0 && (lost > 0 || !log_writer_offer(line)))
        lost++;
}

static void write_all(struct output *output, struct bytes bytes)
{
    if (output->is_log) {
        write_log(bytes);
        return;
    }
    while (bytes.size > 0 && !output->error) {
        const ssize_t written = write(output->fd, bytes.data, bytes.size);

        if (written >= 0)
            bytes = bytes_of(bytes.data + written, bytes.size - (size_t)written);
        else if (errno == EAGAIN) /* the parent process made the descriptor non-blocking */
            (void)poll(&(struct pollfd){.fd = output->fd, .events = POLLOUT}, 1, -1);
        else if (errno != EINTR)
            output->error = errno;
    }
}

/* The size of the first character, or 0 if it must be escaped. U+202A to U+202E and U+2066 to
 * U+2069 are valid text, but change the direction of what follows, so that it reads differently. */
static size_t shown_size(const uint8_t *text, size_t left)
{
    const size_t size = text_character_size(text, left);

    if (size == 3 && text[0] == 0xe2 &&
        ((text[1] == 0x80 && text[2] >= 0xaa && text[2] <= 0xae) ||
         (text[1] == 0x81 && text[2] >= 0xa6 && text[2] <= 0xa9)))
        return 0;
    return size;
}

static void write_escaped(struct output *output, bool last)
{
    CLEANUP(buffer_fini) struct buffer shown = {0};
    struct reader text = {.rest = buffer_bytes(&output->pending)};

    while (text.rest.size > 0) {
        const uint8_t *at = text.rest.data;
        const size_t left = text.rest.size;
        const size_t size = *at == '\n' || *at == '\t' ? 1 : shown_size(at, left);
        char escape[sizeof("\\xNN")];

        if (size > 0) {
            buffer_append(&shown, at, size);
            (void)reader_bytes(&text, size);
            continue;
        }
        if (!last && left < CHARACTER_SIZE_MAX && at[left - 1] >= 0x80)
            break;
        (void)snprintf(escape, sizeof(escape), "\\x%02x", reader_u8(&text));
        text_append(&shown, escape);
    }
    buffer_consume(&output->pending, output->pending.size - text.rest.size);
    write_all(output, buffer_bytes(&shown));
}

static ssize_t on_write(void *cookie, const char *data, size_t size)
{
    struct output *output = cookie;

    if (output->terminal) {
        buffer_append(&output->pending, data, size);
        write_escaped(output, false);
    } else {
        write_all(output, bytes_of(data, size));
    }
    return output->error ? 0 : (ssize_t)size;
}

static bool replace_stream(struct output *output, FILE **stream)
{
    FILE *file = fopencookie(output, "w", (cookie_io_functions_t){.write = on_write});

    if (!file)
        return false;
    *stream = file;
    output->terminal = isatty(output->fd) == 1;
    return setvbuf(file, NULL, output->terminal || output == &standard_error ? _IOLBF : _IOFBF,
                   BUFSIZ) == 0;
}

bool terminal_begin(void)
{
    /* A socket must not take the number of a closed standard descriptor. The placeholder is opened
     * in the wrong direction, so using it still fails. */
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) < 0 &&
            open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY) < 0)
            return false;
    }
    return replace_stream(&standard_output, &stdout) && replace_stream(&standard_error, &stderr);
}

void terminal_begin_log(void)
{
    (void)signal(SIGPIPE, SIG_IGN);
    standard_error.is_log = true;
}

static void flush(struct output *output, FILE *stream)
{
    (void)fflush(stream);
    write_escaped(output, true);
    buffer_fini(&output->pending);
}

bool terminal_end(void)
{
    flush(&standard_output, stdout);
    if (close(STDOUT_FILENO) < 0 && !standard_output.error) /* NFS reports a full disk here */
        standard_output.error = errno;
    if (standard_output.error)
        (void)fprintf(stderr, "shoal: cannot write the output: %s\n",
                      strerror(standard_output.error));
    flush(&standard_error, stderr);
    /* Scripts close standard error to silence messages. */
    return !standard_output.error && (!standard_error.error || standard_error.error == EBADF);
}

bool terminal_is(FILE *file)
{
    assert(file == stdout || file == stderr);
    return isatty(file == stdout ? STDOUT_FILENO : STDERR_FILENO) == 1;
}

bool terminal_shows_unchanged(const char *word)
{
    size_t left = strlen(word), size = 1;

    for (; left > 0 && size > 0; word += size, left -= size)
        size = shown_size((const uint8_t *)word, left);
    return size > 0;
}

void terminal_print_cell(const void *data, size_t size)
{
    const uint8_t *bytes = data;

    if (!standard_output.terminal) {
        (void)fwrite(data, 1, size, stdout);
        return;
    }
    for (size_t i = 0; i < size; i++) {
        if (bytes[i] == '\n' || bytes[i] == '\t')
            printf("\\x%02x", bytes[i]);
        else
            (void)fputc(bytes[i], stdout);
    }
}

bool terminal_has_person(void)
{
    return isatty(STDIN_FILENO) == 1 && terminal_is(stderr);
}

unsigned terminal_columns(void)
{
    struct winsize size = {0};

    if (ioctl(STDERR_FILENO, TIOCGWINSZ, &size) < 0 || size.ws_col < COLUMNS_MIN)
        return COLUMNS_DEFAULT;
    return size.ws_col;
}

void terminal_erase_line(void)
{
    (void)fflush(stderr);
    write_all(&standard_error, bytes_of_string("\r\x1b[K"));
}

void terminal_new_page(void)
{
    (void)fflush(stdout);
    write_all(&standard_output, bytes_of_string(standard_output.terminal ? "\x1b[H\x1b[J" : "\n"));
}

int terminal_output_fd(void)
{
    return standard_output.fd;
}

void terminal_lose_reader(void)
{
    (void)raise(SIGPIPE);
    standard_output.error = EPIPE;
}

bool terminal_wait_with_reader(int fd, int ms)
{
    struct pollfd polled[] = {{.fd = standard_output.fd}, {.fd = fd, .events = POLLIN}};

    if (poll(polled, ARRAY_SIZE(polled), ms) <= 0 || polled[0].revents == 0)
        return true;
    terminal_lose_reader();
    return false;
}

static bool has_unread_output(void)
{
    struct stat status;
    int size = 0;

    if (fstat(standard_output.fd, &status) < 0 ||
        !(S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode)))
        return false;
    return ioctl(standard_output.fd, S_ISFIFO(status.st_mode) ? FIONREAD : SIOCOUTQ, &size) == 0 &&
           size > 0;
}

/* No event tells that a pipe is empty, so this polls. A socket also becomes empty when its reader
 * closes it, so the last call checks that the reader is still there. */
bool terminal_drain(void)
{
    for (int ms = 1; has_unread_output(); ms = MIN(2 * ms, DRAIN_PAUSE_MS_MAX))
        if (!terminal_wait_with_reader(-1, ms))
            return false;
    return terminal_wait_with_reader(-1, 0);
}
