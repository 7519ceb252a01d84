/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the probes of all pairs side by side, so that a slow moment of the cluster hits them all. */
#include "proto/tool/consistency/survey.h"
#include "proto/tool/io/interrupt.h"

enum {
    /* A pair whose levels promise no fresh read gets this many times as many probes, because misses
     * are rare and need many samples. */
    UNPROMISED_WEIGHT = 7,
    PAUSE_US_MIN = 200, /* the shortest pause between two reads of a probe */
    BURST_US = 10000,   /* After a stall, the survey catches up on at most this much time. */
};

struct prober {
    struct survey *survey;
    uint64_t step_ns;  /* The time for one request at the wanted rate. */
    uint64_t next_ns;  /* When the next probe may begin. */
    unsigned next_key; /* The keys take turns. */
    unsigned busy;     /* How many keys have a probe under way. */
    uint64_t doubt_us; /* Until then a write that got no answer may still be applied. */
    bool failed;       /* The survey cannot go on, and the cause has been printed. */
};

static void end_probe(struct prober *prober, struct survey_key *key)
{
    assert(key->stage != PROBE_NONE && prober->busy > 0);
    key->stage = PROBE_NONE;
    prober->busy--;
}

/* A repeated request would reach the cluster later than its probe assumes, so each is sent once. */
static void send_request(struct prober *prober, struct survey_key *key, struct survey_node *node,
                         struct shoal_request *request)
{
    struct survey *survey = prober->survey;
    const struct shoal_options *given = &survey->tool->arguments.options;
    int r;

    request->bucket = survey->bucket;
    request->key = shoal_text(key->name);
    request->options.set |= given->set & SHOAL_OPTION_TIMEOUT_MS;
    request->options.timeout_ms = given->timeout_ms;
    request->tag = (uint64_t)(key - survey->keys);
    request->once = true;
    prober->next_ns += prober->step_ns;
    survey->requests++;
    r = survey_send(survey, node, request);
    if (r == 0)
        return;
    if (!prober->failed)
        tool_refused(r);
    prober->failed = true;
    end_probe(prober, key);
}

static void send_write(struct prober *prober, struct survey_key *key, struct survey_node *writer)
{
    struct shoal_request request = {
        .method = SHOAL_PUT,
        .value = shoal_view(&key->value, sizeof(key->value)),
        .options = {.set = SHOAL_OPTION_CONSISTENCY | SHOAL_OPTION_TTL_MS | SHOAL_OPTION_CONTEXT,
                    .consistency = key->pair->write,
                    .ttl_ms = SURVEY_TTL_S * UINT64_C(1000),
                    .context = shoal_view(key->context.data, key->context.size)}};

    key->value++;
    key->reads = 0;
    key->stage = PROBE_WRITES;
    send_request(prober, key, writer, &request);
}

static void send_read(struct prober *prober, struct survey_key *key)
{
    struct shoal_request request = {
        .method = SHOAL_GET,
        .options = {.set = SHOAL_OPTION_CONSISTENCY, .consistency = key->pair->read}};

    key->read_after_us = key->reads++ == 0 ? 0 : shoal_now_us() - key->acked_us;
    key->stage = PROBE_READS;
    send_request(prober, key, key->reader, &request);
}

/* --- beginning a probe --- */

/* Returns the pair that is furthest behind its share of the probes, or NULL if all have failed. */
static struct survey_pair *next_pair(struct survey *survey)
{
    struct survey_pair *best = NULL;
    uint64_t least = UINT64_MAX;

    for (struct survey_pair *pair = survey->pairs; pair < survey->pairs + survey->pair_count;
         pair++) {
        const uint64_t had = pair->begun * (pair->promised ? UNPROMISED_WEIGHT : 1);

        if (had < least && (pair->read_us.count > 0 || pair->failed < SURVEY_FAILURES_MAX)) {
            best = pair;
            least = had;
        }
    }
    return best;
}

/* Returns the node for this turn among those that are up, other than `except`, or NULL if there is
 * none. It divides `*turn` by the number of candidates, so that two calls in a row cover all pairs
 * of nodes as the turns go by. */
static struct survey_node *choose_node(const struct survey_routes *routes,
                                       const struct survey_node *except, uint64_t *turn)
{
    struct survey_node *usable[SURVEY_ROUTES_MAX], *chosen;
    unsigned count = 0;

    for (unsigned i = 0; i < routes->count; i++) {
        if (!routes->at[i]->down && routes->at[i] != except)
            usable[count++] = routes->at[i];
    }
    if (count == 0)
        return NULL;
    chosen = usable[*turn % count];
    *turn /= count;
    return chosen;
}

static void note_failure(struct survey_pair *pair, const char *message)
{
    pair->failed++;
    (void)snprintf(pair->failure, sizeof(pair->failure), "%s", message);
}

/* Returns false if it has sent nothing. */
static bool begin_probe(struct prober *prober)
{
    struct survey *survey = prober->survey;
    struct survey_pair *pair = next_pair(survey);
    struct survey_node *writer;
    struct survey_key *key;
    uint64_t turn;

    if (!pair || prober->busy == SURVEY_KEYS)
        return false;
    do {
        key = &survey->keys[prober->next_key++ % SURVEY_KEYS];
    } while (key->stage != PROBE_NONE);
    /* In a very large cluster, the survey has no connections for some of its keys. */
    if (survey->node_count >= SURVEY_NODES_MAX && !survey->named_nodes &&
        (key->routes[0].count < 2 || key->routes[pair->region].count == 0))
        return false;
    turn = pair->begun++;
    writer = choose_node(&key->routes[0], NULL, &turn);
    key->reader = choose_node(&key->routes[pair->region], writer, &turn);
    if (writer && !key->reader && pair->region == 0) {
        key->reader = writer;
        survey->same_node = true;
    }
    if (!writer || !key->reader) {
        note_failure(pair, "the tool has no connection to an owner of the key in that region");
        return false;
    }
    key->pair = pair;
    prober->busy++;
    send_write(prober, key, writer);
    return true;
}

/* --- replies --- */

static bool shows_write(const struct survey_key *key, const struct shoal_reply *reply)
{
    for (unsigned i = 0; i < reply->value_count; i++) {
        if (reply->values[i].size == sizeof(key->value) &&
            memcmp(reply->values[i].data, &key->value, sizeof(key->value)) == 0)
            return true;
    }
    return false;
}

/* Adjusts how long a probe waits before its second read. Polling for a slow write would take most
 * of the survey's requests. Only the slowest writes matter for the result, so the second read waits
 * until about nine in ten have arrived. To find that time, the wait grows a lot after a read that
 * was too early, and shrinks a little after a fresh one. It grows from the planned time and not the
 * actual one, so that one pause of this machine does not hold up many later probes. */
static void adapt_second_read(struct survey_pair *pair, uint64_t planned_us, bool fresh)
{
    if (fresh)
        pair->second_read_us -= pair->second_read_us / 50;
    else
        pair->second_read_us = MAX(pair->second_read_us, planned_us + planned_us / 5);
}

/* A read in another region shows only that the write was there before the read was answered. */
static uint64_t fresh_after_us(const struct survey_key *key, const struct shoal_reply *reply)
{
    const bool as_promised = key->pair->promised && key->reads == 1;

    return key->read_after_us +
           (survey_reads_afar(key->pair) && !as_promised ? reply->latency_us : 0);
}

static void take_read(struct prober *prober, struct survey_key *key,
                      const struct shoal_reply *reply)
{
    struct survey_pair *pair = key->pair;
    const uint64_t after_us = key->read_after_us;
    const bool fresh = shows_write(key, reply);

    buffer_clear(&key->context);
    buffer_append(&key->context, reply->context.data, reply->context.size);
    if (key->reads == 1) {
        histogram_add(&pair->read_us, reply->latency_us);
        pair->missed += !fresh;
    } else if (key->reads == 2) {
        adapt_second_read(pair, key->planned_us, fresh);
    }
    if (fresh || after_us >= SURVEY_PATIENCE_S * UINT64_C(1000000)) {
        histogram_add(&pair->fresh_us, fresh ? fresh_after_us(key, reply) : SURVEY_UNSEEN_US);
        end_probe(prober, key);
        return;
    }
    key->stage = PROBE_PAUSES;
    if (key->reads == 1)
        key->read_after_us = key->planned_us = MAX(pair->second_read_us, PAUSE_US_MIN);
    else
        key->read_after_us = after_us + MAX(after_us / 5, PAUSE_US_MIN);
}

/* Other probes would fail in the same way. */
static bool ends_survey(const struct shoal_reply *reply)
{
    return strcmp(reply->code, "unauthorized") == 0 || strcmp(reply->code, "bad_request") == 0 ||
           strcmp(reply->code, "refused") == 0;
}

static void take_failure(struct prober *prober, struct survey_key *key, struct survey_node *node,
                         const struct shoal_reply *reply)
{
    if (ends_survey(reply) && !prober->failed) {
        survey_failed(prober->survey, reply);
        prober->failed = true;
    }
    node->down |= strcmp(reply->code, "unreachable") == 0;
    note_failure(key->pair, reply->message);
    if (key->reads > 1) /* To leave this miss out would make the delay seem shorter. */
        histogram_add(&key->pair->fresh_us, SURVEY_UNSEEN_US);
    end_probe(prober, key);
}

/* A node that was paused can still apply a write until the write's timeout, even after the survey
 * has deleted the key. So the survey waits until then. */
static void note_write(struct prober *prober, struct survey_key *key,
                       const struct shoal_reply *reply)
{
    const uint32_t given_ms = prober->survey->tool->arguments.options.timeout_ms;
    const uint64_t timeout_us = UINT64_C(1000) * (given_ms ? given_ms : SHOAL_TIMEOUT_MS_DEFAULT);

    key->written |= !reply->failed || reply->may_apply != 0;
    if (strcmp(reply->code, "unknown") == 0)
        prober->doubt_us = MAX(prober->doubt_us, shoal_now_us() - reply->latency_us + timeout_us);
}

static void take_reply(struct prober *prober, struct survey_node *node,
                       const struct shoal_reply *reply)
{
    struct survey_key *key = &prober->survey->keys[reply->tag];

    if (reply->method == SHOAL_PUT)
        note_write(prober, key, reply);
    if (key->stage == PROBE_NONE) /* The survey has stopped, and has given this probe up. */
        return;
    if (reply->failed) {
        take_failure(prober, key, node, reply);
    } else if (key->stage == PROBE_WRITES) {
        key->acked_us = shoal_now_us();
        histogram_add(&key->pair->write_us, reply->latency_us);
        send_read(prober, key);
    } else {
        take_read(prober, key, reply);
    }
}

/* --- the loop --- */

/* Sends the reads that are due, and returns when the next one is due. If `stops` is set, it gives
 * up the reads. The survey then waits only for its writes, which must not arrive after the
 * deletes. */
static uint64_t send_due_reads(struct prober *prober, bool stops, uint64_t now_us)
{
    uint64_t wake_us = UINT64_MAX;

    for (unsigned i = 0; i < SURVEY_KEYS; i++) {
        struct survey_key *key = &prober->survey->keys[i];
        const uint64_t due_us = key->acked_us + key->read_after_us;

        if (stops && (key->stage == PROBE_PAUSES || key->stage == PROBE_READS))
            end_probe(prober, key);
        else if (key->stage == PROBE_PAUSES && due_us <= now_us)
            send_read(prober, key);
        else if (key->stage == PROBE_PAUSES)
            wake_us = MIN(wake_us, due_us);
    }
    return wake_us;
}

/* Begins a probe if the rate allows it, and returns when it allows the next one. */
static uint64_t keep_rate(struct prober *prober, uint64_t now_us)
{
    if (prober->next_ns / 1000 <= now_us) {
        prober->next_ns = MAX(prober->next_ns, (now_us - MIN(now_us, BURST_US)) * 1000);
        if (!begin_probe(prober))
            prober->next_ns += prober->step_ns;
    }
    return prober->next_ns / 1000;
}

enum exit_code survey_measure(struct survey *survey, uint64_t seconds, uint64_t rate)
{
    const uint64_t begun_us = shoal_now_us(), end_us = begun_us + seconds * 1000000;
    struct prober prober = {
        .survey = survey, .step_ns = 1000000000 / rate, .next_ns = begun_us * 1000};
    struct survey_node *node;
    struct shoal_reply reply;

    for (;;) {
        const uint64_t now_us = shoal_now_us();
        const bool stops = prober.failed || interrupted();
        uint64_t wake_us = send_due_reads(&prober, stops, now_us);
        int r;

        if (!stops && now_us < end_us) {
            const uint64_t next_us = keep_rate(&prober, now_us);

            wake_us = MIN(wake_us, next_us);
        } else if (prober.busy == 0 && now_us >= prober.doubt_us) {
            break;
        }
        r = survey_wait(survey, MIN(MAX(wake_us, now_us) - now_us, UINT64_C(100000)));
        if (r)
            return tool_refused(r);
        while ((node = survey_next(survey, &reply))) {
            take_reply(&prober, node, &reply);
            shoal_reply_fini(&reply);
        }
    }
    survey->seconds = seconds;
    return prober.failed ? TOOL_ERROR : TOOL_OK;
}
