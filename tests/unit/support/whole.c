/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/support/whole.h"

#include "proto/base/memory.h"

int whole_new(const struct node_config *config, struct whole *ret_whole,
              char ret_error[static NODE_ERROR_SIZE])
{
    struct whole whole = {0};
    int r = control_new(config, &config->state_file, &whole.control, ret_error);

    if (r == 0)
        r = node_new(config, &whole.node, ret_error);
    if (r == 0)
        *ret_whole = whole;
    else
        control_free(whole.control);
    return r;
}

void whole_free(struct whole *whole)
{
    control_free(whole->control);
    node_free(whole->node);
    *whole = (struct whole){0};
}

static void step_machine(struct whole *whole, unsigned machine, const struct event *event,
                         struct effects *effects)
{
    if (machine == MACHINE_CONTROL)
        control_step(whole->control, event, effects);
    else
        node_step(whole->node, event, effects);
}

/* Delivers the notes among the effects from `first` on. */
static void hand_on(struct whole *whole, struct event *event, unsigned first,
                    struct effects *effects)
{
    for (unsigned i = first; i < effects->count; i++) {
        struct effect *effect = &effects->at[i];
        unsigned to = (unsigned)effect->to;
        CLEANUP(mem_freep) uint8_t *copy = NULL;
        struct bytes bytes = effect_bytes(effects, effect), rest;
        struct note note;

        if (effect->kind != EFFECT_TELL)
            continue;
        copy = mem_copy(bytes.data, bytes.size);
        event->kind = EVENT_TOLD;
        note_read(bytes, &note, &rest);
        event->from =
            to == MACHINE_CONTROL || note.kind == NOTE_FRAME ? MACHINE_LOOP : MACHINE_CONTROL;
        event->bytes = bytes_of(copy, bytes.size);
        step_machine(whole, to, event, effects);
    }
}

void whole_step(struct whole *whole, const struct event *event, struct effects *effects)
{
    struct event told = {.now_ms = event->now_ms,
                         .now_us = event->now_us,
                         .wall_ms = event->wall_ms,
                         .answers_pile_up = event->answers_pile_up};
    unsigned first = effects->count;

    switch ((int)event->kind) {
    case EVENT_DATAGRAM:
    case EVENT_REFUSED:
    case EVENT_SEEDS:
    case EVENT_STOP:
        control_step(whole->control, event, effects);
        break;
    case EVENT_TOLD:
        step_machine(whole, (unsigned)event->peer, event, effects);
        break;
    case EVENT_START:
    case EVENT_KEYS:
    case EVENT_TICK:
        control_step(whole->control, event, effects);
        node_step(whole->node, event, effects);
        break;
    default:
        node_step(whole->node, event, effects);
        break;
    }
    hand_on(whole, &told, first, effects);
}

uint64_t whole_wake_ms(const struct whole *whole)
{
    return MIN(node_wake_ms(whole->node), control_wake_ms(whole->control));
}
