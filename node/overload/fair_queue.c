/* SPDX-License-Identifier: Apache-2.0 */
#include "node/overload/fair_queue.h"

#include "proto/base/memory.h"

/* Limits the turns that a line misses, because skipping each one takes a little work. */
enum { SITS_OUT_MAX = 256 };
/* One search for a light request visits at most so many connections. The next goes on from there.
 */
enum { LIGHT_VISITS_MAX = 8 };

/* The state of one key, which the lines of all connections for that key share. */
struct fair_key {
    uint64_t name;
    unsigned lines;
    unsigned sits_out; /* the turns that those lines together have yet to miss */
};

struct fair_line {
    /* This line's place in its parent line. For a token, `place.line` is NULL. */
    struct fair_place place;
    struct fair_places places;
    uint64_t name;
    struct fair_key *key;                /* only in the line of a key */
    unsigned sits_out;                   /* for a connection: the turns that it has yet to miss */
    bool overrun;                        /* for a connection: its newest keys go first */
    unsigned lights;                     /* for a connection: how many of its requests are light */
    struct fair_lines light_connections; /* for a token: those that have such a request */
    TAILQ_ENTRY(fair_line) in_light;
};

static struct fair_line *line_at(struct fair_place *place)
{
    return CONTAINER_OF(place, struct fair_line, place);
}

void fair_queue_init(struct fair_queue *queue)
{
    *queue = (struct fair_queue){0};
    TAILQ_INIT(&queue->tokens);
    TAILQ_INIT(&queue->light_tokens);
}

void fair_queue_fini(struct fair_queue *queue)
{
    assert(fair_queue_is_empty(queue) && queue->keys.count == 0);
    map_fini(&queue->keys);
    for (unsigned level = 0; level < FAIR_LEVELS; level++)
        map_fini(&queue->lines[level]);
}

static struct fair_key *share_key(struct fair_queue *queue, uint64_t name)
{
    struct fair_key *key = map_get(&queue->keys, name);

    if (!key) {
        key = mem_alloc(sizeof(*key));
        key->name = name;
        map_set(&queue->keys, name, key);
    }
    key->lines++;
    return key;
}

static struct fair_line *line_new(struct map *lines, uint64_t name)
{
    struct fair_line *line = mem_alloc(sizeof(*line));

    line->name = name;
    TAILQ_INIT(&line->places);
    TAILQ_INIT(&line->light_connections);
    map_set(lines, name, line);
    return line;
}

static void join(struct fair_places *places, struct fair_place *place)
{
    TAILQ_INSERT_TAIL(places, place, in_line);
}

/* Two connections that ask for the same key each have their own line for it. */
static uint64_t line_name(const uint64_t names[static FAIR_LEVELS], unsigned level)
{
    return map_key(names[level] + (level == FAIR_KEY ? names[FAIR_CONNECTION] : 0));
}

bool fair_queue_has_line(const struct fair_queue *queue, const uint64_t names[static FAIR_LEVELS],
                         enum fair_level level)
{
    return map_get(&queue->lines[level], line_name(names, level)) != NULL;
}

/* Adds the request to its key's line, and creates any missing lines for its key, connection and
 * token. */
static void join_lines(struct fair_queue *queue, struct fair_place *place,
                       const uint64_t names[static FAIR_LEVELS])
{
    for (unsigned level = FAIR_LEVELS; level-- > 0; place = &place->line->place) {
        const uint64_t name = line_name(names, level);
        struct fair_line *known = map_get(&queue->lines[level], name);

        place->line = known ? known : line_new(&queue->lines[level], name);
        join(&place->line->places, place);
        if (known)
            return;
        if (level == FAIR_KEY)
            place->line->key = share_key(queue, map_key(names[FAIR_KEY]));
    }
    join(&queue->tokens, place);
}

static void join_light(struct fair_queue *queue, struct fair_line *connection)
{
    struct fair_line *token = connection->place.line;

    if (TAILQ_EMPTY(&token->light_connections))
        TAILQ_INSERT_TAIL(&queue->light_tokens, token, in_light);
    TAILQ_INSERT_TAIL(&token->light_connections, connection, in_light);
}

static void leave_light(struct fair_queue *queue, struct fair_line *connection)
{
    struct fair_line *token = connection->place.line;

    TAILQ_REMOVE(&token->light_connections, connection, in_light);
    if (TAILQ_EMPTY(&token->light_connections))
        TAILQ_REMOVE(&queue->light_tokens, token, in_light);
}

void fair_queue_add(struct fair_queue *queue, struct fair_place *place,
                    const uint64_t names[static FAIR_LEVELS])
{
    join_lines(queue, place, names);
    if (place->light && place->line->place.line->lights++ == 0)
        join_light(queue, place->line->place.line);
}

/* Returns the first line, and sends it to the back. */
static struct fair_line *take_turn(struct fair_places *places)
{
    struct fair_place *first = TAILQ_FIRST(places);

    TAILQ_REMOVE(places, first, in_line);
    TAILQ_INSERT_TAIL(places, first, in_line);
    return line_at(first);
}

static struct fair_line *take_light_turn(struct fair_lines *lines)
{
    struct fair_line *first = TAILQ_FIRST(lines);

    TAILQ_REMOVE(lines, first, in_light);
    TAILQ_INSERT_TAIL(lines, first, in_light);
    return first;
}

/* Returns the last line, and sends it to the front. */
static struct fair_line *take_newest(struct fair_places *places)
{
    struct fair_place *last = TAILQ_LAST(places, fair_places);

    TAILQ_REMOVE(places, last, in_line);
    TAILQ_INSERT_HEAD(places, last, in_line);
    return line_at(last);
}

static bool newest_go_first(struct fair_line *connection, uint64_t now_ms)
{
    const struct fair_line *oldest = line_at(TAILQ_FIRST(&connection->places));

    connection->overrun &= now_ms >= TAILQ_FIRST(&oldest->places)->old_ms;
    return connection->overrun;
}

static struct fair_line *take_key(struct fair_line *connection, uint64_t now_ms)
{
    return newest_go_first(connection, now_ms) ? take_newest(&connection->places)
                                               : take_turn(&connection->places);
}

/* Returns the first request of the key that take_key would return. */
static struct fair_place *peek(struct fair_line *connection, uint64_t now_ms)
{
    struct fair_place *key = newest_go_first(connection, now_ms)
                                 ? TAILQ_LAST(&connection->places, fair_places)
                                 : TAILQ_FIRST(&connection->places);

    return TAILQ_FIRST(&line_at(key)->places);
}

static bool misses_turn(unsigned *sits_out)
{
    if (*sits_out == 0)
        return false;
    --*sits_out;
    return true;
}

struct fair_place *fair_queue_next_if(struct fair_queue *queue, uint64_t now_ms,
                                      fair_filter *wanted, void *context)
{
    assert(!fair_queue_is_empty(queue));
    for (;;) {
        struct fair_line *connection = take_turn(&take_turn(&queue->tokens)->places), *line;

        if (misses_turn(&connection->sits_out))
            continue;
        if (wanted && !wanted(context, peek(connection, now_ms)))
            return NULL;
        line = take_key(connection, now_ms);
        if (!misses_turn(&line->key->sits_out))
            return TAILQ_FIRST(&line->places);
    }
}

struct fair_place *fair_queue_next(struct fair_queue *queue, uint64_t now_ms)
{
    return fair_queue_next_if(queue, now_ms, NULL, NULL);
}

struct fair_place *fair_queue_next_light(struct fair_queue *queue, uint64_t now_ms,
                                         fair_filter *wanted, void *context)
{
    for (unsigned i = 0; i < LIGHT_VISITS_MAX && !TAILQ_EMPTY(&queue->light_tokens); i++) {
        struct fair_line *connection =
            take_light_turn(&take_light_turn(&queue->light_tokens)->light_connections);
        struct fair_place *next = peek(connection, now_ms);

        if (next->light && wanted(context, next))
            return TAILQ_FIRST(&take_key(connection, now_ms)->places);
    }
    return NULL;
}

void fair_queue_note_overrun(const struct fair_place *place)
{
    place->line->place.line->overrun = true;
}

/* Makes a line miss turns in return for a request of this weight. If more requests wait for the
 * same key, the key misses them, which spares the other keys of its connections. Each of the key's
 * lines misses the turns, so the key gets one share however many connections ask for it. Otherwise
 * the request's connection misses them. */
static void charge(struct fair_line *line, uint64_t weight)
{
    struct fair_key *key = line->key;

    if (key->lines > 1 || !TAILQ_EMPTY(&line->places)) {
        key->sits_out = (unsigned)MIN(weight, (uint64_t)MAX(1U, SITS_OUT_MAX / key->lines)) *
                        MIN(key->lines, SITS_OUT_MAX);
    } else {
        line->place.line->sits_out = (unsigned)MIN(weight - 1, SITS_OUT_MAX);
    }
}

void fair_queue_remove(struct fair_queue *queue, struct fair_place *place, uint32_t weight)
{
    struct fair_line *line = place->line;

    TAILQ_REMOVE(&line->places, place, in_line);
    if (place->light && --line->place.line->lights == 0)
        leave_light(queue, line->place.line);
    if (weight > 0)
        charge(line, weight);
    for (unsigned level = FAIR_KEY; line && TAILQ_EMPTY(&line->places); level--) {
        struct fair_line *above = line->place.line;

        TAILQ_REMOVE(above ? &above->places : &queue->tokens, &line->place, in_line);
        if (line->key && --line->key->lines == 0)
            mem_free(map_remove(&queue->keys, line->key->name));
        mem_free(map_remove(&queue->lines[level], line->name));
        line = above;
    }
}
