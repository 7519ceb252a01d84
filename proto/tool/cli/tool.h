/* SPDX-License-Identifier: Apache-2.0
 *
 * The commands of `shoal`. Each gets a handle and the command line, prints, and returns an exit
 * code. */
#pragma once

#include "proto/tool/cli/arguments.h"
#include "proto/tool/cli/json.h"

#include <stdio.h>

struct tool {
    struct arguments arguments;
    struct shoal *shoal;
    const char *token; /* the token from the token file, or NULL */
    /* The exit code of the program that `shoal lock` has run. The tool exits with it in place of
     * TOOL_OK. */
    int program_code;
    const char *advice_if_lost; /* see tool_depend_on */
};

/* NOLINTBEGIN(readability-redundant-declaration): some commands share a handler. */
#define COMMAND(id, handler, ...) enum exit_code handler(struct tool *tool);
#include "proto/tool/cli/command_table.h"
/* NOLINTEND(readability-redundant-declaration) */

enum change_goal { CHANGE_COMPLETE, CHANGE_HELD, CHANGE_RELEASED };
/* Waits until a change of members has reached `goal`, and prints the result. `plan` is the answer
 * that `node` gave to the request for the change, or an empty map. The result is added to it.
 *
 * `asked` lists what must be true at the end. For a member it has a map with `name`, `leaves`, and
 * perhaps `weight` or `zone`. For a region it has one with `name` and `copies`. If `asked` is NULL,
 * the goals that the nodes report during the wait are checked instead. */
enum exit_code tool_wait_for_change(struct tool *tool, const char *node, enum change_goal goal,
                                    json_t *plan, const json_t *asked);
/* Options for a ping beside a command's own work. --timeout-ms can only shorten its timeout. */
struct shoal_options tool_ping_options(const struct tool *tool);
/* Opens a handle that asks only this node. Returns an outcome of libshoal. */
MUST_CHECK int tool_open_node(const struct tool *tool, const char *node, struct shoal **ret_shoal);
/* Opens a handle like the command's own, but with this token, which may be NULL. */
MUST_CHECK int tool_open_as(const struct tool *tool, const char *token, struct shoal **ret_shoal);
/* Replaces the tool's handle with one that asks only this node. Returns an outcome of libshoal. */
int tool_stay_with(struct tool *tool, const char *node);
/* The same, for work that no other node can go on with. If the node is lost, tool_failed gives
 * this advice. */
MUST_CHECK int tool_depend_on(struct tool *tool, const char *node, const char *advice_if_lost);
/* With --timeout-ms, lets the handle wait that long for a silent node, if it has no other. */
void tool_outlast_stalls(const struct tool *tool, struct shoal *shoal);

/* Declares groups with this separator for the bucket, and waits until they are in force.
 * `*ret_is_new` is false if the bucket had them already. */
enum exit_code tool_declare_groups(struct tool *tool, struct shoal_bytes bucket,
                                   struct shoal_bytes separator, bool *ret_is_new);

/* Lists the secondary indexes of the command's bucket, or of all buckets if it names none. */
enum exit_code tool_list_indexes(struct tool *tool);

/* Prints a line "waiting for NAME, which REASON" for each entry of a map from names to reasons. */
void tool_print_waiting(FILE *file, json_t *waiting);
/* Appends to the current line how long the member's repair will still take, if that is known. */
void tool_print_time_left(const json_t *member);
/* Prints the table of replicas for the members of a status. */
void tool_print_replicas(const json_t *members);
/* Whether the node is a real member, and so neither a stray nor removed. */
bool tool_owns_data(const json_t *member);
struct loop_poll {
    const struct tool *tool;
    enum shoal_method method;
    uint32_t timeout_ms; /* used unless the user gives --timeout-ms */
    void (*take)(void *owner, const char *node, struct shoal_bytes result);
    void *owner;
    /* A map that gets the reason for each node that could not be asked. The reasons are also
     * printed. */
    json_t *missing;
};
/* Sends the poll's request to each event loop of each member in the layout. With --no-route, it
 * asks only the ports that the user has named. */
void tool_poll_loops(struct loop_poll *poll, const json_t *layout);

/* Returns the member's state as it is shown to people, with "stopped" for gossip's "left". */
const char *tool_member_state(const json_t *member);

/* Prints a space, and then the decoded bucket or key, escaped so that it is always one word. */
void tool_print_name(const char *base64);
/* Prints the bytes. Control characters, invalid UTF-8 and the characters in `special` appear as
 * \xNN. */
void tool_print_escaped(struct shoal_bytes bytes, const char *special);
/* Prints the bytes in double quotes, with special characters escaped. */
void tool_print_quoted(struct shoal_bytes bytes);
/* Prints one line of `shoal list`. */
void tool_print_listed(const struct arguments *arguments, const struct shoal_entry *entry,
                       enum shoal_type type);
/* Prints the result of `list --count`. */
void tool_print_count(const struct arguments *arguments, uint64_t count, bool may_lack_registers);
void tool_print_typed(const struct shoal_reply *reply, const struct shoal_typed *typed);
/* Prints what --verbose and --explain ask for: which nodes answered, and how. */
void tool_print_details(const struct tool *tool, const struct shoal_reply *reply);

/* Opens a handle that asks only this member. Returns an outcome of libshoal. The caller closes the
 * handle even after a failure. */
MUST_CHECK int tool_open_member(const struct tool *tool, const char *address,
                                struct shoal **ret_shoal);
/* `member` is as in the status. `address` is the one from the command line if the member answers
 * there, which `is_named` says. Otherwise it is the advertised one, or "" if that is not known. */
typedef json_t *member_question(struct tool *tool, const json_t *member, const char *address,
                                bool is_named, void *context);
/* Returns an array with the result of `ask` for each member, in the order of their names, or NULL
 * if the members cannot be found out. */
json_t *tool_ask_members(struct tool *tool, member_question *ask, void *context);
/* Makes each member read its files again, and prints the failures. Returns an array of answers,
 * each with `node` and perhaps `error`, or NULL if the members cannot be found out. A node may
 * refuse new cluster keys until gossip has reached it, so it is asked up to `refused_tries`
 * times. */
json_t *tool_reload_members(struct tool *tool, unsigned refused_tries);
/* Prints the names, separated by commas, between `before` and `after`. Prints nothing if there are
 * no names. */
void tool_print_settings(const char *before, const json_t *names, const char *after);
/* Prints an advised command, with the flags by which it reaches the same cluster as this one did.
 */
void tool_print_command(const struct arguments *arguments, const char *command);
/* The same, for a command that ends with names of the user's, such as a bucket and its fields. */
void tool_write_command(FILE *file, const struct arguments *arguments, const char *command,
                        const char *const *names, unsigned count);
/* The same, for the command that declares an index. `names` are its bucket and its fields. */
void tool_write_index_command(FILE *file, const struct arguments *arguments,
                              const char *const *names, unsigned count);
void tool_write_word(FILE *file, const char *word); /* quoted for a shell, if it needs that */
/* Prints a line of the status, without its newline. On a terminal, the text is wrapped between
 * words. Scripts get it in one line. */
void tool_print_labelled(const char *label, const char *text);
void tool_wait_a_moment(struct tool *tool); /* pauses between two polls of the members */

enum { NODE_NAME_SIZE = 64 };
/* Returns the health that one node reports, which the caller owns. `*ret_serving` says whether the
 * node takes requests. */
json_t *tool_ask_health(const struct tool *tool, const char *node, bool *ret_serving);

/* Prints "shoal: ", the text and a newline on standard error. Returns TOOL_ERROR. */
enum exit_code tool_complain(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Reports a failed reply, as a sentence on standard error, or with --json as JSON on standard
 * output. Returns TOOL_ERROR. */
enum exit_code tool_failed(const struct tool *tool, const struct shoal_reply *reply);
/* Reports a failed reply as a sentence on standard error, even with --json. */
void tool_print_failure(const struct shoal_reply *reply);
/* Prints an outcome of libshoal, and returns TOOL_ERROR. */
enum exit_code tool_refused(int outcome);

/* Opens a file for reading, or returns standard input for "-". On failure, it prints the cause and
 * returns NULL. */
FILE *tool_open_input(const char *name);

/* Reads the value of a put from --file, from --value, or else from the argument `word`, where "-"
 * means standard input. On failure, it prints the cause and returns false. */
MUST_CHECK bool tool_read_value(const struct tool *tool, const char *word, struct buffer *value);
/* Prints the value's bytes, followed by a newline only if the output is a terminal. */
void tool_print_value(struct shoal_bytes value);

/* Sends the request with the options from the command line, and waits for the reply. Unless it
 * returns TOOL_OK, it has printed what went wrong. The caller zeroes the reply first, and always
 * frees it with shoal_reply_fini. */
enum exit_code tool_call(struct tool *tool, struct shoal_request *request,
                         struct shoal_reply *ret_reply);
/* Works like tool_call, for a method without arguments. Returns the reply as JSON, which the caller
 * owns, or NULL on failure. */
json_t *tool_ask(struct tool *tool, enum shoal_method method);
