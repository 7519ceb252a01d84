/* SPDX-License-Identifier: Apache-2.0
 *
 * shoal gateway: checks the command line, and runs the server of proto/gateway. */
#include "proto/gateway/serve.h"
#include "proto/io/core_dump.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/terminal.h"

#include <string.h>

#define HTTP_DEFAULT "127.0.0.1:7480"

static const char *fault_of(const struct arguments *arguments)
{
    const struct gateway_settings *settings = &arguments->gateway;

    if (arguments->token_file)
        return "the gateway takes no --token-file: it passes on the token of each client";
    if (settings->certificate_file && !*settings->certificate_file)
        return "--serve-certificate-file is empty; leave it out to serve without TLS";
    if ((settings->key_file || settings->client_ca_file) && !settings->certificate_file)
        return "--serve-key-file and --serve-client-ca-file need --serve-certificate-file";
    if ((settings->redis_bucket || settings->redis_non_atomic || settings->redis_no_scripts) &&
        !settings->redis)
        return "--redis-bucket, --redis-non-atomic and --redis-no-scripts need --redis";
    if (settings->redis_bucket &&
        (!*settings->redis_bucket || strlen(settings->redis_bucket) > SHOAL_BUCKET_SIZE_MAX))
        return "--redis-bucket takes a name of 1 to 255 bytes";
    for (unsigned i = 0; i < arguments->accepted_count; i++) {
        if (strcmp(arguments->accepted[i], "tls") != 0)
            return "the gateway's --accept takes only the word tls";
    }
    return NULL;
}

static int open_as(const void *tool, const char *token, struct shoal **ret_shoal)
{
    return tool_open_as(tool, token, ret_shoal);
}

static int open_node(const void *tool, const char *node, struct shoal **ret_shoal)
{
    return tool_open_node(tool, node, ret_shoal);
}

enum exit_code tool_gateway(struct tool *tool)
{
    const struct gateway_program program = {.context = tool,
                                            .nodes = tool->arguments.nodes,
                                            .node_count = tool->arguments.node_count,
                                            .open_as = open_as,
                                            .open_node = open_node};
    struct gateway_settings settings = tool->arguments.gateway;
    const char *fault = fault_of(&tool->arguments);

    if (fault)
        return tool_complain("%s", fault);
    if (!settings.http && !settings.redis)
        settings.http = HTTP_DEFAULT;
    /* Our Compose files set this variable. They publish their ports only on one machine. */
    settings.accepts_plain_text =
        tool->arguments.accepted_count > 0 || getenv("SHOAL_UNDER_COMPOSE");
    settings.timeout_ms = tool->arguments.options.timeout_ms;
    if (!settings.redis_bucket)
        settings.redis_bucket = "redis";
    core_dump_forbid(); /* a dump would hold the clients' tokens */
    terminal_begin_log();
    return gateway_serve(&settings, &program) ? TOOL_OK : TOOL_ERROR;
}
