/* SPDX-License-Identifier: Apache-2.0
 *
 * Passes the requests for a locked register to the region that has locked it. Each region has its
 * own proposer, and a distant one would find the next transaction's intent in every turn. In the
 * intent's region, a request goes before the next lock (node/TRANSACTIONS.md, "Regions").
 *
 * Any owner may propose, so this cannot harm safety. */
#include "node/peers/paths.h"
#include "node/requests/registers/private.h"

enum { PASSED_BYTES = 64 << 10 }; /* of large values, for each round trip and loop */

/* Returns the region in which requests queue for the record's intent, or -1. An overdue intent has
 * none, because its region may be gone. */
static int queue_region(const struct requests *requests, const struct proposer *proposer,
                        const struct register_record *record, struct register_view *ret_view)
{
    const struct layout *layout;
    struct intent intent;

    if (!register_has_intent(record) || !register_view_of(record->state, ret_view) ||
        !intent_decode(ret_view->intent, &intent) || intent.due_ms <= requests->env->wall_ms)
        return -1;
    layout = epoch_read_layout(proposer->preflist.epoch);
    if (intent.region >= layout->region_count || layout->regions[intent.region].owner_count == 0)
        return -1;
    return (int)intent.region;
}

bool passing_leads_here(const struct requests *requests, const struct proposer *proposer,
                        const struct register_record *record)
{
    struct register_view view;

    return queue_region(requests, proposer, record, &view) == (int)proposer->preflist.region;
}

/* A request that was passed here goes back, so that it does not wander from region to region. */
static enum request_next pass_on(struct requests *requests, struct request *request,
                                 unsigned region)
{
    struct request_forwarding *forwarding = &request->forwarding;

    if (request->passed_here && !request->in_doubt)
        return request_refuse(requests, request, MESSAGE_STALE);
    requests->env->counters.transaction_passed++;
    forwarding->away = true;
    forwarding->passed_us = requests->env->now_us;
    forwarding->own_region = (uint8_t)request->preflist.region;
    forwarding->own_tried = forwarding->tried;
    forwarding->tried = 0;
    forwarding->refusal = MESSAGE_DONE;
    cluster_preflist_in(requests->cluster, &request->preflist, region);
    return REQUEST_FORWARDS;
}

/* Each passed request takes its own copy of a value across the link, outside the link's windows
 * (paths.h). So large ones are rationed. The others wait here, for a round of this region or for
 * passing_share_answer. */
static bool take_ration(struct requests *requests, const struct proposer *proposer,
                        const struct request *request, const struct register_view *view)
{
    const bool reads = !request->writes ||
                       (request->operation->is_step && request->proposing.step_kind == STEP_PEEK);
    const uint64_t bytes = reads ? view->value.size : request->value.size;
    const uint64_t now_us = requests->env->now_us, trip_us = 1000 * (uint64_t)proposer->far_ms;
    uint64_t *spent_until_us = &requests->proposers.passed_until_us;

    if (bytes <= PATH_SMALL_BYTES)
        return true;
    if (*spent_until_us > now_us + trip_us)
        return false;
    *spent_until_us = MAX(*spent_until_us, now_us) + trip_us * bytes / PASSED_BYTES;
    return true;
}

/* A write gets its id here, so that it can be repeated if the link to that region fails. */
bool passing_takes_cohort(struct requests *requests, struct proposer *proposer,
                          const struct register_record *record)
{
    struct request *next = TAILQ_FIRST(&proposer->cohort), *request;
    struct register_view view;
    const int region = queue_region(requests, proposer, record, &view);

    if (region < 0 || region == (int)proposer->preflist.region)
        return false;
    while ((request = next)) {
        next = TAILQ_NEXT(request, proposing.in_queue);
        if (request->forwarding.shunned >> region & 1 ||
            request->preflist.epoch->changed != proposer->preflist.epoch->changed ||
            !take_ration(requests, proposer, request, &view))
            continue;
        cohort_remove(proposer, request);
        if (request->writes && !(request->options.set & RPC_OPTION_REQUEST_ID)) {
            cohort_draw_id(requests, request, view.forgotten_ms);
            request->options.set |= RPC_OPTION_REQUEST_ID;
        }
        request_advance(requests, request, pass_on(requests, request, (unsigned)region));
    }
    return TAILQ_EMPTY(&proposer->cohort);
}

static struct request *first_get_before(const struct request_queue *queue, uint64_t before_us)
{
    struct request *request = TAILQ_FIRST(queue);

    while (request && (request->writes || request->begun_us >= before_us))
        request = TAILQ_NEXT(request, proposing.in_queue);
    return request;
}

/* A busy register is locked in every turn, so the gets beyond the ration would time out. A get that
 * came after the passing must go on waiting, because it may have to show a later write. The last
 * request to leave may free the proposer, so that is looked up again each time. */
void passing_share_answer(struct requests *requests, const struct request *passed,
                          struct bytes answer)
{
    const uint64_t passed_us = passed->forwarding.passed_us;
    const struct proposer *proposer;
    struct rpc_response response;
    struct request *get;

    if (passed->writes || rpc_response_decode(answer, &response) != 0 || response.failed)
        return;
    while ((proposer = proposers_find(requests, passed->bucket, passed->key)) &&
           ((get = first_get_before(&proposer->cohort, passed_us)) ||
            (get = first_get_before(&proposer->waiting, passed_us)))) {
        if (!request_outgrows_answers(requests, get, answer.size) ||
            !request_queue_again(requests, get, answer.size)) {
            pack_raw(answer_begin(requests, get), response.result);
            request_answer(requests, get, &requests->answer);
        }
        request_advance(requests, get, REQUEST_ENDS);
    }
}

/* MESSAGE_STALE only says that the intent there is of another region by now. */
enum request_next passing_come_back(struct requests *requests, struct request *request)
{
    struct request_forwarding *forwarding = &request->forwarding;

    forwarding->away = false;
    if (forwarding->refusal != MESSAGE_STALE)
        forwarding->shunned |= 1U << request->preflist.region;
    forwarding->tried = forwarding->own_tried;
    memset(forwarding->refusals, MESSAGE_DONE, sizeof(forwarding->refusals));
    cluster_preflist_in(requests->cluster, &request->preflist, forwarding->own_region);
    return REQUEST_PROPOSES;
}
