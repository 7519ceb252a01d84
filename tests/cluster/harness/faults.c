/* SPDX-License-Identifier: Apache-2.0
 *
 * Preloaded into a node by the tests of this folder: makes system calls fail or wait, and moves the
 * wall clock, as the numbers in the file FAULTS_FILE say. They are shared memory, so the test
 * changes them while the node runs (faults.py has the same list). The C library's own names of
 * parameters are reserved: hence NOLINT. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static struct controls {
    int64_t syncs_fail;    /* so many of the next calls of fdatasync: EIO */
    int64_t sync_ms;       /* each fdatasync and fsync takes so much longer */
    int64_t reads_fail;    /* not 0: what is read at an offset, as segments are, is EIO */
    int64_t no_nowait;     /* not 0: the file system cannot say whether a read would wait */
    int64_t clock_s;       /* added to the wall clock */
    int64_t refused_port;  /* who connects to it is refused */
    int64_t syncs;         /* calls of fdatasync so far */
    int64_t reads_waited;  /* reads without RWF_NOWAIT so far */
    int64_t reads_failed;  /* so far */
    int64_t lookups_fail;  /* so many of the next lookups of pod.test; then it is 127.0.0.1 */
    int64_t write_ms;      /* each pwrite takes so much longer */
    int64_t suspended_s;   /* added to CLOCK_BOOTTIME, but not to CLOCK_MONOTONIC or TCP's timers */
    int64_t missing_ip;    /* not 0: no socket can be bound to this IPv4 address */
    int64_t lookup_ms;     /* each lookup of pod.test takes so much longer */
    int64_t lookups_stale; /* so many of the next lookups of pod.test give 127.0.0.2 */
    int64_t only_port;   /* not 0: sockets with another local port cannot send, without io_uring */
    int64_t writes_fail; /* not 0: each pwrite is EIO */
    int64_t fsyncs_fail; /* not 0: each fsync is EIO, so no small file can be replaced */
    int64_t
        no_space; /* not 0: the errno of each mkdirat and each write to a file, as on a full ZFS */
    int64_t read_ms; /* each read that may wait takes so much longer */
    int64_t gvisor;  /* not 0: TCP sockets tell as little as those of gVisor */
    /* What a shared folder may lack. If not 0, each is the errno of the call that needs it. */
    int64_t no_locks, no_directory_syncs, no_links, no_modes, no_file_syncs;
} *controls;

__attribute__((constructor)) static void start(void)
{
    const char *path = getenv("FAULTS_FILE");
    int fd = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    void *at;

    if (fd < 0)
        return;
    at = mmap(NULL, sizeof(*controls), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    (void)close(fd);
    if (at != MAP_FAILED)
        controls = at;
}

static void wait_ms(int64_t ms)
{
    struct timespec wait = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};

    if (ms > 0)
        (void)nanosleep(&wait, NULL);
}

static void wait_for_disk(bool writes)
{
    if (controls)
        wait_ms(
            __atomic_load_n(writes ? &controls->write_ms : &controls->sync_ms, __ATOMIC_RELAXED));
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int fdatasync(int fd)
{
    wait_for_disk(false);
    if (controls) {
        __atomic_add_fetch(&controls->syncs, 1, __ATOMIC_RELAXED);
        if (__atomic_load_n(&controls->syncs_fail, __ATOMIC_RELAXED) > 0) {
            __atomic_sub_fetch(&controls->syncs_fail, 1, __ATOMIC_RELAXED);
            errno = EIO;
            return -1;
        }
    }
    return (int)syscall(SYS_fdatasync, fd);
}

static int fail_with(int64_t error)
{
    errno = (int)error;
    return -1;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int flock(int fd, int operation)
{
    if (controls && controls->no_locks)
        return fail_with(controls->no_locks);
    return (int)syscall(SYS_flock, fd, operation);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int linkat(int from, const char *name, int to, const char *new_name, int flags)
{
    if (controls && controls->no_links)
        return fail_with(controls->no_links);
    return (int)syscall(SYS_linkat, from, name, to, new_name, flags);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int fchmodat(int directory, const char *name, mode_t mode, int flags)
{
    (void)flags;
    if (controls && controls->no_modes)
        return fail_with(controls->no_modes);
    return (int)syscall(SYS_fchmodat, directory, name, mode);
}

int fsync(int fd)
{
    struct stat status;

    if (controls && controls->no_directory_syncs && fstat(fd, &status) == 0 &&
        S_ISDIR(status.st_mode))
        return fail_with(controls->no_directory_syncs);
    if (controls && controls->no_file_syncs && fstat(fd, &status) == 0 && S_ISREG(status.st_mode))
        return fail_with(controls->no_file_syncs);
    wait_for_disk(false);
    if (controls && __atomic_load_n(&controls->fsyncs_fail, __ATOMIC_RELAXED)) {
        errno = EIO;
        return -1;
    }
    return (int)syscall(SYS_fsync, fd);
}

/* The log of the node lies in a file too, and must go on. */
static bool lacks_space(int fd)
{
    const int64_t error = controls ? __atomic_load_n(&controls->no_space, __ATOMIC_RELAXED) : 0;
    struct stat status;

    if (error == 0 || fd <= STDERR_FILENO || fstat(fd, &status) < 0 ||
        !(S_ISREG(status.st_mode) || S_ISDIR(status.st_mode)))
        return false;
    errno = (int)error;
    return true;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t write(int fd, const void *data, size_t size)
{
    return lacks_space(fd) ? -1 : syscall(SYS_write, fd, data, size);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int mkdirat(int directory, const char *name, mode_t mode)
{
    if (faccessat(directory, name, F_OK, 0) < 0 && lacks_space(directory))
        return -1;
    return (int)syscall(SYS_mkdirat, directory, name, mode);
}

static bool write_fails(int fd)
{
    wait_for_disk(true);
    if (lacks_space(fd))
        return true;
    if (!controls || !__atomic_load_n(&controls->writes_fail, __ATOMIC_RELAXED))
        return false;
    errno = EIO;
    return true;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t pwrite(int fd, const void *data, size_t size, off_t offset)
{
    return write_fails(fd) ? -1 : syscall(SYS_pwrite64, fd, data, size, offset);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t offset)
{
    return write_fails(fd) ? -1 : syscall(SYS_pwritev, fd, parts, count, offset, 0);
}

int connect(int fd, const struct sockaddr *addr, socklen_t len)
{
    struct sockaddr_in to = {0};

    memcpy(&to, addr, len < sizeof(to) ? len : sizeof(to));
    if (controls && to.sin_family == AF_INET && to.sin_port != 0 &&
        ntohs(to.sin_port) == __atomic_load_n(&controls->refused_port, __ATOMIC_RELAXED)) {
        errno = ECONNREFUSED;
        return -1;
    }
    return (int)syscall(SYS_connect, fd, addr, len);
}

static bool is_cut(int fd)
{
    const int64_t port = controls ? __atomic_load_n(&controls->only_port, __ATOMIC_RELAXED) : 0;
    struct sockaddr_in at = {0};
    socklen_t size = sizeof(at);

    return port != 0 && getsockname(fd, (struct sockaddr *)&at, &size) == 0 &&
           at.sin_family == AF_INET && ntohs(at.sin_port) != port;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t send(int fd, const void *data, size_t size, int flags)
{
    if (!is_cut(fd))
        return syscall(SYS_sendto, fd, data, size, flags, NULL, 0);
    errno = ECONNRESET;
    return -1;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t sendto(int fd, const void *data, size_t size, int flags, const struct sockaddr *addr,
               socklen_t len)
{
    return is_cut(fd) ? (ssize_t)size : syscall(SYS_sendto, fd, data, size, flags, addr, len);
}

int bind(int fd, const struct sockaddr *addr, socklen_t len)
{
    struct sockaddr_in at = {0};

    memcpy(&at, addr, len < sizeof(at) ? len : sizeof(at));
    if (controls && at.sin_family == AF_INET && at.sin_addr.s_addr != 0 &&
        ntohl(at.sin_addr.s_addr) == __atomic_load_n(&controls->missing_ip, __ATOMIC_RELAXED)) {
        errno = EADDRNOTAVAIL;
        return -1;
    }
    return (int)syscall(SYS_bind, fd, addr, len);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **ret_answers)
{
    __typeof__(getaddrinfo) *next;
    void *symbol = dlsym(RTLD_NEXT, "getaddrinfo");

    memcpy(&next, &symbol, sizeof(next));
    if (!controls || !host || strcmp(host, "pod.test") != 0)
        return next(host, port, hints, ret_answers);
    (void)usleep((useconds_t)controls->lookup_ms * 1000);
    if (__atomic_fetch_sub(&controls->lookups_fail, 1, __ATOMIC_RELAXED) > 0)
        return EAI_NONAME;
    if (__atomic_fetch_sub(&controls->lookups_stale, 1, __ATOMIC_RELAXED) > 0)
        return next("127.0.0.2", port, hints, ret_answers);
    return next("127.0.0.1", port, hints, ret_answers);
}

static int read_fails(int flags)
{
    if (!controls)
        return 0;
    if (!(flags & RWF_NOWAIT)) {
        __atomic_add_fetch(&controls->reads_waited, 1, __ATOMIC_RELAXED);
        wait_ms(__atomic_load_n(&controls->read_ms, __ATOMIC_RELAXED));
    }
    if (__atomic_load_n(&controls->reads_fail, __ATOMIC_RELAXED)) {
        __atomic_add_fetch(&controls->reads_failed, 1, __ATOMIC_RELAXED);
        errno = EIO;
        return -1;
    }
    if (flags & RWF_NOWAIT && __atomic_load_n(&controls->no_nowait, __ATOMIC_RELAXED)) {
        errno = EOPNOTSUPP;
        return -1;
    }
    return 0;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t pread64(int fd, void *into, size_t size, off64_t offset)
{
    if (read_fails(0) < 0)
        return -1;
    return syscall(SYS_pread64, fd, into, size, offset);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t preadv64v2(int fd, const struct iovec *into, int count, off64_t offset, int flags)
{
    if (read_fails(flags) < 0)
        return -1;
    return syscall(SYS_preadv2, fd, into, count, offset, 0, flags);
}

/* What is read through memory cannot be made to fail: so nothing is. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
void *mmap64(void *at, size_t size, int protection, int flags, int fd, off64_t offset)
{
    if (controls && fd >= 0 && protection == PROT_READ) {
        errno = ENODEV;
        return MAP_FAILED;
    }
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): what the system call gives */
    return (void *)syscall(SYS_mmap, at, size, protection, flags, fd, offset);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int clock_gettime(clockid_t clock, struct timespec *time)
{
    int r = (int)syscall(SYS_clock_gettime, clock, time);

    if (r == 0 && clock == CLOCK_REALTIME && controls)
        time->tv_sec += __atomic_load_n(&controls->clock_s, __ATOMIC_RELAXED);
    if (r == 0 && clock == CLOCK_BOOTTIME && controls)
        time->tv_sec += __atomic_load_n(&controls->suspended_s, __ATOMIC_RELAXED);
    return r;
}

/* The socket also gets gVisor's send buffer of 1 MiB, if the node runs as root. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int ioctl(int fd, unsigned long request, ...)
{
    const int half_size = 512 << 10; /* Linux doubles it */
    va_list arguments;
    void *argument;

    va_start(arguments, request);
    argument = va_arg(arguments, void *);
    va_end(arguments);
    if (request != SIOCOUTQNSD || !controls || !controls->gvisor)
        return (int)syscall(SYS_ioctl, fd, request, argument);
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, &half_size, sizeof(half_size));
    errno = ENOTTY;
    return -1;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int getsockopt(int fd, int level, int name, void *value, socklen_t *size)
{
    const int r = (int)syscall(SYS_getsockopt, fd, level, name, value, size);
    struct tcp_info *info = value;

    if (r == 0 && level == IPPROTO_TCP && name == TCP_INFO && controls && controls->gvisor) {
        *info = (struct tcp_info){.tcpi_state = info->tcpi_state,
                                  .tcpi_ca_state = info->tcpi_ca_state,
                                  .tcpi_rto = info->tcpi_rto,
                                  .tcpi_rtt = info->tcpi_rtt,
                                  .tcpi_rttvar = info->tcpi_rttvar,
                                  .tcpi_snd_ssthresh = info->tcpi_snd_ssthresh,
                                  .tcpi_snd_cwnd = info->tcpi_snd_cwnd};
    }
    return r;
}
