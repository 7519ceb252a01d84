/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the code with which shoald prepares its stores (node/io/disk/store_start.h) and works off an
 * old one. For a start, the files move from the loops' disks into simulated directories. */
#include "node/io/disk/old_store.h"
#include "node/io/disk/store_start.h"
#include "node/io/disk/store_switch.h"
#include "node/io/log.h"
#include "proto/base/memory.h"
#include "tests/sim/driver/parts.h"
#include "tests/sim/world/directory.h"

#include <stdarg.h>
#include <stdio.h>

enum { DEATHS_MAX = 4 }; /* in one start */

static struct log_target {
    const struct driver_hooks *hooks;
    unsigned machine;
} log_target;

/* Takes the place of node/io/log.c. */
void log_write(enum log_level level, const char *format, ...)
{
    char line[1024];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    log_target.hooks->log(log_target.hooks->context, log_target.machine, level,
                          bytes_of_string(line));
}

static struct data_dir data_of(const struct machine *machine)
{
    return (struct data_dir){
        .path = machine->name, .directory = machine->store, .store = machine->store, .lock = -1};
}

static int directory_of(const struct machine *machine, unsigned loop)
{
    struct data_dir data = data_of(machine), part;
    char error[NODE_ERROR_SIZE];
    const int r = data_dir_open_loop(&data, loop, machine->loops, &part, error);

    assert(r == 0);
    return part.store;
}

void driver_drop_old_stores(struct machine *machine)
{
    sim_directory_free(machine->store);
    machine->store = 0;
}

/* The process dies at random steps, and is started again at once. */
static int prepare_with_deaths(const struct driver *driver, const struct machine *machine,
                               const struct node_config *config, char *ret_error)
{
    struct prng prng = {.state = prng_mix(driver->prng.state ^ machine->id)};
    struct data_dir data = data_of(machine);
    struct reshard_options copy = {0};
    unsigned deaths = 0;
    int r;

    log_target = (struct log_target){&driver->hooks, machine->index};
    do {
        const unsigned step = 1 + (unsigned)prng_below(&prng, 2U << prng_below(&prng, 7));

        sim_directory_die_at(deaths++ < DEATHS_MAX ? step : 0);
        r = store_switch_recover(data.store);
        if (r == 0)
            r = stores_prepare(&data, config, &copy, ret_error);
        if (r == 0 && reshard_is_due(&copy))
            r = reshard(&data, &copy, ret_error);
    } while (sim_directory_died());
    sim_directory_die_at(0);
    return r;
}

static unsigned count_states(const struct machine *machine)
{
    unsigned count = 0;

    for (unsigned i = MACHINE_LOOP; i < part_count(machine); i++)
        count += disk_small(&machine->parts[i].disk, NODE_FILE_STATE).data != NULL;
    return count;
}

/* The copies have taken the place of the originals and their spares, and all of it is synced. */
static void note_new_loops(struct driver *driver, struct machine *machine, unsigned loops)
{
    for (unsigned i = 0; i < MAX(machine->loops, loops); i++) {
        buffer_fini(&machine->parts[MACHINE_LOOP + i].disk.stale);
        driver->hooks.synced(driver->hooks.context, machine->index, i, UINT64_MAX);
    }
    machine->loops = loops;
}

static void note_set_aside(struct driver *driver, struct machine *machine)
{
    if (!machine->store_harmed) {
        driver->hooks.broken(driver->hooks.context,
                             "node %u sets a store aside that was neither restored nor given up",
                             machine->index);
    }
    for (unsigned i = MACHINE_LOOP; i < part_count(machine); i++) {
        if (!disk_small(&machine->parts[i].disk, NODE_FILE_STATE).data)
            buffer_fini(&machine->parts[i].disk.stale);
    }
    driver->hooks.lost(driver->hooks.context, machine->index, true, 0);
}

int driver_prepare_stores(struct driver *driver, struct machine *machine,
                          const struct node_config *config, char *ret_error)
{
    const bool changes_loops = config->loops != machine->loops;
    const unsigned states = count_states(machine);
    int r;

    /* An operator removes the stores that were set aside. */
    if (!machine->store || !store_dirs_have_prefix(machine->store, STORE_GIVEN_UP_PREFIX)) {
        driver_drop_old_stores(machine);
        machine->store = sim_directory_new();
    }
    for (unsigned i = 0; i < machine->loops; i++) {
        struct driver_part *part = &machine->parts[MACHINE_LOOP + i];

        /* Like shoald, sync what the last process wrote. */
        disk_sync(&part->disk, disk_mark(&part->disk));
        part->unsynced_since_us = 0;
        sim_directory_load(directory_of(machine, i), &part->disk, part->state_copied);
    }
    r = prepare_with_deaths(driver, machine, config, ret_error);
    if (r == 0 && changes_loops)
        note_new_loops(driver, machine, config->loops);
    for (unsigned i = 0; i < machine->loops; i++) {
        struct driver_part *part = &machine->parts[MACHINE_LOOP + i];

        part->state_copied = directory_state_is_copy(directory_of(machine, i));
        sim_directory_unload(directory_of(machine, i), &part->disk);
    }
    if (!changes_loops && count_states(machine) < states)
        note_set_aside(driver, machine);
    return r;
}

void driver_open_old_store(struct driver_part *part, struct node_config *config)
{
    config->old_store_bytes = 0;
    part->old_store = mem_alloc(sizeof(*part->old_store));
    old_store_open(part->old_store, directory_of(part->machine, config->loop), config);
    if (config->old_store_bytes == 0)
        driver_close_old_store(part);
    else
        config->old_store_bytes = 1; /* It takes no space on the simulated disk. */
}

void driver_close_old_store(struct driver_part *part)
{
    if (part->old_store)
        old_store_fini(part->old_store);
    mem_free(TAKE(part->old_store));
}

/* Each portion has one record, so that faults can strike between any two. */
void driver_work_on_old_store(struct driver *driver, struct driver_part *part)
{
    CLEANUP(buffer_fini) struct buffer portion = {0};
    struct event event;
    int r;

    log_target = (struct log_target){&driver->hooks, part->machine->index};
    do
        r = old_store_step(part->old_store, part->node, 1, &portion, &event);
    while (r == OLD_STORE_E_MORE);
    assert(r >= 0);
    if (portion.size > 0)
        driver->hooks.rescuing(driver->hooks.context, part, event.bytes);
    if (r == 0)
        driver_step(driver, part, &event);
}
