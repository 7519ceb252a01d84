/* SPDX-License-Identifier: Apache-2.0
 *
 * Drives the primary of a MongoDB replica set with updates. A pipeline is one `update` command,
 * which replaces or creates documents, and waits until a majority has synced its journal. */
#include "tests/bench/compare/load.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>

enum { OP_MSG = 2013 };
enum { TEXT = 2, DOCUMENT = 3, ARRAY = 4, BOOLEAN = 8 }; /* types of BSON */

static struct buffer output;

static void append_name(uint8_t type, const char *name)
{
    buffer_append_u8(&output, type);
    buffer_append(&output, name, strlen(name) + 1);
}

static void append_text(const char *name, struct bytes text)
{
    append_name(TEXT, name);
    buffer_append_u32(&output, (uint32_t)text.size + 1);
    buffer_append(&output, text.data, text.size);
    buffer_append_u8(&output, 0);
}

static void append_true(const char *name)
{
    append_name(BOOLEAN, name);
    buffer_append_u8(&output, 1);
}

/* Leaves room for a size, and returns its place. */
static size_t begin_size(void)
{
    buffer_append_u32(&output, 0);
    return output.size - sizeof(uint32_t);
}

static void end_size(size_t at)
{
    for (unsigned i = 0; i < sizeof(uint32_t); i++)
        output.data[at + i] = (uint8_t)((output.size - at) >> 8 * i);
}

static size_t begin_document(uint8_t type, const char *name)
{
    append_name(type, name);
    return begin_size();
}

static void end_document(size_t at)
{
    buffer_append_u8(&output, 0);
    end_size(at);
}

static void append_update(const struct operation *operation, unsigned place)
{
    char name[16];
    size_t update, inner;

    if (operation->kind != OPERATION_UPDATE)
        errx(EXIT_FAILURE, "the driver for MongoDB has only updates");
    (void)snprintf(name, sizeof(name), "%u", place);
    update = begin_document(DOCUMENT, name);
    inner = begin_document(DOCUMENT, "q");
    append_text("_id", bytes_of(operation->key, KEY_SIZE));
    end_document(inner);
    inner = begin_document(DOCUMENT, "u");
    append_text("v", operation->value);
    end_document(inner);
    append_true("upsert");
    end_document(update);
}

static void open_mongo(const struct setup *setup)
{
    sockets_open(setup->ports, 1);
}

static void send_mongo(unsigned client, const struct pipeline *pipeline)
{
    size_t message, command, inner;

    buffer_clear(&output);
    message = begin_size();
    buffer_append_u64(&output, 1); /* the request's id, and that of no other request */
    buffer_append_u32(&output, OP_MSG);
    buffer_append_u32(&output, 0); /* no flags */
    buffer_append_u8(&output, 0);  /* one document follows */
    command = begin_size();
    append_text("update", bytes_of_string("ycsb"));
    inner = begin_document(ARRAY, "updates");
    for (unsigned i = 0; i < pipeline->count; i++)
        append_update(&pipeline->at[i], i);
    end_document(inner);
    inner = begin_document(DOCUMENT, "writeConcern");
    append_text("w", bytes_of_string("majority"));
    append_true("j");
    end_document(inner);
    append_text("$db", bytes_of_string("bench"));
    end_document(command);
    end_size(message);
    sockets_send(client, output.data, output.size);
}

/* Every kind of failure has the field `errmsg`. */
static void take_answer(unsigned client, struct buffer *input)
{
    struct reader reader = {.rest = buffer_bytes(input)};
    const char *failure;

    if (input->size < sizeof(uint32_t) || reader_u32(&reader) > input->size)
        return;
    failure = memmem(input->data, input->size, "errmsg", strlen("errmsg"));
    if (failure)
        errx(EXIT_FAILURE, "an update failed: %s", failure + sizeof("errmsg") + sizeof(uint32_t));
    buffer_clear(input);
    load_all_answered(client, 0);
}

static void wait_mongo(void)
{
    sockets_wait(take_answer);
}

const struct driver mongo_driver = {open_mongo, send_mongo, wait_mongo, NULL};
