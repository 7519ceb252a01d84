/* SPDX-License-Identifier: Apache-2.0
 *
 * Addresses in text and in the socket API's form, and sockets that listen. */
#pragma once

#include "proto/base/address.h"

#include <sys/socket.h>

enum { NET_HOST_SIZE = 254 };

/* Splits "host:port" ("[ipv6]:port", "*:port"); true when both are there and well-formed. */
MUST_CHECK bool net_split(const char *text, char ret_host[static NET_HOST_SIZE],
                          uint16_t *ret_port);

/* Asks the system's resolver: may take long. Returns how many addresses "host:port" has, at most
 * `max`; 0: none; negative: an EAI_ code (gai_strerror). "*" is every local address. */
MUST_CHECK int net_resolve(const char *text, struct address *ret_addresses, unsigned max);

bool net_is_any(const struct address *address);

/* Returns the size of the socket address, or 0 if `family` is AF_INET and the address is IPv6. */
socklen_t net_to_socket(const struct address *address, int family,
                        struct sockaddr_storage *ret_socket);
struct address net_from_socket(const struct sockaddr_storage *socket);

/* A bound, non-blocking socket (`type` SOCK_STREAM: listening); its descriptor or -errno. */
MUST_CHECK int net_listen(const struct address *address, int type);

/* Binds a socket to any port of this address, and closes it: 0 or -errno. -EADDRNOTAVAIL: no
 * interface has the address now. */
int net_try_address(const struct address *address);

/* Sets what every TCP connection here has: no delay, keep-alive. */
void net_tune(int fd);
/* Shrinks the socket's buffers. By default the kernel keeps megabytes for each direction, and a
 * control group may count them. */
void net_keep_little(int fd);

/* These return how many bytes of a TCP connection wait to be read, and how long ago the last one
 * arrived (UINT64_MAX: not known). */
size_t net_unread(int fd);
uint64_t net_silent_ms(int fd);
bool net_peer_has_closed(int fd); /* even if bytes before the end are unread */
