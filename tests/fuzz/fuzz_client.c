/* SPDX-License-Identifier: Apache-2.0
 *
 * The client machine between a caller and nodes that say anything at any time. The input is a
 * script: requests, connections, bytes, answers that are well formed around what is not, losses,
 * time. Whatever comes, every request that was taken gets exactly one reply, in time, and the
 * machine never asks to be woken again and again for nothing. */
#include "proto/base/memory.h"
#include "proto/client/lib/client.h"

#include <stdlib.h>

enum {
    LINKS_MAX = 32,
    HEARD_MAX = 16,
    EVENTS_MAX = 400, /* of one script */
    WAKES_MAX = 20000,
    END_US = 65 * 1000 * 1000, /* past any timeout, and the grace after it */
};

struct peer {
    uint64_t link; /* 0: none */
    uint32_t heard[HEARD_MAX];
    unsigned heard_count;
};

struct world {
    struct reader script;
    struct client client;
    struct client_effects effects;
    uint64_t now_us;
    unsigned taken, answered;
    struct peer peers[LINKS_MAX];
};

static void must(bool holds)
{
    if (!holds)
        abort();
}

static volatile unsigned looked_at;

/* Reads all that a caller may look at, so that a sanitizer sees what is not there. */
static void look_at(struct world *world, struct shoal_reply *reply, bool head)
{
    unsigned sum = 0;

    for (unsigned i = 0; i < reply->value_count; i++) {
        const uint8_t *data = reply->values[i].data;

        must(head ? !data : data || reply->values[i].size == 0);
        for (size_t j = 0; data && j < reply->values[i].size; j++)
            sum += data[j];
    }
    for (unsigned i = 0; i < reply->explanation_count; i++) {
        sum +=
            (unsigned)(strlen(reply->explanations[i].node) + strlen(reply->explanations[i].role) +
                       strlen(reply->explanations[i].verdict));
    }
    for (size_t i = 0; i < reply->context.size; i++)
        sum += ((const uint8_t *)reply->context.data)[i];
    for (const char *at = reply->message; *at; at++)
        must((uint8_t)*at >= ' ' && *at != 0x7f);
    must(strlen(reply->node) < SHOAL_NODE_SIZE && strlen(reply->code) < SHOAL_CODE_SIZE);
    must(!reply->failed || reply->value_count == 0);
    must(shoal_register_of(reply).value.size <= reply->result.size);
    looked_at = sum;
    world->answered++;
    shoal_reply_fini(reply);
}

static void take_all(struct world *world)
{
    struct shoal_reply reply;

    while (client_take(&world->client, 0, &reply))
        look_at(world, &reply, reply.tag);
}

static struct peer *peer_of(struct world *world, uint64_t link)
{
    for (unsigned i = 0; i < LINKS_MAX; i++) {
        if (world->peers[i].link == link)
            return &world->peers[i];
    }
    return NULL;
}

/* Takes what the machine sends, as a node would, and remembers the ids. */
static void hear(struct world *world, struct peer *peer)
{
    struct rpc_refusal refusal;
    struct rpc_request request;
    struct bytes output = client_output(&world->client, peer->link);
    size_t size;

    while (output.size) {
        must(message_size(output, &scan_request, &size, NULL) == 0);
        must(rpc_request_decode(bytes_of(output.data, size), &request, &refusal) != RPC_E_GARBAGE);
        peer->heard[peer->heard_count++ % HEARD_MAX] = request.id;
        client_sent(&world->client, peer->link, size, world->now_us);
        output = client_output(&world->client, peer->link);
    }
}

static void step(struct world *world, enum client_event_kind kind, uint64_t link,
                 struct bytes bytes)
{
    const struct client_event event = {.kind = kind,
                                       .now_us = world->now_us,
                                       .link = link,
                                       .bytes = bytes,
                                       .reason = "broke the connection"};

    client_step(&world->client, &event, &world->effects);
}

/* A dial that finds no room here fails at once, as it does where there are too many open files. */
static void carry_out(struct world *world)
{
    for (unsigned i = 0; i < world->effects.count && i < WAKES_MAX; i++) {
        const struct client_effect effect = world->effects.at[i];
        struct peer *peer = peer_of(world, effect.link);
        struct peer *room = peer_of(world, 0);

        switch (effect.kind) {
        case CLIENT_DIAL:
            must(!peer);
            if (!client_address(&world->client, effect.link))
                break; /* it was given up meanwhile */
            client_resolved(&world->client, effect.link, (unsigned)(effect.link >> 17) % 4);
            if (room)
                *room = (struct peer){.link = effect.link};
            else
                step(world, CLIENT_CLOSED, effect.link, bytes_of(NULL, 0));
            break;
        case CLIENT_SEND:
            if (peer)
                hear(world, peer);
            break;
        case CLIENT_HANG_UP:
            if (peer)
                *peer = (struct peer){0};
            break;
        }
    }
    must(world->effects.count < WAKES_MAX);
    world->effects.count = 0;
}

static void pass_time(struct world *world, uint64_t us)
{
    const uint64_t end_us = world->now_us + us;
    unsigned wakes = 0;

    while (client_wake_us(&world->client) <= end_us) {
        must(wakes++ < WAKES_MAX);
        world->now_us = MAX(world->now_us, client_wake_us(&world->client));
        step(world, CLIENT_TICK, 0, bytes_of(NULL, 0));
        carry_out(world);
    }
    world->now_us = end_us;
}

static void submit_register(struct world *world)
{
    const uint8_t bits = reader_u8(&world->script);
    const struct shoal_register_request request = {
        .method = SHOAL_REGISTER_GET + bits % 5,
        .bucket = {"b", 1},
        .key = {"kk", 1 + bits / 5 % 2},
        .options = {.condition = bits / 10 % 4, .timeout_ms = reader_u8(&world->script) * 100U},
        .once = bits >= 240};
    uint64_t id;

    world->taken +=
        client_submit_register(&world->client, &request, world->now_us, &world->effects, &id) == 0;
}

static void submit(struct world *world)
{
    static const uint8_t text[] = "0123456789abcdef";
    const uint8_t bits = reader_u8(&world->script);
    struct shoal_request request = {.method = reader_u8(&world->script) % (SHOAL_PACE + 2),
                                    .bucket = {text, bits & 7},
                                    .key = {text, reader_u8(&world->script) % sizeof(text)},
                                    .value = {text, sizeof(text)}};
    uint64_t id;

    request.once = bits & 8;
    request.options.head = request.method == SHOAL_GET && (bits & 16);
    request.options.set = request.options.head ? SHOAL_OPTION_HEAD : 0;
    request.options.timeout_ms = reader_u8(&world->script) * 100U;
    if (request.options.timeout_ms)
        request.options.set |= SHOAL_OPTION_TIMEOUT_MS;
    request.options.r = (bits & 32) ? SHOAL_ALL : 0;
    request.options.set |= (bits & 32) ? SHOAL_OPTION_R : 0;
    request.options.overwrite = bits & 64;
    request.options.set |= (bits & 64) ? SHOAL_OPTION_OVERWRITE : 0;
    request.tag = request.options.head;
    world->taken +=
        client_submit(&world->client, &request, world->now_us, &world->effects, &id) == 0;
}

/* A layout that holds together, but for what its numbers say. */
static void pack_layout(struct world *world, struct buffer *buffer)
{
    const unsigned node_count = reader_u8(&world->script) % 40, owner_count = 1 + node_count % 3;
    char address[] = "n0:1";
    uint8_t owners[16][3][2] = {0};

    for (unsigned i = 0; i < 48; i++)
        owners[i / 3][i % 3][1] = (uint8_t)(i % MAX(node_count, 1U));
    pack_map(buffer, 7);
    pack_str(buffer, "version");
    pack_uint(buffer, reader_u8(&world->script));
    pack_str(buffer, "digest");
    pack_uint(buffer, reader_u8(&world->script));
    pack_str(buffer, "seed");
    pack_bin(buffer, bytes_of(owners, HASH_KEY_SIZE));
    pack_str(buffer, "partitions");
    pack_uint(buffer, 16);
    pack_str(buffer, "owner_count");
    pack_uint(buffer, owner_count);
    pack_str(buffer, "members");
    pack_array(buffer, node_count);
    for (unsigned i = 0; i < node_count; i++) {
        address[1] = (char)('0' + i);
        pack_map(buffer, 1);
        pack_str(buffer, "address");
        pack_str(buffer, address);
    }
    pack_str(buffer, "owners");
    pack_bin(buffer, bytes_of(owners, (size_t)16 * owner_count * 2));
}

/* To hello, ping, get or put, from a node of this or another cluster or layout. */
static void pack_values(struct world *world, struct buffer *buffer)
{
    pack_map(buffer, 10);
    pack_entry_array(buffer, "methods", 1);
    pack_str(buffer, "register_commit");
    pack_entry_uint(buffer, "version", 1);
    pack_entry_uint(buffer, "value", 1);
    pack_str(buffer, "cluster_id");
    pack_str(buffer, reader_u8(&world->script) < 200 ? "0000000000000001" : "0000000000000002");
    pack_str(buffer, "clock_ms");
    pack_uint(buffer, UINT64_C(1) << reader_u8(&world->script) % 64);
    pack_str(buffer, "sizes");
    pack_array(buffer, 0);
    pack_str(buffer, "values");
    pack_array(buffer, 2);
    pack_bin(buffer, reader_bytes(&world->script, reader_u8(&world->script) % 8));
    pack_str(buffer, "value");
    pack_str(buffer, "context");
    pack_raw(buffer, reader_bytes(&world->script, reader_u8(&world->script) % 4));
    pack_str(buffer, "layout");
    pack_uint(buffer, reader_u8(&world->script));
    pack_str(buffer, "explain");
    pack_array(buffer, 2);
    pack_nil(buffer);
    pack_map(buffer, 1);
    pack_str(buffer, "node");
    pack_raw(buffer, reader_bytes(&world->script, reader_u8(&world->script) % 4));
}

enum answer_kind { ANSWER_RAW, ANSWER_VALUES, ANSWER_ERROR, ANSWER_LAYOUT };

/* To something that was asked: well formed but for what the script puts in its middle. */
static void answer(struct world *world, struct peer *peer, enum answer_kind kind)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    const unsigned which = reader_u8(&world->script) % HEARD_MAX;
    const uint32_t id = peer->heard[which];

    if (kind != ANSWER_ERROR)
        rpc_answer_begin(&buffer, id);
    if (kind == ANSWER_RAW) {
        pack_raw(&buffer, reader_bytes(&world->script, reader_u8(&world->script)));
    } else if (kind == ANSWER_VALUES) {
        pack_values(world, &buffer);
    } else if (kind == ANSWER_ERROR) {
        const uint8_t code = reader_u8(&world->script);
        struct rpc_details details = RPC_NO_DETAILS;

        details.name = code & 128 ? "after_ms" : NULL;
        details.number = UINT64_C(1) << code % 64;
        rpc_error_encode(&buffer, id, (enum rpc_error)(1 + code % RPC_CONFLICT), "no", &details);
    } else {
        pack_layout(world, &buffer);
    }
    step(world, CLIENT_BYTES, peer->link, buffer_bytes(&buffer));
}

static void play(struct world *world)
{
    const uint8_t what = reader_u8(&world->script);
    struct peer *peer = &world->peers[(what >> 4) % LINKS_MAX];

    switch (what & 15) {
    case 0:
    case 1:
        submit(world);
        break;
    case 2:
        submit_register(world);
        break;
    case 3:
    case 4:
        step(world, CLIENT_CONNECTED, peer->link, bytes_of(NULL, 0));
        break;
    case 5:
        step(world, CLIENT_BYTES, peer->link,
             reader_bytes(&world->script, reader_u8(&world->script)));
        break;
    case 6:
    case 7:
    case 8:
    case 9:
        answer(world, peer, (enum answer_kind)((what & 15) - 6));
        break;
    case 10:
        step(world, CLIENT_CLOSED, peer->link, bytes_of(NULL, 0));
        *peer = (struct peer){0};
        break;
    case 11:
        take_all(world);
        break;
    default:
        pass_time(world, reader_u8(&world->script) * UINT64_C(10000));
        break;
    }
    carry_out(world);
}

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const nodes[] = {"n0:1", "n1:1", "other:1"};
    struct world world = {.script = {.rest = bytes_of(data, size)}, .now_us = 1000000};
    const uint8_t bits = reader_u8(&world.script);
    const struct client_config config = {.nodes = nodes,
                                         .node_count = 1 + bits % 3,
                                         .lanes = 1 + (bits >> 2) % 2,
                                         .routing = !(bits & 8),
                                         .token = (bits & 16) ? "token" : NULL};

    must(hash_start() == 0);
    must(client_init(&world.client, &config) == 0);
    for (unsigned i = 0; i < EVENTS_MAX && !world.script.failed; i++)
        play(&world);
    pass_time(&world, END_US);
    must(client_under_way(&world.client) == 0);
    take_all(&world);
    must(world.answered == world.taken);
    must(world.client.pending.reply_bytes == 0 && world.client.pending.bytes == 0);
    for (unsigned i = 0; i < CLIENT_GATES; i++)
        must(world.client.gates[i] == 0);
    client_effects_fini(&world.effects);
    client_fini(&world.client);
    return 0;
}
