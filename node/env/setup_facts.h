/* SPDX-License-Identifier: Apache-2.0
 *
 * What the driver has found out about the node's files and its machine, for the checks of the
 * set-up (node/status/checks.h). A zeroed struct means that it has not looked, as in the
 * simulator. */
#pragma once

#include "proto/base/base.h"

enum check_outcome {
    CHECK_UNSEEN, /* the check could not look, which never counts as passed */
    CHECK_PASSED,
    CHECK_FAILED,
    CHECK_FAILED_QUIETLY, /* `shoal doctor` shows the failure, but the status does not */
};

struct check_result {
    enum check_outcome outcome;
    /* What is wrong, or why the check could not look. It is a clause without a full stop, which can
     * follow "at NODE,". A check that has passed needs none. */
    char text[400];
};

#define CHECK_PASSES ((struct check_result){.outcome = CHECK_PASSED})

__attribute__((format(printf, 2, 3))) struct check_result check_result(enum check_outcome outcome,
                                                                       const char *format, ...);

/* Keeps the worse of two results: a failure before an unseen one, and that before a pass. */
void check_result_join(struct check_result *worst, struct check_result other);

/* The payload of EVENT_SETUP_FACTS. */
struct setup_facts {
    uint64_t accepted; /* the setting `accept`, with a bit for each row of the table of checks */
    /* The results of the checks of these names, which only the driver can make. */
    struct check_result store_in_place, lasting_store, barriers, restart, memory, settings, system;
    struct check_result absolute_paths, outside_tmp; /* the two parts of the check `data_dir` */
    struct check_result seed_addresses;              /* a further part of the check `settings` */
    bool has_settings;                               /* the remaining fields are known */
    /* These two describe the settings as they were last read, and so the next start. */
    bool has_seeds, has_expect;
    bool authenticates;          /* clients must show a token or a certificate */
    bool advertises_loopback;    /* only clients on this machine can use its advertised address */
    bool under_compose;          /* one of our Compose files has started the node */
    unsigned connections_wanted; /* connections_max, before the limit of open files lowered it */
};
