# SPDX-License-Identifier: Apache-2.0
"""Reads a client's settings from its arguments, a URL or the environment."""
import codecs
import os
import re
from collections.abc import Iterable
from typing import Any
from urllib.parse import parse_qsl, unquote

from ._cluster import log
from ._layout import split_address

_PORT = 7401
_TOKEN_FILE_BYTES_MAX = 1 << 16
_URL = re.compile(r'shoal://(?:([^/?#]*)@)?([^/?#@]+)/?(?:\?([^#@]*))?', re.IGNORECASE)


def parse_nodes(nodes: str | Iterable[str]) -> list[str]:
    if isinstance(nodes, str) and '://' in nodes:
        raise ValueError('nodes are written HOST:PORT; for a URL, use from_url')
    listed = nodes.split(',') if isinstance(nodes, str) else nodes
    addresses = [address.strip() for address in listed if address.strip()]
    if not addresses:
        raise ValueError('name at least one node, as HOST:PORT')
    for address in addresses:
        split_address(address)
    return addresses


def _with_ports(nodes: str) -> list[str]:
    hosts = filter(None, map(str.strip, nodes.split(',')))
    return parse_nodes(host if ':' in host.rpartition(']')[2] else f'{host}:{_PORT}' for host in hosts)


def parse_url(url: str) -> tuple[list[str], dict[str, Any]]:
    """The nodes, and the other arguments of a client. No message shows the token."""
    match = _URL.fullmatch(url.strip())
    if not match:
        raise ValueError('a URL is written shoal://[TOKEN@]HOST[:PORT][,HOST[:PORT]...][?NAME=VALUE]')
    given: dict[str, Any] = {'token': unquote(match[1])} if match[1] else {}
    for name, value in parse_qsl(match[3] or '', keep_blank_values=True):
        if name not in ('cluster_id', 'timeout_ms'):
            raise ValueError(f'the URL has an unknown setting {name!r}; known: cluster_id, timeout_ms')
        if name == 'timeout_ms' and not value.isdecimal():
            raise ValueError(f'timeout_ms in the URL must be a number, not {value!r}')
        given[name] = int(value) if name == 'timeout_ms' else value
    return _with_ports(unquote(match[2])), given


def default_nodes() -> list[str]:
    try:
        return _with_ports(os.environ.get('SHOAL_NODES', '').strip() or '127.0.0.1')
    except ValueError as error:
        raise ValueError(f'SHOAL_NODES: {error}') from None


def clean_token(token: str) -> str:
    """Removes what a file adds to it."""
    return token.removeprefix('\ufeff').strip()


def _read_token(path: str) -> str:
    with open(path, 'rb') as file:
        data = file.read(_TOKEN_FILE_BYTES_MAX)
    wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    lines = map(clean_token, data.decode('utf-16' if wide else 'utf-8', 'replace').splitlines())
    token = next((line for line in lines if line and not line.startswith('#')), '')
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
        if required:
            raise ValueError(message) from None
        log.warning('%s', message)
        return None
