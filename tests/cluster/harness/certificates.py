# SPDX-License-Identifier: Apache-2.0
"""Certificates for tests, made by openssl, and connections that use them."""
import itertools
import ssl
import subprocess

from harness.cluster import SLOW_S, Client

NEW_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-noenc', '-config', '/dev/null']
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


class Authority(Certificate):
    """A root, or with `parent` an intermediate authority."""

    def __init__(self, directory, parent=None):
        super().__init__(directory)
        self.directory, self.parent = directory, parent
        openssl('req', '-x509', *NEW_KEY, '-subj', f'/CN={self.file.stem}', '-keyout', self.key,
                '-out', self.file, '-addext', 'basicConstraints=critical,CA:TRUE', '-days', 365,
                *(['-CA', parent.file, '-CAkey', parent.key] if parent else []))

    def issue(self, names='IP:127.0.0.1,DNS:localhost', days=90):
        made = Certificate(self.directory)
        request = openssl('req', '-new', *NEW_KEY, '-subj', f'/CN={made.file.stem}', '-keyout', made.key,
                          '-addext', f'subjectAltName={names}')
        signed = openssl('x509', '-req', '-CA', self.file, '-CAkey', self.key, '-days', days,
                         '-copy_extensions', 'copy', stdin=request)
        made.file.write_bytes(signed + (self.file.read_bytes() if self.parent else b''))
        return made

    def context(self, own=None):
        context = ssl.create_default_context(cafile=self.file)
        if own:
            context.load_cert_chain(own.file, own.key)
        return context


def connect(port, context, timeout=SLOW_S):
    client = Client(port, timeout)
    client.socket = context.wrap_socket(client.socket, server_hostname='127.0.0.1',
                                        suppress_ragged_eofs=False)
    return client


def use_tls(node, context):
    """From now on the harness talks to this node through TLS."""
    node.connect = lambda timeout=SLOW_S: connect(node.client_port, context, timeout)
    return node
