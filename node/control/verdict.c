/* SPDX-License-Identifier: Apache-2.0
 *
 * Joins what the loops have found into this node's verdict of fitness (node/base/fitness.h), and
 * logs each change of a verdict, both this node's and another member's. */
#include "node/control/verdict.h"

#include "node/control/machine.h"

void control_judge_fitness(const struct control *control, struct member_meta *meta)
{
    meta->unfit = (control->loop_hangs ? UNFIT_DISK_FAILED : 0) |
                  (control->config.read_only ? UNFIT_READ_ONLY : 0);
    meta->unreached = (struct unreached){0};
    for (unsigned i = 0; i < control->config.loops; i++) {
        const struct loop_facts *loop = &control->loops[i];

        meta->unfit |= loop->unfit;
        for (unsigned k = 0; k < UNREACHED_MAX && loop->unreached.ids[k]; k++)
            unreached_add(&meta->unreached, loop->unreached.ids[k]);
    }
    meta->disk = meta->unfit & UNFIT_DISK_FAILED ? DISK_FAILED
                 : meta->unfit & UNFIT_READ_ONLY ? DISK_READ_ONLY
                 : meta->unfit & UNFIT_DISK_SLOW ? DISK_SLOW
                                                 : DISK_WELL;
}

void control_log_fitness(const struct control *control, const struct member_meta *meta,
                         unsigned before)
{
    const struct effects_quoted name = effects_quote(meta->name);
    const struct unfit_text *text;

    if (before && !meta->unfit)
        effects_log(control->effects, LOG_INFO, "member-fit name=%s", meta->name);
    if (!(meta->unfit & ~before))
        return;
    text = unfit_text_of(meta->unfit & ~before);
    effects_log(control->effects, LOG_WARNING, "member-unfit name=%s reason=%s hint=\"%s%s%s. %s\"",
                meta->name, text->word, text->before_name, name.text, text->after_name, text->cure);
}
