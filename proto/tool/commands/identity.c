/* SPDX-License-Identifier: Apache-2.0
 *
 * identity: prints the file `identity` with which a new machine takes a lost member's place. That
 * is no change of members, so it also works while other members are away. */
#include "proto/crypto/identity.h"

#include "proto/base/shell_word.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/secret_file.h"

#include <stdlib.h>

static bool answers(const json_t *member)
{
    return json_has_string(member, "state", "alive") || json_has_string(member, "state", "suspect");
}

static const json_t *member_named(const json_t *members, const char *name)
{
    JSON_EACH (member, members) {
        if (tool_owns_data(member) && json_has_string(member, "name", name))
            return member;
    }
    return NULL;
}

static enum exit_code check(const struct tool *tool, const json_t *members, const json_t *lost)
{
    const char *name = json_get_string(lost, "name"), *region = json_get_string(lost, "region");
    bool region_answers = false;

    if (answers(lost)) {
        return tool_complain("%s is running, and two nodes must not have one identity. If it has "
                             "just crashed, try again in a few seconds",
                             name);
    }
    JSON_EACH (member, members) {
        if (member == lost || !tool_owns_data(member))
            continue;
        region_answers |= answers(member) && json_has_string(member, "region", region);
    }
    if (region_answers || tool->arguments.force)
        return TOOL_OK;
    return tool_complain("no member of the region %s answers here, so %s may only be cut off: ask "
                         "a member of that region, or use --force if its machine is surely lost",
                         region, name);
}

static enum exit_code print_identity(const char *name, uint64_t id)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    uint8_t secret[IDENTITY_KEY_SIZE];
    struct identity identity;

    if (id == 0 || secret_draw(secret, sizeof(secret)) < 0 ||
        identity_init(&identity, name, secret) != 0)
        return tool_complain("no identity can be made for %s", name);
    identity_adopt(&identity, id);
    identity_encode(&identity, &text);
    (void)fwrite(text.data, 1, text.size, stdout);
    (void)fprintf(
        stderr,
        "# Save this as the file `identity` in an empty data_dir, and start the new node "
        "with the\n# name, zone and region of %s, and a seed. Never start the old machine "
        "again.\n",
        name);
    return TOOL_OK;
}

static enum exit_code complain_of_no_member(const json_t *status, const char *name)
{
    JSON_EACH (member, json_object_get(json_object_get(status, "epoch"), "given_up")) {
        if (json_has_string(member, "name", name)) {
            return tool_complain("%s was given up, so a new machine does not need its identity: "
                                 "start a node with the same name and an empty data_dir, and run "
                                 "`shoal replace %s`",
                                 name, shell_names(name, name).text);
        }
    }
    return tool_complain("no member is called '%s': `shoal status` lists the members", name);
}

enum exit_code tool_identity(struct tool *tool)
{
    const char *name = tool->arguments.positional[0];
    json_auto_t *status = NULL;
    const json_t *members, *lost;

    /* Here --force is meant for the tool. A node would refuse it as an option of `status`. */
    tool->arguments.options.set &= ~(uint32_t)SHOAL_OPTION_FORCE;
    status = tool_ask(tool, SHOAL_STATUS);
    if (!status)
        return TOOL_ERROR;
    members = json_object_get(status, "members");
    lost = member_named(members, name);
    if (!lost)
        return complain_of_no_member(status, name);
    if (check(tool, members, lost) != TOOL_OK)
        return TOOL_ERROR;
    return print_identity(name, strtoull(json_get_string(lost, "id"), NULL, 16));
}
