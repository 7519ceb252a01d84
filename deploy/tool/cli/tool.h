/* SPDX-License-Identifier: Apache-2.0
 *
 * The commands of `shoal`. Each gets a handle and the command line, prints, and returns an exit
 * code. */
#pragma once

#include "deploy/tool/cli/arguments.h"
#include "deploy/tool/cli/json.h"

#include <stdio.h>

struct tool {
    struct arguments arguments;
    struct shoal *shoal;
    const char *token; /* of --token-file; NULL: none */
    int program_code;  /* lock: the exit code of its command, which replaces TOOL_OK */
};

/* NOLINTBEGIN(readability-redundant-declaration): some commands share a handler. */
#define COMMAND(id, handler, ...) enum exit_code handler(struct tool *tool);
#include "deploy/tool/cli/command_table.h"
/* NOLINTEND(readability-redundant-declaration) */

enum change_goal { CHANGE_COMPLETE, CHANGE_HELD, CHANGE_RELEASED };
/* `plan` is the answer of `node`, or an empty map. The result is added to it, and printed.
 * `asked` lists what must hold at the end: maps with `name`, `leaves`, and perhaps `weight` or
 * `zone`; for a region, `name` and `copies`. NULL: the goals that the nodes report meanwhile. */
enum exit_code tool_wait_for_change(struct tool *tool, const char *node, enum change_goal goal,
                                    json_t *plan, const json_t *asked);
/* Opens a handle that asks only this node. Returns an outcome of libshoal. */
MUST_CHECK int tool_open_node(const struct tool *tool, const char *node, struct shoal **ret_shoal);
/* Opens a handle like the command's own, but with this token, which may be NULL. */
MUST_CHECK int tool_open_as(const struct tool *tool, const char *token, struct shoal **ret_shoal);
/* From now on the handle asks only this node. Returns an outcome of libshoal. */
int tool_stay_with(struct tool *tool, const char *node);

/* Waits until the bucket has these groups. `*ret_is_new` is false if it had them already. */
enum exit_code tool_declare_groups(struct tool *tool, struct shoal_bytes bucket,
                                   struct shoal_bytes separator, bool *ret_is_new);

void tool_print_waiting(FILE *file, json_t *waiting); /* a map from names to reasons */
/* Appends the time left to the present line, if it is known. */
void tool_print_time_left(const json_t *member);
void tool_print_replicas(const json_t *members); /* of a status */
bool tool_owns_data(const json_t *member);       /* it is neither a stray nor removed */
struct loop_poll {
    const struct tool *tool;
    enum shoal_method method;
    uint32_t timeout_ms; /* unless the user gives one */
    void (*take)(void *owner, const char *node, struct shoal_bytes result);
    void *owner;
    json_t *missing; /* gets the reasons by node, which are also printed */
};
/* Asks each loop of the layout's members, or with --no-route the ports that the user has named. */
void tool_poll_loops(struct loop_poll *poll, const json_t *layout);

const char *tool_member_state(const json_t *member); /* in the words that people read */
void tool_print_old_alarms(const json_t *status);    /* of a node before 0.9 */

/* Prints a space, then a bucket or key as one word, whatever its bytes are. */
void tool_print_name(const char *base64);
/* Prints control characters, invalid UTF-8 and the characters in `special` as \xNN. */
void tool_print_escaped(struct shoal_bytes bytes, const char *special);
void tool_print_quoted(struct shoal_bytes bytes); /* escaped, in double quotes */
/* One line of `shoal list`. */
void tool_print_listed(const struct arguments *arguments, const struct shoal_entry *entry,
                       enum shoal_type type);
void tool_print_typed(const struct shoal_reply *reply, const struct shoal_typed *typed);
/* --verbose and --explain: who answered, and how. */
void tool_print_details(const struct tool *tool, const struct shoal_reply *reply);
/* Whether a get with SHOAL_OPTION_TYPED has failed because a node is older than data types. */
bool tool_lacks_types(const struct shoal_reply *reply);

/* Makes each member read its files again, and prints the failures. Returns an array of answers,
 * each with `node` and perhaps `error`; NULL: the members are not known. A node may refuse keys
 * until gossip has reached it, so it is asked up to `refused_tries` times. */
json_t *tool_reload_members(struct tool *tool, unsigned refused_tries);
/* Prints nothing if the array is empty. */
void tool_print_settings(const char *before, const json_t *names, const char *after);
void tool_wait_a_moment(struct tool *tool); /* pauses between two polls of the members */

enum { NODE_NAME_SIZE = 64 };
/* Returns the health that one node reports, which the caller owns. `*ret_serving` says whether the
 * node takes requests. */
json_t *tool_ask_health(const struct tool *tool, const char *node, bool *ret_serving);

/* Prints "shoal: ", the text and a newline on standard error. Returns TOOL_ERROR. */
enum exit_code tool_complain(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Says what went wrong: a sentence for people on standard error, or JSON on standard output. */
enum exit_code tool_failed(const struct tool *tool, const struct shoal_reply *reply);
/* Prints the sentence on standard error, also with --json. */
void tool_print_failure(const struct shoal_reply *reply);
/* Prints an outcome of libshoal, and returns TOOL_ERROR. */
enum exit_code tool_refused(int outcome);

/* Opens a file for reading; "-" is standard input. NULL: the cause was printed. */
FILE *tool_open_input(const char *name);

/* Reads the value of a put from --file, --value, or else `word`, where "-" is standard input.
 * False: the cause was printed. */
MUST_CHECK bool tool_read_value(const struct tool *tool, const char *word, struct buffer *value);
void tool_print_value(struct shoal_bytes value); /* a terminal gets a newline after it */

/* Sends the request with the flags' options and waits for the reply. Unless it returns TOOL_OK, it
 * has printed what went wrong. The caller zeroes the reply before, and always ends it. */
enum exit_code tool_call(struct tool *tool, struct shoal_request *request,
                         struct shoal_reply *ret_reply);
/* As tool_call, for a method without arguments. The caller owns the result; NULL: it failed. */
json_t *tool_ask(struct tool *tool, enum shoal_method method);
