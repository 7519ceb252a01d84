/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/regions/reach.h"

#include "proto/base/bits.h"

/* --- sites ---------------------------------------------------------------------------------- */

unsigned sites_find(const struct sites *sites, unsigned machine)
{
    for (unsigned site = 1; site < sites->count; site++)
        if (sites->machines[site] >> machine & 1)
            return site;
    return 0;
}

void sites_note_layout(struct sites *sites, uint64_t epoch, const unsigned *copies)
{
    for (unsigned site = 0; site < sites->count; site++) {
        sites->used[site][copies[site]].epoch = MAX(sites->used[site][copies[site]].epoch, epoch);
        sites->used[site][copies[site]].until_us = UINT64_MAX;
    }
}

/* Only two neighbouring epochs are in use. */
void sites_note_epoch(struct sites *sites, uint64_t epoch, uint64_t now_us)
{
    for (unsigned site = 0; site < sites->count; site++) {
        for (unsigned copies = 0; copies <= SITE_COPIES_MAX; copies++) {
            if (sites->used[site][copies].epoch + 2 <= epoch)
                sites->used[site][copies].until_us =
                    MIN(sites->used[site][copies].until_us, now_us);
        }
    }
}

/* The numbers of copies that the site has had from this time on, by bit. */
static unsigned copies_since(const struct sites *sites, unsigned site, uint64_t since_us)
{
    unsigned numbers = 0;

    for (unsigned copies = 0; copies <= SITE_COPIES_MAX; copies++)
        numbers |= (unsigned)(sites->used[site][copies].until_us > since_us) << copies;
    return numbers;
}

unsigned sites_fewest(const struct sites *sites, unsigned site, uint64_t since_us)
{
    return BITS_FIRST(copies_since(sites, site, since_us));
}

/* The same, for the times in which it had any. 0: there were none. */
static unsigned fewest_but_none(const struct sites *sites, unsigned site, uint64_t since_us)
{
    const unsigned numbers = copies_since(sites, site, since_us) & ~1U;

    return numbers ? BITS_FIRST(numbers) : 0;
}

bool sites_were_majority(const struct sites *sites, unsigned machines)
{
    unsigned won = 0, lasting = 0;

    for (unsigned site = 0; site < sites->count; site++) {
        won += 2 * BITS_COUNT(machines & sites->machines[site]) > fewest_but_none(sites, site, 0);
        lasting += sites_fewest(sites, site, 0) > 0;
    }
    return 2 * won > lasting;
}

bool sites_have_majority(const struct sites *sites, unsigned owners, unsigned machines)
{
    unsigned won = 0, all = 0;

    if (sites->count == 0)
        return 2 * BITS_COUNT(machines & owners) > BITS_COUNT(owners);
    for (unsigned site = 0; site < sites->count; site++) {
        const unsigned here = owners & sites->machines[site];

        won += 2 * BITS_COUNT(machines & here) > BITS_COUNT(here);
        all += here != 0;
    }
    return 2 * won > all;
}

/* --- answers -------------------------------------------------------------------------------- */

struct reach reach_asked(const struct rpc_options *options, bool reads)
{
    return (struct reach){.n = options->n,
                          .quorum = reads ? options->r : options->w,
                          .owners = reads ? options->pr : options->pw,
                          .durable = reads ? 0 : options->dw};
}

static uint8_t number_in(const msgpack_object *map, const char *name)
{
    uint64_t number;

    return map && unpack_uint(unpack_find(map, name), UINT8_MAX, &number) ? (uint8_t)number : 0;
}

void reach_answered(struct reach *reach, const struct sites *sites, unsigned machine,
                    uint64_t since_us, struct reach_counts local, const msgpack_object *result)
{
    const msgpack_object *regions = result ? unpack_find(result, "regions") : NULL;

    reach->site = sites_find(sites, machine);
    for (unsigned site = 0; site < sites->count; site++) {
        const msgpack_object *counts = regions ? unpack_find(regions, sites->names[site]) : NULL;
        struct reach_counts *at = &reach->at[site];

        *at = local;
        if (site != reach->site) {
            at->owners = number_in(counts, "owners");
            at->fallbacks = number_in(counts, "fallbacks");
            at->durable = number_in(counts, "durable");
        }
        at->most = (uint8_t)BITS_LAST(copies_since(sites, site, since_us));
        at->fewest = (uint8_t)fewest_but_none(sites, site, since_us);
        at->lasts = sites_fewest(sites, site, since_us) > 0;
        at->given_up = sites->given_up >> site & 1;
    }
}

static unsigned number_of(int32_t asked, unsigned n)
{
    if (asked == RPC_QUORUM_ONE)
        return 1;
    if (asked == RPC_QUORUM_ALL)
        return n;
    return asked < 0 ? n / 2 + 1 : MIN((unsigned)asked, n);
}

struct reach_needs reach_needs(const struct reach *reach, unsigned site)
{
    const unsigned copies = reach->at[site].fewest;
    const unsigned n = reach->n > 0 ? MIN((unsigned)reach->n, copies) : copies;

    return (struct reach_needs){number_of(reach->quorum, n), number_of(reach->owners, n),
                                number_of(reach->durable, n)};
}

/* A site that was added or removed meanwhile may count, but need not. */
bool reach_is_enough(const struct reach *reach, const struct sites *sites)
{
    unsigned met = 0, missed = 0;

    for (unsigned site = 0; site < sites->count; site++) {
        const struct reach_counts *at = &reach->at[site];
        const struct reach_needs needs = reach_needs(reach, site);

        if (at->owners > at->most)
            return false;
        if (at->most > 0 && (unsigned)at->owners + at->fallbacks >= needs.all &&
            at->owners >= needs.owners && at->durable >= needs.durable)
            met++;
        else
            missed += at->lasts && !(at->given_up && reach->quorum == RPC_QUORUM_EACH);
    }
    return reach->quorum == RPC_QUORUM_EACH ? missed == 0
                                            : reach->quorum != RPC_QUORUM_GLOBAL || met > missed;
}

/* --- promises ------------------------------------------------------------------------------- */

/* A site's only owner fetches from all other sites before it votes again. */
bool reach_is_due_at(const struct reach *write, const struct sites *sites, unsigned site,
                     unsigned wiped)
{
    if (BITS_COUNT(wiped & sites->machines[site]) < write->at[site].owners)
        return true;
    if (write->at[site].owners == 0 || copies_since(sites, site, 0) > 3)
        return false;
    for (unsigned other = 0; other < sites->count; other++) {
        if (BITS_COUNT(wiped & sites->machines[other]) < write->at[other].owners &&
            sites_fewest(sites, other, 0) > 0)
            return true;
    }
    return false;
}

static bool has_majority_at(const struct reach *reach, unsigned site)
{
    return 2 * reach->at[site].owners > reach->at[site].most;
}

/* 0: no quorum of owners; 1: a local one; 2: a global one; 3: one in each region. */
static unsigned width_of(const struct reach *reach, const struct sites *sites)
{
    if (!has_majority_at(reach, reach->site))
        return 0;
    for (unsigned site = 0; site < sites->count; site++) {
        if (reach->at[site].fallbacks > 0 || reach->n > 0 ||
            reach->at[site].fewest != reach->at[site].most)
            return 1;
    }
    return reach->quorum == RPC_QUORUM_EACH ? 3 : reach->quorum == RPC_QUORUM_GLOBAL ? 2 : 1;
}

/* The counts show most overlaps. The words promise them even if regions or copies have changed. */
bool reach_overlaps(const struct reach *write, const struct reach *read, const struct sites *sites,
                    unsigned wiped)
{
    for (unsigned site = 0; site < sites->count; site++) {
        if (write->at[site].owners + read->at[site].owners > write->at[site].most &&
            read->at[site].owners > 0 && reach_is_due_at(write, sites, site, wiped))
            return true;
    }
    if (wiped)
        return false;
    if (write->site == read->site && width_of(write, sites) > 0 && width_of(read, sites) > 0)
        return true;
    return width_of(write, sites) + width_of(read, sites) >= 4;
}

/* The copies of a site that is removed move to one other site, which may have fewer. */
bool reach_outlives(const struct reach *write, const struct sites *sites, uint64_t begin_us,
                    unsigned lost, bool durable)
{
    unsigned best = 0, fewest = SITE_COPIES_MAX;

    for (unsigned site = 0; site < sites->count; site++) {
        const struct reach_counts *at = &write->at[site];
        const unsigned acks = durable ? at->durable : (unsigned)at->owners + at->fallbacks;

        if (BITS_COUNT(lost & sites->machines[site]) <
            MIN(acks, sites_fewest(sites, site, begin_us)))
            return true;
        best = MAX(best, acks);
        if (fewest_but_none(sites, site, begin_us) > 0)
            fewest = MIN(fewest, fewest_but_none(sites, site, begin_us));
    }
    return BITS_COUNT(lost) < MIN(best, fewest);
}
