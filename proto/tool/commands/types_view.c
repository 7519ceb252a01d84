/* SPDX-License-Identifier: Apache-2.0
 *
 * How `shoal get` shows counters, sets and maps to people. Each item takes one line, even if it
 * contains line breaks. */
#include "proto/tool/cli/progress.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/wait.h"

#include <inttypes.h>

void tool_print_quoted(struct shoal_bytes bytes)
{
    (void)fputc('"', stdout);
    tool_print_escaped(bytes, "\"\\");
    (void)fputc('"', stdout);
}

static void end_line(uint64_t expires_ms)
{
    const uint64_t left_ms = expires_ms - MIN(expires_ms, unix_now_ms());
    char text[DURATION_SIZE];

    if (expires_ms)
        printf(" (expires in %s)", tool_duration((long long)left_ms + 999, text));
    (void)fputc('\n', stdout);
}

static void print_part(struct shoal_typed typed, bool of_set)
{
    struct shoal_item item;
    unsigned count = 0;

    for (struct shoal_typed rest = typed; shoal_typed_next(&rest, &item);)
        count += (item.kind == SHOAL_ITEM_ELEMENT) == of_set;
    if (count > 0)
        printf("%s of %u %s%s:\n", of_set ? "set" : "map", count, of_set ? "element" : "field",
               count == 1 ? "" : "s");
    while (shoal_typed_next(&typed, &item)) {
        if ((item.kind == SHOAL_ITEM_ELEMENT) != of_set)
            continue;
        (void)fputs("  ", stdout);
        tool_print_quoted(item.name);
        if (!of_set)
            (void)fputs(": ", stdout);
        if (item.kind == SHOAL_ITEM_VALUE)
            tool_print_quoted(item.value);
        else if (item.kind == SHOAL_ITEM_MAP_COUNTER)
            printf("%" PRId64, item.count);
        end_line(item.expires_ms);
    }
}

void tool_print_typed(const struct shoal_reply *reply, const struct shoal_typed *typed)
{
    if (typed->type == SHOAL_TYPE_COUNTER) {
        printf("counter: %" PRId64, typed->value);
        end_line(typed->expires_ms);
    }
    print_part(*typed, true);
    print_part(*typed, false);
    for (unsigned i = 0; i < reply->value_count; i++) {
        (void)fputs("plain value: ", stdout);
        tool_print_quoted(reply->values[i]);
        end_line(0);
    }
    if (typed->others)
        tool_complain("concurrent first writes gave the key several types; shoal del removes all");
}
