/* SPDX-License-Identifier: Apache-2.0
 *
 * An *excuse* is a reason for which a checker accepts what would otherwise break a promise. The
 * table in excuses.c quotes the sentence of the manual that allows each one, and test_manual.py
 * checks the quotations. So a new excuse needs an exception that users can read about. */
#pragma once

enum excuse {
    EXCUSE_NONE,
    EXCUSE_COPIES_LOST,
    EXCUSE_POWER_LOSS,
    EXCUSE_RESTORED_COPY,
    EXCUSE_DAMAGED_LOG_END,
    EXCUSE_DAMAGED_RECORD,
    EXCUSE_DAMAGED_HEADERS,
    EXCUSE_DAMAGED_LAST_COPY,
    EXCUSE_COPY_DEFERRED,
    EXCUSE_GIVEN_UP,
    EXCUSE_OLD_DATA,
    EXCUSE_REPLACED_BEFORE_ACK,
    EXCUSE_LEFT_OUT,
    EXCUSE_LAST_WRITE_WINS,
    EXCUSE_NOTFOUND_OK,
    EXCUSE_READ_WITHOUT_ROOM,
    EXCUSE_READ_COPIES_LOST,
    EXCUSE_FORGOTTEN_ATTEMPT,
    EXCUSE_DIFFERENT_ATTEMPTS,
    EXCUSE_GUESSED_TIME,
    EXCUSE_RESCUED_AFTER_PURGE,
    EXCUSE_RESCUED_LAST_WRITE,
    EXCUSE_RESCUED_BESIDE_OLDER,
    EXCUSE_RESCUED_ITEM,
    EXCUSE_SOLO_CONTACT,
    EXCUSE_SOLO_GIVEN_UP_TWICE,
    EXCUSE_SOLO_WEIGHT_0,
    EXCUSE_SOLO_STORE_LOST,
    EXCUSE_SOLO_REMOVED,
    EXCUSE_REGISTER_SECOND_LOSS,
    EXCUSE_REGISTER_ONLY_COPY,
    EXCUSE_REGISTER_LOG_END,
    EXCUSE_REGISTER_TIME_SET_BACK,
    EXCUSE_REGISTER_UNSETTLED,
    EXCUSE_REGISTER_UNLISTED,
    EXCUSE_RENEWED_LATE,
    EXCUSE_TRANSACTION_TORN,
    EXCUSE_TRANSACTION_REGION_LEAVES,
    EXCUSE_TYPED_SILENT_LOSS,
    EXCUSE_TYPED_COPIES_LOST,
    EXCUSE_RESCUED_INCREMENT,
    EXCUSE_REPEATED_ADD,
    EXCUSE_RETRY_AFTER_MOVE,
    EXCUSE_DESTROYED_INCREMENT,
    EXCUSE_STALE_CONTEXT,
    EXCUSE_DECLARATION,
    EXCUSE_CLOSED_BUCKET,
    EXCUSE_REGION_CUT_OFF,
    EXCUSE_FAILED_WRITE,
    EXCUSE_TORN_LOG,
    EXCUSES
};

/* Returns `applies`, and counts a use if so. Ask it last, when the result is known to be wrong. */
bool excused(enum excuse excuse, bool applies);
void excuse_count(enum excuse excuse);
const char *excuse_name(enum excuse excuse);

/* Adds the counts of a run to the totals. If `verbose`, one line names the excuses that it used. */
void excuses_end_run(bool verbose);
void excuses_print_totals(void);
