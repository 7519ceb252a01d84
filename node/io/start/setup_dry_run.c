/* SPDX-License-Identifier: Apache-2.0
 *
 * The checks of a start, for --print-config and for a reload. */
#include "node/io/net/net.h"
#include "node/io/start/setup.h"
#include "proto/base/memory.h"

#include <arpa/inet.h>

static int check_local(const char *setting, const struct address *address, char *ret_error)
{
    const int r = address->port == 0 ? 0 : net_try_address(address);

    return r < 0 ? loop_format_error(ret_error, setting, address, r) : 0;
}

/* Checks the data directory. It creates a control only to let that compare the settings with those
 * that were fixed when the cluster formed. */
static int check_data(struct setup *setup, char *ret_error)
{
    const struct node_config *config = &setup->node;
    const struct bytes no_states[LOOPS_MAX] = {0};
    struct control *control = NULL;
    bool exists = false;
    int r =
        data_dir_inspect(&setup->data, config->data_dir, config->name, &setup->identity, ret_error);

    if (r == 0 && setup->identity.node_id != 0)
        r = data_dir_read(&setup->data, NODE_FILE_CLUSTER, &setup->cluster, &exists, ret_error);
    if (r != 0 || !exists)
        return r;
    setup->node.node_id = setup->identity.node_id;
    setup->node.cluster_file = buffer_bytes(&setup->cluster);
    r = control_new(&setup->node, no_states, &control, ret_error);
    control_free(control);
    return r;
}

static int check_start(const struct config *config, enum setup_mode mode, char *ret_error)
{
    CLEANUP(mem_freep) struct setup *setup = mem_alloc(sizeof(*setup));
    int r = setup_begin(setup, config, mode, ret_error);

    if (r == 0)
        r = check_data(setup, ret_error);
    if (r == 0)
        r = check_local("listen_node (UDP)", &setup->options.control.node_address, ret_error);
    if (r == 0)
        r = check_local("listen_client", &setup->client_address, ret_error);
    if (r == 0)
        r = check_local("listen_internal", &setup->internal_address, ret_error);
    if (r == 0)
        r = check_local("listen_admin", &setup->admin_address, ret_error);
    setup_fini(setup);
    return r;
}

int setup_dry_run(const struct config *config, char ret_error[static NODE_ERROR_SIZE])
{
    return check_start(config, SETUP_DRY_RUN, ret_error);
}

static bool needs_lookup(const char *host_port)
{
    char host[NET_HOST_SIZE];
    struct in6_addr address;
    uint16_t port;

    return net_split(host_port, host, &port) && strcmp(host, "*") != 0 &&
           inet_pton(AF_INET, host, &address) != 1 && inet_pton(AF_INET6, host, &address) != 1;
}

/* A slow name server would block the thread of gossip, and the node would be taken for dead. */
int setup_check_restart(const struct config *config, char ret_error[static NODE_ERROR_SIZE])
{
    const struct node_config *node = &config->node;
    const bool has_names = needs_lookup(node->listen_node) || needs_lookup(node->advertise_node) ||
                           needs_lookup(node->listen_client) ||
                           needs_lookup(node->listen_internal) || needs_lookup(node->listen_admin);

    return check_start(config, has_names ? SETUP_DRY_RUN_WITHOUT_ADDRESSES : SETUP_DRY_RUN,
                       ret_error);
}
