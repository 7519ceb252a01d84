/* SPDX-License-Identifier: Apache-2.0
 *
 * Files that may change while the node runs, read again on SIGHUP or when a client asks for it:
 * the cluster's keys, the clients' tokens, the certificate and the settings. An unusable file
 * changes nothing. */
#pragma once

#include "node/io/loop/control_loop.h"

/* Reads the files, tells the loops of changes, and logs the result. `ret_error` gets a sentence,
 * or "" on success. */
void reload_files(struct control_loop *loop, char ret_error[static NODE_ERROR_SIZE]);
