/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/io/log_writer.h"

#include <poll.h>
#include <signal.h>
#include <time.h>
#include <unistd.h>

enum { WRITE_NS_MAX = 50 * 1000 * 1000 };

static _Atomic bool within_line; /* the last write has ended before a newline */

static void on_timer(int)
{
}

/* poll alone is not enough: a terminal may have room for only a part of the text, and another
 * writer may take the room first. So a timer interrupts the write. O_NONBLOCK would also affect the
 * processes that share the descriptor, such as the user's shell. */
static bool write_now(struct bytes text)
{
    const struct timespec limit = {.tv_nsec = WRITE_NS_MAX};
    struct sigevent event = {
        .sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGURG, ._sigev_un._tid = gettid()};
    sigset_t urgent;
    ssize_t written;
    timer_t timer;
    bool timed;

    if (poll(&(struct pollfd){.fd = STDERR_FILENO, .events = POLLOUT}, 1, 0) == 0)
        return false;
    (void)sigemptyset(&urgent);
    (void)sigaddset(&urgent, SIGURG);
    (void)sigaction(SIGURG, &(struct sigaction){.sa_handler = on_timer}, NULL);
    (void)pthread_sigmask(SIG_UNBLOCK, &urgent, NULL);
    timed = timer_create(CLOCK_MONOTONIC, &event, &timer) == 0;
    if (timed)
        (void)timer_settime(timer, 0, &(struct itimerspec){limit, limit}, NULL);
    written = write(STDERR_FILENO, text.data, text.size);
    if (timed)
        (void)timer_delete(timer);
    if (written > 0)
        within_line = text.data[written - 1] != '\n';
    return written == (ssize_t)text.size;
}

bool log_writer_offer(struct bytes line)
{
    return (!within_line || write_now(bytes_of_string("\n"))) && write_now(line);
}
