/* SPDX-License-Identifier: Apache-2.0
 *
 * The demo's registers: during the storm, pairs of clients race for names, and others count. */
#include "proto/tool/demo/demo.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    WRITES_PER_SECOND = 150,
    COUNTERS = 64,
    PAUSE_US = 1000 * 1000,
    PATIENCE_US = 60 * 1000 * 1000,
    TEXT_SIZE = 16,
};

/* Writes come in threes: two claims of the same name, and an addition. */
static bool is_addition(unsigned index)
{
    return index % 3 == 2;
}

static struct shoal_register_request request_for(unsigned index, char key[static TEXT_SIZE])
{
    const bool adds = is_addition(index);

    (void)snprintf(key, TEXT_SIZE, "%u", adds ? index / 3 % COUNTERS : index / 3);
    return (struct shoal_register_request){.method = adds ? SHOAL_REGISTER_ADD : SHOAL_REGISTER_PUT,
                                           .bucket = shoal_text(adds ? "counters" : "names"),
                                           .key = shoal_text(key),
                                           .value = shoal_text(index % 3 ? "bob" : "ann"),
                                           .amount = 1,
                                           .options.condition =
                                               adds ? SHOAL_ALWAYS : SHOAL_IF_ABSENT,
                                           .tag = index};
}

static void submit(struct demo *demo, unsigned index)
{
    char key[TEXT_SIZE];
    struct shoal_register_request request = request_for(index, key);
    int r;

    memcpy(request.options.retry_of, demo->claims[index].retry_of, SHOAL_REQUEST_ID_SIZE);
    demo->claims[index].again_us = 0;
    r = shoal_register_submit(demo->routed, &request, NULL);
    assert(r == 0);
}

/* A register has no majority while two of its owners are killed. Its writes are repeated until it
 * has one. */
static void take(struct demo *demo, const struct shoal_reply *reply)
{
    struct demo_claim *claim = &demo->claims[reply->tag];

    demo_check_reply(demo, reply);
    claim->applied = !reply->failed;
    if (!reply->failed || strcmp(reply->code, "conflict") == 0) {
        demo->claims_settled++;
        return;
    }
    if (reply->may_apply == 1)
        memcpy(claim->retry_of, reply->request_id, SHOAL_REQUEST_ID_SIZE);
    demo->claims_delayed += claim->failed_us == 0;
    claim->failed_us = claim->failed_us ? claim->failed_us : shoal_now_us();
    if (shoal_now_us() < claim->failed_us + PATIENCE_US) {
        claim->again_us = shoal_now_us() + PAUSE_US;
        return;
    }
    demo_broken(demo, DEMO_STUCK, "a write to a register: %s: %s", reply->code, reply->message);
    demo->claims_settled++;
}

bool demo_claim_some(struct demo *demo, uint64_t elapsed_us)
{
    const uint64_t due = MIN(elapsed_us * WRITES_PER_SECOND / 1000000, DEMO_CLAIMS);
    const uint64_t now_us = shoal_now_us();
    struct shoal_reply reply;

    for (unsigned i = 0; i < demo->claims_sent; i++) {
        if (demo->claims[i].again_us && now_us >= demo->claims[i].again_us)
            submit(demo, i);
    }
    while (demo->claims_sent < due - due % 3)
        submit(demo, demo->claims_sent++);
    if (shoal_step(demo->routed, 0))
        return false;
    while (shoal_next(demo->routed, &reply)) {
        take(demo, &reply);
        shoal_reply_fini(&reply);
    }
    return true;
}

/* Checks the register that the write with this index has changed. */
static bool expect_value(struct demo *demo, unsigned index, struct shoal_bytes expected)
{
    const uint64_t end_us = shoal_now_us() + PATIENCE_US;
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    char key[TEXT_SIZE];
    const struct shoal_register_request write = request_for(index, key);
    struct shoal_bytes value;

    do {
        if (reply.failed && shoal_step(demo->routed, 100))
            return false;
        shoal_reply_fini(&reply);
        if (shoal_register_get(demo->routed, write.bucket, write.key, NULL, &reply))
            return false;
    } while (reply.failed && shoal_now_us() < end_us);
    value = shoal_register_of(&reply).value;
    if (!bytes_equal(bytes_of(value.data, value.size), bytes_of(expected.data, expected.size))) {
        demo_broken(demo, DEMO_REGISTER, "register %s %s is '%.*s', not '%s' %s",
                    (const char *)write.bucket.data, key, (int)value.size,
                    value.size ? (const char *)value.data : "", (const char *)expected.data,
                    reply.message);
    }
    return !reply.failed;
}

bool demo_verify_claims(struct demo *demo)
{
    const unsigned names = demo->claims_sent / 3;
    unsigned sums[COUNTERS] = {0};
    char text[TEXT_SIZE];

    for (unsigned index = 0; index < demo->claims_sent; index += 3) {
        const struct demo_claim *three = &demo->claims[index];

        sums[index / 3 % COUNTERS] += three[2].applied;
        if (three[0].applied == three[1].applied) {
            demo_broken(demo, DEMO_REGISTER, "name %u has %d winners", index / 3,
                        2 * three[0].applied);
        } else if (!expect_value(demo, index, request_for(index + three[1].applied, text).value)) {
            return false;
        }
    }
    for (unsigned i = 0; i < MIN(names, COUNTERS); i++) {
        (void)snprintf(text, sizeof(text), "%u", sums[i]);
        if (!expect_value(demo, 3 * i + 2, shoal_text(text)))
            return false;
    }
    printf("  registers: two clients raced for each of %u names, and %u additions were counted;\n"
           "  %u of these writes lacked a majority at first, and were repeated\n",
           names, names, demo->claims_delayed);
    return true;
}
