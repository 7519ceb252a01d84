/* SPDX-License-Identifier: Apache-2.0
 *
 * What the unit tests of whole nodes share. */
#pragma once

#include "tests/unit/support/node_rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { BIG = 3000 }; /* not worth sending where a digest would do */

struct fixture {
    struct node_rig rig;
    struct rpc_options options;
    uint8_t big[BIG];
};

static inline int setup(void **state)
{
    struct fixture *f = test_calloc(1, sizeof(*f));

    rpc_options_default(&f->options);
    *state = f;
    return 0;
}

static inline int teardown(void **state)
{
    struct fixture *f = *state;

    node_rig_fini(&f->rig);
    test_free(f);
    return 0;
}

static inline void form(struct fixture *f, unsigned count, unsigned n_max)
{
    node_rig_init(&f->rig, count, n_max);
    node_rig_form(&f->rig);
}

/* For tests of what holds until the owners have compared. */
static inline void form_without_exchange(struct fixture *f, unsigned count, unsigned n_max)
{
    form(f, count, n_max);
    f->rig.no_exchange = true;
}

static inline const char *code(struct fixture *f, uint32_t request)
{
    const char *text = node_rig_code(&f->rig, request);

    return text ? text : "no answer";
}

static inline struct bytes text(const char *string)
{
    return bytes_of_string(string);
}

/* What one machine says to another, on the links that it dialled. */
static inline void say(struct fixture *f, unsigned from, unsigned to, const struct message *message)
{
    CLEANUP(buffer_fini) struct buffer frame = {0};

    message_encode(message, &frame);
    for (unsigned i = 0; i < f->rig.link_count; i++) {
        const struct node_rig_link *link = &f->rig.links[i];
        struct event event = {
            .kind = EVENT_LINK_BYTES, .from = i + 1, .bytes = buffer_bytes(&frame)};

        if (link->ends[0] == from && link->ends[1] == to && link->up[1])
            node_rig_feed(&f->rig, to, &event);
    }
}

/* Flips a bit of this value, which lies on the disk of `machine` once. */
static inline void damage(struct fixture *f, unsigned machine, const char *value)
{
    struct disk *disk = &f->rig.machines[machine].disk;
    unsigned found = 0;

    for (unsigned i = 0; i < disk->file_count; i++) {
        struct buffer *seen = &disk->files[i].seen;
        uint8_t *at = memmem(seen->data, seen->size, value, strlen(value));

        found += at != NULL;
        if (at)
            *at ^= 1;
    }
    assert_int_equal(found, 1);
}

static inline void name_request(struct fixture *f, uint8_t number)
{
    f->options.set |= RPC_OPTION_REQUEST_ID;
    memset(f->options.request_id.bytes, number, REQUEST_ID_SIZE);
}

static inline void set_retry(struct fixture *f)
{
    f->options.set |= RPC_OPTION_RETRY;
    f->options.retry = true;
}

static inline void set_quorum(struct fixture *f, enum rpc_option option, int32_t value)
{
    f->options.set |= option;
    if (option == RPC_OPTION_R)
        f->options.r = value;
    else if (option == RPC_OPTION_PR)
        f->options.pr = value;
    else if (option == RPC_OPTION_W)
        f->options.w = value;
    else if (option == RPC_OPTION_DW)
        f->options.dw = value;
    else if (option == RPC_OPTION_PW)
        f->options.pw = value;
}
