/* SPDX-License-Identifier: Apache-2.0
 *
 * The checks of a start, for --print-config. */
#include "node/io/net/net.h"
#include "node/io/start/setup.h"

static int check_local(const char *setting, const struct address *address, char *ret_error)
{
    const int r = address->port == 0 ? 0 : net_try_address(address);

    return r < 0 ? loop_failed(ret_error, setting, address, r) : 0;
}

/* The control knows which settings were fixed when the cluster formed. */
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

int setup_dry_run(const struct config *config, char ret_error[static NODE_ERROR_SIZE])
{
    struct setup setup;
    int r = setup_begin(&setup, config, true, ret_error);

    if (r == 0)
        r = check_data(&setup, ret_error);
    if (r == 0)
        r = check_local("listen_node (UDP)", &setup.options.control.node_address, ret_error);
    if (r == 0)
        r = check_local("listen_client", &setup.client_address, ret_error);
    if (r == 0)
        r = check_local("listen_admin", &setup.admin_address, ret_error);
    setup_fini(&setup);
    return r;
}
