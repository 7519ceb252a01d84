/* SPDX-License-Identifier: Apache-2.0
 *
 * The public calls for locks. Their logic is in proto/client/lib/lock/lease.h. */
#include "proto/client/io/handle.h"
#include "proto/client/lib/watch/waits.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <sys/random.h>
#include <unistd.h>

int shoal_lock_open(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
                    const struct shoal_lock_options *options, int64_t wait_ms,
                    struct shoal_lock **ret_lock)
{
    struct lock_wish wish = {bucket, key, options ? *options : (struct shoal_lock_options){0},
                             wait_ms};
    char host[HOST_NAME_MAX + 1] = "", holder[LOCK_HOLDER_SIZE_MAX];
    uint64_t entropy;
    int r;

    if (!shoal || !ret_lock)
        return SHOAL_E_ARGUMENT;
    if (getrandom(&entropy, sizeof(entropy), 0) != sizeof(entropy))
        return -errno;
    if (wish.options.holder.size == 0) {
        (void)gethostname(host, sizeof(host) - 1);
        (void)snprintf(holder, sizeof(holder), "%s:%d", host, getpid());
        wish.options.holder = shoal_text(holder);
    }
    r = locks_add(&shoal->locks, &wish, entropy, shoal_now_us(), ret_lock);
    if (r == 0)
        (*ret_lock)->shoal = shoal;
    return r;
}

enum shoal_lock_state shoal_lock_state(struct shoal_lock *lock)
{
    if (!lock)
        return SHOAL_LOCK_FAILED;
    lease_check(&lock->lease, shoal_now_us());
    return lock->lease.state;
}

int shoal_lock_wait(struct shoal_lock *lock)
{
    int r = lock ? 0 : SHOAL_E_ARGUMENT;

    while (r == 0 &&
           (lock->lease.state == SHOAL_LOCK_WAITING || lock->lease.state == SHOAL_LOCK_RELEASING))
        r = shoal_step(lock->shoal, -1);
    return r;
}

uint64_t shoal_lock_token(const struct shoal_lock *lock)
{
    return lock && lock->lease.granted ? lock->lease.token : 0;
}

struct shoal_bytes shoal_lock_holder(const struct shoal_lock *lock)
{
    return lock ? shoal_view(lock->value.data, lock->value.size) : shoal_view(NULL, 0);
}

uint64_t shoal_lock_until_us(const struct shoal_lock *lock)
{
    return lock ? lease_until_us(&lock->lease) : 0;
}

const struct shoal_reply *shoal_lock_failure(const struct shoal_lock *lock)
{
    return lock && lock->last.failed ? &lock->last : NULL;
}

void shoal_lock_release(struct shoal_lock *lock)
{
    if (!lock)
        return;
    lease_release(&lock->lease, shoal_now_us());
    waits_abandon(&lock->shoal->client, lock->request);
}

void shoal_lock_close(struct shoal_lock *lock)
{
    if (lock)
        locks_remove(&lock->shoal->locks, lock);
}
