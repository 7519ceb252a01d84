/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/crypto/channel.h"

#include <inttypes.h>
#include <stdio.h>

static const char prologue_label[] = "shoal link 1"; /* used with its final zero byte */

enum {
    KEPT_SIZE_MAX = 32768, /* `kept` is freed after use if it has grown beyond this */
    CHOSEN_NONE = 255,
    IDS_SIZE_MAX = 1 + 4 * KEY_RING_MAX,
    IDS_TEXT_SIZE = 9 * KEY_RING_MAX + 1,
};

enum refusal { REFUSAL_UNREADABLE = 1 };

enum { RECORD_E_MORE = CHANNEL_E_FAILED + 1 };

struct key_ids {
    unsigned count;
    uint32_t at[KEY_RING_MAX];
};

static_assert(sizeof(prologue_label) + CLUSTER_NAME_SIZE_MAX <= 128, "the prologue's buffer");
static_assert(3 * NOISE_KEY_SIZE + 2 * NOISE_TAG_SIZE + 1 + IDS_SIZE_MAX + 8 <=
                  CHANNEL_SHAKE_SIZE_MAX,
              "the longest handshake message");

static int fail(struct channel *channel, const char *why)
{
    assert(strlen(why) < CHANNEL_WHY_SIZE);
    if (!channel->failed)
        memcpy(channel->why, why, strlen(why) + 1);
    channel->failed = true;
    noise_fini(&channel->noise);
    buffer_fini(&channel->kept);
    return CHANNEL_E_FAILED;
}

/* Reserves a record's header, and returns the offset of its content. record_end fills in the
 * size. */
static size_t record_begin(struct buffer *wire)
{
    static const uint8_t head[CHANNEL_HEAD_SIZE];

    buffer_append(wire, head, sizeof(head));
    return wire->size;
}

static void record_end(struct buffer *wire, size_t start)
{
    size_t size = wire->size - start;

    assert(size > 0);
    assert(size <= NOISE_MESSAGE_SIZE_MAX);
    wire->data[start - 2] = (uint8_t)(size >> 8);
    wire->data[start - 1] = (uint8_t)size;
}

static void ids_append(const struct key_ring *keys, struct buffer *payload)
{
    buffer_append_u8(payload, (uint8_t)keys->count);
    for (unsigned i = 0; i < keys->count; i++)
        buffer_append_u32(payload, keys->at[i].id);
}

static bool ids_read(struct reader *reader, struct key_ids *ret_ids)
{
    ret_ids->count = reader_u8(reader);
    if (ret_ids->count > KEY_RING_MAX)
        return false;
    for (unsigned i = 0; i < ret_ids->count; i++)
        ret_ids->at[i] = reader_u32(reader);
    return !reader->failed;
}

static void append_adopted_id(const struct channel *channel, struct buffer *payload)
{
    if (channel->adopted_id != 0)
        buffer_append_u64(payload, channel->adopted_id);
}

/* Reads the id that the peer has adopted, if its handshake message ends with one. The claim needs
 * no proof. The handshake only succeeds if the peer has the cluster key, and with that key it could
 * already pose as any node in gossip. */
static bool read_adopted_id(struct channel *channel, struct reader reader)
{
    if (reader.rest.size == 0)
        return true;
    channel->peer_id = reader_u64(&reader);
    return !reader.failed && reader.rest.size == 0 && channel->peer_id != 0;
}

static void ids_text(const struct key_ids *ids, char ret_text[static IDS_TEXT_SIZE])
{
    char one[sizeof(" 01234567")];

    ret_text[0] = '\0';
    for (unsigned i = 0; i < ids->count; i++) {
        (void)snprintf(one, sizeof(one), " %08" PRIx32, ids->at[i]);
        (void)strncat(ret_text, one + (i == 0), IDS_TEXT_SIZE - 1 - strlen(ret_text));
    }
}

static int fail_without_common_key(struct channel *channel, const struct key_ids *theirs)
{
    char here[IDS_TEXT_SIZE], there[IDS_TEXT_SIZE], why[CHANNEL_WHY_SIZE];
    struct key_ids mine = {.count = channel->keys->count};

    for (unsigned i = 0; i < mine.count; i++)
        mine.at[i] = channel->keys->at[i].id;
    ids_text(&mine, here);
    ids_text(theirs, there);
    (void)snprintf(why, sizeof(why), "no cluster key in common: %s here, %s at the peer", here,
                   there);
    return fail(channel, why);
}

static void choose_key(struct channel *channel, const struct ring_key *key)
{
    channel->chosen = true;
    channel->key_id = key->id;
    noise_set_psk(&channel->noise, key->link_psk);
}

static int write_shake(struct channel *channel, struct bytes payload, struct buffer *wire)
{
    size_t start = record_begin(wire);

    if (noise_write(&channel->noise, payload, wire) != 0) {
        wire->size = start - CHANNEL_HEAD_SIZE;
        return fail(channel, "the peer's public key shares no secret");
    }
    record_end(wire, start);
    return 0;
}

/* Runs on the responder. It answers with the first of the initiator's keys that it also has, and
 * adds its own key ids for the initiator's log. */
static int answer_ids(struct channel *channel, struct bytes payload, struct buffer *wire)
{
    CLEANUP(buffer_fini) struct buffer answer = {0};
    struct reader reader = {.rest = payload};
    const struct ring_key *key = NULL;
    struct key_ids theirs;
    unsigned chosen = 0;
    int r;

    if (!ids_read(&reader, &theirs) || reader.rest.size > 0)
        return fail(channel, "the peer's first message is malformed");
    while (chosen < theirs.count && !(key = key_ring_find(channel->keys, theirs.at[chosen])))
        chosen++;
    buffer_append_u8(&answer, (uint8_t)(key ? chosen : CHOSEN_NONE));
    ids_append(channel->keys, &answer);
    append_adopted_id(channel, &answer);
    r = write_shake(channel, buffer_bytes(&answer), wire);
    if (r != 0)
        return r;
    if (!key)
        return fail_without_common_key(channel, &theirs);
    choose_key(channel, key);
    return 0;
}

/* Runs on the initiator. It takes the key that the responder has chosen, and sends the last
 * handshake message. */
static int take_choice(struct channel *channel, struct bytes payload, struct buffer *wire)
{
    CLEANUP(buffer_fini) struct buffer last = {0};
    struct reader reader = {.rest = payload};
    unsigned chosen = reader_u8(&reader);
    struct key_ids theirs;

    if (!ids_read(&reader, &theirs) || !read_adopted_id(channel, reader))
        return fail(channel, "the peer's answer is malformed");
    if (chosen == CHOSEN_NONE)
        return fail_without_common_key(channel, &theirs);
    if (chosen >= channel->keys->count)
        return fail(channel, "the peer's answer is malformed");
    choose_key(channel, &channel->keys->at[chosen]);
    append_adopted_id(channel, &last);
    return write_shake(channel, buffer_bytes(&last), wire);
}

static void finish(struct channel *channel)
{
    channel->keys = NULL;
    if (channel->peer_id == 0)
        channel->peer_id = digest64(bytes_of(noise_remote_static(&channel->noise), NOISE_KEY_SIZE));
}

/* Fails the channel after an unreadable handshake message, and names the most likely cause. */
static int fail_to_read(struct channel *channel, int outcome, struct buffer *wire)
{
    static const uint8_t refusal[] = {0, 0, REFUSAL_UNREADABLE};

    if (outcome == NOISE_E_KEY)
        return fail(channel, "the peer's public key shares no secret");
    if (channel->initiator || channel->chosen)
        return fail(channel, "the handshake was damaged on the way");
    buffer_append(wire, refusal, sizeof(refusal));
    return fail(channel, "the peer is of another cluster (`cluster_name` differs), or speaks "
                         "another version of the sealed protocol");
}

static int take_shake(struct channel *channel, struct bytes record, struct buffer *wire)
{
    CLEANUP(buffer_fini) struct buffer payload = {0};
    int r = noise_read(&channel->noise, record, &payload);

    if (r != 0)
        return fail_to_read(channel, r, wire);
    if (channel->initiator)
        r = take_choice(channel, buffer_bytes(&payload), wire);
    else if (noise_turn(&channel->noise) == NOISE_WRITE)
        r = answer_ids(channel, buffer_bytes(&payload), wire);
    else if (!read_adopted_id(channel, (struct reader){.rest = buffer_bytes(&payload)}))
        r = fail(channel, "the peer's last handshake message is malformed");
    if (r == 0 && noise_turn(&channel->noise) == NOISE_DONE)
        finish(channel);
    return r;
}

static int fail_with_empty_record(struct channel *channel, uint8_t reason)
{
    if (channel_is_open(channel))
        return fail(channel, "a record without content");
    if (!channel->initiator || reason != REFUSAL_UNREADABLE)
        return fail(channel, "the peer does not seal its links: it is of another version");
    return fail(channel, "the peer cannot read this node's first message: it is of another cluster "
                         "(`cluster_name` differs), or speaks another version of the sealed "
                         "protocol");
}

static size_t record_size(struct bytes head)
{
    return (size_t)head.data[0] << 8 | head.data[1];
}

/* Cuts one record off *rest. */
static int record_next(struct channel *channel, struct bytes *rest, struct bytes *ret_record)
{
    size_t size;

    if (rest->size <= CHANNEL_HEAD_SIZE)
        return RECORD_E_MORE;
    size = record_size(*rest);
    if (size == 0)
        return fail_with_empty_record(channel, rest->data[CHANNEL_HEAD_SIZE]);
    if (!channel_is_open(channel) && size > CHANNEL_SHAKE_SIZE_MAX)
        return fail(channel, "what the peer sends is no handshake");
    if (size > rest->size - CHANNEL_HEAD_SIZE)
        return RECORD_E_MORE;
    *ret_record = bytes_of(rest->data + CHANNEL_HEAD_SIZE, size);
    rest->data += CHANNEL_HEAD_SIZE + size;
    rest->size -= CHANNEL_HEAD_SIZE + size;
    return 0;
}

static int take_record(struct channel *channel, struct bytes record, struct buffer *plaintext,
                       struct buffer *wire)
{
    if (!channel_is_open(channel))
        return take_shake(channel, record, wire);
    if (noise_open(&channel->noise, record, plaintext) != 0)
        return fail(channel, "a record was damaged, lost or repeated on the way");
    if (record.size > NOISE_TAG_SIZE)
        return 0;
    if (!noise_has_aes())
        return fail(channel, "the peer switches to AES, which this processor lacks");
    noise_next_aes_key(&channel->noise, false);
    return 0;
}

/* Moves bytes from *rest to `kept`, until that has `size` of them or none is left. */
static void keep_up_to(struct channel *channel, struct bytes *rest, size_t size)
{
    const size_t more = MIN(size - MIN(size, channel->kept.size), rest->size);

    if (more == 0)
        return;
    buffer_append(&channel->kept, rest->data, more);
    *rest = bytes_of(rest->data + more, rest->size - more);
}

/* Completes the record that has begun in `kept`. The records after it are opened in place. */
static int take_kept_record(struct channel *channel, struct bytes *rest, struct buffer *plaintext,
                            struct buffer *wire)
{
    struct bytes kept, record = {0};
    int r;

    keep_up_to(channel, rest, CHANNEL_HEAD_SIZE + 1);
    kept = buffer_bytes(&channel->kept);
    if (kept.size >= CHANNEL_HEAD_SIZE)
        keep_up_to(channel, rest, CHANNEL_HEAD_SIZE + record_size(kept));
    kept = buffer_bytes(&channel->kept);
    r = record_next(channel, &kept, &record);
    if (r != 0)
        return r;
    r = take_record(channel, record, plaintext, wire);
    buffer_clear(&channel->kept);
    if (channel->kept.capacity > KEPT_SIZE_MAX)
        buffer_fini(&channel->kept);
    return r;
}

void channel_init(struct channel *channel, const struct channel_config *config, struct buffer *wire)
{
    CLEANUP(buffer_fini) struct buffer ids = {0};
    CLEANUP(buffer_fini) struct buffer prologue = {0};
    int r;

    assert(config->keys->count > 0);
    *channel =
        (struct channel){.keys = config->keys,
                         .initiator = config->initiator,
                         .adopted_id = config->identity->adopted ? config->identity->node_id : 0};
    buffer_append(&prologue, prologue_label, sizeof(prologue_label));
    buffer_append(&prologue, config->cluster_name.data, config->cluster_name.size);
    noise_init(&channel->noise, &(struct noise_config){
                                    .pattern = NOISE_XXPSK3,
                                    .initiator = config->initiator,
                                    .static_secret = config->identity->secret_key,
                                    .static_public = config->identity->public_key,
                                    .ephemeral_secret = config->ephemeral_secret,
                                    .prologue = buffer_bytes(&prologue),
                                });
    if (!config->initiator)
        return;
    ids_append(channel->keys, &ids);
    r = write_shake(channel, buffer_bytes(&ids), wire);
    assert(r == 0);
}

int channel_receive(struct channel *channel, struct bytes arrived, struct buffer *plaintext,
                    struct buffer *wire)
{
    struct bytes rest = arrived, record = {0};
    int r = 0;

    if (channel->failed)
        return CHANNEL_E_FAILED;
    if (channel->kept.size > 0)
        r = take_kept_record(channel, &rest, plaintext, wire);
    while (r == 0) {
        r = record_next(channel, &rest, &record);
        if (r == RECORD_E_MORE)
            buffer_append(&channel->kept, rest.data, rest.size);
        else if (r == 0)
            r = take_record(channel, record, plaintext, wire);
    }
    return r == RECORD_E_MORE ? 0 : r;
}

bool channel_is_open(const struct channel *channel)
{
    return !channel->failed && noise_turn(&channel->noise) == NOISE_DONE;
}

void channel_prefer_aes(struct channel *channel)
{
    channel->sends_aes = noise_has_aes();
}

/* False: the nonces are used up. */
static bool seal_record(struct channel *channel, struct bytes content, struct buffer *wire)
{
    size_t start = record_begin(wire);

    if (noise_seal(&channel->noise, content, wire) != 0)
        return false;
    record_end(wire, start);
    return true;
}

static bool send_record(struct channel *channel, struct bytes content, struct buffer *wire)
{
    assert(content.size > 0);
    if (channel->sends_aes && channel->aes_records_left == 0) {
        if (!seal_record(channel, bytes_of(content.data, 0), wire))
            return false;
        noise_next_aes_key(&channel->noise, true);
        channel->aes_records_left = CHANNEL_AES_RECORDS;
    }
    channel->aes_records_left -= channel->sends_aes;
    return seal_record(channel, content, wire);
}

int channel_send(struct channel *channel, struct bytes plaintext, struct buffer *wire)
{
    size_t before = wire->size;

    if (channel->failed)
        return CHANNEL_E_FAILED;
    assert(channel_is_open(channel));
    /* At once, not record by record. A switch of keys may take one more record. */
    buffer_reserve(wire, plaintext.size + (plaintext.size / CHANNEL_RECORD_PLAIN_MAX + 2) *
                                              (CHANNEL_HEAD_SIZE + NOISE_TAG_SIZE));
    for (size_t at = 0; at < plaintext.size;) {
        size_t size = MIN(plaintext.size - at, CHANNEL_RECORD_PLAIN_MAX);

        if (!send_record(channel, bytes_of(plaintext.data + at, size), wire)) {
            wire->size = before;
            return fail(channel, "this link has sent all that one handshake is good for");
        }
        at += size;
    }
    return 0;
}

const char *channel_why(const struct channel *channel)
{
    return channel->why;
}

uint64_t channel_peer_id(const struct channel *channel)
{
    assert(channel_is_open(channel));
    return channel->peer_id;
}

uint32_t channel_key_id(const struct channel *channel)
{
    assert(channel_is_open(channel));
    return channel->key_id;
}

void channel_fini(struct channel *channel)
{
    noise_fini(&channel->noise);
    buffer_fini(&channel->kept);
}
