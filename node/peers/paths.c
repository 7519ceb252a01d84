/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/paths.h"

#include "node/peers/private.h"

struct path_figures path_figures(const struct peers *peers, unsigned region)
{
    const struct layout *layout = peers->cluster->layout;
    struct path_figures figures = {0};

    for (unsigned i = 0; layout && region != peers->cluster->region && i < layout->member_count;
         i++) {
        const struct peer *peer = peer_of(peers, layout->members[i].id);

        if (layout->members[i].region == region && peer_usable(peer))
            figures.round_trip_ms = MAX(figures.round_trip_ms, peer_round_trip_ms(peer));
    }
    return figures;
}
