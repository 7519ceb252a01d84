/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/cli/warnings.h"

#include "proto/tool/cli/tool.h"

/* An unset variable in quotes gives an empty value, which lifts the limit that these flags set. */
static void warn_of_empty_values(const struct arguments *arguments)
{
    const bool refuses_prefix =
        arguments->command == COMMAND_DROP || arguments->command == COMMAND_RESTORE;
    const struct {
        const char *name, *value, *effect;
    } flags[] = {
        {"prefix", refuses_prefix ? NULL : arguments->prefix, "it leaves out no key"},
        {"region", arguments->region, "it chooses no region"},
        {"ca-file", arguments->tls_settings.ca_file, "the system's authorities are trusted"},
        {"serve-client-ca-file", arguments->gateway.client_ca_file, "clients need no certificate"},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(flags); i++) {
        if (flags[i].value && !flags[i].value[0])
            tool_complain("warning: --%s is empty, so %s. Is a variable unset?", flags[i].name,
                          flags[i].effect);
    }
}

void warnings_print(const struct arguments *arguments)
{
    const struct shoal_options *options = &arguments->options;

    warn_of_empty_values(arguments);
    if (arguments->sibling && options->lww)
        tool_complain("warning: --lww replaces the other values, despite --sibling");
    if (arguments->backup && (options->set & ~(SHOAL_OPTION_TIMEOUT_MS | SHOAL_OPTION_REGISTERS)))
        tool_complain("warning: --backup ignores the options of a request, such as --consistency, "
                      "--context, --lww and --head");
}
