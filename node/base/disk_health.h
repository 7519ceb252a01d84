/* SPDX-License-Identifier: Apache-2.0
 *
 * How well a node's disk works. Each loop judges its own share (node/replica/disk_watch.h), which
 * counts toward the node's verdict of fitness (fitness.h). The member record has the disk's health
 * beside that verdict, because it is all that nodes before 0.8 know. */
#pragma once

/* The numbers are those in the member record. A node takes one that it does not know for slow. */
enum disk_health {
    DISK_WELL,
    DISK_SLOW,   /* requests go around this node where they can */
    DISK_FAILED, /* it reports I/O errors, or has finished no write or sync for DISK_HUNG_MS */
    DISK_FULL,   /* the node cannot save its small files, so it only serves reads */
    DISK_HEALTH_COUNT
};

enum { DISK_HUNG_MS = 30000 };

static inline const char *disk_health_name(enum disk_health health)
{
    static const char *const names[DISK_HEALTH_COUNT] = {"well", "slow", "failed", "full"};

    return names[health];
}
