/* SPDX-License-Identifier: Apache-2.0
 *
 * A node that the cluster has left behind. If an operator removed it, it never serves again; if
 * it was given up automatically, it returns (returning.c). If it runs on an old copy of its data
 * directory, it stores the present epoch and restarts. A store that is three epochs old may hold
 * values whose tombstones are purged, so that start sets it aside. */
#include "node/control/outdated.h"

#include "node/control/cluster_file.h"
#include "node/control/epochs.h"
#include "node/control/facts.h"
#include "node/control/machine.h"
#include "node/control/members.h"
#include "node/control/returning.h"

#include <inttypes.h>
#include <stdio.h>

static void stop_serving(struct control *control)
{
    const struct agreement *agreement = &control->agreement;
    int self = layout_find(control->layout, agreement->self);
    bool drained = agreement->removed_in && control->epoch->goals[self].leaving &&
                   control->layout->members[self].weight == 0;

    control_set_standing(control, STANDING_LEFT_BEHIND);
    if (returning_is_invited(control)) {
        (void)snprintf(control->forming, sizeof(control->forming),
                       "the other members gave this node up while it was away: it restarts with "
                       "an empty store, and rejoins by itself");
    } else if (agreement->removed_in) {
        (void)snprintf(control->forming, sizeof(control->forming),
                       "this node was removed from the cluster and may be stopped%s; to use it "
                       "again, start it with an empty data_dir, and %s",
                       drained ? ""
                               : "; if it was given up, keep its data_dir, which may hold last "
                                 "copies (manual/operate/recovery.md)",
                       control->config.join ? "it joins by itself" : "run `shoal add`");
        control_persist(control);
    } else if (agreement->epoch->number == control->epoch->number) {
        (void)snprintf(control->forming, sizeof(control->forming),
                       "the members that added this node were given up: it restarts when enough "
                       "of the others have answered");
    } else {
        (void)snprintf(control->forming, sizeof(control->forming),
                       "the data_dir is an old copy (epoch %" PRIu64 "; the cluster is in %" PRIu64
                       "): this node restarts when enough members have answered",
                       control->epoch->number, agreement->epoch->number);
    }
    effects_log(control->effects,
                drained                         ? LOG_INFO
                : returning_is_invited(control) ? LOG_WARNING
                                                : LOG_ERROR,
                "%s reason=\"%s\"", agreement->removed_in ? "removed" : "data-outdated",
                control->forming);
    control_tell_state(control);
    control_publish(control);
}

/* Whether each partition of this node has another owner that is up to date. After a restore of the
 * whole cluster from copies of different ages, that may not be so. */
static bool others_have_all(const struct agreement *agreement)
{
    const struct layout *layout = epoch_read_layout(agreement->epoch);
    unsigned self = (unsigned)layout_find(layout, agreement->self);

    assert(agreement->certain);
    for (unsigned p = 0; p < layout->parameters.partitions; p++) {
        bool covered = !layout_owns(layout, p, self);

        for (unsigned k = 0; k < layout->owner_count && !covered; k++) {
            uint64_t owner =
                layout->members[layout->owners[(size_t)p * layout->owner_count + k]].id;
            const struct announcement *said = agreement_heard(agreement, owner);

            covered = said && said->number + 1 >= agreement->epoch->number &&
                      !(said->flags & ANNOUNCES_OLD_STORE);
        }
        if (!covered)
            return false;
    }
    return true;
}

static void begin_return(struct control *control)
{
    control_set_standing(control, STANDING_RETURNING);
    control->agreement.returns_from = control->agreement.removed_in;
    control->founding.on_probation = false;
    control_persist(control);
    control_stop(control, SEQUEL_RESTART);
}

void control_stay_out(struct control *control)
{
    const struct agreement *agreement = &control->agreement;

    assert(control->epoch);
    if (agreement_notice_removal(&control->agreement) || !control_is_left_behind(control))
        stop_serving(control);
    if (control->config.read_only) /* The next ordinary run learns the same, and can save it. */
        return;
    if (returning_is_invited(control) && control->phase < STOPPING)
        begin_return(control);
    if (agreement->removed_in || !agreement->certain || control->phase >= STOPPING)
        return;
    if (!others_have_all(agreement)) {
        if (!agreement_heard_all(agreement))
            return;
        control->store_accepted_in = agreement->epoch->number;
        effects_log(
            control->effects, LOG_WARNING,
            "old-store-kept reason=\"some of its partitions have no newer copy; there, keys that "
            "were deleted after it was made may return\"");
    }
    control_take_agreed(control);
    /* A higher incarnation makes the stores look older than the file `cluster`, so they compare
     * their data with the other owners before they vote. */
    control->incarnation += control->layout->owner_count > 1;
    control_persist(control);
    control_stop(control, SEQUEL_RESTART);
}
