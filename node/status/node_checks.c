/* SPDX-License-Identifier: Apache-2.0
 *
 * The checks of check_table.h that concern one node: its files, its machine and its settings. */
#include "node/status/advice.h"
#include "node/status/checks.h"
#include "node/status/status.h"

#include <inttypes.h>

/* A day, and an hour more for a nightly backup that takes longer than the one before. */
enum { BACKUP_OLD_MS = 25 * 3600 * 1000 };

struct check_result check_by_hand(const struct check_view *)
{
    return check_result(CHECK_UNSEEN, "no node can see this");
}

struct check_result check_store_in_place(const struct check_view *view)
{
    return view->facts->store_in_place;
}

struct check_result check_lasting_store(const struct check_view *view)
{
    return view->facts->lasting_store;
}

struct check_result check_barriers(const struct check_view *view)
{
    return view->facts->barriers;
}

struct check_result check_memory(const struct check_view *view)
{
    return view->facts->memory;
}

static bool misses_a_member(const struct cluster *cluster)
{
    for (unsigned i = 0; cluster->layout && i < cluster->layout->member_count; i++) {
        const struct layout_member *member = &cluster->layout->members[i];
        const struct cluster_member *gossiped = cluster_find(cluster, member->id);

        if (!member->removed && (!gossiped || gossiped->state != GOSSIP_ALIVE))
            return true;
    }
    return false;
}

/* A stopped container's name has no address, and the check `status` already fails for that node. */
struct check_result check_settings(const struct check_view *view)
{
    struct check_result result = view->facts->settings, seeds = view->facts->seed_addresses;

    if (seeds.outcome == CHECK_FAILED && misses_a_member(&view->node->cluster))
        seeds = check_result(CHECK_UNSEEN, "a seed has no address, but may be the absent member");
    check_result_join(&result, seeds);
    return result;
}

struct check_result check_system(const struct check_view *view)
{
    return view->facts->system;
}

struct check_result check_data_dir(const struct check_view *view)
{
    struct check_result result = view->facts->absolute_paths;

    check_result_join(&result, view->facts->outside_tmp);
    return result;
}

/* Clients that all verify one server name need no other, so the status waits for a refusal. */
struct check_result check_certificate(const struct check_view *view)
{
    const struct tls_report *tls = &view->node->env.tls;

    if (view->node->env.config.tls == TLS_OFF)
        return CHECK_PASSES;
    if (tls->expires_ms == 0)
        return check_result(CHECK_UNSEEN, "no certificate is in use");
    if (!tls->lacked_name[0])
        return CHECK_PASSES;
    return check_result(tls->name_refused ? CHECK_FAILED : CHECK_FAILED_QUIETLY,
                        "the certificate lacks the name %s, to which clients are sent%s",
                        tls->lacked_name, tls->name_refused ? ", and a client has refused it" : "");
}

struct check_result check_status(const struct check_view *view)
{
    if (strcmp(view->verdict, "Healthy") == 0)
        return CHECK_PASSES;
    return check_result(CHECK_FAILED, "the verdict is \"%s\"", view->verdict);
}

/* A file that has not changed since the last reload is as usable as that reload found it. */
struct check_result check_restart(const struct check_view *view)
{
    const struct env *env = &view->node->env;
    const char *const errors[] = {env->reload.error, env->reload.keys_error,
                                  view->node->clients.tokens_error, env->tls.error};
    struct check_result result = unapplied_check_start(view->node);

    for (unsigned i = 0; i < ARRAY_SIZE(errors); i++) {
        if (errors[i][0])
            check_result_join(&result, check_result(CHECK_FAILED, "%s", errors[i]));
    }
    check_result_join(&result, view->facts->restart);
    return result;
}

static bool is_alone(const struct node *node)
{
    const struct layout *layout = node->cluster.layout;

    return layout && !observe_has_other_members(layout, node->env.config.node_id);
}

struct check_result check_seeds(const struct check_view *view)
{
    if (!view->node->cluster.layout)
        return check_result(CHECK_UNSEEN, "the node is not a member yet");
    if (view->facts->has_expect) {
        return check_result(CHECK_FAILED, "`expect` is still set, so nodes that have all lost "
                                          "their disks would form a new, empty cluster");
    }
    if (view->facts->has_seeds || is_alone(view->node))
        return CHECK_PASSES;
    return check_result(CHECK_FAILED, "no `seed` is set, so with an empty data_dir the node would "
                                      "form a cluster of its own");
}

struct check_result check_open_files(const struct check_view *view)
{
    const struct node_config *config = &view->node->env.config;

    if (config->connections_max < view->facts->connections_wanted) {
        return check_result(CHECK_FAILED,
                            "the limit of open files allows only %u of %u client connections",
                            config->connections_max, view->facts->connections_wanted);
    }
    if (findings_lack_descriptors(config, view->sum)) {
        return check_result(CHECK_FAILED,
                            "the store has %" PRIu64 " files, and only %u can stay open",
                            view->sum->segments, config->open_segments_max);
    }
    return CHECK_PASSES;
}

/* A node only reports its values. */
struct check_result check_same(const struct check_view *)
{
    return CHECK_PASSES;
}

struct check_result check_client_address(const struct check_view *view)
{
    if (!view->facts->advertises_loopback || is_alone(view->node))
        return CHECK_PASSES;
    return check_result(CHECK_FAILED,
                        "clients are sent to %s, a loopback address, although other nodes reach "
                        "this one over the network",
                        view->node->env.config.client_host_port);
}

struct check_result check_tokens(const struct check_view *view)
{
    if (view->facts->authenticates)
        return CHECK_PASSES;
    return check_result(CHECK_FAILED,
                        "anyone who reaches the client port can read and delete all data");
}

struct check_result check_tls(const struct check_view *view)
{
    const uint32_t mode = view->node->env.config.tls;

    if (mode == TLS_REQUIRED)
        return CHECK_PASSES;
    return check_result(CHECK_FAILED, "TLS is %s, so tokens and data may travel in plain text",
                        tls_mode_name(mode));
}

struct check_result check_tls_key(const struct check_view *view)
{
    const struct env *env = &view->node->env;

    if (env->config.tls == TLS_OFF)
        return CHECK_PASSES;
    if (env->tls.key_mode == 0)
        return check_result(CHECK_UNSEEN, "the key's file cannot be found");
    if (!(env->tls.key_mode & TLS_KEY_EXPOSED))
        return CHECK_PASSES;
    return check_result(CHECK_FAILED, "the key's file has the mode %03o, so every user may open it",
                        (unsigned)env->tls.key_mode & 0777U);
}

/* The tool reports each backup to all members. A restart forgets that, so the node cannot judge
 * until it has run for as long as a backup counts. */
struct check_result check_backup(const struct check_view *view)
{
    const uint64_t done_ms = view->sum->backup_done_ms, now_ms = view->node->env.now_ms;

    if (done_ms == 0 && view->node->replica.files.has_state &&
        now_ms <= view->node->env.started_ms + BACKUP_OLD_MS)
        return check_result(CHECK_UNSEEN, "the node has restarted, and forgotten earlier backups");
    if (done_ms == 0)
        return check_result(CHECK_FAILED, "no backup has been reported since the node started");
    if (now_ms <= done_ms + BACKUP_OLD_MS)
        return CHECK_PASSES;
    return check_result(CHECK_FAILED, "the last backup was reported %s ago",
                        rough_time(now_ms - done_ms).text);
}

struct check_result check_give_up(const struct check_view *view)
{
    const struct epoch_progress *progress = &view->node->progress;

    if (view->node->env.config.give_up_after_ms == DURATION_NEVER)
        return check_result(CHECK_FAILED, "give_up_after is `never`");
    if (!view->node->cluster.layout)
        return check_result(CHECK_UNSEEN, "the node is not a member yet");
    if (progress->held_until_ms > view->node->env.wall_ms)
        return check_result(CHECK_FAILED, "a hold is in force");
    if (progress->wanted > 0 && progress->goal_count == 0) /* Any other wanted change has a goal. */
        return check_result(CHECK_FAILED, "a hold, or its end, waits for the members to agree");
    return CHECK_PASSES;
}
