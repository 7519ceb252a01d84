/* SPDX-License-Identifier: Apache-2.0
 *
 * A timer on the thread's processor time sends a signal, whose handler jumps out of the work.
 * Processor time, unlike the time of day, does not pass while a crowded machine runs others, so a
 * short script never fails because the gateway had to wait for a core.
 *
 * Lua's own hook cannot do this, because it runs only between the instructions of a script, and one
 * call of string.find or table.sort can take hours. The jump is safe as long as the work holds no
 * lock and owns no memory of malloc outside the shield. Lua with our heap does neither, and of the
 * C library it uses only functions that compute, such as memcpy, strtod and sprintf. */
#include "proto/gateway/io/watchdog.h"

#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <time.h>
#include <unistd.h>

#ifndef sigev_notify_thread_id                /* glibc has this name from 2.41 on */
#define sigev_notify_thread_id _sigev_un._tid /* NOLINT(readability-identifier-naming) */
#endif

static timer_t timer;
static sigjmp_buf way_out;
static volatile sig_atomic_t exposed, expired;

static void on_expiry(int)
{
    expired = true;
    if (exposed)
        siglongjmp(way_out, 1);
}

int watchdog_open(void)
{
    /* With SA_NODEFER the jump need not restore the mask of signals, which saves a system call. */
    const struct sigaction action = {.sa_handler = on_expiry, .sa_flags = SA_NODEFER | SA_RESTART};
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGVTALRM};
    sigset_t signals;

    event.sigev_notify_thread_id = gettid();
    if (sigemptyset(&signals) < 0 || sigaddset(&signals, SIGVTALRM) < 0 ||
        sigaction(SIGVTALRM, &action, NULL) < 0 || sigprocmask(SIG_UNBLOCK, &signals, NULL) < 0 ||
        timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &timer) < 0)
        return -errno;
    return 0;
}

/* A time of 0 stops the timer. Returns the time that was left. */
static uint64_t set_timer(uint64_t us)
{
    const struct itimerspec wanted = {
        .it_value = {.tv_sec = (time_t)(us / 1000000), .tv_nsec = (long)(us % 1000000) * 1000}};
    struct itimerspec left;
    const int r = timer_settime(timer, 0, &wanted, &left);

    assert(r == 0);
    return (uint64_t)left.it_value.tv_sec * 1000000 + (uint64_t)left.it_value.tv_nsec / 1000;
}

void watchdog_shield(bool on)
{
    atomic_signal_fence(memory_order_seq_cst);
    exposed = !on;
    atomic_signal_fence(memory_order_seq_cst);
    if (!on && expired)
        siglongjmp(way_out, 1);
}

uint64_t watchdog_run(void (*work)(void *context), void *context, uint64_t limit_us)
{
    assert(limit_us > 0);
    expired = false;
    (void)set_timer(limit_us);
    if (sigsetjmp(way_out, 0) == 0) {
        watchdog_shield(false);
        work(context);
    }
    watchdog_shield(true);

    const uint64_t left_us = set_timer(0);

    return limit_us - MIN(left_us, limit_us);
}
