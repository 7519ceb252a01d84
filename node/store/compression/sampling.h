/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which segments are worth rewriting for the sake of compression. A probe reads about
 * 512 KiB of live records from all over one segment. It makes a dictionary from half of them, and
 * tests that and the current dictionary on the other half. The new one is kept only if it is
 * clearly better, and the segment goes to compaction only if it would shrink by an eighth. So data
 * that does not compress is neither copied nor given a dictionary.
 *
 * A full compaction uses a probe to *renew* a dictionary: the samples are then the segment's
 * compressed records.
 *
 * Each step takes a turn of its own, and a few milliseconds at most. Private to node/store. */
#pragma once

#include "node/store/compression/codec.h"
#include "node/store/recovery/scan.h"

enum probe_state {
    PROBE_IDLE,
    PROBE_READ, /* the next read is due */
    PROBE_WAIT, /* a read is under way */
    PROBE_TEST_CURRENT,
    PROBE_TRAIN,
    PROBE_TEST_CANDIDATE,
};

struct store_probe {
    enum probe_state state;
    uint64_t segment, end; /* the segment that is sampled, and the end of its synced bytes */
    /* The probe makes a successor for a retired dictionary, for a full compaction. */
    bool renews;
    uint64_t old_gain; /* the bytes that compression saves on the sampled records */
    uint64_t tag;
    uint64_t step_ms; /* the time of the last step */
    unsigned window;  /* the part of the segment that is being read */
    uint64_t window_end;
    uint64_t window_bytes; /* the bytes that were sampled from this window */
    bool for_testing;      /* This window's samples go to `testing`, and not to `training`. */
    struct store_scan scan;
    struct samples training, testing;
    uint64_t record_bytes; /* the size of all sampled records, with their headers */
    uint64_t object_bytes; /* the size of the sampled objects that do not look random */
    unsigned tested;       /* how many samples of `testing` the present test has compressed */
    uint64_t tested_bytes;
    /* The size of `testing` when it is compressed with the current dictionary, and with the
     * candidate. */
    uint64_t current_size, candidate_size;
    struct dictionary candidate;
};

struct segment;
struct store;

void store_probe_fini(struct store_probe *probe);
/* Begins a probe if a segment is due for one. */
void store_probe_tick(struct store *store);
/* Ends the present probe, and begins one that samples the segment's compressed records for a new
 * dictionary. Its result is the estimate `growth` in struct store_full. */
void store_resample_for_dictionary(struct store *store, const struct segment *segment);
void store_probe_turn(struct store *store, struct effects *effects);
bool store_probe_has_work(const struct store *store);
void store_probe_read(struct store *store, const struct event *event);
