/* SPDX-License-Identifier: Apache-2.0 */
#include "node/env/setup_facts.h"

#include <stdarg.h>
#include <stdio.h>

struct check_result check_result(enum check_outcome outcome, const char *format, ...)
{
    struct check_result result = {.outcome = outcome};
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(result.text, sizeof(result.text), format, arguments);
    va_end(arguments);
    return result;
}

void check_result_join(struct check_result *worst, struct check_result other)
{
    if (worst->outcome == CHECK_PASSED ||
        (worst->outcome == CHECK_UNSEEN && other.outcome >= CHECK_FAILED) ||
        (worst->outcome == CHECK_FAILED_QUIETLY && other.outcome == CHECK_FAILED))
        *worst = other;
}
