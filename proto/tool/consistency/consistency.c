/* SPDX-License-Identifier: Apache-2.0
 *
 * The command `shoal consistency` (survey.h). The keys of each run have a random name, so it
 * touches neither those of users nor those of another run. It deletes them at its end. */
#include "proto/base/memory.h"
#include "proto/tool/consistency/survey.h"
#include "proto/tool/io/interrupt.h"
#include "proto/tool/io/secret_file.h"

#include <inttypes.h>

#define BUCKET_DEFAULT "shoal-consistency"

enum { SECONDS_DEFAULT = 10, RATE_DEFAULT = 1000 };

enum exit_code survey_failed(const struct survey *survey, const struct shoal_reply *reply)
{
    tool_failed(survey->tool, reply);
    if (strcmp(reply->code, "unauthorized") == 0) {
        tool_complain("the measurement needs a token that may write to the bucket %.*s; --bucket "
                      "chooses another one",
                      (int)survey->bucket.size, (const char *)survey->bucket.data);
    }
    return TOOL_ERROR;
}

bool survey_await(struct shoal *shoal, struct shoal_reply *ret_reply)
{
    while (!shoal_next(shoal, ret_reply)) {
        const int r = shoal_step(shoal, -1);

        if (r) {
            tool_refused(r);
            return false;
        }
    }
    return true;
}

static int name_keys(struct survey *survey)
{
    uint8_t run[sizeof(uint64_t)] = {0};
    const int r = secret_draw(run, sizeof(run));

    for (unsigned i = 0; i < SURVEY_KEYS; i++) {
        (void)snprintf(survey->keys[i].name, sizeof(survey->keys[i].name),
                       "shoal-consistency-%016" PRIx64 "-%u", bytes_load64(run), i);
    }
    return r;
}

/* Deletes the survey's keys, and returns how many are left. */
static unsigned delete_keys_at(struct survey *survey, enum shoal_quorum owners)
{
    struct shoal *shoal = survey->tool->shoal;
    struct shoal_request request = {.method = SHOAL_DELETE,
                                    .bucket = survey->bucket,
                                    .options = survey->tool->arguments.options};
    struct shoal_reply reply;
    unsigned left = 0, waiting = 0;

    request.options.set |= SHOAL_OPTION_R | SHOAL_OPTION_PR | SHOAL_OPTION_W | SHOAL_OPTION_PW;
    request.options.r = request.options.pr = request.options.pw = owners;
    request.options.w = owners == SHOAL_ALL ? SHOAL_EACH_QUORUM : owners;
    for (unsigned i = 0; i < SURVEY_KEYS; i++) {
        request.key = shoal_text(survey->keys[i].name);
        request.tag = i;
        left += survey->keys[i].written;
        waiting += survey->keys[i].written && shoal_submit(shoal, &request, NULL) == 0;
    }
    for (; waiting > 0 && survey_await(shoal, &reply); waiting--) {
        survey->keys[reply.tag].written = reply.failed;
        left -= !reply.failed;
        shoal_reply_fini(&reply);
    }
    return left;
}

/* A delete removes only the values that it has read, so this uses the largest quorum that works. */
static enum exit_code delete_keys(struct survey *survey)
{
    static const enum shoal_quorum quorums[] = {SHOAL_ALL, SHOAL_QUORUM, SHOAL_ONE};
    unsigned left = 0;

    for (unsigned i = 0; i < ARRAY_SIZE(quorums); i++)
        left = delete_keys_at(survey, quorums[i]);
    if (left == 0)
        return TOOL_OK;
    return tool_complain(
        "%u of the measurement's keys could not be deleted, and will expire within %d s", left,
        SURVEY_TTL_S);
}

static enum exit_code report(const struct survey *survey)
{
    uint64_t samples = 0;

    if (interrupted())
        return tool_complain("the measurement was interrupted, so it has no result");
    for (unsigned i = 0; i < survey->pair_count; i++)
        samples += survey->pairs[i].read_us.count;
    if (samples == 0)
        return tool_complain("nothing could be measured: %s", survey->pairs[0].failure);
    if (survey->tool->arguments.json)
        json_print(survey_json(survey));
    else
        survey_print(survey);
    return TOOL_OK;
}

static enum exit_code run(struct survey *survey)
{
    const struct arguments *arguments = &survey->tool->arguments;
    const int r = name_keys(survey);
    enum exit_code code, deleted;

    if (r)
        return tool_refused(r);
    if (survey_find_routes(survey) != TOOL_OK)
        return TOOL_ERROR;
    survey_choose_pairs(survey);
    interrupt_defer();
    code = survey_measure(survey, arguments->seconds ? arguments->seconds : SECONDS_DEFAULT,
                          arguments->rate ? arguments->rate : RATE_DEFAULT);
    if (code == TOOL_OK)
        code = report(survey);
    deleted = delete_keys(survey);
    return MAX(code, deleted);
}

enum exit_code tool_consistency(struct tool *tool)
{
    CLEANUP(mem_freep) struct survey *survey = mem_alloc(sizeof(*survey));
    enum exit_code code;

    survey->tool = tool;
    survey->bucket = shoal_text(tool->arguments.bucket ? tool->arguments.bucket : BUCKET_DEFAULT);
    code = run(survey);
    for (unsigned i = 0; i < survey->node_count; i++)
        shoal_close(survey->nodes[i].shoal);
    for (unsigned i = 0; i < SURVEY_KEYS; i++)
        buffer_fini(&survey->keys[i].context);
    return code;
}
