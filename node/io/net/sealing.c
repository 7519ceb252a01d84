/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/sealing.h"

#include "node/io/disk/data_dir.h"
#include "proto/base/text_file.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const char *key_error_text(int outcome)
{
    switch ((enum key_ring_outcome)outcome) {
    case KEY_RING_E_EMPTY:
        return "holds no key";
    case KEY_RING_E_FULL:
        return "holds more than four keys";
    case KEY_RING_E_PRESENT:
        return "holds one key twice";
    case KEY_RING_E_MALFORMED:
    case KEY_RING_E_UNKNOWN:
    case KEY_RING_E_PRIMARY:
        break;
    }
    return "holds something that is no key";
}

/* Returns the length of a line, for an error message. The length reveals faults that are hard to
 * see, such as a missing digit, a blank or a byte order mark. */
static unsigned line_size(struct bytes text, unsigned line)
{
    const uint8_t *end = memchr(text.data, '\n', text.size);

    for (; line > 1 && end; line--) {
        text = bytes_of(end + 1, text.size - (size_t)(end + 1 - text.data));
        end = memchr(text.data, '\n', text.size);
    }
    return (unsigned)(end ? (size_t)(end - text.data) : text.size);
}

static int read_ring(const char *path, struct key_ring *ret_ring, char *ret_error)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    char inner[NODE_ERROR_SIZE], where[64] = "";
    unsigned line = 0;
    int r = secret_file_read(AT_FDCWD, path, SECRET_FILE_SIZE_MAX, &text, inner);

    if (r != 0)
        return node_refuse(ret_error, "cluster_key_file: %.480s", inner);
    r = key_ring_decode(buffer_bytes(&text), ret_ring, &line);
    if (r != 0 && text_file_is_utf16(buffer_bytes(&text))) {
        (void)snprintf(where, sizeof(where), " (it " TEXT_FILE_UTF16 ")");
    } else if (r != 0 && line > 0) {
        (void)snprintf(where, sizeof(where), " in line %u, of %u characters", line,
                       line_size(buffer_bytes(&text), line));
    }
    if (text.data)
        explicit_bzero(text.data, text.size);
    if (r == 0)
        return 0;
    return node_refuse(
        ret_error,
        "cluster_key_file = %.200s: %s%s: must hold 32 bytes, or lines of %d "
        "hexadecimal digits, as 'shoald --make-key FILE' writes them; copy it from a "
        "node that has it",
        path, key_error_text(r), where, 2 * CLUSTER_KEY_SIZE);
}

int sealing_init(struct sealing *sealing, const struct node_config *config,
                 char ret_error[static NODE_ERROR_SIZE])
{
    *sealing = (struct sealing){.cluster_name = bytes_of_string(config->cluster_name)};
    if (config->insecure) {
        key_ring_insecure(&sealing->ring, sealing->cluster_name);
        return 0;
    }
    sealing->path = config->cluster_key_file;
    return read_ring(sealing->path, &sealing->ring, ret_error);
}

static bool is_same(const struct key_ring *a, const struct key_ring *b)
{
    bool same = a->count == b->count;

    for (unsigned i = 0; i < a->count && same; i++)
        same = a->at[i].id == b->at[i].id;
    return same;
}

static bool have_common_key(const struct key_ring *a, const struct key_ring *b)
{
    bool common = false;

    for (unsigned i = 0; i < a->count && !common; i++)
        common = key_ring_find(b, a->at[i].id);
    return common;
}

int sealing_reload(const struct sealing *sealing, struct key_ring *ret_ring,
                   char ret_error[static NODE_ERROR_SIZE])
{
    struct key_ring ring = {0};
    int r;

    if (!sealing->path)
        return SEALING_E_SAME;
    r = read_ring(sealing->path, &ring, ret_error);
    if (r != 0)
        return r;
    if (is_same(&ring, &sealing->ring)) {
        r = SEALING_E_SAME;
    } else if (!have_common_key(&ring, &sealing->ring)) {
        r = node_refuse(
            ret_error,
            "cluster_key_file = %.300s: no key that is in use is in it any more; add the "
            "new key beside the old one first, on every node",
            sealing->path);
    } else {
        *ret_ring = ring;
    }
    key_ring_fini(&ring);
    return r;
}

void sealing_secrets(const struct sealing *sealing, struct buffer *secrets)
{
    for (unsigned i = 0; i < sealing->ring.count && sealing->path; i++)
        buffer_append(secrets, sealing->ring.at[i].secret, CLUSTER_KEY_SIZE);
}

void sealing_feed_keys(const struct sealing *sealing, struct feed *feed)
{
    CLEANUP(buffer_fini) struct buffer secrets = {0};

    sealing_secrets(sealing, &secrets);
    if (secrets.size == 0)
        return;
    feed_event(feed, (struct event){.kind = EVENT_KEYS, .bytes = buffer_bytes(&secrets)});
    explicit_bzero(secrets.data, secrets.size);
}

void sealing_ids(const struct key_ring *ring, char ret_text[static SEALING_IDS_SIZE])
{
    char one[10];

    assert(ring->count <= KEY_RING_MAX);
    ret_text[0] = '\0';
    for (unsigned i = 0; i < ring->count; i++) {
        (void)snprintf(one, sizeof(one), ",%08" PRIx32, ring->at[i].id);
        (void)strncat(ret_text, one + (i == 0), SEALING_IDS_SIZE - 1 - strlen(ret_text));
    }
}

void sealing_fini(struct sealing *sealing)
{
    key_ring_fini(&sealing->ring);
    *sealing = (struct sealing){0};
}
