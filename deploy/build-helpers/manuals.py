#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Writes man pages and bash completion from the programs' --help and the sample configuration.

    deploy/build-helpers/manuals.py SHOAL SHOALD DIRECTORY

The build runs this. It makes the folders man1, man5, man8 and completions in DIRECTORY.
"""
import os
import pathlib
import re
import subprocess
import sys
import time

# A flag, the name of its value, and its description, which may go on in deeply indented lines.
FLAG = re.compile(r'^ +(--[\w-]+(?:, --[\w-]+)*)(?: ([A-Z][A-Z0-9:=_]*|\w+\|\S+)(?= ))?'
                  r'(.*(?:\n {20,}.*)*)\n', re.M)
EXAMPLE = re.compile(r'^  shoal .*\n', re.M)
COMMAND = re.compile(r'^  (?!shoal )([a-z][\w-]*) +(.*)\n', re.M)

COMPLETION = '''\
# Completion of @NAME@ for bash. Where it offers nothing, bash offers file names.
_@NAME@()
{
    local current=$2 previous=$3 word last='' command='' words
    local -A flags=(@FLAGS@)
    local -A arguments=(@ARGUMENTS@)
    local -A values=(@VALUES@)

    for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
        if [[ -z $command && ${flags[_$word]+known} && -z ${values[_$last]+known} ]]; then
            command=$word
        fi
        last=$word
    done
    if [[ ${values[_$previous]+known} ]]; then
        words=${values[_$previous]}
    elif [[ $current == -* ]]; then
        words=${flags[_$command]}
    elif [[ -z $command || $previous == "$command" ]]; then
        words=${arguments[_$command]}
    fi
    mapfile -t COMPREPLY < <(compgen -W "${words-}" -- "$current")
}
complete -o default -F _@NAME@ @NAME@
'''


def output(*command: str) -> str:
    return subprocess.check_output(command, text=True,
                                   env={'LD_LIBRARY_PATH': os.environ.get('LD_LIBRARY_PATH', '')})


def escape(text: str) -> str:
    for plain, escaped in ('\\', r'\e'), ('-', r'\-'), ("'", r'\(aq'), ('`', r'\(ga'):
        text = text.replace(plain, escaped)
    return re.sub(r'^\.', r'\\&.', text, flags=re.M)


def item(name: str, value: str, description: str) -> str:
    return f'.TP\n\\fB{escape(name)}\\fR \\fI{escape(value)}\\fR\n{escape(" ".join(description.split()))}\n'


def prose(text: str) -> str:
    """Indented lines are a table, and keep their layout."""
    blocks = re.findall(r'(?:^ .*\n)+|(?:^\S.*\n)+', text, re.M)
    return ''.join(f'.PP\n.nf\n{escape(block)}.fi\n' if block[0] == ' ' else f'.PP\n{escape(block)}'
                   for block in blocks)


def roff(text: str) -> str:
    result, end = '', 0
    for flag in FLAG.finditer(text):
        result += prose(text[end:flag.start()]) + item(*flag.groups(''))
        end = flag.end()
    return result + prose(text[end:])


def from_help(text: str) -> dict[str, str]:
    usage, _, rest = text.removeprefix('usage: ').partition('\n')
    first = next(FLAG.finditer(rest)).start()
    description = rest[:first].removesuffix('Flags:\n')
    return {'SYNOPSIS': escape(' '.join(usage.split())) + '\n', 'DESCRIPTION': prose(description),
            'OPTIONS': roff(rest[first:])}


def from_configuration(text: str) -> dict[str, str]:
    """In the sample, a comment describes the settings that follow it."""
    introduction, *parts = re.split(r'^# --- (.*) ---\n', text.split('\n', 2)[2], flags=re.M)
    sections = {'DESCRIPTION': prose(re.sub(r'(?m)^# ', '', introduction))}
    for title, part in zip(parts[::2], parts[1::2]):
        entries = re.findall(r'((?:^# .*\n)*)((?:^#?[\w\[].*\n)+)', part, re.M)
        sections[title.upper()] = ''.join(
            '.TP\n' + '.TQ\n'.join(f'\\fB{escape(line.lstrip("#"))}\\fR\n' for line in lines.splitlines())
            + escape(re.sub(r'(?m)^# ', '', comment)) for comment, lines in entries)
    return sections


def pages(tool: str, commands: dict[str, str], daemon: str) -> dict[str, tuple[str, dict[str, str]]]:
    """The summary and the sections of each page, by file name."""
    summaries = dict(COMMAND.findall(tool))
    sample = (pathlib.Path(__file__).resolve().parents[1] / 'shoald.conf').read_text()
    return {
        'shoal.1': ('reads, writes and manages a Shoal cluster', {
            'SYNOPSIS': from_help(tool)['SYNOPSIS'],
            'EXAMPLES': prose(''.join(EXAMPLE.findall(tool))),
            'COMMANDS': ''.join(item(name, '', f'{summary}; see shoal-{name}(1)')
                                for name, summary in summaries.items()),
            'OPTIONS': from_help(tool)['OPTIONS']}),
        'shoald.8': ('runs a node of a Shoal cluster', from_help(daemon)),
        'shoald.conf.5': ('settings of a Shoal node', from_configuration(sample)),
        **{f'shoal-{name}.1': (summaries[name], from_help(text)) for name, text in commands.items()}}


def choices(value: str) -> str:
    if value == 'LEVEL':
        return 'any one two three quorum all local_one local_quorum each_quorum sloppy_quorum'
    if value == 'QUORUM':
        return 'one quorum all'
    return value.replace('|', ' ') if re.fullmatch(r'[a-z]+(\|[a-z]+)+', value) else ''


def completion(program: str, overview: str, commands: dict[str, str]) -> str:
    flags = {name: FLAG.findall(text) for name, text in {'': overview, **commands}.items()}
    for name, text in commands.items():
        if 'lists the connection flags' in text:
            flags[name] += FLAG.findall(overview.partition('General flags')[0])
    tables = {
        '@FLAGS@': {name: ' '.join(flag[0].replace(',', '') for flag in own) for name, own in flags.items()},
        '@ARGUMENTS@': {'': ' '.join(commands),
                        **{name: choices(text.split()[3]) for name, text in commands.items()}},
        '@VALUES@': {name: choices(value) for own in flags.values() for name, value, _ in own if value}}
    script = COMPLETION.replace('@NAME@', program)
    for mark, table in tables.items():  # bash allows no empty key, so each begins with _
        script = script.replace(mark, ''.join(f"\n        ['_{key}']='{table[key]}'" for key in table))
    return script


def main(shoal: str, shoald: str, directory: str) -> None:
    tool, daemon = output(shoal, '--help'), output(shoald, '--help')
    commands = {name: output(shoal, name, '--help') for name, _ in COMMAND.findall(tool)}
    version = output(shoal, '--version').split()[1]
    date = time.strftime('%F', time.gmtime(int(os.environ.get('SOURCE_DATE_EPOCH', time.time()))))
    files = {'completions/shoal': completion('shoal', tool, commands),
             'completions/shoald': completion('shoald', daemon, {})}
    for file, (summary, sections) in pages(tool, commands, daemon).items():
        name, _, number = file.rpartition('.')
        others = [page for page in ('shoal(1)', 'shoald.conf(5)', 'shoald(8)') if page != f'{name}({number})']
        sections = {'NAME': f'{name} \\- {escape(summary)}\n', **sections,
                    'SEE ALSO': ', '.join(others) + '\n'}
        files[f'man{number}/{file}'] = (
            f'.TH {name.upper()} {number} {date} "Shoal {version}"\n.nh\n.ad l\n'
            + ''.join(f'.SH "{title}"\n{text}' for title, text in sections.items()))
    for file, text in files.items():
        path = pathlib.Path(directory, file)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.parent.chmod(0o755)  # meson installs a folder with its mode, whatever install_umask says
        path.unlink(missing_ok=True)  # after `sudo ninja install`, it may belong to root
        path.write_text(text)


if __name__ == '__main__':
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
