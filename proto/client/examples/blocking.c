/* SPDX-License-Identifier: Apache-2.0
 *
 * Adds words to a set that many programs change at once, one call after the other. Shows the loop
 * that resolves siblings, and what to do about failures.
 *
 *     cc blocking.c $(pkg-config --cflags --libs shoal) -o blocking
 *     ./blocking 127.0.0.1:7401 BUCKET KEY [WORD...]      prints the set, a word to a line */
#include <shoal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { TRIES_MAX = 20 };

/* A set as it is stored: words, each ended by a newline. */
struct set {
    char *text;
    size_t size;
};

static int has_word(const struct set *set, const char *word, size_t size)
{
    size_t at = 0;

    while (at < set->size) {
        const char *end = memchr(set->text + at, '\n', set->size - at);
        const size_t found = end ? (size_t)(end - set->text) - at : set->size - at;

        if (found == size && memcmp(set->text + at, word, size) == 0)
            return 1;
        at += found + 1;
    }
    return 0;
}

static int add_word(struct set *set, const char *word, size_t size)
{
    char *text;

    if (size == 0 || has_word(set, word, size))
        return 0;
    text = realloc(set->text, set->size + size + 1);
    if (!text)
        return -1;
    memcpy(text + set->size, word, size);
    text[set->size + size] = '\n';
    set->text = text;
    set->size += size + 1;
    return 0;
}

/* Adds all words of a stored set. Taking the union of siblings loses no writer's words. */
static int add_words(struct set *set, struct shoal_bytes stored)
{
    const char *text = stored.data;
    size_t at = 0;

    while (at < stored.size) {
        const char *end = memchr(text + at, '\n', stored.size - at);
        const size_t size = end ? (size_t)(end - text) - at : stored.size - at;

        if (add_word(set, text + at, size))
            return -1;
        at += size + 1;
    }
    return 0;
}

/* Returns whether the call or its reply has failed, and prints the cause if so. */
static int failed(const char *what, int outcome, const struct shoal_reply *reply)
{
    if (outcome)
        (void)fprintf(stderr, "%s: %s\n", what, shoal_outcome_text(outcome));
    else if (reply->failed)
        (void)fprintf(stderr, "%s: %s: %s\n", what, reply->code, reply->message);
    return outcome || reply->failed;
}

static int merge(const struct shoal_reply *seen, char **words, int count, struct set *set)
{
    unsigned i;
    int j;

    for (i = 0; i < seen->value_count; i++) {
        if (add_words(set, seen->values[i]))
            return -1;
    }
    for (j = 0; j < count; j++) {
        if (add_word(set, words[j], strlen(words[j])))
            return -1;
    }
    return 0;
}

/* Reads the set, merges its siblings, and writes it back. Returns 0 on success, and -1 on failure.
 * Returns 1 if it should be called again, because another client wrote meanwhile or the outcome of
 * the write is unknown. A repeat does no harm, since a set has each word only once. */
static int update(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
                  char **words, int count)
{
    struct shoal_options options = {0};
    struct shoal_reply seen, done;
    struct set set = {NULL, 0};
    int result = -1, r;

    r = shoal_get(shoal, bucket, key, NULL, &seen);
    if (failed("get", r, &seen)) {
        if (r == 0)
            shoal_reply_fini(&seen);
        return -1;
    }
    if (merge(&seen, words, count, &set) == 0) {
        options.set = SHOAL_OPTION_CONTEXT;
        options.context = seen.context;
        r = shoal_put(shoal, bucket, key, shoal_view(set.text, set.size), &options, &done);
        if (!failed("put", r, &done))
            result = done.siblings > 1;
        else if (r == 0 && done.may_apply)
            result = 1;
        if (r == 0)
            shoal_reply_fini(&done);
    }
    if (result == 0)
        (void)fwrite(set.text, 1, set.size, stdout);
    free(set.text);
    shoal_reply_fini(&seen);
    return result;
}

int main(int argc, char **argv)
{
    const char *nodes[1];
    struct shoal_config config = {0};
    struct shoal *shoal;
    int r, tries = 0;

    if (argc < 4) {
        (void)fputs("usage: blocking HOST:PORT BUCKET KEY [WORD...]\n", stderr);
        return 2;
    }
    nodes[0] = argv[1];
    config.nodes = nodes;
    config.node_count = 1;
    r = shoal_open(&config, &shoal);
    if (r) {
        (void)fprintf(stderr, "%s: %s\n", argv[1], shoal_outcome_text(r));
        return 2;
    }
    do
        r = update(shoal, shoal_text(argv[2]), shoal_text(argv[3]), argv + 4, argc - 4);
    while (r > 0 && ++tries < TRIES_MAX);
    shoal_close(shoal);
    return r ? 1 : 0;
}
