# SPDX-License-Identifier: Apache-2.0
"""Reads a client's settings from its arguments, a URL or the environment."""
import codecs
import os
import re
from collections.abc import Iterable
from typing import Any
from urllib.parse import parse_qsl, unquote

from ._cluster import Regions, log
from ._errors import ShoalError
from ._layout import holds_secret, split_address
from ._levels import to_level

File = str | os.PathLike[str]

_PORT = 7401
_URL_SETTINGS = 'cluster_id', 'consistency', 'failover', 'region', 'timeout_ms', 'zone'
_REGIONS_MAX, _REGION_BYTES_MAX, _ZONE_BYTES_MAX = 5, 31, 63
_TOKEN_FILE_BYTES_MAX = 1 << 16
_URL = re.compile(r'shoals?://(?:([^/?#]*)@)?([^/?#@]+)/?(?:\?([^#@]*))?', re.IGNORECASE)
_SCHEME = re.compile(r'^shoals?://', re.IGNORECASE)


def _listed(nodes: str | Iterable[str]) -> list[str]:
    return list(filter(None, map(str.strip, nodes.split(',') if isinstance(nodes, str) else nodes)))


def _asks_for_tls(nodes: list[str]) -> bool:
    return any(node.lower().startswith('shoals://') for node in nodes)


def parse_nodes(nodes: str | Iterable[str]) -> tuple[list[str], bool]:
    """The addresses, and whether any of them asks for TLS."""
    listed = _listed(nodes)
    addresses = [node[len('shoals://'):] if _asks_for_tls([node]) else node for node in listed]
    if any(re.search('[/@?]', address) for address in addresses):
        raise ValueError('nodes are written HOST:PORT or shoals://HOST:PORT; for a URL, use from_url')
    if not addresses:
        raise ValueError('name at least one node, as HOST:PORT')
    for address in addresses:
        split_address(address)
    return addresses, _asks_for_tls(listed)


def _with_ports(nodes: str) -> list[str]:
    hosts = (_SCHEME.sub('', host) for host in _listed(nodes))
    return parse_nodes(host if ':' in host.rpartition(']')[2] else f'{host}:{_PORT}' for host in hosts)[0]


def parse_url(url: str) -> tuple[list[str], dict[str, Any]]:
    """The nodes, and the other arguments of a client. No message shows the token."""
    match = _URL.fullmatch(url.strip())
    if not match:
        raise ValueError('a URL is written shoal://[TOKEN@]HOST[:PORT][,HOST[:PORT]...][?NAME=VALUE], '
                         'or shoals://... for TLS')
    given: dict[str, Any] = {'token': unquote(match[1])} if match[1] else {}
    if _asks_for_tls([match[0]]):
        given['tls'] = True
    for name, value in parse_qsl(match[3] or '', keep_blank_values=True):
        if name not in _URL_SETTINGS:
            raise ValueError(f'the URL has an unknown setting {name!r}; known: {", ".join(_URL_SETTINGS)}')
        if name == 'timeout_ms' and not value.isdecimal():
            raise ValueError(f'timeout_ms in the URL must be a number, not {value!r}')
        if str(given.get(name, value)) != value:
            raise ValueError(f'the URL has several values for {name}; give only one')
        given[name] = int(value) if name == 'timeout_ms' else value
    return _with_ports(unquote(match[2])), given


def environment_names_nodes() -> bool:
    return bool(os.environ.get('SHOAL_NODES', '').strip())


def default_nodes() -> tuple[list[str], bool]:
    nodes = os.environ.get('SHOAL_NODES', '').strip() or '127.0.0.1'
    try:
        return _with_ports(nodes), _asks_for_tls(_listed(nodes))
    except ValueError as error:
        raise ValueError(f'SHOAL_NODES: {error}') from None


def parse_regions(region: str | None, failover: str | Iterable[str] | None) -> Regions:
    """A setting that is None comes from its variable."""
    for setting, given in ('region', region), ('failover', failover):
        if not (given is None or isinstance(given, Iterable)):
            raise TypeError(f"{setting} cannot be {type(given).__name__}; name a region, such as 'us'")
    home = _listed(os.environ.get('SHOAL_CLIENT_REGION', '') if region is None else region)
    others = _listed(os.environ.get('SHOAL_FAILOVER', '') if failover is None else failover)
    if len(home) > 1 or len(others) > _REGIONS_MAX or not all(
            name.isprintable() and len(name.encode()) <= _REGION_BYTES_MAX for name in home + others):
        raise ValueError(f'a client has one region and at most {_REGIONS_MAX} for failover, each with a '
                         f'name of 1 to {_REGION_BYTES_MAX} bytes')
    return Regions(''.join(home), others)


def parse_zone(zone: str | None) -> str:
    """None comes from the variable. Empty: the client prefers no zone."""
    if not isinstance(zone, str | None):
        raise TypeError(f"zone cannot be {type(zone).__name__}; name a zone, such as 'eu-west-1a'")
    name = (os.environ.get('SHOAL_CLIENT_ZONE', '') if zone is None else zone).strip()
    if not name.isprintable() or len(name.encode()) > _ZONE_BYTES_MAX:
        raise ValueError(f'the name of a zone has at most {_ZONE_BYTES_MAX} bytes, all printable')
    return name


def parse_level(consistency: str | None) -> str:
    """None comes from the variable. The result is empty if the client has no default level."""
    if not isinstance(consistency, str | None):
        raise TypeError(f"consistency cannot be {type(consistency).__name__}; name a level, such as 'quorum'")
    word = (os.environ.get('SHOAL_CLIENT_CONSISTENCY', '') if consistency is None else consistency).strip()
    if not word and consistency is not None:
        raise ValueError("consistency is empty; name a level, such as 'quorum', or leave it out")
    try:
        return word and to_level(word)
    except ShoalError as error:
        source = 'SHOAL_CLIENT_CONSISTENCY: ' if consistency is None else ''
        raise ValueError(source + error.message) from None


def clean_token(token: str) -> str:
    """Removes the byte order mark and the white space that a file may add to a token."""
    return token.removeprefix('\ufeff').strip()


def _read_token(path: str) -> str:
    with open(path, 'rb') as file:
        data = file.read(_TOKEN_FILE_BYTES_MAX)
    wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    lines = map(clean_token, re.split('[\r\n]', data.decode('utf-16' if wide else 'utf-8', 'replace')))
    token = next((line for line in lines if line and not line.startswith('#')), '')
    if '\0' in token:
        raise ValueError('it holds no token, but a NUL byte, as UTF-16 without a byte order mark does; '
                         'save it as UTF-8')
    if re.search('[^ -~]', token):
        raise ValueError('it holds no token, but a character that is not printable ASCII')
    # Another file may be named by mistake. Its content, such as the cluster key, must not be sent.
    if not re.fullmatch(r'[!-~]{1,63}\.[!-~]+', token):
        raise ValueError("it holds no token, as 'shoald --make-token NAME' prints it")
    return token


def default_token(required: bool) -> str | None:
    """A program that names its nodes may share the variable with the tool, and need no token. So an
    unusable file is an error only if `required`."""
    path = os.environ.get('SHOAL_TOKEN_FILE')
    try:
        return _read_token(path) if path else None
    except (OSError, ValueError) as error:
        message = f'SHOAL_TOKEN_FILE: {path}: {getattr(error, "strerror", error)}'
        if isinstance(error, PermissionError) and hasattr(os, 'geteuid'):
            message += f'; this program runs as user {os.geteuid()}, so give the file to that user (chown)'
        if holds_secret(path or ''):
            message = 'SHOAL_TOKEN_FILE must name a file that holds the token, not the token itself'
        if required:
            raise ValueError(message) from None
        log.warning('%s', message)
        return None
