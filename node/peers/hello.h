/* SPDX-License-Identifier: Apache-2.0
 *
 * What two nodes tell each other first on a link, and why they refuse one another. PROTOCOL.md,
 * "Hello". */
#pragma once

#include "node/machine.h"

enum { LINK_REFUSAL_SIZE = 256 };

/* `greeter`: the member whose hello this answers, or NULL. */
void link_hello(struct node *node, struct link *link, const struct known *greeter);
/* False: `ret_why` holds a sentence that names the field that differs and both values. */
MUST_CHECK bool link_check_hello(const struct node *node, const struct link *link,
                                 const struct message *hello,
                                 char ret_why[static LINK_REFUSAL_SIZE]);
