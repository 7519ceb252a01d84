/* SPDX-License-Identifier: Apache-2.0
 *
 * The entries `advice` and `verdict` of `status`: all problems of the cluster that this node knows,
 * and their summary in one line. advice.h says where the rules are. */
#include "node/status/advice.h"
#include "node/status/status.h"

struct wording {
    const char *title, *text;
};

static const struct wording wordings[] = {
    [VERDICT_HEALTHY] = {"Healthy", "All members answer, and no replica is known to be behind."},
    [VERDICT_ATTENTION] = {"Needs attention", "All members answer, but there are warnings."},
    [VERDICT_RECOVERING] = {"Recovering",
                            "All members answer, but some replicas are missing or behind."},
    [VERDICT_DEGRADED] = {"Degraded", "Not all members answer. The others serve without them."},
    [VERDICT_STUCK] = {"Stuck", "A change of members, a repair or a purge makes no progress."},
    [VERDICT_ALARM] = {"Alarm", "A problem needs an operator now."},
};

static struct wording wording_of(const struct node *node, struct bytes list, bool member_away)
{
    const char *state = observe_state(node);
    const enum verdict least = member_away ? VERDICT_DEGRADED : VERDICT_HEALTHY;

    if (strcmp(state, "removed") == 0)
        return (struct wording){"Removed", "This node is no longer a member. You may stop it."};
    if (strcmp(state, "serving") != 0)
        return (struct wording){"Not serving", "This node takes no requests at present."};
    if (advice_has_alarm(list, "quorum"))
        return (struct wording){
            "Alarm", "Some keys have no quorum of good replicas, so requests for them may fail."};
    if (advice_has_alarm(list, "requests"))
        return (struct wording){"Alarm", "Many requests fail."};
    return wordings[MAX(advice_gravest(list), least)];
}

static void merge_members_findings(const struct node *node, struct buffer *list)
{
    const struct layout *layout = node->cluster.layout;

    for (unsigned i = 0; i < layout->member_count; i++) {
        if (!layout->members[i].removed && (int)i != node->cluster.self_member)
            advice_merge(list, repair_status_findings(&node->background, layout->members[i].id));
    }
}

void verdict_pack(const struct node *node, const struct loop_status *sum, struct top_viewer viewer,
                  struct buffer *buffer)
{
    const bool serves = node->env.phase == NODE_SERVING;
    CLEANUP(buffer_fini) struct buffer list = {0}, own = {0};
    const bool member_away = serves && advise_on_members(node, sum, &list);
    struct wording wording;

    if (serves)
        advise_on_cluster(node, sum, member_away, &list);
    findings_add(node, sum, &own);
    advice_merge(&list, buffer_bytes(&own));
    if (serves)
        merge_members_findings(node, &list);
    advice_pack(buffer_bytes(&list), viewer, buffer);
    wording = wording_of(node, buffer_bytes(&list), member_away);
    pack_entry_map(buffer, "verdict", 3);
    pack_entry_str(buffer, "title", wording.title);
    pack_entry_str(buffer, "text", wording.text);
    pack_entry_bool(buffer, "explained", true);
}
