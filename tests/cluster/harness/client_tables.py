# SPDX-License-Identifier: Apache-2.0
"""Reads the tables of cases that all client libraries run."""
import pathlib

HERE = pathlib.Path(__file__).parents[1] / 'clients'


def _lines(name):
    return [line for line in (HERE / name).read_text().splitlines() if line[:1] != '#']


def rows(name):
    """Each line is a case, with | between its columns."""
    found = [[column.strip() for column in line.split('|')] for line in _lines(name) if line]
    assert found
    return found


def paragraphs(name):
    """The lines of each paragraph."""
    return [block.splitlines() for block in '\n'.join(_lines(name)).strip().split('\n\n')]


def scripts(name):
    """Each paragraph is a case: a title, and then steps with ; between them."""
    return [(title, [step.split() for step in ';'.join(steps).split(';')])
            for title, *steps in paragraphs(name)]
