/* SPDX-License-Identifier: Apache-2.0
 *
 * The demo's backup: the records' bucket is dropped by mistake, and the tool restores it. */
#include "proto/tool/demo/demo.h"

#include <stdio.h>

/* Prints a command of the tool, and runs it. Unused elements of `words` are NULL. */
static bool run_tool(struct demo *demo, const char *const words[static 4])
{
    (void)fputs("  $ shoal", stdout);
    for (unsigned i = 0; i < 4 && words[i]; i++)
        printf(" %s", words[i]);
    (void)fputc('\n', stdout);
    return demo_run(demo, (const char *[]){demo->tool, "--node", demo->addresses[0], words[0],
                                           words[1], words[2], words[3], NULL});
}

static bool is_dropped(struct demo *demo)
{
    const struct bytes key = demo->records[0].key;
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    if (shoal_get(demo->all, shoal_text(DEMO_BUCKET), shoal_view(key.data, key.size), NULL,
                  &reply) == 0 &&
        !reply.failed && reply.value_count == 0)
        return true;
    demo_broken(demo, DEMO_STUCK, "the first record is not gone after the drop");
    return false;
}

bool demo_restore(struct demo *demo)
{
    return run_tool(demo, (const char *[4]){"backup", demo->backups}) &&
           run_tool(demo, (const char *[4]){"drop", DEMO_BUCKET}) && is_dropped(demo) &&
           run_tool(demo, (const char *[4]){"restore", demo->backups, "--bucket", DEMO_BUCKET}) &&
           demo_verify(demo, SHOAL_QUORUM, &demo->verify_restored);
}
