/* SPDX-License-Identifier: Apache-2.0
 *
 * shoald --throwaway: a cluster for developing and testing an application. It has three ordinary
 * nodes, so that quorums and registers behave as in production. Each node is a child process. The
 * parent chooses their ports, says when they are ready, and deletes their directory at the end. The
 * gateway, if one is wanted, is a fourth child, which runs `shoal gateway`. */
#pragma once

#include "node/io/config/config.h"

/* Runs a node with the settings of the command line and the environment. Returns its exit code. */
typedef int throwaway_node_main(const struct config_arguments *arguments, int count, char **values);

/* Runs the cluster until a signal or the end of the input stops it, and then returns 0. After any
 * other result, `ret_error` says what has failed. */
MUST_CHECK int throwaway_run(const struct config_arguments *arguments, int count, char **values,
                             throwaway_node_main *node_main,
                             char ret_error[static CONFIG_ERROR_SIZE]);
