/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/destination.h"

#include "proto/base/text.h"
#include "proto/tool/cli/lines.h"
#include "proto/tool/cli/tool.h"

static bool names_program(const char *text)
{
    return text_begins_with(text, "rsync:") || text_begins_with(text, "rclone:");
}

/* Returns what is wrong with the destination, or NULL. */
static const char *find_mistake(const struct destination *destination)
{
    const char *target = destination->target;

    if (line_trim(bytes_of_string(target)).size != strlen(target) || strpbrk(target, "\r\n") ||
        strstr(target, ": ") || strstr(target, " #"))
        return "has a stray blank, line end or comment, which would become part of the path";
    for (const char *at = target; (at = strpbrk(at, " ,;")); at++) {
        if (names_program(at + 1))
            return "names several destinations; run shoal backups DIR --copy once for each";
    }
    if (!destination->is_local || text_begins_with(target, "./") ||
        text_begins_with(target, "../") || (target[0] == '/' && target[1] != '/'))
        return NULL;
    return "would make a directory on this machine; write rsync:HOST:/PATH or "
           "rclone:REMOTE:BUCKET/PATH with both colons, or begin a local path with one / or ./";
}

bool destination_parse(const char *text, struct destination *ret_destination)
{
    const char *target = names_program(text) ? strchr(text, ':') + 1 : "", *mistake;

    if (!target[0] || target[0] == '-') {
        tool_complain("--copy takes rsync:HOST:/PATH or rclone:REMOTE:BUCKET/PATH, not '%s'", text);
        return false;
    }
    /* This is rsync's own syntax for a daemon, so the prefix belongs to the target. */
    if (text_begins_with(text, "rsync://"))
        target = text;
    *ret_destination = (struct destination){.uses_rsync = text_begins_with(text, "rsync:"),
                                            .is_local = target[strcspn(target, ":/")] != ':',
                                            .target = target};
    /* rclone's REMOTE,OPTION=VALUE:PATH may have slashes before its colon. */
    if (!ret_destination->uses_rsync && target[strcspn(target, ",/")] == ',' && strchr(target, ':'))
        ret_destination->is_local = false;
    mistake = find_mistake(ret_destination);
    /* The message leaves out the text, which may contain a password. */
    if (mistake)
        tool_complain("the value of --copy %s", mistake);
    return !mistake;
}
