/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/start/check.h"

#include "node/io/clock.h"
#include "node/io/config/value.h"
#include "node/io/disk/data_dir.h"
#include "node/io/disk/store_parts.h"
#include "node/io/disk/store_reader.h"
#include "node/store/recovery/check.h"
#include "node/store/state_file.h"
#include "proto/base/text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct check {
    struct data_dir data;
    struct store_options options;
    struct store_reader reader;
    char error[NODE_ERROR_SIZE];
};

static int refuse_check(struct check *check, const char *what)
{
    (void)snprintf(check->error, sizeof(check->error), "%s in %s", what, check->data.path);
    return NODE_E_CONFIG;
}

/* Parses the line "partitions N" of the file FORMAT. It truncates `format` after that line. */
static bool find_partitions(char *format, unsigned *ret_partitions)
{
    static const char label[] = "\npartitions ";
    char *line = strstr(format, label);
    uint64_t number;

    if (!line)
        return false;
    line += strlen(label);
    line[strcspn(line, "\n")] = '\0';
    if (!value_number(line, &number) || number == 0 || number > LAYOUT_PARTITIONS_MAX)
        return false;
    *ret_partitions = (unsigned)number;
    return true;
}

static int read_format(struct check *check)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    bool exists = false;
    int r = data_dir_read(&check->data, NODE_FILE_FORMAT, &text, &exists, check->error);
    struct bytes format;
    uint32_t features = 0;
    char head[32];

    if (r != 0)
        return r;
    buffer_append_u8(&text, 0);
    format = bytes_of(text.data, text.size - 1);
    (void)snprintf(head, sizeof(head), "shoal store %d\n", STORE_FORMAT_VERSION);
    if (!exists)
        return refuse_check(check, "there is no store");
    if (!store_format_take_features(&format, &features, check->error))
        return NODE_E_CONFIG;
    if (!text_begins_with((const char *)text.data, head) ||
        !find_partitions((char *)text.data, &check->options.partitions))
        return refuse_check(check, "store/FORMAT is damaged or of another version of shoald");
    return 0;
}

static int read_state(struct check *check)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    bool exists = false;
    int r = data_dir_read(&check->data, NODE_FILE_STATE, &bytes, &exists, check->error);
    char boot_id[BOOT_ID_SIZE];
    struct state_file file;

    if (r != 0)
        return r;
    if (!exists || state_file_decode(buffer_bytes(&bytes), &file) != 0) {
        return refuse_check(check,
                            "the next start says what helps: store/state is missing or damaged");
    }
    boot_id_read(boot_id);
    check->options.store_id = file.store_id;
    check->options.log_end = file.log_end;
    check->options.machine_crashed = !file.clean && strcmp(file.boot_id, boot_id) != 0;
    return 0;
}

static int prepare_check(struct check *check, const struct data_dir *data, unsigned loop,
                         unsigned loops)
{
    int r = data_dir_open_loop(data, loop, loops, &check->data, check->error);

    if (r == 0)
        r = read_format(check);
    if (r == 0)
        r = read_state(check);
    if (r != 0)
        return r;
    r = store_reader_open(&check->reader, check->data.store, &check->options);
    return r < 0 ? refuse_check(check, strerror(-r)) : 0;
}

static void release_check(struct check *check)
{
    store_reader_fini(&check->reader);
    data_dir_close(&check->data);
}

static int fail_check(const char *error)
{
    (void)fprintf(stderr, "shoald: --check: %s\n", error);
    return EXIT_FAILURE;
}

/* Checks one loop's part of the store, or the whole store if it has no parts. */
static int check_part(const struct data_dir *data, unsigned loop, unsigned loops)
{
    CLEANUP(release_check)
    struct check check = {.data = {.directory = -1, .store = -1, .lock = -1}};
    CLEANUP(buffer_fini) struct buffer text = {0};
    bool whole;

    if (prepare_check(&check, data, loop, loops) != 0)
        return fail_check(check.error);
    whole = store_check_report(check.reader.store, &text);
    if (loops > 1)
        (void)printf("loop %u of %u:\n", loop, loops);
    if (fwrite(text.data, 1, text.size, stdout) != text.size || fflush(stdout) != 0)
        return fail_check("cannot write the output");
    return whole ? EXIT_SUCCESS : EXIT_FAILURE;
}

int check_run(const char *path)
{
    CLEANUP(data_dir_close) struct data_dir data = {.directory = -1, .store = -1, .lock = -1};
    char error[NODE_ERROR_SIZE];
    unsigned loops = 0;
    int r = data_dir_open(&data, path, false, error);

    if (r == 0)
        r = store_parts_count(&data, &loops, error);
    if (r != 0)
        return fail_check(error);
    r = EXIT_SUCCESS;
    for (unsigned i = 0; i < MAX(loops, 1U); i++)
        r = check_part(&data, i, MAX(loops, 1U)) == EXIT_SUCCESS ? r : EXIT_FAILURE;
    return r;
}
