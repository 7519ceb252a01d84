/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/log.h"

#include "node/io/clock.h"
#include "node/io/log_limit.h"
#include "proto/io/log_writer.h"

#include <limits.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <time.h>

enum { LINE_SIZE_MAX = 2048, HEAD_SIZE_MAX = 64, TAIL_SIZE_MAX = 64 };
static_assert(HEAD_SIZE_MAX + LINE_SIZE_MAX + TAIL_SIZE_MAX <= PIPE_BUF, "a pipe splits no line");

/* `level` is atomic. The mutex protects the rest. */
static struct {
    pthread_mutex_t mutex;
    enum log_level level;
    struct log_limit limit;
    uint32_t lost; /* lines that could not be written */
} the_log = {.mutex = PTHREAD_MUTEX_INITIALIZER, .level = LOG_INFO};

void log_set_level(enum log_level level)
{
    __atomic_store_n(&the_log.level, level, __ATOMIC_RELAXED);
}

static const char *level_text(enum log_level level)
{
    switch (level) {
    case LOG_ERROR:
        return "error";
    case LOG_WARNING:
        return "warning";
    case LOG_INFO:
        return "info";
    case LOG_DEBUG:
        return "debug";
    }
    return "unknown";
}

static size_t head(char *line, enum log_level level)
{
    uint64_t now_ms = clock_wall_ms();
    time_t seconds = (time_t)(now_ms / 1000);
    struct tm parts;
    char stamp[HEAD_SIZE_MAX];
    int size;

    (void)gmtime_r(&seconds, &parts);
    if (strftime(stamp, sizeof(stamp), "%Y-%m-%dT%H:%M:%S", &parts) == 0)
        stamp[0] = '\0';
    size = snprintf(line, HEAD_SIZE_MAX, "%s.%03uZ %s ", stamp, (unsigned)(now_ms % 1000),
                    level_text(level));
    assert(size > 0 && size < HEAD_SIZE_MAX);
    return (size_t)size;
}

static size_t tail(char *line, const char *key, uint32_t count)
{
    int size = snprintf(line, TAIL_SIZE_MAX / 2, " %s=%u", key, count);

    assert(size > 0 && size < TAIL_SIZE_MAX / 2);
    return (size_t)size;
}

static void write_line(enum log_level level, struct bytes text)
{
    char line[HEAD_SIZE_MAX + LINE_SIZE_MAX + TAIL_SIZE_MAX];
    uint32_t suppressed = 0;
    size_t size;

    if (!log_limit_pass(&the_log.limit, level, text, clock_us() / 1000, &suppressed))
        return;
    size = head(line, level);
    for (size_t i = 0; i < MIN(text.size, LINE_SIZE_MAX); i++) {
        bool control = text.data[i] < ' ' || text.data[i] == 0x7f;

        line[size++] = (char)(control ? '?' : text.data[i]);
    }
    if (suppressed > 0)
        size += tail(line + size, "suppressed", suppressed);
    if (the_log.lost > 0)
        size += tail(line + size, "lost", the_log.lost);
    line[size++] = '\n';
    the_log.lost = log_writer_offer(bytes_of(line, size)) ? 0 : the_log.lost + 1;
}

void log_line(enum log_level level, struct bytes text)
{
    if (level > __atomic_load_n(&the_log.level, __ATOMIC_RELAXED))
        return;
    (void)pthread_mutex_lock(&the_log.mutex);
    write_line(level, text);
    (void)pthread_mutex_unlock(&the_log.mutex);
}

void log_write(enum log_level level, const char *format, ...)
{
    char line[LINE_SIZE_MAX];
    va_list arguments;
    int size;

    if (level > __atomic_load_n(&the_log.level, __ATOMIC_RELAXED))
        return;
    va_start(arguments, format);
    size = vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    assert(size >= 0);
    log_line(level, bytes_of(line, MIN((size_t)size, sizeof(line) - 1)));
}
