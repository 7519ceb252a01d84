/* SPDX-License-Identifier: Apache-2.0
 *
 * Plays a case in a forked process. So all plays of a seed begin with the same warm cluster, and a
 * play that crashes or runs wild fails only its own seed. */
#include "tests/sim/service/service.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

/* The simulated disks lie in memory, with a further copy of each write until it is synced. Six
 * nodes that get large values at ten times the speed of their disks need about 4 GiB. */
enum { PROCESSOR_S_MAX = 60, MEMORY_MIB_MAX = 6144 };

struct result {
    struct plan plan;
    struct outcome outcome;
};

/* The size of this process's address space. A sanitizer reserves terabytes of it. */
static uint64_t mapped_bytes(void)
{
    FILE *file = fopen("/proc/self/statm", "re");
    char pages[32] = "";

    if (!file || !fgets(pages, sizeof(pages), file) || fclose(file) != 0)
        abort();
    return strtoull(pages, NULL, 10) * (uint64_t)sysconf(_SC_PAGESIZE);
}

static void set_limits(void)
{
    const rlim_t bytes = mapped_bytes() + ((uint64_t)MEMORY_MIB_MAX << 20);

    /* These fail only if lower limits are set already. */
    (void)setrlimit(RLIMIT_CPU, &(struct rlimit){PROCESSOR_S_MAX, PROCESSOR_S_MAX});
    (void)setrlimit(RLIMIT_AS, &(struct rlimit){bytes, bytes});
}

void copy_and_do(struct run *run, void (*job)(struct run *run))
{
    struct result *result =
        mmap(NULL, sizeof(*result), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    int status = 0;
    pid_t child;

    (void)fflush(stdout);
    if (result == MAP_FAILED || (child = fork()) < 0)
        abort();
    if (child == 0) {
        set_limits();
        job(run);
        run->outcome.broken = run->bed.failed;
        *result = (struct result){run->plan, run->outcome};
        run_free(run);
        exit(0);
    }
    if (waitpid(child, &status, 0) == child && status == 0) {
        run->plan = result->plan;
        run->outcome = result->outcome;
    } else {
        printf("BROKEN: a play has crashed, or needs over %d s or %d MiB (wait status %d)\n",
               PROCESSOR_S_MAX, MEMORY_MIB_MAX, status);
        run->outcome = (struct outcome){.broken = true};
    }
    (void)munmap(result, sizeof(*result));
}
