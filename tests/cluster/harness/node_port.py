# SPDX-License-Identifier: Apache-2.0
"""Speaks to node ports as a node would, for strangers in tests: links in Noise_XXpsk3 and sealed
datagrams, written from proto/crypto/README.md and from nothing else. The primitives are
libsodium's and hashlib's."""
import ctypes
import hashlib
import hmac
import os
import socket
import struct

import msgpack

_sodium = ctypes.CDLL('libsodium.so.23')
assert _sodium.sodium_init() >= 0

TAG_SIZE = 16
HAS_AES = bool(_sodium.crypto_aead_aes256gcm_is_available())


def _call(name, size, *arguments):
    """A function of libsodium's that fills `size` bytes; None if it refuses."""
    result = ctypes.create_string_buffer(max(size, 1))
    if getattr(_sodium, name)(result, *arguments) != 0:
        return None
    return result.raw[:size]


def _seal(kind, key, nonce, plaintext, associated):
    return _call(f'crypto_aead_{kind}_encrypt', len(plaintext) + TAG_SIZE, None, plaintext,
                 ctypes.c_ulonglong(len(plaintext)), associated,
                 ctypes.c_ulonglong(len(associated)), None, nonce, key)


def _open(kind, key, nonce, sealed, associated):
    return _call(f'crypto_aead_{kind}_decrypt', len(sealed) - TAG_SIZE, None, None, sealed,
                 ctypes.c_ulonglong(len(sealed)), associated,
                 ctypes.c_ulonglong(len(associated)), nonce, key)


def _public(secret):
    return _call('crypto_scalarmult_base', 32, secret)


class Key:
    """A key of a cluster."""

    def __init__(self, secret):
        self.secret = secret
        self.id = self._derive('shoal key id')[:4]
        self.link_psk = self._derive('shoal link')
        self.datagram_key = self._derive('shoal datagram')

    def _derive(self, purpose):
        return hashlib.blake2b(purpose.encode() + b'\0', key=self.secret, digest_size=32).digest()

    @property
    def text(self):
        """The id as it is written in logs."""
        return f'{struct.unpack("<I", self.id)[0]:08x}'


def keys_of(path):
    """Those of a key file."""
    return [Key(bytes.fromhex(line)) for line in path.read_text().splitlines()
            if line and not line.startswith('#')]


def digest64(data):
    return struct.unpack('<Q', hashlib.blake2b(data, digest_size=16).digest()[:8])[0]


class Cipher:
    def __init__(self, key):
        self.key, self.nonce = key, 0
        self.kind, self.order = 'chacha20poly1305_ietf', '<'

    def next_aes_key(self):
        self.key = hashlib.blake2b(b'shoal aes\0', key=self.key, digest_size=32).digest()
        self.kind, self.order = 'aes256gcm', '>'

    def _next(self):
        self.nonce += 1
        return bytes(4) + struct.pack(self.order + 'Q', self.nonce - 1)

    def seal(self, plaintext, associated=b''):
        return _seal(self.kind, self.key, self._next(), plaintext, associated)

    def open(self, sealed, associated=b''):
        plaintext = _open(self.kind, self.key, self._next(), sealed, associated)
        assert plaintext is not None, 'it does not open'
        return plaintext


class Closed(Exception):
    """The node refused, or closed the connection."""


class Link:
    """The side that dials. Raises Closed where the node does not want it."""

    def __init__(self, port, keys, cluster='shoal', secret=None, timeout=10):
        self.secret = secret or os.urandom(32)
        self.public = _public(self.secret)
        self.node_id = digest64(self.public)
        self.socket = socket.create_connection(('127.0.0.1', port), timeout)
        self.received = b''
        self.plaintext = b''
        self._shake(keys, b'shoal link 1\0' + cluster.encode())

    # The handshake: names are those of the Noise specification.

    def _mix_hash(self, data):
        self.h = hashlib.blake2b(self.h + data).digest()

    def _hkdf(self, material, count):
        def mac(key, data):
            return hmac.new(key, data, hashlib.blake2b).digest()
        temporary, outputs = mac(self.ck, material), [b'']
        for i in range(1, count + 1):
            outputs.append(mac(temporary, outputs[-1] + bytes([i])))
        return outputs[1:]

    def _mix_key(self, material):
        self.ck, key = self._hkdf(material, 2)
        self.cipher = Cipher(key[:32])

    def _mix_psk(self, psk):
        self.ck, data, key = self._hkdf(psk, 3)
        self._mix_hash(data)
        self.cipher = Cipher(key[:32])

    def _mix_shared(self, secret, public):
        self._mix_key(_call('crypto_scalarmult', 32, secret, public))

    def _hide(self, plaintext):
        sealed = self.cipher.seal(plaintext, self.h)
        self._mix_hash(sealed)
        return sealed

    def _show(self, sealed):
        plaintext = self.cipher.open(sealed, self.h)
        self._mix_hash(sealed)
        return plaintext

    def _shake(self, keys, prologue):
        self.h = self.ck = b'Noise_XXpsk3_25519_ChaChaPoly_BLAKE2b'.ljust(64, b'\0')
        self._mix_hash(prologue)
        ephemeral = os.urandom(32)
        e = _public(ephemeral)
        payload = bytes([len(keys)]) + b''.join(key.id for key in keys)
        self._mix_hash(e)
        self._mix_key(e)
        self._send(e + self._hide(payload))
        answer = self._receive()
        re = answer[:32]
        self._mix_hash(re)
        self._mix_key(re)
        self._mix_shared(ephemeral, re)
        rs = self._show(answer[32:80])
        self.peer_id = digest64(rs)
        self._mix_shared(ephemeral, rs)
        payload = self._show(answer[80:])
        self.peer_ids = [payload[i:i + 4] for i in range(2, len(payload), 4)]
        if payload[0] == 255:
            raise Closed('no key in common')
        third = self._hide(self.public)
        self._mix_shared(self.secret, re)
        self._mix_psk(keys[payload[0]].link_psk)
        self._send(third + self._hide(b''))
        outputs = self._hkdf(b'', 2)
        self.sending, self.receiving = (Cipher(output[:32]) for output in outputs)

    # Records.

    def _send(self, record):
        self.socket.sendall(struct.pack('>H', len(record)) + record)

    def _take(self, size):
        while len(self.received) < size:
            more = self.socket.recv(65536)
            if not more:
                raise Closed(f'closed after {self.received!r}')
            self.received += more
        taken, self.received = self.received[:size], self.received[size:]
        return taken

    def _receive(self):
        size = struct.unpack('>H', self._take(2))[0]
        if size == 0:
            raise Closed(f'refused: {self._take(1)[0]}')
        return self._take(size)

    def send(self, plaintext):
        for at in range(0, len(plaintext), 16384):
            self._send(self.sending.seal(plaintext[at:at + 16384]))

    def switch_to_aes(self):
        self._send(self.sending.seal(b''))
        self.sending.next_aes_key()

    def receive(self, size):
        while len(self.plaintext) < size:
            content = self.receiving.open(self._receive())
            if not content:
                self.receiving.next_aes_key()
            self.plaintext += content
        taken, self.plaintext = self.plaintext[:size], self.plaintext[size:]
        return taken

    def send_message(self, fields):
        content = msgpack.packb(fields)
        self.send(struct.pack('>I', len(content)) + content)

    def receive_message(self):
        size = struct.unpack('>I', self.receive(4))[0]
        return msgpack.unpackb(self.receive(size), strict_map_key=False)

    def close(self):
        self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Datagrams:
    """Seals and opens datagrams."""

    def __init__(self, key, cluster='shoal'):
        self.key = key
        self.associated = struct.pack('<Q', digest64(cluster.encode()))
        self.counter = 0
        self.run = os.urandom(8)

    def seal(self, plaintext, node_id=1):
        head = b'\x81' + self.key.id
        nonce = struct.pack('<Q', node_id) + self.run + struct.pack('<Q', self.counter)
        self.counter += 1
        return head + nonce + _seal('xchacha20poly1305_ietf', self.key.datagram_key, nonce,
                                    plaintext, head + self.associated)

    def open(self, datagram):
        """None: it does not open."""
        return _open('xchacha20poly1305_ietf', self.key.datagram_key, datagram[5:29],
                     datagram[29:], datagram[:5] + self.associated)
