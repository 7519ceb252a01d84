/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/address_choice.h"

#include "node/io/net/net.h"
#include "node/io/net/own_address.h"

#include <stdio.h>

unsigned address_only_version(const struct address *listening)
{
    if (address_is_ipv4(listening))
        return 4;
    return net_is_any(listening) ? 0 : 6;
}

/* From the best to the worst. */
enum flaw { NO_FLAW, LINK_LOCAL, LOOPBACK, UNROUTABLE, NOT_LISTENED_AT, OTHER_VERSION };

static bool is_local(const struct address *address)
{
    return net_try_address(address) == 0 && !local_address_is_lacking(address);
}

static enum flaw flaw_of(const struct address *address, const struct address *listening)
{
    if (listening && address_only_version(listening) != 0 &&
        address_is_ipv4(address) != address_is_ipv4(listening))
        return OTHER_VERSION;
    if (!listening && net_try_address(address) != 0)
        return NOT_LISTENED_AT;
    /* An address that the machine does not have may lead to it through NAT. */
    if (listening && !net_is_any(listening) &&
        memcmp(address->ip, listening->ip, sizeof(address->ip)) != 0 &&
        (address_is_loopback(listening) || is_local(address)))
        return NOT_LISTENED_AT;
    if (address_is_loopback(address))
        return LOOPBACK;
    if (!net_is_link_local(address))
        return NO_FLAW;
    /* With IPv6, peers would also need to know the interface. */
    return address_is_ipv4(address) ? LINK_LOCAL : UNROUTABLE;
}

struct address address_choose(const struct address *all, unsigned count,
                              const struct address *listening)
{
    unsigned best = 0;

    assert(count > 0);
    /* If the machine does not have this address yet, the start waits for it. Another one could be
     * in a network, or of a version of IP, that the peers do not use. */
    if (!listening && !address_is_loopback(&all[0]) && !net_is_link_local(&all[0]))
        return all[0];
    for (unsigned i = 1; i < count; i++) {
        if (flaw_of(&all[i], listening) < flaw_of(&all[best], listening))
            best = i;
    }
    return all[best];
}

/* False after ipv6.disable=1 at the boot, and with the sysctl disable_ipv6. */
static bool ipv6_is_on(void)
{
    const struct address loopback = {.ip[15] = 1};

    return net_try_address(&loopback) == 0;
}

unsigned address_lacking_version(const struct address *all, unsigned count)
{
    bool named[2] = {false, false}, present[2] = {false, false}; /* IPv6, IPv4 */

    /* A reload checks a numeric address on the thread of gossip, which must not block. */
    if (count < 2 || !ipv6_is_on())
        return 0;
    for (unsigned i = 0; i < count; i++) {
        const bool ipv4 = address_is_ipv4(&all[i]);

        if (address_is_loopback(&all[i]) || net_is_link_local(&all[i]))
            continue;
        named[ipv4] = true;
        present[ipv4] |= !local_address_is_lacking(&all[i]);
    }
    if (!named[0] || !named[1] || present[0] == present[1])
        return 0;
    return present[0] ? 4 : 6;
}

static void describe(const struct node_config *config, const char *problem, const char *remedy,
                     char ret_text[static NODE_ERROR_SIZE])
{
    const char *setting = *config->advertise_node ? "advertise_node" : "listen_node";
    const char *value = *config->advertise_node ? config->advertise_node : config->listen_node;
    char number[ADDRESS_TEXT_SIZE];

    address_text(&config->node_address, number);
    (void)snprintf(ret_text, NODE_ERROR_SIZE,
                   "advertises %s (%s = %.150s), %s. %s %s%s, and restart the node", number,
                   setting, value, problem, remedy, setting,
                   strcmp(number, value) == 0 ? "" : " or its name's entry in /etc/hosts or DNS");
}

void address_find_problems(const struct node_config *config, const struct address *listening,
                           struct address_problems *ret_problems)
{
    const struct address *advertised = &config->node_address;
    const enum flaw flaw = flaw_of(advertised, listening);

    *ret_problems = (struct address_problems){0};
    if (flaw == OTHER_VERSION) {
        describe(config,
                 address_is_ipv4(advertised) ? "an IPv4 address, but listens only for IPv6"
                                             : "an IPv6 address, but listens only for IPv4",
                 "Use [::] in listen_node and in the clients' listen_ settings, or correct",
                 ret_problems->always);
    } else if (address_is_loopback(advertised)) {
        describe(config, "a loopback address, although a seed is on another machine", "Correct",
                 ret_problems->with_remote_seed);
    } else if (address_is_loopback(listening)) {
        describe(config, "but listens only on loopback, although a seed is on another machine",
                 "Correct listen_node or", ret_problems->with_remote_seed);
    } else if (flaw == NOT_LISTENED_AT) {
        describe(config, "but listens at another address of its machine", "Correct listen_node or",
                 ret_problems->always);
    } else if (flaw == UNROUTABLE) {
        describe(config, "a link-local address, which other nodes cannot use", "Correct",
                 ret_problems->always);
    }
}
