/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/start/start_files.h"

#include "node/io/disk/data_dir.h"
#include "node/io/log.h"
#include "node/io/start/setup.h"
#include "node/status/checks.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const char *const labels[START_FILES] = {"the configuration file", "cluster_key_file",
                                                "client_auth_file"};

/* Reads the file by the rules of a start, which include its mode. A pipe is left alone, because
 * opening it could block. */
static struct check_result read_digest(unsigned which, const char *path, uint64_t *ret_digest)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    char error[CONFIG_ERROR_SIZE];
    struct stat status;
    int r;

    *ret_digest = 0;
    if (!path[0])
        return CHECK_PASSES;
    if (stat(path, &status) == 0 && !S_ISREG(status.st_mode) && !S_ISDIR(status.st_mode))
        return check_result(CHECK_UNSEEN, "%s %.250s is no regular file", labels[which], path);
    if (which == START_SETTINGS)
        r = setup_read_config_text(path, &text, error);
    else if (which == START_KEY)
        r = secret_file_read(AT_FDCWD, path, SECRET_FILE_SIZE_MAX, &text, error);
    else
        r = auth_file_read(path, &text, error);
    *ret_digest = digest64(buffer_bytes(&text));
    if (text.size > 0)
        explicit_bzero(text.data, text.size);
    if (r == 0)
        return CHECK_PASSES;
    return check_result(CHECK_FAILED, "the next start would fail: %s%.350s",
                        which == START_KEY ? "cluster_key_file " : "", error);
}

struct check_result start_files_check(const struct start_files *files)
{
    struct check_result worst = CHECK_PASSES;

    for (unsigned i = 0; i < START_FILES; i++) {
        const struct start_file *file = &files->at[i];
        uint64_t digest;
        struct check_result result = read_digest(i, file->path, &digest);

        if (result.outcome == CHECK_PASSED && digest != file->digest) {
            result = check_result(CHECK_FAILED, "%s %.250s has changed since the node read it",
                                  labels[i], file->path);
        }
        check_result_join(&worst, result);
    }
    return worst;
}

/* Returns NULL unless the setting is a relative path. */
static const char *relative_path(const struct config *config, const struct setting *setting)
{
    const char *path = setting->kind == SETTING_PATH
                           ? *(char *const *)((const char *)&config->node + setting->offset)
                           : "";

    return path[0] && path[0] != '/' ? path : NULL;
}

static struct check_result check_paths(const struct config *config)
{
    const struct setting *setting;

    for (unsigned i = 0; (setting = setting_at(i)); i++) {
        if (relative_path(config, setting)) {
            return check_result(CHECK_FAILED,
                                "%s = %.250s is relative, so a start from another working "
                                "directory would miss it",
                                setting->key, relative_path(config, setting));
        }
    }
    return CHECK_PASSES;
}

/* Names the first setting that has no effect or misleads. `client_open` is exempt: it is then
 * ignored in favour of tokens, and our Compose files always set it. */
static struct check_result check_warnings(const struct config *config)
{
    const struct config_list *accept = &config->node.accept;
    struct bytes rest = buffer_bytes(&config->warnings);
    char error[CONFIG_ERROR_SIZE];

    for (size_t i = 0; i < config->warning_codes.size; i++) {
        const struct bytes line = config_next_warning(&rest);

        if (config->warning_codes.data[i] != CONFIG_WARNING_CLIENT_OPEN)
            return check_result(CHECK_FAILED, "%.*s", (int)line.size, (const char *)line.data);
    }
    for (unsigned i = 0; i < accept->count; i++) {
        if (!checks_bit(accept->at[i])) {
            return check_result(CHECK_FAILED,
                                "accept = %.250s has no effect: there is no such check",
                                accept->at[i]);
        }
    }
    if (config_check_names(config, error) != 0)
        return check_result(CHECK_FAILED, "%.*s", (int)strcspn(error, "\n"), error);
    return CHECK_PASSES;
}

void start_files_note(struct start_files *files, const char *file, const struct config *config)
{
    const char *const paths[START_FILES] = {file ? file : "", config->node.cluster_key_file,
                                            config->node.client_auth_file};

    for (unsigned i = 0; i < START_FILES; i++) {
        (void)snprintf(files->at[i].path, PATH_MAX, "%s", paths[i]);
        (void)read_digest(i, paths[i], &files->at[i].digest);
    }
    files->absolute = check_paths(config);
    files->in_effect = check_warnings(config);
    files->has_expect = config->node.expect.count > 0;
}

/* Any other missing file stops the start, but a missing data_dir is made anew. */
void start_files_log_paths(const struct config *config)
{
    const struct setting *setting;
    char base[PATH_MAX], whole[2 * PATH_MAX];

    for (unsigned i = 0; (setting = setting_at(i)); i++) {
        const char *path = relative_path(config, setting);

        if (!path || (path[0] != '~' && setting != setting_find("data_dir")))
            continue;
        (void)snprintf(whole, sizeof(whole), "%s/%s", getcwd(base, sizeof(base)) ? base : ".",
                       path);
        log_write(LOG_WARNING,
                  "path-relative setting=%s path=\"%s\" hint=\"write an absolute path: this one "
                  "depends on the working directory%s\"",
                  setting->key, effects_quote(whole).text,
                  path[0] == '~' ? ", and ~ is not expanded" : "");
    }
}
