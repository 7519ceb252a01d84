/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns settings into a running node. This is the main header of node/io, and only main.c calls it.
 * The module owns all threads, sockets, files and clocks. It feeds events to the core and carries
 * out its effects: loop.c for each loop, control_loop.c for the control. */
#pragma once

#include "node/io/admin/admin.h"
#include "node/io/admin/snapshots.h"
#include "node/io/config/config.h"
#include "node/io/disk/data_dir.h"
#include "node/io/disk/old_store.h"
#include "node/io/disk/reshard.h"

enum { HOST_NAME_SIZE = 256 };

/* The files of one loop's store. */
struct setup_store {
    struct data_dir data;
    struct buffer format, state; /* the contents of these files */
    struct store_segment *segments;
    struct old_store old;
    ev_timer old_timer; /* It drives `old` on the thread of the loop. */
    struct thread *thread;
};

/* The settings in use, and where they come from. They outlast a restart within the process. */
struct setup_settings {
    struct config config;
    struct reload_report report;
    char host_name[HOST_NAME_SIZE]; /* the default of `name` */
    const char *file;               /* NULL: none */
    bool file_is_stream;            /* a pipe or a device, which can be read only once */
    int count;
    char **arguments;
    /* If a failed save has ended the last run, the next run is read-only. */
    struct failed_save failed_save;
    unsigned failed_loop; /* whose file that was, unless it was `cluster` */
};

enum setup_mode { SETUP_START, SETUP_DRY_RUN, SETUP_DRY_RUN_WITHOUT_ADDRESSES };

/* Fields are private. */
struct setup {
    const struct config *config;     /* the caller's */
    struct setup_settings *settings; /* the caller's, around `config`; NULL in a dry run */
    struct settings_reloader reloader;
    bool dry_run; /* only checks: waits for nothing, changes nothing */
    struct data_dir data;
    struct identity identity;
    struct buffer cluster, tokens; /* the contents of these files */
    struct reshard_options copy;
    /* For setup_open_stores, and for its reading of an old store. */
    struct read_meter meter, old_meter;
    /* The operator stopped the node before the stores were open. */
    bool stopped;
    struct setup_store stores[LOOPS_MAX];
    struct sealing sealing;
    struct certificates certificates;
    struct address client_address, internal_address, admin_address; /* port 0: none */
    struct node_config node;                                        /* common to all loops */
    struct node_config nodes[LOOPS_MAX];
    struct threads_options options;
    int ring_error;      /* errno: why io_uring is wanted and not used */
    struct admin *admin; /* NULL: none */
    struct snapshots snapshots;
};

/* Reads the configuration file at `path`. */
MUST_CHECK int setup_read_config(struct config *config, const char *path,
                                 char ret_error[static CONFIG_ERROR_SIZE]);

/* A node that runs alone and was given no name keeps the one in its identity, because a container
 * gets a new host name whenever it is recreated. In a cluster, a changed host name more likely
 * means a cloned machine, which must not start as its original. */
void setup_keep_name(struct setup_settings *settings);

/* Refuses misleading names for a new node. A member of a cluster only gets a warning: its names
 * cannot be changed, and its data must stay within reach. */
MUST_CHECK int setup_check_names(const struct config *config,
                                 char ret_error[static CONFIG_ERROR_SIZE]);

/* Opens the data directory and works out what the node must know. Not 0: *ret_error is a
 * sentence; with -ENOSPC, a later attempt succeeds if there is room. Either way setup_fini is
 * due. */
MUST_CHECK int setup_init(struct setup *setup, struct setup_settings *settings,
                          char ret_error[static NODE_ERROR_SIZE]);

/* Refuses the settings that a start would refuse, and changes nothing. The node may be running, so
 * this neither opens its store nor asks whether its ports are free. */
MUST_CHECK int setup_dry_run(const struct config *config, char ret_error[static NODE_ERROR_SIZE]);

/* The same for a reload. It checks the addresses only if none of them has a host name. */
MUST_CHECK int setup_check_restart(const struct config *config,
                                   char ret_error[static NODE_ERROR_SIZE]);

/* The steps that setup_init and setup_dry_run share: addresses, keys, tokens and the certificate.
 * Call setup_fini afterwards. */
MUST_CHECK int setup_begin(struct setup *setup, const struct config *config, enum setup_mode mode,
                           char ret_error[static NODE_ERROR_SIZE]);
/* A step of setup_begin. Waits up to a minute for each name that does not resolve yet, and for each
 * listening address that the machine does not have yet. */
MUST_CHECK int setup_addresses(struct setup *setup, char ret_error[static NODE_ERROR_SIZE]);

/* A step of setup_begin: sets `memory_max`, and notes which limits the operator has set. */
void setup_memory(struct setup *setup);
/* Prepares the allocator, and logs the limits. Call it before threads start, and when memory_max
 * has changed. */
void setup_memory_start(const struct setup *setup);

/* Sets the limits of connections and descriptors in `node` and in the options of each loop. */
void setup_port_limits(struct setup *setup);
/* Turns the node's budgets into those of one loop. */
void setup_share_limits(struct node_config *node);

/* For struct settings_reloader. */
MUST_CHECK int setup_reload(struct settings_reloader *reloader, struct control_loop *loop,
                            char *ret_error);
void setup_tell_report(const struct setup *setup, struct control_loop *loop); /* to all loops */
void setup_log_warnings(const struct config *config);

/* The part of a start whose time grows with the store, and that the loops cannot do: it copies the
 * store if `loops` has changed, or else syncs its files. Any thread may call it. */
MUST_CHECK int setup_open_stores(struct setup *setup, char ret_error[static NODE_ERROR_SIZE]);
/* Calls setup_open_stores, and meanwhile gossips its progress to the other members. If the operator
 * stops the node, it returns 0 and sets `stopped`. */
MUST_CHECK int setup_open_gossiping(struct setup *setup, char ret_error[static NODE_ERROR_SIZE]);

/* Runs the node until it has stopped: its exit code, or a negative value and *ret_error. */
MUST_CHECK int setup_run(struct setup *setup, char ret_error[static NODE_ERROR_SIZE]);

void setup_fini(struct setup *setup);
