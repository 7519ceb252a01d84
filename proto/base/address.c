/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/address.h"

#include <arpa/inet.h>
#include <stdio.h>

bool address_is_ipv4(const struct address *address)
{
    static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};

    return memcmp(address->ip, mapped, sizeof(mapped)) == 0;
}

bool address_is_loopback(const struct address *address)
{
    static const uint8_t loopback6[16] = {[15] = 1};

    if (address_is_ipv4(address))
        return address->ip[12] == 127;
    return memcmp(address->ip, loopback6, sizeof(loopback6)) == 0;
}

void address_text(const struct address *address, char ret_text[static ADDRESS_TEXT_SIZE])
{
    bool ipv4 = address_is_ipv4(address);
    char ip[INET6_ADDRSTRLEN] = "?";

    (void)inet_ntop(ipv4 ? AF_INET : AF_INET6, ipv4 ? address->ip + 12 : address->ip, ip,
                    sizeof(ip));
    (void)snprintf(ret_text, ADDRESS_TEXT_SIZE, ipv4 ? "%s:%u" : "[%s]:%u", ip, address->port);
}
