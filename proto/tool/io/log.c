/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/log.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/time.h>
#include <unistd.h>

enum { WRITE_US_MAX = 50 * 1000 };

static unsigned lost;
static bool within_line; /* the last write has ended before a newline */

static void on_alarm(int number)
{
    (void)number;
}

void log_begin(void)
{
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGALRM);
    (void)sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_alarm}, NULL);
    (void)sigprocmask(SIG_UNBLOCK, &set, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
}

/* poll alone is not enough: a terminal may have room for only a part of the text, and another
 * writer may take the room first. So a timer interrupts the write. O_NONBLOCK would also affect the
 * processes that share the descriptor, such as the user's shell. */
static bool write_now(struct bytes text)
{
    const struct timeval limit = {.tv_usec = WRITE_US_MAX};
    ssize_t written;

    if (poll(&(struct pollfd){.fd = STDERR_FILENO, .events = POLLOUT}, 1, 0) == 0)
        return false;
    (void)setitimer(ITIMER_REAL, &(struct itimerval){limit, limit}, NULL);
    written = write(STDERR_FILENO, text.data, text.size);
    (void)setitimer(ITIMER_REAL, &(struct itimerval){0}, NULL);
    if (written > 0)
        within_line = text.data[written - 1] != '\n';
    return written == (ssize_t)text.size;
}

void log_offer(struct bytes line)
{
    char notice[64];

    if (lost > 0) {
        (void)snprintf(notice, sizeof(notice), "%sshoal: warning: lost lines of the log: %u\n",
                       within_line ? "\n" : "", lost);
        if (write_now(bytes_of_string(notice)))
            lost = 0;
    }
    if (line.size > 0 && (lost > 0 || !write_now(line)))
        lost++;
}
