/* SPDX-License-Identifier: Apache-2.0
 *
 * Advice on the members and regions: who is away, unfit or given up, and which command
 * helps. The safe step comes first. A command that needs `force` is offered only with `--plan`,
 * and a side without a majority is offered none that gives members up. */
#include "node/status/advice.h"

#include "node/replica/votes/headroom.h"
#include "node/status/status.h"
#include "proto/base/shell_word.h"
#include "ring/plan/loss.h"

#include <stdarg.h>
#include <stdio.h>

enum { TEXT_SIZE = 512 };
/* A shorter silence is more often the network than a loss. */
enum { PARTITION_MS = 5 * 60 * 1000 };

#define ONLY_THE_PLAN " --force --plan"
/* In place of a command: there is none, and the advice only follows from members being away. */
#define OF_ABSENCE    NULL

struct adviser {
    const struct node *node;
    const struct layout *layout;
    struct loss_doubts doubts;
    struct changes removals; /* the removals that this node has asked for already */
    struct loss loss;        /* what those removals would lose */
    unsigned region_up[REGIONS_MAX];
    bool member_away;
    struct bytes findings;
    struct buffer *list;
};

struct subject {
    const char *about, *name;
    bool alarm;
};

struct command {
    char words[3 * TEXT_SIZE];
};

/* The names are quoted for a shell if they need that. `second` may be NULL. */
static struct command command_with(const char *verb, const char *first, const char *second,
                                   const char *flags)
{
    const struct shell_names names = shell_names(first, second);
    const bool flags_first = *flags && names.text[0] == '-';
    struct command command;

    (void)snprintf(command.words, sizeof(command.words), "%s %s%s%s", verb,
                   flags_first ? flags : names.text, *flags ? " " : "",
                   flags_first ? names.text : flags);
    return command;
}

__attribute__((format(printf, 4, 5))) static void advise(struct adviser *adviser,
                                                         struct subject subject,
                                                         const char *command, const char *format,
                                                         ...)
{
    char text[TEXT_SIZE];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    advice_add(adviser->list,
               (struct advice_topic){.level = subject.alarm ? VERDICT_ALARM : VERDICT_ATTENTION,
                                     .about = subject.about,
                                     .name = subject.name,
                                     .command = command,
                                     .of_absence = command == OF_ABSENCE},
               "%s", text);
}

static uint32_t flags_of(const struct adviser *adviser, unsigned index)
{
    const struct cluster_member *member =
        cluster_find(&adviser->node->cluster, adviser->layout->members[index].id);

    return member ? member->meta.flags : 0;
}

static bool is_in_state(const struct adviser *adviser, unsigned index, const char *state)
{
    return strcmp(status_state_of(adviser->node, adviser->layout->members[index].id), state) == 0;
}

static bool stays(const struct adviser *adviser, unsigned index)
{
    return !adviser->layout->members[index].removed &&
           !changes_remove(&adviser->removals, adviser->layout->members[index].id);
}

static bool is_too_old(const struct adviser *adviser, unsigned index)
{
    return status_is_too_old(adviser->node, adviser->layout->members[index].id);
}

static bool has_wrong_address(const struct adviser *adviser, const char *name)
{
    return advice_has_topic(adviser->findings, "address", name);
}

static void survey(struct adviser *adviser, const struct loop_status *sum)
{
    const struct node *node = adviser->node;

    for (unsigned i = 0; i < adviser->layout->member_count; i++) {
        const struct layout_member *member = &adviser->layout->members[i];

        adviser->doubts.silent[i] = status_is_silent(node, sum, member->id);
        adviser->doubts.unsure[i] = flags_of(adviser, i) & (MEMBER_CATCHING_UP | MEMBER_UNCOMPARED);
        adviser->member_away |= adviser->doubts.silent[i] && !member->removed;
        adviser->region_up[member->region] += !adviser->doubts.silent[i];
        if (!member->removed && !cluster_listens_to(&node->cluster, member->id))
            changes_add(&adviser->removals,
                        &(struct change){.kind = CHANGE_REMOVE, .id = member->id});
    }
    adviser->loss = loss_with_doubts(node->cluster.epoch, &adviser->removals, &adviser->doubts);
}

static bool is_held(const struct node *node)
{
    return node->progress.held_until_ms > node->env.wall_ms;
}

static bool is_joining(const struct adviser *adviser, unsigned index)
{
    return adviser->node->cluster.epoch->goals[index].joining &&
           adviser->layout->members[index].weight == 0;
}

static const char *why_no_vote(const struct adviser *adviser, unsigned index)
{
    if (adviser->layout->members[index].removed)
        return "was given up, and its copies are being restored";
    if (is_too_old(adviser, index))
        return "must first be upgraded";
    return adviser->doubts.silent[index] ? "does not answer"
                                         : "must first compare its data with the other owners";
}

static void advise_on_registers(struct adviser *adviser, const struct loop_status *sum)
{
    const struct node *node = adviser->node;
    uint64_t id = sum->reporting.registers_lack;
    const struct layout_member *member;
    char region[TEXT_SIZE / 4] = "";
    int index;

    for (unsigned loop = 0; loop < node->env.config.loops && id == 0; loop++)
        id = loop == node->env.config.loop ? 0 : node->loops[loop].reporting.registers_lack;
    index = layout_find(adviser->layout, id);
    if (index < 0)
        return;
    member = &adviser->layout->members[index];
    if (adviser->layout->region_count > 1) {
        (void)snprintf(region, sizeof(region), " of the region %s%s",
                       adviser->layout->regions[member->region].name,
                       is_joining(adviser, (unsigned)index) ? ", which is being added," : "");
    }
    advise(adviser, (struct subject){"registers", member->name, true},
           adviser->doubts.silent[index] && !member->removed ? OF_ABSENCE : "",
           "registers have no majority in %llu partitions: %s%s %s",
           (unsigned long long)sum->copies.registers_stopped, member->name, region,
           why_no_vote(adviser, (unsigned)index));
}

static void advise_on_removal(struct adviser *adviser)
{
    const struct epoch_progress *progress = &adviser->node->progress;
    const bool waits = progress->needs_force || adviser->loss.answering < adviser->loss.staying;

    if (progress->may_keep && waits && !is_held(adviser->node)) {
        advise(adviser, (struct subject){"removal", "", false}, "cancel",
               "members are to be given up, but not all others have agreed. To keep them");
    }
}

static void advise_on_region(struct adviser *adviser, unsigned region)
{
    const struct subject subject = {"region", adviser->layout->regions[region].name, true};
    bool staying = false, spare = false;

    for (unsigned i = 0; i < adviser->layout->member_count; i++)
        staying |= adviser->layout->members[i].region == region && stays(adviser, i);
    for (unsigned i = 0; i < adviser->layout->region_count; i++)
        spare |= i != region && epoch_region_serves(adviser->node->cluster.epoch, i);
    if (!staying || !spare || loss_is_of_minority(&adviser->loss)) {
        advise(adviser, subject, "", "no member of the region %s answers", subject.name);
        return;
    }
    advise(adviser, subject,
           command_with("region remove", subject.name, NULL, "--lost" ONLY_THE_PLAN).words,
           "no member of the region %s answers: check the network. The region catches up when it "
           "returns. Giving it up loses the writes that only it has; if it is lost for good, see "
           "the risk with",
           subject.name);
}

/* A region that is being added has no writes of its own, so a cancel loses nothing. */
static bool advise_on_new_region(struct adviser *adviser, unsigned region)
{
    const struct epoch *epoch = adviser->node->cluster.epoch;
    const struct subject subject = {"region", adviser->layout->regions[region].name, true};

    if (adviser->layout->regions[region].owner_count > 0 ||
        epoch->to->regions[region].owner_count == 0 || is_held(adviser->node))
        return false;
    advise(adviser, subject,
           loss_is_of_minority(&adviser->loss) ? "cancel" ONLY_THE_PLAN : "cancel",
           "no member of the region %s answers, which is being added. Check the network; if its "
           "nodes are switched off, you can take the change back",
           subject.name);
    return true;
}

static unsigned count_weakened(const struct adviser *adviser, uint64_t id)
{
    CLEANUP(changes_fini) struct changes removals = {0};

    changes_join(&removals, &adviser->removals);
    changes_add(&removals,
                &(struct change){.kind = CHANGE_REPLACE, .id = id, .value = id, .name = "new"});
    return loss_with_doubts(adviser->node->cluster.epoch, &removals, &adviser->doubts).weakened;
}

/* Whether the node runs and waits to be added. A member that returns to its own place does not
 * count. */
static bool is_newcomer(const struct adviser *adviser, const struct cluster_member *node)
{
    const struct cluster *cluster = &adviser->node->cluster;

    return node->has_meta && node->meta.layout_digest == 0 && !member_is_too_old(&node->meta) &&
           cluster_is_stray(cluster, node->id) && !epoch_awaits_return(cluster->epoch, node->id) &&
           strcmp(status_state_of(adviser->node, node->id), "alive") == 0;
}

static bool has_new_namesake(const struct adviser *adviser, const char *name)
{
    const struct cluster *cluster = &adviser->node->cluster;

    for (unsigned i = 0; i < cluster->member_count; i++) {
        if (is_newcomer(adviser, &cluster->members[i]) &&
            strcmp(cluster->members[i].meta.name, name) == 0)
            return true;
    }
    return false;
}

/* Returns the name to suggest for the member's replacement. That is the name of a new node that
 * waits in its region, if there is no doubt which one is meant. Otherwise it is the member's own
 * name, which a new node may take too. */
static const char *successor_of(const struct adviser *adviser, const struct layout_member *member)
{
    const struct cluster *cluster = &adviser->node->cluster;
    const char *region = adviser->layout->regions[member->region].name, *name = member->name;
    unsigned count = 0;

    for (unsigned i = 0; i < cluster->member_count; i++) {
        const struct cluster_member *each = &cluster->members[i];

        if (!is_newcomer(adviser, each) || strcmp(region_name(each->meta.region), region) != 0)
            continue;
        if (layout_find_name(adviser->layout, each->meta.name) >= 0 ||
            given_up_find_name(&cluster->epoch->given_up, each->meta.name))
            return member->name;
        name = each->meta.name;
        count++;
    }
    return count == 1 ? name : member->name;
}

/* Whether no member of some serving region answers. A change of members would wait for that
 * region. */
static bool some_region_is_away(const struct adviser *adviser)
{
    for (unsigned i = 0; i < adviser->layout->region_count; i++) {
        if (adviser->region_up[i] == 0 && epoch_region_serves(adviser->node->cluster.epoch, i))
            return true;
    }
    return false;
}

#define CHECK_IT ": start it, or check its network"
#define START_IT "%s does not answer" CHECK_IT
#define HAS_NAMESAKE                                                                               \
    "a new node with its name runs without its data_dir. If that disk is only not mounted, stop "  \
    "the node and mount it"

/* Reports a member that answers by TCP but not by UDP, and returns whether it did. Neither starting
 * nor replacing such a member would help. */
static bool advise_on_udp(struct adviser *adviser, const struct layout_member *member)
{
    const struct cluster_member *gossiped = cluster_find(&adviser->node->cluster, member->id);
    char address[ADDRESS_TEXT_SIZE];

    if (!gossiped || !peer_lacks_udp(peer_of(&adviser->node->peers, member->id)))
        return false;
    address_text(&gossiped->address, address);
    advise(adviser, (struct subject){"member", member->name, true}, "",
           "%s answers by TCP at %s, but not by UDP, so it counts as dead. Let UDP pass between "
           "the node ports of all members, in both directions: " NODE_UDP_CAUSES,
           member->name, address);
    return true;
}

/* A link that keeps answering stays open, so peer_lacks_udp() never holds for its member. The same
 * signs appear briefly after a network partition, so this changes no verdict. */
static void advise_on_missing_gossip(struct adviser *adviser, unsigned index)
{
    const struct layout_member *member = &adviser->layout->members[index];
    const struct give_up_outlook *outlook = &adviser->node->progress.give_up;
    const bool lags =
        strcmp(outlook->name, member->name) == 0 && strcmp(outlook->ailment, AILMENT_LAGS) == 0;

    if (stays(adviser, index) && (lags || is_in_state(adviser, index, "dead")) &&
        peer_usable(peer_of(&adviser->node->peers, member->id)) &&
        !has_wrong_address(adviser, adviser->node->env.config.name)) {
        advice_add(adviser->list,
                   (struct advice_topic){
                       .level = VERDICT_HEALTHY, .about = "gossip", .name = member->name},
                   "%s is still connected by TCP, but its gossip is overdue. If that "
                   "lasts, " NODE_UDP_CAUSES,
                   member->name);
    }
}

/* Reports a member that is still opening its store, and returns whether it did. Such a member needs
 * only time. */
static bool advise_on_opening(struct adviser *adviser, unsigned index)
{
    const struct layout_member *member = &adviser->layout->members[index];
    const struct cluster_member *gossiped = cluster_find(&adviser->node->cluster, member->id);
    static const char *const done[OPENING_STAGES] = {
        [OPENING_COPIES] = "copied", [OPENING_SYNCS] = "synced", [OPENING_READS] = "read"};

    if (!gossiped || !gossiped->meta.opening.stage || !is_in_state(adviser, index, "alive"))
        return false;
    advise(adviser, (struct subject){"member", member->name, false}, "",
           "%s is starting, and has %s %u %% of its store. Let it go on, because another start "
           "would begin again",
           member->name, done[gossiped->meta.opening.stage],
           gossiped->meta.opening.thousandths / 10);
    return true;
}

static void advise_on_broken_links(struct adviser *adviser, const struct layout_member *member,
                                   const struct unfit_text *text)
{
    for (unsigned i = 0; i < adviser->layout->member_count; i++) {
        const struct layout_member *other = &adviser->layout->members[i];

        if (connectivity_link_is_broken(&adviser->node->cluster, member->id, other->id) &&
            !has_wrong_address(adviser, other->name) && !is_too_old(adviser, i)) {
            advise(adviser, (struct subject){text->about, member->name, true}, "",
                   "%s and %s have no working connection, so they miss each other's writes, and "
                   "requests go around %s where they can. %s",
                   member->name, other->name, member->name, text->cure);
        }
    }
}

/* Reports each reason for which the member is unfit. A full disk is left out if the member is
 * read-only, because that advice has the same cause. */
static void advise_on_fitness(struct adviser *adviser, unsigned index)
{
    const struct layout_member *member = &adviser->layout->members[index];
    const struct cluster_member *gossiped = cluster_find(&adviser->node->cluster, member->id);
    const bool owns_data = member->weight > 0; /* A new member that is full only stops a change. */
    unsigned unfit = gossiped ? gossiped->meta.unfit : 0;

    if (!stays(adviser, index) || !is_in_state(adviser, index, "alive"))
        return;
    if (unfit & UNFIT_READ_ONLY)
        unfit &= ~UNFIT_DISK_FULL;
    /* A deleted directory takes no new files, and the cure for a failed disk is to stop the node.
     */
    if (advice_has_topic(adviser->findings, "store_in_place", member->name))
        unfit &= ~UNFIT_DISK_FAILED;
    if (has_wrong_address(adviser, member->name))
        unfit &= ~(UNFIT_BROKEN_LINK | UNFIT_CUT_OFF);
    if (status_has_too_old(adviser->node, (int)member->region)) {
        unfit &= ~UNFIT_CUT_OFF;
    }
    for (unsigned reason = 1U << (UNFIT_REASONS - 1); reason > 0; reason >>= 1) {
        const struct unfit_text *text = unfit_text_of(reason);
        const char *cure = reason == UNFIT_CUT_OFF && advice_has_alarm(adviser->findings, "address")
                               ? "Check the addresses that they advertise, and its network"
                               : text->cure;

        if (unfit & reason & UNFIT_BROKEN_LINK) {
            advise_on_broken_links(adviser, member, text);
        } else if (unfit & reason) {
            advise(adviser,
                   (struct subject){text->about, member->name,
                                    owns_data && reason & UNFIT_MISSES_WRITES},
                   reason == UNFIT_CUT_OFF && member->id == adviser->node->env.config.node_id
                       ? OF_ABSENCE
                       : "",
                   "%s%s%s. %s", text->before_name, member->name, text->after_name, cure);
        }
    }
}

/* Whether giving up this member would be a second loss, which needs `force`. The loops do not learn
 * of the first loss while that waits for this member. So if another member is away, any wanted
 * change is taken for its removal. */
static bool is_second_loss(const struct adviser *adviser, const struct layout_member *member)
{
    for (unsigned i = 0; adviser->node->progress.wanted > 0 && i < adviser->layout->member_count;
         i++) {
        if (adviser->doubts.silent[i] && stays(adviser, i) && !is_joining(adviser, i) &&
            adviser->layout->members[i].id != member->id)
            return true;
    }
    return adviser->removals.count > 0;
}

static void advise_to_replace(struct adviser *adviser, const struct layout_member *member)
{
    const struct subject subject = {"member", member->name, false};
    const char *successor = successor_of(adviser, member);
    const bool has_namesake = has_new_namesake(adviser, member->name);
    const char *remedy = has_namesake ? ", and " HAS_NAMESAKE : CHECK_IT;
    const char *step = successor == member->name ? "start a new node with the same name and "
                                                 : "keep the new node running and ";
    const bool weakens = count_weakened(adviser, member->id) > 0 || is_second_loss(adviser, member);

    if (has_namesake)
        step = "";
    if (!weakens && !is_held(adviser->node)) {
        advise(adviser, subject, command_with("replace", member->name, successor, "").words,
               "%s does not answer%s. If it is lost, %srun", member->name, remedy, step);
        return;
    }
    advise(adviser, subject,
           command_with("replace", member->name, successor, "--force --plan").words,
           "%s does not answer%s. %s Only if its disk is lost for good, %ssee the risk with",
           member->name, remedy,
           weakens ? "It may have the last copies of acknowledged writes."
                   : "Replacing it ends the hold.",
           step);
}

/* Whether the member has fallen silent lately, and nothing shows that its process has ended or that
 * an operator is replacing it. */
static bool may_be_cut_off(const struct adviser *adviser, unsigned index)
{
    const struct layout_member *member = &adviser->layout->members[index];
    const struct peers *peers = &adviser->node->peers;
    const struct peer *peer = peer_of(peers, member->id);

    if (is_in_state(adviser, index, "left") || (peer && peer->interactive.port_closed) ||
        has_new_namesake(adviser, member->name) || successor_of(adviser, member) != member->name ||
        is_second_loss(adviser, member))
        return false;
    return peers->awake_ms < (peer ? peer->interactive.heard_awake_ms : 0) + PARTITION_MS;
}

static void advise_on_member(struct adviser *adviser, unsigned index)
{
    const struct layout_member *member = &adviser->layout->members[index];
    const struct subject subject = {"member", member->name, false};
    const bool runs =
        is_in_state(adviser, index, "alive") || is_in_state(adviser, index, "suspect");
    const bool held = is_held(adviser->node);

    if (!runs && some_region_is_away(adviser) && !is_joining(adviser, index)) {
        advise(adviser, subject, command_with("identity", member->name, NULL, "").words,
               START_IT ". Members cannot change while a region is away. Only if its machine is "
                        "lost for good, start a new one with the file from",
               member->name);
        return;
    }
    if (runs || loss_is_of_minority(&adviser->loss)) {
        advise(adviser, subject, OF_ABSENCE, START_IT, member->name);
        return;
    }
    if (is_joining(adviser, index) && !held) {
        advise(adviser, subject, "cancel", START_IT ". If this new node is lost, give it up with",
               member->name);
        return;
    }
    if (may_be_cut_off(adviser, index)) {
        advise(adviser, subject, OF_ABSENCE,
               "%s does not answer: check the network, and that it runs", member->name);
        return;
    }
    advise_to_replace(adviser, member);
}

static void advise_on_absence(struct adviser *adviser)
{
    const struct give_up_outlook *outlook = &adviser->node->progress.give_up;
    const uint64_t now_ms = adviser->node->env.now_ms;
    const struct subject subject = {"give_up", outlook->name, false};
    const int index = layout_find_name(adviser->layout, outlook->name);

    if (outlook->state == GIVE_UP_PLANNED) {
        const char *prospect = "It rejoins by itself when it works again";

        if (index >= 0 && !adviser->doubts.silent[index])
            prospect = "That is called off once it has worked steadily for a while";
        else if (has_new_namesake(adviser, outlook->name))
            prospect = "The new node with its name does not take its place by itself";
        advise(adviser, subject, "", "%s %s, and will be given up in %s%s. %s", outlook->name,
               outlook->ailment, rough_time(MAX(outlook->due_ms, now_ms) - now_ms).text,
               outlook->urgent ? ", because the tombstones that wait for it fill a node" : "",
               prospect);
    } else if (outlook->state == GIVE_UP_IF_NEEDED) {
        advise(
            adviser, subject, "",
            "%s %s. Too few members are left to restore its copies, so the cluster waits for it. "
            "It is given up only if deleted keys, which cannot be purged meanwhile, threaten to "
            "fill a node",
            outlook->name, outlook->ailment);
    } else if (outlook->state == GIVE_UP_BLOCKED && !status_has_too_old(adviser->node, -1)) {
        /* Beside an old member, the obstacle would blame the links that its release prevents. */
        advise(adviser, subject, loss_is_of_minority(&adviser->loss) ? OF_ABSENCE : "",
               "%s %s, and cannot be given up automatically: %s", outlook->name, outlook->ailment,
               outlook->obstacle);
    }
}

static void advise_on_room(struct adviser *adviser)
{
    const struct shortfall *shortfall = &adviser->node->progress.shortfall;

    if (shortfall->name[0]) {
        advise(adviser, (struct subject){"room", shortfall->name, false}, "",
               "if %s were lost, the other members could not restore its replicas. %s",
               shortfall->name, shortfall->lack);
    }
}

/* Warns if tombstones fill this node while a member copies slowly. Tombstones spread evenly, so
 * this loop stands for all. It cannot see the other members' rate limits, so the text only mentions
 * them. */
static void advise_on_slow_copy(struct adviser *adviser)
{
    const struct epoch_progress *progress = &adviser->node->progress;

    for (unsigned i = 0; i < progress->count; i++) {
        const struct epoch_waiting *waiting = &progress->waiting[i];

        if (waiting->what != WAIT_COPY || waiting->full)
            continue;
        if (headroom_wants_purge(&adviser->node->replica)) {
            advise(adviser, (struct subject){"slow_copy", waiting->name, false},
                   "repair --pace fast",
                   "tombstones are filling this node, and cannot be purged until %s has copied its "
                   "partitions. If members limit repair_bytes_per_second or wan_rate, raise that "
                   "and reload. To give the copy more time beside requests, run",
                   waiting->name);
        }
        return;
    }
}

#define WAITS_FOR_ABSENT                                                                           \
    "%s was given up %s ago, and runs again. It cannot be taken back while %s is away"

static void advise_on_blocked_return(struct adviser *adviser, struct subject subject,
                                     const char *ago, const struct layout_member *absent)
{
    const struct epoch *epoch = adviser->node->cluster.epoch;

    if (epoch->stage == EPOCH_STABLE && count_weakened(adviser, absent->id) == 0 &&
        adviser->loss.answering + 1 == adviser->loss.members && !is_held(adviser->node) &&
        strcmp(given_up_find_name(&epoch->given_up, subject.name)->region,
               adviser->layout->regions[absent->region].name) == 0) {
        advise(adviser, subject, command_with("replace", absent->name, subject.name, "").words,
               WAITS_FOR_ABSENT " and not given up. If that member is lost for good, run",
               subject.name, ago, absent->name);
        return;
    }
    advise(adviser, subject, "",
           WAITS_FOR_ABSENT ", so start that member. Keep the data_dir of both, because they may "
                            "have the last copies of some writes",
           subject.name, ago, absent->name);
}

static void advise_on_return(struct adviser *adviser, struct subject subject, const char *ago)
{
    for (unsigned i = 0; i < adviser->layout->member_count; i++) {
        if (adviser->doubts.silent[i] && stays(adviser, i)) {
            advise_on_blocked_return(adviser, subject, ago, &adviser->layout->members[i]);
            return;
        }
    }
    advise(adviser, subject, "",
           "%s was given up %s ago, and runs again. It is taken back when it works steadily and no "
           "other change is under way. If it stays out, one of the members logs join-refused",
           subject.name, ago);
}

/* Unlike peer_usable(), this holds for a member whose removal is still under way. */
static bool is_linked(const struct peer *peer)
{
    return peer && peer->interactive.greeted && !peer->interactive.down;
}

/* Reports a member that still runs with the problem for which it was given up, and returns whether
 * it did. Starting such a member would not help. A node that knows of its removal refuses all
 * links, so a missing link means nothing then. */
static bool advise_on_lasting_cause(struct adviser *adviser, struct subject subject,
                                    const struct cluster_member *member, const char *ago)
{
    const struct peer *peer = peer_of(&adviser->node->peers, member->id);
    const bool alive = member->state == GOSSIP_ALIVE;

    if (status_is_too_old(adviser->node, member->id)) {
        advise(adviser, subject, "", "%s was given up %s ago. Upgrade it, and it rejoins by itself",
               subject.name, ago);
    } else if (alive && member->meta.unfit & UNFIT_READ_ONLY) {
        advise(
            adviser, subject, "",
            "%s was given up %s ago. It runs, but has no room to save its files. Make room on its "
            "disk, and it rejoins by itself",
            subject.name, ago);
    } else if (alive && member->meta.unfit & UNFIT_MISSES_WRITES) {
        const struct unfit_text *text = unfit_text_of(member->meta.unfit & UNFIT_MISSES_WRITES);

        advise(adviser, subject, "", "%s was given up %s ago. It runs, but %s%s%s. %s",
               subject.name, ago, text->before_name, subject.name, text->after_name, text->cure);
    } else if (peer_lacks_udp(peer) ||
               (alive && !(member->meta.flags & MEMBER_REMOVED) && !is_linked(peer))) {
        advise(
            adviser, subject, "",
            "%s was given up %s ago. It runs, but does not answer this node by %s. If that "
            "lasts, let TCP and UDP pass between the node ports of all members: " NODE_UDP_CAUSES,
            subject.name, ago, alive ? "TCP" : "UDP");
    } else {
        return false;
    }
    return true;
}

static void advise_on_given_up(struct adviser *adviser, const struct given_up_member *member)
{
    const struct node *node = adviser->node;
    const struct subject subject = {"given_up", member->name, false};
    const struct cluster_member *gossiped = cluster_find(&node->cluster, member->id);
    const struct rough_time ago = rough_time(MAX(node->env.wall_ms, member->at_ms) - member->at_ms);

    if (epoch_has_member(node->cluster.epoch, member->id)) {
        advise(adviser, subject, "", "%s was given up %s ago, has returned, and is refilling",
               member->name, ago.text);
        return;
    }
    if (gossiped && advise_on_lasting_cause(adviser, subject, gossiped, ago.text))
        return;
    if (gossiped && gossiped->state == GOSSIP_ALIVE) {
        advise_on_return(adviser, subject, ago.text);
    } else if (has_new_namesake(adviser, member->name)) {
        advise(adviser, subject, command_with("replace", member->name, member->name, "").words,
               "%s was given up %s ago, and " HAS_NAMESAKE ". If it is lost, run", member->name,
               ago.text);
    } else {
        advise(adviser, subject, command_with("remove", member->name, NULL, "--lost").words,
               "%s was given up %s ago, and rejoins by itself when it is started. If it is lost, "
               "start a new node and use `shoal replace`. To go on without it, run",
               member->name, ago.text);
    }
}

/* A new node with the name of an absent member is named in the advice on that member. */
static void advise_on_newcomer(struct adviser *adviser, const struct cluster_member *node)
{
    const struct epoch *epoch = adviser->node->cluster.epoch;
    const char *name = node->meta.name;
    const struct subject subject = {"stray", name, false};
    const int namesake = layout_find_name(adviser->layout, name);

    if (!is_newcomer(adviser, node) || given_up_find_name(&epoch->given_up, name) ||
        adviser->node->progress.changing)
        return;
    if (namesake < 0 && !cluster_is_joining(&adviser->node->cluster, node)) {
        advise(adviser, subject, command_with("add", name, NULL, "--wait").words,
               "%s runs, but has not been added. Stop it, or run", name);
    } else if (namesake >= 0 && !adviser->doubts.silent[namesake]) {
        advise(adviser, subject, "", "a second node is called %s. Stop it, or give it another name",
               name);
    }
}

static void advise_on_condition(struct adviser *adviser, unsigned index)
{
    const struct layout_member *member = &adviser->layout->members[index];

    advise_on_fitness(adviser, index);
    if (stays(adviser, index) && !advise_on_opening(adviser, index) &&
        adviser->doubts.silent[index] && !has_wrong_address(adviser, member->name) &&
        !advise_on_udp(adviser, member) && adviser->region_up[member->region] > 0)
        advise_on_member(adviser, index);
    advise_on_missing_gossip(adviser, index);
    if (flags_of(adviser, index) & MEMBER_ASIDE && !member->removed) {
        advise(adviser, (struct subject){"aside", member->name, false}, "",
               "%s has set an old store aside. It may hold the last copies of some keys: run it as "
               "a cluster of its own and use `shoal export`, as manual/operate/recovery.md says. "
               "Then move its directory aside.N out of the data_dir",
               member->name);
    }
}

static void advise_on_all(struct adviser *adviser, const struct loop_status *sum)
{
    const struct layout *layout = adviser->layout;

    survey(adviser, sum);
    if (loss_is_of_minority(&adviser->loss) && !status_has_too_old(adviser->node, -1)) {
        advise(adviser, (struct subject){"majority", "", true}, OF_ABSENCE,
               "only %u of %u members answer, which is no majority: this side may be cut off while "
               "the others serve; check the network first",
               adviser->loss.answering, adviser->loss.members);
    }
    advise_on_registers(adviser, sum);
    advise_on_removal(adviser);
    /* A node that nobody reaches hears no announcements, and so takes the others for absent. */
    if (!has_wrong_address(adviser, adviser->node->env.config.name))
        advise_on_absence(adviser);
    advise_on_room(adviser);
    advise_on_slow_copy(adviser);
    for (unsigned i = 0; i < adviser->node->cluster.epoch->given_up.count; i++)
        advise_on_given_up(adviser, &adviser->node->cluster.epoch->given_up.at[i]);
    for (unsigned i = 0; i < adviser->node->cluster.member_count; i++)
        advise_on_newcomer(adviser, &adviser->node->cluster.members[i]);
    for (unsigned i = 0; i < layout->region_count; i++) {
        if (adviser->region_up[i] == 0 && !status_has_too_old(adviser->node, (int)i) &&
            !advise_on_new_region(adviser, i))
            advise_on_region(adviser, i);
    }
    for (unsigned i = 0; i < layout->member_count; i++) {
        if (!is_too_old(adviser, i))
            advise_on_condition(adviser, i);
    }
}

bool advise_on_members(const struct node *node, const struct loop_status *sum,
                       struct bytes findings, struct buffer *list)
{
    struct adviser adviser = {
        .node = node, .layout = node->cluster.layout, .findings = findings, .list = list};

    advise_on_all(&adviser, sum);
    changes_fini(&adviser.removals);
    return adviser.member_away;
}
