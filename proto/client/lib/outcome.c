/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/base.h"
#include "proto/base/value_limit.h"
#include "proto/client/lib/ttl.h"
#include "proto/client/shoal.h"
#include "proto/version.h"

#include <string.h>

const char *shoal_outcome_text(int outcome)
{
    static const char *const texts[] = {
        [0] = "done",
        [SHOAL_E_NODES] =
            "a node is written HOST:PORT or [IPv6]:PORT, without a token, and there are 1 to 64",
        [SHOAL_E_FULL] = "too many requests (32,768), or too large ones (64 MiB together), are "
                         "under way or not taken yet",
        [SHOAL_E_SIZE] = "a bucket has 1 to 255 bytes, a key 1 to 1024, a set or map at most 256 "
                         "KiB, and " VALUE_LIMIT_TEXT,
        [SHOAL_E_OPTIONS] =
            "an option is wrong, and shoal_options_mistake says why; or a number is "
            "out of its range, such as a lock's ttl_ms (100 to 86,400,000)",
        [SHOAL_E_ARGUMENT] = "an argument is missing, or there is no such method",
        [SHOAL_E_TLS] = "a certificate, a key or a CA file cannot be used",
        [SHOAL_E_REGION] = "a client has one region and at most 5 for failover, each with a name "
                           "of 1 to 31 bytes; failover needs routing",
        [SHOAL_E_QUERY] = "a query, or the fields of an index, may have at most 16,384 bytes; a "
                          "query must not be empty, and needs one string in UTF-8 for each `?`",
        [SHOAL_E_TTL] = "ttl_ms " TTL_UNIX_TIME_TEXT,
        [SHOAL_E_EMPTY] = "the prefix of a drop, `before` in a scan or the id of a cluster is "
                          "empty, so it would restrict nothing; give a value, or leave it out",
        [SHOAL_E_EXPIRY] = "the value expires, and the change would remove its expiry; set ttl_ms "
                           "to SHOAL_TTL_KEEP, SHOAL_TTL_NEVER or a new ttl",
        [SHOAL_E_OWN_WRITE] = "`decide` may not write its own register, because it would then run "
                              "again; return the change instead",
    };

    if (outcome < 0)
        return strerror(-outcome);
    return (unsigned)outcome < ARRAY_SIZE(texts) ? texts[outcome] : "an outcome of a later version";
}

struct shoal_bytes shoal_unset_text(void)
{
    static const char unset[1] = {0}; /* a literal could share its address with any "" */

    return shoal_view(unset, 0);
}

const char *shoal_version(void)
{
    return SHOAL_VERSION;
}
