# SPDX-License-Identifier: Apache-2.0
"""Converts an export of DynamoDB or Cassandra into a file for `shoal import`:

    python3 convert.py [--as-json] FILE... >orders.jsonl

Copy this program, and change the bucket `orders` and the attributes `customer`, `number`, `data` and
`expires` to yours. The manual's use/moving-in.md says how to take the export.
"""
import argparse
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
from decimal import Decimal
from typing import Any

Row = tuple[bytes, bytes, int | None]  # the key, the value, and the expiry in Unix milliseconds

YEAR_S = 365 * 86400


class Number(str):
    """A number of JSON as its text, because a float would round it."""


def make_key(partition: bytes, sort: bytes) -> bytes:
    """Escapes the separator, so that ('a/b', 'c') and ('a', 'b/c') stay different keys."""
    if not partition:
        raise ValueError('its partition key is empty')
    return partition.replace(b'%', b'%25').replace(b'/', b'%2F') + b'/' + sort


def expiry_ms(seconds: float) -> int | None:
    """A time beyond Shoal's limit of 100 years stands for "never"."""
    return int(seconds * 1000) if seconds < time.time() + 99 * YEAR_S else None


def plain_json(value: Any) -> str:
    """Sorts the members, so that equal rows give equal bytes, which mirror.py compares."""
    if isinstance(value, dict):
        return '{' + ','.join(f'{plain_json(name)}:{plain_json(value[name])}' for name in sorted(value)) + '}'
    if isinstance(value, list):
        return '[' + ','.join(map(plain_json, value)) + ']'
    if isinstance(value, (Number, Decimal)):
        return str(value)
    return json.dumps(value, ensure_ascii=False, allow_nan=False)


def without_type(attribute: Any) -> Any:
    """Turns {'N': '5'} into 5. A set becomes a sorted list, because DynamoDB returns it in any order."""
    value: Any
    kind, value = next(iter(attribute.items())) if isinstance(attribute, dict) and attribute else ('', '')
    if kind == 'M':
        return {name: without_type(each) for name, each in value.items()}
    if kind == 'L':
        return [without_type(each) for each in value]
    if kind in ('SS', 'NS', 'BS'):
        return sorted(without_type({kind[0]: each}) for each in value)
    if kind == 'N':
        if not re.fullmatch(r'[-+]?(\d+(\.\d*)?|\.\d+)([eE][-+]?\d{1,3})?', value):
            raise ValueError(f'{value!r:.60} has the type N, but is no number')
        return Decimal(value)
    if kind not in ('S', 'B', 'BOOL', 'NULL'):
        raise ValueError(f'{attribute!r:.60} has no type; export in the format "DynamoDB JSON"')
    return None if kind == 'NULL' else value


def dynamodb_row(item: dict[str, Any], as_json: bool = False) -> Row:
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
    if as_json:
        return key, plain_json(without_type({'M': item})).encode(), expires_ms
    return key, json.dumps(item, sort_keys=True, ensure_ascii=False).encode(), expires_ms


def cassandra_row(row: dict[str, Any], as_json: bool = False) -> Row:
    def part(name: str) -> bytes:
        if row[name] is None:
            raise ValueError(f'it has no key, because {name} is NULL')
        return str(row[name]).encode()

    if not as_json and not re.fullmatch('0x[0-9a-fA-F]*', row['data'] or ''):
        raise ValueError('data is NULL, or is no blob such as 0x00ff')
    try:
        expires = row['expires'] and datetime.strptime(row['expires'], '%Y-%m-%d %H:%M:%S.%f%z')
    except ValueError:
        raise ValueError(f'expires is {row["expires"]!r}, but must be a time in the form of cqlsh, such as '
                         '2030-12-31 23:59:00.000+0000') from None
    value = plain_json(row).encode() if as_json else bytes.fromhex(row['data'][2:])
    return (make_key(part('customer'), part('number')),
            value, expiry_ms(expires.timestamp()) if expires else None)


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
        row = json.loads(line, parse_int=Number, parse_float=Number)
    except ValueError:
        row = None
    if not isinstance(row, dict) or 'Items' in row:  # `aws dynamodb scan` prints Items
        raise ValueError('it is not one row as a JSON object; only a file named *.csv is read as CSV')
    return row


def rows(path: str, as_json: bool = False) -> Iterator[Row]:
    with (gzip.open(path, 'rt', encoding='utf-8-sig') if path.endswith('.gz') else
          open(path, encoding='utf-8-sig')) as file:
        is_csv = path.lower().endswith(('.csv', '.csv.gz'))
        if is_csv and as_json:
            raise ValueError('--as-json needs the types of the columns, which CSV lacks; export with '
                             'SELECT JSON')
        for row in cqlsh_rows(file) if is_csv else map(json_row, filter(str.strip, file)):
            try:
                yield dynamodb_row(row['Item'], as_json) if 'Item' in row else cassandra_row(row, as_json)
            except KeyError as error:
                raise ValueError(f'there is no column {error} among {list(row.get("Item", row))}; capitals '
                                 'and spaces count' + is_csv * ', and the header must come first') from None


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument('files', nargs='*', metavar='FILE', help='all files of the export')
    parser.add_argument('--as-json', action='store_true',
                        help='store each whole row as plain JSON, which indexes and queries need')
    arguments = parser.parse_intermixed_args()
    if not arguments.files:
        sys.exit('name the files of the export')
    count = expiring = 0
    print('{"shoal_export":1}')
    for path in arguments.files:
        before = count
        try:
            for key, data, expires_ms in rows(path, arguments.as_json):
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
