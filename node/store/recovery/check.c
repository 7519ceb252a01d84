/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/recovery/check.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

enum { LINE_SIZE_MAX = 256 };

__attribute__((format(printf, 2, 3))) static void line(struct buffer *text, const char *format, ...)
{
    char bytes[LINE_SIZE_MAX];
    va_list arguments;
    int size;

    va_start(arguments, format);
    size = vsnprintf(bytes, sizeof(bytes), format, arguments);
    va_end(arguments);
    assert(size > 0 && size < LINE_SIZE_MAX);
    buffer_append(text, bytes, (size_t)size);
    buffer_append_u8(text, '\n');
}

static const char *const fault_texts[] = {
    [STORE_FAULT_TORN] = "an unfinished write: nothing is lost",
    [STORE_FAULT_RECORD] = "a damaged value: its key is known",
    [STORE_FAULT_RANGE] = "damaged records: their keys are not known",
    [STORE_FAULT_MISSING] = "the segment is missing",
    [STORE_FAULT_SUPERSEDED] = "damaged, but written again elsewhere: nothing is lost",
    [STORE_FAULT_HOLE] = "writes that a machine crash took before they were synced",
};

bool store_check_report(const struct store *store, struct buffer *text)
{
    const struct store_damage *damage;
    struct store_status status;

    store_status(store, &status);
    assert(status.opened);
    line(text, "records     %" PRIu64 " own, %" PRIu64 " kept for other nodes", status.keys,
         status.hints);
    line(text, "unreadable  %" PRIu64, status.unreadable);
    line(text, "live bytes  %" PRIu64 " of %" PRIu64 " in %" PRIu64 " segments", status.live_bytes,
         status.log_bytes, status.segments);
    if (status.dictionaries > 0) {
        line(text, "compressed  from %" PRIu64 " live bytes, with %u dictionaries",
             status.live_bytes + status.saved_bytes, status.dictionaries);
    }
    if (status.bad_dictionary_files > 0) {
        line(text,
             "%u files of dictionaries are damaged or unfinished: each dictionary has two, and "
             "records are unreadable only if both are lost",
             status.bad_dictionary_files);
    }
    line(text, "corrupt     %" PRIu64 " bytes", status.corrupt_bytes);
    line(text, "unfinished  %" PRIu64 " bytes", status.torn_bytes);
    for (unsigned i = 0; (damage = store_damage(store, i)) != NULL; i++) {
        line(text, "segment %016" PRIx64 " offset %" PRIu64 " size %" PRIu64 ": %s",
             damage->segment, damage->offset, damage->size, fault_texts[damage->fault]);
    }
    if (status.refused) {
        line(text,
             "the disk refuses to read some of it: that may be whole, and the node will not open "
             "the store without it");
    } else if (status.lost_keys) {
        line(text, "records of unknown keys are lost: the node will catch up with its peers");
    } else if (status.unreadable > 0) {
        line(text, "the unreadable records will be repaired from peers");
    } else {
        line(text, "the store is whole");
    }
    return !status.lost_keys && status.unreadable == 0;
}
