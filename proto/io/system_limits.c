/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/io/system_limits.h"

#include "proto/base/base.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

enum { TRIED_FILES_MAX = 512 };

__attribute__((format(printf, 2, 3))) static void append(struct limit_advice *advice,
                                                         const char *format, ...)
{
    const size_t size = strlen(advice->text);
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(advice->text + size, sizeof(advice->text) - size, format, arguments);
    va_end(arguments);
}

static bool is_limited(int resource, unsigned long long *ret_limit)
{
    struct rlimit limit;

    if (getrlimit(resource, &limit) < 0 || limit.rlim_cur == RLIM_INFINITY)
        return false;
    *ret_limit = limit.rlim_cur;
    return true;
}

const char *system_limit_files_remedy(int error)
{
    return error == ENFILE ? "raise the machine's limit of open files (sysctl fs.file-max)"
                           : "raise the limit of open files (ulimit -n, LimitNOFILE)";
}

/* A control group's limit of memory is not among these, because it kills the process instead. */
struct limit_advice system_limit_memory_remedy(void)
{
    struct limit_advice advice = {""};
    unsigned long long space, data;
    const bool limits_space = is_limited(RLIMIT_AS, &space);
    const bool limits_data = is_limited(RLIMIT_DATA, &data);

    if (limits_space)
        append(&advice, "raise the limit of address space from %llu MiB (ulimit -v, LimitAS)",
               space >> 20);
    if (limits_data)
        append(&advice, "%s the limit of data from %llu MiB (ulimit -d, LimitDATA)",
               limits_space ? " or" : "raise", data >> 20);
    if (!limits_space && !limits_data)
        append(&advice, "give the machine more memory, or let processes map more of it (sysctl "
                        "vm.overcommit_memory, vm.max_map_count)");
    return advice;
}

struct limit_advice system_limit_explain(int error)
{
    struct limit_advice advice = {""};

    append(&advice, "%s", strerror(error));
    if (error == EMFILE || error == ENFILE)
        append(&advice, ": %s", system_limit_files_remedy(error));
    else if (error == ENOMEM)
        append(&advice, ": %s", system_limit_memory_remedy().text);
    return advice;
}

/* Returns the size of a new thread's stack if there is no memory for one, and otherwise 0. */
static size_t refused_stack_size(void)
{
    pthread_attr_t attributes;
    size_t size = 0;
    void *stack;

    if (pthread_attr_init(&attributes) != 0)
        return 0;
    (void)pthread_attr_getstacksize(&attributes, &size);
    (void)pthread_attr_destroy(&attributes);
    stack = mmap(NULL, size + (size_t)getpagesize(), PROT_READ | PROT_WRITE,
                 MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (stack == MAP_FAILED)
        return size;
    (void)munmap(stack, size + (size_t)getpagesize());
    return 0;
}

/* pthread_create says EAGAIN both for too many threads and for a stack that finds no memory. */
struct limit_advice system_limit_explain_thread(int error)
{
    struct limit_advice advice = {""};
    unsigned long long processes;
    size_t stack_size;

    if (error != EAGAIN)
        return system_limit_explain(error);
    stack_size = refused_stack_size();
    if (stack_size > 0) {
        append(&advice, "no memory for a stack of %zu KiB (ulimit -s, LimitSTACK): %s",
               stack_size >> 10, system_limit_memory_remedy().text);
        return advice;
    }
    append(&advice, "too many processes and threads: raise the control group's pids.max (TasksMax "
                    "in systemd, --pids-limit in Docker, podPidsLimit in Kubernetes)");
    if (is_limited(RLIMIT_NPROC, &processes))
        append(&advice, ", or the user's limit from %llu (ulimit -u, LimitNPROC)", processes);
    return advice;
}

int system_limit_try_files(unsigned count)
{
    int fds[TRIED_FILES_MAX], error = 0;
    unsigned opened = 0;

    while (opened < MIN(count, TRIED_FILES_MAX) && error == 0) {
        fds[opened] = open("/", O_PATH | O_CLOEXEC);
        if (fds[opened] < 0)
            error = errno;
        else
            opened++;
    }
    while (opened > 0)
        (void)close(fds[--opened]);
    return error == EMFILE || error == ENFILE ? error : 0;
}
