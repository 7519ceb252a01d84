/* SPDX-License-Identifier: Apache-2.0
 *
 * Reloads the files that may change while the node runs, on SIGHUP or at a client's request. They
 * hold the cluster's keys, the clients' tokens, the certificate and the settings. If a file is
 * unusable, its previous contents stay in use. */
#pragma once

#include "node/io/loop/control_loop.h"

/* Reads the files, tells the loops of changes, and logs the result. `ret_error` gets an error
 * message, or "" on success. */
void reload_files(struct control_loop *loop, char ret_error[static NODE_ERROR_SIZE]);
