/* SPDX-License-Identifier: Apache-2.0
 *
 * What the driver's own files ask of each other. */
#pragma once

#include "tests/sim/driver/driver.h"

/* How many machines the node has. */
static inline unsigned part_count(const struct machine *machine)
{
    return MACHINE_LOOP + machine->loops;
}

/* driver.c */
unsigned driver_loop(const struct driver_part *part); /* its number; not the control */
void driver_step(struct driver *driver, struct driver_part *part, struct event *event);
void driver_carry_out(struct driver *driver, struct driver_part *part, const struct effect *effect,
                      struct bytes bytes);
void driver_push(struct driver *driver, struct driver_part *part, uint32_t kind, uint64_t at_us,
                 void *data);

/* driver/stores.c */
int driver_prepare_stores(struct driver *driver, struct machine *machine,
                          const struct node_config *config, char *ret_error);
void driver_open_old_store(struct driver_part *part, struct node_config *config);
void driver_work_on_old_store(struct driver *driver, struct driver_part *part);
void driver_close_old_store(struct driver_part *part);
void driver_drop_old_stores(struct machine *machine); /* No process may run. */

/* driver/clock.c */
uint64_t driver_clock_us(const struct driver *driver, const struct machine *machine);

/* driver/keys.c */
const uint8_t *driver_primary_key(const struct driver *driver, const struct machine *machine);
void driver_feed_keys(struct driver *driver, struct driver_part *part);

/* driver/mail.c */
void driver_tell(struct driver *driver, struct driver_part *part, const struct effect *effect,
                 struct bytes bytes);
void driver_take_mail(struct driver *driver, struct driver_part *part);
void driver_drop_mail(struct driver_part *part); /* the process has ended */

/* driver/disk.c */
void driver_disk_effect(struct driver *driver, struct driver_part *part,
                        const struct effect *effect, struct bytes bytes);
void driver_disk_event(struct driver *driver, struct driver_part *part,
                       const struct heap_event *event);
bool driver_replace(struct driver *driver, struct driver_part *part, const struct effect *effect,
                    struct bytes bytes); /* false: the process must end */
void driver_hold(struct driver_part *part, const struct effect *effect, struct bytes bytes);
/* A client is closed after what was sent to it: held as long as that is. False: nothing is. */
bool driver_hold_close(struct driver_part *part, const struct effect *effect);
void driver_want_sync(struct driver *driver, struct driver_part *part);
void driver_space(struct driver *driver, struct driver_part *part); /* tells a loop what is free */
void driver_disk_end(struct driver *driver, struct driver_part *part); /* the process has ended */

/* driver/wire.c */
void driver_wire_effect(struct driver *driver, struct driver_part *part,
                        const struct effect *effect, struct bytes bytes);
void driver_wire_event(struct driver *driver, struct machine *machine,
                       const struct network_event *event);
void driver_dial_late(struct driver *driver, struct driver_part *part, uint32_t stream);
void driver_look(struct driver *driver, struct driver_part *part, uint32_t stream);
void driver_resume(struct driver *driver, struct driver_part *part, uint32_t stream);
void driver_wires_fini(struct driver *driver);
