/* SPDX-License-Identifier: Apache-2.0
 *
 * No bytes but those that the peer wrote pass for a handshake message or a record. An exchange is
 * kept as it was before each of its messages; the input says which one is changed, and how:
 *
 *     pattern u8, message u8, kind u8, then
 *     kind even: offset u16, what is changed in that byte u8; kind odd: the message */
#include "proto/base/hash.h"
#include "proto/crypto/noise.h"

enum { PATTERNS = NOISE_NNPSK0 + 1, MESSAGES = 5 };

struct step {
    struct noise writer, reader; /* before it is read */
    struct buffer message;
    bool handshake;
};

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void init(struct noise *noise, enum noise_pattern pattern, bool initiator)
{
    static const uint8_t secrets[4][NOISE_KEY_SIZE] = {{8}, {9}, {10}, {11}}, psk[NOISE_KEY_SIZE];

    noise_init(noise, &(struct noise_config){.pattern = pattern,
                                             .initiator = initiator,
                                             .static_secret = pattern == NOISE_NNPSK0
                                                                  ? NULL
                                                                  : secrets[initiator ? 0 : 1],
                                             .ephemeral_secret = secrets[initiator ? 2 : 3],
                                             .psk = pattern == NOISE_XX ? NULL : psk,
                                             .prologue = bytes_of_string("fuzz")});
}

static int write_next(struct noise *writer, struct buffer *message)
{
    static const char payload[] = "payload";
    struct bytes bytes = bytes_of(payload, sizeof(payload));

    return noise_turn(writer) == NOISE_WRITE ? noise_write(writer, bytes, message)
                                             : noise_seal(writer, bytes, message);
}

static int read_next(struct noise *reader, bool handshake, struct bytes message)
{
    CLEANUP(buffer_fini) struct buffer plaintext = {0};
    int r = handshake ? noise_read(reader, message, &plaintext)
                      : noise_open(reader, message, &plaintext);

    assert(r == 0 || plaintext.size == 0);
    return r;
}

static void record_exchange(struct step steps[static MESSAGES], enum noise_pattern pattern)
{
    struct noise sides[2];

    init(&sides[0], pattern, true);
    init(&sides[1], pattern, false);
    for (unsigned i = 0; i < MESSAGES; i++) {
        struct noise *writer = &sides[i % 2], *reader = &sides[1 - i % 2];
        int r;

        steps[i].handshake = noise_turn(writer) == NOISE_WRITE;
        r = write_next(writer, &steps[i].message);
        assert(r == 0);
        steps[i].writer = *writer;
        steps[i].reader = *reader;
        r = read_next(reader, steps[i].handshake, buffer_bytes(&steps[i].message));
        assert(r == 0);
    }
    assert(memcmp(noise_handshake_hash(&sides[0]), noise_handshake_hash(&sides[1]),
                  NOISE_HASH_SIZE) == 0);
}

static void change(struct reader *input, struct buffer *message)
{
    size_t offset;

    if (reader_u8(input) % 2 == 1) {
        buffer_clear(message);
        buffer_append(message, input->rest.data, input->rest.size);
        return;
    }
    assert(message->size > 0);
    offset = reader_u16(input) % message->size;
    message->data[offset] ^= reader_u8(input);
}

/* The first message of XX is the only one that nothing authenticates: the second does. */
static void check_next(struct noise *writer, struct noise *reader)
{
    CLEANUP(buffer_fini) struct buffer message = {0};
    int r = noise_write(reader, bytes_of(NULL, 0), &message);

    assert(r == 0 || r == NOISE_E_KEY);
    if (r == 0)
        r = read_next(writer, true, buffer_bytes(&message));
    assert(r != 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct step steps[PATTERNS][MESSAGES];
    static bool started;
    CLEANUP(buffer_fini) struct buffer message = {0};
    struct reader input = {.rest = bytes_of(data, size)};
    const struct step *step;
    struct noise writer, reader;
    unsigned pattern, index;
    bool changed;
    int r;

    if (!started) {
        started = hash_start() == 0;
        for (unsigned i = 0; i < PATTERNS; i++)
            record_exchange(steps[i], (enum noise_pattern)i);
    }
    pattern = reader_u8(&input) % PATTERNS;
    index = reader_u8(&input) % MESSAGES;
    step = &steps[pattern][index];
    writer = step->writer;
    reader = step->reader;
    buffer_append(&message, step->message.data, step->message.size);
    change(&input, &message);
    changed = !bytes_equal(buffer_bytes(&message), buffer_bytes(&step->message));

    r = read_next(&reader, step->handshake, buffer_bytes(&message));
    assert(changed || r == 0);
    assert((r != 0) == (noise_turn(&reader) == NOISE_FAILED));
    if (changed && r == 0) {
        assert(pattern == NOISE_XX && index == 0);
        check_next(&writer, &reader);
    }
    return 0;
}
