#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Joins the dashboard's files into one page, and prints it as a C array.

    embed.py PAGE STYLE SCRIPT...

The page's Content-Security-Policy allows exactly this style and this script, by their digests."""
import base64
import hashlib
import pathlib
import sys


def main(paths: list[str]) -> None:
    page, style, *scripts = (pathlib.Path(path).read_text(encoding='utf-8') for path in paths)
    for name, text in ('STYLE', style), ('SCRIPT', ''.join(scripts)):
        digest = base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()
        page = page.replace(f'@{name}_DIGEST@', f'sha256-{digest}').replace(f'@{name}@', text)
    print('#include "node/io/admin/admin.h"')
    print(f'static const uint8_t page[] = {{{",".join(map(str, page.encode()))}}};')
    print('const struct bytes admin_page = {.data = page, .size = sizeof(page)};')


if __name__ == '__main__':
    main(sys.argv[1:])
