/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/suspicion.h"

enum {
    TIMEOUT_FACTOR = 4,     /* min = 4 * log10(members) * window */
    TIMEOUT_LOG_MIN = 1500, /* small clusters wait as if they had 32 members */
    TIMEOUT_MAX_FACTOR = 6, /* max = 6 * min */
};

uint32_t log10_milli(unsigned n)
{
    uint64_t square = n; /* becomes the mantissa in [1, 2), Q32 */
    uint64_t log2_q16;
    unsigned whole = 0;

    assert(n >= 1);

    while (n >> (whole + 1) != 0)
        whole++;
    square = (square << 32) >> whole;
    log2_q16 = (uint64_t)whole << 16;
    for (unsigned bit = 16; bit > 0; bit--) {
        square = (square >> 1) * (square >> 1) >> 30;
        if (square >= UINT64_C(2) << 32) {
            square >>= 1;
            log2_q16 |= UINT64_C(1) << (bit - 1);
        }
    }
    /* Convert to base 10: 301031 / 1000 is 1000 * log10(2), rounded up. Adding 60 makes powers of
     * ten exact. */
    return (uint32_t)((log2_q16 * 301031 / 1000 + 60) >> 16);
}

void suspicion_start(struct suspicion *suspicion, unsigned members, uint32_t window_ms,
                     uint64_t now_ms)
{
    uint32_t log_milli = MAX(log10_milli(MAX(members, 1)), TIMEOUT_LOG_MIN);
    uint64_t min_ms = (uint64_t)TIMEOUT_FACTOR * log_milli * window_ms / 1000;
    unsigned others = members > 0 ? members - 1 : 0;

    assert(min_ms <= UINT32_MAX / TIMEOUT_MAX_FACTOR);

    *suspicion = (struct suspicion){
        .started_ms = now_ms,
        .min_ms = (uint32_t)min_ms,
        .max_ms = (uint32_t)min_ms * TIMEOUT_MAX_FACTOR,
        /* Require at most half of the other members, so that half a split cluster has enough
         * accusers. */
        .needed = MIN(others / 2, SUSPICION_CONFIRMATIONS_MAX),
    };
}

bool suspicion_accuse(struct suspicion *suspicion, uint32_t accuser)
{
    for (unsigned i = 0; i < suspicion->accusers_count; i++) {
        if (suspicion->accusers[i] == accuser)
            return false;
    }
    if (suspicion->accusers_count > suspicion->needed)
        return false;
    assert(suspicion->accusers_count < SUSPICION_ACCUSERS_MAX);
    suspicion->accusers[suspicion->accusers_count++] = accuser;
    return true;
}

void suspicion_hasten(struct suspicion *suspicion)
{
    suspicion->max_ms = suspicion->min_ms;
}

uint64_t suspicion_deadline_ms(const struct suspicion *suspicion)
{
    /* share[k][c] says how far the timeout has shrunk from its maximum toward its minimum, in
     * thousandths, once c of the k needed confirmations have arrived. It is ln(c + 1) / ln(k +
     * 1). */
    static const uint16_t share[SUSPICION_CONFIRMATIONS_MAX + 1][SUSPICION_CONFIRMATIONS_MAX + 1] =
        {{1000}, {0, 1000}, {0, 631, 1000}, {0, 500, 792, 1000}};
    unsigned confirmations = suspicion->accusers_count > 0 ? suspicion->accusers_count - 1 : 0;
    uint64_t span_ms = suspicion->max_ms - suspicion->min_ms;

    assert(suspicion->needed <= SUSPICION_CONFIRMATIONS_MAX);
    assert(confirmations <= suspicion->needed);

    return suspicion->started_ms + suspicion->max_ms -
           span_ms * share[suspicion->needed][confirmations] / 1000;
}
