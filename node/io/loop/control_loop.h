/* SPDX-License-Identifier: Apache-2.0
 *
 * The libev driver of a node's control (node/control/control.h), on the process's first thread:
 * gossip's datagrams, the seeds' names, the `cluster` file, signals. It handles no data.
 *
 * SIGTERM and SIGINT stop the node. A second one ends it at once, even if a thread hangs. SIGHUP
 * reads the settings, the keys, the tokens and the certificate again. */
#pragma once

#include "node/control/control.h"
#include "node/io/disk/data_dir.h"
#include "node/io/loop/event_queue.h"
#include "node/io/loop/mailbox.h"
#include "node/io/net/datagram.h"
#include "node/io/net/resolver.h"
#include "node/io/tls/certificates.h"

struct control_loop;

struct settings_reloader {
    /* Reads the settings and applies them. Not 0: nothing has changed, for this reason. */
    int (*reload)(struct settings_reloader *reloader, struct control_loop *loop, char *ret_error);
};

struct control_loop_options {
    struct settings_reloader *settings; /* the caller's; NULL: none */
    struct address node_address;        /* to listen on, UDP */
    uint32_t stop_timeout_ms;
    const struct config_list *seeds;   /* the caller's */
    struct data_dir *data;             /* the caller's */
    struct sealing *sealing;           /* the caller's */
    const char *auth_path;             /* of client_auth_file, the caller's; NULL: none */
    struct certificates *certificates; /* the caller's; NULL: TLS is off */
    const struct post *post;           /* the caller's */
    /* For a read-only run: the failed save that ended the last run, and the directory of its file,
     * which the caller owns. */
    struct failed_save failed_save;
    const struct data_dir *full_data;
};

/* Fields are private, but for `mailbox`, `signalled` and what a reload renews. */
struct control_loop {
    struct settings_reloader *settings;
    struct feed feed;
    struct ev_loop *ev;
    struct control *control;
    struct data_dir *data;
    struct failed_save failed_save;
    const struct data_dir *full_data;
    struct sealing *sealing;
    const char *auth_path;
    struct certificates *certificates;
    const struct post *post;
    struct mailbox mailbox;
    uint32_t stop_timeout_ms;
    const struct config_list *seeds;
    struct effects effects;
    struct event_queue queue;
    bool busy;      /* the core is at work: events queue up */
    bool stopped;   /* the core has stopped */
    bool ended;     /* nothing is carried out any more */
    bool signalled; /* the operator stops the node, so no restart may follow */
    int exit_code;
    struct datagram datagram;
    struct resolver resolver;
    ev_prepare prepare;
    ev_timer wake, stop, aside, room;
    ev_signal terminate, interrupt, hangup;
};

/* Blocks SIGHUP while the process reads its first files, until control_loop_run handles it. */
void control_loop_hold_hangup(bool hold);

/* Binds the socket. On failure it returns LOOP_E_FAILED (loop.h), with a sentence in
 * `ret_error`. */
MUST_CHECK int control_loop_init(struct control_loop *loop,
                                 const struct control_loop_options *options,
                                 char ret_error[static NODE_ERROR_SIZE]);

enum { CONTROL_LOOP_RESTART = 75 }; /* in place of an exit code: start the node again */

/* Runs until the control has stopped or a loop has failed. Then tells all loops to end, and returns
 * the process's exit code. */
int control_loop_run(struct control_loop *loop, struct control *control);

/* Ends the run at once, with CONTROL_LOOP_RESTART. It is for a control that has no loops. */
void control_loop_restart(struct control_loop *loop);

void control_loop_tell(struct control_loop *loop, const struct mail *mail); /* all loops */

/* Call it after the threads of the loops have ended. False: a helper thread hangs in a system call,
 * so the memory must stay until the process ends. */
MUST_CHECK bool control_loop_fini(struct control_loop *loop);
