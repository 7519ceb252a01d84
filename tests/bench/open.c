/* SPDX-License-Identifier: Apache-2.0
 *
 * What opening a store costs, through the driver's own disk: fills one, stops it cleanly and opens
 * it with a cold cache; then goes on writing, ends it as kill -9 would, and opens it cold again;
 * and last by reading its whole log. Run by hand:
 *
 *     build/release/tests/bench/bench_open DIRECTORY [KEYS [VALUE_BYTES]]
 *
 * DIRECTORY is made and must not exist; it takes 300 bytes a key and is left for a look. Each phase
 * is a process of its own, so that its memory and CPU time are its own. As root the system's caches
 * are dropped, else those of the files. Nothing is judged. */
#include "node/io/disk/disk.h"
#include "node/io/loop/deferred.h"
#include "node/io/loop/event_queue.h"
#include "proto/base/hash.h"
#include "proto/base/memory.h"
#include "proto/model/object.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { KEYS_USUAL = 1000000, VALUE_USUAL = 100, VALUE_MAX = 1 << 16, TURN_PUTS = 64 };

struct bench {
    struct feed feed;
    struct disk disk;
    struct ev_loop *loop;
    struct store *store;
    struct effects effects;
    struct event_queue queue;
    struct deferred held;
    int directory;
    bool busy;
    uint64_t keys;
    struct buffer object;
};

static const struct store_options options = {.partitions = 1024, .store_id = 0x5107e1d};
static const uint8_t ring_seed[HASH_KEY_SIZE] = "a ring's seed..";

static void die(const char *what)
{
    (void)fprintf(stderr, "bench_open: %s: %s\n", what, strerror(errno));
    exit(EXIT_FAILURE);
}

/* --- A driver of the store alone --- */

static void carry_out(struct bench *bench, const struct effect *effect, struct bytes bytes)
{
    uint64_t reached = effect->after.synced ? bench->disk.synced : bench->disk.written;

    if (effect->after.write > reached)
        deferred_add(&bench->held, effect, bytes);
    else if (effect->kind == EFFECT_DISK_WRITE)
        disk_write(&bench->disk, effect, bytes);
    else if (effect->kind == EFFECT_DISK_READ)
        disk_read(&bench->disk, effect);
    else if (effect->kind == EFFECT_DISK_UNLINK)
        disk_unlink(&bench->disk, effect);
    else if (effect->kind == EFFECT_DISK_FAILED)
        die("the disk failed");
}

static void carry_out_all(struct bench *bench)
{
    const struct effect *ready;
    struct bytes bytes;

    for (unsigned i = 0; i < bench->effects.count; i++)
        carry_out(bench, &bench->effects.at[i],
                  effect_bytes(&bench->effects, &bench->effects.at[i]));
    effects_clear(&bench->effects);
    while (deferred_next(&bench->held, bench->disk.written, bench->disk.synced, &ready, &bytes))
        carry_out(bench, ready, bytes);
}

static void work_off(struct bench *bench)
{
    struct store_result result;
    struct event event;

    bench->busy = true;
    carry_out_all(bench);
    while (event_queue_pop(&bench->queue, &event) || disk_next_read(&bench->disk, true, &event)) {
        (void)!store_step(bench->store, &event, &bench->effects, &result);
        carry_out_all(bench);
    }
    bench->busy = false;
}

static void on_event(struct feed *feed, struct event *event)
{
    struct bench *bench = CONTAINER_OF(feed, struct bench, feed);

    event_queue_push(&bench->queue, event);
    if (!bench->busy)
        work_off(bench);
}

static void turn(struct bench *bench)
{
    store_turn_end(bench->store, false, &bench->effects);
    work_off(bench);
    disk_turn_end(&bench->disk, deferred_wants_sync(&bench->held, bench->disk.written));
    (void)ev_run(bench->loop, EVRUN_NOWAIT);
}

static struct store_status status_of(const struct bench *bench)
{
    struct store_status status;

    store_status(bench->store, &status);
    return status;
}

static void open_store(struct bench *bench)
{
    char name[SEGMENT_NAME_SIZE];
    struct store_segment *segments;
    unsigned count;

    bench->feed.event = on_event;
    bench->loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    if (segments_list(bench->directory, &segments, &count) < 0 ||
        segments_sync(bench->directory, options.store_id, segments, count, NULL, name) < 0 ||
        disk_init(&bench->disk, bench->directory, SEGMENT_SIZE_DEFAULT, bench->loop, &bench->feed) <
            0)
        die("opening");
    bench->busy = true;
    bench->store = store_new(&options, segments, count, &bench->effects);
    mem_free(segments);
    work_off(bench);
    while (!status_of(bench).opened) {
        disk_turn_end(&bench->disk, false);
        (void)ev_run(bench->loop, EVRUN_ONCE);
    }
}

static void close_store(struct bench *bench)
{
    if (!disk_fini(&bench->disk))
        die("closing");
    store_free(bench->store);
}

static void settle(struct bench *bench)
{
    while (!store_stop(bench->store) || bench->disk.synced < bench->disk.written ||
           status_of(bench).synced < status_of(bench).written)
        turn(bench);
}

/* --- What is measured --- */

static uint64_t wall_us(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static uint64_t cpu_us(void)
{
    struct rusage usage;

    (void)getrusage(RUSAGE_SELF, &usage);
    return (uint64_t)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1000000 +
           (uint64_t)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec);
}

/* Without the pages of files, which the system takes back when it needs them. */
static uint64_t resident_bytes(void)
{
    FILE *file = fopen("/proc/self/statm", "re");
    char text[64], *resident, *shared;

    if (!file || !fgets(text, sizeof(text), file) || !(resident = strchr(text, ' ')))
        die("/proc/self/statm");
    (void)fclose(file);
    return (strtoull(resident, &shared, 10) - strtoull(shared, NULL, 10)) *
           (uint64_t)sysconf(_SC_PAGESIZE);
}

static void drop_caches(struct bench *bench)
{
    int fd = open("/proc/sys/vm/drop_caches", O_WRONLY | O_CLOEXEC);
    struct store_segment *segments;
    unsigned count;

    sync();
    if (fd >= 0 && write(fd, "1", 1) == 1) {
        (void)close(fd);
        return;
    }
    if (segments_list(bench->directory, &segments, &count) < 0)
        die("listing");
    for (unsigned i = 0; i < count; i++) {
        char name[SEGMENT_NAME_SIZE];

        segment_name(segments[i].id, name);
        fd = openat(bench->directory, name, O_RDONLY | O_CLOEXEC);
        if (fd < 0 || posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED) != 0)
            die(name);
        (void)close(fd);
    }
    mem_free(segments);
}

/* --- Phases --- */

/* An object of one version, as a put by a client leaves it. */
static void make_object(struct bench *bench, size_t value_size)
{
    static uint8_t value[VALUE_MAX];
    struct dot dot = {.actor = {.run = UINT64_C(0x123456789abcdef), .e = 1}, .counter = 1};
    struct version version = {.dot = dot, .value = bytes_of(value, value_size)};
    struct object object = {0};

    for (size_t i = 0; i < value_size; i++)
        value[i] = (uint8_t)(i * 37);
    if (!object_put(&object, NULL, &version))
        die("encoding");
    object_encode(&object, &bench->object);
    object_fini(&object);
}

static void put(struct bench *bench, uint64_t number)
{
    struct store_record record = {.object = buffer_bytes(&bench->object)};
    uint64_t write;
    char name[32];
    int size = snprintf(name, sizeof(name), "user%012" PRIu64, number);

    record.mint = (struct actor){.run = UINT64_C(0x123456789abcdef), .e = 1};
    record.key.bucket = bytes_of_string("bench");
    record.key.key = bytes_of(name, (size_t)size);
    record.key.position = ring_position(ring_seed, record.key.bucket, record.key.key);
    record.key.partition = (unsigned)(record.key.position >> 54);
    while (store_put(bench->store, &record, &write) != 0)
        turn(bench);
}

static void fill(struct bench *bench)
{
    uint64_t began = cpu_us();

    open_store(bench);
    for (uint64_t i = 0; i < bench->keys; i++) {
        put(bench, i);
        if (i % TURN_PUTS == 0)
            turn(bench);
    }
    (void)printf("fill        %.2f us CPU a put, checkpoints %" PRIu64 "\n",
                 (double)(cpu_us() - began) / (double)bench->keys, status_of(bench).checkpoints);
    began = wall_us();
    settle(bench);
    (void)printf("stop        %.2f s\n", (double)(wall_us() - began) / 1e6);
    close_store(bench);
}

/* A fifth of the keys again, and an end without warning. */
static void overwrite(struct bench *bench)
{
    open_store(bench);
    for (uint64_t i = 0; i < bench->keys / 5; i++) {
        put(bench, i * UINT64_C(2654435761) % bench->keys);
        if (i % TURN_PUTS == 0)
            turn(bench);
    }
    _exit(EXIT_SUCCESS);
}

static void open_cold(struct bench *bench, const char *what)
{
    uint64_t resident, began, cpu;
    struct store_status status;

    drop_caches(bench);
    resident = resident_bytes();
    cpu = cpu_us();
    began = wall_us();
    open_store(bench);
    began = wall_us() - began;
    cpu = cpu_us() - cpu;
    resident = resident_bytes() - resident;
    status = status_of(bench);
    (void)printf("%-11s %.2f s, CPU %.2f s, %" PRIu64 " keys, %.1f B a key (resident %.1f), "
                 "log %.2f GB, %s\n",
                 what, (double)began / 1e6, (double)cpu / 1e6, status.keys,
                 (double)store_memory(bench->store) / (double)status.keys,
                 (double)resident / (double)status.keys, (double)status.log_bytes / 1e9,
                 status.from_checkpoint ? "from a checkpoint" : "the whole log");
    close_store(bench);
}

static void open_clean(struct bench *bench)
{
    open_cold(bench, "clean");
}

static void open_killed(struct bench *bench)
{
    open_cold(bench, "killed");
}

static void open_scan(struct bench *bench)
{
    struct store_segment *segments;
    unsigned count;

    if (segments_list(bench->directory, &segments, &count) < 0)
        die("listing");
    for (unsigned i = 0; i < count; i++) {
        char name[SEGMENT_NAME_SIZE];

        segment_name(segments[i].id, name);
        if (segments[i].id >= STORE_CHECKPOINT && unlinkat(bench->directory, name, 0) < 0)
            die(name);
    }
    mem_free(segments);
    open_cold(bench, "whole log");
}

static void run(struct bench *bench, void (*phase)(struct bench *bench))
{
    pid_t child;
    int status;

    (void)fflush(stdout);
    child = fork();
    if (child == 0) {
        phase(bench);
        (void)fflush(stdout);
        _exit(EXIT_SUCCESS);
    }
    if (child < 0 || waitpid(child, &status, 0) != child || status != 0)
        die("a phase failed");
}

int main(int argc, char **argv)
{
    static struct bench bench;
    size_t value_size = argc > 3 ? strtoull(argv[3], NULL, 10) : VALUE_USUAL;

    if (argc < 2 || argc > 4 || value_size > VALUE_MAX) {
        (void)fprintf(stderr, "usage: bench_open DIRECTORY [KEYS [VALUE_BYTES]]\n");
        return EXIT_FAILURE;
    }
    bench.keys = argc > 2 ? strtoull(argv[2], NULL, 10) : KEYS_USUAL;
    if (bench.keys == 0 || mkdir(argv[1], 0700) < 0)
        die(argv[1]);
    bench.directory = open(argv[1], O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (bench.directory < 0)
        die(argv[1]);
    make_object(&bench, value_size);
    (void)printf("%" PRIu64 " keys, objects of %zu bytes\n", bench.keys, bench.object.size);
    run(&bench, fill);
    run(&bench, open_clean);
    run(&bench, overwrite);
    run(&bench, open_killed);
    run(&bench, open_scan);
    buffer_fini(&bench.object);
    return EXIT_SUCCESS;
}
