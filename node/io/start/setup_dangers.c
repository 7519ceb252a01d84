/* SPDX-License-Identifier: Apache-2.0
 *
 * The dangers that the operator has accepted, and the two with which a node does not start
 * otherwise: tokens in plain text, and a new store that would not last. */
#include "node/io/disk/mounts.h"
#include "node/io/start/setup.h"
#include "node/status/checks.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool setup_is_under_compose(void)
{
    return getenv("SHOAL_UNDER_COMPOSE") != NULL; /* from shoal-start-node */
}

/* Compose and --throwaway do not use SHOAL_ACCEPT for their own names, because that would override
 * the user's file, and a flag would override them. */
uint64_t setup_accepted(const struct setup *setup, const struct node_config *given)
{
    uint64_t accepted = 0;

    for (unsigned i = 0; i < given->accept.count; i++)
        accepted |= checks_bit(given->accept.at[i]);
    /* The Compose files need `expect` for every first start, and keep the ports on one machine. */
    if (setup_is_under_compose())
        accepted |= checks_bit("seeds") | checks_bit("tls");
    if (setup->settings && setup->settings->is_throwaway)
        accepted |= checks_bit("lasting_store");
    return accepted;
}

/* A line in the file would have no effect if the list comes from the variable or from flags. */
static const char *how_to_accept(const struct node_config *given)
{
    const char *origin = given->accept.count > 0 ? given->accept.origins[0] : "";

    if (strcmp(origin, "SHOAL_ACCEPT") == 0)
        return "extend the list in SHOAL_ACCEPT by";
    return strcmp(origin, "--accept") == 0 ? "add --accept" : "set accept =";
}

int setup_check_plain_text(const struct setup *setup, const struct node_config *given,
                           const char *setting, const char *text, const struct address *address,
                           char ret_error[static NODE_ERROR_SIZE])
{
    const bool has_tls = given->tls != TLS_OFF && *given->tls_certificate_file;

    if (has_tls || !*given->client_auth_file || address_is_loopback(address) ||
        setup_accepted(setup, given) & checks_bit("tls"))
        return 0;
    return node_refuse(ret_error,
                       "%s = %.200s can be reached from other machines, and TLS is off, so the "
                       "clients' tokens would travel in plain text: set TLS up as "
                       "manual/operate/tls.md says, or, if you trust the network, %s tls",
                       setting, text, how_to_accept(given));
}

int setup_check_new_store(const struct setup *setup, char ret_error[static NODE_ERROR_SIZE])
{
    const struct node_config *node = &setup->node;
    struct mount_results worst = {CHECK_PASSES, CHECK_PASSES};
    CLEANUP(buffer_fini) struct buffer table = {0};
    char path[PATH_MAX];

    if (data_dir_has_identity(&setup->data) ||
        setup_accepted(setup, node) & checks_bit("lasting_store"))
        return 0;
    mounts_read(&table);
    mounts_check((const char *)table.data, node->data_dir, &worst);
    (void)snprintf(path, sizeof(path), "%s/store", node->data_dir);
    mounts_check((const char *)table.data, path, &worst);
    for (unsigned i = 0; node->loops > 1 && i < node->loops; i++) {
        (void)snprintf(path, sizeof(path), "%s/store/loop%u", node->data_dir, i);
        mounts_check((const char *)table.data, path, &worst);
    }
    if (worst.lasting.outcome != CHECK_FAILED)
        return 0;
    return node_refuse(ret_error,
                       "%s: put data_dir on a disk or a persistent volume, or, if the data may be "
                       "lost, %s lasting_store",
                       worst.lasting.text, how_to_accept(node));
}
