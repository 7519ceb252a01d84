/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/bits.h"
#include "tests/sim/world/workload.h"

enum { SMALL_PAGES_MAX = 40, FULL_PAGE_KEYS = 1000 };

void listings_draw(struct prng *prng, struct workload_order *order)
{
    static const int32_t quorums[] = {RPC_QUORUM_MAJORITY, RPC_QUORUM_MAJORITY, RPC_QUORUM_MAJORITY,
                                      RPC_QUORUM_ALL, RPC_QUORUM_ONE};
    static const uint32_t limits[] = {1, 2, 3, FULL_PAGE_KEYS, FULL_PAGE_KEYS, FULL_PAGE_KEYS};
    /* Only loose keys may be deleted by a client that has not read them. */
    const bool drops = ledger_class(order->key) == KEY_LOOSE && prng_chance(prng, 500000);
    struct rpc_options *options = &order->request.options;
    const uint32_t timeout_ms = options->timeout_ms;

    order->request.method = drops ? RPC_DROP : RPC_LIST;
    order->context = NULL;
    order->all_buckets = !drops && prng_chance(prng, 300000);
    rpc_options_default(options);
    options->set = RPC_OPTION_R | RPC_OPTION_PREFIX | RPC_OPTION_LIMIT | RPC_OPTION_CURSOR |
                   RPC_OPTION_TIMEOUT_MS;
    options->timeout_ms = timeout_ms;
    options->r = quorums[prng_below(prng, ARRAY_SIZE(quorums) - drops)];
    options->limit = limits[prng_below(prng, ARRAY_SIZE(limits))];
    options->prefix =
        prng_chance(prng, 200000) ? ledger_key_bytes(order->key) : bytes_of_string("");
    options->cursor = bytes_of_string("");
    options->return_body = !drops && prng_chance(prng, 800000);
    options->w = options->pw = RPC_QUORUM_MAJORITY;
    options->set |= drops ? RPC_OPTION_W | RPC_OPTION_PW : RPC_OPTION_RETURN_BODY;
}

void listings_begin(struct workload *workload, struct workload_client *client)
{
    struct checker *checker = workload->checker;
    struct sim_listing *listing = &client->listing;
    struct op removal = {.kind = OP_DELETE,
                         .client = client->index,
                         .begin_us = workload->heap->now_us,
                         .blind = true,
                         .syncs = client->request.options.dw != 0,
                         .asked_owners = RPC_QUORUM_MAJORITY};

    *listing = (struct sim_listing){.open = true};
    removal.needed = removal.needed_owners = (checker->n_max - checker->copies_lacking) / 2 + 1;
    for (; client->request.method == RPC_DROP && removal.key < LEDGER_KEYS; removal.key++) {
        if (request_names_key(&client->request, removal.key))
            listing->deletes[listing->delete_count++] = ledger_begin(&checker->ledger, &removal, 0);
    }
}

void listings_sent(struct workload *workload, struct workload_client *client, unsigned node)
{
    struct checker *checker = workload->checker;

    for (unsigned i = 0; i < client->listing.delete_count; i++)
        checker_sent(checker, &checker->ledger.ops[client->listing.deletes[i]], 1U << node);
}

bool listings_take_page(struct workload *workload, struct workload_client *client,
                        const struct shoal_reply *reply)
{
    struct checker *checker = workload->checker;
    struct sim_listing *listing = &client->listing;
    struct rpc_request *request = &client->request;

    listing->sites |= 1U << sites_find(&checker->sites, client->node);
    if (!shoal_page_open(reply, &listing->page) ||
        (request->method == RPC_LIST &&
         !checker_take_listed(checker, request, listing->page, listing->seen))) {
        checker_broken(checker, 4, (int)checker->ledger.ops[client->op].key,
                       "a listing by client %u has a key twice, or a key or a value that it must "
                       "not have",
                       client->index);
        return true;
    }
    /* A listing of all buckets also meets the thousands of keys that regions/overload.c writes. In
     * pages of one key, each from a far region, it would go on for many minutes. */
    if (++listing->pages == SMALL_PAGES_MAX)
        request->options.limit = FULL_PAGE_KEYS;
    request->options.cursor = bytes_of(listing->page.cursor, listing->page.cursor_size);
    return listing->page.cursor_size == 0;
}

/* `read` NULL: the drop promises nothing. */
static void end_delete(struct workload *workload, const struct workload_client *client,
                       unsigned index, const struct op *read)
{
    struct checker *checker = workload->checker;
    const struct op *pages = &checker->ledger.ops[client->op];
    struct op *removal = &checker->ledger.ops[index];

    removal->state = OP_UNKNOWN;
    removal->node = pages->node;
    removal->attempts = pages->attempts;
    removal->timeout_us = pages->timeout_us;
    removal->end_us = workload->heap->now_us;
    if (read)
        checker_confirm_drop(checker, *read, removal);
    checker_answered(checker, index);
}

void listings_end(struct workload *workload, struct workload_client *client, bool complete)
{
    struct checker *checker = workload->checker;
    struct sim_listing *listing = &client->listing;
    struct op read = checker->ledger.ops[client->op];
    const bool has_regions = checker->sites.count > 0;

    listing->open = false;
    for (unsigned i = 0; i < listing->delete_count; i++)
        end_delete(workload, client, listing->deletes[i], complete && !has_regions ? &read : NULL);
    /* A listing speaks only for one region. */
    if (!complete || client->request.method != RPC_LIST || BITS_COUNT(listing->sites) > 1)
        return;
    if (has_regions) {
        read.reach = reach_asked(&client->request.options, true);
        reach_answered(&read.reach, &checker->sites, read.node, read.outsiders ? 0 : read.begin_us,
                       (struct reach_counts){0}, NULL);
    }
    checker_listed(checker, read, &client->request, listing->seen);
}
