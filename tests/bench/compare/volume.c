/* SPDX-License-Identifier: Apache-2.0
 *
 *     volume FILE LATENCY_US IOPS MB_PER_S
 *
 * Models a cloud volume. It mounts itself over FILE with FUSE, and a loop device on that file can
 * then carry a real file system. The data lies in memory. Each read and write first waits for its
 * share of the limits, and then for the latency. A flush costs nothing, as on a volume without a
 * volatile cache. It prints a line when FILE is mounted. */
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

constexpr uint64_t VOLUME_SIZE = UINT64_C(16) << 30;
enum {
    PAGE_BYTES = 4096,
    TRANSFER_MAX = 256 << 10, /* clouds count a larger one as several */
    QUEUE_MAX = 1024,
    BURST_US = 20000, /* the unused limits of so much time may be spent at once */
    FOREVER_S = 1000000,
};

struct transfer {
    uint64_t id, offset, due_us;
    uint32_t size;
    bool writes;
};

static struct {
    int fuse;
    uint8_t *data;
    uint64_t latency_us, iops, mb_per_s;
    uint64_t spent_to_us; /* the limits are used up until then */
    /* A ring. All transfers have the same latency, so they end in the order of their arrival. */
    struct transfer queue[QUEUE_MAX];
    uint64_t arrived, ended;
} volume;

static uint64_t now_us()
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static void answer(uint64_t id, int error, void *body, size_t size)
{
    struct fuse_out_header header = {
        .len = (uint32_t)(sizeof(header) + size), .error = -error, .unique = id};

    /* This fails only if the request was interrupted. */
    (void)!writev(volume.fuse, (struct iovec[]){{&header, sizeof(header)}, {body, size}}, 2);
}

static void begin_transfer(struct transfer transfer)
{
    const uint64_t begun_us = now_us();
    const uint64_t count_us = 1000000 / volume.iops, size_us = transfer.size / volume.mb_per_s;

    if (volume.arrived - volume.ended == QUEUE_MAX)
        errx(EXIT_FAILURE, "too many transfers are under way");
    if (volume.spent_to_us + BURST_US < begun_us)
        volume.spent_to_us = begun_us - BURST_US;
    volume.spent_to_us += count_us > size_us ? count_us : size_us;
    transfer.due_us =
        (volume.spent_to_us > begun_us ? volume.spent_to_us : begun_us) + volume.latency_us;
    volume.queue[volume.arrived++ % QUEUE_MAX] = transfer;
}

static void take_request(const struct fuse_in_header *header)
{
    static struct fuse_init_out features = {.major = FUSE_KERNEL_VERSION,
                                            .minor = FUSE_KERNEL_MINOR_VERSION,
                                            .flags = FUSE_ASYNC_READ | FUSE_ASYNC_DIO |
                                                     FUSE_BIG_WRITES | FUSE_MAX_PAGES,
                                            .max_background = QUEUE_MAX / 2,
                                            .congestion_threshold = QUEUE_MAX / 2,
                                            .max_write = TRANSFER_MAX,
                                            .max_pages = TRANSFER_MAX / PAGE_BYTES};
    static struct fuse_attr_out file = {
        .attr_valid = FOREVER_S,
        .attr = {.ino = FUSE_ROOT_ID, .size = VOLUME_SIZE, .mode = S_IFREG | 0600, .nlink = 1}};
    /* A request to read begins with the same fields. */
    const struct fuse_write_in *range = (const void *)(header + 1);

    switch (header->opcode) {
    case FUSE_INIT:
        answer(header->unique, 0, &features, sizeof(features));
        break;
    case FUSE_GETATTR:
    case FUSE_SETATTR:
        answer(header->unique, 0, &file, sizeof(file));
        break;
    case FUSE_OPEN:
        answer(header->unique, 0, &(struct fuse_open_out){}, sizeof(struct fuse_open_out));
        break;
    case FUSE_READ:
    case FUSE_WRITE:
        if (range->offset + range->size > VOLUME_SIZE)
            errx(EXIT_FAILURE, "a transfer passes the end of the volume");
        if (header->opcode == FUSE_WRITE)
            memcpy(volume.data + range->offset, range + 1, range->size);
        begin_transfer((struct transfer){.id = header->unique,
                                         .offset = range->offset,
                                         .size = range->size,
                                         .writes = header->opcode == FUSE_WRITE});
        break;
    case FUSE_FORGET:
    case FUSE_INTERRUPT:
        break;
    default:
        answer(header->unique, ENOSYS, nullptr, 0);
    }
}

/* Answers the transfers that are due, and returns the time until the next one is. */
static uint64_t end_transfers()
{
    for (; volume.ended < volume.arrived; volume.ended++) {
        const struct transfer *first = &volume.queue[volume.ended % QUEUE_MAX];
        struct fuse_write_out written = {.size = first->size};
        const uint64_t at_us = now_us();

        if (first->due_us > at_us)
            return first->due_us - at_us;
        if (first->writes)
            answer(first->id, 0, &written, sizeof(written));
        else
            answer(first->id, 0, volume.data + first->offset, first->size);
    }
    return UINT64_C(1000000) * FOREVER_S;
}

static void mount_over(const char *file)
{
    char options[64];

    volume.data = mmap(nullptr, VOLUME_SIZE, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    volume.fuse = open("/dev/fuse", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    (void)snprintf(options, sizeof(options), "fd=%d,rootmode=%o,user_id=0,group_id=0", volume.fuse,
                   (unsigned)S_IFREG);
    if (volume.data == MAP_FAILED || volume.fuse < 0 ||
        mount("volume", file, "fuse", 0, options) < 0 || puts("mounted") < 0 || fflush(stdout) != 0)
        err(EXIT_FAILURE, "mounting %s", file);
}

int main(int argc, char **argv)
{
    alignas(struct fuse_in_header) static uint8_t request[TRANSFER_MAX + PAGE_BYTES];

    if (argc == 5) {
        volume.latency_us = strtoull(argv[2], nullptr, 10);
        volume.iops = strtoull(argv[3], nullptr, 10);
        volume.mb_per_s = strtoull(argv[4], nullptr, 10);
    }
    if (volume.iops == 0 || volume.mb_per_s == 0)
        errx(EXIT_FAILURE, "usage: volume FILE LATENCY_US IOPS MB_PER_S");
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    (void)prctl(PR_SET_TIMERSLACK, 1);
    mount_over(argv[1]);
    for (;;) {
        uint64_t wait_us;

        while (read(volume.fuse, request, sizeof(request)) > 0)
            take_request((const void *)request);
        if (errno == ENODEV) /* it was unmounted */
            return EXIT_SUCCESS;
        wait_us = end_transfers();
        (void)ppoll(
            &(struct pollfd){.fd = volume.fuse, .events = POLLIN}, 1,
            &(struct timespec){(time_t)(wait_us / 1000000), (long)(wait_us % 1000000 * 1000)},
            nullptr);
    }
}
