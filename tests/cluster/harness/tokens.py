# SPDX-License-Identifier: Apache-2.0
"""Clusters that ask their clients for tokens."""
import os

from harness.cluster import Client, refused, shoald, wait_voting


class Tokens:
    """A client_auth_file, and the tokens whose digests it holds."""

    def __init__(self, cluster):
        self.path = cluster.directory / 'clients'
        self.lines = {}
        self.tokens = {}
        self.files = cluster.directory

    def make(self, name, allow, *buckets, **limits):
        flags = [flag for bucket in buckets for flag in ('--bucket-prefix', bucket)]
        flags += [f'--{limit.replace("_", "-")}={value}' for limit, value in limits.items()]
        made = shoald('--make-token', name, '--allow', allow, *flags)
        assert made.returncode == 0, made.stderr
        self.lines[name] = made.stdout
        self.tokens[name] = made.stderr.split()[-1]
        assert self.tokens[name] not in made.stdout  # it is in no file of a node's
        self.write()

    def write(self, more=''):
        fresh = self.path.with_suffix('.new')
        fresh.touch(0o600)
        fresh.write_text('# clients\n' + ''.join(self.lines.values()) + more)
        os.replace(fresh, self.path)

    def file(self, name):
        path = self.files / f'{name}.token'
        path.touch(0o600)
        path.write_text(f'# of {name}\n{self.tokens[name]}\n')
        return path

    def connect(self, node, name):
        client = Client(node.client_port)
        client.call('hello', {'token': self.tokens[name]})
        return client


def start_with(cluster, names, tokens, **settings):
    """The harness talks to the nodes with the token `chief`."""
    nodes = cluster.add_group(names, client_auth_file=tokens.path, **settings)
    for node in nodes:
        node.token = tokens.tokens['chief']
        node.start()
    wait_voting(nodes)
    return nodes, tokens


def start_with_tokens(cluster, names='abc', **settings):
    tokens = Tokens(cluster)
    tokens.make('reader', 'read')
    tokens.make('app', 'write', 'carts.', 'sessions.')
    tokens.make('chief', 'admin')
    return start_with(cluster, names, tokens, **settings)


def needs(what, call, *arguments):
    error = refused('unauthorized', '', call, *arguments)
    assert error.details['needs'] == what, error
    return error
