# SPDX-License-Identifier: Apache-2.0
"""Forbids a system call to a process that is about to start, as container engines do."""
import ctypes
import errno
import platform
import socket
import struct

IO_URING_SETUP, IO_URING_ENTER = 425, 426
SOCKET = 41 if platform.machine() == 'x86_64' else 198
NETLINK = SOCKET, socket.AF_NETLINK
IPV6 = SOCKET, socket.AF_INET6  # It fails as on a kernel that was booted with ipv6.disable=1.
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, MODE_FILTER = 22, 38, 2
LOAD_NUMBER, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
FAIL, ALLOW = 0x00050000, 0x7fff0000

_libc = ctypes.CDLL(None)


def allows_io_uring():
    """With the flags that a node needs."""
    parameters = ctypes.create_string_buffer(struct.pack('III', 0, 0, 1 << 7 | 1 << 8), 120)
    ring = _libc.syscall(IO_URING_SETUP, 1, parameters)
    return ring >= 0 and _libc.close(ring) == 0


def forbid(call):
    """`call` is a number, or a number and a first argument."""
    number, *first = call if isinstance(call, tuple) else [call]
    argument = [(LOAD_NUMBER, 0, 0, 16), (JUMP_IF_EQUAL, 0, 1, *first)] if first else []
    error = errno.EAFNOSUPPORT if call == IPV6 else errno.EPERM
    steps = [(LOAD_NUMBER, 0, 0, 0), (JUMP_IF_EQUAL, 0, 1 + len(argument), number), *argument,
             (RETURN, 0, 0, FAIL | error), (RETURN, 0, 0, ALLOW)]
    code = ctypes.create_string_buffer(b''.join(struct.pack('HBBI', *step) for step in steps))
    program = struct.pack('HP', len(steps), ctypes.addressof(code))
    assert _libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
    assert _libc.prctl(PR_SET_SECCOMP, MODE_FILTER, program, 0, 0) == 0
