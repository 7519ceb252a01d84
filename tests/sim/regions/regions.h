/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs with regions: their sites, the cuts between them, and the operator's commands for them. They
 * draw from a random stream of their own. The other checkers know what holds across regions
 * (reach.h). What must never happen beside that (promise 21 of checkers/checker.h):
 *
 *  - with no faults but cuts, a local request fails, or takes as long as a round trip between sites
 *  - without faults, a write never crosses to a region, or twice although its relay is not silent
 *  - without faults, a member is suspected
 *  - a node sends a write to another region other than by a relay, or keeps a hint for it
 *  - calls and requests pile up for a region that is cut off
 *  - a node fetches more from other regions than wan_rate allows
 *  - a loop reports less lag than the age of its oldest write that no node of the region has had */
#pragma once

#include "tests/sim/regions/overload.h"
#include "tests/sim/world/operator.h"

enum regions_event { REGIONS_CUT, REGIONS_MEND, REGIONS_WRITE, REGIONS_EVENTS };

/* What goes wrong in a run. */
enum regions_weather {
    REGIONS_STORMY,   /* the faults that the seed draws, and mostly cuts and commands */
    REGIONS_CALM,     /* nothing, and the members stay */
    REGIONS_CUTS,     /* only cuts */
    REGIONS_COMMANDS, /* nothing, but members and regions change */
    REGIONS_JITTER,   /* only jitter, and the regions stay */
    REGIONS_OVERLOAD, /* the lines are overloaded once (overload.h) */
};

struct regions_write { /* that a loop has coordinated */
    unsigned key, partition;
    struct dot dot;
    uint64_t written_ms; /* by the node's clock */
};

struct regions_loop {
    uint32_t life;                   /* of the process that all this is about */
    bool serves;                     /* its region does */
    struct buffer unwritten;         /* struct regions_write, oldest first */
    struct buffer unsent[SITES_MAX]; /* the same, written, and perhaps not at that site yet */
};

struct sim_regions {
    struct prng prng;
    unsigned founded; /* the first sites form the cluster; 0: the run has no regions */
    enum regions_weather weather;
    bool has_cuts, has_commands, has_slow_lines, running;
    unsigned leaving; /* sites that the operator has asked to remove, by bit */
    unsigned
        copies[SITES_MAX]; /* that a site is added with, or the fewest asked for; 0: unchanged */
    uint64_t cut_until_us[SITES_MAX][SITES_MAX];
    int32_t quorum; /* of a script's requests; 0: as the step says */
    struct sim_overload overload;
    /* watch.c */
    bool watches_calm;
    unsigned closed; /* machines whose region is not known to serve on all their loops, by bit */
    struct regions_loop loops[DRIVER_NODES][DRIVER_LOOPS_MAX];
    struct {
        uint64_t bytes, at_us; /* what wan_rate had not paid for by then */
    } fetched[DRIVER_NODES];
    uint64_t answer_bytes; /* of the largest answer of repair */
    unsigned dots_known;
    unsigned relayed[LEDGER_KEYS][SITES_MAX];      /* writes, to that site */
    unsigned written_back[LEDGER_KEYS][SITES_MAX]; /* the same for the results of gets */
    /* what the run was worth */
    unsigned cuts, changes, lags_checked;
};

/* draw.c. The first decides whether the run has regions, and then sets the number of nodes. */
void regions_draw(struct sim_cluster *cluster, struct driver_config *config);
void regions_init(struct sim_cluster *cluster); /* the driver exists */
void regions_draw_clients(struct sim_cluster *cluster, struct workload_style *style);
void regions_draw_weather(struct sim_cluster *cluster); /* clients and faults exist */
void regions_place(struct sim_cluster *cluster, unsigned machine, unsigned site);
void regions_start(struct sim_cluster *cluster);
void regions_stop(struct sim_cluster *cluster); /* a very long cut lasts until faults.wakes_us */
/* One direction is cut until then, or for longer if it was so before. */
void regions_cut(struct sim_cluster *cluster, unsigned from, unsigned to, uint64_t until_us);
/* Whether a cut in either direction may have hindered these two sites since that time. */
bool regions_were_cut(const struct sim_cluster *cluster, unsigned a, unsigned b, uint64_t since_us);
void regions_mend(struct sim_cluster *cluster); /* all cuts */
void regions_event(struct sim_cluster *cluster, const struct heap_event *event);
/* The time between two comparisons with an owner in another region; 0 in a run without regions. */
uint64_t regions_far_us(const struct sim_cluster *cluster);
void regions_print(const struct sim_cluster *cluster);

/* commands.c */
/* The copies of a site in this layout; 0: it has no owners there. */
unsigned regions_copies(const struct sim_cluster *cluster, const struct layout *layout,
                        unsigned site);
/* Some region has owners in only one layout: it is being added or removed. */
bool epoch_changes_regions(const struct epoch *epoch);
/* The machines that must copy although they own already, because other copies go away. By bit. */
unsigned regions_heirs(const struct sim_cluster *cluster, const struct epoch *epoch);
void regions_note_epoch(struct sim_cluster *cluster, const struct epoch *epoch); /* a node's */
void regions_note_removal(struct sim_cluster *cluster); /* a new epoch has begun */
void regions_pack_command(const struct sim_cluster *cluster, const struct command *command,
                          struct buffer *buffer);
/* Turns a command to add or give up members into one for their region, if it must be. */
void regions_adapt_command(struct sim_cluster *cluster, struct command *command);
bool regions_draw_command(struct sim_cluster *cluster);  /* false: it is the turn of another kind */
unsigned regions_draw_site(struct sim_cluster *cluster); /* for a new machine */
/* Members that a cancel has left in a region without owners, by bit. The operator drains them. */
unsigned regions_idle_members(const struct sim_cluster *cluster);
bool regions_may_lose(const struct sim_cluster *cluster, unsigned machine);

/* verbs.c: the machines of a script's letters. */
void regions_cast(const struct sim_cluster *cluster, unsigned *cast);

/* watch.c; see struct driver_hooks. */
void regions_on_frame(struct sim_cluster *cluster, unsigned from, unsigned to,
                      struct bytes content);
void regions_on_stored(struct sim_cluster *cluster, unsigned machine,
                       const struct store_record *record);
void regions_on_step(struct sim_cluster *cluster, const struct driver_part *part);
bool regions_lag_at(const struct machine *machine); /* which serves */
bool regions_end_calm(struct sim_cluster *cluster); /* the clients have stopped, and all is quiet */
void regions_watch_fini(struct sim_regions *regions);
