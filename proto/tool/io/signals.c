/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/signals.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

static sigset_t blocked_before;

int signals_begin(struct signals *signals)
{
    static const int numbers[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
    struct sigaction action;
    sigset_t set;

    (void)sigemptyset(&set);
    for (unsigned i = 0; i < ARRAY_SIZE(numbers); i++) {
        /* A signal that is ignored, as under nohup, stays ignored. */
        if (sigaction(numbers[i], NULL, &action) == 0 && action.sa_handler != SIG_IGN)
            (void)sigaddset(&set, numbers[i]);
    }
    signals->fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    (void)sigaddset(&set, SIGPIPE);
    return signals->fd < 0 || sigprocmask(SIG_BLOCK, &set, &blocked_before) < 0 ? -errno : 0;
}

bool signals_next(const struct signals *signals, struct caught_signal *ret_caught)
{
    struct signalfd_siginfo info;
    int number;

    if (read(signals->fd, &info, sizeof(info)) != sizeof(info))
        return false;
    number = (int)info.ssi_signo;
    *ret_caught = (struct caught_signal){.number = number,
                                         .ends = number != SIGUSR1 && number != SIGUSR2,
                                         .typed = info.ssi_code == SI_KERNEL &&
                                                  (number == SIGINT || number == SIGQUIT)};
    return true;
}

void signals_wait(const struct signals *signals, int one_fd, int other_fd, int wait_ms)
{
    struct pollfd watched[] = {
        {signals->fd, POLLIN, 0}, {one_fd, POLLIN, 0}, {other_fd, POLLIN, 0}};

    (void)poll(watched, ARRAY_SIZE(watched), wait_ms);
}

void signals_restore(void)
{
    (void)sigprocmask(SIG_SETMASK, &blocked_before, NULL);
}

void signals_end_with(int number)
{
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, number);
    (void)raise(number);
    (void)sigprocmask(SIG_UNBLOCK, &set, NULL);
}
