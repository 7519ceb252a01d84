/* SPDX-License-Identifier: Apache-2.0
 *
 * Logs who has changed the cluster or its tokens, and who has copied, filled or dropped a bucket.
 * Only the handlers of those methods call this file, so other requests pay nothing for it. */
#include "node/clients/clients.h"
#include "proto/base/hash.h"
#include "proto/base/text.h"
#include "proto/msgpack/read.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    WALK_LOGGED_MS = 60000,
    JOB_SIZE_MAX = 64,
    FIELDS_SIZE = 256, /* the fields of a line before `bucket` */
    /* With these, a line fits into the log's 2,048 bytes even if all bytes of its names are
     * escaped. */
    ARGUMENTS_SIZE_MAX = 512,
    TOKEN_BUCKETS_SIZE_MAX = 1536,
};

/* Like effects_escape, but does not cut the name, because names may differ only at their ends. */
static void append_name(struct buffer *text, struct bytes name)
{
    for (size_t i = 0; i < name.size; i++)
        effects_escape(text, bytes_of(name.data + i, 1));
}

/* Writes a line, whose last field is called `label` and has the escaped `value`. Such a line may be
 * too long for effects_log. */
static void log_audit(struct clients *clients, const char *fields, const char *label,
                      struct bytes value)
{
    CLEANUP(buffer_fini) struct buffer line = {0};
    const char *const parts[] = {"audit ", fields, " ", label, "=\""};

    for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
        text_append(&line, parts[i]);
    buffer_append(&line, value.data, value.size);
    buffer_append_u8(&line, '"');
    effects_add(clients->env->effects, &(struct effect){.kind = EFFECT_LOG, .to = LOG_INFO},
                buffer_bytes(&line));
}

/* Appends the words and numbers of a command's parameter, with spaces between them. */
static void append_arguments(struct buffer *text, struct bytes packed)
{
    struct reader reader = {.rest = packed};
    struct packed value;
    char number[sizeof("18446744073709551615")];

    while (reader.rest.size > 0 && packed_next(&reader, &value)) {
        packed_float_to_uint(&value);
        if (!packed_is_bytes(&value) && value.type != PACKED_UINT)
            continue;
        if (text->size > 0)
            buffer_append_u8(text, ' ');
        if (text->size > ARGUMENTS_SIZE_MAX) {
            text_append(text, "...");
            return;
        }
        if (packed_is_bytes(&value) && value.bytes.size <= NODE_NAME_SIZE_MAX)
            append_name(text, value.bytes);
        else if (packed_is_bytes(&value))
            effects_escape(text, value.bytes);
        else
            buffer_append(text, number, snprintf(number, sizeof(number), "%" PRIu64, value.number));
    }
}

/* The line's last field is called `label` and has the value `detail`, which must be escaped. */
static void log_request(struct clients *clients, const struct client *client,
                        const struct rpc_request *request, const char *label,
                        const struct buffer *detail)
{
    CLEANUP(buffer_fini) struct buffer bucket = {0};
    char address[ADDRESS_TEXT_SIZE], fields[FIELDS_SIZE + 4 * BUCKET_SIZE_MAX];

    address_text(&client->address, address);
    append_name(&bucket, request->bucket);
    buffer_append_u8(&bucket, 0);
    (void)snprintf(fields, sizeof(fields), "client=%s token=%s method=%s%s%s%s bucket=\"%s\"",
                   address, client->token_name[0] ? client->token_name : "-",
                   rpc_method_text(request->method), request->options.force ? " force=true" : "",
                   request->options.lost ? " lost=true" : "",
                   request->options.registers ? " registers=true" : "", (const char *)bucket.data);
    log_audit(clients, fields, label, buffer_bytes(detail));
}

void audit_command(struct clients *clients, const struct client *client,
                   const struct rpc_request *request)
{
    CLEANUP(buffer_fini) struct buffer arguments = {0};

    if (request->options.plan)
        return;
    append_arguments(&arguments, request->value);
    log_request(clients, client, request, "arguments", &arguments);
}

/* A walk through a bucket has thousands of pages, and may go on at any node with any cursor. So a
 * connection's first page is logged, whatever its cursor, and then one page a minute. */
void audit_page(struct clients *clients, struct client *client, const struct rpc_request *request)
{
    CLEANUP(buffer_fini) struct buffer prefix = {0};
    const bool drops = request->method == RPC_DROP;
    const uint64_t walk =
        digest64(request->bucket) + 2 * (uint64_t)request->method + request->options.registers;

    if (!drops && request->method != RPC_CHANGES &&
        !(request->method == RPC_LIST && request->options.return_body))
        return;
    if (walk == client->audited.walk && !(drops && request->options.cursor.size == 0) &&
        clients->env->now_ms < client->audited.ms + WALK_LOGGED_MS)
        return;
    client->audited.walk = walk;
    client->audited.ms = clients->env->now_ms;
    clients_append_key(clients, &prefix, request->options.prefix);
    log_request(clients, client, request, "prefix", &prefix);
}

bool audit_job(struct clients *clients, const struct client *client,
               const struct rpc_request *request)
{
    CLEANUP(buffer_fini) struct buffer job = {0};

    buffer_append(&job, request->key.data, request->key.size);
    for (size_t i = 0; i < job.size; i++) {
        if (i == JOB_SIZE_MAX || (job.data[i] != ' ' && (job.data[i] < 'a' || job.data[i] > 'z')))
            return false;
    }
    log_request(clients, client, request, "job", &job);
    return true;
}

static const struct auth_token *token_named(const struct auth *auth, const char *name)
{
    for (unsigned i = 0; i < auth->count; i++) {
        if (strcmp(auth->at[i].name, name) == 0)
            return &auth->at[i];
    }
    return NULL;
}

static bool is_same_token(const struct auth_token *a, const struct auth_token *b)
{
    CLEANUP(buffer_fini) struct buffer first = {0}, second = {0};

    return auth_line(a, &first) && auth_line(b, &second) &&
           bytes_equal(buffer_bytes(&first), buffer_bytes(&second));
}

/* Buckets for which the line has no room follow in a second one. */
static void log_token(struct clients *clients, const char *change, const struct auth_token *token)
{
    CLEANUP(buffer_fini) struct buffer buckets = {0};
    char fields[FIELDS_SIZE];

    (void)snprintf(fields, sizeof(fields), "%s=%s allow=%s", change, token->name,
                   auth_role_text(token->role));
    for (unsigned i = 0; i < token->prefix_count; i++) {
        if (buckets.size > TOKEN_BUCKETS_SIZE_MAX) {
            log_audit(clients, fields, "bucket", buffer_bytes(&buckets));
            buffer_clear(&buckets);
        }
        if (buckets.size > 0)
            buffer_append_u8(&buckets, ' ');
        append_name(&buckets, bytes_of_string(token->prefixes[i]));
        if (!(token->exact >> i & 1))
            buffer_append_u8(&buckets, '*');
    }
    log_audit(clients, fields, "bucket", buffer_bytes(&buckets));
}

void audit_tokens(struct clients *clients, const struct auth *fresh)
{
    if (clients->env->config.loop != 0) /* all loops get the same tokens */
        return;
    for (const struct auth_token *at = fresh->at; at < fresh->at + fresh->count; at++) {
        const struct auth_token *former = token_named(&clients->auth, at->name);

        if (!former || !is_same_token(former, at))
            log_token(clients, former ? "changed_token" : "added_token", at);
    }
    for (unsigned i = 0; i < clients->auth.count; i++) {
        if (!token_named(fresh, clients->auth.at[i].name))
            log_token(clients, "removed_token", &clients->auth.at[i]);
    }
}

void clients_append_key(const struct clients *clients, struct buffer *text, struct bytes key)
{
    effects_escape(text, key.size == 0 || clients->env->config.admin_shows_names
                             ? key
                             : bytes_of_string("(hidden)"));
}
