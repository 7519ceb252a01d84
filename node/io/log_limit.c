/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/log_limit.h"

#include <string.h>

static const char refusal_suffix[] = "-refused", code_label[] = " code=", audit_event[] = "audit";

static size_t word_size(struct bytes text)
{
    const uint8_t *end = text.size ? memchr(text.data, ' ', text.size) : NULL;

    return end ? (size_t)(end - text.data) : text.size;
}

static bool is_refusal(struct bytes text)
{
    size_t size = word_size(text), suffix = strlen(refusal_suffix);

    return size >= suffix && memcmp(text.data + size - suffix, refusal_suffix, suffix) == 0;
}

/* FNV-1a. */
static uint64_t hash(uint64_t hash, const uint8_t *data, size_t size)
{
    for (size_t i = 0; i < size; i++)
        hash = (hash ^ data[i]) * UINT64_C(0x100000001b3);
    return hash;
}

/* Hashes the event's name and its code, if it has one. */
static uint64_t class_name(struct bytes text)
{
    uint64_t name = hash(UINT64_C(0xcbf29ce484222325), text.data, word_size(text));
    const uint8_t *code =
        text.size ? memmem(text.data, text.size, code_label, strlen(code_label)) : NULL;

    if (code) {
        const uint8_t *value = code + strlen(code_label);
        size_t left = text.size - (size_t)(value - text.data);

        name = hash(name, value, word_size(bytes_of(value, left)));
    }
    return name ? name : 1;
}

static struct log_class *find_class(struct log_limit *limit, uint64_t name)
{
    struct log_class *oldest = &limit->classes[0];

    for (unsigned i = 0; i < LOG_CLASSES_MAX; i++) {
        struct log_class *candidate = &limit->classes[i];

        if (candidate->name == name)
            return candidate;
        if (candidate->name == 0 || candidate->since_ms < oldest->since_ms)
            oldest = candidate;
        if (candidate->name == 0)
            break;
    }
    *oldest = (struct log_class){.name = name};
    return oldest;
}

bool log_limit_pass(struct log_limit *limit, enum log_level level, struct bytes text,
                    uint64_t now_ms, uint32_t *ret_suppressed)
{
    bool refusal = is_refusal(text);
    struct log_class *found;

    *ret_suppressed = 0;
    if (bytes_equal(bytes_of(text.data, word_size(text)), bytes_of_string(audit_event)))
        return true;
    found = find_class(limit, class_name(text));
    if (found->lines == 0 || now_ms - found->since_ms >= LOG_WINDOW_MS) {
        found->since_ms = now_ms;
        found->lines = 0;
    }
    if (found->lines >= (refusal ? 1 : LOG_LINES_MAX) && (refusal || level != LOG_ERROR)) {
        found->suppressed++;
        return false;
    }
    found->lines++;
    *ret_suppressed = found->suppressed;
    found->suppressed = 0;
    return true;
}
