/* SPDX-License-Identifier: Apache-2.0
 *
 * How well a node's disk works. Each loop judges its own use of the disk
 * (node/replica/disk_watch.h), and the result counts toward the node's fitness (fitness.h). The
 * member record also has the disk's health as a field of its own. */
#pragma once

/* These numbers are sent in the member record. A node treats an unknown number as DISK_SLOW. */
enum disk_health {
    DISK_WELL,
    DISK_SLOW, /* requests go around this node where they can */
    /* The disk reports I/O errors, or has finished no write or sync for DISK_HUNG_MS. */
    DISK_FAILED,
    DISK_READ_ONLY, /* the node cannot save its small files, so it only serves reads */
    DISK_HEALTH_COUNT
};

enum { DISK_HUNG_MS = 30000 };

/* The status has always called a read-only node's disk "full", and scripts may rely on that. */
static inline const char *disk_health_name(enum disk_health health)
{
    static const char *const names[DISK_HEALTH_COUNT] = {"well", "slow", "failed", "full"};

    return names[health];
}
