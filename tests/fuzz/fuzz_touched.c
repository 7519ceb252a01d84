/* SPDX-License-Identifier: Apache-2.0
 *
 * The input is read as each of the things that the method `touched` decodes: a client's parameter
 * and cursor, a loop's question and answer, and the node's answer to the tool. */
#include "node/touched/roll.h"
#include "proto/model/transaction_state.h"
#include "proto/tool/backup/whole/answer.h"

#include <stdlib.h>

static void must(bool holds)
{
    if (!holds)
        abort();
}

static void read_parameter(struct bytes bytes)
{
    CLEANUP(buffer_fini) struct buffer choice = {0};
    struct touched_parameter parameter;
    struct reader reader;
    struct bytes name;
    bool is_prefix;

    if (!touched_parameter_decode(bytes, &choice, &parameter))
        return;
    /* A client must not be able to name a prefix, because its token is checked only for the name.
     */
    for (reader = (struct reader){.rest = buffer_bytes(&choice)};
         choice_next(&reader, &name, &is_prefix);)
        must(!is_prefix && choice_has(buffer_bytes(&choice), name));
    must(!reader.failed && parameter.hold <= TOUCHED_RELEASE);
}

/* Whatever the cursor says, a loop's mark names that loop. */
static void read_cursor(struct bytes bytes)
{
    static const unsigned loop_counts[] = {1, 3};
    struct layout_member members[] = {{.id = 1}, {.id = 2}};
    const struct layout layout = {.member_count = 2, .members = members};
    CLEANUP(roll_fini) struct roll roll = {.from = &layout, .to = &layout};

    roll_init(&roll, loop_counts);
    roll_take_cursor(&roll, bytes);
    for (unsigned i = 0; i < roll.count; i++) {
        const struct touch_mark *mark = &roll.loops[i].mark;

        must(mark->member == (i == 0 ? 1 : 2) && mark->loop == (i == 0 ? 0 : i - 1));
        must(mark->loops == loop_counts[i > 0] && roll.loops[i].standing <= STANDING_SILENT);
    }
}

static void read_payloads(struct bytes bytes)
{
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct touch_question question;
    struct touch_answer answer;

    if (touch_question_decode(bytes, &question)) {
        (void)choice_has(question.choice, bytes_of_string("bank"));
        touch_question_encode(&question, &encoded);
        must(encoded.size == bytes.size && question.holder < HOLDERS);
    }
    buffer_clear(&encoded);
    if (touch_answer_decode(bytes, &answer)) {
        touch_answer_encode(&answer, &encoded);
        must(encoded.size == bytes.size);
    }
}

static void read_result(struct bytes bytes)
{
    struct touched_answer answer;
    struct bytes name, bucket, key;
    uint64_t version;

    if (!touched_answer_decode(shoal_view(bytes.data, bytes.size), &answer))
        return;
    for (struct reader reader = {.rest = answer.registers}; guest_next(&reader, &name, &version);)
        must(register_name_split(name, &bucket, &key) && name.size <= REGISTER_NAME_SIZE_MAX);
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
