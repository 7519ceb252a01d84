/* SPDX-License-Identifier: Apache-2.0
 *
 * The load generator of compare.py. load.c decides what each client asks for and measures the time
 * until the answer. A driver for each store sends the requests and reads the answers. So all stores
 * get the same keys and values, and are timed by the same code. */
#pragma once

#include "proto/base/bytes.h"

enum { CLIENTS = 51, VALUE_SIZE = 1000, KEY_SIZE = 16, SILENCE_MS = 60000 };

enum operation_kind {
    OPERATION_READ,
    OPERATION_UPDATE,      /* replaces the value, whatever it is */
    OPERATION_CONDITIONAL, /* replaces the value if the record still has `version` */
};

struct operation {
    enum operation_kind kind;
    char key[KEY_SIZE + 1];
    const uint8_t *value; /* VALUE_SIZE letters and digits */
    uint64_t version;     /* 0: the record must be absent */
};

/* A driver ends the program if a request fails, a condition does not hold or a read finds no whole
 * value, because the figures would then mean nothing. */
struct driver {
    void (*open)(char **ports, unsigned count);
    /* A client has one request under way at a time. */
    void (*send)(unsigned client, const struct operation *operation);
    /* Waits for answers, and calls load_answered for each. */
    void (*wait)(void);
};

extern const struct driver shoal_quorum_driver, shoal_one_driver, redis_driver, etcd_driver;

/* `version` is the record's new version after a conditional write. */
void load_answered(unsigned client, uint64_t version);

/* For drivers without a client library, sockets.c gives each client a connection on loopback. */
void sockets_open(const char *port);
void sockets_send(unsigned client, const void *data, size_t size);
/* Calls `take` for each client that has received more. It consumes what it can use of `input`. */
void sockets_wait(void (*take)(unsigned client, struct buffer *input));
