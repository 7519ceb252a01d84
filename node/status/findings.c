/* SPDX-License-Identifier: Apache-2.0
 *
 * The problems that only a node itself can see. Other members show these texts unchanged, so each
 * names the node, and none says "this node". */
#include "node/status/advice.h"
#include "node/status/checks.h"
#include "node/status/status.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    RENEW_MS = 1000,
    SETTLE_MS = 5000, /* A node that has just started has not reached the other regions yet. */
    QUEUE_MS = 1000,  /* Writes that wait so long for a link make wide requests time out. */
    /* These four are as in deploy/alerts.yml. */
    LAG_MS = 60000,
    PURGE_BLOCKED_MS = 15 * 60 * 1000,
    PURGE_STALLED_MS = 6 * 3600 * 1000,
    ROOM_LEFT_MS = 86400 * 1000,
};

static struct advice_topic own(const struct node *node, enum verdict level, const char *about)
{
    return (struct advice_topic){.level = level, .about = about, .name = node->env.config.name};
}

static void find_bad_files(const struct node *node, struct buffer *list)
{
    const struct env *env = &node->env;
    const char *name = env->config.name;

    if (node->clients.tokens_error[0]) {
        advice_add(list, own(node, VERDICT_ALARM, "tokens"), "revoked tokens still work at %s: %s",
                   name, node->clients.tokens_error);
    }
    if (env->reload.error[0]) {
        advice_add(list, own(node, VERDICT_ALARM, "settings"),
                   "the configuration file of %s cannot be used, nor by its next start: %s", name,
                   env->reload.error);
    }
    if (env->reload.keys_error[0]) {
        advice_add(list, own(node, VERDICT_ATTENTION, "keys"),
                   "%s has not applied its cluster_key_file, and may not rejoin after a restart: "
                   "%s. Then reload",
                   name, env->reload.keys_error);
    }
    if (env->tls.refusal[0]) {
        advice_add(list, own(node, VERDICT_ALARM, "certificate"),
                   "%s is not ready, because TLS handshakes fail: %s (see %s)", name,
                   env->tls.refusal, env->tls.settings);
    } else if (observe_overdue(node)) {
        advice_add(list, own(node, VERDICT_ATTENTION, "certificate"),
                   "the certificate of %s expires in %s: renew it", name,
                   rough_time(env->tls.expires_ms - MIN(env->tls.expires_ms, env->wall_ms)).text);
    }
    if (env->tls.error[0] && strcmp(env->tls.error, env->tls.refusal) != 0) {
        advice_add(list, own(node, VERDICT_ATTENTION, "certificate"),
                   "the certificate's files cannot be used by %s: %s (see %s)", name,
                   env->tls.error, env->tls.settings);
    }
}

static void find_end_of_room(const struct node *node, const char *room, uint64_t left_ms,
                             struct buffer *list)
{
    const struct advice_topic topic = own(node, VERDICT_ALARM, "forecast");
    const bool only_copies = node->progress.stage == EPOCH_COPYING && !forecast_misses_member(node);

    if (left_ms == 1) {
        advice_add(list, topic, "%s is full at %s, and purging waits", room, topic.name);
    } else if (left_ms > 0 && left_ms < ROOM_LEFT_MS) {
        advice_add(list, topic,
                   "at this rate of new keys, %s lasts %s at %s while purging waits. %s, or give "
                   "it more room",
                   room, rough_time(left_ms).text, topic.name,
                   only_copies
                       ? "Speed up the copy (repair_bytes_per_second, `shoal repair --pace fast`)"
                       : "Bring the missing members back");
    }
}

static void find_in_store(const struct node *node, const struct loop_status *sum,
                          struct buffer *list)
{
    const char *name = node->env.config.name;

    if (node->env.config.read_only) {
        advice_add(list, own(node, VERDICT_ALARM, "read_only"), "%s is read-only, because %s", name,
                   node->env.config.read_only);
    }
    if (sum->unreadable_keys > 0 || sum->corrupt_bytes > 0) {
        advice_add(
            list, own(node, VERDICT_ALARM, "damage"),
            "%" PRIu64 " unreadable keys, %" PRIu64
            " corrupt bytes in the store of %s. Check its disk. Its own status names the keys",
            sum->unreadable_keys, sum->corrupt_bytes, name);
    }
    find_end_of_room(node, "memory", sum->memory_left_ms, list);
    find_end_of_room(node, "the disk", sum->disk_left_ms, list);
    if (sum->group_percent > 0) {
        advice_add(list,
                   (struct advice_topic){.level = VERDICT_ATTENTION, .about = "group", .name = ""},
                   "a group of keys has reached %u %% of its limits, and the log of %s names it. A "
                   "full group takes no new keys: delete some, or let the application go on in a "
                   "new group",
                   (unsigned)sum->group_percent, name);
    }
}

bool findings_lack_descriptors(const struct node_config *config, const struct loop_status *sum)
{
    return config->open_segments_max > 0 && sum->segments > config->open_segments_max / 4 * 3;
}

/* Warns when three quarters are used of a count that grows with the store's size or age. */
static void find_ending_counts(const struct node *node, const struct loop_status *sum,
                               struct buffer *list)
{
    const struct node_config *config = &node->env.config;

    if (findings_lack_descriptors(config, sum) && !checks_accepts(node, "open_files")) {
        advice_add(list, own(node, VERDICT_ATTENTION, "open_files"),
                   "the store of %s has %" PRIu64
                   " files, and its reads are slower with more than %u. Raise its limit of open "
                   "files (ulimit -n, LimitNOFILE) or its segment_bytes, and restart it",
                   config->name, sum->segments, config->open_segments_max);
    }
    if (sum->newest_segment >= STORE_SEGMENTS_LOW) {
        advice_add(list, own(node, VERDICT_ATTENTION, "segment_numbers"),
                   "%s has used %" PRIu64
                   " %% of the numbers for its store's files. Restart it at a quiet time: it then "
                   "copies its store to number them anew, and needs room for a second copy",
                   config->name, 100 * sum->newest_segment / STORE_CHECKPOINT);
    }
}

/* Warns of a sorted index that was dropped for lack of memory. Each loop has its own index of the
 * bucket, and these are about equally large. */
static void find_dropped_index(const struct node *node, const struct dropped_index *dropped,
                               struct buffer *list)
{
    struct advice_topic topic = own(node, VERDICT_ALARM, "sorted_index");

    if (dropped->count == 0)
        return;
    topic.bucket = bytes_of(dropped->bucket, dropped->bucket_size);
    advice_add(list, topic,
               "%s lacks the memory for a sorted index of about %" PRIu64
               " MiB, so it serves no scans of that bucket%s. Raise its memory_max and reload, or "
               "add a node",
               topic.name, (dropped->needed_bytes * node->env.config.loops >> 20) + 1,
               dropped->count > 1 ? ", nor of others that its log names under sorted-index-dropped"
                                  : "");
}

static void find_dropped_secondary(const struct node *node, const struct dropped_index *dropped,
                                   struct buffer *list)
{
    struct advice_topic topic = own(node, VERDICT_ALARM, "secondary_index");

    if (dropped->count == 0)
        return;
    topic.bucket = bytes_of(dropped->bucket, dropped->bucket_size);
    advice_add(list, topic,
               "%s lacks the memory for a secondary index of about %" PRIu64
               " MiB, so it serves no queries that need it. `shoal index` names all such indexes. "
               "Raise its memory_max and reload, add a node, or drop an index",
               topic.name, (dropped->needed_bytes * node->env.config.loops >> 20) + 1);
}

/* The name of an owner with which this node cannot compare its partitions, or NULL. */
static const char *missing_owner(const struct node *node, const struct repair_report *report)
{
    const struct layout *layout = node->cluster.layout;
    const uint64_t waits_for = report->of[REPORT_WAITS_FOR];

    return waits_for > 0 && waits_for <= layout->member_count ? layout->members[waits_for - 1].name
                                                              : NULL;
}

/* A busy node is often behind for a moment, which is no sign that it cannot catch up. */
static void find_in_repair(const struct node *node, const struct loop_status *sum,
                           const struct repair_report *report, struct buffer *list)
{
    const char *name = node->env.config.name, *missing = missing_owner(node, report);
    const bool fetches = report->of[REPORT_UNCOPIED] || report->of[REPORT_RECOVERING] ||
                         report->of[REPORT_BEHIND_MS] > ADVICE_STILL_MS;
    const struct advice_topic stuck = own(node, VERDICT_STUCK, "repair");

    if (fetches && (report->of[REPORT_FAILED] || report->of[REPORT_STALLED_LOOPS])) {
        advice_add(list, stuck,
                   "%s cannot store the data that it fetches. Check its disk and its memory_max%s",
                   name,
                   node->progress.stage == EPOCH_COPYING
                       ? ", or take the change of members back with `shoal cancel`"
                       : "");
    } else if (fetches && missing) {
        advice_add(list, stuck, "%s cannot fetch all its data without %s", name, missing);
    } else if (!missing && node->findings.driver.move_still_ms > ADVICE_STILL_MS) {
        advice_add(list, stuck,
                   "%s has data to move, but has moved none for %s. `shoal repair --wait` says why",
                   name, rough_time(node->findings.driver.move_still_ms).text);
    } else if (sum->catching_up[0]) {
        advice_add(list, own(node, VERDICT_RECOVERING, "repair"), "%s refills its store", name);
    }
    if (sum->untrusted > 0) {
        advice_add(list, own(node, missing ? VERDICT_STUCK : VERDICT_RECOVERING, "votes"),
                   "%s does not vote on registers in %" PRIu64
                   " partitions until it has compared them with %s",
                   name, sum->untrusted, missing ? missing : "the other owners");
    }
}

static void find_stuck_upkeep(const struct node *node, const struct loop_status *sum,
                              struct buffer *list)
{
    const char *name = node->env.config.name;
    const uint64_t purge_ms = loops_purge_waiting_ms(node, sum);
    const int blocker = layout_find(node->cluster.layout, sum->purge_blocker);

    if (node->findings.driver.hints_still_ms > ADVICE_STILL_MS) {
        advice_add(list, own(node, VERDICT_STUCK, "hints"),
                   "%s has delivered no hint for %s, although their owners answer. Check the "
                   "owners' disks and memory",
                   name, rough_time(node->findings.driver.hints_still_ms).text);
    }
    if (sum->purge_waiting > 0 && purge_ms > (blocker < 0 ? PURGE_STALLED_MS : PURGE_BLOCKED_MS)) {
        advice_add(list,
                   (struct advice_topic){.level = VERDICT_STUCK, .about = "purge", .name = ""},
                   "%s has waited %s to purge deleted keys. %s%s", name, rough_time(purge_ms).text,
                   blocker < 0 ? "Look for a forgotten hold" : "It waits for ",
                   blocker < 0 ? "" : node->cluster.layout->members[blocker].name);
    }
}

/* The advice is not named after a node, so that a status shows it once. */
static void find_blocked_register(const struct node *node, const struct loop_status *sum,
                                  struct buffer *list)
{
    if (!sum->undecided_why[0])
        return;
    advice_add(list,
               (struct advice_topic){.level = VERDICT_ALARM, .about = "transaction", .name = ""},
               "an unfinished transaction blocks a register at %s, because the register that "
               "decides it is unavailable (%s). The transaction ends by itself when that register "
               "works again",
               node->env.config.name, sum->undecided_why);
}

/* Reports the problems of the link to another region. The advice is named after that region and not
 * after this node, so a status shows each problem only once. */
static void find_on_link(const struct node *node, const struct loop_status *sum, unsigned region,
                         struct buffer *list)
{
    const char *from = regions_own_name(node), *to = node->cluster.layout->regions[region].name;

    if (regions_members_up(node, sum, region) == 0 && !status_has_too_old(node, (int)region)) {
        advice_add(list,
                   (struct advice_topic){.level = VERDICT_ALARM, .about = "region", .name = to},
                   "%s in the region %s reaches no member of the region %s, so each_quorum fails "
                   "there. Check the network between them",
                   node->env.config.name, from, to);
        return;
    }
    if (sum->region_links[region].queue_ms >= QUEUE_MS) {
        advice_add(
            list, (struct advice_topic){.level = VERDICT_ATTENTION, .about = "wan", .name = to},
            "the link from %s to %s is full: writes wait %s. Write less, or get a faster link",
            from, to, rough_time(sum->region_links[region].queue_ms).text);
    }
    if (sum->region_lag_ms[region] > LAG_MS) {
        advice_add(list,
                   (struct advice_topic){.level = VERDICT_ATTENTION, .about = "lag", .name = to},
                   "the region %s may lack the writes in %s of the last %s. Check the link", to,
                   from, rough_time(sum->region_lag_ms[region]).text);
    }
}

/* Each node counts the replicas of its own region only, so the other regions must be told. */
static void find_for_other_regions(const struct node *node, const struct loop_status *sum,
                                   struct buffer *list)
{
    const struct cluster *cluster = &node->cluster;

    if (cluster->layout->region_count == 1 || !cluster_region_serves(cluster) ||
        node->env.now_ms < node->env.started_ms + SETTLE_MS)
        return;
    advise_on_quorums(node, sum, false, list);
    for (unsigned i = 0; i < cluster->layout->region_count; i++) {
        if (i != cluster->region && epoch_region_serves(cluster->epoch, i))
            find_on_link(node, sum, i, list);
    }
}

/* The advice is named after the unreachable node. That node cannot see the problem, but its own
 * links work, so it gets this finding too. */
static void find_wrong_addresses(const struct node *node, struct buffer *list)
{
    for (unsigned i = 0; i < node->cluster.member_count; i++) {
        const struct cluster_member *member = &node->cluster.members[i];
        const struct peer *peer = peer_of(&node->peers, member->id);
        struct advice_topic topic = {
            .level = VERDICT_ALARM, .about = "address", .name = member->meta.name};
        char advertised[ADDRESS_TEXT_SIZE], source[ADDRESS_TEXT_SIZE];

        if (!peer_has_wrong_address(peer))
            continue;
        if (cluster_is_stray(&node->cluster, member->id))
            topic.level = VERDICT_ATTENTION;
        address_text(&peer->address, advertised);
        address_text(&peer->address_check.source, source);
        if (address_is_loopback(&peer->address) &&
            !address_is_loopback(&peer->address_check.source)) {
            advice_add(list, topic,
                       "%s sends from %s, but advertises %s, a loopback address. Correct its "
                       "advertise_node or that name's entry in its /etc/hosts, and restart it",
                       topic.name, source, advertised);
            continue;
        }
        advice_add(list, topic,
                   "%s sends from %s, but advertises %s, where %s cannot reach it. If that address "
                   "is old, a restart looks it up again. If it is wrong, correct advertise_node. "
                   "If it is right, let TCP pass between the two nodes",
                   topic.name, source, advertised, node->env.config.name);
    }
}

/* This only names a possible cause, so it changes no verdict. It is not named after a node, because
 * all members may see the problem, and a status should show it once. */
static void find_stalling_links(const struct node *node, const struct loop_status *sum,
                                struct buffer *list)
{
    const struct cluster_member *member = cluster_find(&node->cluster, sum->stalling_peer);

    if (member && member->state == GOSSIP_ALIVE) {
        advice_add(list,
                   (struct advice_topic){.level = VERDICT_HEALTHY, .about = "mtu", .name = ""},
                   "links from %s to %s keep opening and then timing out. The network may drop "
                   "large packets: check the MTU of both machines",
                   node->env.config.name, member->meta.name);
    }
}

static bool has_unseen_member(const struct cluster *cluster)
{
    for (unsigned i = 0; cluster->layout && i < cluster->layout->member_count; i++) {
        const struct layout_member *member = &cluster->layout->members[i];
        const struct cluster_member *gossiped = cluster_find(cluster, member->id);

        if (!member->removed && (!gossiped || !gossiped->has_meta))
            return true;
    }
    return false;
}

/* A proxy or a tunnel may make these addresses work, so they change no verdict. If they do not
 * work, other advice raises the alarm, and this names the cause. */
static void find_unusable_addresses(const struct node *node, struct buffer *list)
{
    const struct node_config *config = &node->env.config;
    const struct advice_topic topic = own(node, VERDICT_HEALTHY, "own_address");
    char address[ADDRESS_TEXT_SIZE];

    if (node->findings.address_problem[0]) {
        advice_add(list, topic, "%s %s", config->name, node->findings.address_problem);
        return;
    }
    for (unsigned i = 0; i < node->cluster.member_count; i++) {
        const struct cluster_member *member = &node->cluster.members[i];

        if (!member->has_meta || member->state > GOSSIP_DEAD ||
            node_config_can_send_to(config, &member->address))
            continue;
        address_text(&member->address, address);
        advice_add(
            list, topic,
            "%s cannot gossip with %s at %s, because its own listen_node has only IPv%u. Give "
            "all nodes the same version of IP, or use [::] in listen_node",
            config->name, member->meta.name, address, config->only_ip_version);
        return;
    }
    if (config->lacked_ip_version != 0 && has_unseen_member(&node->cluster)) {
        advice_add(list, topic,
                   "%s listens only for IPv%u, because at its start its machine lacked the IPv%u "
                   "address of the name in listen_node. If the silent members use IPv%u, restart "
                   "%s when that address is there",
                   config->name, config->only_ip_version, config->lacked_ip_version,
                   config->lacked_ip_version, config->name);
    }
}

void findings_add(const struct node *node, const struct loop_status *sum, struct buffer *list)
{
    struct repair_report report;

    if (node->cluster.is_out)
        return;
    checks_advise(node, false, list);
    failures_advise(node, sum, list);
    connections_advise(node, sum, list);
    find_unusable_addresses(node, list);
    find_wrong_addresses(node, list);
    find_stalling_links(node, sum, list);
    find_bad_files(node, list);
    unapplied_advise(node, list);
    find_in_store(node, sum, list);
    find_ending_counts(node, sum, list);
    find_dropped_index(node, &sum->dropped_index, list);
    find_dropped_secondary(node, &sum->dropped_secondary, list);
    if (node->env.phase != NODE_SERVING)
        return;
    if (repair_status_of_node(&node->background, &report))
        find_in_repair(node, sum, &report, list);
    find_stuck_upkeep(node, sum, list);
    find_blocked_register(node, sum, list);
    find_for_other_regions(node, sum, list);
}

void findings_tick(struct node *node)
{
    struct buffer *told = &node->background.reporting.findings;
    struct loop_status sum;

    failures_tick(node);
    unapplied_tick(node);
    if (node->env.now_ms < node->findings.renew_ms)
        return;
    node->findings.renew_ms = node->env.now_ms + RENEW_MS;
    loops_sum(node, &sum);
    if (sum.copies.partitions_below_quorum == 0)
        node->findings.below_quorum_ms = 0;
    else if (node->findings.below_quorum_ms == 0)
        node->findings.below_quorum_ms = node->env.now_ms;
    buffer_clear(told);
    findings_add(node, &sum, told);
}

void findings_take_figures(struct node *node, struct bytes told)
{
    struct driver_findings *driver = &node->findings.driver;

    assert(told.size > sizeof(*driver));
    memcpy(driver, told.data, sizeof(*driver));
    repair_status_set_figures(&node->background,
                              bytes_of(told.data + sizeof(*driver), told.size - sizeof(*driver)));
}

void findings_take_setup(struct node *node, struct bytes facts)
{
    assert(facts.size == sizeof(node->findings.setup));
    memcpy(&node->findings.setup, facts.data, facts.size);
}

void findings_take_address_problem(struct node *node, struct bytes text)
{
    (void)snprintf(node->findings.address_problem, sizeof(node->findings.address_problem), "%.*s",
                   (int)text.size, text.size > 0 ? (const char *)text.data : "");
}
