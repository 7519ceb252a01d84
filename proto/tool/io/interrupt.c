/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/interrupt.h"

#include "proto/base/base.h"
#include "proto/io/first_process.h"

#include <signal.h>
#include <time.h>

static volatile sig_atomic_t deferred;

static void end_with(int number)
{
    if (getpid() == 1)
        first_process_end(number);
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

/* Programs such as `timeout` send their signal twice at once. */
static void on_signal(int number)
{
    static int64_t first_ms;
    struct timespec now = {0};
    int64_t now_ms;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    now_ms = (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
    if (!deferred) {
        deferred = number;
        first_ms = now_ms;
    } else if (now_ms >= first_ms + 1000) {
        end_with(number);
    }
}

void interrupt_defer(void)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    struct sigaction action = {.sa_handler = on_signal}, before;

    (void)sigfillset(&action.sa_mask);
    for (unsigned i = 0; i < ARRAY_SIZE(numbers); i++) {
        /* A signal that is ignored, as under nohup, stays ignored. */
        if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
            (void)sigaction(numbers[i], &action, NULL);
    }
    (void)signal(SIGPIPE, SIG_IGN);
}

bool interrupted(void)
{
    return deferred != 0;
}

void interrupt_deliver(void)
{
    if (deferred)
        end_with(deferred);
}
