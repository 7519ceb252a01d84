/* SPDX-License-Identifier: Apache-2.0
 *
 * Protects the admin port against DNS rebinding. In that attack, a web page points its own public
 * name at this port, and reads the port through the visitor's browser. The Host header then has
 * that name, so the port checks this header.
 *
 * IP addresses, names outside the public DNS and the node's configured names are always allowed.
 * Other names are refused, with one exception. If the port is open to the network, scrapers may
 * reach it under names that the node cannot know. So as long as `admin_host` is not set, such a
 * port refuses unknown names only from browsers. */
#pragma once

#include "node/io/admin/http.h"
#include "node/io/config/config.h"

/* Returns true if the request's Host header is allowed. `loopback` says whether the port listens on
 * a loopback address. */
bool admin_host_allowed(const struct node_config *config, bool loopback,
                        const struct http_request *request);
