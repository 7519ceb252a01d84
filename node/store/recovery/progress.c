/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/recovery/progress.h"

#include "node/store/recovery/recovery.h"

static unsigned thousandths_of(uint64_t done, uint64_t total)
{
    return done < total ? (unsigned)(1000 * done / total) : 1000;
}

/* The newest checkpoint is tried first, and an older one only if that has failed. */
static unsigned progress_in_checkpoints(const struct store_recovery *recovery)
{
    const struct store_load *load = &recovery->load;
    uint64_t done = load->rooted ? load->scan.fed : 0, total = 0;

    for (unsigned i = 0; i < recovery->checkpoint_count; i++) {
        total += load->files[i].size;
        done += i >= load->file_count ? load->files[i].size : 0;
    }
    return thousandths_of(done, total);
}

static unsigned progress_in_log(const struct store_recovery *recovery)
{
    uint64_t done = 0, total = 0;

    for (unsigned i = 0; i < recovery->file_count; i++) {
        const struct file *file = &recovery->files[i];

        if (file->absent || file->from >= file->size)
            continue;
        total += file->size - file->from;
        if (i <= recovery->file)
            done +=
                MAX(i < recovery->file ? file->size : recovery->scan.fed, file->from) - file->from;
    }
    return thousandths_of(done, total);
}

unsigned store_opening_progress(const struct store *store)
{
    const struct store_recovery *recovery = store->recovery;

    if (!recovery)
        return 1000;
    if (!recovery->load.files)
        return recovery->loaded ? progress_in_log(recovery) : 0;
    return (recovery->loaded ? 1000 + progress_in_log(recovery)
                             : progress_in_checkpoints(recovery)) /
           2;
}
