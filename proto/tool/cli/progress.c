/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/cli/progress.h"

#include "proto/tool/io/terminal.h"

#include <inttypes.h>

enum { BAR_SIZE_MAX = 40, LINE_SIZE = 68, SHOW_US = 100 * 1000, MEASURED_US = 1000 * 1000 };

const char *tool_duration(long long ms, char text[static DURATION_SIZE])
{
    const long long seconds = ms / 1000;

    if (seconds >= 86400)
        (void)snprintf(text, DURATION_SIZE, "%lld d %lld h", seconds / 86400, seconds / 3600 % 24);
    else if (seconds >= 3600)
        (void)snprintf(text, DURATION_SIZE, "%lld h %lld min", seconds / 3600, seconds / 60 % 60);
    else if (seconds >= 60)
        (void)snprintf(text, DURATION_SIZE, "%lld min %lld s", seconds / 60, seconds % 60);
    else
        (void)snprintf(text, DURATION_SIZE, "%lld s", seconds);
    return text;
}

void progress_begin(struct progress *progress, const char *what, uint64_t total, uint64_t now_us)
{
    *progress = (struct progress){
        .what = what, .total = total, .begun_us = now_us, .terminal = terminal_is(stderr)};
}

static uint64_t rate(const struct progress *progress, uint64_t done, uint64_t now_us)
{
    const uint64_t elapsed_us = MAX(now_us - progress->begun_us, UINT64_C(1));

    return done * 1000000 / elapsed_us;
}

/* The job may have begun before the tool did, so only what was done since counts for the rate. */
static void draw_time_left(const struct progress *progress, uint64_t done, uint64_t now_us)
{
    const uint64_t took_us = now_us - progress->first_us;
    char text[DURATION_SIZE];
    double left_ms;

    if (done <= progress->first_done || done >= progress->total || took_us < MEASURED_US)
        return;
    left_ms = (double)(progress->total - done) / (double)(done - progress->first_done) *
              (double)took_us / 1000;
    (void)fprintf(stderr, "  %s left", tool_duration((long long)left_ms + 999, text));
}

static void draw(const struct progress *progress, uint64_t done, uint64_t count, uint64_t now_us)
{
    const unsigned columns = terminal_columns();
    const unsigned size = columns > LINE_SIZE ? MIN(columns - LINE_SIZE, BAR_SIZE_MAX) : 0;
    const uint64_t filled =
        progress->total ? MIN(done * size / progress->total, (uint64_t)size) : 0;

    terminal_erase_line();
    (void)fprintf(stderr, "%-10s ", progress->what);
    if (progress->total && size) {
        (void)fputc('[', stderr);
        for (unsigned i = 0; i < size; i++)
            (void)fputc(i < filled ? '#' : '.', stderr);
        (void)fprintf(stderr, "] %3" PRIu64 " %%  ", done * 100 / progress->total);
    }
    (void)fprintf(stderr, "%" PRIu64 "  %" PRIu64 "/s", count, rate(progress, count, now_us));
    draw_time_left(progress, done, now_us);
    (void)fflush(stderr);
}

void progress_show(struct progress *progress, uint64_t done, uint64_t count, uint64_t now_us)
{
    if (progress->quiet || !progress->terminal || now_us < progress->shown_us + SHOW_US)
        return;
    if (progress->shown_us == 0 || done < progress->first_done) {
        progress->first_done = done;
        progress->first_us = now_us;
    }
    progress->shown_us = now_us;
    draw(progress, done, count, now_us);
}

void progress_end(struct progress *progress, uint64_t count, uint64_t now_us)
{
    if (progress->quiet)
        return;
    if (progress->terminal) {
        draw(progress, progress->total, count, now_us);
        (void)fputc('\n', stderr);
        return;
    }
    (void)fprintf(stderr, "%s: %" PRIu64 " in %.1f s, %" PRIu64 "/s\n", progress->what, count,
                  (double)(now_us - progress->begun_us) / 1e6, rate(progress, count, now_us));
}
