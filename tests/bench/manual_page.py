# SPDX-License-Identifier: Apache-2.0
"""Puts the results of benchmarks into the manual. It gets only summaries: the long tables are printed."""
import pathlib
import re
import sys

PAGE = pathlib.Path(__file__).resolve().parents[2] / 'deploy/manual/reference/benchmarks.md'


def markdown(rows: list[list[str]]) -> str:
    """The first row has the headings."""
    return ''.join(f'| {" | ".join(row)} |\n' for row in [rows[0], ['---'] * len(rows[0]), *rows[1:]])


def publish(name: str, figures: str) -> None:
    between = f'(?s)(?<=<!-- {name}: begin -->\n).*(?=<!-- {name}: end -->)'
    page, count = re.subn(between, lambda _: f'\n{figures}\n', PAGE.read_text(encoding='utf-8'))
    if count != 1:
        sys.exit(f'{PAGE} lacks the two comments between which the table {name} belongs')
    PAGE.write_text(page, encoding='utf-8')
    print(f'The table is in {PAGE}.')
