/* SPDX-License-Identifier: Apache-2.0 */
#include "deploy/tool/io/process.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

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

bool process_ended(int id, int *ret_code)
{
    int status;
    const pid_t ended = waitpid(id, &status, WNOHANG);

    if (ended == 0 || (ended < 0 && errno == EINTR))
        return false;
    *ret_code = ended == id && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
    return true;
}
