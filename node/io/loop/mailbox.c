/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/loop/mailbox.h"

#include "node/io/loop/worker.h"
#include "proto/base/memory.h"

#include <string.h>

static void mail_free(struct mail *mail)
{
    if (mail->kind == MAIL_KEYS)
        explicit_bzero((void *)mail->bytes.data, mail->bytes.size);
    mem_free(mail);
}

static struct mail *take_all(struct mailbox *mailbox)
{
    struct mail *first;

    mutex_lock(&mailbox->mutex);
    first = mailbox->first;
    mailbox->first = mailbox->last = NULL;
    mutex_unlock(&mailbox->mutex);
    return first;
}

static void on_wake(struct ev_loop *, ev_async *watcher, int)
{
    struct mailbox *mailbox = CONTAINER_OF(watcher, struct mailbox, wake);
    struct mail *mail = take_all(mailbox);

    while (mail) {
        struct mail *next = mail->next;

        mailbox->take(mailbox, mail);
        mail_free(mail);
        mail = next;
    }
}

void mailbox_init(struct mailbox *mailbox, struct ev_loop *loop,
                  void (*take)(struct mailbox *mailbox, const struct mail *mail))
{
    int r;

    *mailbox = (struct mailbox){.loop = loop, .take = take};
    r = pthread_mutex_init(&mailbox->mutex, NULL);
    assert(r == 0);
    ev_async_init(&mailbox->wake, on_wake);
    ev_async_start(loop, &mailbox->wake);
}

void mailbox_post(struct mailbox *mailbox, const struct mail *mail)
{
    struct mail *copy = mem_alloc(sizeof(*copy) + mail->bytes.size);
    bool empty;

    *copy = *mail;
    copy->next = NULL;
    if (mail->bytes.size > 0)
        memcpy(copy + 1, mail->bytes.data, mail->bytes.size);
    copy->bytes = bytes_of(copy + 1, mail->bytes.size);
    mutex_lock(&mailbox->mutex);
    empty = !mailbox->first;
    if (empty)
        mailbox->first = copy;
    else
        mailbox->last->next = copy;
    mailbox->last = copy;
    mutex_unlock(&mailbox->mutex);
    if (empty)
        ev_async_send(mailbox->loop, &mailbox->wake);
}

void mailbox_fini(struct mailbox *mailbox)
{
    struct mail *mail = take_all(mailbox);

    ev_async_stop(mailbox->loop, &mailbox->wake);
    while (mail) {
        struct mail *next = mail->next;

        mail_free(mail);
        mail = next;
    }
    (void)pthread_mutex_destroy(&mailbox->mutex);
}
