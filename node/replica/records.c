/* SPDX-License-Identifier: Apache-2.0
 *
 * The replica: reads and read-modify-writes of one record at a time, for this node's coordinators
 * and for its peers. One code path applies state, wherever it comes from. */
#include "node/machine.h"
#include "proto/memory.h"

enum {
    STARTED_TOGETHER = 8,
};

static uint64_t lock_of(const struct store_key *key)
{
    uint64_t lock = (key->position << 1) | (key->space == STORE_HINT);

    return lock ? lock : 1;
}

void replica_list_add(struct replica_list *list, struct replica_op *op)
{
    op->behind = NULL;
    if (list->first)
        list->last->behind = op;
    else
        list->first = op;
    list->last = op;
    list->count++;
}

struct replica_op *replica_list_take(struct replica_list *list)
{
    struct replica_op *op = list->first;

    list->first = op->behind;
    list->count--;
    return op;
}

void replica_list_move(struct replica_list *to, struct replica_list *from)
{
    while (from->first)
        replica_list_add(to, replica_list_take(from));
}

void replica_begin(struct node *node, struct replica_op *op)
{
    struct replica_op *holder = op->exclusive ? map_get(&node->locks, lock_of(&op->key)) : NULL;

    op->next = NULL;
    op->last = op;
    if (holder) {
        holder->last->next = op;
        holder->last = op;
        return;
    }
    if (op->exclusive)
        map_set(&node->locks, lock_of(&op->key), op);
    replica_list_add(&node->starting, op);
}

/* The next one that waits for the key has it from now on. */
static void finish(struct node *node, struct replica_op *op, int outcome,
                   const struct store_record *record)
{
    struct replica_op *waiting = op->next;

    if (waiting) {
        waiting->last = op->last;
        map_set(&node->locks, lock_of(&op->key), waiting);
    } else if (op->exclusive) {
        (void)map_remove(&node->locks, lock_of(&op->key));
    }
    op->run(node, op, outcome, outcome == 0 ? record : NULL);
    if (waiting)
        replica_list_add(&node->starting, waiting);
}

static void start_first(struct node *node)
{
    struct replica_op *op = replica_list_take(&node->starting);
    struct store_record record;
    int r;

    op->token = ++node->next_token;
    if (op->deadline_ms > 0 && node->now_ms >= op->deadline_ms) {
        finish(node, op, REPLICA_E_OVERLOADED, NULL);
        return;
    }
    if (node->unsent > 0 && replica_waits_for_link(node, op))
        return;
    r = store_read(node->store, &op->key, op->token, node->effects, &record);
    if (op->link && (r == 0 || r == STORE_E_PENDING))
        replica_count_unsent(node, op, record.object.size);
    if (r == STORE_E_PENDING)
        map_set(&node->reads, op->token, op);
    else if (r == STORE_E_LATER)
        replica_list_add(&node->large, op);
    else
        finish(node, op, r, &record);
}

/* Where a record lies is hardly ever in the processor's cache, and to fetch the places of several
 * at the same time takes little longer than to fetch one. */
void replica_start(struct node *node, bool all)
{
    while (node->starting.first && (all || node->starting.count >= STARTED_TOGETHER)) {
        struct replica_op *op = node->starting.first;

        for (unsigned i = 0; i < STARTED_TOGETHER && op; i++, op = op->behind)
            store_expect(node->store, &op->key);
        for (unsigned i = 0; i < STARTED_TOGETHER && node->starting.first; i++)
            start_first(node);
    }
}

void replica_turn_begin(struct node *node)
{
    store_turn_begin(node->store);
    if (node->large.count == 0)
        return;
    replica_list_move(&node->large, &node->starting);
    node->starting = node->large;
    node->large = (struct replica_list){0};
}

void replica_read_done(struct node *node, const struct store_result *result)
{
    struct replica_op *op = map_remove(&node->reads, result->token);

    assert(op != NULL);
    finish(node, op, result->outcome, &result->record);
}

struct bytes bytes_place(uint8_t **at, struct bytes bytes)
{
    struct bytes placed = bytes_of(*at, bytes.size);

    if (bytes.size)
        memcpy(*at, bytes.data, bytes.size);
    *at += bytes.size;
    return placed;
}

uint64_t replica_memory(const struct node *node)
{
    return (node->store ? store_memory(node->store) : 0) + recent_memory(node->recent) +
           node->inflight_bytes + node->peer_bytes;
}

uint32_t replica_outcome(const struct node *node, int outcome)
{
    switch (outcome) {
    case 0:
        return MESSAGE_DONE;
    case STORE_E_ABSENT:
        return MESSAGE_ABSENT;
    case STORE_E_FULL:
        return store_floor(node->store) == STORE_FLOOR_RESERVE ? MESSAGE_DISK_FULL
                                                               : MESSAGE_OVERLOADED;
    case STORE_E_FAILED:
        return MESSAGE_DISK_FAILED;
    case REPLICA_E_OVERLOADED:
        return MESSAGE_OVERLOADED;
    case REPLICA_E_MEMORY:
        return MESSAGE_MEMORY_FULL;
    default:
        return MESSAGE_UNREADABLE;
    }
}

void replica_fini(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;

    while (map_next(&node->links, &cursor, &entry))
        replica_list_move(&node->starting, &((struct link *)entry.value)->waiting);
    replica_list_move(&node->starting, &node->large);
    cursor = 0;
    while (map_next(&node->reads, &cursor, &entry))
        serve_free_ops(entry.value);
    while (node->starting.first)
        serve_free_ops(replica_list_take(&node->starting));
    serve_free_ops(TAKE(node->spare_op));
    map_fini(&node->reads);
    map_fini(&node->locks);
}
