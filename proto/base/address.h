/* SPDX-License-Identifier: Apache-2.0
 *
 * A numeric network address. The I/O code resolves host names outside the event loop, so all other
 * code sees only numeric addresses. */
#pragma once

#include "proto/base/bytes.h"

enum { ADDRESS_TEXT_SIZE = 64 };

#define ADDRESS_NO_IPV6 "IPv6 is switched off here, so use an IPv4 address"

struct address {
    uint8_t ip[16]; /* IPv4 as the mapped form ::ffff:a.b.c.d */
    uint16_t port;  /* 0: no address */
};

static inline bool address_equal(const struct address *a, const struct address *b)
{
    return a->port == b->port && memcmp(a->ip, b->ip, sizeof(a->ip)) == 0;
}

bool address_is_ipv4(const struct address *address);
/* Whether only this machine reaches it. */
bool address_is_loopback(const struct address *address);

/* Formats the address as "1.2.3.4:80" or "[::1]:80". */
void address_text(const struct address *address, char ret_text[static ADDRESS_TEXT_SIZE]);

/* The IPv4 address with these four bytes, first byte most significant. */
static inline struct address address_ipv4(uint32_t ip, uint16_t port)
{
    return (struct address){.ip = {[10] = 0xff,
                                   [11] = 0xff,
                                   [12] = (uint8_t)(ip >> 24),
                                   [13] = (uint8_t)(ip >> 16),
                                   [14] = (uint8_t)(ip >> 8),
                                   [15] = (uint8_t)ip},
                            .port = port};
}
