/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/start/reload.h"

#include "node/io/config/auth_file.h"
#include "node/io/log.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

/* Whether the cluster lets this node use these keys. */
static bool keys_allowed(const struct control_loop *loop, const struct key_ring *ring,
                         char *ret_error)
{
    uint32_t ids[KEY_RING_MAX];

    for (unsigned i = 0; i < ring->count; i++)
        ids[i] = ring->at[i].id;
    return control_allows_keys(loop->control, ids, ring->count, ret_error);
}

static int reload_keys(struct control_loop *loop, char *ret_error)
{
    struct key_ring ring = {0};
    char ids[SEALING_IDS_SIZE];
    int r = sealing_reload(loop->sealing, &ring, ret_error);

    if (r == 0 && !keys_allowed(loop, &ring, ret_error))
        r = NODE_E_CONFIG;
    if (r == 0)
        loop->sealing->ring = ring;
    key_ring_fini(&ring);
    sealing_ids(&loop->sealing->ring, ids);
    if (r == 0) {
        log_write(LOG_INFO, "keys-changed keys=%s hint=\"the first is used, all are understood\"",
                  ids);
        control_loop_broadcast(
            loop, &(struct mail){.kind = MAIL_KEYS,
                                 .bytes = bytes_of(&loop->sealing->ring, sizeof(ring))});
        sealing_feed_keys(loop->sealing, &loop->feed);
    } else if (r == SEALING_E_SAME) {
        log_write(LOG_INFO, "keys-unchanged keys=%s", ids);
    } else {
        log_write(LOG_ERROR, "keys-unusable reason=\"%s\" hint=\"the keys %s stay in use\"",
                  ret_error, ids);
    }
    return r == SEALING_E_SAME ? 0 : r;
}

static int reload_tokens(struct control_loop *loop, char *ret_error)
{
    CLEANUP(buffer_fini) struct buffer text = {0};

    if (!loop->auth_path)
        return 0;
    if (auth_file_read(loop->auth_path, &text, ret_error) != 0) {
        log_write(
            LOG_ERROR,
            "tokens-unusable reason=\"%s\" hint=\"the old tokens stay valid, revoked ones too\"",
            ret_error);
        control_loop_broadcast(loop, &(struct mail){.kind = MAIL_TOKENS,
                                                    .code = EINVAL,
                                                    .bytes = bytes_of_string(ret_error)});
        return NODE_E_CONFIG;
    }
    control_loop_broadcast(loop, &(struct mail){.kind = MAIL_TOKENS, .bytes = buffer_bytes(&text)});
    return 0;
}

/* Reloads the certificate. If that fails, it appends its message to any that `error` already
 * has. */
static void reload_certificate(struct control_loop *loop, char *error)
{
    const size_t before = MIN(strlen(error), (size_t)NODE_ERROR_SIZE / 2);
    char why[NODE_ERROR_SIZE];

    if (loop->certificates && certificates_reload(loop->certificates, why) != 0) {
        (void)snprintf(error + before, NODE_ERROR_SIZE - before,
                       "%sthe old certificate stays in use: %.470s", before ? "; " : "", why);
    }
}

/* The other files are reloaded even if this one fails, because a mistake in the settings must not
 * keep a revoked token valid. */
static void reload_settings(struct control_loop *loop, char *error)
{
    const size_t before = MIN(strlen(error), (size_t)NODE_ERROR_SIZE / 2);
    char why[NODE_ERROR_SIZE];

    if (loop->settings && loop->settings->reload(loop->settings, loop, why) != 0) {
        (void)snprintf(error + before, NODE_ERROR_SIZE - before,
                       "%sthe old settings stay in use, but the next start would fail: %.440s",
                       before ? "; " : "", why);
    }
}

void reload_files(struct control_loop *loop, char ret_error[static NODE_ERROR_SIZE])
{
    char keys[NODE_ERROR_SIZE] = "", tokens[NODE_ERROR_SIZE] = "";
    const bool keys_failed = reload_keys(loop, keys) != 0;

    (void)snprintf(loop->keys_error, sizeof(loop->keys_error), "%s", keys_failed ? keys : "");
    if (reload_tokens(loop, tokens) == 0)
        (void)snprintf(ret_error, NODE_ERROR_SIZE, "%s", keys_failed ? keys : "");
    else if (keys_failed) {
        (void)snprintf(ret_error, NODE_ERROR_SIZE,
                       "the old tokens and keys stay valid: %.230s; %.230s", tokens, keys);
    } else {
        (void)snprintf(ret_error, NODE_ERROR_SIZE, "the old tokens stay valid: %.480s", tokens);
    }
    reload_certificate(loop, ret_error);
    reload_settings(loop, ret_error);
}
