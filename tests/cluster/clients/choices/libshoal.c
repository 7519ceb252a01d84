/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets test_client_choices.py call libshoal. */
#include <shoal.h>
#include <shoal_batch.h>
#include <shoal_register.h>
#include <shoal_scan.h>
#include <shoal_types.h>
#include <shoal_watch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct shoal *shoal;

static int open_anew(char *seeds, const char *zone)
{
    const char *nodes[4];
    struct shoal_config config = {.nodes = nodes};
    int r;

    for (char *seed = strtok(seeds, ","); seed && config.node_count < 4; seed = strtok(NULL, ","))
        nodes[config.node_count++] = seed;
    shoal_close(shoal);
    r = shoal_open(&config, &shoal);
    return r ? r : shoal_set_zone(shoal, strcmp(zone, "-") == 0 ? NULL : zone);
}

static int watch_twice(struct shoal_bytes bucket, struct shoal_bytes key,
                       struct shoal_reply *replies)
{
    const struct shoal_watch_request request = {.bucket = bucket, .key = key};
    struct shoal_watch *watch = NULL;
    bool changed;
    int r = shoal_watch_open(shoal, &request, &watch);

    for (int i = 0; i < 2 && r == 0; i++)
        r = shoal_watch_next(watch, -1, &replies[i], &changed);
    shoal_watch_close(watch);
    return r;
}

static int call(const char *name, struct shoal_reply *replies)
{
    const struct shoal_bytes bucket = shoal_text("b"), key = shoal_text("k"),
                             value = shoal_text("v");
    const struct shoal_scan_request scan = {.bucket = bucket};
    struct shoal_request two[] = {{.method = SHOAL_GET, .bucket = bucket, .key = key},
                                  {.method = SHOAL_GET, .bucket = bucket, .key = shoal_text("l")}};

    if (strcmp(name, "get") == 0)
        return shoal_get(shoal, bucket, key, NULL, replies);
    if (strcmp(name, "put") == 0)
        return shoal_put(shoal, bucket, key, value, NULL, replies);
    if (strcmp(name, "add") == 0)
        return shoal_add(shoal, bucket, key, 1, NULL, replies);
    if (strcmp(name, "register") == 0)
        return shoal_register_put(shoal, bucket, key, value, NULL, replies);
    if (strcmp(name, "scan") == 0)
        return shoal_scan_call(shoal, &scan, replies);
    if (strcmp(name, "watch") == 0)
        return watch_twice(bucket, key, replies);
    if (strcmp(name, "put_many") == 0)
        two[0].method = two[1].method = SHOAL_PUT;
    return shoal_call_many(shoal, two, 2, replies);
}

static int submit_all(const char *kind, unsigned count, size_t size, unsigned timeout_ms)
{
    char key[16], *value = calloc(size, 1);
    int r = value ? 0 : -1;

    for (unsigned i = 0; i < count && r == 0; i++) {
        struct shoal_request put = {.method = SHOAL_PUT, .bucket = shoal_text("b"), .tag = i};
        const bool overwrite = strcmp(kind, "overwrite") == 0;

        (void)snprintf(key, sizeof(key), "%u", i);
        (void)snprintf(value, size, "%u", i);
        put.key = shoal_text(overwrite ? "k" : key);
        put.value = (struct shoal_bytes){.data = value, .size = size};
        put.options.set = SHOAL_OPTION_TIMEOUT_MS | (overwrite ? SHOAL_OPTION_OVERWRITE : 0);
        put.options.timeout_ms = timeout_ms;
        put.options.overwrite = overwrite;
        r = (strcmp(kind, "put_many") == 0 ? shoal_batch_submit : shoal_submit)(shoal, &put, NULL);
    }
    free(value);
    return r;
}

/* `words` are the kind, the count, the size and the timeout. */
static void flood(char *words)
{
    const char *kind = strtok(words, " ");
    const unsigned count = (unsigned)strtoul(strtok(NULL, " "), NULL, 10);
    const size_t size = strtoul(strtok(NULL, " "), NULL, 10);
    char (*outcomes)[SHOAL_CODE_SIZE + 1] = calloc(count, sizeof(*outcomes));
    struct shoal_reply reply;
    int r = submit_all(kind, count, size, (unsigned)strtoul(strtok(NULL, " "), NULL, 10));

    for (unsigned left = count; outcomes && left > 0 && r == 0;) {
        r = shoal_step(shoal, 10);
        for (; shoal_next(shoal, &reply); left--) {
            (void)snprintf(outcomes[reply.tag], sizeof(*outcomes), "%s%s",
                           reply.failed ? reply.code : "ok",
                           reply.failed && reply.may_apply ? "?" : "");
            shoal_reply_fini(&reply);
        }
    }
    for (unsigned i = 0; outcomes && i < count; i++)
        printf("%s ", outcomes[i]);
    puts(r ? shoal_outcome_text(r) : "");
    (void)fflush(stdout);
    free(outcomes);
}

int main(void)
{
    char line[256], seeds[128], zone[64];

    while (fgets(line, sizeof(line), stdin)) {
        struct shoal_reply replies[2] = {{0}, {0}};
        int r;

        line[strcspn(line, "\n")] = '\0';
        if (strncmp(line, "flood ", 6) == 0) {
            flood(line + 6);
            continue;
        }
        r = sscanf(line, "open %127s %63s", seeds, zone) == 2 ? open_anew(seeds, zone)
                                                              : call(line, replies);
        puts(r                   ? shoal_outcome_text(r)
             : replies[0].failed ? replies[0].code
             : replies[1].failed ? replies[1].code
                                 : "ok");
        (void)fflush(stdout);
        shoal_reply_fini(&replies[0]);
        shoal_reply_fini(&replies[1]);
    }
    shoal_close(shoal);
    return 0;
}
