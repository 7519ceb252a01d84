/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/control_rig.h"

#include "gossip/gossip.h"
#include "node/base/loop_message.h"
#include "proto/memory.h"

#include <stdio.h>

enum { PORT = 7000, FORM_MS = 6000, NAME_SIZE = 16 };

static struct address address_of(unsigned machine)
{
    return address_ipv4(0x0a000000U + machine, PORT);
}

static unsigned machine_at(const struct address *address)
{
    return address->ip[15];
}

static void take_note(struct control_rig_machine *machine, struct bytes told)
{
    struct bytes bytes;
    struct note note;

    note_read(told, &note, &bytes);
    if (note.kind == NOTE_STATE) {
        machine->serving = note.flags & NOTE_SERVING;
        machine->ever_served |= machine->serving;
        machine->stays_out = note.flags & NOTE_TWIN;
    } else if (note.kind == NOTE_MEMBER) {
        uint64_t bit = UINT64_C(1) << machine_at(&note.address);

        machine->met |= bytes.size > 0 ? bit : 0;
        machine->alive &= ~bit;
        machine->alive |= bytes.size > 0 && note.state == GOSSIP_ALIVE ? bit : 0;
    }
}

static void step(struct control_rig *rig, unsigned index, struct event event)
{
    struct control_rig_machine *machine = &rig->machines[index];
    CLEANUP(effects_fini) struct effects effects = {0};

    event.now_ms = rig->now_ms;
    control_step(machine->control, &event, &effects);
    for (unsigned i = 0; i < effects.count; i++) {
        const struct effect *effect = &effects.at[i];
        struct bytes bytes = effect_bytes(&effects, effect);

        if (effect->kind == EFFECT_DATAGRAM) {
            effects_add(&rig->sent, effect, bytes)->to = index;
        } else if (effect->kind == EFFECT_TELL) {
            take_note(machine, bytes);
        } else if (effect->kind == EFFECT_FILE_REPLACE) {
            buffer_clear(&machine->file);
            buffer_append(&machine->file, bytes.data, bytes.size);
        }
    }
}

static void loop_says(struct control_rig *rig, unsigned index, enum note_kind kind, uint32_t flags)
{
    const struct note note = {.kind = kind, .flags = flags, .store_id = 1};

    step(rig, index,
         (struct event){
             .kind = EVENT_TOLD, .from = MACHINE_LOOP, .bytes = bytes_of(&note, sizeof(note))});
}

void control_rig_start(struct control_rig *rig, unsigned index, uint64_t seeds)
{
    struct control_rig_machine *machine = &rig->machines[index];
    struct node_config config = {.node_id = (machine->member + 1) * UINT64_C(0x9e3779b97f4a7c15),
                                 .weight = 1,
                                 .node_address = address_of(index),
                                 .cluster_name = "rig",
                                 .partitions = 16,
                                 .n_max = 3,
                                 .expect_count = rig->members,
                                 .has_seeds = seeds != 0,
                                 .seed = rig->now_ms * CONTROL_RIG_MACHINES + index,
                                 .cluster_file = buffer_bytes(&machine->file)};
    char names[CONTROL_RIG_MACHINES][NAME_SIZE], error[NODE_ERROR_SIZE];
    CLEANUP(buffer_fini) struct buffer addresses = {0};
    int r;

    for (unsigned i = 0; i < CONTROL_RIG_MACHINES; i++) {
        const struct address address = address_of(i);

        (void)snprintf(names[i], NAME_SIZE, "n%u", i);
        config.expect[i] = names[i];
        if (seeds >> i & 1)
            buffer_append(&addresses, &address, sizeof(address));
    }
    (void)snprintf(config.name, sizeof(config.name), "n%u", machine->member);
    r = control_new(&config, &config.state_file, &machine->control, error);
    assert(r == 0);
    step(rig, index, (struct event){.kind = EVENT_START});
    step(rig, index, (struct event){.kind = EVENT_SEEDS, .bytes = buffer_bytes(&addresses)});
    loop_says(rig, index, NOTE_HELLO, 0);
    loop_says(rig, index, NOTE_FACTS, NOTE_BEGUN | NOTE_OPEN);
}

void control_rig_kill(struct control_rig *rig, unsigned index)
{
    struct control_rig_machine *machine = &rig->machines[index];

    control_free(machine->control);
    *machine = (struct control_rig_machine){.member = machine->member, .file = machine->file};
}

void control_rig_stop(struct control_rig *rig, unsigned index)
{
    step(rig, index, (struct event){.kind = EVENT_STOP});
    loop_says(rig, index, NOTE_FACTS, NOTE_BEGUN | NOTE_OPEN | NOTE_DRAINED);
    control_rig_kill(rig, index);
}

void control_rig_copy(struct control_rig *rig, unsigned from, unsigned to)
{
    const struct control_rig_machine *original = &rig->machines[from];
    struct control_rig_machine *copy = &rig->machines[to];

    copy->member = original->member;
    buffer_clear(&copy->file);
    buffer_append(&copy->file, original->file.data, original->file.size);
}

static void deliver(struct control_rig *rig)
{
    CLEANUP(effects_fini) struct effects sent = rig->sent;

    rig->sent = (struct effects){0};
    for (unsigned i = 0; i < sent.count; i++) {
        unsigned from = (unsigned)sent.at[i].to, to = machine_at(&sent.at[i].address);
        struct event event = {.kind = EVENT_DATAGRAM,
                              .address = address_of(from),
                              .bytes = effect_bytes(&sent, &sent.at[i])};

        if (rig->translates)
            event.address.port++;
        if (rig->machines[to].control && !(rig->machines[to].deaf_to >> from & 1))
            step(rig, to, event);
    }
}

void control_rig_run(struct control_rig *rig, uint64_t ms)
{
    for (; ms > 0; ms--) {
        rig->now_ms++;
        deliver(rig);
        for (unsigned i = 0; i < CONTROL_RIG_MACHINES; i++) {
            if (rig->machines[i].control &&
                control_wake_ms(rig->machines[i].control) <= rig->now_ms)
                step(rig, i, (struct event){.kind = EVENT_TICK});
        }
    }
}

bool control_rig_united(const struct control_rig *rig, uint64_t machines)
{
    for (unsigned i = 0; i < CONTROL_RIG_MACHINES; i++)
        if (machines >> i & 1 && (!rig->machines[i].serving || rig->machines[i].alive != machines))
            return false;
    return true;
}

void control_rig_form(struct control_rig *rig, unsigned members)
{
    rig->members = members;
    for (unsigned i = 0; i < CONTROL_RIG_MACHINES; i++)
        rig->machines[i].member = i;
    for (unsigned i = 0; i < members; i++)
        control_rig_start(rig, i, 1);
    control_rig_run(rig, FORM_MS);
    assert(control_rig_united(rig, (UINT64_C(1) << members) - 1));
}

void control_rig_fini(struct control_rig *rig)
{
    for (unsigned i = 0; i < CONTROL_RIG_MACHINES; i++) {
        control_rig_kill(rig, i);
        buffer_fini(&rig->machines[i].file);
    }
    effects_fini(&rig->sent);
}
