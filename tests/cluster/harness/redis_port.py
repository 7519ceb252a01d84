# SPDX-License-Identifier: Apache-2.0
"""A gateway's Redis port, a real Valkey or Redis, and a client that shows their answers as they are."""
import shutil
import socket
import subprocess

from harness.cluster import SHOAL, SLOW_S, Node, environment, free_port, not_installed, wait_until

# Debian's redis-server is a link to this program, in a package that would start a service.
DEBIAN_REDIS = '/usr/bin/redis-check-rdb'


class Error(str):
    """An error answer."""

    @property
    def code(self):
        return self.split()[0]


def encode(*words):
    words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b'*%d\r\n' % len(words) + b''.join(b'$%d\r\n%s\r\n' % (len(word), word) for word in words)


class Connection:
    """A status is a str, and a bulk string is bytes. `raw` has the bytes of the last answer."""

    def __init__(self, port, context=None):
        self.socket = socket.create_connection(('127.0.0.1', port), SLOW_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if context:
            self.socket = context.wrap_socket(self.socket, server_hostname='127.0.0.1')
        self.file = self.socket.makefile('rb')
        self.raw = bytearray()

    def _read(self):
        line = self.file.readline()
        if not line:
            raise ConnectionError('the server closed the connection')
        assert line.endswith(b'\r\n'), line
        self.raw += line
        kind, text = chr(line[0]), line[1:-2].decode(errors='replace')
        if kind in '+-':
            return text if kind == '+' else Error(text)
        if kind == ':':
            return int(text)
        if kind in '#,(':
            return kind + text
        if kind == '_' or text == '-1':
            return None
        if kind in '$=':
            data = self.file.read(int(text) + 2)
            self.raw += data
            return data[:-2]
        assert kind in '*%~', line
        if kind == '%':
            return {self._read(): self._read() for _ in range(int(text))}
        return [self._read() for _ in range(int(text))]

    def receive(self):
        self.raw.clear()
        return self._read()

    def send(self, *commands):
        self.socket.sendall(b''.join(encode(*command) for command in commands))

    def pipeline(self, *commands):
        """A command is a list of words, or a text."""
        self.send(*(each.split() if isinstance(each, str) else each for each in commands))
        return [self.receive() for _ in commands]

    def __call__(self, *words):
        return self.pipeline(words)[0]

    def close(self):
        self.file.close()
        self.socket.close()


class Server(Node):
    """A process that the cluster ends and checks like a node."""

    def __init__(self, cluster, name):
        self.port = free_port()
        super().__init__(cluster.next_directory(name), name,
                         {'listen_client': f':{self.port}', 'listen_node': ':0'})
        self.words = []
        cluster.nodes.append(self)

    def start(self):
        with open(self.log_path, 'ab') as log:
            self.process = subprocess.Popen(
                list(map(str, self.words)), executable=self.program, stdin=subprocess.DEVNULL, stdout=log,
                stderr=log, cwd=self.directory, env={**environment(), **self.variables},
                preexec_fn=self._prepare)
        self.fate = None
        wait_until(f'{self.name} listens', lambda: self.connect().close() or True)
        return self

    def connect(self, context=None):
        return Connection(self.port, context)


def add_gateway(cluster, nodes, *flags):
    """It is not started yet."""
    gateway = Server(cluster, 'gateway')
    gateway.program = SHOAL
    gateway.words = ['shoal', 'gateway', '--redis', f'127.0.0.1:{gateway.port}', *flags,
                     *(word for node in nodes for word in ('--node', node.address))]
    return gateway


def start(cluster, *flags, names='abc', **settings):
    nodes = cluster.start(names, **settings)
    return nodes, add_gateway(cluster, nodes, *flags).start()


def start_original(cluster, *flags):
    """Valkey if it is on the PATH, else Debian's Redis."""
    server = Server(cluster, 'original')
    server.program = shutil.which('valkey-server') or shutil.which(DEBIAN_REDIS)
    if not server.program:
        cluster.nodes.remove(server)
        raise not_installed('there is no valkey-server, and redis-tools is not installed')
    server.is_valkey = server.program != DEBIAN_REDIS
    server.words = ['redis-server', '--bind', '127.0.0.1', '--port', server.port, '--save', '', *flags]
    return server.start()
