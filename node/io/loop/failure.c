/* SPDX-License-Identifier: Apache-2.0
 *
 * The error message, with a remedy, for a port or a thread that could not be opened. */
#include "node/io/loop/loop.h"
#include "proto/io/system_limits.h"

#include <errno.h>
#include <stdio.h>

int loop_format_error(char ret_error[static NODE_ERROR_SIZE], const char *what,
                      const struct address *address, int r)
{
    char text[ADDRESS_TEXT_SIZE] = "";
    const char *remedy = "";

    if (address)
        address_text(address, text);
    if (r == -EADDRINUSE)
        remedy = ": stop what listens there, or choose another port";
    else if (r == -EADDRNOTAVAIL)
        remedy = ": this machine has no such address";
    else if (r == -EACCES)
        remedy = ": ports below 1024 take root, or CAP_NET_BIND_SERVICE";
    else if (r == -EAFNOSUPPORT && address && !address_is_ipv4(address))
        remedy = ": " ADDRESS_NO_IPV6;
    (void)snprintf(ret_error, NODE_ERROR_SIZE, "%s%s%s: %s%s", what, address ? " " : "", text,
                   (address ? system_limit_explain(-r) : system_limit_explain_thread(-r)).text,
                   remedy);
    return LOOP_E_FAILED;
}
