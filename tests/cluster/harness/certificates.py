# SPDX-License-Identifier: Apache-2.0
"""Certificates for tests, made by openssl, and connections that use them."""
import itertools
import ssl
import subprocess
import time

from harness.cluster import ANSWER_S, SLOW_S, Client

NEW_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-noenc', '-config', '/dev/null']
AUTHORITY = 'basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign'
DAY_S = 86400
_numbers = itertools.count()


def openssl(*arguments, stdin=b''):
    done = subprocess.run(['openssl', *map(str, arguments)], input=stdin, capture_output=True,
                          timeout=SLOW_S)
    assert done.returncode == 0, done
    return done.stdout


class Certificate:
    """`file` has the chain too."""

    def __init__(self, directory):
        name = f'certificate{next(_numbers)}'
        self.file, self.key = directory / f'{name}.pem', directory / f'{name}.key'
        self.settings = {'tls_certificate_file': self.file, 'tls_key_file': self.key}

    def joined(self):
        return self.file.read_bytes() + self.key.read_bytes()


def replace(path, content):
    """In one step, as issuers do."""
    path.with_suffix('.new').write_bytes(content)
    path.with_suffix('.new').chmod(0o600)
    return path.with_suffix('.new').replace(path)


def sign(made, signer, extensions, seconds, of=None):
    """Valid from an hour ago until so many seconds from now, or between a pair of such times. With
    `of`, it has the name and the key of that certificate."""
    times = (-3600, seconds) if isinstance(seconds, int) else seconds
    begin, end = (time.strftime('%Y%m%d%H%M%SZ', time.gmtime(time.time() + each)) for each in times)
    made.ends = time.time() + times[1]
    index, config, request = (made.file.with_suffix(suffix) for suffix in ('.index', '.conf', '.request'))
    index.touch()
    config.write_text(f'[ca]\ndefault_ca=own\n[own]\ndatabase={index}\nnew_certs_dir={index.parent}\n'
                      'rand_serial=yes\ndefault_md=sha256\npolicy=policy\nx509_extensions=added\n'
                      f'[policy]\nCN=supplied\n[added]\n{extensions}\n'
                      'subjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid:always\n')
    key = ['-key', of.key, '-config', '/dev/null'] if of else [*NEW_KEY, '-keyout', made.key]
    openssl('req', '-new', *key, '-subj', f'/CN={(of or made).file.stem}', '-out', request)
    return openssl('ca', '-batch', '-notext', '-config', config, '-in', request, '-startdate', begin,
                   '-enddate', end, '-keyfile', (signer or made).key,
                   *(['-cert', signer.file] if signer else ['-selfsign']))


class Authority(Certificate):
    """A root, or with `parent` an intermediate authority."""

    def __init__(self, directory, parent=None, seconds=365 * DAY_S):
        super().__init__(directory)
        self.directory, self.parent = directory, parent
        self.file.write_bytes(sign(self, parent, AUTHORITY, seconds))

    def cross_sign(self, other, seconds):
        return sign(Certificate(self.directory), self, AUTHORITY, seconds, of=other)

    def issue(self, names='IP:127.0.0.1,DNS:localhost', days=90, seconds=None, purpose=None):
        made = Certificate(self.directory)
        extensions = f'subjectAltName={names}' + (f'\nextendedKeyUsage={purpose}' if purpose else '')
        signed = sign(made, self, extensions, seconds or (min(days, 0) * DAY_S - 3600, days * DAY_S))
        made.file.write_bytes(signed + (self.file.read_bytes() if self.parent else b''))
        return made

    def context(self, own=None):
        context = ssl.create_default_context(cafile=self.file)
        if own:
            context.load_cert_chain(own.file, own.key)
        return context


def connect(port, context, timeout=ANSWER_S):
    client = Client(port, timeout)
    client.socket = context.wrap_socket(client.socket, server_hostname='127.0.0.1',
                                        suppress_ragged_eofs=False)
    return client


def use_tls(node, context):
    """From now on the harness talks to this node through TLS."""
    node.connect = lambda timeout=ANSWER_S: connect(node.client_port, context, timeout)
    return node
