/* SPDX-License-Identifier: Apache-2.0
 *
 * The driver's mailboxes: one for each machine of a node, into which the others post. What came
 * until it looks, it takes in one turn, in order. */
#include "proto/base/memory.h"
#include "tests/sim/driver/parts.h"

enum { LAG_POLL_US = 10000 };

/* Between two loops of a node the checkers look at frames, too. */
static void show_frame(struct driver *driver, const struct driver_part *part, struct bytes told)
{
    struct bytes content;
    struct note note;

    note_read(told, &note, &content);
    if (note.kind == NOTE_FRAME)
        (void)driver->hooks.frame(driver->hooks.context, part->machine->index, part->machine->index,
                                  0, content);
}

void driver_tell(struct driver *driver, struct driver_part *part, const struct effect *effect,
                 struct bytes bytes)
{
    struct driver_part *to = &part->machine->parts[effect->to];
    struct driver_mail *mail = mem_alloc(sizeof(*mail));
    uint64_t way_us = 1 + prng_below(&driver->prng, (uint64_t)driver->config.mail_us_max + 1);

    assert(effect->to < MACHINE_LOOP + part->machine->loops);
    show_frame(driver, part, bytes);
    mail->from = part->number;
    mail->bytes = bytes_of(mem_copy(bytes.data, bytes.size), bytes.size);
    if (!to->mail)
        driver_push(driver, to, DRIVER_MAIL, driver->heap->now_us + way_us, NULL);
    *to->mail_end = mail;
    to->mail_end = &mail->next;
}

static void take_off(struct driver_part *part, struct driver_mail *ret_mail)
{
    struct driver_mail *mail = part->mail;

    *ret_mail = *mail;
    part->mail = mail->next;
    if (!part->mail)
        part->mail_end = &part->mail;
    mem_free(mail);
}

void driver_take_mail(struct driver *driver, struct driver_part *part)
{
    uint32_t life = part->machine->life;

    if (part->node && part->machine->knobs.loops_lag) {
        driver_push(driver, part, DRIVER_MAIL, driver->heap->now_us + LAG_POLL_US, NULL);
        return;
    }
    while (part->machine->life == life && part->mail) {
        struct driver_mail mail;
        struct event event = {.kind = EVENT_TOLD};

        take_off(part, &mail);
        event.from = mail.from;
        event.bytes = mail.bytes;
        driver_step(driver, part, &event);
        mem_free((void *)mail.bytes.data);
    }
}

void driver_drop_mail(struct driver_part *part)
{
    while (part->mail) {
        struct driver_mail mail;

        take_off(part, &mail);
        mem_free((void *)mail.bytes.data);
    }
}

void driver_threaten(struct driver *driver, unsigned index)
{
    const struct note note = {.kind = NOTE_THREAT, .threat_ms = 1};
    CLEANUP(effects_fini) struct effects effects = {0};
    struct machine *machine = &driver->machines[index];

    if (!driver_serving(machine) || driver_frozen(driver, machine))
        return;
    note_tell(&effects, MACHINE_CONTROL, &note, bytes_of(NULL, 0));
    driver_tell(driver, &machine->parts[MACHINE_LOOP], &effects.at[0],
                effect_bytes(&effects, &effects.at[0]));
}
