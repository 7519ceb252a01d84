/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds what is wrong in a struct shoal_options. Each function returns a sentence, or NULL. */
#include "proto/client/lib/pending.h"
#include "proto/client/lib/wire/numbers.h"
#include "proto/client/shoal.h"

/* An option that is given but not named in `set` would not be sent. For a context, a ttl or `lww`,
 * that mistake could cost data. */
static const char *naming_mistake(const struct shoal_options *options)
{
    const uint32_t known = option_bits_from_wire(RPC_OPTIONS_ALL) | SHOAL_OPTION_NODE_READS;

    if (options->set & ~known)
        return "`set` has a bit that this version of libshoal does not know";
    if (options->context.size && !(options->set & SHOAL_OPTION_CONTEXT))
        return "`context` is given, but `set` lacks SHOAL_OPTION_CONTEXT";
    if (options->ttl_ms && !(options->set & SHOAL_OPTION_TTL_MS))
        return "`ttl_ms` is given, but `set` lacks SHOAL_OPTION_TTL_MS";
    if (options->lww && !(options->set & SHOAL_OPTION_LWW))
        return "`lww` is given, but `set` lacks SHOAL_OPTION_LWW";
    if (options->retry && (options->set & SHOAL_OPTION_RETRY) &&
        !(options->set & SHOAL_OPTION_REQUEST_ID))
        return "`retry` would make a new write; give the `request_id` of the first attempt, and "
               "name SHOAL_OPTION_REQUEST_ID in `set`";
    /* The node refuses any other context beside `overwrite`, but an empty one is not sent. */
    if (context_is_given_empty(options) && (options->set & SHOAL_OPTION_OVERWRITE) &&
        options->overwrite)
        return "`overwrite` would replace values that the empty `context` does not cover; name "
               "only one of SHOAL_OPTION_OVERWRITE and SHOAL_OPTION_CONTEXT in `set`";
    return NULL;
}

/* Checks options that have SHOAL_OPTION_CONSISTENCY. Note that `consistency` and `r` are the same
 * member of a union. */
static const char *level_mistake(const struct shoal_options *options)
{
    if (level_has_rival(options))
        return "SHOAL_OPTION_CONSISTENCY excludes n, r, w, pr and pw, because a "
               "level takes their place";
    if (level_to_wire(options->consistency) != CONSISTENCY_NONE)
        return NULL;
    if (options->r == 0)
        return "`set` has SHOAL_OPTION_CONSISTENCY, but `consistency` is not given";
    if (options->r >= SHOAL_EACH_QUORUM && options->r <= RPC_COPIES_MAX)
        return "`consistency` takes a level such as SHOAL_CONSISTENCY_QUORUM, and "
               "not a number or a quorum such as SHOAL_QUORUM";
    return "a consistency level must be one of the constants SHOAL_CONSISTENCY_...";
}

/* Says what is wrong with `count`, which is the value of `option` and is out of its range. */
static const char *count_mistake(const struct shoal_options *options, enum shoal_option option,
                                 int32_t count)
{
    const bool is_level = level_to_wire((enum shoal_consistency)count) != CONSISTENCY_NONE;

    if (is_level && option == SHOAL_OPTION_R && !(options->set & SHOAL_OPTION_R))
        return "`consistency` is given, but `set` lacks SHOAL_OPTION_CONSISTENCY";
    if (is_level)
        return "a level is given as a quorum; put it into `consistency`, and name "
               "SHOAL_OPTION_CONSISTENCY in `set`";
    if (count == SHOAL_GLOBAL_QUORUM || count == SHOAL_EACH_QUORUM)
        return "only `r` and `w` take SHOAL_GLOBAL_QUORUM or SHOAL_EACH_QUORUM";
    return "`n` and each quorum must be a number up to 255, or a word such as SHOAL_QUORUM";
}

static const char *quorum_mistake(const struct shoal_options *options)
{
    const struct {
        enum shoal_option option;
        int32_t count, least;
    } rows[] = {
        {SHOAL_OPTION_N, options->set & SHOAL_OPTION_LIMIT ? 0 : options->n, SHOAL_ALL},
        {SHOAL_OPTION_R, options->set & SHOAL_OPTION_CONSISTENCY ? 0 : options->r,
         SHOAL_EACH_QUORUM},
        {SHOAL_OPTION_W, options->w, SHOAL_EACH_QUORUM},
        {SHOAL_OPTION_PR, options->pr, SHOAL_ALL},
        {SHOAL_OPTION_PW, options->pw, SHOAL_ALL},
        {SHOAL_OPTION_DW, options->dw, SHOAL_ALL},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(rows); i++) {
        if (rows[i].count < rows[i].least || rows[i].count > RPC_COPIES_MAX)
            return count_mistake(options, rows[i].option, rows[i].count);
    }
    return options->n < 0 ? "`n` must be a number, and not negative" : NULL;
}

const char *shoal_options_mistake(const struct shoal_options *options)
{
    const char *mistake;

    if (!options)
        return NULL;
    mistake = naming_mistake(options);
    if (!mistake && options->set & SHOAL_OPTION_CONSISTENCY)
        mistake = level_mistake(options);
    if (!mistake)
        mistake = quorum_mistake(options);
    if (!mistake && (options->timeout_ms > SHOAL_TIMEOUT_MS_MAX ||
                     ((options->set & SHOAL_OPTION_TIMEOUT_MS) && options->timeout_ms == 0)))
        return "`timeout_ms` must be 1 to 60,000";
    return mistake;
}
