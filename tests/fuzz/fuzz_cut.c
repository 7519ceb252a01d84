/* SPDX-License-Identifier: Apache-2.0
 *
 * The input is read as each of the things that the method `cut` decodes: a client's parameter and
 * cursor, a loop's question and reply, and the node's answer to the tool. */
#include "node/cutting/roll.h"
#include "proto/wire/formers.h"

#include <stdlib.h>

static void must(bool holds)
{
    if (!holds)
        abort();
}

static void read_parameter(struct bytes bytes)
{
    CLEANUP(buffer_fini) struct buffer choice = {0};
    struct cut_parameter parameter;
    struct reader reader;
    struct bytes name;
    bool is_prefix;

    if (!cut_parameter_decode(bytes, &choice, &parameter))
        return;
    /* A client must not be able to name a prefix, because its token is checked only for the name.
     */
    for (reader = (struct reader){.rest = buffer_bytes(&choice)};
         choice_next(&reader, &name, &is_prefix);)
        must(!is_prefix && choice_has(buffer_bytes(&choice), name));
    must(!reader.failed && parameter.step <= CUT_END);
}

/* Whatever the cursor says, a loop's mark names that loop. */
static void read_cursor(struct bytes bytes)
{
    static const unsigned loop_counts[] = {1, 3};
    struct layout_member members[] = {{.id = 1}, {.id = 2}};
    const struct layout layout = {.member_count = 2, .members = members};
    CLEANUP(roll_fini) struct roll roll = {.layout = &layout};

    roll_init(&roll, loop_counts);
    roll_take_cursor(&roll, bytes);
    for (unsigned i = 0; i < roll.count; i++) {
        const struct loop_mark *mark = &roll.loops[i].mark;

        must(mark->member == (i == 0 ? 1 : 2) && mark->loop == (i == 0 ? 0 : i - 1));
        must(mark->loops == loop_counts[i > 0] && roll.loops[i].standing <= STANDING_SILENT);
    }
}

static void read_payloads(struct bytes bytes)
{
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct cut_question question;
    struct cut_reply reply;
    struct bytes name;

    if (cut_question_decode(bytes, &question)) {
        for (struct reader names = {.rest = question.names}; cut_names_next(&names, &name);)
            (void)choice_has_register(question.cut.choice, name);
        cut_question_encode(&question, &encoded);
        must((encoded.size == bytes.size || question.order == ORDER_ASK) &&
             question.cut.kind < CUT_KINDS);
    }
    buffer_clear(&encoded);
    if (cut_reply_decode(bytes, &reply)) {
        cut_reply_encode(&reply, &encoded);
        must(encoded.size == bytes.size || reply.id == 0);
    }
}

static void read_result(struct bytes bytes)
{
    CLEANUP(former_homes_fini) struct former_homes homes = {0};
    struct former_choice choice = {0};
    struct cut_answer answer;
    struct former former;

    if (!cut_answer_decode(bytes, &answer))
        return;
    for (struct reader reader = {.rest = answer.formers}; former_next(&reader, &former);)
        former_homes_take(&homes, &former);
    former_homes_close(&homes);
    for (struct reader reader = {.rest = answer.formers}; former_next(&reader, &former);) {
        must(former.name.size <= REGISTER_NAME_SIZE_MAX);
        if (former_choice_add(&choice, &homes, &former))
            must(former_outcome(&former, &homes).version < UINT64_MAX);
    }
}

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes bytes = bytes_of(data, size);

    read_parameter(bytes);
    read_cursor(bytes);
    read_payloads(bytes);
    read_result(bytes);
    return 0;
}
