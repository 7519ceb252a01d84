/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/tool/progress.h"

#include "proto/client/tool/terminal.h"

#include <inttypes.h>

enum { BAR_SIZE_MAX = 40, LINE_SIZE = 60, SHOW_US = 100 * 1000 };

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

static void draw(const struct progress *progress, uint64_t done, uint64_t count, uint64_t now_us)
{
    const unsigned columns = terminal_columns();
    const unsigned size =
        columns > LINE_SIZE ? MIN(columns - LINE_SIZE, (unsigned)BAR_SIZE_MAX) : 0;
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
    (void)fflush(stderr);
}

void progress_show(struct progress *progress, uint64_t done, uint64_t count, uint64_t now_us)
{
    if (progress->quiet || !progress->terminal || now_us < progress->shown_us + SHOW_US)
        return;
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
