/* SPDX-License-Identifier: Apache-2.0
 *
 * The entries `advice` and `verdict` of `status`: all problems of the cluster that this node knows,
 * and their summary in one line. advice.h says where the rules are. */
#include "node/status/advice.h"
#include "node/status/status.h"
#include "proto/base/text.h"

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
    const enum verdict verdict = MAX(advice_gravest(list), least);

    if (strcmp(state, "removed") == 0)
        return (struct wording){"Removed", "This node is no longer a member. You may stop it."};
    if (strcmp(state, "serving") != 0)
        return (struct wording){"Not serving", "This node takes no requests at present."};
    if (advice_has_alarm(list, "quorum"))
        return (struct wording){
            "Alarm", "Some keys have no quorum of good replicas, so requests for them may fail."};
    if (advice_has_alarm(list, "requests"))
        return (struct wording){"Alarm", "Many requests fail."};
    /* A busy cluster often has a few hints. If they do not move, a finding says so. */
    if (verdict == VERDICT_HEALTHY && repairs_have_hints(node)) {
        return (struct wording){
            "Healthy",
            "All members answer. Some writes are still on their way to a replica, as hints."};
    }
    return wordings[verdict];
}

static void merge_members_findings(const struct node *node, struct buffer *list)
{
    const struct layout *layout = node->cluster.layout;

    for (unsigned i = 0; i < layout->member_count; i++) {
        if (!layout->members[i].removed && (int)i != node->cluster.self_member)
            advice_merge(list, repair_status_findings(&node->background, layout->members[i].id));
    }
}

/* Appends the names of the members that do not answer, and returns their number. */
static unsigned name_absent(const struct node *node, const struct loop_status *sum,
                            struct buffer *text)
{
    const struct layout_member *members[LAYOUT_MEMBERS_MAX];
    const unsigned member_count = status_sort_members(node->cluster.layout, members);
    unsigned count = 0;

    for (unsigned i = 0; i < member_count; i++) {
        const struct layout_member *member = members[i];

        if (member->removed || !status_is_silent(node, sum, member->id) ||
            status_is_too_old(node, member->id))
            continue;
        if (count++ > 0)
            text_append(text, ", ");
        text_append(text, member->name);
    }
    return count;
}

/* A network partition causes several alarms, and a line for each absent member. This sums them up
 * in one short text, which ends with a zero byte. Returns false if there is nothing to join. */
static bool word_absence(const struct node *node, const struct loop_status *sum, struct bytes list,
                         struct buffer *text)
{
    static const struct {
        const char *about, *words;
    } results[] = {
        {"link", ". This node is cut off"},
        {"majority", ". This side has no majority"},
        {"quorum", ". Some keys have no quorum"},
        {"registers", ". Some registers are unavailable"},
    };
    static const char advice[] = " do not answer: check the network, and that they run";
    bool has_alarm = false;

    if (name_absent(node, sum, text) < 2)
        return false;
    text_append(text, advice);
    for (size_t i = 0; i < ARRAY_SIZE(results); i++) {
        if (!advice_has_absence(list, results[i].about))
            continue;
        text_append(text, results[i].words);
        has_alarm = true;
    }
    buffer_append_u8(text, 0);
    return has_alarm;
}

const char *verdict_pack(const struct node *node, const struct loop_status *sum,
                         struct top_viewer viewer, struct buffer *buffer)
{
    const bool serves = node->env.phase == NODE_SERVING;
    CLEANUP(buffer_fini) struct buffer list = {0}, findings = {0}, absence = {0};
    struct wording wording;
    bool member_away = false, has_absence;

    findings_add(node, sum, &findings);
    if (serves) {
        advise_on_old_nodes(node, &list); /* first, because it may be the cause of the rest */
        merge_members_findings(node, &findings);
        member_away = advise_on_members(node, sum, buffer_bytes(&findings), &list);
        advise_on_cluster(node, sum, member_away, &list);
    }
    advice_merge(&list, buffer_bytes(&findings));
    has_absence = member_away && word_absence(node, sum, buffer_bytes(&list), &absence);
    advice_pack(buffer_bytes(&list), viewer, has_absence, buffer);
    wording = wording_of(node, buffer_bytes(&list), member_away);
    pack_entry_map(buffer, "verdict", 4);
    pack_entry_str(buffer, "title", wording.title);
    pack_entry_str(buffer, "text", wording.text);
    pack_entry_bool(buffer, "explained", true);
    pack_str(buffer, "absence");
    if (has_absence)
        pack_text(buffer, (const char *)absence.data);
    else
        pack_nil(buffer);
    return wording.title;
}
