/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes, merges and packs lists of advice (advice.h). */
#include "node/status/advice.h"
#include "proto/base/text.h"

#include <stdarg.h>
#include <stdio.h>

enum { OF_ABSENCE = 128 };

struct piece {
    enum verdict level;
    bool of_absence;
    struct bytes about, name, bucket, command, text;
};

struct rough_time rough_time(uint64_t ms)
{
    const unsigned long long seconds = (ms + 999) / 1000;
    struct rough_time time;

    if (seconds < 120)
        (void)snprintf(time.text, sizeof(time.text), "%llu s", seconds);
    else if (seconds < 2 * 3600)
        (void)snprintf(time.text, sizeof(time.text), "%llu min", (seconds + 30) / 60);
    else
        (void)snprintf(time.text, sizeof(time.text), "%llu h", (seconds + 1800) / 3600);
    return time;
}

static void append_piece(struct buffer *list, const struct piece *piece)
{
    const struct bytes fields[] = {piece->about, piece->name, piece->bucket, piece->command,
                                   piece->text};

    buffer_append_u8(list, (uint8_t)(piece->level | (piece->of_absence ? OF_ABSENCE : 0)));
    for (size_t i = 0; i < ARRAY_SIZE(fields); i++) {
        assert(fields[i].size <= UINT16_MAX);
        buffer_append_u16(list, (uint16_t)fields[i].size);
        buffer_append(list, fields[i].data, fields[i].size);
    }
}

/* False: the list has ended, or is malformed. */
static bool read_piece(struct reader *reader, struct piece *ret_piece)
{
    struct bytes *fields[] = {&ret_piece->about, &ret_piece->name, &ret_piece->bucket,
                              &ret_piece->command, &ret_piece->text};
    const unsigned level = reader_u8(reader);

    ret_piece->level = (enum verdict)MIN(level % OF_ABSENCE, VERDICT_ALARM);
    ret_piece->of_absence = level >= OF_ABSENCE;
    for (size_t i = 0; i < ARRAY_SIZE(fields); i++)
        *fields[i] = reader_bytes(reader, reader_u16(reader));
    return !reader->failed && ret_piece->text.size > 0;
}

void advice_add(struct buffer *list, struct advice_topic topic, const char *format, ...)
{
    CLEANUP(buffer_fini) struct buffer command = {0};
    char text[ADVICE_TEXT_SIZE];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    if (topic.command)
        text_append(&command, topic.command);
    if (topic.token.size > 0) {
        buffer_append_u8(&command, 0);
        buffer_append(&command, topic.token.data, topic.token.size);
    }
    append_piece(list, &(struct piece){.level = topic.level,
                                       .of_absence = topic.of_absence,
                                       .about = bytes_of_string(topic.about),
                                       .name = bytes_of_string(topic.name),
                                       .bucket = topic.bucket,
                                       .command = buffer_bytes(&command),
                                       .text = bytes_of_string(text)});
}

static bool has_topic(struct bytes list, const struct piece *wanted)
{
    struct reader reader = {.rest = list};

    for (struct piece piece; read_piece(&reader, &piece);) {
        if (bytes_equal(piece.about, wanted->about) && bytes_equal(piece.name, wanted->name))
            return true;
    }
    return false;
}

bool advice_has_topic(struct bytes list, const char *about, const char *name)
{
    return has_topic(
        list, &(struct piece){.about = bytes_of_string(about), .name = bytes_of_string(name)});
}

void advice_merge(struct buffer *list, struct bytes findings)
{
    const size_t known = list->size;
    struct reader reader = {.rest = findings};

    for (struct piece piece; read_piece(&reader, &piece);) {
        if (!has_topic(bytes_of(list->data, known), &piece))
            append_piece(list, &piece);
    }
}

enum verdict advice_gravest(struct bytes list)
{
    struct reader reader = {.rest = list};
    enum verdict gravest = VERDICT_HEALTHY;

    for (struct piece piece; read_piece(&reader, &piece);)
        gravest = MAX(gravest, piece.level);
    return gravest;
}

static bool is_alarm_about(const struct piece *piece, const char *about)
{
    return piece->level == VERDICT_ALARM && bytes_equal(piece->about, bytes_of_string(about));
}

bool advice_has_alarm(struct bytes list, const char *about)
{
    struct reader reader = {.rest = list};

    for (struct piece piece; read_piece(&reader, &piece);) {
        if (is_alarm_about(&piece, about))
            return true;
    }
    return false;
}

bool advice_has_absence(struct bytes list, const char *about)
{
    struct reader reader = {.rest = list};

    for (struct piece piece; read_piece(&reader, &piece);) {
        if (piece.of_absence && is_alarm_about(&piece, about))
            return true;
    }
    return false;
}

/* Another node may have written the text, so it is made readable. */
static void pack_field(struct buffer *buffer, const char *name, struct bytes text)
{
    CLEANUP(buffer_fini) struct buffer terminated = {0};

    buffer_append(&terminated, text.data, text.size);
    buffer_append_u8(&terminated, 0);
    pack_str(buffer, name);
    pack_text(buffer, (const char *)terminated.data);
}

static struct bytes token_of(const struct piece *piece)
{
    struct reader reader = {.rest = piece->command};

    while (reader.rest.size > 0 && reader_u8(&reader) != 0)
        continue;
    return reader.rest;
}

static void append_name(struct buffer *text, const char *lead, struct bytes name)
{
    if (name.size == 0)
        return;
    text_append(text, lead);
    effects_escape(text, name);
    buffer_append_u8(text, '"');
}

static void pack_piece(const struct piece *piece, struct top_viewer viewer, bool has_absence,
                       struct buffer *buffer)
{
    CLEANUP(buffer_fini) struct buffer text = {0};

    buffer_append(&text, piece->text.data, piece->text.size);
    if (viewer.names && auth_sees(viewer.token, piece->bucket))
        append_name(&text, ". The bucket is \"", piece->bucket);
    if (viewer.names && top_shows_clients(viewer))
        append_name(&text, ". The token is \"", token_of(piece));
    pack_map(buffer, 6);
    pack_field(buffer, "about", piece->about);
    pack_field(buffer, "name", piece->name);
    pack_entry_bool(buffer, "alarm", piece->level == VERDICT_ALARM);
    pack_field(buffer, "text", buffer_bytes(&text));
    pack_entry_bool(buffer, "in_absence", has_absence && piece->of_absence);
    pack_field(buffer, "command", piece->command);
}

void advice_pack(struct bytes list, struct top_viewer viewer, bool has_absence,
                 struct buffer *buffer)
{
    CLEANUP(buffer_fini) struct buffer pieces = {0};
    struct reader reader = {.rest = list};
    unsigned count = 0;

    for (struct piece piece; read_piece(&reader, &piece); count++)
        pack_piece(&piece, viewer, has_absence, &pieces);
    pack_entry_array(buffer, "advice", count);
    pack_raw(buffer, buffer_bytes(&pieces));
}
