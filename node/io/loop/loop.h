/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs one event loop of a node, with libev and on a thread of its own. It feeds events to the core
 * and carries out the core's effects (node/base/effect.h).
 *
 * In one turn, libev's callbacks feed events, and their effects are carried out at once: sends are
 * queued, log writes reach the page cache, reads are gathered, and effects that wait for the disk
 * are held. Before the loop waits again, it feeds EVENT_TURN_END until no events remain. Then it
 * sends each connection's output in one write, and starts a sync if one is due.
 *
 * The loop ends when its core has stopped, on MAIL_END, or when a file cannot be replaced. In each
 * case it sends MAIL_ENDED to the control's thread. */
#pragma once

#include "node/io/disk/data_dir.h"
#include "node/io/disk/disk.h"
#include "node/io/loop/deferred.h"
#include "node/io/loop/event_queue.h"
#include "node/io/loop/mailbox.h"
#include "node/io/net/client_port.h"
#include "node/io/net/links.h"

/* The caller keeps ownership of everything that these options point to. */
struct loop_options {
    unsigned loop;                   /* the loop's number, counted from 0 */
    struct address node_address;     /* where the loop listens for other nodes */
    struct address client_address;   /* where it listens for clients */
    struct address internal_address; /* a second address for clients; port 0 if none */
    struct clients_options clients;
    /* The most unauthenticated connections that the node port may have. The same number limits the
     * open segment files. 0 means that the caller sets no limit. */
    unsigned descriptors_max;
    uint64_t segment_bytes;
    struct io_uring *ring;         /* used by this loop alone; NULL for plain system calls */
    struct data_dir *data;         /* its `store` is the directory of this loop's store */
    const struct sealing *sealing; /* the loop makes a shallow copy of it */
    const struct post *post;
};

struct loop;

/* A callback that lets other threads see a loop's state. When the loop gets MAIL_OBSERVE, it calls
 * `observe` on its own thread, where that state can be copied safely. */
struct loop_observer {
    void (*observe)(struct loop_observer *observer, struct loop *loop);
};

/* Only `mailbox` and `observer` are public. */
struct loop {
    struct loop_observer *observer; /* optional; set it before loop_run */
    struct feed feed;
    struct ev_loop *ev;
    struct node *node;
    unsigned machine; /* MACHINE_LOOP plus the loop's number */
    struct data_dir *data;
    struct sealing sealing;
    const struct post *post;
    struct mailbox mailbox;
    struct effects effects;
    struct event_queue queue;
    bool busy;        /* the core is handling an event, so new events are queued */
    bool stepped;     /* the core has had an event other than EVENT_TURN_END in this round */
    bool piled_up;    /* the last event told the core that unsent answers pile up */
    bool disk_failed; /* the core gave up on the disk, so effects that need it are dropped */
    bool stopped;     /* the core has stopped; queued output is still sent */
    bool leaving;     /* the loop is stopping, and has begun to close its clients */
    bool ended;       /* the run is over, and no further effects are carried out */
    int exit_code;
    struct deferred deferred;
    struct transfer_queue transfers;
    struct client_port clients;
    struct links links;
    struct disk disk;
    uint64_t swept_write;     /* the value of `disk.taken` at the previous sweep */
    uint64_t now_us, wall_us; /* the last readings of the clocks, given to events */
    unsigned clock_events;    /* events since the clocks were read */
    uint64_t wake_ms;         /* when `wake` fires, if it is active */
    uint64_t turn_began_us;   /* when the current turn began; 0 before the first turn */
    /* `waited_from_us` is when the loop last began to wait for events. `rested_us` is the end of
     * the last wait that was long enough to count as idle. */
    uint64_t waited_from_us, rested_us;
    uint64_t turned_us; /* when the last turn ended; other threads read it atomically */
    struct histogram turn_us;
    ev_prepare prepare;
    ev_check check;
    ev_idle again;
    ev_timer wake, sweep, leave;
};

/* loop_init binds the sockets and starts the helper threads. On failure it returns LOOP_E_FAILED,
 * with a message in `ret_error`. */
enum loop_outcome { LOOP_E_FAILED = 1 };
MUST_CHECK int loop_init(struct loop *loop, const struct loop_options *options,
                         char ret_error[static NODE_ERROR_SIZE]);

/* Runs the loop until the core has stopped or the run is ended. Returns the process's exit code. */
int loop_run(struct loop *loop, struct node *node);
/* Returns the time, on the clock of clock_us, at which the loop's last turn ended. The result is 0
 * before the first turn. Any thread may call it to detect a hang, because even an idle loop has
 * many turns a second. */
uint64_t loop_last_turn_us(const struct loop *loop);
/* Frees the loop. Returns false if a helper thread hangs in a system call, and then the caller must
 * not free `loop`. */
MUST_CHECK bool loop_fini(struct loop *loop);

/* Carries out EFFECT_FILE_REPLACE, and returns 0 on success. Otherwise it logs the error, and
 * returns the exit code with which the run must end. If the disk had no space, that code is
 * CONTROL_LOOP_RESTART, and `data->failed_save` describes the failure. */
MUST_CHECK int loop_replace_file(struct data_dir *data, const struct effect *effect,
                                 struct bytes bytes);

/* Writes the error message for a port or a thread that could not be opened, and returns
 * LOOP_E_FAILED. `what` names the port or thread, `address` may be NULL, and `r` is -errno. */
int loop_format_error(char ret_error[static NODE_ERROR_SIZE], const char *what,
                      const struct address *address, int r);
