/* SPDX-License-Identifier: Apache-2.0
 *
 * A sealed stream, between one side of it and a peer that may send anything:
 *
 *     role u8 (bit 0: it dialled; bits 1, 2: how far the exchange is that is cut off; bit 3: the
 *     two have no key in common), piece u8, then what arrives, in such pieces
 *
 * Nothing that the peer did not seal comes out of it, whatever the pieces, and what it has to
 * keep stays small. */
#include "proto/crypto/channel.h"

enum { STAGES = 4, ROLE_DIALLED = 1, ROLE_STRANGER = 8 };

struct side {
    struct channel channel;
    struct buffer plaintext, wire;
};

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void side_init(struct side *side, bool initiator, const struct key_ring *keys)
{
    static const uint8_t secrets[2][IDENTITY_KEY_SIZE] = {{3}, {4}};
    static const uint8_t ephemeral[2][NOISE_KEY_SIZE] = {{5}, {6}};
    struct identity identity;
    int r = identity_init(&identity, initiator ? "dialler" : "acceptor", secrets[initiator]);

    assert(r == 0);
    *side = (struct side){0};
    channel_init(&side->channel,
                 &(struct channel_config){.initiator = initiator,
                                          .identity = &identity,
                                          .keys = keys,
                                          .cluster_name = bytes_of_string("fuzz"),
                                          .ephemeral_secret = ephemeral[initiator]},
                 &side->wire);
}

static void side_fini(struct side *side)
{
    channel_fini(&side->channel);
    buffer_fini(&side->plaintext);
    buffer_fini(&side->wire);
}

static void carry(struct side *from, struct side *to)
{
    int r = channel_receive(&to->channel, buffer_bytes(&from->wire), &to->plaintext, &to->wire);

    assert((r != 0) == (*channel_why(&to->channel) != '\0'));
    buffer_clear(&from->wire);
}

static void receive(struct side *side, struct bytes bytes, size_t piece)
{
    bool failed = false;

    for (size_t at = 0; at < bytes.size; at += piece) {
        struct bytes part = bytes_of(bytes.data + at, MIN(piece, bytes.size - at));
        int r = channel_receive(&side->channel, part, &side->plaintext, &side->wire);

        assert(!failed || r != 0);
        failed = r != 0;
        assert(failed == (*channel_why(&side->channel) != '\0'));
        assert(!failed || !channel_is_open(&side->channel));
        assert(side->channel.kept.size <= CHANNEL_HEAD_SIZE + NOISE_MESSAGE_SIZE_MAX);
    }
    assert(side->plaintext.size == 0);
    assert(side->wire.size <= CHANNEL_HEAD_SIZE + CHANNEL_SHAKE_SIZE_MAX);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct key_ring keys, strange;
    struct reader input = {.rest = bytes_of(data, size)};
    struct side dialler, acceptor;
    unsigned role = reader_u8(&input), piece = reader_u8(&input);

    if (keys.count == 0) {
        int r = hash_start();

        assert(r == 0);
        key_ring_insecure(&keys, bytes_of_string("fuzz"));
        key_ring_insecure(&strange, bytes_of_string("other"));
    }
    side_init(&dialler, true, &keys);
    side_init(&acceptor, false, role & ROLE_STRANGER ? &strange : &keys);
    for (unsigned i = 0; i < (role / 2) % STAGES; i++)
        carry(i % 2 ? &acceptor : &dialler, i % 2 ? &dialler : &acceptor);
    buffer_clear(&dialler.wire);
    buffer_clear(&acceptor.wire);
    receive(role & ROLE_DIALLED ? &dialler : &acceptor, input.rest, piece + 1);
    side_fini(&dialler);
    side_fini(&acceptor);
    return 0;
}
