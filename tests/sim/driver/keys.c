/* SPDX-License-Identifier: Apache-2.0
 *
 * Key rotation. The simulated network does not encrypt. The driver checks what encryption needs
 * instead: after each step that a node accepts, every node has every other node's primary key. */
#include "node/machine.h"
#include "proto/crypto/key_ring.h"
#include "tests/sim/driver/parts.h"

struct key_file {
    unsigned count;
    uint8_t keys[2][CLUSTER_KEY_SIZE]; /* the primary first */
};

/* Which of the run's keys a node has after so many steps. */
static unsigned oldest(unsigned step)
{
    return step / DRIVER_ROTATION_STEPS;
}

static unsigned primary(unsigned step)
{
    return oldest(step + 1);
}

static unsigned newest(unsigned step)
{
    return oldest(step + 2);
}

static struct key_file key_file_at(const struct driver *driver, unsigned step)
{
    const unsigned other = primary(step) == oldest(step) ? newest(step) : oldest(step);
    struct key_file file = {.count = other == primary(step) ? 1 : 2};

    assert(step <= DRIVER_KEY_STEPS_MAX);
    memcpy(file.keys[0], driver->cluster_keys[primary(step)], CLUSTER_KEY_SIZE);
    memcpy(file.keys[1], driver->cluster_keys[other], CLUSTER_KEY_SIZE);
    return file;
}

static struct bytes secrets_of(const struct key_file *file)
{
    return bytes_of(file->keys, file->count * sizeof(file->keys[0]));
}

const uint8_t *driver_primary_key(const struct driver *driver, const struct machine *machine)
{
    return driver->config.insecure ? NULL : driver->cluster_keys[primary(machine->key_step)];
}

void driver_feed_keys(struct driver *driver, struct driver_part *part)
{
    const struct key_file file = key_file_at(driver, part->machine->key_step);
    struct event event = {.kind = EVENT_KEYS, .bytes = secrets_of(&file)};

    if (!driver->config.insecure && part->machine->running)
        driver_step(driver, part, &event);
}

static bool understands(const struct machine *receiver, const struct machine *sender)
{
    return primary(sender->key_step) >= oldest(receiver->key_step) &&
           primary(sender->key_step) <= newest(receiver->key_step);
}

/* A node that was given up has no say in a rotation. With encryption it cannot return before the
 * operator has brought its key file up to date, so the simulator's operator does that at once. */
static void update_absent(struct driver *driver)
{
    unsigned step = DRIVER_KEY_STEPS_MAX;

    for (unsigned i = 0; i < driver->nodes; i++)
        if (driver_is_member(driver, i))
            step = MIN(step, driver->machines[i].key_step);
    for (unsigned i = 0; driver->config.give_up_after_ms != 0 && i < driver->nodes; i++) {
        struct machine *machine = &driver->machines[i];

        if (machine->key_step >= step)
            continue;
        machine->key_step = step;
        for (unsigned part = 0; part < part_count(machine); part++)
            driver_feed_keys(driver, &machine->parts[part]);
    }
}

bool driver_rotate(struct driver *driver, unsigned index)
{
    struct machine *machine = &driver->machines[index];
    const struct key_file file = key_file_at(driver, machine->key_step + 1);
    uint32_t ids[KEY_RING_MAX];
    const unsigned count = key_ring_ids(secrets_of(&file), ids);
    char why[NODE_ERROR_SIZE];

    if (!machine->running || driver_frozen(driver, machine) ||
        !machine->parts[MACHINE_LOOP].node->cluster.layout ||
        !control_allows_keys(machine->parts[MACHINE_CONTROL].control, ids, count, why))
        return false;
    machine->key_step++;
    for (unsigned i = 0; i < driver->nodes; i++) {
        if (!driver_is_member(driver, i))
            continue;
        if (!understands(machine, &driver->machines[i]) ||
            !understands(&driver->machines[i], machine))
            driver->hooks.broken(driver->hooks.context,
                                 "node %u accepts keys that cut it off from node %u", index, i);
    }
    for (unsigned i = 0; i < part_count(machine); i++)
        driver_feed_keys(driver, &machine->parts[i]);
    if (count == 1) /* shoald ends the links of a removed key */
        driver_break_links(driver, index);
    update_absent(driver);
    return true;
}
