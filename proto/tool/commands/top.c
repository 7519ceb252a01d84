/* SPDX-License-Identifier: Apache-2.0
 *
 * top: asks every loop of every member, and joins their rankings. */
#include "proto/base/base64.h"
#include "proto/base/utf8.h"
#include "proto/tool/cli/tool.h"

enum { ROWS_MAX = 20, TIMEOUT_MS = 2000 };

struct rankings {
    const struct tool *tool;
    json_int_t window_ms, requests; /* `window_ms` is 0 until a loop has answered. */
    json_t *keys;                   /* a map with a row for each bucket and key */
    json_t *clients; /* The clients, the slowest first. It is NULL if the token may not see them. */
    json_t *missing; /* maps each node that could not be asked to the reason */
};

static double number(const json_t *row, const char *name)
{
    return (double)json_get_number(row, name);
}

static double requests_of(const json_t *row)
{
    return number(row, "gets") + number(row, "writes");
}

static double mean_of(const json_t *row)
{
    return number(row, "mean_us");
}

static void keep_best(json_t *best, json_t *row, double (*score)(const json_t *row))
{
    size_t at = 0;

    while (at < json_array_size(best) && score(json_array_get(best, at)) >= score(row))
        at++;
    (void)json_array_insert(best, at, row);
    (void)json_array_remove(best, ROWS_MAX);
}

static void set_number(json_t *row, const char *name, double value)
{
    (void)json_object_set_new(row, name, json_integer((json_int_t)value));
}

static void add_key(json_t *keys, json_t *row)
{
    json_auto_t *name = json_sprintf("%s %s %d", json_get_string(row, "bucket"),
                                     json_get_string(row, "key"), json_get_bool(row, "register"));
    const json_t *old = json_object_get(keys, json_string_value(name));
    const double total_us = mean_of(row) * requests_of(row) + mean_of(old) * requests_of(old);

    set_number(row, "gets", number(row, "gets") + number(old, "gets"));
    set_number(row, "writes", number(row, "writes") + number(old, "writes"));
    set_number(row, "max_us", MAX(number(row, "max_us"), number(old, "max_us")));
    set_number(row, "mean_us", total_us / MAX(requests_of(row), 1.));
    (void)json_object_set(keys, json_string_value(name), row);
}

static void add_answer(void *owner, const char *node, struct shoal_bytes packed)
{
    struct rankings *all = owner;
    json_auto_t *answer = json_of_packed(packed);
    const json_t *clients = json_object_get(answer, "clients");

    all->window_ms = json_get_number(answer, "window_ms");
    all->requests += json_get_number(answer, "requests");
    JSON_EACH (row, json_object_get(answer, "keys"))
        add_key(all->keys, row);
    if (json_is_array(clients) && !all->clients)
        all->clients = json_array();
    JSON_EACH (row, clients) {
        (void)json_object_set_new(row, "node", json_string(node));
        keep_best(all->clients, row, mean_of);
    }
}

void tool_print_escaped(struct shoal_bytes bytes, const char *special)
{
    for (size_t at = 0; at < bytes.size;) {
        const uint8_t *next = (const uint8_t *)bytes.data + at;
        const size_t size = strchr(special, *next) ? 0 : text_character_size(next, bytes.size - at);

        if (size > 0)
            printf("%.*s", (int)size, (const char *)next);
        else
            printf("\\x%02x", *next);
        at += MAX(size, 1);
    }
}

void tool_print_name(const char *base64)
{
    CLEANUP(buffer_fini) struct buffer name = {0};

    if (!base64_decode(base64, &name))
        return;
    (void)fputc(' ', stdout);
    tool_print_escaped(shoal_view(name.data, name.size), " \\");
}

static void print_rows(const char *heading, const json_t *rows, double seconds)
{
    printf("\n%9s %9s %9s %9s  %s\n", "gets/s", "writes/s", "mean ms", "worst ms", heading);
    JSON_EACH (row, rows) {
        const char *token = json_get_string(row, "token");

        printf("%9.1f %9.1f %9.2f %9.2f ", number(row, "gets") / seconds,
               number(row, "writes") / seconds, mean_of(row) / 1000, number(row, "max_us") / 1000);
        if (json_object_get(row, "key")) {
            tool_print_name(json_get_string(row, "bucket"));
            tool_print_name(json_get_string(row, "key"));
            (void)fputs(json_get_bool(row, "register") ? " (register)" : "", stdout);
        } else {
            printf(" %s at %s%s%s", json_get_string(row, "address"), json_get_string(row, "node"),
                   *token ? ", token " : "", token);
        }
        (void)fputc('\n', stdout);
    }
    if (json_array_size(rows) == 0) {
        printf("%41s%s\n", "",
               rows ? "none stands out"
                    : "they take an admin or operate token for the whole cluster");
    }
}

static void print_rankings(const struct rankings *all)
{
    const double seconds = (double)all->window_ms / 1000;
    json_auto_t *keys = json_array();
    const char *name;
    json_t *row;

    json_object_foreach(all->keys, name, row) keep_best(keys, row, requests_of);
    if (all->tool->arguments.json) {
        json_print(json_pack("{sI sI sO sO? sO}", "window_ms", all->window_ms, "requests",
                             all->requests, "keys", keys, "clients", all->clients, "missing",
                             all->missing));
    } else if (seconds > 0) {
        printf("%.1f requests/s in the last %.0f s\n", (double)all->requests / seconds, seconds);
        print_rows("busiest keys", keys, seconds);
        print_rows("slowest clients", all->clients, seconds);
    }
}

enum exit_code tool_top(struct tool *tool)
{
    json_auto_t *keys = json_object(), *missing = json_object();
    json_auto_t *layout = tool_ask(tool, SHOAL_LAYOUT);
    struct rankings all = {.tool = tool, .keys = keys, .missing = missing};

    if (!layout)
        return TOOL_ERROR;
    tool_poll_loops(&(struct loop_poll){tool, SHOAL_TOP, TIMEOUT_MS, add_answer, &all, missing},
                    layout);
    print_rankings(&all);
    json_decref(all.clients);
    return all.window_ms > 0 ? TOOL_OK : TOOL_ERROR;
}
