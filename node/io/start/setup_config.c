/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the configuration file, and checks the names in it. */
#include "node/io/log.h"
#include "node/io/start/setup.h"
#include "proto/base/text_file.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { CONFIG_FILE_SIZE_MAX = 1 << 20 };

static int config_file_error(char *ret_error, const char *path, const char *why)
{
    (void)snprintf(ret_error, CONFIG_ERROR_SIZE, "configuration file %s: %s", path, why);
    return CONFIG_E_INVALID;
}

int setup_read_config_text(const char *path, struct buffer *text,
                           char ret_error[static CONFIG_ERROR_SIZE])
{
    FILE *file = fopen(path, "re");
    size_t got;
    bool broken;

    if (!file)
        return config_file_error(ret_error, path, strerror(errno));
    buffer_reserve(text, CONFIG_FILE_SIZE_MAX + 1);
    got = fread(text->data, 1, CONFIG_FILE_SIZE_MAX, file);
    broken = ferror(file) || !feof(file);
    (void)fclose(file);
    if (broken) {
        return config_file_error(ret_error, path,
                                 got < CONFIG_FILE_SIZE_MAX ? "cannot be read: is it a file?"
                                                            : "is larger than 1 MiB");
    }
    text->size = got;
    buffer_append_u8(text, 0);
    return 0;
}

int setup_read_config(struct config *config, const char *path,
                      char ret_error[static CONFIG_ERROR_SIZE])
{
    CLEANUP(buffer_fini) struct buffer text = {0};

    if (setup_read_config_text(path, &text, ret_error) != 0)
        return CONFIG_E_INVALID;
    if (text_file_is_utf16(bytes_of(text.data, text.size - 1)))
        return config_file_error(ret_error, path, TEXT_FILE_UTF16);
    if (strlen((const char *)text.data) != text.size - 1)
        return config_file_error(ret_error, path, "holds a zero byte: not a text file");
    return config_read_text(config, path, (const char *)text.data, ret_error);
}

void setup_keep_name(struct setup_settings *settings)
{
    struct node_config *node = &settings->config.node;
    struct identity identity = {0};
    struct data_dir data;
    char error[NODE_ERROR_SIZE]; /* ignored here, because the start reports it later */

    if (!config_is_default(&settings->config, "name") || node->seeds.count > 0 ||
        node->expect.count > 0)
        return;
    if (data_dir_inspect(&data, node->data_dir, NULL, &identity, error) == 0 && identity.node_id) {
        (void)snprintf(node->name, sizeof(node->name), "%s", identity.name);
        (void)snprintf(settings->host_name, sizeof(settings->host_name), "%s", identity.name);
    }
    data_dir_close(&data);
    explicit_bzero(&identity, sizeof(identity));
}

int setup_check_names(const struct config *config, char ret_error[static CONFIG_ERROR_SIZE])
{
    char path[PATH_MAX];
    int r = config_check_names(config, ret_error);

    (void)snprintf(path, sizeof(path), "%s/%s", config->node.data_dir,
                   data_dir_file_name(NODE_FILE_CLUSTER));
    if (r == 0 || access(path, F_OK) < 0)
        return r;
    log_write(LOG_WARNING, "name-misleading reason=\"%s\"", effects_quote(ret_error).text);
    return 0;
}

void setup_log_warnings(const struct config *config)
{
    struct bytes rest = buffer_bytes(&config->warnings);

    while (rest.size > 0) {
        const struct bytes line = config_next_warning(&rest);

        log_write(LOG_WARNING, "settings-ignored reason=\"%.*s\"", (int)line.size,
                  (const char *)line.data);
    }
    start_files_log_paths(config);
}
