/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps Redis clients within the gateway's memory budget (../budget.c).
 *
 * A request tells its size as it arrives, so the gateway stops reading until there is room for it.
 * The size of an answer is known only when the key has been read. If there is no room then, the
 * step is postponed: it leaves its key's queue before it has done anything, and so do the later
 * steps of its connection for that key. The connection begins no new commands, and queues those
 * steps again, in the order of their commands, as it gets room for them. A postponed step of a
 * joint turn stays at the front of its connection's backlog instead. */
#include "proto/gateway/redis/keys.h"
#include "proto/gateway/redis/script/script.h"

enum {
    /* A request is in memory three times: in the command, in libshoal's request, and in the output
     * of its link. */
    REQUEST_COPIES = 3,
    ARGUMENT_SIZE = sizeof(struct bytes) + sizeof(struct redis_step) + sizeof(struct redis_key),
};

/* --- requests --- */

size_t redis_request_memory(const struct resp_scanner *scanner)
{
    return REQUEST_COPIES * MAX(scanner->needed, scanner->size) +
           (size_t)scanner->count * ARGUMENT_SIZE;
}

bool redis_reserve_request(struct redis_session *session, size_t size)
{
    /* While earlier commands are under way, their end will free memory. */
    const bool is_stuck = session->load == 0 && (session->reserved > 0 || session->in_multi);

    if (size <= session->reserved)
        return true;
    if (!gateway_has_room(session->connection, size - session->reserved,
                          is_stuck ? GATEWAY_TO_FINISH : GATEWAY_TO_BEGIN))
        return false;
    session->connection->held += size - session->reserved;
    session->reserved = size;
    return true;
}

void redis_release_request(struct redis_session *session)
{
    session->connection->held -= session->reserved;
    session->reserved = 0;
}

/* --- answers --- */

/* Whether the command may use `size` bytes for its answer. The connection's first command has
 * priority, because answers are sent in order, and so the memory of the later ones cannot be freed
 * before it ends. */
static bool has_room(struct redis_command *root, size_t size)
{
    struct gateway_connection *connection = root->session->connection;
    const bool is_first = root == TAILQ_FIRST(&root->session->commands);
    const size_t unread = connection->output.size + connection->unsent;

    if (size <= root->reserved)
        return true;
    return unread + (is_first ? 0 : connection->held) < REDIS_OUTPUT_MAX &&
           gateway_has_room(connection, size - root->reserved,
                            is_first ? GATEWAY_TO_FINISH : GATEWAY_TO_BEGIN);
}

/* Limits `size` to what the command's answer may still grow by. An answer beyond gateway_answer_max
 * is dropped while it is built, and so needs no room. */
static size_t cap_to_answer_limit(const struct redis_command *root, size_t size)
{
    return MIN(size, gateway_answer_max(root->session->connection->gateway) - root->answer_size);
}

bool redis_answer_fits(struct redis_command *root, size_t size)
{
    return has_room(root, cap_to_answer_limit(root, size));
}

void redis_use_room(struct redis_command *root, size_t size)
{
    const size_t drawn = MIN(size, root->reserved);

    root->reserved -= drawn;
    root->session->connection->held += size - drawn;
    gateway_count_memory(root->session->connection);
}

void redis_postpone(struct redis_step *step, size_t size)
{
    struct redis_command *root = step->root;

    redis_keys_drop(step);
    step->postponed = true;
    root->wanted += MAX(size, 1);
    root->session->postponed++;
    gateway_touch(root->session->connection);
}

static void requeue_steps(struct redis_command *command)
{
    for (size_t i = 0; i < command->step_count; i++) {
        struct redis_step *step = &command->steps[i];

        if (!step->postponed)
            continue;
        step->postponed = false;
        command->session->postponed--;
        if (!step->in_backlog)
            redis_keys_queue(step);
    }
}

static bool resume(struct redis_command *root)
{
    struct gateway_connection *connection = root->session->connection;
    const size_t size = cap_to_answer_limit(root, root->wanted);
    struct redis_command *command;

    if (!has_room(root, size))
        return false;
    connection->held += size - MIN(size, root->reserved);
    root->reserved = MAX(root->reserved, size);
    root->wanted = 0;
    root->resumed_us = connection->gateway->now_us;
    requeue_steps(root);
    TAILQ_FOREACH(command, &root->queued, link)
    {
        requeue_steps(command);
    }
    return true;
}

void redis_resume(struct redis_session *session)
{
    if (session->postponed > 0 && script_rests(session))
        return;
    for (struct redis_command *root = TAILQ_FIRST(&session->commands); session->postponed > 0;
         root = TAILQ_NEXT(root, link)) {
        assert(root);
        if (root->wanted > 0 && !resume(root))
            return;
    }
}
