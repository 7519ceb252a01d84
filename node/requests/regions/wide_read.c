/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads that go beyond this region. A wide quorum asks the other regions from the start. Any other
 * read asks them only when this region has less than the context covers, or only damaged copies. */
#include "node/requests/regions/regions.h"
#include "node/requests/types/types.h"

#include <stdio.h>

/* Whether the request uses the values that it reads. A read that only looks for a retry's first
 * attempt does not, and so ignores a wide `r`. */
static bool uses_what_it_reads(const struct request *request)
{
    struct rpc_options first_attempt = request->options;

    first_attempt.retry = false;
    return !request->writes || request->operation->needs_read(&first_attempt) ||
           (request->change.removes && !request->options.context.data) ||
           typed_adds_expiring(request);
}

/* True for a region whose addition was cancelled, and whose members have not left yet. */
static bool has_never_served(const struct epoch *epoch, unsigned region)
{
    for (unsigned i = 0; i < epoch->from->member_count; i++) {
        if (epoch->from->members[i].region == region && !epoch->goals[i].joining)
            return false;
    }
    return true;
}

/* Whether a region outside `searched` may have further writes. A region that is being added cannot
 * have any that a client has seen. A removed region can, in its hints, and is never searched. */
static bool may_be_elsewhere(const struct request *request, unsigned searched)
{
    const struct epoch *epoch = request->preflist.epoch;

    for (unsigned i = 0; i < epoch->from->region_count; i++) {
        const bool joins = epoch_read_layout(epoch)->regions[i].owner_count == 0 &&
                           (epoch->to->regions[i].owner_count > 0 || has_never_served(epoch, i));

        if (i != request->preflist.region && !(searched >> i & 1) && !joins)
            return true;
    }
    return false;
}

void wide_read_start(struct requests *requests, struct request *request)
{
    request->read_quorum.elsewhere = may_be_elsewhere(request, 0);
    if (!request->relayed && rpc_quorum_is_wide(request->options.r) && uses_what_it_reads(request))
        relays_ask(requests, request, false, request->options.r);
}

bool wide_read_take(struct requests *requests, struct request *request, unsigned region,
                    struct relay_result *result)
{
    struct read_quorum *read = &request->read_quorum;

    request_charge(requests, request, result->object.size);
    if (result->object.size > 0 &&
        !read_quorum_add(read, result->object, result->date, &result->object))
        return false;
    read->had_context |= (result->flags & RELAY_HAD_CONTEXT) != 0;
    request->regions.relays->searched |= result->flags & RELAY_SEARCHED ? 1U << region : 0;
    read->elsewhere = may_be_elsewhere(request, request->regions.relays->searched);
    return true;
}

static bool others_may_help(const struct read_quorum *read)
{
    /* If all owners' copies are damaged but a hint has the key, the outcome is
     * READ_E_UNAVAILABLE. */
    return read->outcome == READ_E_STALE ||
           ((read->outcome == READ_E_DAMAGED || read->outcome == READ_E_UNAVAILABLE) &&
            read_quorum_lost_here(read));
}

/* Whether the other regions' answers can still affect the outcome. */
static bool depends_on_relays(const struct read_quorum *read)
{
    return read->outcome == READ_OK || others_may_help(read);
}

bool wide_read_decides(struct requests *requests, struct request *request)
{
    struct read_quorum *read = &request->read_quorum;

    if (!read->answered || request->reading.decided)
        return false;
    if (!request->regions.relays && !request->relayed && !request->reading.expired &&
        others_may_help(read))
        relays_ask(requests, request, false, 0);
    if (request->regions.relays && others_may_help(read))
        read_quorum_reconsider(read);
    if (request->regions.relays && depends_on_relays(read) && request->regions.relays->open &&
        relays_may_agree(request) && (read->outcome != READ_OK || !relays_agree(request)))
        return false;
    request->reading.decided = true;
    return true;
}

/* Answers `stale`, with the cause for the first failed region, and the names of all. */
static void fail_stale(struct requests *requests, struct request *request, unsigned first)
{
    const struct layout *layout = request->preflist.epoch->from;
    char others[REGIONS_MAX * (REGION_NAME_SIZE_MAX + 2)] = "",
                                                      what[RPC_MESSAGE_SIZE_MAX + sizeof(others)];
    size_t size = 0;

    for (unsigned i = first + 1; i < layout->region_count; i++) {
        if (relays_failed(request, 1U << i) >= 0)
            size += (size_t)snprintf(others + size, sizeof(others) - size, ", %s",
                                     layout->regions[i].name);
    }
    (void)snprintf(what, sizeof(what),
                   "no node that can be reached has all that the given context covers%s%s%s%s",
                   size ? "; the regions " : "", size ? layout->regions[first].name : "", others,
                   size ? " were not searched" : "");
    relays_fail_stale(requests, request, what, first);
}

bool wide_read_fails(struct requests *requests, struct request *request)
{
    const struct read_quorum *read = &request->read_quorum;
    const int region = relays_failed(request, ~0U);

    if (depends_on_relays(read) && !relays_agree(request)) {
        relays_fail_quorum(requests, request, request);
        return true;
    }
    if (read->outcome != READ_E_STALE || region < 0)
        return false;
    fail_stale(requests, request, (unsigned)region);
    return true;
}
