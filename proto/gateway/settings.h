/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include "proto/base/base.h"

enum { GATEWAY_MEMORY_MIB_MIN = 128, GATEWAY_MEMORY_MIB_DEFAULT = 512 };

/* From the command line. A text that was not given is NULL. */
struct gateway_settings {
    const char *http, *redis; /* HOST:PORT to listen on */
    const char *redis_bucket; /* never NULL */
    bool redis_no_scripts;    /* EVAL, EVALSHA and SCRIPT are refused */
    bool redis_non_atomic;    /* order holds only for each key, and a large write is split by key */
    const char *hosts;        /* further names that HTTP clients may use, with commas between */
    const char *certificate_file, *key_file, *client_ca_file;
    bool insecure;           /* listen beyond loopback although the nodes ask for no tokens */
    bool accepts_plain_text; /* take tokens beyond loopback although there is no certificate */
    uint64_t connections_max;
    uint32_t timeout_ms; /* for a request that names none; 0: libshoal's default */
    uint64_t memory_mib; /* the budget; 0: the default */
};
