/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/cli/warnings.h"

#include "proto/tool/cli/tool.h"

void warnings_print(const struct arguments *arguments)
{
    const struct shoal_options *options = &arguments->options;

    if (arguments->sibling && options->lww)
        tool_complain("warning: --lww replaces the other values, despite --sibling");
    if (arguments->backup && (options->set & ~(SHOAL_OPTION_TIMEOUT_MS | SHOAL_OPTION_REGISTERS)))
        tool_complain("warning: --backup ignores the options of a request, such as --consistency, "
                      "--context, --lww and --head");
}
