/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/config/text.h"

#include <string.h>

static const char blanks[] = " \t\r\n";

const char *config_unquote(char *text)
{
    const char *from = text + strspn(text, blanks), *end = from + strlen(from);

    if (*from == '"' || *from == '\'') {
        end = strchr(from + 1, *from);
        if (!end)
            return "the closing quote is missing";
        if (strcspn(end + 1, ";#") > strspn(end + 1, blanks))
            return "text follows the closing quote";
        from++;
    } else {
        if (strstr(from, " #"))
            return "values with ' #' need quotes; a comment after them begins with ';' or '# '";
        while (end > from && strchr(blanks, end[-1]))
            end--;
    }
    memmove(text, from, (size_t)(end - from));
    text[end - from] = '\0';
    return NULL;
}

const char *config_quote_for(const char *value)
{
    if (!*value ||
        (!strchr("\"' ", *value) && !strpbrk(value, ";#") && value[strlen(value) - 1] != ' '))
        return "";
    return strchr(value, '"') ? "'" : "\"";
}
