/* SPDX-License-Identifier: Apache-2.0
 *
 * The names under which the admin port answers. In DNS rebinding, a web page points its own public
 * name at this port and reads it through the visitor's browser; the Host header then has that name.
 *
 * Addresses, names outside the public DNS and the node's configured names are always allowed. Other
 * names are refused, with one exception: scrapers reach a port that is open to the network under
 * names that the node cannot know. Unless admin_host lists them, such a port refuses only browsers.
 */
#pragma once

#include "node/io/admin/http.h"
#include "node/io/config/config.h"

/* `loopback`: the port listens on a loopback address. */
bool admin_host_allowed(const struct node_config *config, bool loopback,
                        const struct http_request *request);
