/* SPDX-License-Identifier: Apache-2.0
 *
 * The packet relay. It takes IP packets from a TUN device, and hands them back later or never. So
 * the kernel's own TCP and UDP meet a line with a delay, a rate, a queue and losses.
 *
 *     packet_relay DEVICE LINES
 *
 * Both are descriptors. LINES is memory that the relay shares with regions.py, which also routes
 * the packets here. The third byte of an address is the number of its site. */
#include <netinet/ip.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <time.h>
#include <unistd.h>

enum {
    SITES = 8,
    PACKETS_AT_ONCE = 512,
    PAUSE_MIN_NS = 500000, /* waking for each packet of a fast line would take a whole core */
    SECOND_NS = 1000000000,
};

/* One direction between two sites. regions.py has the same fields. */
struct line {
    uint64_t delay_ns;
    uint64_t rate;     /* bytes a second; 0: no limit */
    uint64_t queue_ns; /* a packet that would wait longer for its turn is dropped */
    uint64_t loss_ppm;
    uint64_t cut;
    uint64_t bytes; /* delivered, with the headers of IP, TCP and UDP */
};

struct packet {
    STAILQ_ENTRY(packet) next;
    uint64_t due_ns;
    size_t size;
    uint8_t data[];
};

/* What is queued or under way on a line. */
struct traffic {
    STAILQ_HEAD(, packet) packets;
    uint64_t free_ns; /* when the last of them will have left the queue */
};

static volatile struct line *lines;
static struct traffic traffic[SITES * SITES];

static uint64_t now_ns(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * SECOND_NS + (uint64_t)now.tv_nsec;
}

static unsigned site_of(uint32_t address)
{
    return (ntohl(address) >> 8 & 0xff) % SITES;
}

static void enqueue(const struct iphdr *header, size_t size)
{
    const unsigned index = site_of(header->saddr) * SITES + site_of(header->daddr);
    const struct line line = lines[index];
    const uint64_t now = now_ns(), turn_ns = line.rate ? MAX(now, traffic[index].free_ns) : now;
    struct packet *packet;

    if (line.cut || turn_ns - now > line.queue_ns || (uint64_t)random() % 1000000 < line.loss_ppm)
        return;
    packet = malloc(sizeof(*packet) + size);
    if (!packet)
        return;
    traffic[index].free_ns = turn_ns + (line.rate ? size * SECOND_NS / line.rate : 0);
    *packet = (struct packet){.due_ns = traffic[index].free_ns + line.delay_ns, .size = size};
    memcpy(packet->data, header, size);
    STAILQ_INSERT_TAIL(&traffic[index].packets, packet, next);
}

static void receive(int device)
{
    static union {
        struct iphdr header;
        uint8_t bytes[IP_MAXPACKET];
    } arrived;

    for (unsigned i = 0; i < PACKETS_AT_ONCE; i++) {
        const ssize_t size = read(device, &arrived, sizeof(arrived));

        if (size < (ssize_t)sizeof(arrived.header))
            return;
        if (arrived.header.version == IPVERSION)
            enqueue(&arrived.header, (size_t)size);
    }
}

/* Returns when the line's next packet is due. A cut also loses what is under way. */
static uint64_t deliver(int device, unsigned index, uint64_t now)
{
    struct packet *packet;

    while ((packet = STAILQ_FIRST(&traffic[index].packets)) && packet->due_ns <= now) {
        if (!lines[index].cut && write(device, packet->data, packet->size) > 0)
            lines[index].bytes += packet->size;
        STAILQ_REMOVE_HEAD(&traffic[index].packets, next);
        free(packet);
    }
    return packet ? packet->due_ns : UINT64_MAX;
}

static void turn(int device)
{
    struct pollfd readable = {.fd = device, .events = POLLIN};
    uint64_t now, wake_ns;

    receive(device);
    now = now_ns();
    wake_ns = now + SECOND_NS - 1;
    for (unsigned index = 0; index < SITES * SITES; index++) {
        const uint64_t due_ns = deliver(device, index, now);

        wake_ns = MIN(wake_ns, due_ns);
    }
    if (wake_ns - now < PAUSE_MIN_NS)
        (void)nanosleep(&(struct timespec){.tv_nsec = PAUSE_MIN_NS}, NULL);
    else
        (void)ppoll(&readable, 1, &(struct timespec){.tv_nsec = (long)(wake_ns - now)}, NULL);
}

int main(int count, char **arguments)
{
    int device;

    if (count != 3) {
        (void)fputs("usage: packet_relay DEVICE LINES\n", stderr);
        return 2;
    }
    device = (int)strtol(arguments[1], NULL, 10);
    lines = mmap(NULL, sizeof(*lines) * SITES * SITES, PROT_READ | PROT_WRITE, MAP_SHARED,
                 (int)strtol(arguments[2], NULL, 10), 0);
    if (lines == MAP_FAILED) {
        perror("packet_relay");
        return 1;
    }
    for (unsigned index = 0; index < SITES * SITES; index++)
        STAILQ_INIT(&traffic[index].packets);
    for (;;)
        turn(device);
}
