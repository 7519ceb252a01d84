/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/process.h"

#include "proto/tool/io/wait.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

enum { POLL_US = 10 * 1000, POLLS_AFTER_SIGNAL = 500 };

int process_start(const char *const *arguments)
{
    posix_spawn_file_actions_t actions;
    pid_t id;
    int r;

    r = posix_spawn_file_actions_init(&actions);
    if (r)
        return -r;
    r = posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    if (r == 0)
        r = posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    if (r == 0) /* posix_spawn does not write to what `arguments` points to */
        r = posix_spawn(&id, arguments[0], &actions, NULL, (char *const *)arguments, environ);
    (void)posix_spawn_file_actions_destroy(&actions);
    return r ? -r : id;
}

/* A program that waits for a dead disk may outlast even SIGKILL, so no wait here is endless. */
static bool end_with(pid_t id, int number)
{
    int code;

    (void)kill(id, number);
    for (unsigned i = 0; i < POLLS_AFTER_SIGNAL; i++) {
        if (process_ended(id, &code))
            return true;
        wait_readable(-1, POLL_US);
    }
    return false;
}

int process_run(const char *const *arguments, bool (*keep_waiting)(void *context), void *context)
{
    posix_spawn_file_actions_t actions;
    int status, r = posix_spawn_file_actions_init(&actions);
    pid_t id;

    if (r)
        return -r;
    r = posix_spawn_file_actions_adddup2(&actions, STDERR_FILENO, STDOUT_FILENO);
    if (r == 0)
        r = posix_spawnp(&id, arguments[0], &actions, NULL, (char *const *)arguments, environ);
    (void)posix_spawn_file_actions_destroy(&actions);
    if (r)
        return -r;
    do {
        wait_readable(-1, POLL_US);
        r = waitpid(id, &status, WNOHANG);
        if (r == id)
            return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
        if (r < 0)
            return -errno;
    } while (keep_waiting(context));
    if (!end_with(id, SIGTERM))
        (void)end_with(id, SIGKILL);
    return -ECANCELED;
}

bool process_ended(int id, int *ret_code)
{
    int status;
    const pid_t ended = waitpid(id, &status, WNOHANG);

    if (ended == 0 || (ended < 0 && errno == EINTR))
        return false;
    *ret_code = ended == id && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
    return true;
}
