/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/guard.h"

#include "proto/client/shoal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    /* The guard looks at the clock this often, because the timeout of poll does not count the time
     * in which the machine is suspended. */
    LOOK_MS = 50,
    KILLING_US = 5 * 1000 * 1000, /* after this, processes that SIGKILL did not end are reported */
    DEPTH_MAX = 1024,
    CODE_ERROR = 125,
    CODE_CANNOT_RUN = 126,
    CODE_NOT_FOUND = 127,
};

/* The guard's own state. It adopts orphans, so it has children as long as any descendant runs. */
struct watch {
    int tool_fd, child_fd;
    pid_t command; /* 0 once the command has ended */
    struct guard_order order;
    bool interrupted; /* a signal asked the command to end, or ended it */
    uint64_t kill_us; /* when SIGKILL is due; 0 until SIGTERM has been sent */
    struct guard_report report;
};

static pid_t parent_of(pid_t id)
{
    char path[32], text[256];
    const char *name_end;
    ssize_t size;
    int fd;

    (void)snprintf(path, sizeof(path), "/proc/%d/stat", id);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    size = read(fd, text, sizeof(text) - 1);
    (void)close(fd);
    text[MAX(size, 0)] = '\0';
    /* The line begins with "id (name) state parent". */
    name_end = strrchr(text, ')');
    return name_end && strlen(name_end) > 4 ? (pid_t)strtol(name_end + 4, NULL, 10) : 0;
}

static bool descends_from(pid_t id, pid_t ancestor)
{
    for (unsigned depth = 0; depth < DEPTH_MAX && id > 1; depth++) {
        id = parent_of(id);
        if (id == ancestor)
            return true;
    }
    return false;
}

/* Whether /proc belongs to this process's PID namespace. That of another namespace has other
 * process ids. */
static bool proc_is_own(void)
{
    char text[16] = "";

    return readlink("/proc/self", text, sizeof(text) - 1) > 0 && strtol(text, NULL, 10) == getpid();
}

static void signal_descendants(const struct watch *watch, int number)
{
    DIR *processes = proc_is_own() ? opendir("/proc") : NULL;
    const pid_t self = getpid();

    if (watch->command)
        (void)kill(watch->command, number);
    for (const struct dirent *entry; processes && (entry = readdir(processes));) {
        const pid_t id = (pid_t)strtol(entry->d_name, NULL, 10);

        if (id != watch->command && descends_from(id, self))
            (void)kill(id, number);
    }
    if (processes)
        (void)closedir(processes);
}

/* Collects the children that have ended. Returns false if no descendant is left. */
static bool reap(struct watch *watch)
{
    struct signalfd_siginfo info;
    int status;
    pid_t id;

    while (read(watch->child_fd, &info, sizeof(info)) > 0)
        continue;
    while ((id = waitpid(-1, &status, WNOHANG)) > 0) {
        if (id != watch->command)
            continue;
        watch->command = 0;
        watch->report.signal = WIFSIGNALED(status) && WTERMSIG(status) == SIGINT ? SIGINT : 0;
        watch->report.code = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
        watch->interrupted |= WIFSIGNALED(status);
    }
    return id == 0;
}

static void take_orders(struct watch *watch)
{
    struct guard_order order;
    ssize_t size;

    while ((size = recv(watch->tool_fd, &order, sizeof(order), MSG_DONTWAIT)) == sizeof(order)) {
        watch->order.deadline_us =
            order.deadline_us ? order.deadline_us
                              : MIN(watch->order.deadline_us, shoal_now_us() + order.grace_us);
        watch->interrupted |= order.caught.ends;
        if (order.caught.number && !order.caught.typed && watch->command)
            (void)kill(watch->command, order.caught.number);
    }
    if (size == 0) { /* the tool was killed */
        watch->order.deadline_us =
            MIN(watch->order.deadline_us, shoal_now_us() + watch->order.grace_us);
        watch->tool_fd = -1;
    }
}

/* Sends the signals that are due, and returns when the next one is. */
static uint64_t enforce(struct watch *watch, uint64_t now_us)
{
    const uint64_t deadline_us = watch->order.deadline_us;
    const uint64_t term_us = deadline_us - MIN(deadline_us, watch->order.grace_us);

    if (!watch->kill_us && watch->command && now_us < term_us)
        return term_us;
    if (!watch->kill_us) {
        watch->report.cut_short = watch->command != 0;
        watch->kill_us = MIN(deadline_us, now_us + watch->order.grace_us);
        signal_descendants(watch, SIGTERM);
    }
    if (now_us < watch->kill_us)
        return watch->kill_us;
    signal_descendants(watch, SIGKILL);
    return UINT64_MAX;
}

/* If the command ends normally, processes that it leaves behind, such as a daemon, may go on. If a
 * signal ended it, they are unfinished parts of its work, and must not outlast the lock. */
static void keep_watch(struct watch *watch)
{
    uint64_t give_up_us = UINT64_MAX;

    for (;;) {
        const bool any = reap(watch);
        struct pollfd watched[2];
        uint64_t now_us, due_us;

        take_orders(watch);
        if (!any || (!watch->command && !watch->interrupted && !watch->kill_us))
            return;
        now_us = shoal_now_us();
        due_us = enforce(watch, now_us);
        if (due_us == UINT64_MAX)
            give_up_us = MIN(give_up_us, now_us + KILLING_US);
        if (now_us >= give_up_us) {
            watch->report.survivors = true;
            return;
        }
        watched[0] = (struct pollfd){watch->tool_fd, POLLIN, 0};
        watched[1] = (struct pollfd){watch->child_fd, POLLIN, 0};
        (void)poll(watched, 2, (int)MIN((due_us - now_us) / 1000 + 1, LOOK_MS));
    }
}

/* The variable is set only here, because in the tool a lookup's thread may read the environment. */
[[noreturn]] static void exec_command(char *const *program, uint64_t token, pid_t guard)
{
    char text[24];
    int error;

    (void)snprintf(text, sizeof(text), "%" PRIu64, token);
    if (setenv("SHOAL_FENCING_TOKEN", text, 1) < 0 || prctl(PR_SET_PDEATHSIG, SIGKILL) < 0 ||
        getppid() != guard)
        _exit(CODE_ERROR);
    signals_restore();
    (void)execvp(program[0], program);
    error = errno;
    (void)fprintf(stderr, "shoal: cannot run %s: %s\n", program[0], strerror(error));
    _exit(error == ENOENT ? CODE_NOT_FOUND : CODE_CANNOT_RUN);
}

[[noreturn]] static void be_guard(int fd, char *const *program, uint64_t token,
                                  const struct guard_order *order)
{
    struct watch watch = {.tool_fd = STDIN_FILENO, .order = *order};
    const pid_t self = getpid();
    sigset_t set;

    (void)sigfillset(&set);
    (void)sigprocmask(SIG_SETMASK, &set, NULL);
    (void)signal(SIGCHLD, SIG_DFL);
    watch.command = prctl(PR_SET_CHILD_SUBREAPER, 1) < 0 ? -1 : fork();
    if (watch.command == 0)
        exec_command(program, token, self);
    if (watch.command < 0) {
        (void)fprintf(stderr, "shoal: cannot start %s: %s\n", program[0], strerror(errno));
        watch.command = 0;
        watch.report.code = CODE_ERROR;
    }
    /* Signals to the whole job must not stop or kill the guard. A new process group would not do:
     * at the command's end, the kernel could take the job for newly orphaned, and send SIGHUP. */
    (void)setsid();
    (void)dup2(fd, STDIN_FILENO);
    closefrom(STDOUT_FILENO);
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGCHLD);
    watch.child_fd = signalfd(-1, &set, SFD_NONBLOCK);
    keep_watch(&watch);
    (void)send(STDIN_FILENO, &watch.report, sizeof(watch.report), MSG_NOSIGNAL);
    _exit(0);
}

int guard_start(struct guard *guard, char *const *program, uint64_t token,
                const struct guard_order *order)
{
    int fds[2], r;

    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) < 0)
        return -errno;
    *guard = (struct guard){.id = fork(), .fd = fds[0]};
    r = guard->id < 0 ? -errno : 0;
    if (guard->id <= 0)
        (void)close(fds[0]);
    if (guard->id == 0)
        be_guard(fds[1], program, token, order);
    (void)close(fds[1]);
    return r;
}

void guard_tell(const struct guard *guard, const struct guard_order *order)
{
    (void)send(guard->fd, order, sizeof(*order), MSG_NOSIGNAL | MSG_DONTWAIT);
}

bool guard_ended(const struct guard *guard, struct guard_report *ret_report)
{
    ssize_t size = recv(guard->fd, ret_report, sizeof(*ret_report), MSG_DONTWAIT);

    /* The guard has ended with an order unread. Its report can still be received. */
    if (size < 0 && errno == ECONNRESET)
        size = recv(guard->fd, ret_report, sizeof(*ret_report), MSG_DONTWAIT);
    if (size < 0 && (errno == EAGAIN || errno == EINTR))
        return false;
    /* The guard was killed, and the command with it. */
    if (size != sizeof(*ret_report))
        *ret_report = (struct guard_report){.code = 128 + SIGKILL, .survivors = true};
    (void)close(guard->fd);
    (void)waitpid(guard->id, NULL, 0);
    return true;
}
