/* SPDX-License-Identifier: Apache-2.0 */
#include "node/base/loop_message.h"

void note_tell(struct effects *effects, unsigned machine, const struct note *note,
               struct bytes bytes)
{
    struct effect *effect;

    assert(note->kind != 0);
    assert(machine < MACHINES_MAX);
    effect = effects_add(effects, &(struct effect){.kind = EFFECT_TELL, .to = machine},
                         bytes_of(note, sizeof(*note)));
    buffer_append(&effects->bytes, bytes.data, bytes.size);
    effect->bytes_size += bytes.size;
}

void note_read(struct bytes told, struct note *ret_note, struct bytes *ret_bytes)
{
    assert(told.size >= sizeof(*ret_note));
    memcpy(ret_note, told.data, sizeof(*ret_note));
    *ret_bytes = bytes_of(told.data + sizeof(*ret_note), told.size - sizeof(*ret_note));
}
