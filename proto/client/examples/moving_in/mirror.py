# SPDX-License-Identifier: Apache-2.0
"""Keeps a bucket equal to a table of another store, while an application moves to Shoal.

The application calls `mirror` after each write. As a program, this compares both stores, and with --mend it
makes Shoal agree. It needs convert.py and your old_store.py beside it; see the manual's use/moving-in.md.
"""
import itertools
import os
import sys
import time

import shoal
from convert import expiry_ms
from old_store import old_keys, read_old

BACKFILLING = os.environ.get('BACKFILLING') == 'yes'
orders = shoal.Client().bucket('orders', lww=True, consistency='quorum')


def ttl_ms(row: tuple[bytes, int | None] | None) -> int | None:
    """0 stands for no expiry, and None for a row that is absent or has expired."""
    if row is None:
        return None
    if row[1] is None or expiry_ms(row[1] / 1000) is None:
        return 0
    left_ms = row[1] - int(time.time() * 1000)
    return left_ms if left_ms > 0 else None


def mirror(key: bytes, backfilling: bool = BACKFILLING) -> None:
    """Copies a row, and does it again if another writer has changed the row meanwhile."""
    row = read_old(key)
    while True:
        if row and (ttl := ttl_ms(row)) is not None:
            orders.put(key, row[0], ttl_ms=ttl)
        elif backfilling:
            orders.put(key, b'')
        else:
            orders.delete(key)
        row, copied = read_old(key), row
        if row == copied:
            return


def difference(key: bytes) -> str | None:
    """Returns what would make Shoal agree with the old store: 'copy', 'delete' or None."""
    row = read_old(key)
    wanted = [row[0]] if row and ttl_ms(row) is not None else []
    if orders.get(key).values != wanted:
        return 'copy' if wanted else 'delete'
    return None


def main() -> None:
    if sys.argv[1:] not in ([], ['--mend']):
        sys.exit('usage: mirror.py [--mend]')
    mends = sys.argv[1:] == ['--mend']
    found: dict[bytes, str] = {}
    for key in itertools.chain(old_keys(), (entry.key for entry in orders.list())):
        try:
            if key not in found and (action := difference(key)):
                if mends:
                    mirror(key, backfilling=False)
                found[key] = action
        except (shoal.ShoalError, ValueError) as error:
            found[key] = 'fail'
            print(f'{key[:100]!r}: {error}', file=sys.stderr)
    copies, deletes, failures = map(list(found.values()).count, ['copy', 'delete', 'fail'])
    print(f'{copies} keys copied, {deletes} deleted, {failures} failed' if mends else
          f'{copies} keys to copy, {deletes} to delete, {failures} failed; nothing was changed')
    sys.exit(1 if failures or (found and not mends) else 0)


if __name__ == '__main__':
    main()
