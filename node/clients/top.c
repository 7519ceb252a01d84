/* SPDX-License-Identifier: Apache-2.0 */
#include "node/clients/top.h"

#include "proto/base/memory.h"
#include "proto/msgpack/write.h"

#include <stdlib.h>

enum {
    SAMPLES_PER_SECOND = 100,
    /* The gap doubles after this many samples in one second, because the load has risen. */
    SAMPLES_PER_DOUBLING = 128,
    /* A key with fewer samples is not shown, because it may have been drawn by chance from an even
     * load. */
    SAMPLES_OF_HOT_KEY = 4,
};

/* A sample, or the sum of several. In a buffer, its bucket and key follow it. */
struct row {
    struct top_request request;
    uint64_t samples, requests, writes, total_us, max_us;
};

static struct buffer *present_second(struct top_sampler *sampler)
{
    return &sampler->seconds[sampler->end_ms / 1000 % ARRAY_SIZE(sampler->seconds)];
}

static void draw_gap(struct top *top, struct top_sampler *sampler)
{
    assert(sampler->mean_gap > 0);
    sampler->gap = sampler->left = 1 + prng_below(&top->prng, 2 * sampler->mean_gap - 1);
}

void top_begin_second(struct top *top, struct top_sampler *sampler, uint64_t now_ms)
{
    const uint64_t expected = now_ms - sampler->end_ms < 1000 ? sampler->requests : 0;

    assert(now_ms >= sampler->end_ms);
    sampler->mean_gap = 1 + expected / SAMPLES_PER_SECOND;
    sampler->requests = sampler->samples = 0;
    sampler->end_ms = now_ms - now_ms % 1000 + 1000;
    buffer_fini(present_second(sampler));
    draw_gap(top, sampler);
}

static void append_sample(const struct row *sample, struct buffer *samples)
{
    assert(sample->samples == 1);
    buffer_append(samples, sample, sizeof(*sample));
    buffer_append(samples, sample->request.bucket.data, sample->request.bucket.size);
    buffer_append(samples, sample->request.key.data, sample->request.key.size);
}

static bool next_sample(struct reader *samples, struct row *ret_sample)
{
    const struct bytes head = reader_bytes(samples, sizeof(*ret_sample));

    if (head.size == 0)
        return false;
    memcpy(ret_sample, head.data, sizeof(*ret_sample));
    ret_sample->request.bucket = reader_bytes(samples, ret_sample->request.bucket.size);
    ret_sample->request.key = reader_bytes(samples, ret_sample->request.key.size);
    assert(!samples->failed);
    return true;
}

bool top_next(struct reader *samples, struct bytes *ret_bucket, uint64_t ret_requests[static 2])
{
    struct row sample;

    if (!next_sample(samples, &sample))
        return false;
    *ret_bucket = sample.request.bucket;
    ret_requests[0] = sample.requests - sample.writes;
    ret_requests[1] = sample.writes;
    return true;
}

void top_add(struct top *top, const struct top_request *request)
{
    struct top_sampler *sampler = &top->samplers[request->took_us >= TOP_SLOW_US];
    const struct row sample = {.request = *request,
                               .samples = 1,
                               .requests = sampler->gap,
                               .writes = request->write ? sampler->gap : 0,
                               .total_us = request->took_us * sampler->gap,
                               .max_us = request->took_us};

    assert(sampler->left == 0);
    append_sample(&sample, present_second(sampler));
    sampler->requests += sampler->gap;
    if (++sampler->samples % SAMPLES_PER_DOUBLING == 0)
        sampler->mean_gap *= 2;
    draw_gap(top, sampler);
}

void top_fini(struct top *top)
{
    for (unsigned i = 0; i < ARRAY_SIZE(top->samplers); i++)
        for (unsigned k = 0; k < ARRAY_SIZE(top->samplers[i].seconds); k++)
            buffer_fini(&top->samplers[i].seconds[k]);
}

void top_samples(const struct top *top, uint64_t now_ms, struct buffer *samples)
{
    for (unsigned i = 0; i < ARRAY_SIZE(top->samplers); i++) {
        for (unsigned k = 0; k < ARRAY_SIZE(top->samplers[i].seconds); k++) {
            struct reader second = {.rest = buffer_bytes(&top->samplers[i].seconds[k])};
            struct row sample;

            while (next_sample(&second, &sample))
                if (now_ms < sample.request.now_ms + TOP_WINDOW_MS)
                    append_sample(&sample, samples);
        }
    }
}

/* --- rankings --- */

static int by_key(const void *left, const void *right)
{
    const struct row *a = left, *b = right;
    const int order = bytes_compare(a->request.key, b->request.key);

    if (a->request.on_register != b->request.on_register)
        return a->request.on_register - b->request.on_register;
    return order ? order : bytes_compare(a->request.bucket, b->request.bucket);
}

static int by_client(const void *left, const void *right)
{
    const struct row *a = left, *b = right;

    return memcmp(&a->request.client, &b->request.client, sizeof(a->request.client));
}

static uint64_t key_score(const struct row *row)
{
    assert(row->samples <= row->requests);
    return row->samples >= MIN(row->requests, SAMPLES_OF_HOT_KEY) ? row->requests : 0;
}

static uint64_t client_score(const struct row *row)
{
    assert(row->requests > 0);
    return row->request.client.address.port ? 1 + row->total_us / row->requests : 0;
}

static void pack_key_names(const struct top_request *request, struct buffer *packed)
{
    pack_entry_bin(packed, "bucket", request->bucket);
    pack_entry_bin(packed, "key", request->key);
    if (request->on_register)
        pack_entry_bool(packed, "register", true);
}

static void pack_client_names(const struct top_request *request, struct buffer *packed)
{
    char address[ADDRESS_TEXT_SIZE];

    address_text(&request->client.address, address);
    pack_str(packed, "address");
    pack_str(packed, address);
    pack_str(packed, "token");
    pack_str(packed, request->client.token);
}

struct ranking {
    int (*compare)(const void *left, const void *right); /* equal samples make one row */
    uint64_t (*score)(const struct row *row);            /* a row with score 0 is left out */
    /* Packs the names of a row as entries of a map. */
    void (*pack_names)(const struct top_request *request, struct buffer *packed);
};

/* Sorts the samples, and returns the number of rows. The last place of `best` is scratch. */
static unsigned rank(const struct ranking *ranking, struct row *samples, size_t count,
                     struct row best[static TOP_ROWS_MAX + 1])
{
    unsigned rows = 0;

    qsort(samples, count, sizeof(*samples), ranking->compare);
    for (size_t i = 0; i < count;) {
        struct row sum = samples[i];
        unsigned at = rows;

        while (++i < count && ranking->compare(&sum, &samples[i]) == 0) {
            sum.samples++;
            sum.requests += samples[i].requests;
            sum.writes += samples[i].writes;
            sum.total_us += samples[i].total_us;
            sum.max_us = MAX(sum.max_us, samples[i].max_us);
        }
        if (ranking->score(&sum) == 0)
            continue;
        for (; at > 0 && ranking->score(&best[at - 1]) < ranking->score(&sum); at--)
            best[at] = best[at - 1];
        best[at] = sum;
        rows += rows < TOP_ROWS_MAX;
    }
    return rows;
}

static void pack_ranking(const struct ranking *ranking, struct row *samples, size_t count,
                         bool names, struct buffer *packed)
{
    struct row best[TOP_ROWS_MAX + 1];
    const unsigned rows = rank(ranking, samples, count, best);

    pack_array(packed, rows);
    for (const struct row *row = best; row < best + rows; row++) {
        const size_t map = pack_map_begin(packed);

        assert(row->requests > 0);
        if (names)
            ranking->pack_names(&row->request, packed);
        pack_entry_uint(packed, "gets", row->requests - row->writes);
        pack_entry_uint(packed, "writes", row->writes);
        pack_entry_uint(packed, "mean_us", row->total_us / row->requests);
        pack_entry_uint(packed, "max_us", row->max_us);
        pack_map_end(packed, map);
    }
}

bool top_shows_clients(struct top_viewer viewer)
{
    return !viewer.token ||
           (auth_has_role(viewer.token, AUTH_OPERATE) && auth_is_for_cluster(viewer.token));
}

void top_pack(struct bytes samples, struct top_viewer viewer, struct buffer *packed)
{
    static const struct ranking keys = {by_key, key_score, pack_key_names};
    static const struct ranking clients = {by_client, client_score, pack_client_names};
    CLEANUP(mem_freep)
    struct row *visible = mem_resize(NULL, samples.size / sizeof(*visible) + 1, sizeof(*visible));
    struct reader reader = {.rest = samples};
    uint64_t requests = 0;
    size_t count = 0;

    while (next_sample(&reader, &visible[count]))
        if (auth_sees(viewer.token, visible[count].request.bucket))
            requests += visible[count++].requests;
    pack_map(packed, 4);
    pack_entry_uint(packed, "window_ms", TOP_WINDOW_MS);
    pack_entry_uint(packed, "requests", requests);
    pack_str(packed, "keys");
    pack_ranking(&keys, visible, viewer.token && viewer.token->role == AUTH_OPERATE ? 0 : count,
                 viewer.names, packed);
    pack_str(packed, "clients");
    if (top_shows_clients(viewer))
        pack_ranking(&clients, visible, count, viewer.names, packed);
    else
        pack_nil(packed);
}
