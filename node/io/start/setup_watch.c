/* SPDX-License-Identifier: Apache-2.0
 *
 * Gathers the facts for the checks of the set-up (node/env/setup_facts.h), and tells the loops when
 * they change. An errand looks at the files, so that a disk that hangs blocks no loop. */
#include "node/io/config/memory_limit.h"
#include "node/io/disk/mounts.h"
#include "node/io/disk/presence.h"
#include "node/io/log.h"
#include "node/io/loop/errand.h"
#include "node/io/loop/timer.h"
#include "node/io/net/net.h"
#include "node/io/start/setup.h"
#include "node/status/checks.h"
#include "proto/base/memory.h"
#include "proto/base/text.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { LOOK_S = 5, CONFIRM_S = 1 };

struct setup_watch {
    struct errand look;
    ev_timer again;
    struct setup *setup;
    struct threads *threads;
    struct setup_facts facts, told;
    bool suspects; /* the last look has missed a file */
    bool outdated; /* a reload came after the present look had begun */
    /* The errand's thread uses only the remaining fields. */
    struct presence presence;
    struct start_files files;
    struct check_result in_place, restart, outside_tmp;
    struct mount_results mounts;
    uint64_t memory_allowed;
};

static bool is_in_tmp(const char *path)
{
    return text_begins_with(path, "/tmp") && (path[4] == '/' || path[4] == '\0');
}

/* A link is at risk there too, and so is its target. */
static struct check_result check_outside_tmp(const char *path)
{
    char real[PATH_MAX];
    const bool is_known = realpath(path, real);

    if (is_in_tmp(path) || (is_known && is_in_tmp(real)))
        return check_result(CHECK_FAILED, "%.250s lies under /tmp, which systems clean up", path);
    return is_known ? CHECK_PASSES : check_result(CHECK_UNSEEN, "%.250s cannot be found", path);
}

static void look(struct errand *errand)
{
    struct setup_watch *watch = CONTAINER_OF(errand, struct setup_watch, look);
    CLEANUP(buffer_fini) struct buffer table = {0};

    watch->in_place = presence_check(&watch->presence);
    watch->restart = start_files_check(&watch->files);
    watch->memory_allowed = memory_limit_read(1);
    watch->mounts = (struct mount_results){CHECK_PASSES, CHECK_PASSES};
    watch->outside_tmp = CHECK_PASSES;
    mounts_read(&table);
    for (unsigned i = 0; i < watch->presence.count; i++) {
        mounts_check((const char *)table.data, watch->presence.at[i].path, &watch->mounts);
        check_result_join(&watch->outside_tmp, check_outside_tmp(watch->presence.at[i].path));
    }
}

static void tell_changes(struct setup_watch *watch)
{
    /* NOLINTNEXTLINE(bugprone-suspicious-memory-comparison): a needless message does no harm */
    if (memcmp(&watch->facts, &watch->told, sizeof(watch->facts)) == 0)
        return;
    memcpy(&watch->told, &watch->facts, sizeof(watch->facts));
    control_loop_broadcast(&watch->threads->control_loop,
                           &(struct mail){.kind = MAIL_SETUP_FACTS,
                                          .bytes = bytes_of(&watch->facts, sizeof(watch->facts))});
}

/* Takes each loop's present tally of its files, and returns whether any has changed. */
static bool renew_tallies(struct setup_watch *watch)
{
    bool changed = false;

    for (unsigned i = 0; i < watch->threads->count; i++) {
        struct file_tally *known = &watch->presence.at[PRESENCE_LOOP + i].tally;
        const struct file_tally now = file_tally_copy(&watch->threads->all[i]->loop.disk.files);

        changed |= memcmp(known, &now, sizeof(now)) != 0;
        *known = now;
    }
    return changed;
}

/* The alarm needs two looks in a row during which no loop made or removed a file. It then stays
 * until a look finds everything in place. */
static void judge_presence(struct setup_watch *watch)
{
    struct check_result *known = &watch->facts.store_in_place;
    const bool misses = watch->in_place.outcome == CHECK_FAILED, suspected = watch->suspects;

    if (misses && renew_tallies(watch))
        return;
    watch->suspects = misses;
    if (misses ? !suspected
               : known->outcome == CHECK_FAILED && watch->in_place.outcome == CHECK_UNSEEN)
        return;
    if (misses && known->outcome != CHECK_FAILED) {
        log_write(LOG_ERROR,
                  "files-vanished reason=\"%s\" hint=\"export the data before you stop this node\"",
                  effects_quote(watch->in_place.text).text);
    }
    *known = watch->in_place;
}

static struct check_result judge_memory(const struct setup *setup, uint64_t allowed)
{
    if (setup->node.memory_max > allowed) {
        return check_result(CHECK_FAILED,
                            "memory_max is %" PRIu64 " MiB, but the machine or the control group "
                            "allows only %" PRIu64 " MiB, so the node may be killed",
                            setup->node.memory_max >> 20, allowed >> 20);
    }
    if (setup->settings->overcommitted) {
        return check_result(CHECK_FAILED, "the setting %s needs more than memory_max leaves for it",
                            setup->settings->overcommitted);
    }
    return CHECK_PASSES;
}

static struct check_result judge_settings(const struct setup_watch *watch)
{
    const struct setup *setup = watch->setup;

    if (setup->settings->start_files.in_effect.outcome != CHECK_PASSED)
        return setup->settings->start_files.in_effect;
    if (setup->admin_address.port != 0 && !setup->admin) {
        return check_result(CHECK_FAILED, "listen_admin has no effect: its default port was taken, "
                                          "so the node has no admin port. Set another, or `off`");
    }
    return CHECK_PASSES;
}

static struct check_result judge_seeds(const struct threads *threads)
{
    const char *seed = resolver_unknown_seed(&threads->control_loop.resolver);

    if (seed)
        return check_result(CHECK_FAILED, "seed = %.250s has no effect: it has no address", seed);
    return CHECK_PASSES;
}

/* ZFS lacks both features of a file system. It serves well if it has a reservation and fast disks,
 * which no node can see. */
static struct check_result judge_system(const struct threads *threads)
{
    struct check_result result = CHECK_PASSES;

    if (address_watch_is_blind(threads->control_loop.address_watch)) {
        return check_result(CHECK_FAILED, "the node cannot list the machine's addresses, so it "
                                          "cannot follow its name to a new one");
    }
    for (unsigned i = 0; i < threads->count; i++) {
        const struct disk *disk = &threads->all[i]->loop.disk;

        if (__atomic_load_n(&disk->segment_pool_refused, __ATOMIC_RELAXED)) {
            return check_result(CHECK_UNSEEN, "the file system cannot allocate space in advance, "
                                              "so make sure that no other program can fill it");
        }
        if (__atomic_load_n(&disk->reads_wait, __ATOMIC_RELAXED)) {
            result = check_result(CHECK_UNSEEN, "the file system cannot say whether a read would "
                                                "wait, so make sure that its reads are fast");
        }
    }
    return result;
}

static void take_look(struct errand *errand)
{
    struct setup_watch *watch = CONTAINER_OF(errand, struct setup_watch, look);
    struct setup_facts *facts = &watch->facts;

    judge_presence(watch);
    facts->lasting_store = watch->mounts.lasting;
    facts->barriers = watch->mounts.barriers;
    facts->outside_tmp = watch->outside_tmp;
    facts->memory = judge_memory(watch->setup, watch->memory_allowed);
    facts->settings = judge_settings(watch);
    facts->seed_addresses = judge_seeds(watch->threads);
    facts->system = judge_system(watch->threads);
    if (!watch->outdated)
        facts->restart = watch->restart;
    tell_changes(watch);
    ev_timer_stop(errand->loop, &watch->again);
    timer_start(errand->loop, &watch->again,
                watch->in_place.outcome == CHECK_FAILED &&
                        facts->store_in_place.outcome != CHECK_FAILED
                    ? CONFIRM_S
                    : LOOK_S);
}

/* A check that passed at the last look proves nothing any more. */
static void forget_passes(struct setup_facts *facts)
{
    struct check_result *const results[] = {&facts->store_in_place, &facts->lasting_store,
                                            &facts->barriers,       &facts->restart,
                                            &facts->memory,         &facts->outside_tmp};

    for (unsigned i = 0; i < ARRAY_SIZE(results); i++)
        check_result_join(results[i],
                          check_result(CHECK_UNSEEN, "the node cannot look at its files"));
}

static void on_again(struct ev_loop *loop, ev_timer *timer, int)
{
    struct setup_watch *watch = CONTAINER_OF(timer, struct setup_watch, again);

    timer_start(loop, timer, LOOK_S);
    if (!errand_is_under_way(&watch->look)) {
        (void)renew_tallies(watch);
        watch->files = watch->setup->settings->start_files;
        watch->outdated = false;
        if (errand_start(&watch->look) == 0)
            return;
    }
    forget_passes(&watch->facts);
    tell_changes(watch);
}

static void warn_of_unknown_checks(const struct config_list *names)
{
    for (unsigned i = 0; i < names->count; i++) {
        if (!checks_bit(names->at[i])) { /* It may be that of a later release. */
            log_write(LOG_WARNING,
                      "settings-ignored reason=\"accept = %s has no effect: `shoal doctor` has no "
                      "such check\"",
                      effects_quote(names->at[i]).text);
        }
    }
}

/* With an internal port, the other one is meant for this machine, as under Compose. */
static bool advertises_loopback(const struct setup *setup)
{
    const struct node_config *node = &setup->node;
    char host[NET_HOST_SIZE];
    struct in_addr ip;
    uint16_t port;

    if (address_is_loopback(&node->node_address) || node->internal_host_port[0] ||
        !net_split(node->client_host_port, host, &port))
        return false;
    if (!*node->advertise_client)
        return address_is_loopback(&setup->client_address);
    return strcmp(host, "localhost") == 0 || strcmp(host, "::1") == 0 ||
           (inet_pton(AF_INET, host, &ip) == 1 && ntohl(ip.s_addr) >> 24 == 127);
}

static void take_settings(struct setup_watch *watch)
{
    const struct setup *setup = watch->setup;
    const struct node_config *given = &setup->config->node;
    struct setup_facts *facts = &watch->facts;

    warn_of_unknown_checks(&given->accept);
    facts->under_compose = setup_is_under_compose();
    facts->accepted = setup_accepted(setup, given);
    facts->settings = judge_settings(watch);
    facts->seed_addresses = judge_seeds(watch->threads);
    facts->absolute_paths = setup->settings->start_files.absolute;
    facts->memory = judge_memory(setup, memory_limit_read(1));
    facts->has_settings = true;
    facts->has_seeds = given->seeds.count > 0;
    facts->has_expect = setup->settings->start_files.has_expect;
    facts->authenticates =
        *given->client_auth_file || (setup->node.tls == TLS_REQUIRED && *given->tls_client_ca_file);
    facts->advertises_loopback = advertises_loopback(setup);
    facts->connections_wanted = given->connections_max;
    tell_changes(watch);
}

void setup_watch_reloaded(struct setup *setup)
{
    setup->watch->outdated = true;
    setup->watch->facts.restart = start_files_check(&setup->settings->start_files);
    take_settings(setup->watch);
}

void setup_watch_start(struct setup *setup, struct threads *threads)
{
    struct setup_watch *watch = setup->watch = mem_alloc(sizeof(*watch));

    watch->look = (struct errand){.loop = threads->control_loop.ev, .run = look, .done = take_look};
    watch->setup = setup;
    watch->threads = threads;
    for (unsigned i = 0; i < threads->count; i++)
        presence_add_loop(&watch->presence, &setup->stores[i].data, &setup->nodes[i]);
    take_settings(watch);
    ev_init(&watch->again, on_again);
    timer_start(watch->look.loop, &watch->again, 0.);
}

void setup_watch_stop(struct setup *setup)
{
    struct setup_watch *watch = TAKE(setup->watch);

    ev_timer_stop(watch->look.loop, &watch->again);
    errand_free(&watch->look);
}
