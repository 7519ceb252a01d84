/* SPDX-License-Identifier: Apache-2.0
 *
 * The input is read in three ways: as a client's items, as the result of a step, and as a series of
 * steps for one register, each preceded by its size. Whatever the steps are, the register's state
 * must stay one that every owner can decode. */
#include "proto/model/transaction_step.h"
#include "proto/wire/rpc_transaction.h"

#include <stdlib.h>

static void must(bool holds)
{
    if (!holds)
        abort();
}

static void check_refusal(const struct rpc_refusal *why)
{
    must(why->error == RPC_BAD_REQUEST || why->error == RPC_TOO_LARGE);
    for (const char *at = why->message; *at; at++) /* it goes into logs */
        must(*at >= 0x20 && *at < 0x7f);
}

/* Each item that a client may send must make a step that its proposer accepts. */
static void read_items(struct bytes bytes, enum rpc_method method)
{
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct rpc_refusal why;
    struct rpc_item item;
    struct reader items;
    struct step step;
    const unsigned count = rpc_items_open(bytes, &items, &why);

    must(count <= RPC_TRANSACTION_ITEMS_MAX);
    if (count == 0)
        check_refusal(&why);
    for (unsigned i = 0; i < count; i++) {
        if (rpc_item_decode(&items, method, i, &item, &why) != 0) {
            check_refusal(&why);
            return;
        }
        must(item.bucket.size > 0 && item.key.size > 0);
        must((item.write.action == REGISTER_GET) == (method == RPC_REGISTER_SNAPSHOT));
        must(item.write.action != REGISTER_CHECK || item.write.condition != REGISTER_ALWAYS);
        buffer_clear(&encoded);
        step_encode(&(struct step){.kind = STEP_LOCK, .write = item.write}, &encoded);
        must(step_decode(buffer_bytes(&encoded), &step));
        must(step.write.condition == item.write.condition && step.write.match == item.write.match);
    }
}

static void apply_steps(struct bytes bytes)
{
    const struct register_rules rules = {.wall_ms = 1000000,
                                         .purge_delay_ms = 60000,
                                         .epoch = 1,
                                         .epoch_versions = REGISTER_EPOCH_VERSIONS,
                                         .receipts_max = 4};
    CLEANUP(register_state_fini) struct register_state state = {0};
    CLEANUP(buffer_fini) struct buffer stored = {0};
    struct reader reader = {.rest = bytes};
    struct register_record record = {0};
    struct register_view view;
    struct step step;

    while (step_decode(reader_bytes(&reader, reader_u8(&reader)), &step)) {
        struct buffer next = {0};

        register_state_load(&state, &record, &rules);
        (void)step_apply(&state, &step, &rules);
        register_state_save(&state, &rules, &next);
        must(register_view_of(buffer_bytes(&next), &view));
        buffer_fini(&stored);
        stored = next;
        record = (struct register_record){.step = 1, .state = buffer_bytes(&stored)};
    }
}

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes bytes = bytes_of(data, size);
    struct register_outcome outcome;
    struct bytes shown;

    read_items(bytes, RPC_REGISTER_COMMIT);
    read_items(bytes, RPC_REGISTER_SNAPSHOT);
    if (rpc_step_result_read(bytes, &outcome, &shown))
        must(outcome.verdict != REGISTER_BLOCKED && shown.size > 0);
    (void)transaction_due_ms(bytes, bytes);
    apply_steps(bytes);
    return 0;
}
