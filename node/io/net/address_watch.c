/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/address_watch.h"

#include "node/io/log.h"
#include "node/io/loop/errand.h"
#include "node/io/loop/timer.h"
#include "node/io/net/net.h"
#include "proto/base/memory.h"

#include <stdio.h>
#include <string.h>

enum { LOOK_S = 1 };

struct address_watch {
    struct errand look;
    ev_timer again;
    struct feed *feed;
    struct own_address *own;
    bool is_blind;
    bool warned; /* that the machine's addresses cannot be listed */
    /* The errand's thread uses only the remaining fields. */
    struct address advertised;
    bool asks_name;
    int found; /* the result of net_resolve */
    struct address named[LOCAL_ADDRESSES_MAX];
    struct local_addresses local;
    char name[];
};

/* The list comes last, because the lost address may return during a slow lookup. */
static void look(struct errand *errand)
{
    struct address_watch *watch = CONTAINER_OF(errand, struct address_watch, look);

    watch->found =
        watch->asks_name ? net_resolve(watch->name, watch->named, ARRAY_SIZE(watch->named)) : 0;
    local_addresses_list(&watch->advertised, &watch->local);
}

static void warn_if_unlisted(struct address_watch *watch)
{
    watch->is_blind = watch->local.error != 0;
    if (!watch->is_blind || watch->warned)
        return;
    watch->warned = true;
    log_write(
        LOG_WARNING,
        "addresses-unknown reason=\"getifaddrs: %s\" hint=\"the node cannot follow its name to "
        "a new address; under systemd, add AF_NETLINK to RestrictAddressFamilies\"",
        strerror(watch->local.error));
}

static void tell_problem(const struct address_watch *watch)
{
    char text[NODE_ERROR_SIZE] = "", lost[ADDRESS_TEXT_SIZE];

    if (watch->asks_name && watch->found != 0 && watch->own->next.port == 0) {
        address_text(&watch->advertised, lost);
        (void)snprintf(text, sizeof(text),
                       "has lost its address %s, and %.200s gives no IPv%d address to which it can "
                       "move. Correct that name's entry in /etc/hosts or DNS, or change "
                       "advertise_node and restart the node",
                       lost, watch->name, address_is_ipv4(&watch->advertised) ? 4 : 6);
    }
    feed_event(watch->feed,
               (struct event){.kind = EVENT_ADDRESS_PROBLEM, .bytes = bytes_of_string(text)});
}

static void decide(struct errand *errand)
{
    struct address_watch *watch = CONTAINER_OF(errand, struct address_watch, look);
    struct own_address *own = watch->own;

    timer_start(errand->loop, &watch->again, LOOK_S);
    watch->asks_name = own_address_note(own, &watch->local);
    if (!own_address_may_move(own, &watch->local, &own->next))
        own->next.port = 0;
    for (int i = 0; i < watch->found && own->next.port == 0; i++) {
        if (own_address_may_move(own, &watch->local, &watch->named[i]))
            own->next = watch->named[i];
    }
    warn_if_unlisted(watch);
    tell_problem(watch);
    if (own->next.port != 0)
        feed_event(watch->feed,
                   (struct event){.kind = EVENT_ADDRESS_CHANGED, .address = own->next});
}

static void on_again(struct ev_loop *loop, ev_timer *timer, int)
{
    if (errand_start(&CONTAINER_OF(timer, struct address_watch, again)->look) < 0)
        timer_start(loop, timer, LOOK_S);
}

struct address_watch *address_watch_new(const char *name, struct own_address *own,
                                        struct ev_loop *loop, struct feed *feed)
{
    struct address_watch *watch = mem_alloc(sizeof(*watch) + strlen(name) + 1);

    watch->look = (struct errand){.loop = loop, .run = look, .done = decide};
    watch->feed = feed;
    watch->own = own;
    watch->advertised = own->advertised;
    memcpy(watch->name, name, strlen(name) + 1);
    ev_init(&watch->again, on_again);
    timer_start(loop, &watch->again, 0.);
    return watch;
}

bool address_watch_is_blind(const struct address_watch *watch)
{
    return watch && watch->is_blind;
}

void address_watch_free(struct address_watch *watch)
{
    if (!watch)
        return;
    ev_timer_stop(watch->look.loop, &watch->again);
    errand_free(&watch->look);
}
