/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/support/history.h"

#include <stdio.h>

/* The value of an event's put: one byte, its number. Objects borrow it. */
static struct bytes value_of(unsigned number)
{
    static uint8_t values[EVENTS_MAX];

    values[number] = (uint8_t)number;
    return bytes_of(&values[number], 1);
}

uint64_t history_values(const struct object *object)
{
    uint64_t found = 0;

    for (unsigned i = 0; i < object->version_count; i++)
        found |= history_bit(*object->versions[i].value.data);
    return found;
}

unsigned history_below(struct history *history, unsigned bound)
{
    return (unsigned)prng_below(&history->prng, bound);
}

void history_violate(struct history *history, enum history_violation violation)
{
    if (history->traced && !(history->violations & violation))
        (void)fprintf(stderr, "    violation %#x\n", (unsigned)violation);
    history->violations |= violation;
}

/* The model. */

static uint64_t model_killed(const struct history *history, uint64_t events)
{
    uint64_t killed = 0;

    for (unsigned i = 0; i < history->event_count; i++)
        killed |= events & history_bit(i) ? history->events[i].kills : 0;
    return killed;
}

uint64_t history_live(const struct history *history, uint64_t events)
{
    uint64_t killed = model_killed(history, events);
    uint64_t live = 0;

    for (unsigned i = 0; i < history->event_count; i++) {
        const struct history_event *event = &history->events[i];

        if ((events & history_bit(i)) && event->is_put && !(killed & history_bit(event->request)))
            live |= history_bit(i);
    }
    for (unsigned i = 0; i < history->event_count; i++)
        live &= events & history_bit(i) ? ~history->events[i].replaces : UINT64_MAX;
    return live;
}

static bool was_retried(const struct history *history, uint64_t events, unsigned request)
{
    for (unsigned i = 0; i < history->event_count; i++) {
        const struct history_event *event = &history->events[i];

        if ((events & history_bit(i)) && event->retried && event->request == request)
            return true;
    }
    return false;
}

struct history_event *history_add(struct history *history, uint64_t replaced, uint64_t live)
{
    struct history_event *event = &history->events[history->event_count];

    assert(history->event_count < EVENTS_MAX);
    *event = (struct history_event){.request = history->event_count, .token = NO_TOKEN};
    for (unsigned i = 0; i < history->event_count; i++) {
        if (!(replaced & history_bit(i)) || !history->events[i].is_put)
            continue;
        event->replaces |= history_bit(i);
        /* Both attempts are one value: who replaces one that is here replaces the other. */
        if (was_retried(history, replaced | (live & history_bit(i) ? live : 0),
                        history->events[i].request))
            event->kills |= history_bit(history->events[i].request);
    }
    history->event_count++;
    return event;
}

/* The checkers that look at one state. */

static void check_covered(struct history *history, const struct version_vector *clock,
                          uint64_t events)
{
    for (unsigned i = 0; i < history->event_count; i++) {
        const struct history_event *event = &history->events[i];

        if (event->is_put && !(events & history_bit(i)) && version_vector_covers(clock, event->dot))
            history_violate(history, CONTEXT_CLAIMS_UNSEEN);
    }
}

/* The puts that `event` alone makes dead. */
static uint64_t superseded(const struct history *history, const struct history_event *event)
{
    uint64_t puts = event->replaces;

    for (unsigned i = 0; i < history->event_count; i++) {
        if (event->kills & history_bit(history->events[i].request))
            puts |= history_bit(i);
    }
    return puts;
}

void history_check(struct history *history, const struct history_record *record)
{
    uint64_t live = history_live(history, record->events);
    uint64_t found = history_values(&record->object);
    uint64_t gone = found & ~live;

    if (live & ~found)
        history_violate(history, FALSE_OVERWRITE);
    for (unsigned i = 0; i < history->event_count; i++) {
        const struct history_event *event = &history->events[i];

        if ((record->events & history_bit(i)) && (gone & superseded(history, event)))
            history_violate(history, event->is_put ? FALSE_CONFLICT : DELETED_IS_BACK);
    }
    check_covered(history, &record->object.clock, record->events);
}

bool history_objects_equal(const struct object *a, const struct object *b)
{
    CLEANUP(buffer_fini) struct buffer bytes_a = {0};
    CLEANUP(buffer_fini) struct buffer bytes_b = {0};

    object_encode(a, &bytes_a);
    object_encode(b, &bytes_b);
    return bytes_equal(buffer_bytes(&bytes_a), buffer_bytes(&bytes_b));
}

/* What a node does to its record. */

static void keep_latest(struct object *object)
{
    const struct version *latest = object->versions;

    for (unsigned i = 1; i < object->version_count; i++) {
        if (object->versions[i].stamp >= latest->stamp)
            latest = &object->versions[i];
    }
    if (object->version_count > 1) {
        object->versions[0] = *latest;
        object->version_count = 1;
    }
}

void history_join(const struct history *history, struct object *object, const struct object *other)
{
    if (history->mutant == MUTANT_TOMBSTONE_IGNORED && other->version_count == 0)
        return;
    object_join(object, other);
    if (history->mutant == MUTANT_JOIN_BY_TIMESTAMP)
        keep_latest(object);
    if (history->mutant == MUTANT_DEAD_IDS_IGNORED)
        object->dead_count = 0;
}

void history_record_fini(struct history_record *record)
{
    object_fini(&record->object);
    *record = (struct history_record){0};
}

void history_record_copy(struct history_record *record, const struct history_record *other)
{
    object_fini(&record->object);
    *record = (struct history_record){.mint = other->mint, .events = other->events};
    object_join(&record->object, &other->object);
}

bool history_may_mint(const struct history_node *node)
{
    return node->record.mint.e > 0 && node->record.mint.run == node->run;
}

/* A higher counter for one of a node's own actors shows that its store is too old. */
static void notice_evidence(const struct history *history, struct history_node *node,
                            const struct version_vector *clock)
{
    struct history_record *record = &node->record;

    if (!history_may_mint(node) || version_vector_counter(clock, record->mint) <=
                                       version_vector_counter(&record->object.clock, record->mint))
        return;
    node->doubtful = false;
    if (history->mutant != MUTANT_EVIDENCE_IGNORED)
        record->mint.e = 0;
}

static struct actor mint_actor(const struct history *history, struct history_node *node)
{
    struct history_record *record = &node->record;
    bool merged = history->mutant == MUTANT_MERGE_GIVES_RIGHT;

    for (unsigned i = 0; merged && !history_may_mint(node) && i < record->object.clock.count; i++) {
        if (record->object.clock.at[i].actor.run == node->run)
            record->mint = record->object.clock.at[i].actor;
    }
    if (!history_may_mint(node))
        record->mint = (struct actor){.run = node->run, .e = ++node->e};
    return record->mint;
}

void history_receive(struct history *history, unsigned at, struct bytes bytes, uint64_t events)
{
    CLEANUP(object_fini) struct object object = {0};
    struct history_node *node = &history->nodes[at];
    bool decoded = object_decode(&object, bytes);

    assert(decoded);
    for (unsigned i = 0; i < object.version_count; i++)
        object.versions[i].value = value_of(*object.versions[i].value.data);
    if (history->mutant == MUTANT_PARTIAL_STATE_SENT && object.version_count > 1)
        object.version_count--;
    notice_evidence(history, node, &object.clock);
    history_join(history, &node->record.object, &object);
    node->record.events |= events;
    history_check(history, &node->record);
}

void history_replicate(struct history *history, unsigned at, unsigned to)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};

    object_encode(&history->nodes[at].record.object, &bytes);
    history_receive(history, to, buffer_bytes(&bytes), history->nodes[at].record.events);
}

int history_give_token(struct history *history, const struct object *object, uint64_t events)
{
    CLEANUP(context_fini) struct context context = {0};
    struct history_sent *token = &history->tokens[history->token_count];
    unsigned count = 0;

    if (history->token_count == TOKENS_MAX)
        return NO_TOKEN;
    context_of(&context, object);
    check_covered(history, &context.clock, events);
    for (unsigned i = 0; i < context.marked_count; i++) {
        const struct version *version = NULL;
        bool live = object_has_request(object, &context.marked[i], &version) && version;

        if (history->mutant != MUTANT_CONTEXT_WITHOUT_MARKS &&
            (live || history->mutant != MUTANT_CONTEXT_WITHOUT_DEAD_IDS))
            context.marked[count++] = context.marked[i];
    }
    context.marked_count = count;
    context_token_encode(&history->keys, bytes_of_string("b"), bytes_of_string("k"), &context,
                         &token->bytes);
    token->events = events;
    return (int)history->token_count++;
}

static uint64_t open_token(struct history *history, int token, struct context *context)
{
    int r;

    if (token == NO_TOKEN)
        return 0;
    r = context_token_decode(&history->keys, bytes_of_string("b"), bytes_of_string("k"),
                             buffer_bytes(&history->tokens[token].bytes), context);
    assert(r == 0);
    return history->tokens[token].events;
}

static void cut_context(struct context *context, const struct object *object)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < context->clock.count; i++) {
        if (version_vector_covers(&object->clock, context->clock.at[i]))
            context->clock.at[kept++] = context->clock.at[i];
    }
    context->clock.count = kept;
}

/* A retry must be answered "done" exactly when the request was superseded. */
static bool model_done(const struct history *history, const struct history_record *record,
                       uint64_t shown, unsigned request)
{
    return (model_killed(history, record->events) & history_bit(request)) ||
           was_retried(history, shown, request);
}

int history_put(struct history *history, unsigned at, int token, int first)
{
    CLEANUP(context_fini) struct context context = {0};
    struct history_record *record = &history->nodes[at].record;
    uint64_t live = history_live(history, record->events);
    uint64_t shown = open_token(history, token, &context);
    unsigned number = history->event_count;
    unsigned request = first == NO_EVENT ? number : (unsigned)first;
    bool replaces = token != NO_TOKEN;
    struct version version = {.stamp = 1 + history_below(history, 3)};
    struct history_event *event;

    notice_evidence(history, &history->nodes[at], &context.clock);
    if (number == EVENTS_MAX ||
        (history->nodes[at].doubtful && history_may_mint(&history->nodes[at])))
        return NO_EVENT;
    if (history->mutant == MUTANT_BLIND_PUT_REPLACES && !replaces) {
        context_of(&context, &record->object);
        replaces = true;
    }
    if (history->mutant == MUTANT_CONTEXT_CUT_TO_WHAT_IS_HELD)
        cut_context(&context, &record->object);

    version.value = value_of(number);
    version.request_id.bytes[0] = (uint8_t)request;
    version.flags = first == NO_EVENT ? 0 : VERSION_RETRY;
    version.expires_ms =
        history_below(history, 4) == 0 ? history->wall_ms + 1 + history_below(history, 50) : 0;
    version.dot.actor = mint_actor(history, &history->nodes[at]);
    version.dot.counter =
        object_next_counter(&record->object, replaces ? &context : NULL, version.dot.actor);
    if (!object_put(&record->object, replaces ? &context : NULL, &version)) {
        assert(history->mutant || model_done(history, record, shown, request));
        return NO_EVENT;
    }
    assert(history->mutant || !model_done(history, record, shown, request));

    event = history_add(history, shown, live);
    event->is_put = true;
    event->retried = first != NO_EVENT;
    event->request = request;
    event->token = token;
    event->dot = version.dot;
    for (unsigned i = 0; i < number; i++) {
        if (history->events[i].is_put && dot_compare(history->events[i].dot, version.dot) == 0)
            history_violate(history, DOT_NAMES_TWO_VALUES);
    }
    if (history->mutant == MUTANT_DEAD_IDS_IGNORED)
        record->object.dead_count = 0;
    record->events |= shown | history_bit(number);
    history_check(history, record);
    return (int)number;
}

void history_delete(struct history *history, unsigned at, int token)
{
    CLEANUP(context_fini) struct context context = {0};
    struct history_record *record = &history->nodes[at].record;
    uint64_t live = history_live(history, record->events);
    uint64_t shown = open_token(history, token, &context);

    if (token == NO_TOKEN || history->event_count == EVENTS_MAX)
        return;
    notice_evidence(history, &history->nodes[at], &context.clock);
    object_delete(&record->object, &context);
    if (history->mutant == MUTANT_DEAD_IDS_IGNORED)
        record->object.dead_count = 0;
    record->events |= shown | history_bit(history->event_count);
    (void)history_add(history, shown, live);
    history_check(history, record);
}
