/* SPDX-License-Identifier: Apache-2.0
 *
 * Completes the options of a request from its bucket's defaults, and refuses those that do not fit
 * the cluster. proto/wire/rpc_options.c has already refused unknown names and wrong types. */
#include "node/requests/request.h"
#include "proto/model/context_token.h"

void options_apply_defaults(const struct requests *requests, struct request *request)
{
    struct rpc_options *options = &request->options;

    for (unsigned i = 0; i < requests->env->config.bucket_count; i++) {
        const struct node_bucket *bucket = &requests->env->config.buckets[i];
        const struct rpc_options *d = &bucket->options;
        uint32_t from = d->set & ~options->set;

        if (!bytes_equal(bytes_of_string(bucket->name), request->bucket))
            continue;
        options->n = from & RPC_OPTION_N ? d->n : options->n;
        options->r = from & RPC_OPTION_R ? d->r : options->r;
        options->w = from & RPC_OPTION_W ? d->w : options->w;
        options->pr = from & RPC_OPTION_PR ? d->pr : options->pr;
        options->pw = from & RPC_OPTION_PW ? d->pw : options->pw;
        options->dw = from & RPC_OPTION_DW ? d->dw : options->dw;
        options->sloppy = from & RPC_OPTION_SLOPPY ? d->sloppy : options->sloppy;
        options->lww = from & RPC_OPTION_LWW ? d->lww : options->lww;
        options->notfound_ok =
            from & RPC_OPTION_NOTFOUND_OK ? d->notfound_ok : options->notfound_ok;
        options->timeout_ms = from & RPC_OPTION_TIMEOUT_MS ? d->timeout_ms : options->timeout_ms;
        options->ttl_ms = from & RPC_OPTION_TTL_MS ? d->ttl_ms : options->ttl_ms;
    }
}

/* Checks one of n, r, w, pr, pw, dw. A default is lowered to n. False: the request has failed. */
static bool resolve_option(struct requests *requests, struct request *request,
                           enum rpc_option option, const char *name, int32_t value,
                           unsigned *ret_value)
{
    int32_t least = name[0] == 'p' || name[0] == 'd' ? 0 : 1;
    int32_t resolved = rpc_quorum_of(value, request->n);

    if (!(request->options.set & option))
        resolved = MIN(resolved, (int32_t)request->n);
    if (resolved < least || resolved > (int32_t)request->n) {
        struct rpc_details details = RPC_NOT_APPLIED;

        request_fail(requests, request, RPC_BAD_REQUEST, &details,
                     "`%s` is %d; it must be %d to %u, the number of copies of the key (n)", name,
                     resolved, least, request->n);
        return false;
    }
    *ret_value = (unsigned)resolved;
    return true;
}

bool options_resolve(struct requests *requests, struct request *request)
{
    const struct rpc_options *options = &request->options;
    unsigned owners = request->place.list.owner_count;

    assert(owners > 0);
    request->n = owners;
    if (options->n != 0 &&
        !resolve_option(requests, request, RPC_OPTION_N, "n", options->n, &request->n))
        return false;
    return resolve_option(requests, request, RPC_OPTION_R, "r", options->r, &request->r) &&
           resolve_option(requests, request, RPC_OPTION_W, "w", options->w, &request->w) &&
           resolve_option(requests, request, RPC_OPTION_PR, "pr", options->pr, &request->pr) &&
           resolve_option(requests, request, RPC_OPTION_PW, "pw", options->pw, &request->pw) &&
           resolve_option(requests, request, RPC_OPTION_DW, "dw", options->dw, &request->dw);
}

/* The other layout may have more or fewer owners, so "quorum" and "all" are resolved anew. */
void options_for_other_owners(const struct request *request, struct write_options *options)
{
    int32_t n = __builtin_popcount(request->place.other_owners);

    assert(n > 0);
    if (request->options.n != 0)
        n = MIN(rpc_quorum_of(request->options.n, (unsigned)n), n);
    options->other =
        (struct owner_set){.owners = request->place.other_owners,
                           .w = (unsigned)MIN(rpc_quorum_of(request->options.w, (unsigned)n), n),
                           .pw = (unsigned)MIN(rpc_quorum_of(request->options.pw, (unsigned)n), n),
                           .dw = (unsigned)MIN(rpc_quorum_of(request->options.dw, (unsigned)n), n)};
}

bool options_open_context(struct requests *requests, struct request *request)
{
    struct rpc_details details = RPC_NOT_APPLIED;
    int r;

    if (!request->options.context.data)
        return true;
    r = context_token_decode(&requests->env->keys, request->bucket, request->key,
                             request->options.context, &request->context);
    request->has_context = r == 0;
    if (r == CONTEXT_TOKEN_E_EXPIRED) {
        request_fail(requests, request, RPC_CONTEXT_EXPIRED, &details,
                     "the context was made under a key that is gone; read again");
    } else if (r != 0) {
        request_fail(requests, request, RPC_BAD_REQUEST, &details,
                     "`context` is not one that this cluster gave out for this bucket and key");
    }
    return r == 0;
}
