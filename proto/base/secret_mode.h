/* SPDX-License-Identifier: Apache-2.0
 *
 * Which permissions a file with a secret may have: one rule for the node and the tool. */
#pragma once

#define SECRET_MODE_HINT                                                                           \
    "chmod 400, or 440 if root owns it (Kubernetes: defaultMode 0440 and fsGroup)"

/* Whether only the file's owner has access. If the owner is root, the group may read the file too,
 * because that is how Kubernetes and Compose pass a secret to a process of another user. */
static inline bool secret_mode_is_safe(unsigned mode, unsigned owner)
{
    return (mode & (owner == 0 ? 0037U : 0077U)) == 0;
}
