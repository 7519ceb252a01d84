/* SPDX-License-Identifier: Apache-2.0
 *
 * glibc's iconv loads a module for most encodings, and the portable programs bring their own. */
#pragma once

/* Makes iconv use the folder in SHOALD_GCONV, which deploy/portable-shoald sets. Call it before any
 * thread is started. */
void iconv_modules_locate(void);
