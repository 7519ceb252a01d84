/* SPDX-License-Identifier: Apache-2.0
 *
 * The client machine, and the nodes that its tests play. */
#pragma once

#include "proto/base/memory.h"
#include "proto/client/lib/client.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { SECOND = 1000 * 1000, NODES = 3, PARTITIONS = 16 };

static const uint64_t epoch_us = UINT64_C(1700000000000000);

static const char *const node_names[NODES] = {"n1:1", "n2:2", "n3:3"};
static const char own_cluster[] = "00000000000003e9"; /* the digest of layout 1 */

/* What the machine sent last, taken off its link. */
struct heard {
    bool any;
    uint64_t link;
    struct rpc_request request;
    struct buffer bytes; /* that `request` looks into */
};

struct fixture {
    struct client client;
    struct client_effects effects;
    uint64_t now_us;
    struct heard heard;
};

static inline void start(struct fixture *f, unsigned node_count, bool routing)
{
    const struct client_config config = {.nodes = node_names,
                                         .node_count = node_count,
                                         .lanes = 1,
                                         .routing = routing,
                                         .epoch_us = epoch_us};

    *f = (struct fixture){.now_us = SECOND};
    assert_int_equal(hash_start(), 0);
    assert_int_equal(client_init(&f->client, &config), 0);
}

static inline void finish(struct fixture *f)
{
    buffer_fini(&f->heard.bytes);
    client_effects_fini(&f->effects);
    client_fini(&f->client);
}

static inline void step(struct fixture *f, enum client_event_kind kind, uint64_t link,
                        struct bytes bytes)
{
    const struct client_event event = {.kind = kind,
                                       .now_us = f->now_us,
                                       .link = link,
                                       .bytes = bytes,
                                       .reason = "broke the connection"};

    client_step(&f->client, &event, &f->effects);
}

static inline void wait_us(struct fixture *f, uint64_t us)
{
    const uint64_t end_us = f->now_us + us;

    while (client_wake_us(&f->client) <= end_us) {
        f->now_us = MAX(f->now_us, client_wake_us(&f->client));
        step(f, CLIENT_TICK, 0, bytes_of(NULL, 0));
    }
    f->now_us = end_us;
}

/* Takes the first effect of this kind off the list; its link, or 0. */
static inline uint64_t effect_of(struct fixture *f, enum client_effect_kind kind)
{
    for (unsigned i = 0; i < f->effects.count; i++) {
        const uint64_t link = f->effects.at[i].link;

        if (f->effects.at[i].kind != kind)
            continue;
        f->effects.count--;
        for (unsigned j = i; j < f->effects.count; j++)
            f->effects.at[j] = f->effects.at[j + 1];
        return link;
    }
    return 0;
}

/* The next request that the machine wants sent on any link. */
static const struct rpc_request *hear(struct fixture *f)
{
    struct rpc_refusal refusal;
    struct bytes output = {0};
    uint64_t link = f->heard.link;
    size_t size;

    if (link)
        output = client_output(&f->client, link);
    while (output.size == 0) {
        link = effect_of(f, CLIENT_SEND);
        if (!link)
            return NULL;
        output = client_output(&f->client, link);
    }
    f->heard.link = link;
    assert_int_equal(message_size(output, &scan_request, &size, NULL), 0);
    buffer_clear(&f->heard.bytes);
    buffer_append(&f->heard.bytes, output.data, size);
    client_sent(&f->client, link, size, f->now_us);
    assert_int_equal(rpc_request_decode(buffer_bytes(&f->heard.bytes), &f->heard.request, &refusal),
                     0);
    return &f->heard.request;
}

static inline void answer_bytes(struct fixture *f, uint64_t link, const struct buffer *buffer)
{
    step(f, CLIENT_BYTES, link, buffer_bytes(buffer));
}

enum { RELEASE_ENTRIES = 2 };

/* Packs the entries that the answer to `hello` has at every supported release. */
static inline void pack_release(struct buffer *buffer)
{
    pack_entry_str(buffer, "region", "default");
    pack_entry_array(buffer, "methods", 1);
    pack_str(buffer, "register_commit");
}

/* Answers a get, and hello, ping, and a put well enough. */
static inline void answer(struct fixture *f, uint64_t link, uint32_t id)
{
    const bool is_hello = f->heard.request.method == RPC_HELLO && f->heard.request.id == id;
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    rpc_answer_begin(&buffer, id);
    pack_map(&buffer, is_hello ? 1 + RELEASE_ENTRIES : 1);
    if (is_hello)
        pack_release(&buffer);
    pack_str(&buffer, "values");
    pack_array(&buffer, 0);
    answer_bytes(f, link, &buffer);
}

static inline void answer_error(struct fixture *f, uint64_t link, uint32_t id, enum rpc_error error)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    rpc_error_encode(&buffer, id, error, "no", NULL);
    answer_bytes(f, link, &buffer);
}

static inline void refuse_next(struct fixture *f, enum rpc_error error, int may_apply)
{
    const struct rpc_details details = RPC_MAY_APPLY(may_apply);
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    assert_non_null(hear(f));
    rpc_error_encode(&buffer, f->heard.request.id, error, "no", &details);
    answer_bytes(f, f->heard.link, &buffer);
}

static inline void pack_str_or_nil(struct buffer *buffer, const char *text)
{
    if (text)
        pack_str(buffer, text);
    else
        pack_nil(buffer);
}

/* Answers the hello that was heard last. */
static inline void answer_hello(struct fixture *f, const char *cluster_id)
{
    static const char *const path[] = {"buckets", "latest", "lww"};
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    assert_int_equal(f->heard.request.method, RPC_HELLO);
    rpc_answer_begin(&buffer, f->heard.request.id);
    pack_map(&buffer, 2 + RELEASE_ENTRIES);
    pack_release(&buffer);
    pack_str(&buffer, "cluster_id");
    pack_str_or_nil(&buffer, cluster_id);
    pack_str(&buffer, "defaults");
    for (unsigned i = 0; i < ARRAY_SIZE(path); i++) {
        pack_map(&buffer, 1);
        pack_str(&buffer, path[i]);
    }
    pack_bool(&buffer, true);
    answer_bytes(f, f->heard.link, &buffer);
}

/* Node i + k (mod NODES) owns partition i as number k, two owners each. */
static inline void answer_layout(struct fixture *f, uint64_t link, uint32_t id, uint64_t version,
                                 unsigned node_count)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    CLEANUP(buffer_fini) struct buffer owners = {0};
    const uint8_t seed[HASH_KEY_SIZE] = {0};

    for (unsigned i = 0; i < PARTITIONS; i++) {
        const uint8_t row[] = {0, (uint8_t)(i % node_count), 0, (uint8_t)((i + 1) % node_count)};

        buffer_append(&owners, row, sizeof(row));
    }
    rpc_answer_begin(&buffer, id);
    pack_map(&buffer, 7);
    pack_str(&buffer, "version");
    pack_uint(&buffer, version);
    pack_str(&buffer, "digest");
    pack_uint(&buffer, 1000 + version);
    pack_str(&buffer, "seed");
    pack_bin(&buffer, bytes_of(seed, sizeof(seed)));
    pack_str(&buffer, "partitions");
    pack_uint(&buffer, PARTITIONS);
    pack_str(&buffer, "owner_count");
    pack_uint(&buffer, 2);
    pack_str(&buffer, "members");
    pack_array(&buffer, node_count);
    for (unsigned i = 0; i < node_count; i++) {
        pack_map(&buffer, 1);
        pack_str(&buffer, "address");
        pack_str(&buffer, node_names[i]);
    }
    pack_str(&buffer, "owners");
    pack_bin(&buffer, buffer_bytes(&owners));
    answer_bytes(f, link, &buffer);
}

/* Lets one dial succeed and the node greet; the link. */
static inline uint64_t let_connect(struct fixture *f)
{
    const uint64_t link = effect_of(f, CLIENT_DIAL);
    const struct rpc_request *request;

    assert_true(link != 0);
    step(f, CLIENT_CONNECTED, link, bytes_of(NULL, 0));
    f->heard.link = link;
    request = hear(f);
    assert_non_null(request);
    answer_hello(f, own_cluster);
    return link;
}

static inline uint64_t submit(struct fixture *f, enum shoal_method method, const char *key)
{
    const struct shoal_request request = {.method = method,
                                          .bucket = {"b", 1},
                                          .key = {key, strlen(key)},
                                          .value = {"v", method == SHOAL_PUT}};
    uint64_t id = 0;

    assert_int_equal(client_submit(&f->client, &request, f->now_us, &f->effects, &id), 0);
    return id;
}

/* One node that is up, without routing. */
static inline uint64_t start_with_one(struct fixture *f)
{
    struct shoal_reply reply;
    uint64_t link;

    start(f, 1, false);
    (void)submit(f, SHOAL_PING, "");
    link = let_connect(f);
    answer(f, link, hear(f)->id);
    assert_true(client_take(&f->client, 0, &reply));
    shoal_reply_fini(&reply);
    return link;
}

/* Every node is up and the layout is known: links by node. */
static inline void start_with_all(struct fixture *f, uint64_t links[static NODES])
{
    const struct rpc_request *request;
    struct shoal_reply reply;
    unsigned index;

    start(f, NODES, true);
    (void)submit(f, SHOAL_PING, "");
    for (unsigned i = 0; i < NODES; i++) {
        const uint64_t link = let_connect(f);

        assert_non_null(endpoints_link(&f->client.endpoints, link, &index));
        links[index] = link;
        while ((request = hear(f))) {
            if (request->method == RPC_LAYOUT)
                answer_layout(f, f->heard.link, request->id, 1, NODES);
            else
                answer(f, f->heard.link, request->id);
        }
    }
    assert_true(client_take(&f->client, 0, &reply));
    shoal_reply_fini(&reply);
    assert_int_equal(f->client.route.partitions, PARTITIONS);
}

static inline unsigned owner_of(const struct fixture *f, const char *key, unsigned rank)
{
    const uint16_t *owners =
        route_owners(&f->client.route, bytes_of_string("b"), bytes_of_string(key));

    return owners[rank];
}

static inline void expect_reply(struct fixture *f, uint64_t id, const char *code)
{
    struct shoal_reply reply;

    assert_true(client_take(&f->client, id, &reply));
    assert_string_equal(reply.code, code);
    assert_int_equal(reply.failed, code[0] != '\0');
    shoal_reply_fini(&reply);
}
