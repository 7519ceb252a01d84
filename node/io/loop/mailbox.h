/* SPDX-License-Identifier: Apache-2.0
 *
 * Mail between the threads of a node: notes between its machines (node/base/loop_message.h), and a
 * few orders. Each thread has a mailbox, into which all others post. Its loop wakes and takes the
 * mail in order. A mutex is held for a few instructions, to swap a list. A lock-free queue would
 * save little: the wake-up costs more, and one wake-up serves all mail that arrives during a turn.
 *
 * A mailbox has no limit of its own, because each machine bounds its outstanding calls
 * (node/peers/calls.c). */
#pragma once

#include "node/base/loop_message.h"

#include <pthread.h>

#include <ev.h>

enum mail_kind {
    MAIL_NOTE = 1,      /* from = machine, bytes */
    MAIL_KEYS,          /* bytes = struct key_ring: the cluster's keys now */
    MAIL_TOKENS,        /* bytes = content of client_auth_file now; with code: why it is unusable */
    MAIL_OPTIONS,       /* bytes = struct loop_options, of which the limits may have changed */
    MAIL_SETTINGS,      /* bytes as in EVENT_SETTINGS */
    MAIL_SETTINGS_READ, /* bytes = struct reload_report */
    MAIL_RELOAD,        /* from, client, request: a client asks for the files to be read again */
    MAIL_RELOADED,      /* client, request; bytes = why a file cannot be used; empty: all can */
    MAIL_OBSERVE,       /* let the observer look (node/io/loop/loop.h) */
    MAIL_CLOSE_PORT,    /* accept no more clients */
    MAIL_END,           /* end at once */
    MAIL_ENDED,         /* from, code: the thread has ended with this exit code */
};

struct mail {
    enum mail_kind kind;
    unsigned from;
    int code;
    uint64_t client, request;
    struct bytes bytes; /* mailbox_post copies them; the copy is valid until `take` returns */
    struct mail *next;
};

struct mailbox {
    struct ev_loop *loop;
    void (*take)(struct mailbox *mailbox, const struct mail *mail);
    /* private */
    ev_async wake;
    pthread_mutex_t mutex;
    struct mail *first, *last;
};

/* The mailboxes of all machines: filled in before the threads start, and then only read. */
struct post {
    unsigned count;
    struct mailbox *boxes[MACHINES_MAX]; /* by machine */
};

void mailbox_init(struct mailbox *mailbox, struct ev_loop *loop,
                  void (*take)(struct mailbox *mailbox, const struct mail *mail));
/* From any thread. Copies the bytes; secrets among them are wiped when taken. */
void mailbox_post(struct mailbox *mailbox, const struct mail *mail);
/* Call it after all threads that post have ended. */
void mailbox_fini(struct mailbox *mailbox);
