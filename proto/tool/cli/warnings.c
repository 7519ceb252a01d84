/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/cli/warnings.h"

#include "proto/client/lib/ttl.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/wait.h"

/* An unset variable in quotes gives an empty value, which lifts the limit that these flags set. */
static void warn_of_empty_values(const struct arguments *arguments)
{
    const bool refuses_prefix =
        arguments->command == COMMAND_DROP || arguments->command == COMMAND_RESTORE;
    const struct {
        const char *name, *value, *effect;
    } flags[] = {
        {"prefix", refuses_prefix ? NULL : arguments->prefix, "it leaves out no key"},
        /* In reverse, an empty bound asks for the first page. */
        {"before", arguments->reverse ? NULL : arguments->before, "it leaves out no key"},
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

static void warn_of_unix_time(const struct shoal_options *options)
{
    if (ttl_looks_like_unix_time(options->ttl_ms, host_now_ms())) {
        tool_complain("warning: --%s takes a duration, but this looks like a Unix time; as a "
                      "duration, it is %u years",
                      options->set & SHOAL_OPTION_KEY_TTL_MS ? "key-ttl-ms" : "ttl-ms",
                      (unsigned)(options->ttl_ms / TTL_YEAR_MS));
    }
}

void warnings_print(const struct arguments *arguments)
{
    const struct shoal_options *options = &arguments->options;

    warn_of_empty_values(arguments);
    warn_of_unix_time(options);
    if (arguments->sibling && options->lww)
        tool_complain("warning: --lww replaces the other values, despite --sibling");
    if (options->retry && !(options->set & SHOAL_OPTION_REQUEST_ID))
        tool_complain("warning: without --request-id, --retry makes a new write");
    if (arguments->backup && (options->set & ~(SHOAL_OPTION_TIMEOUT_MS | SHOAL_OPTION_REGISTERS)))
        tool_complain("warning: --backup ignores the options of a request, such as --consistency, "
                      "--context, --lww and --head");
}
