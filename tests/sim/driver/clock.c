/* SPDX-License-Identifier: Apache-2.0
 *
 * The clocks of a simulated machine. Nodes read them through node/io/clock.c, as real ones do. */
#include "node/io/clock.h"

#include "tests/sim/driver/parts.h"

#include <time.h>

static struct {
    uint64_t monotonic_us, boottime_us;
} shown; /* by the machine whose clock is being read */

/* The build puts this in the place of the system's function. */
int driver_clock_gettime(clockid_t clock, struct timespec *ret_time);

int driver_clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    const uint64_t us = clock == CLOCK_BOOTTIME ? shown.boottime_us : shown.monotonic_us;

    assert(clock == CLOCK_BOOTTIME || clock == CLOCK_MONOTONIC);
    *ret_time = (struct timespec){(time_t)(us / 1000000), (long)(us % 1000000 * 1000)};
    return 0;
}

uint64_t driver_clock_us(const struct driver *driver, const struct machine *machine)
{
    shown.boottime_us = driver->heap->now_us + machine->clock_us - machine->paused_us;
    shown.monotonic_us = shown.boottime_us - machine->suspended_us;
    return clock_us();
}

void driver_halt(struct driver *driver, unsigned index, uint64_t until_us, enum driver_halt how)
{
    struct machine *machine = &driver->machines[index];
    const uint64_t halted_us = until_us - driver->heap->now_us;

    if (driver_frozen(driver, machine))
        return;
    driver_freeze(driver, index, until_us);
    *(how == DRIVER_PAUSED ? &machine->paused_us : &machine->suspended_us) += halted_us;
    for (unsigned i = 0; i < part_count(machine); i++) {
        struct driver_part *part = &machine->parts[i];

        if (part->wake_at_us == 0)
            continue;
        part->wake_at_us += halted_us;
        driver_push(driver, part, DRIVER_WAKE, part->wake_at_us, NULL);
    }
}
