# SPDX-License-Identifier: Apache-2.0
"""Reads a client's certificate, key and authorities, and reads them again when they change."""
import base64
import contextlib
import os
import re
import ssl
import stat
import tempfile
from collections.abc import Iterator
from typing import NoReturn

from ._settings import File

_FILE_BYTES_MAX = 1 << 20
_SIGNED_DATA = bytes.fromhex('06092a864886f70d010702')  # the type of content that begins PKCS #7
_IS_PKCS7 = "is PKCS #7 (.p7b): convert it with 'openssl pkcs7 -print_certs'"


def _read_file(path: str) -> str:
    try:
        with open(path, 'rb') as file:
            data = file.read(_FILE_BYTES_MAX + 1)
    except OSError as error:
        raise ValueError(f'{path} cannot be read: {error.strerror}') from None
    if not data:
        raise ValueError(f'{path} is empty')
    if len(data) > _FILE_BYTES_MAX:
        raise ValueError(f'{path} is larger than 1 MiB')
    if data.startswith((b'\xff\xfe', b'\xfe\xff')):
        raise ValueError(f'{path} is saved as UTF-16: save it as UTF-8')
    if _SIGNED_DATA in data[:17]:
        raise ValueError(f"{path} {_IS_PKCS7} and '-inform DER'")
    if re.match(b'0[\x80-\xff]', data):
        raise ValueError(f'{path} is binary (DER or PKCS #12): convert it to PEM')
    return data.decode('ascii', 'ignore')


def _blocks(text: str, label: str) -> str:
    """The blocks that have this label, without what editors add."""
    found = re.findall(f'-----BEGIN [A-Z0-9 ]*{label}-----.*?(?:-----END [A-Z0-9 ]+-----|\\Z)', text, re.S)
    return ''.join(line.strip() + '\n' for block in found for line in block.splitlines())


@contextlib.contextmanager
def _as_file(text: str, source: str) -> Iterator[str]:
    """The module ssl takes keys and trust settings only from files. A key stays off the disk if it can."""
    if hasattr(os, 'memfd_create') and os.path.isdir('/proc/self/fd'):
        with open(os.memfd_create('shoal'), 'w', encoding='ascii') as file:
            print(text, end='', file=file, flush=True)
            yield f'/proc/self/fd/{file.fileno()}'
    elif os.path.isfile(source) and '\n' + text in '\n' + _read_file(source).replace('\r\n', '\n'):
        yield source
    else:
        with tempfile.TemporaryDirectory() as folder:  # only this user may open it
            with open(os.path.join(folder, 'clean.pem'), 'w', encoding='ascii') as file:
                file.write(text)
            yield file.name


def _trust(context: ssl.SSLContext, path: str, text: str) -> None:
    blocks = _blocks(text, 'CERTIFICATE')
    with contextlib.suppress(ssl.SSLError), _as_file(blocks, path) as clean:
        if blocks:
            context.load_verify_locations(clean)
            return
    # Windows labels PKCS #7 as CERTIFICATE, so the content decides.
    beginnings = re.findall(r'-----BEGIN [A-Z0-9 ]+-----\s*([A-Za-z0-9+/]{24})', text)
    if any(_SIGNED_DATA in base64.b64decode(each) for each in beginnings):
        raise ValueError(f'{path} {_IS_PKCS7}')
    raise ValueError(f'{path} has a certificate that is damaged or cut off' if blocks else
                     f'{path} holds no certificate (-----BEGIN CERTIFICATE-----)')


def _use_certificate(context: ssl.SSLContext, certificate: str, key: str) -> None:
    def no_password() -> NoReturn:
        raise ValueError(f"{key} holds a key with a passphrase: remove that with 'openssl pkey'")

    text = _read_file(certificate)
    _trust(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), certificate, text)  # only to name its faults
    secret = _blocks(text if key == certificate else _read_file(key), 'PRIVATE KEY')
    try:
        with _as_file(_blocks(text, 'CERTIFICATE'), certificate) as chain, _as_file(secret, key) as clean:
            context.load_cert_chain(chain, clean, no_password)
    except ssl.SSLError as error:
        if error.reason in ('KEY_VALUES_MISMATCH', 'NO_CERTIFICATE_ASSIGNED'):
            raise ValueError(f'the key in {key} does not match the certificate in {certificate}') from None
        if error.reason and error.reason != 'PEM_LIB':
            raise ValueError(f'{certificate} cannot be used: {in_words(error)}') from None
        raise ValueError(f'{key} holds no complete private key (-----BEGIN PRIVATE KEY-----)') from None


def in_words(error: ssl.SSLError) -> str:
    return error.reason.lower().replace('_', ' ') if error.reason else str(error)


def _load(authorities: str, certificate: str, key: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    try:
        if certificate:
            _use_certificate(context, certificate, key or certificate)
        elif key:
            raise ValueError(f'the key {key} is given without its certificate')
        if authorities:
            _trust(context, authorities, _read_file(authorities))
        else:
            context.load_default_certs()
    except OSError as error:
        if error.errno is None:  # a signal handler has raised it
            raise
        raise ValueError(f'the files for TLS cannot be read: {error.strerror}') from None
    return context


def _stamp(authorities: str, certificate: str, key: str) -> list[tuple[int, ...]] | None:
    """Returns a stamp that changes when one of the files does. It is None if a file is a pipe or the like,
    which can be read only once."""
    found: list[tuple[int, ...]] = []
    for path in authorities or ssl.get_default_verify_paths().cafile or '', certificate, key:
        try:
            status = os.stat(path)
        except OSError as error:
            if error.errno is None:
                raise
            found.append(())
            continue
        if not stat.S_ISREG(status.st_mode):
            return None
        found.append((status.st_ino, status.st_size, status.st_ctime_ns, status.st_mtime_ns))
    return found


class Tls:
    """Reads the files, and raises ValueError if one cannot be used. A setting that is None comes from
    its variable."""

    def __init__(self, ca_file: File | None, certificate_file: File | None, key_file: File | None,
                 server_name: str | None) -> None:
        given = {'CA_FILE': ca_file, 'CERTIFICATE_FILE': certificate_file, 'KEY_FILE': key_file,
                 'SERVER_NAME': server_name}
        *paths, self.server_name = (os.environ.get(f'SHOAL_{name}', '') if value is None else os.fspath(value)
                                    for name, value in given.items())
        # The program may change its directory before the files are read again.
        self._paths = [path if not path or os.path.isabs(path) else os.path.join(os.getcwd(), path)
                       for path in paths]
        self._loaded = _stamp(*paths), _load(*paths)  # one value, because threads share it

    def current(self) -> tuple[ssl.SSLContext, str]:
        """The context for a new connection. Unusable files may be halfway through a renewal, so the old
        ones stay in use; the text then says why."""
        read_as, context = self._loaded
        stamp = _stamp(*self._paths)
        if read_as and stamp and stamp != read_as:
            try:
                context = _load(*self._paths)
            except ValueError as error:
                return context, str(error)
            self._loaded = stamp, context
        return context, ''

    def __reduce__(self) -> tuple[object, ...]:
        return Tls, (*self._paths, self.server_name)
