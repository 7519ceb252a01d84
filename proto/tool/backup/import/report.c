/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/import/report.h"

#include "proto/tool/cli/json.h"

#include <inttypes.h>

static void print_count(uint64_t count, const char *what, const char *advice)
{
    if (count > 0)
        (void)fprintf(stderr, "shoal: %s: %" PRIu64 "; %s\n", what, count, advice);
}

void import_report(const struct import_counts *counts, bool complete, bool as_json)
{
    static const char *const names[] = {[FATE_STORED] = "stored",    [FATE_PRESENT] = "present",
                                        [FATE_EXPIRED] = "expired",  [FATE_KEPT] = "kept",
                                        [FATE_REFUSED] = "refused",  [FATE_UNCERTAIN] = "uncertain",
                                        [FATE_REPEATED] = "repeated"};

    if (as_json) {
        json_t *json = json_pack("{s:b, s:I, s:I}", "complete", complete, "conflicts",
                                 (json_int_t)counts->conflicts, "lower_versions",
                                 (json_int_t)counts->lower_versions);

        for (unsigned i = 0; i < FATE_COUNT; i++)
            (void)json_object_set_new(json, names[i], json_integer((json_int_t)counts->fates[i]));
        json_print(json);
        return;
    }
    print_count(counts->conflicts, "keys that had other values, and have siblings now",
                "--overwrite leaves only the file's values");
    print_count(counts->fates[FATE_KEPT] - counts->kept_registers - counts->kept_typed,
                "lww keys that keep the value they had", "--overwrite replaces it");
    print_count(counts->kept_typed, "counters and maps that keep values they had",
                "--overwrite leaves only the file's values");
    print_count(counts->kept_registers, "registers that keep the value they had",
                "--overwrite stores the file's values, also in locks that are held");
    print_count(
        counts->lower_versions, "of these, registers whose version is below the file's",
        "their fencing tokens are too low until an import finds them absent or overwrites them");
    print_count(counts->fates[FATE_REPEATED], "lines that wrote a key again",
                "each key is counted once");
    print_count(counts->fates[FATE_UNCERTAIN],
                "keys that failed, but may be stored in whole or in part", "run the command again");
    printf("%" PRIu64 " stored, %" PRIu64 " already there, %" PRIu64 " expired, %" PRIu64
           " refused%s\n",
           counts->fates[FATE_STORED], counts->fates[FATE_PRESENT] + counts->fates[FATE_KEPT],
           counts->fates[FATE_EXPIRED], counts->fates[FATE_REFUSED],
           complete ? "" : "; stopped early");
}
