/* SPDX-License-Identifier: Apache-2.0
 *
 * The libev driver of a data machine. It runs on a thread of its own, feeds events to the core and
 * carries out its effects (node/base/effect.h).
 *
 * In one turn, libev's callbacks feed events, and their effects are carried out at once: sends are
 * queued, log writes reach the page cache, reads are gathered, and effects that wait for the disk
 * are held. Before the loop waits again, it feeds EVENT_TURN_END until no events remain. Then it
 * sends each connection's output in one write, and starts a sync if one is due.
 *
 * The loop ends when its core has stopped, on MAIL_END, or when a file cannot be replaced. It then
 * sends MAIL_ENDED to the control's thread. */
#pragma once

#include "node/io/disk/data_dir.h"
#include "node/io/disk/disk.h"
#include "node/io/loop/deferred.h"
#include "node/io/loop/event_queue.h"
#include "node/io/loop/mailbox.h"
#include "node/io/net/client_port.h"
#include "node/io/net/links.h"

struct loop_options {
    unsigned loop;                   /* its number */
    struct address node_address;     /* to listen on */
    struct address client_address;   /* to listen on */
    struct address internal_address; /* the same; port 0: none */
    struct clients_options clients;
    /* The limit on unauthenticated connections at the node port, and also on open segments. 0:
     * none. */
    unsigned descriptors_max;
    uint64_t segment_bytes;
    struct io_uring *ring;         /* the caller's, for this loop alone; NULL: plain system calls */
    struct data_dir *data;         /* the caller's; its `store` is this loop's */
    const struct sealing *sealing; /* copied; what it points to is the caller's */
    const struct post *post;       /* the caller's */
};

struct loop;

/* Runs on the loop's thread on MAIL_OBSERVE, to copy the state that other threads need. */
struct loop_observer {
    void (*observe)(struct loop_observer *observer, struct loop *loop);
};

/* Fields are private, but for `mailbox` and `observer`. */
struct loop {
    struct loop_observer *observer; /* NULL: none; set before it runs */
    struct feed feed;
    struct ev_loop *ev;
    struct node *node;
    unsigned machine; /* MACHINE_LOOP + its number */
    struct data_dir *data;
    struct sealing sealing;
    const struct post *post;
    struct mailbox mailbox;
    struct effects effects;
    struct event_queue queue;
    bool busy;        /* the core is at work: events queue up */
    bool stepped;     /* an event other than EVENT_TURN_END was fed since this was cleared */
    bool piled_up;    /* the last event said `answers_pile_up` */
    bool disk_failed; /* nothing waits for the disk any more */
    bool stopped;     /* the core has stopped; queued output is still sent */
    bool leaving;     /* clients were told that this is the end */
    bool ended;       /* nothing is carried out any more */
    int exit_code;
    struct deferred deferred;
    struct transfer_queue transfers;
    struct client_port clients;
    struct links links;
    struct disk disk;
    uint64_t swept_write;     /* the last write that the disk had taken at the previous sweep */
    uint64_t now_us, wall_us; /* the time that events carry */
    unsigned clock_events;    /* events since the clocks were read */
    uint64_t wake_ms;         /* when `wake` fires, if it is active */
    uint64_t turn_began_us;   /* 0: the loop has not waited yet */
    /* When the loop began to wait, and when it was last idle. */
    uint64_t waited_from_us, rested_us;
    uint64_t turned_us; /* read by other threads: loop_turned_us */
    struct histogram turn_us;
    ev_prepare prepare;
    ev_check check;
    ev_idle again;
    ev_timer wake, sweep, leave;
};

/* loop_init binds the sockets and starts the helper threads. On failure it returns LOOP_E_FAILED,
 * with a sentence in `ret_error`. */
enum loop_outcome { LOOP_E_FAILED = 1 };
MUST_CHECK int loop_init(struct loop *loop, const struct loop_options *options,
                         char ret_error[static NODE_ERROR_SIZE]);

/* Runs the machine until it has stopped; returns the process's exit code. */
int loop_run(struct loop *loop, struct node *node);
/* Returns when the loop's last turn ended, by clock_us; 0 before the first. Any thread may call it.
 * A healthy loop has many turns a second (node_wake_ms). */
uint64_t loop_turned_us(const struct loop *loop);
/* False: a helper thread hangs in the system, so the memory must stay until the process ends. */
MUST_CHECK bool loop_fini(struct loop *loop);

/* Carries out EFFECT_FILE_REPLACE. After a failure, which it logs, it returns the code with which
 * the run must end. That is CONTROL_LOOP_RESTART if space was lacking; `data` then has the
 * cause. */
MUST_CHECK int loop_replace_file(struct data_dir *data, const struct effect *effect,
                                 struct bytes bytes);

/* Formats the error of a part of the driver that could not be created. */
int loop_failed(char ret_error[static NODE_ERROR_SIZE], const char *what,
                const struct address *address, int r);
