/* SPDX-License-Identifier: Apache-2.0
 *
 * Messages between the threads of a node. They carry the notes that the control and the loops send
 * to each other (node/base/loop_message.h), and a few commands of the driver. Each thread has a
 * mailbox, into which all others post. A post wakes the thread, which then takes its mail in order.
 *
 * A mutex protects the list, and is held for only a few instructions. A lock-free queue would save
 * little, because waking the thread costs more than the lock. One wake-up serves all mail that
 * arrives during a turn.
 *
 * A mailbox needs no limit on its size, because each sender limits its outstanding calls
 * (node/peers/calls.c). */
#pragma once

#include "node/base/loop_message.h"

#include <pthread.h>

#include <ev.h>

/* Each comment says what the mail means, and which fields of struct mail it uses. */
enum mail_kind {
    MAIL_NOTE = 1,      /* `bytes` is a note from the core of the thread `from` */
    MAIL_KEYS,          /* the cluster's keys have changed; `bytes` is a struct key_ring */
    MAIL_TOKENS,        /* `bytes` is client_auth_file, or an error message if `code` is set */
    MAIL_OPTIONS,       /* `bytes` is a struct loop_options with the current limits */
    MAIL_SETTINGS,      /* `bytes` has the live settings, encoded as in EVENT_SETTINGS */
    MAIL_SETTINGS_READ, /* the settings file was read; `bytes` is a struct reload_report */
    MAIL_ADDRESS,       /* `bytes` is as in EVENT_ADDRESS_PROBLEM */
    MAIL_SETUP_FACTS,   /* `bytes` is a struct setup_facts */
    MAIL_RELOAD,        /* `client` of the loop `from` asks for a reload with `request` */
    MAIL_RELOADED,      /* answers MAIL_RELOAD; `bytes` is an error message, or empty */
    MAIL_OBSERVE,       /* the loop must call its observer (node/io/loop/loop.h) */
    MAIL_CLOSE_PORT,    /* the loop must stop accepting clients */
    MAIL_END,           /* the loop must end at once */
    MAIL_ENDED,         /* the loop `from` has ended with the exit code `code` */
};

struct mail {
    enum mail_kind kind;
    unsigned from;
    int code;
    uint64_t client, request;
    struct bytes bytes; /* the receiver's copy is valid only during its callback `take` */
    struct mail *next;
};

struct mailbox {
    struct ev_loop *loop;
    void (*take)(struct mailbox *mailbox, const struct mail *mail);
    /* The remaining fields are private. */
    ev_async wake;
    pthread_mutex_t mutex;
    struct mail *first, *last;
};

/* The mailboxes of all threads. They are filled in before the threads start, and never change. */
struct post {
    unsigned count;
    struct mailbox *boxes[MACHINES_MAX]; /* indexed by MACHINE_CONTROL, or MACHINE_LOOP + N */
};

void mailbox_init(struct mailbox *mailbox, struct ev_loop *loop,
                  void (*take)(struct mailbox *mailbox, const struct mail *mail));
/* Posts a copy of the mail and of its bytes. Any thread may call it. The copy of a MAIL_KEYS is
 * wiped after its delivery. */
void mailbox_post(struct mailbox *mailbox, const struct mail *mail);
/* Call it after all threads that post have ended. */
void mailbox_fini(struct mailbox *mailbox);
