/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when a server reads its certificate again, and whether it takes the new one. */
#include "proto/io/tls_private.h"

#include <stdio.h>

enum { RETRY_S = 5 };

struct tls_offer tls_served_read(struct tls_served *served, char ret_error[static TLS_ERROR_SIZE])
{
    struct tls_offer offer = {0};
    const char *odd;

    served->read_as = served->seen_as = tls_files_stamp(&served->files, true, &odd);
    if (odd)
        (void)snprintf(ret_error, TLS_ERROR_SIZE, "%s is not a regular file", odd);
    else
        offer.context = tls_context_new(&served->files, true, ret_error);
    if (offer.context)
        offer.verdict = tls_context_judge(offer.context);
    return offer;
}

bool tls_served_holds(const struct tls_served *served, int64_t now_s,
                      char ret_error[static TLS_ERROR_SIZE])
{
    assert(served->context);
    return tls_verdict_holds(&served->verdict, &served->files, now_s, ret_error);
}

static bool is_acceptable(const struct tls_served *served, const struct tls_offer *offer,
                          int64_t now_s, char *ret_error)
{
    if (!offer->context || !tls_verdict_holds(&offer->verdict, &served->files, now_s, ret_error))
        return false;
    /* If clients already refuse the certificate in use, take any valid one, even if it lacks a name
     * or an intermediate authority. */
    if (!served->context || !tls_served_holds(served, now_s, ret_error))
        return true;
    return tls_names_kept(&served->names, offer->context, &served->files, ret_error) &&
           tls_chain_kept(served->context, offer, &served->files, ret_error);
}

void tls_served_take(struct tls_served *served, struct tls_offer offer, int64_t now_s)
{
    tls_context_drop(served->context);
    served->context = offer.context;
    served->verdict = offer.verdict;
    tls_names_forget(&served->names, offer.context);
    served->judged_s = now_s;
    if (tls_served_holds(served, now_s, served->error))
        served->error[0] = '\0';
}

bool tls_served_renew(struct tls_served *served, struct tls_offer offer, int64_t now_s,
                      char error[static TLS_ERROR_SIZE], bool *ret_is_news)
{
    if (is_acceptable(served, &offer, now_s, error)) {
        tls_served_take(served, offer, now_s);
        *ret_is_news = true;
        return true;
    }
    tls_context_drop(offer.context);
    *ret_is_news = strcmp(served->error, error) != 0;
    (void)snprintf(served->error, sizeof(served->error), "%s", error);
    served->judged_s = now_s;
    return false;
}

/* The certificate and the key are replaced one after the other, so a change is reported only when
 * two successive checks see the same files. */
enum tls_due tls_served_watch(struct tls_served *served, int64_t now_s)
{
    const uint64_t before = served->seen_as;
    char why[TLS_ERROR_SIZE];
    const char *odd;

    served->seen_as = tls_files_stamp(&served->files, true, &odd);
    if (served->seen_as != before)
        return TLS_DUE_NOT;
    if (served->seen_as != served->read_as)
        return TLS_DUE_CHANGED;
    if (tls_served_holds(served, now_s, why) != tls_served_holds(served, served->judged_s, why))
        return TLS_DUE_AGAIN;
    return served->error[0] && (now_s >= served->judged_s + RETRY_S || now_s < served->judged_s)
               ? TLS_DUE_AGAIN
               : TLS_DUE_NOT;
}

void tls_served_fini(struct tls_served *served)
{
    tls_context_drop(TAKE(served->context));
}
