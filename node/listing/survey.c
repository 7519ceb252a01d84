/* SPDX-License-Identifier: Apache-2.0
 *
 * The method `buckets`. The index has no names, so a survey counts its entries by their tags, and
 * then reads a few records of each tag for the names. Among more than a thousand buckets, some
 * share a tag. They divide its numbers in proportion to these samples, and a small one may be
 * missed.
 *
 * **buckets** [] returns estimates for this loop, of the buckets that the token may see:
 *
 * - `partitions`: how many partitions the sizes cover: those of this loop that vote.
 * - `window_ms`: the time that the requests cover.
 * - `buckets`: up to 4,096, the largest first: `bucket`, `keys`, `registers`, `bytes` (of their
 *   records), and the `gets` and `writes` at this port.
 * - `omitted`: how many more there are.
 * - `groups`: the groups that have reached 80 % of a limit: `bucket`, `keys`, `bytes`, `percent`,
 *   and `group`, which is nil unless the token may read the bucket's keys. */
#include "node/listing/private.h"
#include "node/store/index/tag_usage.h"
#include "proto/base/memory.h"

#include <stdlib.h>

enum {
    ROWS_MAX = 4096,
    STEP_MS = 1,
    DISK_CHECK_MS = 10,
    REST_TIMES = 4, /* a result is reused for this many times the duration of its survey */
};

struct bucket_row {
    double keys[2], bytes; /* `keys` counts plain keys, and then registers */
    uint64_t requests[2];  /* gets, and then writes */
    struct bytes name;
    uint8_t room[];
};

struct asker {
    uint64_t client, begun_us, deadline_ms;
    uint32_t id;
};

struct survey {
    struct buffer askers;
    struct map rows; /* by a hash of the name */
    uint64_t begun_ms;
    bool counted, done;
    unsigned cursor, tag, partitions, waiting;
    struct sample {
        struct replica_op op;
        struct bucket_row *row; /* NULL: the record is gone */
        bool is_register;
        uint64_t size;
    } samples[USAGE_SAMPLES];
    struct tag_usage usages[USAGE_TAGS];
    bool votes[LAYOUT_PARTITIONS_MAX];
};

static struct bucket_row *row_of(const struct listing *listing, struct bytes name)
{
    const uint64_t hash = map_key(hash64(listing->env->keys.tree_key, name));
    struct bucket_row *row = map_get(&listing->survey->rows, hash);
    uint8_t *room;

    if (row)
        return row;
    row = mem_alloc(sizeof(*row) + name.size);
    room = row->room;
    row->name = bytes_copy_to(&room, name);
    map_set(&listing->survey->rows, hash, row);
    return row;
}

/* --- names --- */

static void divide_usage(struct survey *survey, const struct tag_usage *usage)
{
    const struct sample *end = survey->samples + MIN(usage->keys, USAGE_SAMPLES);
    double count = 0, size = 0;

    for (const struct sample *sample = survey->samples; sample < end; sample++) {
        count += sample->row != NULL;
        size += (double)sample->size;
    }
    for (const struct sample *sample = survey->samples; sample < end; sample++) {
        if (!sample->row)
            continue;
        sample->row->keys[sample->is_register] += (double)usage->keys / count;
        sample->row->bytes += (double)usage->bytes * (double)sample->size / size;
    }
}

static void take_sample(void *owner, struct replica_op *op, int outcome,
                        const struct store_record *found)
{
    struct listing *listing = owner;
    struct survey *survey = listing->survey;
    struct sample *sample = CONTAINER_OF(op, struct sample, op);
    struct bytes bucket = outcome == 0 ? found->key.bucket : bytes_of(NULL, 0), key;

    sample->is_register = outcome == 0 && is_register_bucket(bucket) &&
                          register_name_split(found->key.key, &bucket, &key);
    if (outcome == 0 && bucket.size > 0) {
        sample->row = row_of(listing, bucket);
        sample->size = bucket.size + found->key.key.size + found->object.size;
    }
    if (--survey->waiting > 0)
        return;
    divide_usage(survey, &survey->usages[survey->tag++]);
    listing->survey_ms = listing->env->now_ms + STEP_MS;
}

/* Begins to read the sample records of the next tag that has keys. Returns false if no tag is
 * left. */
static bool read_next_tag(struct listing *listing, struct survey *survey)
{
    const struct tag_usage *usage;

    while (survey->tag < USAGE_TAGS && survey->usages[survey->tag].keys == 0)
        survey->tag++;
    if (survey->tag == USAGE_TAGS)
        return false;
    usage = &survey->usages[survey->tag];
    survey->waiting = (unsigned)MIN(usage->keys, USAGE_SAMPLES);
    for (unsigned i = 0, count = survey->waiting; i < count; i++) {
        const uint64_t position = usage->samples[i].position;
        const struct store_key key = {.partition =
                                          layout_partition(listing->cluster->layout, position),
                                      .position = position,
                                      .fingerprint = usage->samples[i].fingerprint,
                                      .nameless = true};

        survey->samples[i] =
            (struct sample){.op = {.key = key, .run = take_sample, .owner = listing}};
        replica_begin(listing->replica, &survey->samples[i].op);
    }
    return true;
}

/* --- answers --- */

static int by_size(const void *left, const void *right)
{
    const struct bucket_row *a = *(struct bucket_row *const *)left,
                            *b = *(struct bucket_row *const *)right;

    if (a->bytes < b->bytes || a->bytes > b->bytes)
        return a->bytes < b->bytes ? 1 : -1;
    return bytes_compare(a->name, b->name);
}

static void count_requests(struct listing *listing)
{
    CLEANUP(buffer_fini) struct buffer samples = {0};
    struct reader reader;
    struct bytes bucket;
    uint64_t requests[2];

    MAP_FOR_EACH (struct bucket_row, row, &listing->survey->rows)
        row->requests[0] = row->requests[1] = 0;
    top_samples(&listing->clients->top, listing->env->now_ms, &samples);
    reader = (struct reader){.rest = buffer_bytes(&samples)};
    while (top_next(&reader, &bucket, requests)) {
        struct bucket_row *row = row_of(listing, bucket);

        row->requests[0] += requests[0];
        row->requests[1] += requests[1];
    }
}

static void pack_groups(const struct replica *replica, const struct auth_token *token,
                        struct buffer *answer)
{
    unsigned count = 0;

    MAP_FOR_EACH (const struct large_group, group, &replica->large_groups.found)
        count += auth_sees(token, group->bucket);
    pack_entry_array(answer, "groups", count);
    MAP_FOR_EACH (const struct large_group, group, &replica->large_groups.found) {
        if (!auth_sees(token, group->bucket))
            continue;
        pack_map(answer, 5);
        pack_entry_bin(answer, "bucket", group->bucket);
        pack_entry_uint(answer, "keys", group->size.keys);
        pack_entry_uint(answer, "bytes", group->size.bytes);
        pack_entry_uint(answer, "percent", large_group_percent(replica, group));
        pack_str(answer, "group");
        if (!token || auth_has_role(token, AUTH_READ))
            pack_bin(answer, group->name);
        else
            pack_nil(answer);
    }
}

static void pack_result(struct listing *listing, const struct auth_token *token,
                        struct buffer *answer)
{
    CLEANUP(mem_freep) struct bucket_row **rows = NULL;
    unsigned count = 0;

    count_requests(listing);
    rows = mem_resize(NULL, listing->survey->rows.count + 1, sizeof(struct bucket_row *));
    MAP_FOR_EACH (struct bucket_row, row, &listing->survey->rows) {
        if (auth_sees(token, row->name))
            rows[count++] = row;
    }
    qsort(rows, count, sizeof(struct bucket_row *), by_size);
    pack_map(answer, 5);
    pack_groups(listing->replica, token, answer);
    pack_entry_uint(answer, "partitions", listing->survey->partitions);
    pack_entry_uint(answer, "window_ms", TOP_WINDOW_MS);
    pack_entry_uint(answer, "omitted", count - MIN(count, ROWS_MAX));
    count = MIN(count, ROWS_MAX);
    pack_entry_array(answer, "buckets", count);
    for (unsigned i = 0; i < count; i++) {
        pack_map(answer, 6);
        pack_entry_bin(answer, "bucket", rows[i]->name);
        pack_entry_uint(answer, "keys", (uint64_t)(2 * rows[i]->keys[0] + 1) / 2);
        pack_entry_uint(answer, "registers", (uint64_t)(2 * rows[i]->keys[1] + 1) / 2);
        pack_entry_uint(answer, "bytes", (uint64_t)(2 * rows[i]->bytes + 1) / 2);
        pack_entry_uint(answer, "gets", rows[i]->requests[0]);
        pack_entry_uint(answer, "writes", rows[i]->requests[1]);
    }
}

/* The client's token is checked again, because it may have been revoked during the survey. */
static void answer_asker(struct listing *listing, const struct asker *asker, enum rpc_error error)
{
    struct client *client = map_get(&listing->clients->connections, asker->client);
    const char *why =
        error == RPC_TIMEOUT
            ? "this node has not counted its keys in time; try again with a longer timeout_ms"
            : "this node is not serving; use another";
    CLEANUP(buffer_fini) struct buffer answer = {0};

    if (!client)
        return;
    if (clients_allow(listing->clients, client,
                      &(struct rpc_request){.id = asker->id, .method = RPC_BUCKETS})) {
        if (error == RPC_OK) {
            rpc_answer_begin(&answer, asker->id);
            pack_result(listing, client_token(listing->clients, client), &answer);
        } else {
            rpc_error_encode(&answer, asker->id, error, why, &RPC_NO_DETAILS);
            client_note_error(listing->clients, error, why, client->id);
        }
        clients_count_answer(listing->clients,
                             (struct outcome){.method = RPC_BUCKETS, .code = error},
                             asker->begun_us);
        clients_send(listing->clients, client->id, &answer, (struct after){0});
    }
    client_answered(listing->clients, client);
}

static bool serves(const struct listing *listing)
{
    return listing->env->phase == NODE_SERVING && listing->cluster->layout &&
           !listing->replica->disk_failed;
}

static void answer_askers(struct listing *listing, struct survey *survey)
{
    struct asker *askers = (struct asker *)survey->askers.data;
    size_t kept = 0;

    for (size_t i = 0; i < survey->askers.size / sizeof(*askers); i++) {
        if (!serves(listing))
            answer_asker(listing, &askers[i], RPC_NOT_READY);
        else if (survey->done || listing->env->now_ms >= askers[i].deadline_ms)
            answer_asker(listing, &askers[i], survey->done ? RPC_OK : RPC_TIMEOUT);
        else
            askers[kept++] = askers[i];
    }
    survey->askers.size = kept * sizeof(*askers);
}

/* --- steps --- */

void survey_fini(struct listing *listing)
{
    if (!listing->survey)
        return;
    buffer_fini(&listing->survey->askers);
    map_free_values(&listing->survey->rows);
    mem_free(TAKE(listing->survey));
}

void survey_wake(struct listing *listing)
{
    const uint64_t now_ms = listing->env->now_ms;
    struct survey *survey = listing->survey;

    if (survey->waiting == 0 && (survey->done || !serves(listing))) {
        answer_askers(listing, survey);
        survey_fini(listing);
        return;
    }
    if (!survey->counted) {
        survey->counted = !store_count_tags(listing->replica->store, &survey->cursor, survey->votes,
                                            listing->env->config.partitions, survey->usages);
    } else if (survey->waiting == 0) {
        survey->done = !read_next_tag(listing, survey);
    }
    listing->survey_ms = now_ms + (survey->waiting > 0 ? DISK_CHECK_MS : STEP_MS);
    if (survey->done)
        listing->survey_ms = now_ms + REST_TIMES * (now_ms - survey->begun_ms);
    answer_askers(listing, survey);
}

void listing_survey(struct listing *listing, struct client *client,
                    const struct rpc_request *request)
{
    const struct asker asker = {client->id, listing->env->now_us,
                                listing->env->now_ms + request->options.timeout_ms, request->id};
    struct survey *survey = listing->survey;

    client_owe_answer(client);
    if (!serves(listing) || (survey && survey->done)) {
        answer_asker(listing, &asker, serves(listing) ? RPC_OK : RPC_NOT_READY);
        return;
    }
    if (!survey) {
        survey = listing->survey = mem_alloc(sizeof(*survey));
        survey->begun_ms = listing->survey_ms = listing->env->now_ms;
        for (unsigned i = 0; i < listing->env->config.partitions; i++) {
            survey->votes[i] = listing_check_vote(listing, i) == MESSAGE_DONE;
            survey->partitions += survey->votes[i];
        }
    }
    buffer_append(&survey->askers, &asker, sizeof(asker));
    client_check_limits(listing->clients, client);
}
