/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/members/change_elsewhere.h"

#include "proto/base/memory.h"
#include "proto/tool/io/wait.h"

enum { PATIENCE_MS = 1000 };

struct question {
    struct shoal *shoal; /* NULL: it has ended */
    const char *address;
};

/* A member that is an epoch behind may still be finishing a change that has ended elsewhere. */
static bool shows_new_change(const struct shoal_reply *reply, const json_t *known_epoch)
{
    json_auto_t *status = reply->failed ? NULL : json_of_packed(reply->result);
    const json_t *epoch = json_object_get(status, "epoch");

    return json_get_number(epoch, "wanted") > 0 ||
           (json_get_bool(epoch, "changing") &&
            json_get_number(epoch, "number") >= json_get_number(known_epoch, "number"));
}

static void end(struct question *question)
{
    shoal_close(question->shoal);
    question->shoal = NULL;
}

static void begin(const struct tool *tool, struct question *question)
{
    const struct shoal_request request = {.method = SHOAL_STATUS};

    if (tool_open_member(tool, question->address, &question->shoal) != 0 ||
        shoal_submit(question->shoal, &request, NULL) != 0 || shoal_step(question->shoal, 0) != 0)
        end(question);
}

/* Returns true if the member has answered, and knows of a new change. */
static bool advance(struct question *question, const json_t *known_epoch)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    if (!question->shoal || shoal_step(question->shoal, 0) != 0 ||
        !shoal_next(question->shoal, &reply))
        return false;
    end(question);
    return shows_new_change(&reply, known_epoch);
}

/* Waits until some handle has work to do. Returns false if no answer is left to wait for, or the
 * time is over. */
static bool await_any(const struct question *questions, unsigned count, uint64_t until_us)
{
    CLEANUP(mem_freep) int *fds = mem_alloc((count + 1) * sizeof(*fds));
    CLEANUP(mem_freep) bool *readable = mem_alloc((count + 1) * sizeof(*readable));
    const uint64_t now_us = shoal_now_us();
    uint64_t us = until_us - MIN(now_us, until_us);
    unsigned open = 0;

    for (unsigned i = 0; i < count; i++) {
        const struct shoal *shoal = questions[i].shoal;
        const int wait_ms = shoal ? shoal_wait_ms(shoal) : -1;

        if (shoal)
            fds[open++] = shoal_fd(shoal);
        if (wait_ms >= 0)
            us = MIN(us, (uint64_t)wait_ms * 1000);
    }
    if (open == 0 || now_us >= until_us)
        return false;
    wait_any_readable(fds, open, us, readable);
    return true;
}

static bool is_other_member(const json_t *member, const json_t *status)
{
    return tool_owns_data(member) &&
           !json_has_string(member, "name", json_get_string(status, "node"));
}

const char *change_find_elsewhere(const struct tool *tool, const json_t *status)
{
    const json_t *members = json_object_get(status, "members");
    const uint64_t until_us = shoal_now_us() + PATIENCE_MS * UINT64_C(1000);
    CLEANUP(mem_freep)
    struct question *questions = mem_alloc((json_array_size(members) + 1) * sizeof(*questions));
    const char *found = NULL;
    unsigned count = 0;

    JSON_EACH (member, members) {
        if (is_other_member(member, status) && shoal_now_us() < until_us) {
            questions[count].address = json_get_string(member, "address");
            begin(tool, &questions[count++]);
        }
    }
    do {
        for (unsigned i = 0; i < count; i++) {
            if (advance(&questions[i], json_object_get(status, "epoch")))
                found = questions[i].address;
        }
    } while (!found && await_any(questions, count, until_us));
    for (unsigned i = 0; i < count; i++)
        end(&questions[i]);
    return found;
}
