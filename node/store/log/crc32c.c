/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/log/crc32c.h"

#ifdef __aarch64__
#include <sys/auxv.h>
#endif

enum { TABLES = 8 };

static uint32_t tables[TABLES][256];

/* It runs before main, so threads only ever read the tables. */
__attribute__((constructor(101))) static void make_tables(void)
{
    for (uint32_t i = 0; i < 256; i++) {
        uint32_t crc = i;

        for (unsigned bit = 0; bit < 8; bit++)
            crc = (crc >> 1) ^ (crc & 1 ? UINT32_C(0x82f63b78) : 0);
        tables[0][i] = crc;
    }
    for (unsigned t = 1; t < TABLES; t++) {
        for (unsigned i = 0; i < 256; i++)
            tables[t][i] = (tables[t - 1][i] >> 8) ^ tables[0][tables[t - 1][i] & 0xff];
    }
}

/* Slicing by eight (Kounavis and Berry, 2008). */
uint32_t crc32c_table(uint32_t crc, struct bytes bytes)
{
    const uint8_t *data = bytes.data;
    size_t size = bytes.size;

    crc = ~crc;
    for (; size >= 8; size -= 8, data += 8) {
        uint64_t word = bytes_load64(data) ^ crc;

        crc = 0;
        for (unsigned i = 0; i < TABLES; i++)
            crc ^= tables[TABLES - 1 - i][(word >> (8 * i)) & 0xff];
    }
    for (; size > 0; size--, data++)
        crc = (crc >> 8) ^ tables[0][(crc ^ *data) & 0xff];
    return ~crc;
}

#if defined(__x86_64__)
#define INSTRUCTION __attribute__((target("sse4.2")))

INSTRUCTION static uint64_t add64(uint64_t crc, uint64_t value)
{
    return __builtin_ia32_crc32di(crc, value);
}

INSTRUCTION static uint32_t add32(uint32_t crc, uint32_t value)
{
    return __builtin_ia32_crc32si(crc, value);
}

INSTRUCTION static uint32_t add8(uint32_t crc, uint8_t value)
{
    return __builtin_ia32_crc32qi(crc, value);
}

#define HAS_INSTRUCTION __builtin_cpu_supports("sse4.2")
#elif defined(__aarch64__)
/* The instruction is optional before ARMv8.1. This is assembly because the intrinsics need a target
 * attribute that GCC and Clang spell differently. */
#define INSTRUCTION

static uint64_t add64(uint64_t crc, uint64_t value)
{
    __asm__ volatile(".arch_extension crc\ncrc32cx %w0, %w0, %x1" : "+r"(crc) : "r"(value));
    return crc;
}

static uint32_t add32(uint32_t crc, uint32_t value)
{
    __asm__ volatile(".arch_extension crc\ncrc32cw %w0, %w0, %w1" : "+r"(crc) : "r"(value));
    return crc;
}

static uint32_t add8(uint32_t crc, uint32_t value)
{
    __asm__ volatile(".arch_extension crc\ncrc32cb %w0, %w0, %w1" : "+r"(crc) : "r"(value));
    return crc;
}

static bool has_crc32;

__attribute__((constructor(101))) static void detect_instruction(void)
{
    has_crc32 = (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0;
}

#define HAS_INSTRUCTION has_crc32
#endif

#ifdef INSTRUCTION
/* The instruction takes up to three cycles, but a new one can begin in each. So long input is taken
 * in blocks of four stripes, whose checksums are computed side by side and then combined. */
enum { STRIPE = 1000, BLOCK = 4 * STRIPE };

/* These give the effect of STRIPE zero bytes on each byte of a checksum. */
static uint32_t stripe_tables[4][256];

__attribute__((constructor(102))) static void make_stripe_tables(void)
{
    static const uint8_t zeros[STRIPE];

    for (unsigned bit = 0; bit < 32; bit++) {
        const uint32_t moved = ~crc32c_table(~(UINT32_C(1) << bit), bytes_of(zeros, STRIPE));

        for (unsigned i = 0; i < 256; i++)
            stripe_tables[bit / 8][i] ^= i >> bit % 8 & 1 ? moved : 0;
    }
}

static uint64_t skip_stripe(uint64_t crc)
{
    return stripe_tables[0][crc & 0xff] ^ stripe_tables[1][crc >> 8 & 0xff] ^
           stripe_tables[2][crc >> 16 & 0xff] ^ stripe_tables[3][crc >> 24];
}

INSTRUCTION static uint64_t add_block(uint64_t a, const uint8_t *data)
{
    uint64_t b = 0, c = 0, d = 0;

    for (size_t at = 0; at < STRIPE; at += 8) {
        a = add64(a, bytes_load64(data + at));
        b = add64(b, bytes_load64(data + at + STRIPE));
        c = add64(c, bytes_load64(data + at + STRIPE + STRIPE));
        d = add64(d, bytes_load64(data + at + BLOCK - STRIPE));
    }
    return skip_stripe(skip_stripe(skip_stripe(a) ^ b) ^ c) ^ d;
}

INSTRUCTION static uint32_t crc32c_instruction(uint32_t crc, struct bytes bytes)
{
    const uint8_t *data = bytes.data;
    size_t size = bytes.size;
    uint64_t wide = ~crc;

    for (; size >= BLOCK; size -= BLOCK, data += BLOCK)
        wide = add_block(wide, data);
    for (; size >= 32; size -= 32, data += 32) {
        wide = add64(add64(wide, bytes_load64(data)), bytes_load64(data + 8));
        wide = add64(add64(wide, bytes_load64(data + 16)), bytes_load64(data + 24));
    }
    if (size & 16) {
        wide = add64(add64(wide, bytes_load64(data)), bytes_load64(data + 8));
        data += 16;
    }
    if (size & 8) {
        wide = add64(wide, bytes_load64(data));
        data += 8;
    }
    size %= 8;
    crc = (uint32_t)wide;
    if (size >= 4) {
        crc = add32(crc, bytes_load32(data));
        size -= 4;
        data += 4;
    }
    for (; size > 0; size--, data++)
        crc = add8(crc, *data);
    return ~crc;
}

uint32_t crc32c(uint32_t crc, struct bytes bytes)
{
    if (HAS_INSTRUCTION)
        return crc32c_instruction(crc, bytes);
    return crc32c_table(crc, bytes);
}
#else
uint32_t crc32c(uint32_t crc, struct bytes bytes)
{
    return crc32c_table(crc, bytes);
}
#endif
