/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers for sockets: they parse, resolve and convert addresses, open ports and set TCP
 * options. */
#pragma once

#include "proto/base/address.h"

#include <sys/socket.h>

enum { NET_HOST_SIZE = 254 };

/* Splits "host:port", "[ipv6]:port" or "*:port". Returns false if a part is missing or
 * malformed. */
MUST_CHECK bool net_split(const char *text, char ret_host[static NET_HOST_SIZE],
                          uint16_t *ret_port);

/* Resolves "host:port" with the system's resolver, which may block for a long time. Returns how
 * many addresses it has stored, which is at most `max` and may be 0. A negative result is an EAI_
 * code for gai_strerror. The hosts "*" and "[::]" stand for all local addresses, also
 * on a kernel without IPv6. */
MUST_CHECK int net_resolve(const char *text, struct address *ret_addresses, unsigned max);

bool net_is_any(const struct address *address);
/* A machine gives itself such an address, for example while DHCP fails. */
bool net_is_link_local(const struct address *address);

/* Returns the size of the socket address, or 0 if `family` is AF_INET and the address is IPv6. */
socklen_t net_to_socket(const struct address *address, int family,
                        struct sockaddr_storage *ret_socket);
struct address net_from_socket(const struct sockaddr_storage *socket);

/* Returns a non-blocking socket that is bound to the address, or -errno. If `type` is SOCK_STREAM,
 * the socket also listens. */
MUST_CHECK int net_listen(const struct address *address, int type);

/* Tests whether this machine can bind the IP address, on any free port. Returns 0 or -errno.
 * -EADDRNOTAVAIL means that no interface has the address now. */
int net_try_address(const struct address *address);

/* Switches on TCP_NODELAY and keep-alive, which all of a node's connections use. */
void net_tune(int fd);
/* Shrinks the socket's buffers. By default the kernel keeps megabytes for each direction, and a
 * control group may count them. */
void net_shrink_buffers(int fd);

/* Returns how many received bytes wait in the socket. */
size_t net_unread(int fd);
/* Returns how long ago the socket last received data, or UINT64_MAX if that is unknown. */
uint64_t net_silent_ms(int fd);
/* Returns true if the peer has closed its side, even if some of its bytes are still unread. */
bool net_peer_has_closed(int fd);
