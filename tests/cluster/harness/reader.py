# SPDX-License-Identifier: Apache-2.0
"""Follows a page of the manual as a reader would, and compares what its examples show.

Only fenced blocks are run. Indented ones are not, so use those for installing and for sketches.

- A `console` block has commands behind "$ ", each followed by what it shows on a terminal. There "..."
  stands for any text. A command may fail only if it is shown with a message that begins with "shoal:".
  All commands share their variables, as if they were typed into one shell.
- A `python` or `js` block is a whole program. It must print exactly what the comments behind its
  `print` or `console.log` calls say. A `c` block must compile and succeed.

A comment on the line before a block changes these rules:

    <!-- output varies -->      each line that is shown must occur in the output, in any order, and
                                with any numbers, zones and spacing
    <!-- takes a moment -->     the same, and each command is repeated until that is so
    <!-- not run: REASON -->    the block is skipped
"""
import contextlib
import os
import pty
import re
import shlex
import subprocess

from harness.cluster import SLOW_S, wait_until
from harness.manual import ROOT, read
from harness.node_version import require_node_js

CLIENT = ROOT / 'proto/client'
TUTORIAL = 'deploy/manual/tutorial.md'
ALIAS = """alias shoal="'$PWD/shoal'" && docker compose cp cluster:/host/shoal ."""
BLOCK = r'^(?:<!-- ([^\n]*) -->\n)?```(\w*)\n(.*?)^```'


def matches_exactly(shown, output):
    pattern = re.escape(shown).replace(re.escape('...\n'), '.*').replace(re.escape('...'), '.*')
    return re.fullmatch(pattern, output, re.S)


def matches_loosely(shown, output):
    def blurred(text):
        text = re.sub(r'(?<= )[abc](?=[ ,])', 'ZONE', re.sub(r'[\d.]+ [mu]?s\b', 'TIME', text))
        return [' '.join(line.split()) for line in re.sub(r'\d+', 'N', text).splitlines()]
    lines = blurred(output)
    return all(any(matches_exactly(wanted, line) for line in lines) for wanted in blurred(shown))


class Reader:
    """Types commands as if into one shell. Its own files go to `directory`."""
    seconds = 2 * SLOW_S  # for one command
    interactive = False  # whether commands also have the terminal as their input

    def __init__(self, directory, environment, cwd=None):
        self.directory, self.environment, self.cwd = directory, environment, cwd or directory
        (directory / 'variables').touch()

    def adapt(self, text):
        """A page as this reader takes it."""
        return text

    def type(self, command):
        """Returns the command's exit status, and the text that it leaves on a terminal."""
        script = ('set -a; shopt -s expand_aliases; . "$1"; trap \'{ export -p; alias; } >"$1"\' EXIT\n' +
                  command)
        screen, terminal = pty.openpty()
        with open(terminal, 'wb') as output:
            process = subprocess.Popen(
                ['timeout', str(self.seconds), 'bash', '-c', script, 'bash', self.directory / 'variables'],
                cwd=self.cwd, stdin=output if self.interactive else subprocess.DEVNULL, stdout=output,
                stderr=output, env=self.environment)
        shown = b''
        with open(screen, 'rb', buffering=0) as file, contextlib.suppress(OSError):  # EIO marks the end
            while part := file.read(4096):
                shown += part
        text = re.sub(r'\x1b\[[\d;]*[a-zA-Z]', '', shown.decode())
        return process.wait(), re.sub(r'.*\r', '', re.sub(r'\r+\n', '\n', text))

    def must(self, command):
        status, output = self.type(command)
        assert status == 0, f'{command} ended with {status}:\n{output}'
        return output

    def console(self, session, mark):
        matches = matches_loosely if mark else matches_exactly
        steps = re.findall(r'^\$ (.*)\n((?:(?!\$ ).*\n)*)', session, re.M)
        assert steps, session
        for command, shown in steps:
            def as_shown():
                status, output = self.type(command)
                if matches(shown, output) and (status == 0 or re.search('^shoal:', shown, re.M)):
                    return True
                raise OSError(f'it ended with {status}, and showed:\n{output}')  # wait_until tries again
            wait_until(f'`{command}` shows:\n{shown}', as_shown, SLOW_S if mark == 'takes a moment' else 0)

    def program(self, name, text):
        (self.directory / name).write_text(text)
        if name.endswith('.c'):
            sanitize, libraries = os.environ['SANITIZE'], 'build/release/proto/client'
            flags = '' if sanitize == 'none' else f'-fsanitize={sanitize}'
            self.must(f'{os.environ["CC"]} {flags} {name} -I{shlex.quote(str(CLIENT))} -L{libraries} -lshoal '
                      f'-o program && LD_LIBRARY_PATH={libraries} ./program')
            return
        interpreter = '/usr/bin/python3 -B' if name.endswith('.py') else 'node'
        if interpreter == 'node':
            require_node_js()
        promised = ''.join(re.findall(r'(?:print|console\.log)\(.*  (?:#|//) (.*\n)', text))
        output = self.must(f'{interpreter} {name}')
        assert output == promised, f'{text}\nprinted:\n{output}'

    def follow(self, page):
        """Returns the number of examples that were run."""
        files, count = {'python': 'example.py', 'js': 'example.mjs', 'c': 'example.c'}, 0
        for mark, language, text in re.findall(BLOCK, self.adapt(read(page)), re.M | re.S):
            if mark.startswith('not run: ') or language not in ('console', *files):
                continue
            assert mark in ('', 'output varies', 'takes a moment'), f'{page}: unknown mark "{mark}"'
            try:
                if language == 'console':
                    self.console(text, mark)
                else:
                    self.program(files[language], text)
            except AssertionError as error:
                raise AssertionError(f'{page}: {error}'.replace('\\n', '\n')) from None
            count += 1
        return count
