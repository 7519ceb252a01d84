/* SPDX-License-Identifier: Apache-2.0 */
#include "node/base/effect.h"

#include "proto/base/memory.h"
#include "proto/base/text.h"

#include <stdarg.h>
#include <stdio.h>

enum { LOG_LINE_SIZE_MAX = 1024 };

static struct effect *next_effect(struct effects *effects)
{
    assert(effects->count < EFFECTS_MAX);
    if (effects->count == effects->capacity) {
        effects->capacity = MAX(16U, effects->capacity * 2);
        effects->at = mem_resize(effects->at, effects->capacity, sizeof(*effects->at));
    }
    return &effects->at[effects->count++];
}

struct effect *effects_add(struct effects *effects, const struct effect *effect, struct bytes bytes)
{
    struct effect *added = next_effect(effects);

    assert(effect->kind != 0);
    *added = *effect;
    added->bytes_at = effects->bytes.size;
    added->bytes_size = bytes.size;
    buffer_append(&effects->bytes, bytes.data, bytes.size);
    return added;
}

void effects_signal(struct effects *effects, enum effect_kind kind, uint64_t to)
{
    effects_add(effects, &(struct effect){.kind = kind, .to = to}, bytes_of(NULL, 0));
}

struct effect *effects_begin(struct effects *effects, enum effect_kind kind, uint64_t to,
                             struct after after)
{
    struct effect *added = next_effect(effects);

    assert(kind != 0);
    *added =
        (struct effect){.kind = kind, .to = to, .after = after, .bytes_at = effects->bytes.size};
    return added;
}

void effects_end(const struct effects *effects, struct effect *effect)
{
    assert(effect == &effects->at[effects->count - 1]);
    effect->bytes_size = effects->bytes.size - effect->bytes_at;
}

struct bytes effect_bytes(const struct effects *effects, const struct effect *effect)
{
    if (effect->lent)
        return bytes_of(effect->lent, effect->bytes_size);
    assert(effect->bytes_at + effect->bytes_size <= effects->bytes.size);
    if (effect->bytes_size == 0)
        return bytes_of(NULL, 0);
    return bytes_of(effects->bytes.data + effect->bytes_at, effect->bytes_size);
}

void effects_log(struct effects *effects, enum log_level level, const char *format, ...)
{
    char line[LOG_LINE_SIZE_MAX];
    va_list arguments;
    int size;

    assert(level >= LOG_ERROR && level <= LOG_DEBUG);
    va_start(arguments, format);
    size = vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    assert(size >= 0);
    effects_add(effects, &(struct effect){.kind = EFFECT_LOG, .to = level},
                bytes_of(line, MIN((size_t)size, sizeof(line) - 1)));
}

void effects_escape(struct buffer *text, struct bytes value)
{
    char escaped[5];

    for (size_t i = 0; i < MIN(value.size, EFFECTS_ESCAPED_MAX); i++) {
        uint8_t byte = value.data[i];

        if (byte > ' ' && byte < 0x7f && byte != '"' && byte != '\\') {
            buffer_append_u8(text, byte);
            continue;
        }
        (void)snprintf(escaped, sizeof(escaped), "\\x%02x", byte);
        buffer_append(text, escaped, 4);
    }
    if (value.size > EFFECTS_ESCAPED_MAX)
        text_append(text, "...");
}

struct effects_quoted effects_quote(const char *text)
{
    struct effects_quoted quoted;
    size_t size = MIN(strlen(text), sizeof(quoted.text) - 1);

    for (size_t i = 0; i < size; i++)
        quoted.text[i] = (char)(text[i] == '"' ? '\'' : text[i]);
    quoted.text[size] = '\0';
    return quoted;
}

void effects_clear(struct effects *effects)
{
    effects->count = 0;
    buffer_clear(&effects->bytes);
}

void effects_fini(struct effects *effects)
{
    mem_free(effects->at);
    buffer_fini(&effects->bytes);
    *effects = (struct effects){0};
}
