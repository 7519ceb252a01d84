# SPDX-License-Identifier: Apache-2.0
"""Converts an export of DynamoDB or Cassandra into a file for `shoal import`:

    python3 convert.py FILE... >orders.jsonl

Copy this program, and change the bucket `orders` and the attributes `customer`, `number`, `data` and
`expires` to yours. The manual's use/moving-in.md says how to take the export.
"""
import base64
import csv
import gzip
import json
import re
import sys
import time
import zlib
from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import Any

Row = tuple[bytes, bytes, int | None]  # the key, the value, and the expiry in Unix milliseconds

YEAR_S = 365 * 86400


def make_key(partition: bytes, sort: bytes) -> bytes:
    """Escapes the separator, so that ('a/b', 'c') and ('a', 'b/c') stay different keys."""
    if not partition:
        raise ValueError('its partition key is empty')
    return partition.replace(b'%', b'%25').replace(b'/', b'%2F') + b'/' + sort


def expiry_ms(seconds: float) -> int | None:
    """A time beyond Shoal's limit of 100 years stands for "never"."""
    return int(seconds * 1000) if seconds < time.time() + 99 * YEAR_S else None


def dynamodb_row(item: dict[str, Any]) -> Row:
    def part(name: str) -> bytes:
        if not isinstance(item[name], dict):
            raise ValueError('its attributes have no types; export in the format "DynamoDB JSON"')
        if list(item[name]) not in (['S'], ['N'], ['B']):
            raise ValueError(f'it has no key, because {name} is not a string, a number or binary')
        (kind, text), = item[name].items()
        return base64.b64decode(text) if kind == 'B' else str(text).encode()

    key = make_key(part('customer'), part('number'))
    # DynamoDB ignores an expiry that lies more than five years back, such as 0 or -1.
    seconds = float(item.get('expires', {}).get('N', 0))
    expires_ms = expiry_ms(seconds) if seconds > time.time() - 5 * YEAR_S else None
    value = json.dumps(item, sort_keys=True, ensure_ascii=False).encode()
    return key, value, expires_ms


def cassandra_row(row: dict[str, Any]) -> Row:
    def part(name: str) -> bytes:
        if row[name] is None:
            raise ValueError(f'it has no key, because {name} is NULL')
        return str(row[name]).encode()

    if not re.fullmatch('0x[0-9a-fA-F]*', row['data'] or ''):
        raise ValueError('data is NULL, or is no blob such as 0x00ff')
    try:
        expires = row['expires'] and datetime.strptime(row['expires'], '%Y-%m-%d %H:%M:%S.%f%z')
    except ValueError:
        raise ValueError(f'expires is {row["expires"]!r}, but must be a time in the form of cqlsh, such as '
                         '2030-12-31 23:59:00.000+0000') from None
    return (make_key(part('customer'), part('number')),
            bytes.fromhex(row['data'][2:]), expiry_ms(expires.timestamp()) if expires else None)


def cqlsh_rows(file: Iterable[str]) -> Iterator[dict[str, Any]]:
    def checked(line: str) -> str:
        for field, next_quote in re.findall(r'(\\.|"(?:\\.|[^"\\])*")(?=("?))', line):
            if field[0] == '"' and next_quote:
                raise ValueError('it has doubled quotes, as from a spreadsheet; use the file of cqlsh')
            if field[0] == '"' and '\\' in field.replace('\\"', ''):
                raise ValueError('a backslash in quotes has two meanings; export with SELECT JSON')
        return line

    def text(field: str) -> str:  # cqlsh writes a line break as \n, and doubles each backslash
        return field.encode('latin-1', 'backslashreplace').decode('unicode_escape')

    csv.field_size_limit(1 << 30)
    for row in csv.DictReader(map(checked, file), escapechar='\\', doublequote=False):
        if None in row or None in row.values():
            raise ValueError('it does not have one field for each column that the first line names')
        if len(row) < 2:
            raise ValueError('the first line must name the columns, with commas between them')
        yield {name: text(field) for name, field in row.items()}


def json_row(line: str) -> dict[str, Any]:
    try:
        row = json.loads(line, parse_int=str, parse_float=str)  # A float would round a key.
    except ValueError:
        row = None
    if not isinstance(row, dict) or 'Items' in row:  # `aws dynamodb scan` prints Items
        raise ValueError('it is not one row as a JSON object; only a file named *.csv is read as CSV')
    return row


def rows(path: str) -> Iterator[Row]:
    with (gzip.open(path, 'rt', encoding='utf-8-sig') if path.endswith('.gz') else
          open(path, encoding='utf-8-sig')) as file:
        is_csv = path.lower().endswith(('.csv', '.csv.gz'))
        for row in cqlsh_rows(file) if is_csv else map(json_row, filter(str.strip, file)):
            try:
                yield dynamodb_row(row['Item']) if 'Item' in row else cassandra_row(row)
            except KeyError as error:
                raise ValueError(f'there is no column {error} among {list(row.get("Item", row))}; capitals '
                                 'and spaces count' + is_csv * ', and the header must come first') from None


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit('name the files of the export')
    count = expiring = 0
    print('{"shoal_export":1}')
    for path in sys.argv[1:]:
        before = count
        try:
            for key, data, expires_ms in rows(path):
                value = {'value_base64': base64.b64encode(data).decode(), 'lww': True}
                if expires_ms is not None:
                    value['expires_ms'] = max(1, expires_ms)
                    expiring += 1
                line = {'bucket': 'orders', 'key_base64': base64.b64encode(key).decode(), 'values': [value]}
                print(json.dumps(line))
                count += 1
        except (OSError, EOFError, zlib.error) as error:
            sys.exit(f'{path} cannot be read: {error}')
        except UnicodeDecodeError:
            sys.exit(f'{path} is not in UTF-8; save it so, or name it *.gz if it is compressed')
        except ValueError as error:
            sys.exit(f'{path}, row {count - before + 1}: {error}')
        except (TypeError, AttributeError) as error:
            sys.exit(f'{path}, row {count - before + 1}: a column has an unexpected type ({error})')
    if count == 0:
        sys.exit('these files have no rows')
    print(json.dumps({'end': True, 'keys': count}))
    print(f'{count} rows, of which {expiring} have an expiry', file=sys.stderr)


if __name__ == '__main__':
    main()
